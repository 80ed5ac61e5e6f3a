/**
 * Stores a flow's history blocks (historyBlock.ts) in `__onceover_history_FLOW` on the target, one in each record. The topic is
 * never scanned: a merged run links to its block by offset. A lost block only makes translated offsets earlier.
 */
import { Effect, Semaphore } from "effect"
import { findUnwritableTopics } from "../kafka/admin/authorizedOperations.ts"
import { DEFAULT_REPLICATION } from "../kafka/admin/createTopics.ts"
import { findTopic, internalTopic, tryDecode, tryEnsureInternalTopic } from "../kafka/admin/internalTopic.ts"
import { atLeast, BROKER_TIMESTAMPS, exactly, SMALL_SEGMENTS } from "../kafka/admin/requiredConfigs.ts"
import { flowTopicName } from "../txn/ledger/ledgerTopic.ts"
import { makeProducer } from "../txn/producer/producer.ts"
import { decodeRecords } from "../kafka/wire/batch/records.ts"
import type { Cluster } from "../kafka/wire/cluster.ts"
import { isDenied } from "../kafka/wire/denied.ts"
import type { WireError } from "../kafka/wire/errors.ts"
import { nowMs } from "../kafka/wire/retry.ts"
import { appendInBatches } from "./batching.ts"
import { checksumOf } from "./historyBlock.ts"
import type { BlockReader } from "./restoreRuns.ts"
import { type HistoryLink, keyOfLink } from "./run.ts"
import { failAfter } from "../util/timeout.ts"
import { Unavailable } from "../flow/errors.ts"
import { formatMs } from "../util/text.ts"

/** The approximate heap size of a key, a Buffer and their map entry. */
const ENTRY_BYTES = 300

/** Keeps the most recently stored history blocks, within a number of bytes. */
export class BlockCache {
  readonly #blocks = new Map<string, Buffer>()
  #freeBytes: number

  constructor(maxBytes: number) {
    this.#freeBytes = maxBytes
  }

  get(key: string): Buffer | undefined {
    return this.#blocks.get(key)
  }

  set(key: string, block: Buffer): void {
    this.#delete(key)
    this.#blocks.set(key, block)
    this.#freeBytes -= block.length + ENTRY_BYTES
    while (this.#freeBytes < 0) this.#delete(this.#blocks.keys().next().value as string)
  }

  #delete(key: string): void {
    const block = this.#blocks.get(key)
    if (block !== undefined) this.#freeBytes += block.length + ENTRY_BYTES
    this.#blocks.delete(key)
  }
}

export const historyTopicName = (flow: string): string => flowTopicName("__onceover_history_", flow)

/** Bounds the history of topics that are kept forever. An operator may raise it on the topic. */
const RETENTION_MS = 30 * 24 * 3_600_000
export const HISTORY_CONFIGS = [
  exactly("cleanup.policy", "delete"),
  atLeast("retention.ms", RETENTION_MS),
  exactly("retention.bytes", -1),
  BROKER_TIMESTAMPS,
  SMALL_SEGMENTS
]
/** A Fetch returns the whole batch of a block. */
const BATCH_BYTES = 64 * 1024
/** The size of each of a reader's two caches. */
const CACHE_BYTES = 16 * 1024 * 1024
const FETCH_TIMEOUT_MS = 5_000
/** After a failure no block is fetched for this long, so that a pass over many groups waits only once. */
const BACKOFF_MS = 10_000
/** Cached in place of a block that the topic no longer has, so that it is not fetched again. */
const GONE = Buffer.alloc(0)

const openLog = (cluster: Cluster, name: string) =>
  internalTopic({
    cluster,
    name,
    purpose: "offset-history",
    maxWaitMs: 0,
    maxBytes: BATCH_BYTES,
    run: (request) => cluster.retrying(request, { topic: name })
  })

export interface BlockWriter {
  /** Returns the acknowledged offset of each block, or the reason if the target rejects the topic. */
  readonly write: (blocks: ReadonlyArray<Buffer>) => Effect.Effect<ReadonlyArray<number> | string, WireError>
  readonly deleteBelow: (offset: number) => Effect.Effect<void, WireError>
}

