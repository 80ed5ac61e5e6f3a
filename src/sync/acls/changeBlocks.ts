/** Adds and removes write blocks outside the periodic sync. Each change has reached every broker when it returns. */
import { Effect } from "effect"
import { orIfDenied } from "../../kafka/wire/denied.ts"
import { readCommands } from "../../flow/state/flowCommands.ts"
import type { ConnectedFlow } from "../../topics/connectedFlow.ts"
import { aclKey, omitAcls } from "./acl.ts"
import { type AclStep, makeStandbyFilter } from "./aclPlan.ts"
import { AclError, awaitAcls, fetchAcls, mayAlterAcls } from "./aclRequests.ts"
import { type AclSite, applySteps } from "./applySteps.ts"
import { planWithProof, type ProbingSite, toTargetSite } from "./proveIdentity.ts"
import type { AclRoute } from "./topicCopies.ts"
import { blocksWrites, forgetBlock, listBlocks, planBlocks } from "./writeBlocks.ts"
import { awaitUnanswered, listUnanswered } from "../../flow/control/unansweredRequests.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import type { CommandError } from "../../flow/commands/sender.ts"
import { readStoredAcls } from "../../flow/state/acls.ts"

const applyOrFail = Effect.fnUntraced(function*(site: AclSite, step: AclStep) {
  const { problems: [what] } = yield* applySteps(site, [step])
  if (what !== undefined) return yield* new AclError({ what })
})

/** Leaves out what cannot be blocked; the snapshot has those findings. */
export const addBlocks = Effect.fnUntraced(function*(site: ProbingSite, topics: ReadonlyArray<AclRoute>) {
  const { cluster, controlLog, flow, side } = site
  if (!blocksWrites(flow) || topics.length === 0) return
  const listed = yield* orIfDenied(fetchAcls(cluster), null)
  if (listed === null || !(yield* mayAlterAcls(cluster))) return
  const makePlan = Effect.map(controlLog.read, (records) => {
    const { blocks } = planBlocks({ ...site, records, acls: omitAcls(listed, listBlocks(records, side)), topics })
    return {
      blocks,
      records,
      listed,
      steps: [{ action: "create", role: "block", acls: omitAcls(blocks, listed) }] as const
    }
  })
  const { blocks, steps: [step], unproven } = yield* planWithProof(site, makePlan)
  if (unproven !== null) return yield* new AclError({ what: `writes are not blocked, because ${unproven}` })
  yield* applyOrFail(site, step)
  yield* awaitAcls(cluster, { created: blocks, deleted: [] })
})

/** Deletes the blocks at once, and again whenever an unanswered CreateAcls brings one back. Their records stay. */
const keepDeleting = Effect.fnUntraced(function*(site: AclSite, step: AclStep, onWait: (secondsLeft: number) => void) {
  const meanwhile = Effect.fnUntraced(function*(secondsLeft: number) {
    const absent = omitAcls(step.acls, (yield* fetchAcls(site.cluster)) ?? [])
    yield* applyOrFail({ ...site, keepsRecords: true }, { ...step, acls: omitAcls(step.acls, absent) })
    onWait(secondsLeft)
  })
  yield* awaitUnanswered<WireError | CommandError | AclError>({
    read: site.controlLog.read,
    side: site.side,
    isAwaited: ({ api }) => api === "CreateAcls",
    meanwhile
  })
})

/** Goes by the records, whatever `standby.read.only` is now. `isSelected` takes the topic's name on that cluster. */
export const removeBlocks = Effect.fnUntraced(
  function*(site: AclSite, isSelected: (topic: string) => boolean, onWait: (secondsLeft: number) => void) {
    const { controlLog, side } = site
    const records = yield* controlLog.read
    const blocks = listBlocks(records, side).filter(({ resourceName }) => isSelected(resourceName))
    const copies = blocks.filter((block) => side === "target" && readStoredAcls(records).isCopy(aclKey(block)))
    yield* controlLog.write(copies.map((block) => forgetBlock(side, block)))
    const step: AclStep = { action: "delete", role: "block", acls: omitAcls(blocks, copies) }
    if (listUnanswered(records, side, ["CreateAcls"]).length > 0) yield* keepDeleting(site, step, onWait)
    yield* applyOrFail(site, step)
  }
)

/**
 * Blocks target topics before they are created, because an ALLOW on a prefix applies to them at once. A failure must not keep
 * their records from the standby: the next ACL sync tries again, and reports it.
 */
export const blockNewTopics = (connected: ConnectedFlow, topics: ReadonlyArray<AclRoute>): Effect.Effect<void> => {
  const { controlLog, flow } = connected
  if (!blocksWrites(flow)) return Effect.void
  return Effect.ignore(Effect.flatMap(controlLog.read, (records) => {
    const isStandby = makeStandbyFilter(readCommands(records))
    return addBlocks(toTargetSite(connected), topics.filter(({ source }) => isStandby(source)))
  }))
}
