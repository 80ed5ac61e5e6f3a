/**
 * Plans the control records that forget what a flow has stored about truncated offsets. Pure.
 *
 * After a truncation, a broker gives the lost offsets to new records. A skip, a gap or a log start offset that the flow has stored
 * for the lost records would then apply to the new ones.
 */
import type { ControlRecord, ControlRecords } from "../../flow/control/recordKind.ts"
import type { SourcePartition } from "../../kafka/wire/partitionName.ts"
import { findStoredGap, planGap, planLowerLogStarts, planRefutedGap } from "../../flow/state/storedGaps.ts"
import type { LogDoubt } from "./knownLogs.ts"
import { findReportedEnd, planReportedEnd } from "../../flow/state/repair.ts"
import type { ReusedOffsets } from "../../flow/state/commandRecords.ts"

const lowerGaps = (records: ControlRecords, at: ReusedOffsets): ReadonlyArray<ControlRecord> =>
  (["deleted", "undetermined"] as const).flatMap((kind) => {
    const gap = findStoredGap(records, at, kind)
    if (gap === undefined || gap.to <= at.from) return []
    return [planGap({ ...at, ...gap, kind, from: Math.min(gap.from, at.from), to: at.from })]
  })

const lowerUnread = (records: ControlRecords, at: ReusedOffsets) =>
  findReportedEnd(records, at) > at.from ? [planReportedEnd(at, at.from)] : []

/** Lowers the offsets up to which deletions were reported. Otherwise the deletion of a new record there would go unreported. */
export const planGapResets = (
  records: ControlRecords,
  reused: ReadonlyArray<ReusedOffsets>
): ReadonlyArray<ControlRecord> => [
  ...reused.flatMap((at) => [...lowerGaps(records, at), ...lowerUnread(records, at)]),
  ...planLowerLogStarts(records, reused)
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
  return isOwn ? [planRefutedGap(at, kind)] : []
}
