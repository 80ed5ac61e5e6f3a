/**
 * The sequence numbers of one partition. Decides which batch is sent next, with which producer epoch and sequence, and how
 * each response affects later batches. A slot is a pending batch; a hole is the sequence range of an abandoned one. No I/O.
 *
 * Invariants
 * 1. Assigned sequences are contiguous in slot order, and the next new sequence follows them.
 * 2. A slot keeps its sequence, producer id and epoch until it completes or all slots are renumbered. So the broker sees a
 *    retry either as a duplicate or as the next batch.
 * 3. Slots are renumbered only when nothing is in flight, and with a higher epoch or a new producer id. So the broker rejects
 *    delayed requests with old sequences once the first new batch is in the log.
 * 4. An abandoned batch leaves a hole. Batches before the hole may be in the log, so they complete with their old sequences
 *    before the renumbering. If the broker has rejected every batch from the hole on, none can arrive late, and their
 *    sequences are reused without an epoch bump (which is impossible inside a transaction).
 * 5. After a failure only the first slot is sent, until the broker has acknowledged it. So a broker that lost the producer's
 *    state cannot accept a later batch before an earlier one.
 * 6. At most five batches have a sequence, counted from the first incomplete one and including completed ones after it. The
 *    broker remembers five batches, and would reject the retry of an older one as out of order. That only aborts a
 *    transaction, so a transactional producer has this limit only after it has lost a response.
 * 7. Only one batch is in flight until the broker has acknowledged one with this producer id and epoch. A broker without
 *    producer state accepts any first sequence (ProducerAppendInfo.checkSequence). If a second batch overtook a lost first
 *    one, the first would be out of order permanently.
 *
 * A sequence counts offsets (lastOffsetDelta + 1 per batch) and wraps from 2^31 - 1 to 0.
 */
import type { ProducerId } from "../../kafka/wire/protocol/bytes.ts"

/** Kafka's limits: a broker remembers the last five batches of a producer in a partition, to recognise duplicates. */
export const MAX_IN_FLIGHT_PER_PARTITION = 5
export const MAX_PRODUCER_EPOCH = 0x7fff
/** For how many batches invariant 6 applies after a lost response: a whole transaction, so that a failing link cannot abort every one. */
const LIMITED_BATCHES = 1_024
const MAX_SEQUENCE = 0x7fff_ffff

export interface ProducerIdentity {
  readonly producerId: ProducerId
  /** 0 to 32767. */
  readonly epoch: number
}

/** The sequence that follows `count` records from `sequence`; wraps as Kafka's DefaultRecordBatch does. */
export const addSequence = (sequence: number, count: number): number =>
  sequence > MAX_SEQUENCE - count ? count - (MAX_SEQUENCE - sequence) - 1 : sequence + count

/** A batch that has not completed yet. Only PartitionSequences changes it. */
export interface SequencedBatch<T> {
  readonly item: T
  /** Offsets the batch spans: at least 1. */
  readonly count: number
  state: "waiting" | "inFlight" | "retry"
  /** -1 until a sequence is assigned. */
  sequence: number
  /** The batch's position among all batches sent to the partition. */
  ordinal: number
  /** No earlier batch was pending when this one was last sent, so none can explain an out-of-order error. */
  sentFirst: boolean
  /** The request in flight is the first retry after a failure. */
  resent: boolean
  /** An attempt may have been appended without being acknowledged. */
  maybeWritten: boolean
}

/** The partition's next action. */
export type Step<T> =
  | {
    readonly kind: "send"
    readonly slot: SequencedBatch<T>
    readonly identity: ProducerIdentity
    readonly sequence: number
  }
  /** Something is in flight, or nothing is queued. */
  | { readonly kind: "wait" }
  /** A producer id is needed first (none yet, or its epochs are used up). */
  | { readonly kind: "identity" }
  /**
   * An abandoned batch left a sequence gap, and a transactional producer cannot bump its epoch. The transaction must be
   * aborted.
   */
  | { readonly kind: "broken" }

