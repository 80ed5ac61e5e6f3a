/**
 * In a two-way topic, the target has records of its own producers that the partner flow has yet to copy to the source. No group on the
 * source has read those. The frontier is the first of them: the first record on the target that neither offset map lists.
 *
 *     target offset     0   1   2   3   4   5   6
 *     holds             c   c   M   o   c   M   o     c: this flow's copy, o: an original, M: a marker
 *     the partner has   done --------->               so the frontier is 6
 *
 * Every record before the frontier is in one of the maps, so the maps show whether a group has read it. This flow's future copies
 * follow the frontier, so it also takes the place of the floor (bounds.ts).
 *
 * The partner counts this flow's copies as done, whether or not this flow's map has been read that far. So the partner's map is read
 * first, and a frontier advances only if both maps were read to their end.
 */
import { Effect } from "effect"
import { readPeriods } from "../flow/state/periods.ts"
import { partitionName } from "../kafka/wire/partitionName.ts"
import { between, EMPTY, endOf, firstUncovered, type RangeSet, subtract } from "../util/offsetRanges.ts"
import type { TargetClassifier } from "./classifier.ts"
import { listCopies } from "./copyIndex.ts"
import type { CopiedBack } from "./otherDirection.ts"
import type { OffsetBound } from "./run.ts"
import { findActivePair, type MapSnapshot } from "./snapshot.ts"
import type { SelectOnlyMarkers } from "./targetTails.ts"

const CONCURRENCY = 8

/** By target partition name. A partition is absent while its frontier is unknown. */
export type Frontiers = ReadonlyMap<string, OffsetBound>

/** The target offsets in [from, to) that the partner has neither processed, nor left out because they precede its start. Pure. */
const listUnprocessed = (back: CopiedBack | null, from: number, to: number): RangeSet => {
  const first = Math.max(from, back?.began ?? 0, back?.opening?.targetOffset ?? 0)
  const done = back?.done ?? EMPTY
  return subtract(between(firstUncovered(done, first), to), done)
}

interface KnownFrontier {
  readonly offset: number
  /** What it holds for: the topic, and the maps in memory, which only grow. */
  readonly basis: ReadonlyArray<unknown>
}

const isSameBasis = (a: KnownFrontier["basis"], b: KnownFrontier["basis"]): boolean =>
  a.length === b.length && a.every((part, n) => part === b[n])

export class FrontierTracker {
  readonly #classifier: Pick<TargetClassifier, "findFirstForeign">
  readonly #selectOnlyMarkers: SelectOnlyMarkers
  #known: ReadonlyMap<string, KnownFrontier> = new Map()

  constructor(classifier: Pick<TargetClassifier, "findFirstForeign">, selectOnlyMarkers: SelectOnlyMarkers) {
    this.#classifier = classifier
    this.#selectOnlyMarkers = selectOnlyMarkers
  }

  #listPartitions(snapshot: MapSnapshot) {
    const { copiedBack, isMapComplete, map, target: { ends, starts, topics } } = snapshot
    return [...topics.values()].flatMap(({ id: topicId, name: topic, partitions }) => {
      const pair = findActivePair(snapshot, topic)
      if (pair === null) return []
      const periodsOf = readPeriods(pair.records, { source: topic, sourceId: topicId })
      return partitions.flatMap(({ leader, partition }) => {
        const name = partitionName(topic, partition)
        const [back, to] = [copiedBack(topic, partition), ends.get(name)]
        // The partner has processed offsets that the target no longer has, so it was truncated. Its next records reuse them.
        if (to === undefined || endOf(back?.done) > to) return []
        const basis = [topicId, map, ...back?.basis ?? []]
        const earlier = this.#known.get(name)
        const known = earlier && earlier.offset <= to && isSameBasis(earlier.basis, basis) ? earlier.offset : null
        const mayAdvance = isMapComplete && back?.isComplete !== false
        const open = mayAdvance ? listUnprocessed(back, Math.max(known ?? 0, starts.get(name) ?? 0), to) : null
        const at = { topic, topicId, partition }
        return [{ ...at, name, leader, to, basis, known, open, unmappedEnd: periodsOf(partition).unmapped }]
      })
    })
  }

  read(snapshot: MapSnapshot): Effect.Effect<Frontiers> {
    return Effect.gen({ self: this }, function*() {
      const partitions = this.#listPartitions(snapshot)
      const ranges = partitions.flatMap((at) => {
        if (at.open === null || at.open.length === 0) return []
        const { approximate, unlisted } = listCopies(snapshot.copies, at, at.open)
        const from = Math.min(unlisted[0]?.first ?? Infinity, approximate[0]?.first ?? Infinity)
        return from === Infinity ? [] : [{ ...at, open: at.open, from }]
      })
      const onlyMarkers = yield* this.#selectOnlyMarkers(ranges)
      const found = new Map<string, number | null>()
      yield* Effect.forEach(
        ranges.filter((range) => !onlyMarkers.has(range)),
        (at) =>
          Effect.map(
            this.#classifier.findFirstForeign(snapshot.copies, at, at.open),
            (first) => found.set(at.name, first)
          ),
        { concurrency: CONCURRENCY, discard: true }
      )
      const frontiers = new Map(partitions.flatMap(({ basis, known, name, open, to, unmappedEnd }) => {
        const offset = open === null ? known : found.get(name) ?? to
        // The partner may have copied later records without its map. A group may have read those, and they cannot be counted.
        return offset === null ? [] : [[name, { offset, basis, exact: offset >= unmappedEnd }] as const]
      }))
      this.#known = frontiers
      return frontiers
    })
  }
}
