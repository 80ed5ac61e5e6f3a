/** The per-partition state that a producer keeps between calls: sequence numbers and backoff. */
import type { PendingBatch } from "./produceRequest.ts"
import type { ProducerSettings } from "./producerSettings.ts"
import { PartitionSequences } from "./sequences.ts"
import { partitionName } from "../../kafka/wire/partitionName.ts"
import { backoffCeilingMs } from "../../kafka/wire/retry.ts"

/** The first backoff for a condition that usually ends within milliseconds. */
const BRIEF_BACKOFF_MS = 5

/** An unavailable partition is awaited this many times longer if giving up on it could duplicate a batch. */
const DUPLICATE_RISK_FACTOR = 12

export class Partition {
  readonly topic: string
  readonly partition: number
  readonly key: string
  readonly sequences: PartitionSequences<PendingBatch>
  /** Consecutive failures. */
  attempts = 0
  /** The monotonic time of the first of them. */
  failingSinceMs = 0
  /** Nothing is sent before this time, in milliseconds. It is monotonic, so a wall clock change cannot stall the partition. */
  notBefore = 0
  lastReason = "no response yet"
  /** Since when the partition or its leader has been unavailable. Null if it is available or no broker responds. */
  unavailableSince: number | null = null

  constructor(topic: string, partition: number, key: string, mayRestart: boolean) {
    this.topic = topic
    this.partition = partition
    this.key = key
    this.sequences = new PartitionSequences({ mayRestart })
  }

  /**
   * Backs off exponentially from retry.backoff.ms to retry.backoff.max.ms. With `isBrief`, the backoff starts at a few
   * milliseconds and is capped at retry.backoff.ms.
   */
  pause(now: number, settings: ProducerSettings, jitter: number, isBrief = false): void {
    if (this.attempts++ === 0) this.failingSinceMs = now
    const [baseMs, maxMs] = isBrief
      ? [BRIEF_BACKOFF_MS, settings.retryBackoffMs]
      : [settings.retryBackoffMs, settings.retryBackoffMaxMs]
    const wait = backoffCeilingMs(this.attempts - 1, baseMs, maxMs)
    this.notBefore = Math.max(this.notBefore, now + Math.round(wait * jitter))
  }

  /**
   * Whether the `produce` call should stop waiting for this unavailable partition. `mayDuplicate`: a batch that was appended
   * but not acknowledged would stay in the log, so sending it again in a later call would duplicate it.
   */
  shouldSkip(now: number, { partitionWaitMs }: ProducerSettings, mayDuplicate: boolean): boolean {
    const { slots } = this.sequences
    if (this.unavailableSince === null || slots.some(({ state }) => state === "inFlight")) return false
    const times = mayDuplicate && slots.some(({ maybeWritten }) => maybeWritten) ? DUPLICATE_RISK_FACTOR : 1
    return now - this.unavailableSince >= times * partitionWaitMs
  }

  /** Resets the failure state after a successful write. */
  recovered(): void {
    this.attempts = 0
    this.notBefore = 0
    this.unavailableSince = null
  }
}

export class Partitions {
  readonly #known = new Map<string, Partition>()
  readonly #mayRestart: boolean

  constructor(options: { readonly mayRestart: boolean }) {
    this.#mayRestart = options.mayRestart
  }

  of(topic: string, partition: number): Partition {
    const key = partitionName(topic, partition)
    const known = this.#known.get(key)
    if (known !== undefined) return known
    const created = new Partition(topic, partition, key, this.#mayRestart)
    this.#known.set(key, created)
    return created
  }
}
