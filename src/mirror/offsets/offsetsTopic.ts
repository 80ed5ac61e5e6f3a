/**
 * Stores a flow's offset-map records (record.ts) in `__onceover_offsets_FLOW` on the target: one partition with
 * unlimited retention, which the leading process compacts.
 *
 * - `read` sees only committed records, and reports whether it reached the end: an open transaction hides the records
 *   after it.
 * - `compact` loses nothing: the snapshot is acknowledged before the records that it covers are deleted, and a concurrent
 *   reader merges the snapshot into its map.
 */
import { Effect, type Scope, Semaphore } from "effect"
import { visibleBatches } from "../../group/fetch/readCommitted.ts"
import { flowTopicName } from "../../txn/ledger/ledgerTopic.ts"
import { makeProducer, type Producer, produceWithin } from "../../txn/producer/producer.ts"
import { decodeRecords } from "../../wire/batch/records.ts"
import type { BatchView } from "../../wire/batch/recordBatch.ts"
import { ProtocolError } from "../../wire/protocol/bytes.ts"
import type { Cluster } from "../../wire/cluster.ts"
import { brokerError, type WireError } from "../../wire/errors.ts"
import { REQUEST_TIMED_OUT } from "../../wire/protocol/errorCodes.ts"
import { nowMs } from "../../wire/retry.ts"
import { SAFE_REPLICAS } from "../../admin/createTopics.ts"
import {
  tryEnsureInternalTopic,
  findTopic,
  type InternalTopic,
  internalTopic,
  tryDecode
} from "../../admin/internalTopic.ts"
import { snapshotRecords } from "./splitRecords.ts"
import { encodeMapBatches } from "./laneRecords.ts"
import { decodeMapRecord, type MapRecord } from "./record.ts"
import { OffsetMap } from "./offsetMap.ts"

export const offsetsTopicName = (flow: string): string => flowTopicName("__onceover_offsets_", flow)

const MAX_WAIT_MS = 100
const MAX_BYTES = 1024 * 1024
const WRITE_TIMEOUT_MS = 30_000
/** How long `read` waits for an open transaction. */
const OPEN_TRANSACTION_WAIT_MS = 2_000
const CONFIGS = [
  { name: "cleanup.policy", value: "delete" },
  { name: "retention.ms", value: "-1" },
  { name: "retention.bytes", value: "-1" },
  { name: "message.timestamp.type", value: "LogAppendTime" },
  // The broker frees deleted records by whole segments.
  { name: "segment.bytes", value: String(64 * 1024 * 1024) }
]

/** Returns why the topic cannot be created, or null if it exists. */
export const ensureOffsetsTopic = (cluster: Cluster, flow: string): Effect.Effect<string | null, WireError> =>
  tryEnsureInternalTopic(cluster, offsetsTopicName(flow), SAFE_REPLICAS, CONFIGS)

export interface OffsetMapReader {
  readonly map: OffsetMap
  /** Returns false if an open transaction hides the newest records. */
  readonly read: Effect.Effect<boolean, WireError>
}

export interface OffsetsTopic extends OffsetMapReader {
  readonly name: string
  /** Bytes read since the last compaction, and the size of its snapshot. */
  readonly size: () => { readonly newBytes: number; readonly snapshotBytes: number }
  /**
   * Writes a snapshot of the map after `prune`, and deletes the records that it covers. Unread records stay. The
   * snapshot is written in parts, so nothing else may remove entries from the map meanwhile.
   */
  readonly compact: (prune: (map: OffsetMap) => void) => Effect.Effect<void, WireError>
  readonly append: (records: Iterable<MapRecord>) => Effect.Effect<void, WireError>
  /** True if nothing was ever written to the topic. */
  readonly isNew: Effect.Effect<boolean, WireError>
}

/**
 * Adds the offset-map records at or after `from` to `map`, and returns their size in bytes. Decodes one at a time to
 * keep the heap small.
 */
const addAll = (map: OffsetMap, name: string, batches: ReadonlyArray<BatchView>, from: number) =>
  Effect.try({
    try: () => {
      let bytes = 0
      for (const view of batches) {
        for (const { offset, value } of decodeRecords(view)) {
          if (value === null || offset < from) continue
          map.add(decodeMapRecord(value))
          bytes += value.length
        }
      }
      return bytes
    },
    catch: (cause) =>
      cause instanceof ProtocolError
        ? new ProtocolError({ what: `${name}: ${cause.what}` })
        : new ProtocolError({ what: String(cause) })
  })

