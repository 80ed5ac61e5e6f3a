/**
 * Sizes the fetches of a comparison in bytes, so that it neither floods a thin link nor holds a large batch of every partition.
 *
 * Offsets say nothing about bytes, and a broker always returns the first batch of a response whole. So the partitions that are
 * compared at the same time first share small fetches, which have at most one large batch among them. A partition that needs more
 * waits until it is one of the few that may send fetches of their own.
 */
import { Effect, type Scope, Semaphore } from "effect"
import { fetchFromLeader } from "../../kafka/group/fetch/fetchFromLeader.ts"
import {
  decodeFetched,
  fetchPartition,
  type FetchRetrying,
  fetchRetrying,
  type IdentifiedPartition,
  type PartitionFetch
} from "../../kafka/group/fetch/fetchPartition.ts"
import type { RangeReadOptions } from "../../kafka/group/fetch/rangeReader.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { partitionNameOf } from "../../kafka/wire/partitionName.ts"
import { NONE } from "../../kafka/wire/protocol/errorCodes.ts"
import { isRetriable } from "../../kafka/wire/retry.ts"
import { batchCalls } from "../../util/batchCalls.ts"
import type { ReadSlot } from "../../util/keyTable.ts"

const MIB = 1024 * 1024
/** A fetch of at most this size only probes a log. Its caller keeps no batch, so it need not wait for a slot. */
export const SMALL_FETCH_BYTES = 32 * 1024
/** Each partition's part of any other shared fetch. */
const SHARED_BYTES = 128 * 1024
/** A partition is large once it has needed more than this of a cluster. */
const SMALL_PARTITION_BYTES = 2 * MIB
const LARGE_PARTITIONS = 4
/** The responses that may be on their way from one cluster. One is always allowed. */
const IN_FLIGHT_BYTES = 16 * MIB

type Connection = Pick<RangeReadOptions, "cluster" | "purpose">

interface Wanted extends IdentifiedPartition {
  readonly from: number
}

/** The fetches of one comparison from one cluster. */
class Link {
  readonly #connection: Connection
  readonly #inFlight = Semaphore.makeUnsafe(IN_FLIGHT_BYTES)
  readonly #batchers = new Map<string, (wanted: Wanted) => ReturnType<Link["requestShared"]>>()
  /** A shared fetch would only download a batch of these topics in vain. */
  readonly #withLargeBatches = new Set<string>()
  /** The size of a response that has lately exceeded its limit. Until one has arrived, fetches go one at a time. */
  #oversize: number | null = null
  #hasTimedOut = false
  /** On a thin link each further shared fetch could time out too. */
  #hasSharingFailed = false

  constructor(connection: Connection) {
    this.#connection = connection
  }

