/**
 * Determines whose record is at a target offset. The offset map lists the flow's copies (copyIndex.ts). Any other offset may
 * hold a record, a transaction marker or an aborted record, so it is fetched (recordScanner.ts).
 *
 * A copy that the map lacks cannot be distinguished from a foreign record. So fetch the last stable offset before the map is
 * read, and classify only the offsets below it. Periods with a weaker guarantee leave such copies too (flow/state/periods.ts).
 */
import { Effect } from "effect"
import type { IdentifiedPartition } from "../kafka/group/fetch/fetchPartition.ts"
import { between, contains, endOf, intersect, type RangeSet, subtract, union } from "../util/offsetRanges.ts"
import { yieldAfterSlice } from "../util/timeSlices.ts"
import type { Cluster } from "../kafka/wire/cluster.ts"
import { type CopyIndex, listCopies, type ListedOffsets, selectArchived } from "./copyIndex.ts"
import { RecordScanner, type ScanDepth, type ScanResult } from "./recordScanner.ts"
import { restoreCopies } from "./restoreSnapshot.ts"

/** Like the limits of a scan, this ends a search early, and the next one continues there. */
const MAX_SEARCHED_BLOCKS = 64

export interface ForeignOffsets {
  /** Each of these offsets holds a record of another producer. */
  readonly foreign: RangeSet
  /** These were not fetched, or hold records where the map is approximate. */
  readonly unknown: RangeSet
}

/** Disjoint sets that add up to the classified offsets. */
export interface ClassifiedTargetOffsets extends ForeignOffsets, Pick<ListedOffsets, "copies" | "superseded"> {
  /** Markers, aborted records, and offsets that compaction has removed. */
  readonly empty: RangeSet
}

/** Combines what the map lists with what was fetched. Pure. */
export const classifyOffsets = (
  { approximate, copies, superseded, unlisted }: ListedOffsets,
  { records, unread }: ScanResult
): ClassifiedTargetOffsets => {
  const occupied = subtract(union(records, unread), union(copies, superseded))
  const foreign = subtract(occupied, union(approximate, unread))
  const empty = subtract(union(approximate, unlisted), occupied)
  return { copies, superseded, foreign, empty, unknown: subtract(occupied, foreign) }
}

export interface ClassifierOptions {
  /**
   * Takes a single offset after a copy for its transaction's marker, which saves a fetch per transaction. That can miss a lone
   * foreign record inside a transaction, so it suits monitoring an exactly-once flow, but not moving a group.
   */
  readonly assumesMarkers?: boolean
}

/** Keep one for as long as possible: offsets that it has classified cost no further request. */
export class TargetClassifier {
  readonly #scanner: RecordScanner
  readonly #assumesMarkers: boolean

  constructor(target: Cluster, { assumesMarkers = false }: ClassifierOptions = {}) {
    this.#scanner = new RecordScanner(target)
    this.#assumesMarkers = assumesMarkers
  }

  #scan(index: CopyIndex, at: IdentifiedPartition, offsets: RangeSet, depth: ScanDepth): Effect.Effect<ScanResult> {
    const scan = this.#scanner.scan(at, offsets, depth, (open) => {
      const { copies, superseded } = listCopies(index, at, between((open[0]?.first ?? 0) - 1, endOf(open)))
      const written = union(copies, superseded)
      const gaps = subtract(open, written)
      return this.#assumesMarkers
        ? gaps.filter(({ first, last }) => last > first || !contains(written, first - 1))
        : gaps
    })
    // The scan and its caller each walk a map that may have hundreds of thousands of runs.
    return Effect.tap(Effect.andThen(yieldAfterSlice, scan), yieldAfterSlice)
  }

  classify(
    index: CopyIndex,
    at: IdentifiedPartition,
    offsets: RangeSet,
    depth: ScanDepth
  ): Effect.Effect<ClassifiedTargetOffsets> {
    return Effect.map(
      this.#scan(index, at, offsets, depth),
      (scan) => classifyOffsets(listCopies(index, at, offsets), scan)
    )
  }

  /** Like `classify`, but does not walk the map for offsets that are known to hold no foreign record. */
  findForeign(
    index: CopyIndex,
    at: IdentifiedPartition,
    offsets: RangeSet,
    depth: ScanDepth
  ): Effect.Effect<ForeignOffsets> {
    return Effect.map(this.#scan(index, at, offsets, depth), (scan) => {
      const { foreign, unknown } = classifyOffsets(listCopies(index, at, union(scan.records, scan.unread)), scan)
      return { foreign, unknown }
    })
  }

  /** The first of the offsets that is foreign or unknown. Null if a group can be moved past all of them. */
  readonly findFirstForeign = Effect.fnUntraced(
    { self: this },
    function*(this: TargetClassifier, index: CopyIndex, at: IdentifiedPartition, offsets: RangeSet) {
      let first = yield* this.#findFirst(index, at, offsets)
      // A record in a merged range may be a copy. Its history block shows that, and the search goes on.
      for (let blocks = 0; first !== null && blocks < MAX_SEARCHED_BLOCKS; blocks++) {
        const restored: CopyIndex = yield* restoreCopies(index, at, first, first + 1)
        if (restored === index) break
        const from: number = first
        first = yield* this.#findFirst(restored, at, intersect(offsets, between(from, Infinity)))
        if (first === from || first === null) break
        if (selectArchived(restored, at, between(first, first + 1)).length === 0) break
      }
      return first
    }
  )

  #findFirst(index: CopyIndex, at: IdentifiedPartition, offsets: RangeSet): Effect.Effect<number | null> {
    return Effect.map(
      this.#scan(index, at, offsets, "first"),
      ({ records, unread }) => union(records, unread)[0]?.first ?? null
    )
  }
}