export class PartitionSequences<T> {
  readonly #slots: Array<SequencedBatch<T>> = []
  readonly #mayRestart: boolean
  #identity: ProducerIdentity | null = null
  #next = 0
  #sentBatches = 0
  /** Invariant 6 applies until this many batches have been sent. */
  #limitedUntil = 0
  #confirmed = false
  /** The number of pending batches before the first gap in the sequence numbers. Null if there is no gap. */
  #hole: number | null = null
  /** The first missing sequence, if no batch from it on can be in the log or in flight. Null otherwise. */
  #reusableFrom: number | null = null

  constructor(options: { readonly mayRestart: boolean }) {
    this.#mayRestart = options.mayRestart
  }

  get identity(): ProducerIdentity | null {
    return this.#identity
  }
  /** True if the broker has the producer's state, or accepts only 0 as the first sequence (invariant 7). */
  get isConfirmed(): boolean {
    return this.#confirmed
  }
  get slots(): ReadonlyArray<SequencedBatch<T>> {
    return this.#slots
  }
  get inFlight(): number {
    let count = 0
    for (const slot of this.#slots) if (slot.state === "inFlight") count++
    return count
  }
  /** True if a sequence is missing, so later batches need a new epoch or producer id. */
  get hasHole(): boolean {
    return this.#hole !== null && !this.#canReuseSequences
  }
  /** True if the broker rejected every batch from the sequence gap on, so their sequences can be reused in the same epoch. */
  get #canReuseSequences(): boolean {
    return !this.#mayRestart && this.#hole === 0 && this.#reusableFrom !== null &&
      this.#slots.every((slot) => slot.sequence === -1 || (slot.state !== "inFlight" && !slot.maybeWritten))
  }

  /**
   * Switches to another producer id or epoch and restarts the sequences at 0. Nothing may be in flight.
   *
   * `zeroFirst`: the broker accepts only 0 as the first sequence, so batches can be pipelined from the start (invariant 7 is
   * not needed). That holds under transaction version 2, and if the broker has the state of an earlier epoch.
   */
  assign(identity: ProducerIdentity, options: { readonly zeroFirst?: boolean } = {}): void {
    if (this.inFlight > 0) throw new Error("the producer id or epoch was changed while batches were in flight")
    this.#identity = identity
    this.#renumber()
    this.#confirmed = options.zeroFirst ?? false
  }

  enqueue(item: T, count: number): SequencedBatch<T> {
    const slot: SequencedBatch<T> = {
      item,
      count,
      state: "waiting",
      sequence: -1,
      ordinal: -1,
      sentFirst: false,
      resent: false,
      maybeWritten: false
    }
    this.#slots.push(slot)
    return slot
  }

