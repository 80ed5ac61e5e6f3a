/** Reports the topics that the source leaves out of its listing, for a command that takes no snapshot. */
import { Effect } from "effect"
import type { Finding } from "../../flow/findings/finding.ts"
import { reportHiddenTopic } from "../../progress/lag/hiddenTopics.ts"
import type { ConnectedFlow } from "../../topics/connectedFlow.ts"
import { explainDenials } from "./denialFindings.ts"
import { readSourceDenials } from "./denials.ts"
import type { WireError } from "../../kafka/wire/errors.ts"

/** `hidden`: the topics that the flow has mirrored. With the topics that are `listed`, it also warns of those that it has never seen. */
export const reportUnlisted = (
  { clusters, config, flow }: Pick<ConnectedFlow, "clusters" | "config" | "flow">,
  hidden: ReadonlyArray<string>,
  listed: ReadonlySet<string> | null
): Effect.Effect<ReadonlyArray<Finding>, WireError> =>
  Effect.map(
    readSourceDenials({ config, flow }, clusters, hidden, listed),
    (denials) => explainDenials(denials, hidden.map((topic) => reportHiddenTopic(flow, topic)))
  )
