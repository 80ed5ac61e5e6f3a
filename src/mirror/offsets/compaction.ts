/**
 * Keeps the offset map small: drops the detail of records that the source has deleted, and merges old runs (ranges of
 * consecutive source offsets with their target offsets, see run.ts).
 *
 * A topic is removed from the map only if the source reports its id as unknown. The source may be lost, or an ACL may
 * hide the topic for a while, and that is when consumer groups need the map to fail over.
 */
import { Effect } from "effect"
import { isUuid } from "../../txn/ledger/entry.ts"
import type { Cluster } from "../../wire/cluster.ts"
import type { WireError } from "../../wire/errors.ts"
import { partitionName } from "../../wire/partitionName.ts"
import type { MirroredTopic } from "../topics/selectTopics.ts"
import { topicIdOf } from "./laneRecords.ts"
import { MAP_BUDGET, planMerges, shareBudget } from "./merging.ts"
import { mergeLoose } from "./runs.ts"
import type { OffsetMap } from "./offsetMap.ts"
import type { OffsetsTopic } from "./offsetsTopic.ts"

/** Compaction starts after this many new bytes, or twice the size of the last snapshot if that is more. */
const COMPACT_AFTER_BYTES = 4 * 1024 * 1024
/** Concurrent Metadata requests. */
const CONCURRENCY = 8

export interface CompactionOptions {
  readonly source: Pick<Cluster, "topicById">
  readonly topics: () => ReadonlyArray<MirroredTopic>
  readonly topic: Pick<OffsetsTopic, "map" | "size" | "compact">
  /** Log start offsets by partition name. Unreachable partitions are omitted. */
  readonly starts: Effect.Effect<
    { readonly source: ReadonlyMap<string, number>; readonly target: ReadonlyMap<string, number> },
    WireError
  >
}

const mergeOldRuns = (map: OffsetMap): void => {
  const all = [...map.stored].flatMap(({ targets }) => [...targets.values()].map(({ runs }) => runs))
  const newest = shareBudget(all.map(({ size }) => size), MAP_BUDGET)
  for (const runs of all) {
    for (const group of planMerges(runs, newest, MAP_BUDGET)) runs.replace(mergeLoose(group))
  }
}

/** Ids of topics in the map that are not mirrored and that the source does not know. Kafka never reuses a topic id. */
const findUnknownTopics = ({ source, topic, topics }: CompactionOptions): Effect.Effect<ReadonlySet<string>> => {
  const ids = new Set([...topic.map.sources].map(({ topicId }) => topicId).filter(isUuid))
  for (const one of topics()) ids.delete(topicIdOf(one.source, one.sourceId))
  return Effect.map(
    Effect.forEach(ids, (id) =>
      Effect.match(source.topicById(id), {
        onSuccess: (found) => found === null ? [id] : [],
        onFailure: () => []
      }), { concurrency: CONCURRENCY }),
    (unknown) => new Set(unknown.flat())
  )
}

/**
 * Returns an effect that compacts the offset map if it has grown enough, and yields the problems of the last
 * compaction.
 */
export const makeCompaction = (options: CompactionOptions): Effect.Effect<ReadonlyArray<string>, WireError> => {
  const { topic, topics } = options
  /**
   * Topic ids that the source did not know at the previous compaction. A topic is removed only if it is unknown twice:
   * a broker that has just started may not know it yet.
   */
  let unknownBefore: ReadonlySet<string> = new Set()
  let problems: ReadonlyArray<string> = []
  return Effect.gen(function*() {
    const { snapshotBytes, newBytes } = topic.size()
    if (newBytes < Math.max(COMPACT_AFTER_BYTES, 2 * snapshotBytes)) return problems
    const starts = yield* options.starts
    const unknownNow = yield* findUnknownTopics(options)
    const gone = unknownNow.intersection(unknownBefore)
    unknownBefore = unknownNow
    const compaction = topic.compact((map) => {
      map.removeTopics(gone)
      map.pruneSuperseded(starts.target)
      for (const { partitions, source, sourceId } of topics()) {
        for (let partition = 0; partition < partitions; partition++) {
          const start = starts.source.get(partitionName(source, partition))
          if (start !== undefined) map.pruneBelow(topicIdOf(source, sourceId), partition, start, starts.target)
        }
      }
      mergeOldRuns(map)
    })
    problems = yield* Effect.match(compaction, {
      onSuccess: () => [],
      onFailure: ({ message }) => [`the offset-map topic cannot be compacted and keeps growing: ${message}`]
    })
    return problems
  })
}