/** The first write creates the topic, so a flow whose map fits in memory has none. */
export const makeBlockWriter = (target: Cluster, targetAdmin: Cluster, flow: string): BlockWriter => {
  const name = historyTopicName(flow)
  const write = Effect.fnUntraced(function*(blocks: ReadonlyArray<Buffer>) {
    const problem = yield* tryEnsureInternalTopic(targetAdmin, name, DEFAULT_REPLICATION, HISTORY_CONFIGS)
    if (problem !== null) return problem
    if ((yield* findUnwritableTopics(target, [name])).length > 0) return `the principal may not WRITE ${name}`
    const producer = yield* makeProducer({ cluster: target, purpose: `offset-history-${flow}` })
    return yield* appendInBatches(producer, name, blocks.map((value) => ({ key: null, value })), BATCH_BYTES)
  })
  return {
    write: (blocks) => Effect.catchIf(Effect.scoped(write(blocks)), isDenied, ({ message }) => Effect.succeed(message)),
    deleteBelow: (offset) =>
      Effect.flatMap(
        findTopic(target, name),
        (topic) => topic === undefined ? Effect.void : openLog(target, name).deleteBelow(offset)
      )
  }
}

export class HistoryReader implements BlockReader {
  readonly #cluster: Cluster
  readonly #name: string
  readonly #used = new BlockCache(CACHE_BYTES)
  /** The other blocks of the fetched batches. A group's next partition often needs one, but they must not evict used blocks. */
  readonly #nearby = new BlockCache(CACHE_BYTES)
  readonly #lock = Semaphore.makeUnsafe(1)
  #topicId: string | undefined
  #failure: { readonly atMs: number; readonly message: string } | null = null

  constructor(cluster: Cluster, flow: string) {
    this.#cluster = cluster
    this.#name = historyTopicName(flow)
  }

  findCached(link: HistoryLink): Buffer | null | undefined {
    const key = keyOfLink(link)
    const block = this.#used.get(key) ?? this.#nearby.get(key)
    if (block !== undefined) this.#used.set(key, block)
    return block === GONE ? null : block
  }

  fetch(link: HistoryLink): Effect.Effect<Buffer | null> {
    return this.#lock.withPermit(Effect.flatMap(nowMs, (now) => {
      const cached = this.findCached(link)
      if (cached !== undefined) return Effect.succeed(cached)
      if (this.#failure !== null && now - this.#failure.atMs < BACKOFF_MS) return Effect.succeed(null)
      return this.#fetchBatch(link).pipe(
        failAfter(FETCH_TIMEOUT_MS, `no response within ${formatMs(FETCH_TIMEOUT_MS)}`),
        Effect.catch(({ message }) => Effect.as(this.#backOff(message), null))
      )
    }))
  }

  readonly #fetchBatch = Effect.fnUntraced({ self: this }, function*(this: HistoryReader, link: HistoryLink) {
    this.#topicId ??= (yield* findTopic(this.#cluster, this.#name))?.id
    if (this.#topicId === undefined) return yield* new Unavailable({ what: "the topic does not exist" })
    const fetched = yield* openLog(this.#cluster, this.#name).read(this.#topicId, link.offset)
    this.#failure = null
    // A new leader's high watermark may not have reached the block yet.
    if (fetched?.batches.length === 0) return null
    let found: Buffer | null = null
    for (
      const { offset, value } of yield* tryDecode(() => fetched?.batches.flatMap((one) => decodeRecords(one)) ?? [])
    ) {
      if (value === null) continue
      // A slice would keep the whole response alive.
      const block = Buffer.allocUnsafeSlow(value.length)
      value.copy(block)
      const key = keyOfLink({ offset, crc: checksumOf(block) })
      if (key === keyOfLink(link)) found = block
      else this.#nearby.set(key, block)
    }
    this.#used.set(keyOfLink(link), found ?? GONE)
    return found
  })

  #backOff(message: string): Effect.Effect<void> {
    return Effect.flatMap(nowMs, (atMs) => {
      const isKnown = this.#failure?.message === message
      this.#failure = { atMs, message }
      this.#topicId = undefined
      const what = `old offsets translate to earlier ones until ${this.#name} on "${this.#cluster.name}" can be read`
      return isKnown ? Effect.void : Effect.logWarning(`${what}: ${message}`)
    })
  }
}
