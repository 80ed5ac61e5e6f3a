/** Reads what a replay's request depends on, for `onceover replay` and for a flow that orders one itself. Changes nothing. */
import { Effect } from "effect"
import { listCopyPartitions } from "../../topics/placement.ts"
import { sumBy } from "../../util/sum.ts"
import { startOf } from "../../config/flowStart.ts"
import type { Replay } from "../../flow/state/replays.ts"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import { findTopics } from "../../kafka/admin/findTopics.ts"
import { readGroupProgress } from "../../kafka/admin/groupProgress.ts"
import {
  listHighWatermarks,
  listReachableStartOffsets,
  listStartOffsets,
  toTopicLogs
} from "../../kafka/admin/listOffsets.ts"
import { listSubscriptions } from "../../kafka/group/subscriptions.ts"
import { partitionName, partitionNameOf, type SourcePartition } from "../../kafka/wire/partitionName.ts"
import type { ConnectedFlow } from "../../topics/connectedFlow.ts"
import { makeFileFilter } from "../../topics/naming.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import { findLostCopies, findTargetId, replacedBelow } from "../../flow/state/routes.ts"
import { ledgerViewOf, startPosition } from "../../txn/ledger/positions.ts"
import { endOf, type RangeSet, rangeSet } from "../../util/offsetRanges.ts"
import { listTopics } from "../../util/plural.ts"
import { readFlowLedger } from "../../txn/ledger/readLedger.ts"
import { hasNoRecords } from "../../kafka/group/fetch/hasNoRecords.ts"
import { firstOffsetToMirror } from "../../flow/state/starts.ts"

const CONCURRENCY = 8

/** How far a partition is mirrored. */
export interface MirroredPart {
  /** The ledger's generation. */
  readonly generation: number
  /** The first offset that is not mirrored. */
  readonly next: number
  /** Follows the last offset that is mirrored. */
  readonly end: number
  readonly mirrored: RangeSet
}

/** Returns a function that gives how far a partition is mirrored, or null if the flow needs its ledger and could not read it. */
export const readMirroredParts = Effect.fnUntraced(function*(
  { clusters: { source, sourceId, target }, flow }: Pick<ConnectedFlow, "clusters" | "flow">,
  topics: ReadonlyArray<MirroredTopic>,
  records: ControlRecords
) {
  const group = yield* readGroupProgress(flow.groupProtocol.value, source, flow.groupId, topics)
  const reading = yield* readFlowLedger(target, flow.name)
  if (reading.kind === "unreadable" && flow.deliveryGuarantee === "exactly-once") return null
  const ledger = reading.kind === "read" ? ledgerViewOf(reading.state, sourceId) : null
  return (at: SourcePartition, log: { readonly logStart: number; readonly logEnd: number }): MirroredPart => {
    const { logEnd, logStart } = log
    const { done = [], generation = 0 } = ledger?.of(at) ?? {}
    const { lag = null, position: committed = null } = group.get(partitionNameOf(at)) ?? {}
    const firstOffset = firstOffsetToMirror(records, startOf(flow, at.topic), at)
    // The flow runs without the ledger, so only its group shows the progress.
    const away = ledger?.isBypassed() ?? true
    const next = startPosition({ done, generation, committed, logStart, away, firstOffset }) ?? committed ?? logStart
    // A share group's start offset trails its progress, but its lag does not.
    const processed = away && lag !== null ? logEnd - lag : 0
    const end = Math.max(next, processed, endOf(done))
    const mirrored = rangeSet([{ first: firstOffset ?? logStart, last: (away && lag === 0 ? end : next) - 1 }])
    return { generation, next, end, mirrored }
  }
})

export type ReplayTarget = Effect.Success<ReturnType<typeof readReplayTarget>>

/** The topic that gets the new copies, and whether it is still the one that got the earlier copies. */
export const readReplayTarget = Effect.fnUntraced(function*(
  { clusters: { source, target }, flow }: Pick<ConnectedFlow, "clusters" | "flow">,
  topic: MirroredTopic,
  records: ControlRecords
) {
  const { sourceId, target: name } = topic
  const hasLoss = findLostCopies(records, topic) !== undefined
  const sourceStarts = hasLoss ? (yield* listReachableStartOffsets(source, [topic])).found : new Map<string, number>()
  const found = yield* findTopics(target, [name])
  const logs = toTopicLogs(found)
  const starts = yield* listStartOffsets(target, logs)
  const ends = yield* listHighWatermarks(target, logs)
  const id = found.get(name)?.id
  const isEmpty = ({ partition }: { readonly partition: number }) => {
    const start = starts.get(partitionName(name, partition)) ?? 0
    const end = ends.get(partitionName(name, partition)) ?? 0
    if (start === 0 || start >= end) return Effect.succeed(start >= end)
    // A deletion may leave only the marker of the last transaction.
    const check = hasNoRecords(target, { topic: name, topicId: id ?? "", partition }, start, end, true)
    return Effect.orElseSucceed(check, () => false)
  }
  const empty = yield* Effect.forEach(found.get(name)?.partitions ?? [], isEmpty, { concurrency: CONCURRENCY })
  const storedId = findTargetId(records, name, sourceId)
  // The functions below take a source partition.
  const listCopies = (partition: number) => listCopyPartitions(flow, partition, empty.length)
  const hasRecords = (partition: number): boolean => listCopies(partition).some((copy) => empty[copy] === false)
  const countDeleted = (partition: number): number =>
    sumBy(listCopies(partition), (copy) => starts.get(partitionName(name, copy)) ?? 0)
  return {
    name,
    id,
    hasRecords,
    wasEmptied: (partition: number): boolean => !hasRecords(partition) && countDeleted(partition) > 0,
    /** Whether the target has deleted the replay's first copies. */
    hasDeleted: ({ from, partition, start, to }: Replay): boolean =>
      start !== null && from < to && countDeleted(partition) > start.targetOffset,
    /** Whether the target topic is still the one that got the earlier copies of the records that the source has. */
    isOriginal: (partition: number): boolean =>
      id !== undefined && (storedId ?? id) === id &&
      replacedBelow(records, { target: name, sourceId }, partition) <=
        (sourceStarts.get(partitionName(topic.source, partition)) ?? 0)
  }
})

/**
 * A replay stops the whole flow until its group is empty, and another deployment's members would never leave. Returns null if the
 * group has no such member.
 */
export const describeSharedGroup = Effect.fnUntraced(function*(
  { clusters, config, flow }: Pick<ConnectedFlow, "clusters" | "config" | "flow">
) {
  const isSelected = makeFileFilter(config, flow)
  const subscriptions = yield* listSubscriptions(clusters.source, flow.groupId)
  const foreign = new Set(subscriptions.flatMap(({ topics }) => topics.some(isSelected) ? [] : topics))
  if (foreign.size === 0) return null
  return `another flow or application reads ${
    listTopics([...foreign])
  } in group ${flow.groupId}. Kafka moves only an empty group, so this flow would stop until those members leave`
})
