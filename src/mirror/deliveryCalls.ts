/**
 * The transform calls for one delivery: the records that still need a call or a retry, and the outcomes that the lane has not
 * copied yet.
 */
import { RawRecords } from "../kafka/wire/batch/rawRecords.ts"
import { Scratch } from "../kafka/wire/batch/scratch.ts"
import { contains, overlaps, type RangeSet, rangeSet, subtract } from "../util/offsetRanges.ts"
import { readRecord } from "./copy/reencode.ts"
import {
  type DeliveredBatch,
  type Delivery,
  deliveryWithin,
  detachBatch,
  firstOffsetOf,
  lastOffsetOf,
  spanOf
} from "./sources/delivery.ts"
import { RecordBlocked, type TransformChain } from "./transforms/chain.ts"
import { leaveSlabs } from "./transforms/shortLived.ts"
import type { MirrorRecord, TransformOutcome } from "./transforms/transform.ts"
import { extendFailure, type FailedAttempts } from "./queueItem.ts"

export interface CallRules {
  readonly chain: TransformChain
  readonly targetTopic: string
  readonly ordered: boolean
}

/** The approximate memory of an outcome's objects. */
const OUTCOME_BYTES = 500

/** A window is decompressed and copied synchronously, so all deliveries share this. */
const scratch = new Scratch()

/** A batch is decompressed once for each window, so its windows grow with it. */
const WINDOWS_PER_BATCH = 16

/** Limits the records that stay decompressed. */
export interface WindowLimit {
  /** Every delivery may use this much. */
  readonly bytes: number
  /** What is left of the memory that the lane's large batches share. */
  readonly findSpareBytes: () => number
}

/** Takes the place of the next window's records, which are not decompressed until a call can start. */
const UNREAD = "unread"
type NextRecord = MirrorRecord | typeof UNREAD

const sizeOf = (outcome: TransformOutcome): number => {
  if (outcome.kind !== "keep") return OUTCOME_BYTES
  const { headers, key, value } = outcome.record
  const headerBytes = headers.reduce((sum, header) => sum + header.key.length + (header.value?.length ?? 0), 0)
  return OUTCOME_BYTES + (key?.length ?? 0) + (value?.length ?? 0) + headerBytes
}

const spans = (ranges: RangeSet, batch: DeliveredBatch): boolean => overlaps(ranges, spanOf(batch))

type FailedOutcome = Extract<TransformOutcome, { kind: "failed" }>

/** True if the call may succeed without the operator. */
export const isTemporaryFailure = (outcome: TransformOutcome): boolean =>
  outcome.kind === "failed" && outcome.retriable && !(outcome.error instanceof RecordBlocked)

/** A record's backoff stays short, so that the flow continues soon after an outage. CallRate spares the service meanwhile. */
export const CALL_BACKOFF = { maxBackoffMs: 2_000, quietMs: 1_000 }

/** A record whose call has failed temporarily. */
export interface CallRetry {
  readonly record: MirrorRecord
  readonly outcome: FailedOutcome
  readonly failure: FailedAttempts
  isRunning: boolean
}

export class DeliveryCalls {
  readonly rules: CallRules
  /** When the lane last tried to copy these records. */
  checkedAtMs = 0
  /** The spare memory that the current window uses. */
  borrowedBytes = 0
  /** Has no batches, so that it does not keep the fetch buffer alive. */
  readonly #delivery: Delivery
  readonly #records: Generator<NextRecord, undefined>
  /** In offset order. Null while the call is in progress or waits for a retry. */
  readonly #outcomes = new Map<number, TransformOutcome | null>()
  /** By offset. Only if order is kept: otherwise the lane gets the failure, and continues with the other records. */
  readonly #retries = new Map<number, CallRetry>()
  #ranges: RangeSet
  #next: NextRecord | undefined
  #windowLimit: WindowLimit = { bytes: 0, findSpareBytes: () => 0 }
  #running = 0
  #bytes = 0
  #readyAtMs = Infinity
  #decodeError: unknown

  constructor(delivery: Delivery, rules: CallRules) {
    this.rules = rules
    this.#delivery = { ...delivery, batches: [] }
    this.#ranges = rangeSet(delivery.ranges)
    // The source may reuse the fetch buffer while calls are in progress.
    this.#records = this.#read(delivery.batches.filter((batch) => spans(this.#ranges, batch)).map(detachBatch))
    this.#next = this.#records.next().value
  }

