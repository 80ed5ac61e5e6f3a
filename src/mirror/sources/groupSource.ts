/** A consumer group as a lane's source. It commits the end of each partition's contiguous acknowledged offsets. */
import { Effect, type Scope } from "effect"
import {
  type PartitionFilter,
  type GroupConsumer,
  type GroupConsumerOptions,
  type GroupError,
  makeGroupConsumer,
  type PartitionView
} from "../../kafka/group/consumer.ts"
import type { Fetched } from "../../kafka/group/consumerState.ts"
import type { SettingsError } from "../../kafka/wire/settings.ts"
import { partitionNameOf, type TopicPartition } from "../../kafka/wire/partitionName.ts"
import type { PartitionProblem } from "../../kafka/group/errors.ts"
import { type OffsetRange, rangeSet, type RangeSet, size, subtract, union } from "../../util/offsetRanges.ts"
import type { Lease } from "../../util/bufferPool.ts"
import {
  type Delivery,
  deliveredBatches,
  firstOffsetOf,
  type AckSummary,
  type OffsetAck,
  type Source
} from "./delivery.ts"
import { CurrentPace, rest } from "../../util/pace.ts"

export interface GroupSourceOptions {
  readonly consumer: Omit<GroupConsumerOptions, "onRevoke" | "onLost">
  readonly maxWaitMs: number
  readonly maxBytes: number
  readonly topics: ReadonlyArray<string>
  /** Called for revoked or lost partitions, whose reported problems no longer apply. */
  readonly onForget: (partitions: ReadonlyArray<TopicPartition>) => void
  /** Called when a partition stalls or its reason changes, and with null when it recovers. `problem` is set if an operator has to act. */
  readonly onStall: (at: TopicPartition, reason: string | null, problem: PartitionProblem | null) => void
  readonly wallMs: () => number
}

/** A fetched range that was delivered to the lane, and its acknowledged part. */
interface InFlightRange {
  /** Excludes the batches, so that a waiting range does not keep fetch responses alive. */
  fetched: Omit<Fetched, "batches" | "leases">
  acknowledged: RangeSet
  /** The leases on the batches' buffers. Empty once the bytes are no longer needed. */
  leases: ReadonlyArray<Lease>
  /** The offsets whose bytes the lane may still read. */
  needed: RangeSet
}

interface InFlightPartition {
  readonly generation: number
  readonly pieces: Array<InFlightRange>
  paused: boolean
}

/** The ranges of each partition that are not fully acknowledged, in order. */
export class InFlightRanges {
  readonly #partitions = new Map<string, InFlightPartition>()

  add(fetched: Fetched): InFlightRange {
    const key = partitionNameOf(fetched)
    let state = this.#partitions.get(key)
    if (state === undefined || state.generation !== fetched.generation) {
      state = { generation: fetched.generation, pieces: [], paused: false }
      this.#partitions.set(key, state)
    }
    const { batches: _, leases = [], ...rest } = fetched
    const needed = rangeSet([{ first: fetched.first, last: fetched.next - 1 }])
    const piece: InFlightRange = { fetched: rest, acknowledged: [], leases, needed }
    state.pieces.push(piece)
    return piece
  }

  /** Marks the bytes of these offsets as unused. When all are, the buffers are reused for other responses. */
  releaseBytes(piece: InFlightRange, ranges: ReadonlyArray<OffsetRange>): void {
    piece.needed = subtract(piece.needed, rangeSet(ranges))
    if (piece.needed.length > 0) return
    for (const lease of piece.leases) lease.release()
    piece.leases = []
  }

  owns(piece: InFlightRange): boolean {
    return this.#partitions.get(partitionNameOf(piece.fetched))?.pieces.includes(piece) === true
  }

