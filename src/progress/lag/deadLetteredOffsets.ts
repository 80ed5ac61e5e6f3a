/**
 * Determines what has become of the source offsets that a flow has dead-lettered: a replay may have mirrored them since. Each
 * `replay --from` begins a new generation of a partition, which can dead-letter the same offset again. Pure.
 */
import type { SourcePartition } from "../../kafka/wire/partitionName.ts"
import type { LedgerView } from "../../txn/ledger/positions.ts"
import { between, EMPTY, intersect, type RangeSet, rangeSet, subtract } from "../../util/offsetRanges.ts"
import { findReplay, replayKey } from "../../flow/state/replays.ts"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import { sourceEndOf } from "../../offsets/run.ts"
import type { Runs } from "../../offsets/runs.ts"
import { readKnownEnds } from "../../flow/state/knownEnds.ts"
import { listReplayHistory } from "../../flow/state/upgrade.ts"

/** The offsets of a source partition that were dead-lettered in one generation. */
export interface DeadLetteredOffsets extends SourcePartition {
  readonly generation: number
  readonly offsets: RangeSet
}

/** Where the flow's own records begin in a partition of the dead-letter topic, and where those of its present ledger do. */
export const findDeadLetterStart = (records: ControlRecords, topicId: string, partition: number) => {
  const stored = readKnownEnds(records).ofDeadLetters(topicId)
  return {
    flowStart: stored?.flowStart[partition] ?? 0,
    // Without a stored start, no record is known to be from the present ledger.
    ledgerStart: stored === undefined ? Infinity : stored.ledgerStart[partition] ?? 0
  }
}

/**
 * A dead-lettered offset is done in its partition's ledger slot. `replay --dead-letters` claims it in a second slot, under the
 * same rules. No topic's name or id has a colon.
 */
export const toDeadLetterSlot = (at: DeadLetteredOffsets): SourcePartition => ({
  topic: at.topic,
  topicId: `dead-letters:${at.generation}:${replayKey(at)[0]}`,
  partition: at.partition
})

/** Disjoint sets that add up to the dead-lettered offsets. */
export interface DeadLetterOutcomes {
  /** `replay --dead-letters` has processed them. */
  readonly replayed: RangeSet
  /** A later `replay --from` mirrors them, or dead-letters them again in its own generation. */
  readonly covered: RangeSet
  /** A later `replay --from` may have done so, but its first offset was not stored. */
  readonly undetermined: RangeSet
  readonly pending: RangeSet
}

export const classifyDeadLettered = (
  at: DeadLetteredOffsets,
  records: ControlRecords,
  ledger: Pick<LedgerView, "of"> | null
): DeadLetterOutcomes => {
  const later = listReplayHistory(findReplay(records, at)).filter(({ generation }) => generation > at.generation)
  const uncovered = intersect(at.offsets, between(0, Math.min(...later.map(({ from }) => from ?? Infinity))))
  const replayed = intersect(uncovered, ledger?.of(toDeadLetterSlot(at)).done ?? EMPTY)
  const rest = subtract(uncovered, replayed)
  const isKnown = later.every(({ from }) => from !== null)
  return {
    replayed,
    covered: subtract(at.offsets, uncovered),
    undetermined: isKnown ? EMPTY : rest,
    pending: isKnown ? rest : EMPTY
  }
}

/** Looks source offsets up in the offset map. Those in `exact` have a copy, and those in `loose` may have one. */
export const findCopied = (
  all: Iterable<Runs>,
  offsets: RangeSet
): { readonly exact: RangeSet; readonly loose: RangeSet } => {
  const exact: Array<RangeSet[number]> = []
  const loose: Array<RangeSet[number]> = []
  for (const runs of all) {
    for (const { first, last } of offsets) {
      for (let run = runs.firstFrom(first); run !== undefined && run.source <= last;) {
        const found = run.loose ? loose : exact
        const end = sourceEndOf(run)
        found.push({ first: Math.max(first, run.source), last: Math.min(last, end - 1) })
        run = runs.firstFrom(end)
      }
    }
  }
  return { exact: rangeSet(exact), loose: rangeSet(loose) }
}
