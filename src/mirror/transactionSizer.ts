/**
 * Decides when a transaction is committed. Each transaction costs a ledger entry and a commit, whatever its size, so a lane
 * adds further polls to it while that pays off.
 *
 * - A lane that has been idle for `transaction.max.latency.ms` commits at once, so a lone record does not wait.
 * - Under a steady trickle, that time counts from the previous transaction's last poll. The lane then waits before its first
 *   poll, so that one poll returns all of a partition's records and they become one batch.
 * - A large transaction takes what has already been fetched and does not wait for more.
 * - The first limit reached ends it: records, bytes, time, acquisition locks, the lane's memory, or the budget (transactionBudget.ts).
 *
 * Other limits gain little. A transaction with half of the record locks lets the other half be fetched during its commit, but the
 * further commits cost more than that saves. A broker is also several times slower to acknowledge a part of what one fetch has
 * acquired, because it then tracks each offset. Collecting for 500 ms saves 30% of the CPU time under a steady load, but delays
 * every record.
 */
import { Effect, type Scope } from "effect"
import type { ResolvedFlow } from "../config/types.ts"
import { parseProducerSettings } from "../txn/producer/producerSettings.ts"
import type { Cluster } from "../kafka/wire/cluster.ts"
import type { ClientSettings, SettingsError } from "../kafka/wire/settings.ts"
import { bufferBytesOf, type MemoryShare, openMemoryShare, WHOLE_BUDGET } from "../util/memoryBudget.ts"
import type { RateLimit } from "./rateLimit.ts"
import { TransactionBudget } from "./transactionBudget.ts"

export interface TransactionLimits {
  readonly maxRecords: number
  readonly maxBytes: number
  /** transaction.max.latency.ms, capped at a third of transaction.timeout.ms. */
  readonly maxLatencyMs: number
  /** Absent: only the limits above apply. */
  readonly budget?: TransactionBudget
}

/** A transaction with this many records or bytes does not wait for more. */
const LARGE_RECORDS = 500
const LARGE_BYTES = 256 * 1024

/** Bounds one wait for more records, so that the lane notices a shutdown or a rebalance. */
export const LONGEST_WAIT_MS = 100
/** A poll shortens the next wait by at most this fraction of the latency limit. A slower one was waiting for records itself. */
const MAX_POLL_FRACTION = 1 / 4

/**
 * Half of a lane's share of `max.in.flight.bytes`, and at least 1. One half is for the open transaction, the other for what
 * is fetched meanwhile.
 */
export const laneBufferBytes = ({ maxInFlightBytes, tasksMax }: ResolvedFlow): number =>
  Math.ceil(maxInFlightBytes / tasksMax / 2)

/** A lane's share of the process's memory. A flow that is alone in its process can use all of `max.in.flight.bytes`. */
export const openLaneMemory = ({ maxInFlightBytes }: ResolvedFlow): Effect.Effect<MemoryShare, never, Scope.Scope> =>
  openMemoryShare(2 * maxInFlightBytes)

/** The limits for each lane of a flow. Fails if the target's producer settings are invalid. */
export const makeTransactionLimits = (
  flow: ResolvedFlow,
  settings: ClientSettings,
  target: Cluster,
  rateLimit?: RateLimit
): Effect.Effect<Required<TransactionLimits>, SettingsError> =>
  Effect.zipWith(
    parseProducerSettings(settings),
    Effect.clockWith(Effect.succeed),
    ({ transactionTimeoutMs }, clock) => ({
      budget: new TransactionBudget({ target, lanes: flow.tasksMax, transactionTimeoutMs, clock, rateLimit }),
      maxRecords: flow.transactionMaxRecords,
      maxBytes: Math.min(flow.transactionMaxBytes, laneBufferBytes(flow)),
      maxLatencyMs: Math.min(flow.transactionMaxLatencyMs, transactionTimeoutMs / 3)
    })
  )

