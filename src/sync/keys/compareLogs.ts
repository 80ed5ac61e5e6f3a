/** Finds the keys of a compacted log that have a value on the target, but are deleted on the source. */
import { Effect } from "effect"
import type { TombstoneCheck } from "../../flow/state/comparisons.ts"
import {
  listHighWatermarks,
  listLastStableOffsets,
  logEndOffset,
  logStartOffset
} from "../../kafka/admin/listOffsets.ts"
import type { IdentifiedPartition } from "../../kafka/group/fetch/fetchPartition.ts"
import { type OnRecords, readRange } from "../../kafka/group/fetch/rangeReader.ts"
import type { Rec } from "../../kafka/wire/batch/records.ts"
import type { Cluster, TopicMetadata } from "../../kafka/wire/cluster.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { poll } from "../../kafka/wire/poll.ts"
import type { ReadProcessed } from "../../progress/lag/processedOffsets.ts"
import { digestKey, type KeyTable, NO_ROW, scanSlices } from "../../util/keyTable.ts"
import { contains, EMPTY } from "../../util/offsetRanges.ts"
import type { CompactedTopic, KeyedFlow } from "../configs/tombstones.ts"

/** Passes the records of one or more partitions to `visit`, one partition after the other, and each in order. */
export type ReadLog<E = WireError> = (
  visit: (records: ReadonlyArray<Rec>, partition?: number) => void
) => Effect.Effect<void, E>

export interface KeyedLogs<E = WireError> {
  readonly readSource: ReadLog<E>
  readonly readTarget: ReadLog<E>
  /** Whether the source may lack this target record although no application has deleted it. */
  readonly isTargetOnly: (record: Rec) => boolean
  /** Whether the flow had processed this source offset before the target was read. */
  readonly isProcessed: (partition: number, offset: number) => boolean
  /** The most keys that are held in memory. */
  readonly maxKeys: number
}

export interface PlacedKey {
  readonly partition: number
  readonly key: Buffer
}

export interface KeyDifferences {
  /**
   * The keys of which the source has no record, or whose tombstone the flow has left out, once for each target partition that has
   * them.
   */
  readonly deleted: ReadonlyArray<PlacedKey>
  /** The timestamp of the oldest tombstone that the source still has and the target lacks, or Infinity. */
  readonly pendingSinceMs: number
}

const ON_SOURCE = { NOTHING: 0, VALUE: 1, PENDING_TOMBSTONE: 2, PROCESSED_TOMBSTONE: 3 } as const

const isDeleted = (onSource: number | undefined): boolean =>
  onSource === ON_SOURCE.NOTHING || onSource === ON_SOURCE.PROCESSED_TOMBSTONE

const makeColumns = (rows: number) => ({
  /** The last target partition that has the key, and whether it has a value there. */
  partition: new Uint32Array(rows),
  isLive: new Uint8Array(rows),
  /** It has a value in an earlier partition. A key moves if its topic grows. */
  isLiveElsewhere: new Uint8Array(rows),
  /** The last source partition that has the key, and one of `ON_SOURCE` for its last record there. */
  sourcePartition: new Uint32Array(rows),
  onSource: new Uint8Array(rows),
  /** The key is not deleted in an earlier source partition. Nothing orders the records of two partitions. */
  isKeptElsewhere: new Uint8Array(rows),
  sourceTimestamp: new Float64Array(rows)
})

type Keys = KeyTable<keyof ReturnType<typeof makeColumns>>

const readKeyed = <E>(read: ReadLog<E>, visit: (record: Rec, key: Buffer, partition: number) => void) =>
  read((records, partition = 0) => {
    for (const record of records) if (record.key !== null) visit(record, record.key, partition)
  })

