/**
 * Stores a flow's offset-map records (record.ts) in `__onceover_offsets_FLOW` on the target: one partition with
 * unlimited retention, which the leading process compacts.
 *
 * - `read` sees only committed records, and reports whether it reached the end: an open transaction hides the records
 *   after it.
 * - `compact` loses nothing: the snapshot is acknowledged before the records that it covers are deleted. It works on a
 *   copy of the map, so `read` does not wait for it.
 *
 * The map is not part of the ledger, because the ledger's old entries are deleted, and because some flows have no ledger. That costs each
 * transaction one more partition, and lanes wait while that partition is unavailable.
 */
import { Effect, type Scope, Semaphore } from "effect"
import { visibleBatches } from "../kafka/group/fetch/readCommitted.ts"
import { flowTopicName } from "../txn/ledger/ledgerTopic.ts"
import { makeProducer, type Producer } from "../txn/producer/producer.ts"
import { runInSlices } from "../util/timeSlices.ts"
import { ProtocolError } from "../kafka/wire/protocol/bytes.ts"
import type { Cluster } from "../kafka/wire/cluster.ts"
import type { WireError } from "../kafka/wire/errors.ts"
import { nowMs } from "../kafka/wire/retry.ts"
import { isTopicId } from "../kafka/wire/topicId.ts"
import { DEFAULT_REPLICATION } from "../kafka/admin/createTopics.ts"
import {
  tryEnsureInternalTopic,
  findTopic,
  type InternalTopic,
  internalTopic,
  tryDecode
} from "../kafka/admin/internalTopic.ts"
import { BROKER_TIMESTAMPS, keepUntilTrimmed, SMALL_SEGMENTS } from "../kafka/admin/requiredConfigs.ts"
import { snapshotRecords } from "./splitRecords.ts"
import { appendInBatches } from "./batching.ts"
import { encodeSnapshotKey } from "./historyBlock.ts"
import { HistoryReader } from "./historyTopic.ts"
import { encodeInPieces, toKeyValue } from "./laneRecords.ts"
import { MapCursor } from "./mapCursor.ts"
import type { BlockReader } from "./restoreRuns.ts"
import type { MapRecord } from "./record.ts"
import { OffsetMap } from "./offsetMap.ts"

export const offsetsTopicName = (flow: string): string => flowTopicName("__onceover_offsets_", flow)

const MAX_WAIT_MS = 100
const MAX_BYTES = 1024 * 1024
/** How long `read` waits for an open transaction. */
const OPEN_TRANSACTION_WAIT_MS = 2_000
export const OFFSETS_CONFIGS = [...keepUntilTrimmed("offset-map records"), BROKER_TIMESTAMPS, SMALL_SEGMENTS]

/** Returns why the topic cannot be created, or null if it exists. */
export const ensureOffsetsTopic = (cluster: Cluster, flow: string): Effect.Effect<string | null, WireError> =>
  tryEnsureInternalTopic(cluster, offsetsTopicName(flow), DEFAULT_REPLICATION, OFFSETS_CONFIGS)

export interface OffsetMapReader {
  /** A compaction replaces it with another object. */
  readonly map: OffsetMap
  readonly history: BlockReader
  /** Returns false if an open transaction hides the newest records. */
  readonly read: Effect.Effect<boolean, WireError>
}

type PruneMap = (map: OffsetMap, asOf: number) => Effect.Effect<void, WireError>

export interface OffsetsTopic extends OffsetMapReader {
  readonly name: string
  /** Bytes read since the last compaction, and the size of its snapshot. */
  readonly size: () => { readonly newBytes: number; readonly snapshotBytes: number }
  /** Writes a snapshot of a pruned copy of the map, and deletes the records that it covers: those below the offset `asOf`. */
  readonly compact: (prune: PruneMap) => Effect.Effect<void, WireError>
  readonly append: (records: Iterable<MapRecord>) => Effect.Effect<void, WireError>
  /** True if nothing was ever written to the topic. */
  readonly isNew: Effect.Effect<boolean, WireError>
}

/** What closed readers have read, by topic id and source cluster. It holds until an election, which may truncate the log. */
export type KeptMaps = Map<string, { readonly epoch: number; readonly cursor: MapCursor }>

class OffsetMapTopic implements OffsetsTopic {
  readonly name: string
  readonly history: BlockReader
  readonly #cluster: Cluster
  readonly #producer: Producer
  readonly #log: InternalTopic
  #cursor: MapCursor
  #id = ""
  readonly #kept: KeptMaps | null
  #keptAs: { readonly key: string; readonly epoch: number } | null = null
  readonly #lock = Semaphore.makeUnsafe(1)

