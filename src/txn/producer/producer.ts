/**
 * An idempotent producer of raw record batches: acks=all, up to five batches in flight per partition, one batch per partition
 * and request. A partition's batches are appended once each and in order, despite lost requests, lost responses and leader changes.
 *
 * Without a transactional id, each partition has its own producer epoch. Brokers keep producer state per partition, so a
 * partition with a sequence gap bumps its epoch locally and does not delay the others. (The Java client also bumps the epoch
 * locally, KIP-360, but for all partitions.)
 *
 * After an interruption or a delivery timeout, a batch with the outcome "unknown" may be in the log, and resending it can
 * duplicate it. Use the transactional producer to prevent that.
 */
import { Effect, type Scope, Semaphore } from "effect"
import type { Cluster, TopicMetadata } from "../../kafka/wire/cluster.ts"
import { sendBatches } from "./sender.ts"
import { type Partition, Partitions } from "./partitionState.ts"
import type { ProducerError } from "./produceErrors.ts"
import type { Outgoing, ProduceOutcome } from "./produceState.ts"
import { defaultProducerSettings, type ProducerSettings } from "./producerSettings.ts"
import { LeaderCache } from "./leaderCache.ts"
import type { ProducerIdentity } from "./sequences.ts"
import { TimedOut } from "../../util/timeout.ts"
import { formatMs } from "../../util/text.ts"

/** A stalled partition, with a reason for the operator. */
export interface Stall {
  readonly topic: string
  readonly partition: number
  readonly reason: string
  /** Monotonic time, milliseconds. */
  readonly sinceMs: number
}

export interface Producer {
  /**
   * Writes the batches and returns one outcome for each, in order. Calls are serialized. A call waits for an unreachable target
   * until deliveryTimeoutMs (Infinity by default). If it is interrupted, the batches in flight may or may not be in the log.
   */
  readonly produce: (batches: ReadonlyArray<Outgoing>) => Effect.Effect<ReadonlyArray<ProduceOutcome>, ProducerError>
  /** The partitions that are currently stalled. */
  readonly stalls: Effect.Effect<ReadonlyArray<Stall>>
}

export interface ProducerOptions {
  readonly cluster: Cluster
  /** Selects the broker connections. Producers with different values use separate connections and never wait for each other. */
  readonly purpose: string
  readonly settings?: Partial<ProducerSettings>
  /** Called for each failed attempt to write to a partition, starting with the second consecutive one. */
  readonly onStall?: (stall: Stall) => void
  /** Called when a stall ends: either a write succeeded (`taken`), or no batch waits for the partition any more. */
  readonly onRecover?: (topic: string, partition: number, taken: boolean) => void
  /**
   * Transactional producers only. Called with the reason once coordinator requests have failed for some seconds, occasionally
   * with a newer reason, and with null when a request succeeds.
   */
  readonly onWaiting?: (reason: string | null) => void
  /** Called with each topic's metadata. The batches for a topic that it refuses fail at once, as if the topic did not exist. */
  readonly mayWriteTo?: ((topic: TopicMetadata) => boolean) | undefined
}

/** Creates a non-transactional producer. It requests its producer id on first use, so it can be created while the target is down. */
export const makeProducer = (options: ProducerOptions): Effect.Effect<Producer, never, Scope.Scope> =>
  Effect.gen(function*() {
    const settings: ProducerSettings = { ...defaultProducerSettings, ...options.settings }
    const partitions = new Partitions({ mayRestart: true })
    const routes = new LeaderCache()
    const oneAtATime = yield* Semaphore.make(1)
    const identity: { current: ProducerIdentity | null } = { current: null }
    const stalls = new Map<string, Stall>()
    yield* Effect.addFinalizer(() => options.cluster.release(options.purpose))

    const stallTracker = trackStalls(options, stalls)
    const produceAll = (batches: ReadonlyArray<Outgoing>) =>
      sendBatches({
        cluster: options.cluster,
        purpose: options.purpose,
        settings,
        routes,
        partitions,
        identity,
        transactionalId: null,
        zeroFirst: false,
        versions: {},
        mayWriteTo: options.mayWriteTo,
        ...stallTracker
      }, batches)
    return {
      produce: (batches) => batches.length === 0 ? Effect.succeed([]) : oneAtATime.withPermit(produceAll(batches)),
      stalls: Effect.sync(() => [...stalls.values()])
    }
  })

/** Like `produce`, with a time limit. The error gives the reason why the write is stalled, if one is known. */
export const produceWithin = (
  producer: Producer,
  batches: ReadonlyArray<Outgoing>,
  timeoutMs: number
): Effect.Effect<ReadonlyArray<ProduceOutcome>, ProducerError | TimedOut> =>
  // A race instead of a timeout, because the stall reason must be read before interrupting `produce` clears it.
  Effect.raceFirst(
    producer.produce(batches),
    Effect.flatMap(
      Effect.delay(producer.stalls, timeoutMs),
      ([stall]) =>
        Effect.fail(new TimedOut({ what: stall?.reason ?? `no acknowledgement within ${formatMs(timeoutMs)}` }))
    )
  )

/** Keeps `stalls` up to date and notifies the listeners. */
export const trackStalls = (options: Pick<ProducerOptions, "onStall" | "onRecover">, stalls: Map<string, Stall>) => ({
  onStall: (p: Partition, reason: string, now: number): void => {
    const stall = { topic: p.topic, partition: p.partition, reason, sinceMs: stalls.get(p.key)?.sinceMs ?? now }
    stalls.set(p.key, stall)
    options.onStall?.(stall)
  },
  onRecover: (p: Partition, isWritten: boolean): void => {
    if (stalls.delete(p.key)) options.onRecover?.(p.topic, p.partition, isWritten)
  }
})
