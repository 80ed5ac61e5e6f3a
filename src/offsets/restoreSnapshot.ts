/**
 * Makes the offset map exact where one request needs it, by fetching from the history topic. The map itself is not changed.
 *
 * To stay small, the map merges its old runs. A merged run says only that the source offsets 0 to 999, say, have their copies
 * somewhere in the target offsets 0 to 1,200. The runs that it has replaced are in a block of the history topic. To translate
 * offset 500 exactly, that block must be fetched, which is called restoring the run.
 *
 * The rules of translation (bounds.ts) are pure, and cannot fetch. So this file lists the offsets that they will look up, and
 * restores the runs there. It returns a snapshot whose `restored` gives the rules the exact runs in place of the merged ones.
 */
import { Effect } from "effect"
import { partitionNameOf, type TopicPartition } from "../kafka/wire/partitionName.ts"
import { replacedBelow } from "../flow/state/routes.ts"
import { findRuns, type ResumeRequest } from "./bounds.ts"
import type { CopyIndex } from "./copyIndex.ts"
import type { Lookup, Side } from "./lookups.ts"
import { restoreRuns, UNRESTORED } from "./restoreRuns.ts"
import { findFirstUnmapped, findSourceStart, type TranslationSnapshot } from "./snapshot.ts"

/** The rules treat the records before and after these source offsets differently, so a run that spans one must be exact. */
const listBoundaries = (snapshot: TranslationSnapshot, request: ResumeRequest): ReadonlyArray<Lookup> => {
  const firstWithoutCopy = findFirstUnmapped(snapshot, request, request.position)
  const firstInCurrentTarget = replacedBelow(snapshot.records, request.topic, request.partition)
  return [firstWithoutCopy, firstInCurrentTarget].filter((offset) => offset > 0)
    .map((offset) => ({ side: "source", from: offset - 1, to: offset + 1 }))
}

/** Restores what it takes to translate a consumer's position, and to count its unread records before the target offset `countedEnd`. */
export const restoreSnapshot = Effect.fnUntraced(function*(
  snapshot: TranslationSnapshot,
  request: ResumeRequest,
  countedEnd = 0
): Effect.fn.Return<TranslationSnapshot> {
  const { copiedBack, copies, target } = snapshot
  const { partition, position, topic } = request
  // If the source has deleted the record at the position, the consumer continues at the log start offset.
  const positions = [...new Set([position, Math.max(position, findSourceStart(snapshot, request) ?? 0)])]
  // Unread records are counted relative to these two target offsets, so a run that spans one must be exact too.
  const limits = [target.starts.get(partitionNameOf(request.target)) ?? 0, countedEnd]
  const lookUpPositions = (side: Side) => positions.map((one): Lookup => ({ side, position: one, limits }))

  let restored = UNRESTORED
  const runs = findRuns(snapshot, request)
  // `linkedEnds.source` is the source offset from which on no run has a history block.
  const hasMergedRuns = runs !== undefined && runs.linkedEnds.source > 0
  if (hasMergedRuns) {
    const lookups = [...lookUpPositions("source"), ...listBoundaries(snapshot, request)]
    restored = yield* restoreRuns(copies.history, runs, lookups)
  }
  // A flow in the other direction writes to this flow's source. In its map, the position is therefore a target offset.
  for (const opposite of copiedBack(topic.source, partition)?.maps ?? []) {
    restored = yield* restoreRuns(opposite.history, opposite.runs, lookUpPositions("target"), restored)
  }
  return restored === UNRESTORED ? snapshot : { ...snapshot, restored, copies: { ...copies, restored } }
})

/** Restores what it takes to determine which of the target offsets [from, to) hold copies. */
export const restoreCopies = Effect.fnUntraced(function*(
  index: CopyIndex,
  at: TopicPartition,
  from: number,
  to: number
): Effect.fn.Return<CopyIndex> {
  let { restored } = index
  for (const { runs } of index.partitions.get(partitionNameOf(at)) ?? []) {
    restored = yield* restoreRuns(index.history, runs, [{ side: "target", from, to }], restored)
  }
  return restored === index.restored ? index : { ...index, restored }
})