  /** Records acknowledgements. Returns the offset to commit, or null if the contiguous acknowledged part did not grow. */
  acknowledge(
    piece: InFlightRange,
    acks: ReadonlyArray<OffsetAck>
  ): { readonly offset: number; readonly leaderEpoch: number } | null {
    piece.acknowledged = union(piece.acknowledged, rangeSet(acks))
    // The records are on the target or were skipped.
    this.releaseBytes(piece, acks)
    const state = this.#partitions.get(partitionNameOf(piece.fetched))
    if (state === undefined || state.pieces[0] !== piece) return null
    let offset: number | null = null
    let leaderEpoch = -1
    for (let head = state.pieces[0]; head !== undefined; head = state.pieces[0]) {
      const { first, next } = head.fetched
      const done = head.acknowledged[0]
      leaderEpoch = head.fetched.leaderEpoch
      if (first === next || (done !== undefined && done.first <= first && done.last >= next - 1)) {
        offset = next
        state.pieces.shift()
        continue
      }
      if (done !== undefined && done.first <= first) offset = done.last + 1
      break
    }
    return offset === null ? null : { offset, leaderEpoch }
  }

  /** Forgets the partition's offsets from `offset` on, which lies in `piece`. Earlier ones may still be acknowledged. */
  dropFrom(piece: InFlightRange, offset: number): void {
    const pieces = this.#partitions.get(partitionNameOf(piece.fetched))?.pieces ?? []
    pieces.length = pieces.indexOf(piece) + (offset > piece.fetched.first ? 1 : 0)
    piece.fetched = { ...piece.fetched, next: offset }
  }

  setPaused(at: TopicPartition, paused: boolean): void {
    const state = this.#partitions.get(partitionNameOf(at))
    if (state !== undefined) state.paused = paused
  }

  forget(partitions: ReadonlyArray<TopicPartition>): void {
    for (const at of partitions) this.#partitions.delete(partitionNameOf(at))
  }

  /** True if records of these partitions are being written. Paused partitions do not count, since they may never finish. */
  busy(partitions: ReadonlyArray<TopicPartition>): boolean {
    return partitions.some((at) => {
      const state = this.#partitions.get(partitionNameOf(at))
      return state !== undefined && !state.paused && state.pieces.length > 0
    })
  }
}

const WATCH_INTERVAL_MS = 1_000
/**
 * A partition that cannot be fetched is reported as stalled after this many consecutive checks, because short waits for
 * a new leader are routine.
 */
const CHECKS_BEFORE_REPORT = 3

/** By partition: the consecutive checks that found it waiting, and the last reported reason. */
type Stalls = Map<string, { readonly waits: number; readonly reported: string | null }>

/** Reports stalled partitions: at once if the operator has to act, and otherwise only if the stall persists. */
const watchStalls = (
  consumer: GroupConsumer,
  stalls: Stalls,
  onStall: GroupSourceOptions["onStall"]
): Effect.Effect<never> => {
  const check = (state: PartitionView): void => {
    // The partition is being revoked, and its state has been dropped.
    if (state.stage === "revoked") return
    const key = partitionNameOf(state)
    const before = stalls.get(key) ?? { waits: 0, reported: null }
    const waits = state.waiting === null ? 0 : before.waits + 1
    const reason = state.problem?.message ?? (waits >= CHECKS_BEFORE_REPORT ? state.waiting : null)
    if (waits === 0 && reason === null) stalls.delete(key)
    else stalls.set(key, { waits, reported: reason })
    if (reason === before.reported) return
    onStall(state, reason, state.problem)
  }
  const isStalled: PartitionFilter = ({ key, problem, waiting }) =>
    problem !== null || waiting !== null || stalls.has(key)
  return consumer.partitionsWhere(isStalled).pipe(
    Effect.map((states) => states.forEach(check)),
    Effect.andThen(rest(WATCH_INTERVAL_MS)),
    Effect.forever
  )
}