  /** The part that the lane has not copied yet. */
  get remaining(): Delivery {
    return deliveryWithin(this.#delivery, this.#ranges)
  }

  get ranges(): RangeSet {
    return this.#ranges
  }

  get token(): unknown {
    return this.#delivery.token
  }

  get retryCount(): number {
    return this.#retries.size
  }

  /** The retry of the first remaining record, if it has one. */
  get firstRetry(): CallRetry | undefined {
    return this.#retries.get(this.#outcomes.keys().next().value ?? -1)
  }

  findDueRetry(nowMs: number): CallRetry | undefined {
    if (this.#retries.size === 0) return undefined
    return this.#retries.values().find(({ failure, isRunning }) => !isRunning && nowMs >= failure.retryAtMs)
  }

  /** True if a record needs its first call, and the outcomes take less memory than this. */
  canStart(maxBytes: number): boolean {
    return this.#next !== undefined && this.#bytes < maxBytes
  }

  /** True if no further outcome will arrive before the lane copies some. */
  isComplete(maxBytes: number): boolean {
    return this.#running === 0 && !this.canStart(maxBytes)
  }

  /** Since when the first remaining record has had its outcome; Infinity if it has none. */
  get readyAtMs(): number {
    return this.#readyAtMs
  }

  /** Returns the record for the next call, or undefined if the batches turn out to have none. Requires `canStart`. */
  start(windowLimit: WindowLimit): MirrorRecord | undefined {
    this.#windowLimit = windowLimit
    while (this.#next === UNREAD) this.#next = this.#records.next().value
    const record = this.#next
    if (record === undefined) return undefined
    this.#outcomes.set(record.offset, null)
    this.#running++
    this.#next = this.#records.next().value
    return record
  }

  finish(record: MirrorRecord, outcome: TransformOutcome, nowMs: number): void {
    const { offset } = record
    if (!this.#outcomes.has(offset)) return
    if (this.rules.ordered && outcome.kind === "failed" && isTemporaryFailure(outcome)) {
      const problem = { reason: outcome.error.message, ...CALL_BACKOFF }
      const failure = extendFailure(this.#retries.get(offset)?.failure ?? null, problem, nowMs)
      this.#retries.set(offset, { record, outcome, failure, isRunning: false })
      return
    }
    this.#retries.delete(offset)
    this.#outcomes.set(offset, outcome.kind === "keep" ? { ...outcome, record: leaveSlabs(outcome.record) } : outcome)
    this.#running--
    this.#bytes += sizeOf(outcome)
    // The copy stops at this record, so further outcomes would be discarded.
    if (this.rules.ordered && outcome.kind === "failed" && outcome.retriable) this.#next = undefined
    if (this.#readyAtMs === Infinity && this.#hasFirstOutcome()) this.#readyAtMs = nowMs
  }

  /** Returns null if the record has no outcome yet. Throws if it will have none, because its batch is unreadable. */
  readonly outcomeAt = (offset: number): TransformOutcome | null => {
    const outcome = this.#outcomes.get(offset)
    if (outcome === undefined && this.#decodeError !== undefined) throw this.#decodeError
    return outcome ?? null
  }

  /** Drops the outcomes of these offsets, and makes no call for them. */
  forget(ranges: RangeSet, nowMs: number): void {
    const forgotten = ranges.filter((range) => overlaps(this.#ranges, range))
    if (forgotten.length === 0) return
    this.#ranges = subtract(this.#ranges, forgotten)
    for (const [offset, outcome] of this.#outcomes) {
      if (!contains(forgotten, offset)) continue
      this.#outcomes.delete(offset)
      this.#retries.delete(offset)
      if (outcome === null) this.#running--
      else this.#bytes -= sizeOf(outcome)
      // No calls were started after this failure, so the retry has to start over.
      if (this.rules.ordered && outcome?.kind === "failed" && outcome.retriable) this.#ranges = []
    }
    if (typeof this.#next === "object" && !contains(this.#ranges, this.#next.offset)) {
      this.#next = this.#records.next().value
    }
    this.#readyAtMs = this.#hasFirstOutcome() ? Math.min(this.#readyAtMs, nowMs) : Infinity
  }

  #hasFirstOutcome(): boolean {
    return (this.#outcomes.values().next().value ?? null) !== null
  }

  /** Releases the previous window's memory, and returns the size of the next one. */
  #sizeWindow({ view }: DeliveredBatch, decompressedBytes: number): number {
    const { bytes, findSpareBytes } = this.#windowLimit
    const lacking = view.codec === "none" ? 0 : decompressedBytes / WINDOWS_PER_BATCH - bytes
    this.borrowedBytes = 0
    if (lacking > 0) this.borrowedBytes = Math.max(0, Math.min(lacking, findSpareBytes()))
    return bytes + this.borrowedBytes
  }

  *#read(batches: ReadonlyArray<DeliveredBatch>): Generator<NextRecord, undefined> {
    try {
      for (const batch of batches) {
        if (spans(this.#ranges, batch)) yield* this.#readBatch(batch)
      }
    } catch (error) {
      this.#decodeError = error
    }
  }

  /**
   * A large batch is decompressed again for each window of its records. A slot (`BatchDecoder`) would be held for all the calls, and
   * let a slow one hold up other partitions.
   */
  *#readBatch(batch: DeliveredBatch): Generator<NextRecord, undefined> {
    const last = lastOffsetOf(batch)
    let first: number | null = batch.baseOffset
    while (first !== null && overlaps(this.#ranges, { first, last })) {
      yield UNREAD
      let records: RawRecords
      try {
        records = new RawRecords(batch.view, batch.baseOffset, scratch)
        first = records.keepWindow(Math.max(first, firstOffsetOf(this)), this.#sizeWindow(batch, records.bytes.length))
      } finally {
        scratch.done()
      }
      while (records.next()) {
        if (contains(this.#ranges, records.offset)) {
          yield readRecord(records, this.rules.targetTopic, this.#delivery)
        }
      }
    }
  }
}
