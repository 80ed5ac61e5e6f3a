/** Splits map records into pieces that fit in a batch and need little memory to read. Pure. */
import type { RangeSet } from "../util/offsetRanges.ts"
import type { TopicPartition } from "../kafka/wire/partitionName.ts"
import type { BatchFingerprint, MapGeneration, MapRecord } from "./record.ts"
import type { Runs } from "./runs.ts"

/** The maximum number of ranges or runs in one piece. */
const MAX_ITEMS = 1_000

/** The part of `OffsetMap` that splitting needs. */
interface Splittable {
  readonly clusterId: string
  readonly sources: Iterable<{
    readonly topicId: string
    readonly partition: number
    readonly replay?: MapGeneration | undefined
    readonly done: RangeSet
    readonly lastBatch?: BatchFingerprint | undefined
    readonly targets: ReadonlyMap<unknown, TopicPartition & { readonly runs: Pick<Runs, "size" | "slice"> }>
  }>
}

/** Yields a snapshot of the map as small map records, lazily. */
export function* snapshotRecords({ clusterId, sources }: Splittable): Generator<MapRecord> {
  for (const { done, lastBatch, partition, replay, targets, topicId } of sources) {
    const source = { topicId, partition, ...replay === undefined ? {} : { replay } }
    for (let at = 0; at < done.length; at += MAX_ITEMS) {
      const part = { done: done.slice(at, at + MAX_ITEMS), ...lastBatch && { lastBatch } }
      yield { clusterId, sources: [{ ...source, ...part, targets: [] }] }
    }
    for (const { runs, ...target } of targets.values()) {
      for (let at = 0; at < runs.size; at += MAX_ITEMS) {
        const part = { ...target, runs: runs.slice(at, at + MAX_ITEMS) }
        yield { clusterId, sources: [{ ...source, done: [], targets: [part] }] }
      }
    }
  }
}

const hasDone = ({ sources }: MapRecord): number => Number(sources.some(({ done }) => done.length > 0))

/**
 * Splits one large offset-map record into small ones, as `snapshotRecords` does for a whole map. The runs come first. An open
 * transaction may stop a reader between two pieces, and a done offset without its run would pass for a record that was left out.
 */
export const splitRecord = ({ clusterId, sources }: MapRecord): Iterable<MapRecord> =>
  snapshotRecords({
    clusterId,
    sources: sources.map((entry) => ({
      ...entry,
      targets: new Map(entry.targets.map(({ runs, ...targetMap }, n) => {
        const slice = (from: number, to: number) => runs.slice(from, to)
        return [n, { ...targetMap, runs: { size: runs.length, slice } }]
      }))
    }))
  }).toArray().sort((a, b) => hasDone(a) - hasDone(b))