/** The size of one addition to a transaction. */
export interface TransactionPart {
  readonly records: number
  readonly bytes: number
  /** The duration of its acquisition lock; undefined in consumer mode. */
  readonly lockTimeoutMs: number | undefined
}

/** Tracks the size of a lane's current transaction. Times are monotonic. */
export class TransactionSizer {
  readonly #limits: TransactionLimits | null
  readonly #memory: MemoryShare
  #endingAtMs = Number.NEGATIVE_INFINITY
  #startedAtMs = 0
  #records = 0
  #bytes = 0
  #lockMs = Number.POSITIVE_INFINITY
  /** When the lane's last wait for records ends; null if it has not waited since the previous transaction ended. */
  #wakeAtMs: number | null = null
  /** True if the previous transaction waited for records and still stayed small. */
  #isTrickle = false

  /** Without limits, each poll is one transaction. */
  constructor(limits: TransactionLimits | null, memory = WHOLE_BUDGET) {
    this.#memory = memory
    this.#limits = limits
  }

  begin(nowMs: number): void {
    this.#startedAtMs = nowMs
    this.#records = 0
    this.#bytes = 0
    this.#lockMs = Number.POSITIVE_INFINITY
  }

  add({ bytes, lockTimeoutMs, records }: TransactionPart): void {
    this.#records += records
    this.#bytes += bytes
    if (lockTimeoutMs !== undefined) this.#lockMs = Math.min(this.#lockMs, lockTimeoutMs)
  }

  /**
   * Records that the transaction has stopped taking records. The next one's latency limit counts from the last poll, because
   * records that arrive during the fetch and the copy step are already waiting.
   */
  end(nowMs: number): void {
    const pollMs = nowMs - Math.min(nowMs, this.#wakeAtMs ?? nowMs)
    this.#endingAtMs = nowMs - Math.min(pollMs, MAX_POLL_FRACTION * (this.#limits?.maxLatencyMs ?? 0))
    this.#isTrickle = this.#wakeAtMs !== null && !this.isLarge && !this.#isFull
    this.#wakeAtMs = null
  }

  /** A large transaction does not wait for more records. */
  get isLarge(): boolean {
    return this.#records >= LARGE_RECORDS || this.#bytes >= LARGE_BYTES
  }

  get #isFull(): boolean {
    const limits = this.#limits
    if (limits === null || this.#records >= limits.maxRecords || this.#bytes >= limits.maxBytes) return true
    if (this.#bytes >= bufferBytesOf(this.#memory)) return true
    // Commit at half of the byte limit (transactionBudget.ts), because the next poll alone may add up to the whole limit.
    return 2 * this.#bytes > (limits.budget?.limit().bytes ?? Infinity)
  }

  /** Returns the whole milliseconds to wait before the next transaction's first poll. Call it once after `end`. */
  waitBeforePollMs(nowMs: number): number {
    const leftMs = this.#endingAtMs + (this.#limits?.maxLatencyMs ?? 0) - nowMs
    return this.#isTrickle && leftMs > 0 ? this.#wait(nowMs, leftMs) : 0
  }

  /** Returns the whole milliseconds to wait for more records: 0 to take only what has arrived, null to commit now. */
  waitMs(nowMs: number): number | null {
    const limits = this.#limits
    if (limits === null || this.#isFull) return null
    // Not every broker can renew locks, so half of the lock duration is left for the commit.
    const untilMs = Math.min(
      Math.min(this.#endingAtMs, this.#startedAtMs) + limits.maxLatencyMs,
      this.#startedAtMs + this.#lockMs / 2
    )
    if (nowMs >= untilMs) return null
    return this.isLarge ? 0 : this.#wait(nowMs, untilMs - nowMs)
  }

  #wait(nowMs: number, leftMs: number): number {
    const waitMs = Math.min(Math.ceil(leftMs), LONGEST_WAIT_MS)
    this.#wakeAtMs = nowMs + waitMs
    return waitMs
  }
}