/** The target is read first, so that the source had each of its keys before the source is read. */
const compareSlice = Effect.fnUntraced(
  function*<E>({ isProcessed, isTargetOnly, readSource, readTarget }: KeyedLogs<E>, keys: Keys) {
    yield* readKeyed(readTarget, (record, key, partition) => {
      if (record.value !== null && isTargetOnly(record)) return
      const row = keys.add(digestKey(key))
      if (row === NO_ROW) return
      const { columns } = keys
      if (columns.partition[row] !== partition && columns.isLive[row] === 1) columns.isLiveElsewhere[row] = 1
      columns.partition[row] = partition
      columns.isLive[row] = Number(record.value !== null)
    })
    const { isLive, isLiveElsewhere, isKeptElsewhere, onSource, sourcePartition, sourceTimestamp } = keys.columns
    if (!isLive.includes(1) && !isLiveElsewhere.includes(1)) return { deleted: [], pendingSinceMs: Infinity }
    yield* readKeyed(readSource, ({ offset, timestamp, value }, key, partition) => {
      const row = keys.find(digestKey(key))
      if (row === NO_ROW) return
      if (sourcePartition[row] !== partition && !isDeleted(onSource[row])) isKeptElsewhere[row] = 1
      sourcePartition[row] = partition
      if (value !== null) onSource[row] = ON_SOURCE.VALUE
      else onSource[row] = isProcessed(partition, offset) ? ON_SOURCE.PROCESSED_TOMBSTONE : ON_SOURCE.PENDING_TOMBSTONE
      sourceTimestamp[row] = Number(timestamp)
    })
    const absent = new Set<number>()
    let pendingSinceMs = Infinity
    for (let row = 0; row < keys.size; row++) {
      if (isLive[row] === 0 && isLiveElsewhere[row] === 0) continue
      if (isDeleted(onSource[row]) && isKeptElsewhere[row] === 0) absent.add(row)
      else if (onSource[row] === ON_SOURCE.PENDING_TOMBSTONE) {
        pendingSinceMs = Math.min(pendingSinceMs, sourceTimestamp[row] as number)
      }
    }
    // The table has only the keys' digests, so their bytes take another read.
    const deleted: Array<PlacedKey> = []
    const lastListedIn = new Map<number, number>()
    if (absent.size > 0) {
      yield* readKeyed(readTarget, (_, key, partition) => {
        const row = keys.find(digestKey(key))
        if (!absent.has(row) || lastListedIn.get(row) === partition) return
        lastListedIn.set(row, partition)
        deleted.push({ partition, key: Buffer.from(key) })
      })
    }
    return { deleted, pendingSinceMs }
  }
)

/** If the keys do not fit in memory, both logs are read once for each slice of them. */
export const compareLogs = Effect.fnUntraced(function*<E>(logs: KeyedLogs<E>) {
  const found = yield* scanSlices(makeColumns, logs.maxKeys, (keys) => compareSlice(logs, keys))
  return {
    deleted: found.flatMap(({ deleted }) => deleted),
    pendingSinceMs: Math.min(...found.map(({ pendingSinceMs }) => pendingSinceMs))
  } satisfies KeyDifferences
})

const FETCH_BYTES = 4 * 1024 * 1024
const READ_ROUNDS = 3

/** Also reads the records that arrive meanwhile, because they let the log cleaner remove their keys' earlier ones. */
export const readWholeLog = Effect.fnUntraced(
  function*(
    cluster: Cluster,
    at: IdentifiedPartition,
    committed: boolean,
    visit: (records: ReadonlyArray<Rec>) => void | Promise<void>
  ) {
    const reading = { cluster, committed, purpose: "keys", maxBytes: FETCH_BYTES, onProgress: () => {} }
    let from = yield* logStartOffset(cluster, at.topic, at.partition)
    const visitAll: OnRecords = (records) => {
      const done = visit(records)
      return done instanceof Promise ? done.then(() => true) : true
    }
    for (let round = 0; round < READ_ROUNDS; round++) {
      const to = yield* logEndOffset(cluster, at.topic, at.partition, { readCommitted: committed })
      if (to <= from) return
      yield* readRange(reading, { ...at, from, to }, visitAll)
      from = to
    }
  }
)

/** What the comparisons of one flow's topics need. */
export interface ComparedFlow extends KeyedFlow {
  readonly readProcessed: ReadProcessed
}

const STABLE_WAIT = { intervalMs: 200, timeoutMs: 10_000 }

/** An open transaction may hide the copy of a processed tombstone. If it does not end, no tombstone counts as processed. */
export const readIsProcessed = Effect.fnUntraced(
  function*({ clusters: { target }, readProcessed }: ComparedFlow, topic: CompactedTopic, copy: TopicMetadata) {
    const processed = yield* readProcessed(topic)
    const logs = [{ source: copy.name, partitions: copy.partitions.length }]
    const ends = yield* listHighWatermarks(target, logs)
    const readIsStable = Effect.map(
      listLastStableOffsets(target, logs),
      (stable) => ends.entries().every(([name, end]) => (stable.get(name) ?? 0) >= end)
    )
    const isStable = yield* poll(readIsStable, { ...STABLE_WAIT, until: Boolean })
    return (partition: number, offset: number): boolean => isStable && contains(processed[partition] ?? EMPTY, offset)
  }
)

/** The check to store after a comparison. A tombstone that still waits for the flow may yet be cleaned. */
export const toCheck = (topic: CompactedTopic, { deleted, pendingSinceMs }: KeyDifferences): TombstoneCheck => ({
  turn: topic.check.turn,
  atMs: Math.min(topic.readAtMs, pendingSinceMs),
  ends: pendingSinceMs === Infinity ? topic.ends : [],
  deletedKeys: deleted.length,
  tombstoneMs: topic.tombstoneMs,
  ...topic.starts.some((start) => start > 0) && { starts: topic.starts }
})