  #send<A>(maxBytes: number, fetch: Effect.Effect<A, WireError>, sizeOf: (response: A) => number) {
    return Effect.suspend(() => {
      const expected = this.#hasTimedOut ? Infinity : Math.max(maxBytes, this.#oversize ?? Infinity)
      return fetch.pipe(
        Effect.tap((response) =>
          Effect.sync(() => {
            const bytes = sizeOf(response)
            this.#oversize = Math.max(bytes > maxBytes ? bytes : 0, Math.floor((this.#oversize ?? 0) / 2))
          })
        ),
        Effect.tapError((error) =>
          Effect.sync(() => {
            this.#hasTimedOut ||= error._tag === "ConnectionError" && error.kind === "timeout"
          })
        ),
        this.#inFlight.withPermits(Math.min(expected, IN_FLIGHT_BYTES))
      )
    })
  }

  /** Sends one Fetch to each leader. */
  requestShared(readCommitted: boolean, partitionBytes: number, all: ReadonlyArray<Wanted>) {
    const { cluster, purpose } = this.#connection
    const fetchLed = (leader: number, led: ReadonlyArray<Wanted>) => {
      const fetch = fetchFromLeader({ cluster, purpose, readCommitted, partitionBytes }, leader, led)
      return Effect.map(
        this.#send(
          led.length * partitionBytes,
          fetch,
          (found) => found.values().reduce((bytes, { records }) => bytes + (records?.length ?? 0), 0)
        ),
        (found) => led.map((wanted) => [wanted, found.get(partitionNameOf(wanted))] as const)
      )
    }
    return Effect.gen(function*() {
      const topics = yield* cluster.leaders([...new Set(all.map(({ topic }) => topic))])
      // A Fetch can name a partition only once.
      const distinct = new Map(all.map((wanted) => [partitionNameOf(wanted), wanted])).values()
      const byLeader = Map.groupBy(distinct, (at) => topics.get(at.topic)?.partitions[at.partition]?.leader ?? -1)
      byLeader.delete(-1)
      const found = yield* Effect.forEach(byLeader, ([leader, led]) => fetchLed(leader, led), {
        concurrency: "unbounded"
      })
      return new Map(found.flat())
    })
  }

  /** Null after any error, without a whole batch, or with one that is too large to keep. */
  fetchShared({ maxBytes, readCommitted }: PartitionFetch, wanted: Wanted) {
    if (this.#hasSharingFailed || this.#withLargeBatches.has(wanted.topic)) return Effect.succeed(null)
    const bytes = maxBytes <= SMALL_FETCH_BYTES ? SMALL_FETCH_BYTES : SHARED_BYTES
    const key = `${readCommitted} ${bytes}`
    const request = this.#batchers.get(key) ??
      batchCalls((all: ReadonlyArray<Wanted>) => this.requestShared(readCommitted, bytes, all))
    this.#batchers.set(key, request)
    return Effect.gen({ self: this }, function*() {
      const found = (yield* request(wanted)).get(wanted)
      if (found?.errorCode !== NONE) return null
      if ((found.records?.length ?? 0) > SMALL_PARTITION_BYTES) {
        this.#withLargeBatches.add(wanted.topic)
        return null
      }
      const fetched = yield* decodeFetched(found, wanted.from, readCommitted)
      return fetched.next > wanted.from ? fetched : null
    }).pipe(Effect.orElseSucceed(() => {
      this.#hasSharingFailed = true
      return null
    }))
  }

  /** After a timeout, the retries have the link to themselves. Waiting for it does not count against their deadline. */
  fetchAlone(...[options, at, offset]: Parameters<FetchRetrying>) {
    const send = (maxBytes: number, fetch: ReturnType<FetchRetrying>) =>
      this.#send(maxBytes, fetch, ({ bytes }) => bytes)
    return Effect.catchIf(send(options.maxBytes, fetchPartition(options, at, offset)), isRetriable, (error) => {
      // Another fetch's timeout closes the connection, and this one may fail before that timeout is known.
      const wasClosed = error._tag === "ConnectionError" && error.kind === "closed"
      return send(wasClosed ? Infinity : options.maxBytes, fetchRetrying(options, at, offset))
    })
  }
}

const makeFetch = (link: Link, slot: ReadSlot) => {
  let sharedBytes = 0
  const fetch: FetchRetrying = Effect.fnUntraced(function*(options, at, from) {
    const isProbe = options.maxBytes <= SMALL_FETCH_BYTES
    const shares = isProbe || (!slot.isTaken() && sharedBytes < SMALL_PARTITION_BYTES)
    const { partition, topic, topicId } = at
    const shared = shares ? yield* link.fetchShared(options, { topic, topicId, partition, from }) : null
    if (!isProbe) sharedBytes += shared?.bytes ?? 0
    if (shared !== null) return shared
    if (!isProbe) yield* slot.take
    return yield* link.fetchAlone(options, at, from)
  })
  return fetch
}

interface PartitionFetches extends Record<"source" | "target", FetchRetrying> {
  readonly slot: ReadSlot
}

/** Returns the effect that gives one partition's comparison its fetches. If it gets a slot, it keeps that until the scope closes. */
export const planFetches = (source: Connection, target: Connection) => {
  const links = { source: new Link(source), target: new Link(target) }
  const slots = Semaphore.makeUnsafe(LARGE_PARTITIONS)
  return Effect.gen(function*(): Effect.fn.Return<PartitionFetches, never, Scope.Scope> {
    let isTaken = false
    yield* Effect.addFinalizer(() => isTaken ? slots.release(1) : Effect.void)
    const takeOnce = Effect.uninterruptibleMask((restore) =>
      isTaken ? Effect.void : Effect.map(restore(slots.take(1)), () => void (isTaken = true))
    )
    // Both sides may need the slot at once.
    const slot = { isTaken: () => isTaken, take: Semaphore.makeUnsafe(1).withPermit(takeOnce) }
    return { source: makeFetch(links.source, slot), target: makeFetch(links.target, slot), slot }
  })
}
