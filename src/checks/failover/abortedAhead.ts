/**
 * Finds the aborted records that each group has yet to pass on the target. A consumer without read_committed reads them as
 * duplicates, and a share group with read_committed may never get past them (mirror/shareLimits.ts). Needs only the target.
 */
import { Effect } from "effect"
import type { ResolvedFlow } from "../../config/types.ts"
import { makeGroupCommand } from "../../flow/findings/adminCommand.ts"
import { aboutFlow, aboutGroup, type Finding, makeFinding, type Remedy } from "../../flow/findings/finding.ts"
import { describeBrokerConfigs, describeGroupConfigs, valuesOf } from "../../kafka/admin/describeConfigs.ts"
import { findTopics } from "../../kafka/admin/findTopics.ts"
import type { GroupKind } from "../../kafka/admin/groupOffsets.ts"
import { listReachableHighWatermarks, listReachableStartOffsets, toTopicLogs } from "../../kafka/admin/listOffsets.ts"
import { type AbortedBatch, type AbortedScan, scanForAborted } from "../../kafka/group/fetch/abortedRecords.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import type { ClusterAddress } from "../../kafka/wire/clusterAddress.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { partitionNameOf, type TopicPartition } from "../../kafka/wire/partitionName.ts"
import { rangeSet, size } from "../../util/offsetRanges.ts"
import { pluralize } from "../../util/plural.ts"
import { sum } from "../../util/sum.ts"
import { listFirst } from "../../util/text.ts"
import { DEFAULT_MAX_RECORD_LOCKS } from "../../share/acquiredRecords.ts"
import { BROKER_RECORD_LOCKS_KEY, RECORD_LOCKS_KEY } from "../../share/groupConfig.ts"

/** Where a group starts in a partition of the target. */
export interface GroupStart extends TopicPartition {
  readonly group: string
  readonly kind: GroupKind
  readonly offset: number
}

interface AbortedInPartition extends GroupStart {
  readonly batches: ReadonlyArray<AbortedBatch>
  /** False if there may be more. */
  readonly isComplete: boolean
}

export interface AbortedAhead {
  /** Only the starts that have aborted records ahead, or may have. */
  readonly starts: ReadonlyArray<AbortedInPartition>
  /** The record locks of those share groups, where the target has reported them. */
  readonly locks: ReadonlyMap<string, number>
  readonly scans: ReadonlyMap<string, AbortedScan>
}

const readLocks = Effect.fnUntraced(function*(target: Cluster, starts: ReadonlyArray<AbortedInPartition>) {
  const ids = new Set(
    starts.flatMap(({ batches, group, kind }) => kind === "share" && batches.length > 0 ? [group] : [])
  )
  const configs = yield* describeGroupConfigs(target, [...ids])
  const readOwn = (id: string): string | undefined => valuesOf(configs.get(id) ?? []).get(RECORD_LOCKS_KEY)
  // Kafka 4.2 has only the broker config.
  const ofBrokers = ids.values().some((id) => readOwn(id) === undefined)
    ? (yield* describeBrokerConfigs(target, [BROKER_RECORD_LOCKS_KEY]))?.get(BROKER_RECORD_LOCKS_KEY)
    : undefined
  return new Map([...ids].flatMap((id) => {
    const locks = Number(readOwn(id) ?? ofBrokers)
    return locks > 0 ? [[id, locks] as const] : []
  }))
})

/** `earlier` spares it from reading the same offsets again. */
export const readAbortedAhead = Effect.fnUntraced(function*(
  target: Cluster,
  all: ReadonlyArray<GroupStart>,
  { earlier, timeoutMs }: { readonly earlier: AbortedAhead | undefined; readonly timeoutMs: number }
): Effect.fn.Return<AbortedAhead, WireError> {
  if (all.length === 0) return { starts: [], locks: new Map(), scans: new Map() }
  const topics = yield* findTopics(target, [...new Set(all.map(({ topic }) => topic))])
  const logs = toTopicLogs(topics)
  const [{ found: logStarts }, { found: ends }] = yield* Effect.all(
    [listReachableStartOffsets(target, logs), listReachableHighWatermarks(target, logs)],
    { concurrency: "unbounded" }
  )
  const leaders = new Map(
    topics.values().flatMap(({ name: topic, partitions }) =>
      partitions.map(({ leader, partition }) => [partitionNameOf({ topic, partition }), leader] as const)
    )
  )
  const existing = all.filter((start) => leaders.has(partitionNameOf(start)))
  const ranges = [...Map.groupBy(existing, partitionNameOf)].flatMap(([name, [first, ...others]]) => {
    const [logStart, to, leader] = [logStarts.get(name), ends.get(name), leaders.get(name)]
    if (first === undefined || logStart === undefined || to === undefined || leader === undefined) return []
    const { partition, topic } = first
    const from = Math.max(logStart, others.reduce((lowest, { offset }) => Math.min(lowest, offset), first.offset))
    return [{ topic, topicId: topics.get(topic)?.id ?? "", partition, leader, from, to }]
  })
  const scans = yield* scanForAborted(target, ranges, { earlier: earlier?.scans ?? new Map(), timeoutMs })
  const starts = existing.map((start): AbortedInPartition => {
    const name = partitionNameOf(start)
    const [scan, from] = [scans.get(name), Math.max(start.offset, logStarts.get(name) ?? 0)]
    const batches = (scan?.batches ?? []).filter(({ last }) => last >= from)
      .map(({ first, last, records }) => ({
        first: Math.max(first, from),
        last,
        records: Math.min(records, last - from + 1)
      }))
    return { ...start, batches, isComplete: Math.max(from, scan?.next ?? 0) >= (ends.get(name) ?? Infinity) }
  }).filter(({ batches, isComplete }) => batches.length > 0 || !isComplete)
  return { starts, locks: yield* readLocks(target, starts), scans }
})

