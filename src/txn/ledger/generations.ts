/**
 * A replay begins a new generation of a source partition's slot (rule R16). The REPLAY entry also fences the previous
 * generation: a reader that was open before it fails when it reads the entry (reader.ts), and that stops its lanes.
 *
 * - Each entry names its generation. Readers and snapshots keep only a slot's newest one.
 * - A process writes entries for the generations that were the newest when it opened the ledger (R2). A lane whose entry comes after
 *   the REPLAY entry reads that in time (R5), and so does not commit in the old generation.
 * - A transaction whose entry comes earlier may still commit. onceover waits for it to end, or fences its producer (R3). Only then
 *   does it reset the offsets of the flow's group, and let the lanes run.
 * - Before a lane accepts records without writing them, it reads the ledger to its end. Otherwise it could take the replayed offsets
 *   for done, and skip them.
 * - In a bypass period (R13), the REPLAY entry also removes the slot's offsets from the progress that the AWAY entry holds. Records
 *   that are replayed during the period then become done when it ends.
 */
import { Effect } from "effect"
import { rangeSet } from "../../util/offsetRanges.ts"
import type { SourcePartition } from "../../kafka/wire/partitionName.ts"
import { type Binding, BindingStopped } from "../binding.ts"
import type { Producer } from "../producer/producer.ts"
import { writeEntries } from "./bypassPeriods.ts"
import { slotOf } from "./rules.ts"
import type { SharedLedger } from "./sharedLedger.ts"

export interface NewGeneration extends SourcePartition {
  readonly generation: number
  /** The first offset to mirror again. Earlier ones count as done. */
  readonly from: number
}

/** Writes the REPLAY entries. Repeating that is harmless. It makes `ledger` fail, unless the entries were there already. */
export const writeGenerations = Effect.fnUntraced(function*(
  { sourceClusterId, topic }: SharedLedger,
  producer: Producer,
  generations: ReadonlyArray<NewGeneration>
) {
  const slots = generations.map(({ from, generation, ...at }) => ({
    slot: { ...slotOf(sourceClusterId, at), generation },
    done: rangeSet([{ first: 0, last: from - 1 }])
  }))
  if (slots.length === 0) return
  const problem = yield* writeEntries(producer, topic.name, [{ kind: "replay", slots }])
  if (problem === null) return
  return yield* new BindingStopped({
    binding: "ledger",
    what: `could not record a replay in ${topic.name}: ${problem}`
  })
})

/**
 * Waits until no transaction of an earlier generation can commit. Those whose entry precedes the REPLAY entry still may, so
 * they are awaited and fenced like any undecided entry (R3). Open `ledger` after `writeGenerations`.
 */
export const awaitEarlierGenerations = Effect.fnUntraced(function*({ fencer, reader }: SharedLedger) {
  yield* reader.toEnd
  const findOpen = () =>
    reader.state().open.filter(({ done, key }) => (done.slot.generation ?? 0) < reader.slotGeneration(key))
  const isOver = () => reader.state().ready && findOpen().length === 0
  while (!isOver()) {
    const leftMs = yield* fencer.fenceExpired(findOpen(), reader.state().open, [])
    yield* Effect.timeoutOption(reader.until(isOver), leftMs)
  }
})

/**
 * Reads the ledger to its end before a lane acknowledges offsets without writing them. A process that was frozen during a replay
 * may receive the rewound group's records before it has read the REPLAY entry.
 */
export const withGenerationCheck = (binding: Binding, { reader }: SharedLedger): Binding => ({
  ...binding,
  triage: (ranges) => Effect.tap(binding.triage(ranges), ({ done }) => done.length === 0 ? Effect.void : reader.toEnd)
})
