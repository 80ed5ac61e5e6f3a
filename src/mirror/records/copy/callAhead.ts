/**
 * Transforms a delivery's records concurrently. The copy step still takes one outcome after another, which keeps the output in
 * order, while the calls for the following records are already in progress.
 */
import { contains, overlaps, rangeSet } from "../../../util/offsetRanges.ts"
import { decodeRecords } from "../../../kafka/wire/batch/records.ts"
import { type Delivery, lastOffsetOf } from "../sources/delivery.ts"
import type { TransformChain } from "../transforms/chain.ts"
import type { MirrorRecord, TransformOutcome } from "../transforms/transform.ts"
import type { CopyRules } from "./copyUnit.ts"

/** How many outcomes, for each concurrent call, may wait in memory for a slow earlier call. */
const OUTCOMES_PER_CALL = 8

function* readRecords({ batches, partition, ranges }: Delivery, topic: string): Generator<MirrorRecord, undefined> {
  const acquired = rangeSet(ranges)
  try {
    for (const batch of batches) {
      if (!overlaps(acquired, { first: batch.baseOffset, last: lastOffsetOf(batch) })) continue
      // The producer may have rewritten the view's base offset.
      const shift = batch.baseOffset - batch.view.baseOffset
      for (const record of decodeRecords(batch.view)) {
        const offset = record.offset + shift
        if (contains(acquired, offset)) yield { ...record, topic, partition, offset }
      }
    }
  } catch {
    // The copy step reports the unreadable batch when it gets there.
  }
}

export class CallAhead implements TransformChain {
  readonly #chain: TransformChain
  readonly #rules: CopyRules
  readonly #records: Generator<MirrorRecord, undefined>
  readonly #outcomes = new Map<number, Promise<TransformOutcome>>()
  #running = 0
  #isLate = false

  constructor(chain: TransformChain, delivery: Delivery, rules: CopyRules) {
    this.#chain = chain
    this.#rules = rules
    this.#records = readRecords(delivery, rules.targetTopic)
  }

  readonly apply: TransformChain["apply"] = (record) => {
    this.#startCalls()
    const outcome = this.#outcomes.get(record.offset)
    this.#outcomes.delete(record.offset)
    return outcome ?? this.#chain.apply(record)
  }

  /** The copy step still takes the outcomes of the calls that have started, so that none is made twice. */
  readonly isOutOfTime = (): boolean => this.#isLate && this.#outcomes.size === 0

  /** Starts no more calls, and waits for those in progress, because their records may point into the fetch buffer. */
  async finish(): Promise<void> {
    this.#records.return(undefined)
    await Promise.all(this.#outcomes.values())
  }

  #startCalls(): void {
    const { apply, concurrency = 1 } = this.#chain
    while (this.#running < concurrency && this.#outcomes.size < OUTCOMES_PER_CALL * concurrency) {
      this.#isLate ||= this.#rules.isOutOfTime?.() === true
      if (this.#isLate) return
      const record = this.#records.next().value
      if (record === undefined) return
      this.#running++
      this.#outcomes.set(record.offset, Promise.resolve(apply(record)).then(this.#onOutcome))
    }
  }

  readonly #onOutcome = (outcome: TransformOutcome): TransformOutcome => {
    this.#running--
    // The copy stops at this record, so further outcomes would be discarded.
    if (this.#rules.ordered && outcome.kind === "failed" && outcome.retriable) this.#records.return(undefined)
    this.#startCalls()
    return outcome
  }
}
