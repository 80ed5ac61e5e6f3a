/** What a flow with `offsets: equal` needs besides its lanes: its producer id, its offset map, and its topics' problems. */
import { Effect } from "effect"
import type { ResolvedFlow } from "../../config/types.ts"
import { type BindingCandidate, BindingStopped, unsupported } from "../../txn/binding.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import { brokerError, type WireError } from "../../kafka/wire/errors.ts"
import { initProducerId } from "../../kafka/wire/messages/initProducerId.ts"
import { metadata } from "../../kafka/wire/messages/metadata.ts"
import { partitionNameOf } from "../../kafka/wire/partitionName.ts"
import { NONE } from "../../kafka/wire/protocol/errorCodes.ts"
import { nowMs } from "../../kafka/wire/retry.ts"
import { readGroupProgress } from "../../kafka/admin/groupProgress.ts"
import { isCutIn, listCurrentCuts } from "../../flow/state/cuts.ts"
import { orderRecords } from "../../flow/commands/sender.ts"
import type { ControlLog } from "../../flow/control/controlLog.ts"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import { OffsetMap } from "../../offsets/offsetMap.ts"
import type { OffsetMapReader } from "../../offsets/offsetsTopic.ts"
import { NO_HISTORY } from "../../offsets/restoreRuns.ts"
import { exactRun } from "../../offsets/run.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import { describePadding, nameTarget } from "./messages.ts"
import type { EqualPartition, TargetLog } from "./targetLogs.ts"
import { hasPadding, listPartitions, findStoredProducerId, readTargetLogs } from "./targetLogs.ts"
import { offsetModeOf } from "../../config/offsetMode.ts"
import { poll } from "../../kafka/wire/poll.ts"
import { planEqualProducer, readEqualLogs } from "../../flow/state/equalLogs.ts"
import { aboutFlow, type Finding, makeFinding } from "../../flow/findings/finding.ts"

type Ends = { readonly source: Cluster; readonly target: Cluster }
type ReadRecords = Effect.Effect<ControlRecords, WireError>

const METADATA_WITH_IDS = 10
const POLL_MS = 200

export const equalOffsets = ({ source, target }: Ends): BindingCandidate => ({
  name: "equal-offsets",
  guarantee: "exactly-once",
  support: Effect.map(
    Effect.forEach([source, target], (cluster) => cluster.retrying(cluster.negotiate({ kind: "any" }, metadata))),
    (versions) =>
      versions.every((version) => version >= METADATA_WITH_IDS)
        ? { supported: true }
        : unsupported("both clusters need topic ids (Kafka 2.8 or later)", { isPermanent: true })
  ),
  // Unlike the other bindings, it also positions the lane's consumer, so the lane creates it first.
  make: ({ ownBinding }) =>
    ownBinding === undefined ? Effect.die("the lane has no EqualLane") : Effect.succeed(ownBinding)
})

/** The first process to store an id wins. */
export const ensureProducerId = Effect.fnUntraced(function*(target: Cluster, controlLog: ControlLog) {
  const request = Effect.gen(function*() {
    const { errorCode: code, producerId } = yield* target.request({ kind: "any" }, initProducerId, {
      transactionalId: null,
      transactionTimeoutMs: 0x7fff_ffff
    })
    if (code !== NONE) return yield* brokerError(initProducerId.name, code, "")
    return [planEqualProducer(producerId)]
  })
  yield* orderRecords(
    controlLog,
    (records) =>
      controlLog.problem() === null && findStoredProducerId(records) === null
        ? target.retrying(request)
        : Effect.succeed([])
  )
  const producerId = controlLog.problem() === null ? findStoredProducerId(controlLog.cached()) : null
  return producerId ?? (yield* new BindingStopped({
    binding: "equal-offsets",
    what: `could not store the flow's producer id: ${controlLog.problem()}`
  }))
})

const keyOf = (at: EqualPartition): string => `${at.topicId}/${at.target}/${at.partition}`

/** The partitions that the flow has begun with equal offsets, of all source topics or of these. */
export const listBegun = (records: ControlRecords, topics?: ReadonlyArray<{ readonly sourceId: string }>) => {
  const all = readEqualLogs(records).listStarts().map(({ partition, target, topic, topicId }) => ({
    topic,
    topicId,
    target,
    partition
  }))
  const ids = topics && new Set(topics.map(({ sourceId }) => sourceId))
  return [...new Map(all.map((at) => [keyOf(at), at])).values()].filter((at) => ids?.has(at.topicId) ?? true)
}

/** Returns a function that finds the cut of a promoted partition, after which the records are its clients'. */
const indexCuts = (records: ControlRecords) => {
  const cuts = Map.groupBy(listCurrentCuts(records), (cut) => cut.target)
  return ({ partition, target: name }: EqualPartition, id: string): number =>
    cuts.get(name)?.find((cut) => isCutIn(cut, { name, id }))?.targetOffsets[partition] ?? Infinity
}

