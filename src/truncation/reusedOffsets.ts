/**
 * Plans the control records that forget what a flow has stored about truncated offsets. Pure.
 *
 * After a truncation, a broker gives the lost offsets to new records. A skip, a gap or a log start offset that the flow has stored
 * for the lost records would then apply to the new ones.
 */
import { SkipRecord } from "../flow/state/commandRecords.ts"
import type { ControlRecord, ControlRecords } from "../flow/control/recordKind.ts"
import type { SourcePartition } from "../kafka/wire/partitionName.ts"
import { wasRecreated } from "../kafka/wire/topicId.ts"
import { LogStartsRecord } from "../flow/state/topicRecords.ts"
import { findStoredGap, GapBaselineRecord, SourceGapRecord, toGapRecord } from "../flow/state/storedGaps.ts"
import type { LogDoubt } from "./knownLogs.ts"
import { findReportedEnd, planReportedEnd } from "../flow/state/repair.ts"

export interface ReusedOffsets extends SourcePartition {
  /** The first offset that the source has lost. */
  readonly from: number
}

/** A skip names a record that the source has lost, and would leave out the one that replaces it. */
export const planSkipRemovals = (
  records: ControlRecords,
  reused: ReadonlyArray<ReusedOffsets>
): ReadonlyArray<ControlRecord> =>
  SkipRecord.list(records).flatMap(([key]) => {
    const [topic, topicId, partition, offset] = key
    const isReused = reused.some((at) =>
      at.topic === topic && !wasRecreated(topicId, at.topicId) && at.partition === Number(partition) &&
      at.from <= Number(offset)
    )
    return isReused ? [SkipRecord.tombstone(key)] : []
  })

const lowerGaps = (records: ControlRecords, at: ReusedOffsets): ReadonlyArray<ControlRecord> =>
  (["deleted", "undetermined"] as const).flatMap((kind) => {
    const gap = findStoredGap(records, at, kind)
    if (gap === undefined || gap.to <= at.from) return []
    return [toGapRecord({ ...at, ...gap, kind, from: Math.min(gap.from, at.from), to: at.from })]
  })

const lowerUnread = (records: ControlRecords, at: ReusedOffsets) =>
  findReportedEnd(records, at) > at.from ? [planReportedEnd(at, at.from)] : []

const lowerLogStarts = (records: ControlRecords, reused: ReadonlyArray<ReusedOffsets>): ReadonlyArray<ControlRecord> =>
  [LogStartsRecord, GapBaselineRecord].flatMap((kind) =>
    kind.list(records).flatMap(([key, starts]) => {
      const own = reused.filter(({ topic, topicId }) => topic === key[0] && topicId === key[1])
      const lowered = starts.map((start, partition) =>
        start && Math.min(start, own.find((at) => at.partition === partition)?.from ?? start)
      )
      return lowered.join() === starts.join() ? [] : [kind.make(key, lowered)]
    })
  )

/** Lowers the offsets up to which deletions were reported. Otherwise the deletion of a new record there would go unreported. */
export const planGapResets = (
  records: ControlRecords,
  reused: ReadonlyArray<ReusedOffsets>
): ReadonlyArray<ControlRecord> => [
  ...reused.flatMap((at) => [...lowerGaps(records, at), ...lowerUnread(records, at)]),
  ...lowerLogStarts(records, reused)
]

/**
 * Removes the gap that reported a possible loss (`doubt`) which the source has since refuted, unless it also accounts for earlier
 * losses.
 */
export const planGapRemoval = (
  records: ControlRecords,
  at: SourcePartition,
  doubt: LogDoubt
): ReadonlyArray<ControlRecord> => {
  const kind = doubt.isTruncated ? "truncated" : "undetermined"
  const gap = findStoredGap(records, at, kind)
  const isOwn = gap?.from === doubt.from && gap.to === doubt.to && gap.earlier === undefined && gap.earlierRecords === 0
  return isOwn ? [SourceGapRecord.tombstone([at.topic, at.topicId, String(at.partition), kind])] : []
}
