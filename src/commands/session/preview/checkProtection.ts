/** Finds the topics that a flow would not create, because it could not close them on a target that is open by default. */
import { Effect } from "effect"
import { previewProtection } from "../../../sync/acls/protectTopics.ts"
import { aboutFlow, makeFindings } from "../../../flow/findings/finding.ts"
import { orIfDenied } from "../../../kafka/wire/denied.ts"
import { listOtherRoutes } from "../../../mirror/transforms/routed.ts"
import type { ConnectedFlow } from "../../../topics/connectedFlow.ts"
import type { MirroredTopic } from "../../../topics/selectTopics.ts"

export const checkProtection = Effect.fnUntraced(
  function*(connected: ConnectedFlow, topics: ReadonlyArray<MirroredTopic>) {
    const preview = previewProtection(connected, [...topics, ...listOtherRoutes(topics)])
    // A denied Metadata request must not abort the report, which names the missing ACLs.
    const { copies, deadLetters } = yield* orIfDenied(preview, { copies: [], deadLetters: [] })
    const about = aboutFlow(connected.flow.name)
    return [
      ...makeFindings("topic-unavailable", about, copies),
      ...makeFindings("topic-not-creatable", about, deadLetters)
    ]
  }
)