/** An offset map that is derived from the target's logs instead of stored: each equal offset maps to itself. */
export const openIdentityMap = (target: Cluster, sourceId: string, read: ReadRecords): OffsetMapReader => {
  let map = new OffsetMap(sourceId)
  const known = new Map<string, TargetLog>()
  return {
    history: NO_HISTORY,
    get map() {
      return map
    },
    read: Effect.gen(function*() {
      const records = yield* read
      const logs = yield* readTargetLogs(target, read, listBegun(records), (at) => known.get(keyOf(at)) ?? null)
      const cutOf = indexCuts(records)
      map = new OffsetMap(sourceId)
      for (const [at, found] of logs) {
        if (found.kind === "read") known.set(keyOf(at), found.log)
        const { partition, target: topic, topicId } = at
        const { equalEnd = 0, firstOffset: first = null, targetId: id = "" } = known.get(keyOf(at)) ?? {}
        const end = Math.min(equalEnd, cutOf(at, id))
        if (first === null || end < Math.max(1, first)) continue
        const targets = [{ topic, partition, runs: end > first ? [exactRun(first, end - first, first)] : [] }]
        const done = [{ first: 0, last: end - 1 }]
        map.add({ clusterId: sourceId, sources: [{ topicId, partition, done, targets }] })
      }
      return true
    })
  }
}

/**
 * The target partitions that still have padding, and those whose offsets differ before any cut. `problems` has both for `verify`,
 * with remedies. `differing` has none, because in a failover the target must not be deleted. Without the source, the flow cannot
 * finish its padding, so an empty partition only counts as differing.
 */
export const findUnequal = Effect.fnUntraced(
  function*(
    flow: ResolvedFlow,
    target: Cluster,
    read: ReadRecords,
    partitions: ReadonlyArray<EqualPartition>,
    hasSource = true
  ) {
    const padded: Array<Finding> = []
    const differing: Array<Finding> = []
    const problems: Array<string> = []
    if (!offsetModeOf(flow).keepsOffsets) return { padded, differing, problems }
    const subject = aboutFlow(flow.name)
    const addDiffering = (message: string) => differing.push(makeFinding("offsets-unequal", subject, message))
    const cutOf = indexCuts(yield* read)
    for (const [at, reading] of yield* readTargetLogs(target, read, partitions)) {
      if (reading.kind === "unreadable") {
        addDiffering(`could not read ${nameTarget(at)}, so its offsets are unknown: ${reading.reason}`)
      }
      if (reading.kind !== "read") continue
      const { log } = reading
      if (hasPadding(log) && !hasSource && log.start === log.end) {
        addDiffering(`${nameTarget(at)} is empty, and starts at offset ${log.start} instead of ${log.firstOffset}`)
      } else if (hasPadding(log)) {
        padded.push(makeFinding("padding-left", subject, log.problem ?? describePadding(at, log)))
      } else if (log.problem !== null && log.equalEnd < cutOf(at, log.targetId)) {
        problems.push(log.problem)
        addDiffering(`${nameTarget(at)} does not have the source's offsets from offset ${log.equalEnd}`)
      }
    }
    return { padded, differing, problems: [...padded.map(({ message }) => message), ...problems] }
  }
)

const hasReached = (log: TargetLog, offset: number): boolean =>
  log.problem === null && log.firstOffset !== null && !hasPadding(log) && log.end >= offset

/**
 * For `--until-caught-up`, once the group has reached its goal: waits until the target has too, also in partitions without
 * records, which need only padding. Returns why partitions were abandoned.
 */
export const awaitEqualEnds = Effect.fnUntraced(function*(
  { source, target }: Ends,
  { groupId, read, topics }: { groupId: string; read: ReadRecords; topics: ReadonlyArray<MirroredTopic> },
  abandonReason: (name: string, atMs: number) => string | null
) {
  const progress = yield* readGroupProgress("consumer", source, groupId, topics)
  const reasons: Array<string> = []
  let open = listPartitions(topics)
  const check = Effect.gen(function*() {
    const logs = yield* readTargetLogs(target, read, open)
    const now = yield* nowMs
    open = logs.flatMap(([at, reading]) => {
      const name = partitionNameOf(at)
      const isDone = reading.kind === "read" && hasReached(reading.log, progress.get(name)?.position ?? 0)
      const reason = isDone ? null : abandonReason(name, now)
      if (reason !== null) reasons.push(reason)
      return isDone || reason !== null ? [] : [at]
    })
  })
  if (open.length > 0) yield* poll(check, { intervalMs: POLL_MS, until: () => open.length === 0 })
  return reasons
}, Effect.catch(({ message }) => Effect.succeed([`could not read the target's end offsets: ${message}`])))