export const makeGroupSource = Effect.fnUntraced(function*(
  options: GroupSourceOptions
): Effect.fn.Return<Source<GroupError>, GroupError | SettingsError, Scope.Scope> {
  const inFlight = new InFlightRanges()
  const stalls: Stalls = new Map()
  let waiting = 0
  const forget = (partitions: ReadonlyArray<TopicPartition>): void => {
    inFlight.forget(partitions)
    // If the partition is reassigned with the same problem, it is reported again.
    for (const at of partitions) stalls.delete(partitionNameOf(at))
    options.onForget(partitions)
  }
  // Waits for in-flight records before a revocation. The consumer bounds this wait.
  const awaitInFlight = (partitions: ReadonlyArray<TopicPartition>) =>
    Effect.gen(function*() {
      waiting++
      while (inFlight.busy(partitions)) yield* Effect.sleep("10 millis")
    }).pipe(Effect.ensuring(Effect.sync(() => {
      waiting--
      forget(partitions)
    })))
  const lost = (partitions: ReadonlyArray<TopicPartition>) => Effect.sync(() => forget(partitions))
  const consumer = yield* makeGroupConsumer({ ...options.consumer, onRevoke: awaitInFlight, onLost: lost })
  yield* consumer.subscribe(options.topics)
  yield* Effect.forkScoped(watchStalls(consumer, stalls, options.onStall))

  const toDelivery = (fetched: Fetched): Delivery => ({
    topic: fetched.topic,
    topicId: fetched.topicId,
    partition: fetched.partition,
    ranges: [{ first: fetched.first, last: fetched.next - 1, deliveryCount: 1 }],
    batches: deliveredBatches(fetched.batches),
    leaderEpoch: fetched.leaderEpoch,
    acquiredAtMs: options.wallMs(),
    token: inFlight.add(fetched)
  })

  /**
   * Converts fetched ranges to deliveries, in order. A skipped gap in the log yields no delivery: the offset after it
   * is committed once all earlier offsets are acknowledged.
   */
  const deliver = (pieces: ReadonlyArray<Fetched>): Effect.Effect<ReadonlyArray<Delivery>> => {
    const deliveries: Array<Delivery> = []
    const passed: Array<Parameters<typeof consumer.commit>[0][number]> = []
    for (const fetched of pieces) {
      if (fetched.next > fetched.first) {
        deliveries.push(toDelivery(fetched))
        continue
      }
      const { generation, partition, topic } = fetched
      const position = inFlight.acknowledge(inFlight.add(fetched), [])
      if (position !== null) passed.push({ topic, partition, generation, ...position })
    }
    return Effect.as(consumer.commit(passed), deliveries)
  }

  const acknowledge = Effect.fnUntraced(
    function*(delivery: Delivery, acks: ReadonlyArray<OffsetAck>): Effect.fn.Return<AckSummary> {
      const piece = delivery.token as InFlightRange
      const count = size(acks)
      const { generation, partition, topic } = piece.fetched
      if (!inFlight.owns(piece)) {
        return { confirmed: 0, refused: count, reason: "the partition was reassigned to another member" }
      }
      const released = acks.find(({ type }) => type === "release")
      if (released !== undefined) {
        inFlight.dropFrom(piece, released.first)
        yield* consumer.rewind({ topic, partition, generation, offset: released.first })
      }
      const position = inFlight.acknowledge(piece, acks.filter(({ first }) => first < piece.fetched.next))
      if (position !== null) yield* consumer.commit([{ topic, partition, generation, ...position }])
      return { confirmed: count, refused: 0, reason: null }
    }
  )

  const pollWithin = (maxWaitMs: number) =>
    Effect.flatMap(consumer.poll({ maxWaitMs, maxBytes: options.maxBytes }), deliver)

  const setPaused = (paused: boolean) => (topic: string, partition: number) =>
    Effect.suspend(() => {
      inFlight.setPaused({ topic, partition }, paused)
      return paused ? consumer.pause([{ topic, partition }]) : consumer.resume([{ topic, partition }])
    })

  return {
    mode: "consumer",
    poll: CurrentPace.use((pace) => pollWithin(pace.stretch(options.maxWaitMs))),
    pollWithin,
    gather: (waitMs) => Effect.andThen(consumer.nextPollIn(waitMs), Effect.sleep(waitMs)),
    isRevoking: () => waiting > 0,
    acknowledge,
    releaseBytes: (delivery, ranges) => inFlight.releaseBytes(delivery.token as InFlightRange, ranges),
    pause: setPaused(true),
    resume: setPaused(false),
    subscribe: consumer.subscribe,
    owns: (delivery) => {
      const piece = delivery.token as InFlightRange
      return inFlight.owns(piece) && firstOffsetOf(delivery) < piece.fetched.next
    },
    pollsWhileHolding: true,
    deliveryLimit: Infinity
  }
})
