/**
 * Completes a snapshot with the history blocks that one request needs, so that the rules stay pure.
 *
 * The map keeps old offsets only approximately, and the exact ones are in blocks of the history topic (archiving.ts). The rules
 * of translation send no request. So this file lists the offsets that they will look up, and fetches those blocks first. The
 * rules then read each partition's runs through `snapshot.restored`.
 */
import { Effect } from "effect"
import { partitionNameOf, type TopicPartition } from "../kafka/wire/partitionName.ts"
import { replacedBelow } from "../flow/state/routes.ts"
import { findRuns, type ResumeRequest } from "./bounds.ts"
import type { CopyIndex } from "./copyIndex.ts"
import type { Lookup } from "./lookups.ts"
import { restoreRuns, UNRESTORED } from "./restoreRuns.ts"
import { findFirstUnmapped, findSourceStart, type TranslationSnapshot } from "./snapshot.ts"

/** `current`: a target offset up to which the consumer's records are counted. */
export const restoreSnapshot = Effect.fnUntraced(function*(
  snapshot: TranslationSnapshot,
  request: ResumeRequest,
  current = 0
): Effect.fn.Return<TranslationSnapshot> {
  const { copiedBack, copies, records, target } = snapshot
  const { partition, position, topic } = request
  const limits = [target.starts.get(partitionNameOf(request.target)) ?? 0, current]
  const positions = [...new Set([position, Math.max(position, findSourceStart(snapshot, request) ?? 0)])]
  const resumeFrom = (side: Lookup["side"]) => positions.map((one) => ({ side, position: one, limits }))
  let restored = UNRESTORED
  const own = findRuns(snapshot, request)
  if (own !== undefined && own.linkedEnds.source > 0) {
    // The rules also divide the runs at these source offsets.
    const edges = [findFirstUnmapped(snapshot, request, position), replacedBelow(records, topic, partition)]
      .filter((offset) => offset > 0)
      .map((offset): Lookup => ({ side: "source", from: offset - 1, to: offset + 1 }))
    restored = yield* restoreRuns(copies.history, own, [...resumeFrom("source"), ...edges])
  }
  for (const { history, runs } of copiedBack(topic.source, partition)?.maps ?? []) {
    restored = yield* restoreRuns(history, runs, resumeFrom("target"), restored)
  }
  return restored === UNRESTORED ? snapshot : { ...snapshot, restored, copies: { ...copies, restored } }
})

/** Restores what the map knew about the target offsets [from, to). */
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