  constructor(cluster: Cluster, flow: string, sourceId: string, producer: Producer, kept: KeptMaps | null) {
    this.#kept = kept
    this.#cluster = cluster
    this.#producer = producer
    this.#cursor = new MapCursor(new OffsetMap(sourceId), -1)
    this.history = new HistoryReader(cluster, flow)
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
    return this.#cursor.map
  }
  readonly size = () => ({ newBytes: this.#cursor.newBytes, snapshotBytes: this.#cursor.snapshotBytes })

  get isNew(): Effect.Effect<boolean, WireError> {
    return Effect.map(this.#log.end, (end) => end === 0)
  }

  /** Reads up to the offset `until`. Returns false if an open transaction is in the way. */
  readonly #advance = Effect.fnUntraced(
    { self: this },
    function*(this: OffsetMapTopic, cursor: MapCursor, until: number) {
      let end = until
      let idleSince: number | null = null
      while (cursor.next < end) {
        const before = cursor.next
        const fetched = yield* this.#log.read(this.#id, before)
        // The offset is out of range, because another process has compacted the topic.
        if (fetched === null) {
          cursor.skipTo(yield* this.#log.start)
          // The snapshot of the deleted records may be past the earlier end offset.
          end = yield* this.#log.end
          continue
        }
        const { batches, next } = yield* tryDecode(() => visibleBatches(fetched.batches, fetched.aborted, before, true))
        yield* Effect.catchDefect(runInSlices(cursor.add(batches, next)), (thrown) => {
          const what = thrown instanceof ProtocolError ? thrown.what : String(thrown)
          return Effect.fail(new ProtocolError({ what: `${this.name}: ${what}` }))
        })
        const now = yield* nowMs
        idleSince = next > before ? null : idleSince ?? now
        if (now - (idleSince ?? now) > OPEN_TRANSACTION_WAIT_MS) return false
      }
      cursor.isWhole = true
      return true
    }
  )

  get read(): Effect.Effect<boolean, WireError> {
    return this.#lock.withPermit(Effect.gen({ self: this }, function*() {
      const topic = yield* findTopic(this.#cluster, this.name)
      const id = topic?.id ?? ""
      if (id !== this.#id || this.#cursor.next < 0) {
        this.#cursor = yield* this.#resumeCursor(id, topic?.partitions[0]?.leaderEpoch ?? -1)
        this.#id = id
      }
      if (!(yield* this.#advance(this.#cursor, yield* this.#log.end))) return false
      // A map only grows, so a reader starts again from the snapshot of another process.
      if (this.#cursor.compactedBelow > this.#cursor.start) {
        const fresh = yield* this.#openCursor
        if (fresh.start > this.#cursor.start) yield* this.#adopt(fresh, yield* this.#log.end)
      }
      return true
    }))
  }

  get #openCursor(): Effect.Effect<MapCursor, WireError> {
    return Effect.map(this.#log.start, (start) => new MapCursor(new OffsetMap(this.map.clusterId), start))
  }

  /** Takes a kept cursor if the topic still has exactly the records that it has read. Otherwise it opens a new one. */
  #resumeCursor(id: string, epoch: number): Effect.Effect<MapCursor, WireError> {
    return Effect.gen({ self: this }, function*() {
      this.#keptAs = null
      const fresh = yield* this.#openCursor
      if (this.#kept === null || !isTopicId(id) || epoch < 0) return fresh
      const key = JSON.stringify([id, fresh.map.clusterId])
      const kept = this.#kept.get(key)
      this.#kept.delete(key)
      const isCurrent = kept?.epoch === epoch && kept.cursor.start === fresh.start &&
        kept.cursor.next <= (yield* this.#log.end)
      this.#keptAs = { key, epoch }
      return isCurrent ? kept.cursor : fresh
    })
  }

  keep(): void {
    if (this.#keptAs !== null) this.#kept?.set(this.#keptAs.key, { epoch: this.#keptAs.epoch, cursor: this.#cursor })
  }

  /** Switches to another map once that has caught up. Translations in progress keep the previous one. */
  #adopt(cursor: MapCursor, until: number): Effect.Effect<void, WireError> {
    return Effect.map(this.#advance(cursor, until), (hasCaughtUp) => {
      if (hasCaughtUp) this.#cursor = cursor
    })
  }

  append(records: Iterable<MapRecord>): Effect.Effect<void, WireError> {
    return Effect.asVoid(appendInBatches(this.#producer, this.name, Iterator.from(records).flatMap(encodeInPieces)))
  }

  compact(prune: PruneMap): Effect.Effect<void, WireError> {
    return Effect.gen({ self: this }, function*() {
      // All transactions below `asOf` have ended, and their records are in the map.
      const { isWhole, next: asOf } = this.#cursor
      if (!isWhole) return
      const id = this.#id
      const map = this.map.copy()
      yield* prune(map, asOf)
      const snapshot = snapshotRecords({ clusterId: map.clusterId, sources: map.stored })
        .map((record) => ({ ...toKeyValue(record), key: encodeSnapshotKey(record, asOf) }))
      const written = yield* Effect.result(appendInBatches(this.#producer, this.name, snapshot))
      if ((yield* findTopic(this.#cluster, this.name))?.id !== id) return
      // Also after a failure: memory must shrink, and the same records must not trigger another compaction.
      const pruned = new MapCursor(map, asOf, { isWhole })
      yield* this.#lock.withPermit(Effect.suspend(() => this.#adopt(pruned, this.#cursor.next)))
      yield* written._tag === "Failure" ? Effect.fail(written.failure) : this.#log.deleteBelow(asOf)
    })
  }
}

/** Opens a flow's offset-map topic, which must exist. `sourceId` is the source cluster's id. */
export const openOffsetsTopic = (
  cluster: Cluster,
  flow: string,
  sourceId: string,
  kept: KeptMaps | null = null
): Effect.Effect<OffsetsTopic, never, Scope.Scope> =>
  Effect.gen(function*() {
    const producer = yield* makeProducer({ cluster, purpose: `offsets-${flow}` })
    const topic = new OffsetMapTopic(cluster, flow, sourceId, producer, kept)
    yield* Effect.addFinalizer(() => Effect.sync(() => topic.keep()))
    return topic
  })
