/**
 * Queries which source offsets the ledger records as mirrored ("done"). In consumer mode these determine a partition's
 * position, and the group's committed offsets only serve lag tools (rule R10). Repair of archived records (R12) uses the same
 * queries.
 *
 * A lane starts at the group's committed offset instead in these cases, and logs any other difference between the two:
 *
 * - The group was reset to before the lowest done offset. The lane then mirrors those older records too.
 * - A bypass period (R13) is open, so the ledger is incomplete.
 * - The commit has the flag that a process without the ledger sets at its shutdown. The lane records the earlier offsets as done.
 *
 * If neither the ledger nor the group has a position, the lane starts at the flow's start offset (R12). In share mode, the broker decides
 * where a group starts, so under `auto.offset.reset: latest` onceover sets the group's offsets before any lane joins.
 */
import { Effect } from "effect"
import { type RangeSet } from "../../util/offsetRanges.ts"
import type { SourcePartition } from "../../kafka/wire/partitionName.ts"
import type { BindingStopped } from "../bindingErrors.ts"
import { slotKey } from "./entry.ts"
import { slotOf } from "./rules.ts"
import type { LedgerState } from "./ledgerState.ts"
import type { SharedLedger } from "./sharedLedger.ts"

/** The state of one source partition, as far as the ledger has been read. */
export interface PartitionLedgerState {
  readonly done: RangeSet
  /** The offsets in transactions that have no marker yet. */
  readonly undecided: ReadonlyArray<RangeSet>
  /** The generation that `done` belongs to (R16). Absent: 0. */
  readonly generation?: number
}

/** The key of a source partition in the ledger. */
export const slotKeyOf = (sourceClusterId: string, at: SourcePartition): string => slotKey(slotOf(sourceClusterId, at))

/** An in-memory view of the ledger that includes at least every entry written before the view was created. */
export interface LedgerView {
  readonly of: (at: SourcePartition) => PartitionLedgerState
  /** True during a bypass period, when some records are mirrored without the ledger (R13). */
  readonly isBypassed: () => boolean
}

export const ledgerViewOf = (state: LedgerState, sourceClusterId: string): LedgerView => ({
  of: (at) => {
    const key = slotKeyOf(sourceClusterId, at)
    const offsets = { done: state.done(key), undecided: state.undecidedOf(key).map((entry) => entry.done.ranges) }
    const generation = state.generations.get(key)
    return generation === undefined ? offsets : { ...offsets, generation }
  },
  isBypassed: () => state.bypass !== null
})

/**
 * Reads the ledger to its end. This costs a round trip, so call it once for all source partitions. The view keeps the current
 * state object, because the one that replaces it after pruning (R11) starts empty.
 */
export const readLedgerView = (
  { reader, sourceClusterId }: SharedLedger
): Effect.Effect<LedgerView, BindingStopped> =>
  Effect.map(reader.toEnd, () => ledgerViewOf(reader.state(), sourceClusterId))

/** The offset after the source partition's highest mirrored offset, as far as the ledger has been read. 0 if there is none. */
export const doneEnd = ({ reader, sourceClusterId }: SharedLedger, at: SourcePartition): number =>
  reader.state().doneEnd(slotKeyOf(sourceClusterId, at)) + 1

/** All mirrored offsets of the source partition, as far as the ledger has been read. */
export const doneOffsets = ({ reader, sourceClusterId }: SharedLedger, at: SourcePartition): RangeSet =>
  reader.state().done(slotKeyOf(sourceClusterId, at))

export interface StartView {
  readonly done: RangeSet
  /** The group's committed offset, or null if it has none. */
  readonly committed: number | null
  /** The source partition's log start offset. */
  readonly logStart: number
  /** True while some process mirrors without the ledger (R13). Only the committed offsets reflect that process's progress. */
  readonly away: boolean
  /** The offset at which mirroring was meant to start, or null if it is not recorded. */
  readonly firstOffset: number | null
  /** The generation that `done` belongs to (R16). Absent: 0. */
  readonly generation?: number | undefined
}

/**
 * Returns the offset at which a partition's new owner starts, or null to use the group's committed offset or reset policy.
 *
 * Everything from the first done offset on must be mirrored, so the owner starts at the first offset after it that is not done,
 * whatever the committed offset is. A lagging commit then duplicates nothing, and one that was moved forward or has expired skips
 * nothing. Special cases:
 * - A group that was reset to before the first done offset starts at its committed offset.
 * - A group without a committed offset starts at `firstOffset`. The first records may be blocked while later ones were filtered out
 *   and are done, or they may have arrived while no consumer was running.
 * - Deleted records below the committed offset are skipped. They were reported as a gap when the group passed them.
 * - A replay in which nothing is done yet starts at offset 0, even if an offset of the previous generation was committed late.
 *
 * Undecided entries are ignored here: the lane waits for them when it reads their records (R3).
 */
export const startPosition = (
  { away, firstOffset, committed, done, generation = 0, logStart }: StartView
): number | null => {
  const first = done[0]?.first ?? (generation > 0 ? 0 : undefined)
  if (first === undefined) return committed === null && firstOffset !== null ? Math.max(firstOffset, logStart) : null
  const skipDone = (offset: number): number =>
    (done.find((range) => range.first <= offset && range.last >= offset)?.last ?? offset - 1) + 1
  if (committed === null) {
    return skipDone(firstOffset === null ? first : Math.min(Math.max(firstOffset, logStart), first))
  }
  const offset = skipDone(away ? committed : Math.min(committed, first))
  return offset < committed && offset < logStart ? skipDone(Math.min(committed, logStart)) : offset
}
