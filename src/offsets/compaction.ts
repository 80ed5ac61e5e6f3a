/**
 * Keeps the offset map small: drops the records that both clusters have deleted, and moves old runs (run.ts) to history blocks.
 *
 * A topic is removed from the map only if the source reports its id as unknown. The source may be lost, or an ACL may
 * hide the topic for a while, and that is when consumer groups need the map to fail over.
 */
import { Effect } from "effect"
import { isUuid } from "../txn/ledger/entry.ts"
import type { Cluster } from "../kafka/wire/cluster.ts"
import type { WireError } from "../kafka/wire/errors.ts"
import { partitionName } from "../kafka/wire/partitionName.ts"
import type { MirroredTopic } from "../topics/selectTopics.ts"
import { topicIdOf } from "./laneRecords.ts"
import { type ArchiveOptions, archiveOldRuns, findLinkedOffsets } from "./archiving.ts"
import type { BlockWriter } from "./historyTopic.ts"
import { getMapBudget, type MapBudget } from "./merging.ts"
import type { OffsetMap } from "./offsetMap.ts"
import type { OffsetsTopic } from "./offsetsTopic.ts"
import { type Finding, makeTaskFailure } from "../flow/findings/finding.ts"

/** Compaction starts after this many new bytes, or twice the size of the last snapshot if that is more. */
const COMPACT_AFTER_BYTES = 4 * 1024 * 1024
/** How many compactions in a row are postponed while the history topic is unavailable. Memory grows meanwhile. */
const MAX_POSTPONEMENTS = 30
/** Concurrent Metadata requests. */
const CONCURRENCY = 8

/** Log start offsets by partition name. Unreachable partitions are omitted. */
interface LogStarts {
  readonly source: ReadonlyMap<string, number>
  readonly target: ReadonlyMap<string, number>
}

export interface CompactionOptions {
  /** The flow's name. */
  readonly flow: string
  readonly source: Pick<Cluster, "topicById">
  readonly topics: () => ReadonlyArray<MirroredTopic>
  readonly topic: Pick<OffsetsTopic, "map" | "size" | "compact">
  readonly history: BlockWriter
  readonly starts: Effect.Effect<LogStarts, WireError>
  readonly indexPositions: () => ArchiveOptions["positionsOf"]
  readonly budget?: MapBudget
}

/** Ids of topics in the map that are not mirrored and that the source does not know. Kafka never reuses a topic id. */
const findUnknownTopicIds = ({ source, topic, topics }: CompactionOptions): Effect.Effect<ReadonlySet<string>> => {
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

const pruneDeleted = (map: OffsetMap, topics: ReadonlyArray<MirroredTopic>, starts: LogStarts): void => {
  map.pruneSuperseded(starts.target)
  for (const { partitions, source, sourceId } of topics) {
    for (let partition = 0; partition < partitions; partition++) {
      const start = starts.source.get(partitionName(source, partition))
      if (start !== undefined) map.pruneBelow(topicIdOf(source, sourceId), partition, start, starts.target)
    }
  }
}

/** A failed write postpones its compaction. Too many in a row count as a rejection. */
const limitPostponements = (write: BlockWriter["write"]): BlockWriter["write"] => {
  let failures = 0
  return (blocks) =>
    write(blocks).pipe(
      Effect.tap(() => Effect.sync(() => failures = 0)),
      Effect.catch((error) => ++failures > MAX_POSTPONEMENTS ? Effect.succeed(error.message) : Effect.fail(error))
    )
}

const describeRejection = (reason: string): string =>
  `a group that lags far behind would read up to a quarter of its lag again, because the offset map's history cannot be stored: ${reason}. If an ACL is missing, "onceover check FILE --print-acls" prints the command that grants it`

/** Returns an effect that compacts the offset map if it has grown enough, and yields the problems of the last compaction. */
export const makeCompaction = (options: CompactionOptions): Effect.Effect<ReadonlyArray<Finding>, WireError> => {
  const { budget = getMapBudget(), flow, history, topic, topics } = options
  const write = limitPostponements(history.write)
  /**
   * Topic ids that the source did not know at the previous compaction. A topic is removed only if it is unknown twice:
   * a broker that has just started may not know it yet.
   */
  let unknownBefore: ReadonlySet<string> = new Set()
  let problems: ReadonlyArray<Finding> = []
  return Effect.gen(function*() {
    const { snapshotBytes, newBytes } = topic.size()
    if (newBytes < Math.max(COMPACT_AFTER_BYTES, 2 * snapshotBytes)) return problems
    const starts = yield* options.starts
    const unknownNow = yield* findUnknownTopicIds(options)
    const gone = unknownNow.intersection(unknownBefore)
    unknownBefore = unknownNow
    const linked = findLinkedOffsets(topic.map)
    const found: Array<Finding> = []
    const prune = Effect.fnUntraced(function*(map: OffsetMap, asOf: number) {
      map.removeTopics(gone)
      pruneDeleted(map, topics(), starts)
      const rejection = yield* archiveOldRuns(map, { budget, asOf, write, positionsOf: options.indexPositions() })
      if (rejection !== null) found.push(makeTaskFailure(flow, describeRejection(rejection)))
    })
    const report = (what: string) => ({ message }: WireError) =>
      Effect.sync(() => found.push(makeTaskFailure(flow, `${what}: ${message}`)))
    yield* Effect.catch(topic.compact(prune), report("the offset-map topic cannot be compacted and keeps growing"))
    const unneededBelow = Math.min(linked.end, findLinkedOffsets(topic.map, starts.target).first)
    if (unneededBelow > linked.first) {
      const what = "the offset map's history keeps the entries of deleted records until its retention.ms"
      yield* Effect.catch(history.deleteBelow(unneededBelow), report(what))
    }
    problems = found
    return problems
  })
}
