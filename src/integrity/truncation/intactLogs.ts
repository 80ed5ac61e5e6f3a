/**
 * How syncs and commands learn whether a source log is intact. Until a truncated log is replayed, the offset map takes its new
 * records for the lost ones, and nothing shows that the target has the only copies of those.
 */
import { Effect } from "effect"
import { partitionIndexes } from "../../kafka/wire/partitionName.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import type { MirroredPartition } from "../../offsets/snapshot.ts"
import type { SelectIntact } from "../differences/onlyCopies.ts"
import { nameOf } from "./logEnds.ts"

export interface QueriedLog extends MirroredPartition {
  /** The latest leader epoch that a group has committed in the log. An earlier check does not cover a later epoch. */
  readonly committedEpoch?: number
}

/**
 * Returns the partition names of the logs that are known to be intact, and so omits those that could not be checked. Call it after
 * reading from the source whatever you will act on.
 */
export type FindIntactLogs = (logs: ReadonlyArray<QueriedLog>) => Effect.Effect<ReadonlySet<string>>

/** Why an offset is not translated. */
export const NOT_KNOWN_INTACT =
  "the source's log is not known to be intact, so the offset might skip records. Let the running flow check the log, and try again"

export const listLogs = (topics: ReadonlyArray<MirroredTopic>): ReadonlyArray<MirroredPartition> =>
  topics.flatMap((topic) => partitionIndexes(topic.partitions).map((partition) => ({ topic, partition })))

export const listTopicsOf = (
  logs: ReadonlyArray<MirroredPartition>
): ReadonlyArray<MirroredTopic> => [...new Set(logs.map(({ topic }) => topic))]

/** A topic is intact if all its logs are. */
export const toSelectIntact = (findIntact: FindIntactLogs): SelectIntact => (topics) =>
  Effect.map(
    findIntact(listLogs(topics)),
    (intact) => topics.filter((topic) => listLogs([topic]).every((at) => intact.has(nameOf(at))))
  )
