/** A dry run changes nothing, so it asks the target whether the mirror may store a promotion and remove the write blocks. */
import { Effect } from "effect"
import { mayAlterAcls } from "../../../sync/acls/aclRequests.ts"
import { listBlocks } from "../../../sync/acls/writeBlocks.ts"
import { controlTopicName } from "../../../flow/control/controlLog.ts"
import { aboutFlow, makeFinding } from "../../../flow/findings/finding.ts"
import { findUnwritableTopics } from "../../../kafka/admin/authorizedOperations.ts"
import type { SendContext } from "../context.ts"

/** `isUnblocked` tests a target topic for whether the promotion would remove its blocks. */
export const findDeniedWrites = Effect.fnUntraced(
  function*({ flow, reader: { target, targetAdmin }, sender }: SendContext, isUnblocked: (topic: string) => boolean) {
    const unwritable = yield* findUnwritableTopics(target, [controlTopicName(flow.name)])
    const denials = unwritable.map((topic) => `store its result: ${target.principal} may not WRITE ${topic}`)
    const hasBlocks = listBlocks(sender.records, "target").some(({ resourceName }) => isUnblocked(resourceName))
    if (hasBlocks && !(yield* mayAlterAcls(targetAdmin))) {
      denials.push(`remove the write blocks: ${targetAdmin.principal} may not ALTER the cluster`)
    }
    return denials.map((denial) =>
      makeFinding("step-failed", aboutFlow(flow.name), `promote would fail to ${denial} on "${flow.target}"`, {
        remedies: [{ text: "Grant that ACL" }]
      })
    )
  }
)