  /** Returns the next action. After "send", call `sent` before calling this again. */
  step(): Step<T> {
    const first = this.#slots[0]
    if (first === undefined) return { kind: "wait" }
    if (this.#identity === null) return { kind: "identity" }
    const inFlight = this.inFlight
    if (this.#hole === 0) {
      if (inFlight > 0) return { kind: "wait" }
      if (this.#canReuseSequences) this.#reuseSequences()
      else if (!this.#mayRestart) return { kind: "broken" }
      else if (this.#identity.epoch >= MAX_PRODUCER_EPOCH) return { kind: "identity" }
      else {
        this.#identity = { producerId: this.#identity.producerId, epoch: this.#identity.epoch + 1 }
        this.#renumber()
      }
    }
    const slot = this.#candidate(first, inFlight)
    if (slot === null) return { kind: "wait" }
    return { kind: "send", slot, identity: this.#identity, sequence: slot.sequence === -1 ? this.#next : slot.sequence }
  }

  #candidate(first: SequencedBatch<T>, inFlight: number): SequencedBatch<T> | null {
    // Batches before a sequence gap may already be in the log, so they are retried one by one with their old sequences.
    const retrying = this.#slots.some((slot) => slot.state === "retry" || (slot.state === "inFlight" && slot.resent))
    if (this.#hole !== null || retrying) return first.state === "inFlight" ? null : first
    const next = this.#slots.find((slot) => slot.state === "waiting") ?? null
    const isLimited = next?.sequence === -1 && (this.#mayRestart || this.#sentBatches < this.#limitedUntil)
    const isFull = isLimited && this.#sentBatches - first.ordinal >= MAX_IN_FLIGHT_PER_PARTITION
    return inFlight > 0 && (!this.#confirmed || isFull) ? null : next
  }

  sent(slot: SequencedBatch<T>): void {
    slot.resent = slot.state === "retry"
    if (slot.sequence === -1) {
      slot.ordinal = this.#sentBatches++
      slot.sequence = this.#next
      this.#next = addSequence(this.#next, slot.count)
    }
    slot.state = "inFlight"
    slot.sentFirst = slot === this.#slots[0]
  }

  /** The broker has appended the batch, in this attempt or an earlier one. */
  written(slot: SequencedBatch<T>): void {
    // The broker accepted a batch after the sequence gap, so the missing sequence cannot be reused.
    if (this.#hole !== null && this.#slots.indexOf(slot) >= this.#hole) this.#reusableFrom = null
    this.#remove(slot)
    this.#confirmed = true
    // The broker has the producer's state again, so the other retries need not take a round trip each.
    if (slot.resent && this.#hole === null && this.inFlight === 0) {
      for (const next of this.#slots) next.state = "waiting"
    }
  }

  /** Send the same bytes with the same sequence again. */
  retry(slot: SequencedBatch<T>, options: { readonly maybeWritten: boolean }): void {
    slot.state = "retry"
    slot.maybeWritten ||= options.maybeWritten
    if (options.maybeWritten) this.#limitedUntil = this.#sentBatches + LIMITED_BATCHES
  }

  /**
   * Handles OUT_OF_ORDER_SEQUENCE_NUMBER. If an earlier batch was pending, that explains it, and this batch is retried. If
   * not, the broker has lost the producer's state (unclean leader election, recreated topic), and all pending batches are
   * renumbered.
   */
  outOfOrder(slot: SequencedBatch<T>): void {
    slot.state = "retry"
    if (!slot.sentFirst) return
    this.#hole = 0
    this.#reusableFrom = null
  }

  /** The broker has a higher epoch for this producer id, or no longer knows the id. A new producer id is needed. */
  identityLost(slot: SequencedBatch<T>): void {
    slot.state = "retry"
    this.#hole = 0
    this.#reusableFrom = null
    if (this.#identity !== null) this.#identity = { producerId: this.#identity.producerId, epoch: MAX_PRODUCER_EPOCH }
  }

  /**
   * Abandons a batch that was rejected, interrupted, timed out or held back. This leaves a sequence gap, unless the batch had
   * the last assigned sequence and is certainly not in the log.
   */
  drop(slot: SequencedBatch<T>): void {
    const maybeWritten = slot.maybeWritten || slot.state === "inFlight"
    const at = this.#remove(slot)
    if (slot.sequence === -1) return
    const last = this.#slots[at] === undefined || this.#slots[at].sequence === -1
    if (last && !maybeWritten) this.#next = slot.sequence
    else {
      if (maybeWritten) this.#reusableFrom = null
      else if (this.#hole === null || (this.#reusableFrom !== null && at < this.#hole)) {
        this.#reusableFrom = slot.sequence
      }
      this.#hole = Math.min(this.#hole ?? at, at)
    }
  }

  /** Like `drop`, for a batch that the broker has just rejected, and that is therefore no longer in flight. */
  markRejected(slot: SequencedBatch<T>): void {
    slot.state = "retry"
    this.drop(slot)
  }

  #remove(slot: SequencedBatch<T>): number {
    const at = this.#slots.indexOf(slot)
    if (at < 0) throw new Error("a batch was completed twice")
    this.#slots.splice(at, 1)
    if (this.#hole !== null && at < this.#hole) this.#hole--
    return at
  }

  #reuseSequences(): void {
    this.#next = this.#reusableFrom ?? 0
    this.#hole = null
    this.#reusableFrom = null
    for (const slot of this.#slots) {
      slot.state = "waiting"
      slot.sequence = -1
    }
  }

  #renumber(): void {
    this.#next = 0
    this.#confirmed = false
    this.#hole = null
    this.#reusableFrom = null
    for (const slot of this.#slots) {
      slot.state = "waiting"
      slot.sequence = -1
    }
  }
}
