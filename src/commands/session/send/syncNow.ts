/** One round of the flow's config sync or ACL sync, which has reached the target's brokers when it returns. */
import { Effect } from "effect"
import { orIfDenied } from "../../../kafka/wire/denied.ts"
import { aboutFlow, aboutTopic, makeFinding } from "../../../flow/findings/finding.ts"
import { knownOr, requireKnown } from "../../../flow/findings/observed.ts"
import { awaitAcls, fetchAcls, mayAlterAcls } from "../../../sync/acls/aclRequests.ts"
import { listChangedAcls } from "../../../sync/acls/applySteps.ts"
import { openAclContext } from "../../../checks/failover/access.ts"
import { applyPendingConfigs } from "../../../checks/failover/configs.ts"
import type { FailoverSnapshot, TopicSnapshot } from "../../../checks/failover/snapshot.ts"
import { isComparable } from "../../../checks/failover/topicInventory.ts"
import { syncAcls } from "../../../sync/acls/aclSync.ts"
import type { SendContext } from "../context.ts"
import { toAclLog } from "./standbyAccess.ts"
import { makeTopicConfigCommand, toClusterAddress } from "../../../flow/findings/adminCommand.ts"
import { readCommands } from "../../../flow/state/flowCommands.ts"
import { alterTopicConfigs } from "../../../kafka/admin/alterConfigs.ts"
import { toSelectIntact } from "../../../integrity/truncation/intactLogs.ts"
import { makeLogCheck } from "../read/intactLogs.ts"
import { isNote } from "../../../flow/status/problems.ts"

export const syncConfigs = Effect.fnUntraced(
  function*({ config, onStep, reader, sender }: SendContext, { flow, pending }: TopicSnapshot) {
    const context = { config, flow, records: yield* sender.read, topics: pending.filter(isComparable) }
    const clusters = yield* requireKnown(reader.clusters)
    const selectIntact = toSelectIntact(
      makeLogCheck({ flow, clusters, readRecords: reader.controlLog.read, mapReader: null })
    )
    yield* applyPendingConfigs(context, clusters, { selectIntact, store: sender.write, onChange: onStep })
    return []
  }
)

/**
 * Replaces the retention floor (topics/retentionFloor.ts) by the source's values. It follows the promotion, because the flow's sync
 * would set the floor again. `snapshot` precedes the promotion.
 */
export const removeFloors = Effect.fnUntraced(
  function*({ config, flow, onStep, reader, sender }: SendContext, snapshot: FailoverSnapshot) {
    const { stateOf } = readCommands(sender.records)
    const updates = (knownOr(snapshot.configs, null)?.topics ?? [])
      .map(({ plan, source, target }) => ({ source, topic: target, changes: knownOr(plan, null)?.floored ?? [] }))
      .filter(({ changes, source }) => changes.length > 0 && stateOf(source) === "promoted")
    if (updates.length === 0) return []
    onStep(`setting the short retentions on "${flow.target}"`)
    const distinct = new Map(updates.map((update) => [update.topic, update]))
    const errors = yield* alterTopicConfigs(reader.targetAdmin, [...distinct.values()])
    const address = toClusterAddress(config, flow.target)
    return updates.flatMap(({ changes, source, topic }) => {
      const error = errors.get(topic)
      if (error === undefined) return []
      return changes.map(({ from, name, to }) => {
        const message =
          `${source}: ${name} is ${to} on "${flow.source}", and stays ${from} on "${flow.target}" (${error.message})`
        const remedies = [{ text: "To change it", command: makeTopicConfigCommand(address, topic, name, to) }]
        return makeFinding("config-differs", aboutTopic(source), message, { remedies })
      })
    })
  }
)

/** Returns the problems. A missing authorizer or grant is none here, because the snapshot reports what follows from it. */
const syncAclsOnce = Effect.fnUntraced(function*({ onStep, reader, sender }: SendContext) {
  const clusters = yield* requireKnown(reader.clusters)
  const { targetAdmin } = clusters
  const hasAcls = (yield* orIfDenied(Effect.forEach([targetAdmin, clusters.source], fetchAcls), [null])).every((acls) =>
    acls !== null
  )
  if (!hasAcls || !(yield* mayAlterAcls(targetAdmin))) return []
  onStep("syncing the ACLs")
  const context = yield* openAclContext(reader, clusters)
  const { done, findings } = yield* syncAcls({
    ...context,
    controlLog: toAclLog(sender),
    withCommands: null,
    onChange: () => {}
  })
  yield* awaitAcls(targetAdmin, listChangedAcls(done))
  return findings.filter((finding) => !isNote(finding)).map(({ message }) => message)
})

export const copyAcls = Effect.fnUntraced(function*(context: SendContext) {
  const { flow } = context
  if (!flow.control.syncAcls) return []
  const problems = yield* Effect.catch(syncAclsOnce(context), ({ message }) => Effect.succeed([message]))
  if (problems.length === 0) return []
  const message = `the ACLs on "${flow.target}" are not up to date: ${problems.join("; ")}`
  return [makeFinding("acl-sync-failed", aboutFlow(flow.name), message)]
})
