/** The stages that hand the applications' access over to the target. */
import { Effect } from "effect"
import { awaitAcls, fetchAcls, mayAlterAcls } from "../../mirror/tasks/access/aclRequests.ts"
import { type AclSite, listChangedAcls } from "../../mirror/tasks/access/applySteps.ts"
import { addBlocks, removeBlocks } from "../../mirror/tasks/access/changeBlocks.ts"
import { blocksWrites, listBlocks } from "../../mirror/tasks/access/writeBlocks.ts"
import { formatCommand } from "../../mirror/state/commandRecords/commandText.ts"
import { readCommands } from "../../mirror/state/commandRecords/flowCommands.ts"
import { openAclContext } from "../../mirror/tasks/failover/access.ts"
import { movesAnything, type TopicSnapshot } from "../../mirror/tasks/failover/snapshot.ts"
import { isComparable, toNames } from "../../mirror/tasks/failover/topicInventory.ts"
import { aboutFlow, makeFinding } from "../../mirror/state/findings/finding.ts"
import { requireKnown } from "../../mirror/state/findings/observed.ts"
import { syncAcls } from "../../mirror/tasks/sync/aclSync.ts"
import { makeFileFilter } from "../../mirror/state/topics/naming.ts"
import { listStoredTopics } from "../../mirror/state/topics/storedTopics.ts"
import { orIfDenied } from "../../kafka/wire/denied.ts"
import { toFailures } from "../commandRun.ts"
import { toAclLog } from "../../mirror/session/send/standbyAccess.ts"
import { recheckClients } from "./clients.ts"
import type { Promotion, Stage } from "./promotion.ts"
import { CommandError } from "../../mirror/state/commandRecords/sender.ts"

/** Returns the problems. A missing authorizer or grant is none here, because the snapshot reports what follows from it. */
const syncOnce = Effect.fnUntraced(function*({ onStep, reader, sender }: Promotion) {
  const clusters = yield* requireKnown(reader.clusters)
  const { targetAdmin } = clusters
  const hasAcls = (yield* orIfDenied(Effect.forEach([targetAdmin, clusters.source], fetchAcls), [null])).every((acls) =>
    acls !== null
  )
  if (!hasAcls || !(yield* mayAlterAcls(targetAdmin))) return []
  onStep("syncing the ACLs")
  const context = yield* openAclContext(reader, clusters)
  const { done, problems } = yield* syncAcls({ ...context, controlLog: toAclLog(sender), onChange: () => {} })
  yield* awaitAcls(targetAdmin, listChangedAcls(done))
  return problems
})

export const copyAcls: Stage = Effect.fnUntraced(function*(promotion, { topics }) {
  const { flow, request } = promotion
  if (request.dryRun || !flow.control.syncAcls || !movesAnything(topics)) return {}
  const problems = yield* Effect.catch(syncOnce(promotion), ({ message }) => Effect.succeed([message]))
  if (problems.length === 0) return {}
  const message = `the ACLs on "${flow.target}" are not up to date: ${problems.join("; ")}`
  return { findings: [makeFinding("acl-sync-failed", aboutFlow(flow.name), message)] }
})

const openSourceSite = ({ reader, sender }: Promotion) =>
  Effect.map(
    requireKnown(reader.clusters),
    ({ source }): AclSite => ({ cluster: source, side: "source", controlLog: toAclLog(sender) })
  )

const unblockUnpromoted = Effect.fnUntraced(function*(promotion: Promotion) {
  const { atStart: { scope }, flow, onStep, sender } = promotion
  if (listBlocks(sender.records, "source").length === 0) return
  const { may } = readCommands(yield* sender.read)
  const isPrimary = (topic: string): boolean => may("acls", topic) && (scope.topics?.has(topic) ?? true)
  if (!listBlocks(sender.records, "source").some(({ resourceName }) => isPrimary(resourceName))) return
  onStep(`allowing writes on "${flow.source}" again`)
  yield* removeBlocks(yield* openSourceSite(promotion), isPrimary)
})

/** However the attempt ends, a topic that it has not promoted keeps no block on the source, not even a killed attempt's. */
export const unblockSourceAtEnd: Stage = (promotion) => {
  const { config, flow, onStep, request } = promotion
  if (request.dryRun) return Effect.succeed({})
  const report = ({ message }: Error) => {
    const resume = formatCommand("resume", config.path, { flow: flow.name, topic: toNames(promotion.atStart.pending) })
    return Effect.sync(() =>
      onStep(`writes on "${flow.source}" may still be blocked: ${message}. To allow them, run ${resume}`)
    )
  }
  return Effect.as(Effect.addFinalizer(() => Effect.catch(unblockUnpromoted(promotion), report)), {})
}

/** Once every broker has the blocks, a check that finds no new record and no open transaction is final. */
export const blockSource: Stage = Effect.fnUntraced(function*(promotion, before) {
  const { flow, onStep } = promotion
  const topics = before.topics.pending.filter(isComparable)
  if (!blocksWrites(flow) || topics.length === 0) return {}
  onStep(`blocking writes on "${flow.source}"`)
  yield* addBlocks(promotion, yield* openSourceSite(promotion), topics)
  return yield* recheckClients(promotion, before)
})

/** Tests a target topic. A whole flow includes the topics that were blocked before it stored them, but not another file's. */
const makeTargetFilter = ({ config, flow, sender }: Promotion, { pending, promoted, scope }: TopicSnapshot) => {
  const names = new Set([...pending, ...promoted].map(({ target }) => target))
  const isInFile = makeFileFilter(config, flow)
  const unselected = new Set(
    listStoredTopics(flow, sender.records).filter(({ source }) => !isInFile(source)).map(({ target }) => target)
  )
  return (topic: string): boolean => names.has(topic) || (scope.topics === null && !unselected.has(topic))
}

/** Needs only the target. The topics are promoted by now, so the later stages run even if this one fails. */
export const unblockTarget: Stage = Effect.fnUntraced(function*(promotion, { topics }) {
  const { flow, onStep, reader, sender } = promotion
  const isSelected = makeTargetFilter(promotion, topics)
  if (!listBlocks(sender.records, "target").some(({ resourceName }) => isSelected(resourceName))) return {}
  onStep(`allowing writes on "${flow.target}"`)
  const site: AclSite = { cluster: reader.targetAdmin, side: "target", controlLog: toAclLog(sender) }
  const findings = yield* Effect.match(removeBlocks(site, isSelected), {
    onSuccess: () => [],
    onFailure: ({ message }) =>
      toFailures(flow, new CommandError({ what: `writes on "${flow.target}" may still be blocked: ${message}` }))
  })
  return { findings }
})