class OffsetMapTopic implements OffsetsTopic {
  readonly name: string
  readonly #cluster: Cluster
  readonly #producer: Producer
  readonly #log: InternalTopic
  #map: OffsetMap
  #id = ""
  #next = -1
  readonly #lock = Semaphore.makeUnsafe(1)
  #newBytes = 0
  #snapshotBytes = 0

  constructor(cluster: Cluster, flow: string, sourceId: string, producer: Producer) {
    this.#cluster = cluster
    this.#producer = producer
    this.#map = new OffsetMap(sourceId)
    this.name = offsetsTopicName(flow)
    this.#log = internalTopic({
      cluster,
      name: this.name,
      purpose: "offsets",
      maxWaitMs: MAX_WAIT_MS,
      maxBytes: MAX_BYTES,
      readCommitted: true,
      run: (request) => cluster.retrying(request, { topic: this.name })
    })
  }

  get map(): OffsetMap {
    return this.#map
  }
  readonly size = () => ({ newBytes: this.#newBytes, snapshotBytes: this.#snapshotBytes })

  get isNew(): Effect.Effect<boolean, WireError> {
    return Effect.map(this.#log.end, (end) => end === 0)
  }

  /** One Fetch. Returns false if it made no progress. */
  get #fetch(): Effect.Effect<boolean, WireError> {
    return Effect.gen({ self: this }, function*() {
      const before = this.#next
      const fetched = yield* this.#log.read(this.#id, before)
      if (fetched === null) {
        // Another process compacted the map. The deleted records are in its snapshot, and adding them twice is harmless.
        this.#next = yield* this.#log.start
        return true
      }
      const visible = yield* tryDecode(() => visibleBatches(fetched.batches, fetched.aborted, before, true))
      this.#newBytes += yield* addAll(this.#map, this.name, visible.batches, before)
      this.#next = visible.next
      return visible.next > before
    })
  }

  get read(): Effect.Effect<boolean, WireError> {
    return this.#lock.withPermit(this.#read)
  }

  get #read(): Effect.Effect<boolean, WireError> {
    return Effect.gen({ self: this }, function*() {
      const { id } = (yield* findTopic(this.#cluster, this.name)) ?? { id: "" }
      if (id !== this.#id || this.#next < 0) {
        this.#map = new OffsetMap(this.#map.clusterId)
        this.#id = id
        this.#next = yield* this.#log.start
      }
      const end = yield* this.#log.end
      let idleSince: number | null = null
      while (this.#next < end) {
        if (yield* this.#fetch) {
          idleSince = null
          continue
        }
        const now = yield* nowMs
        idleSince ??= now
        if (now - idleSince > OPEN_TRANSACTION_WAIT_MS) return false
      }
      return true
    })
  }

  append(records: Iterable<MapRecord>): Effect.Effect<void, WireError> {
    return Effect.gen({ self: this }, function*() {
      for (const record of records) {
        const outcomes = yield* produceWithin(this.#producer, encodeMapBatches(this.name, record), WRITE_TIMEOUT_MS)
          .pipe(
            Effect.mapError((error) => brokerError("Produce", REQUEST_TIMED_OUT, this.name, error.message))
          )
        const rejected = outcomes.find((outcome) => !outcome.ok)
        if (rejected?.ok === false) {
          return yield* new ProtocolError({ what: `${this.name} cannot be written: ${rejected.error.message}` })
        }
      }
    })
  }

  compact(prune: (map: OffsetMap) => void): Effect.Effect<void, WireError> {
    return this.#lock.withPermit(Effect.gen({ self: this }, function*() {
      prune(this.#map)
      // All transactions below this offset have ended, and their records are in the map.
      const below = this.#next
      const snapshot = snapshotRecords({ clusterId: this.#map.clusterId, sources: this.#map.stored })
      const done = yield* Effect.result(
        Effect.andThen(this.append(snapshot), this.#log.deleteBelow(below))
      )
      const before = this.#newBytes
      yield* this.#read
      // Also after a failure: the snapshot's own bytes must not trigger another compaction.
      this.#snapshotBytes = this.#newBytes - before
      this.#newBytes = 0
      if (done._tag === "Failure") return yield* Effect.fail(done.failure)
    }))
  }
}

/** `sourceId`: the source cluster's id. The topic must exist. */
export const openOffsetsTopic = (
  cluster: Cluster,
  flow: string,
  sourceId: string
): Effect.Effect<OffsetsTopic, never, Scope.Scope> =>
  Effect.gen(function*() {
    const producer = yield* makeProducer({ cluster, purpose: `offsets-${flow}` })
    return new OffsetMapTopic(cluster, flow, sourceId, producer)
  })
