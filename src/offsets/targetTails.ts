/**
 * The tail of a target partition is the offset after the flow's last record, plus the markers and aborted records that
 * follow. A group that has read the whole source resumes there. The partition's end offset would not do: after a failover,
 * it is past the records of the target's own producers.
 */
import { Effect } from "effect"
import { fetchFromLeader } from "../kafka/group/fetch/fetchFromLeader.ts"
import type { PartitionRange } from "../kafka/group/fetch/rangeReader.ts"
import { splitBatches } from "../kafka/wire/batch/recordBatch.ts"
import type { Cluster } from "../kafka/wire/cluster.ts"
import { partitionName, partitionNameOf } from "../kafka/wire/partitionName.ts"
import { between } from "../util/offsetRanges.ts"
import type { TargetClassifier } from "./classifier.ts"
import { findEndOfCopies } from "./copyIndex.ts"
import { startAfter } from "./otherDirection.ts"
import type { MapSnapshot, PartitionOffsets } from "./snapshot.ts"

const CONCURRENCY = 8

/** Room for a few markers. */
const TAIL_BYTES = 512

/** The offset after the markers with which the fetched bytes begin. */
const skipMarkers = (records: Buffer | null | undefined): number => {
  const batches = splitBatches(records ?? Buffer.alloc(0))
  return batches.find(({ isControl }) => !isControl)?.baseOffset ?? (batches.at(-1)?.lastOffset ?? -1) + 1
}

/** The tails that hold only markers, as most do. Takes one request for all of a leader's partitions. */
const findOnlyMarkers = <Tail extends PartitionRange>(target: Cluster, leader: number, tails: ReadonlyArray<Tail>) => {
  const options = { cluster: target, purpose: "own-records", readCommitted: true, partitionBytes: TAIL_BYTES }
  return fetchFromLeader(options, leader, tails).pipe(
    Effect.flatMap((results) =>
      Effect.try(() => tails.filter((tail) => skipMarkers(results.get(partitionNameOf(tail))?.records) >= tail.to))
    ),
    Effect.orElseSucceed((): ReadonlyArray<Tail> => [])
  )
}

/** Returns those of the ranges that hold only markers. */
export type SelectOnlyMarkers = <Tail extends PartitionRange & { readonly leader: number }>(
  tails: ReadonlyArray<Tail>
) => Effect.Effect<ReadonlySet<Tail>>

export const makeMarkerSelection = (target: Cluster): SelectOnlyMarkers => (tails) =>
  Effect.forEach(Map.groupBy(tails, ({ leader }) => leader), ([leader, led]) => findOnlyMarkers(target, leader, led), {
    concurrency: CONCURRENCY
  }).pipe(Effect.map((found) => new Set(found.flat())))

/** The offsets after the flow's last record in each target partition, unless its topic is left out. */
const listTailRanges = (
  { copiedBack, copies, target: { ends, starts, topics } }: MapSnapshot,
  isLeftOut: (topic: string) => boolean
) =>
  [...topics.values()].filter(({ name }) => !isLeftOut(name)).flatMap(({ id: topicId, name: topic, partitions }) =>
    partitions.map(({ leader, partition }) => {
      const name = partitionName(topic, partition)
      const endOfCopies = findEndOfCopies(copies, { topic, topicId, partition })
      const from = Math.max(endOfCopies, starts.get(name) ?? 0, startAfter(copiedBack(topic, partition)))
      const to = Math.max(from, ends.get(name) ?? 0)
      return { name, topic, topicId, partition, leader, from, to, followsCopy: from > 0 && from === endOfCopies }
    })
  )

export class TargetTails {
  readonly #target: Cluster
  readonly #classifier: TargetClassifier
  /** Partitions in which a marker was found after the flow's last record. */
  readonly #withMarkers = new Set<string>()

  constructor(target: Cluster, classifier: TargetClassifier) {
    this.#target = target
    this.#classifier = classifier
  }

  read(snapshot: MapSnapshot, isLeftOut: (topic: string) => boolean = () => false): Effect.Effect<PartitionOffsets> {
    return Effect.gen({ self: this }, function*() {
      const ranges = listTailRanges(snapshot, isLeftOut)
      const open = ranges.filter(({ followsCopy, from, name, to }) => {
        // A committed transaction ends in a marker, so a single offset after its last record needs no fetch.
        const isMarker = to === from + 1 && followsCopy && snapshot.transactional && this.#withMarkers.has(name)
        return to > from && !isMarker
      })
      const empty = yield* makeMarkerSelection(this.#target)(open)
      const foreign = yield* Effect.forEach(
        open,
        (at) =>
          empty.has(at)
            ? Effect.succeed(null)
            : this.#classifier.findFirstForeign(snapshot.copies, at, between(at.from, at.to)),
        { concurrency: CONCURRENCY }
      )
      const tails = new Map(ranges.map(({ name, to }) => [name, to]))
      for (const [n, { followsCopy, from, name, to }] of open.entries()) {
        const tail = foreign[n] ?? to
        tails.set(name, tail)
        if (tail > from && followsCopy) this.#withMarkers.add(name)
        else this.#withMarkers.delete(name)
      }
      return tails
    })
  }
}