export interface GroupMoveFacts {
  readonly flow: ResolvedFlow
  /** The target's. */
  readonly address: ClusterAddress
  /** The source is up, and the groups have not moved yet. */
  readonly mayCatchUp: boolean
}

const adviseCatchingUp = ({ flow, mayCatchUp }: GroupMoveFacts): ReadonlyArray<Remedy> =>
  mayCatchUp ? [{ text: `Or let it catch up on "${flow.source}" before it moves` }] : []

const reportAborted = (
  move: GroupMoveFacts,
  group: string,
  starts: ReadonlyArray<AbortedInPartition>
): ReadonlyArray<Finding> => {
  const { target } = move.flow
  const affected = starts.filter(({ batches }) => batches.length > 0)
  if (affected.length === 0) return []
  const records = sum(affected.flatMap(({ batches }) => batches.map((batch) => batch.records)))
  const isComplete = starts.every((start) => start.isComplete)
  const count = `${isComplete ? "" : "at least "}${pluralize(records, "aborted record")}`
  const message = `group ${group} has ${count} ahead of it in ${listFirst(affected.map(partitionNameOf))} on ` +
    `"${target}". Without read_committed it reads them, and so may read records twice`
  const setting = starts[0]?.kind === "share"
    ? `Set its group config share.isolation.level=read_committed on "${target}"`
    : "Set isolation.level=read_committed on its consumers"
  const remedies = [{ text: setting }, ...adviseCatchingUp(move)]
  return [makeFinding("group-reads-aborted", aboutGroup(group), message, { records, remedies })]
}

/** A marker ends a run, because a member acknowledges its offset. */
const reportStalls = (
  move: GroupMoveFacts,
  { batches, group, partition, topic }: AbortedInPartition,
  locks: number
): ReadonlyArray<Finding> =>
  rangeSet(batches).filter((run) => size([run]) >= locks).map(({ first, last }) => {
    const records = last - first + 1
    const message = `share group ${group} would stall at offset ${first} of ${partitionNameOf({ topic, partition })} ` +
      `on "${move.flow.target}": with read_committed, the ${records} aborted records there take all its ${locks} record locks`
    const command = makeGroupCommand("share", move.address, {
      "reset-offsets": true,
      group,
      topic: `${topic}:${partition}`,
      "to-offset": last + 1,
      execute: true
    })
    const remedies = [
      { text: "Wait until it has stalled there, and stop its members. To move it past those records then", command },
      ...adviseCatchingUp(move)
    ]
    return makeFinding("share-group-stalls", aboutGroup(group), message, { records, remedies })
  })

/** Pure. */
export const assessAbortedAhead = (
  move: GroupMoveFacts,
  { locks, starts }: AbortedAhead
): ReadonlyArray<Finding> => {
  const { flow } = move
  const unknown = [...new Set(starts.flatMap(({ group, isComplete }) => isComplete ? [] : [group]))].sort()
  const message = `could not read all that lies ahead of ${pluralize(unknown.length, "group")} on "${flow.target}", ` +
    `which may include aborted records: ${listFirst(unknown)}`
  const remedies = [{ text: "Let them read with read_committed" }]
  return [
    ...[...Map.groupBy(starts, ({ group }) => group)].flatMap(([group, own]) => reportAborted(move, group, own)),
    ...starts.filter(({ kind }) => kind === "share")
      .flatMap((start) => reportStalls(move, start, locks.get(start.group) ?? DEFAULT_MAX_RECORD_LOCKS)),
    ...unknown.length === 0 ? [] : [makeFinding("aborted-not-counted", aboutFlow(flow.name), message, { remedies })]
  ]
}
