/**
 * Calls a user's transform while a delivery is copied, as built-in transforms are called. That needs no second decompression and
 * no stored outcomes, but the lane waits for it. So it is only for calls that are quick, and that wait for no timer or I/O.
 * The first other call is handed over to the scheduler (callScheduler.ts), with the rest of its delivery. That call
 * outlives the decompressed batch, which is safe because only a user's code waits, and it has a copy of the record.
 */
import type { Clock } from "effect"
import { setImmediate as nextIteration } from "node:timers/promises"
import { monotonicMs } from "../kafka/wire/retry.ts"
import { type CallRate, QUICK_CALL_MS, ROUND_MS, SLICE_MS } from "./callRate.ts"
import { copyDelivery } from "./copy/copy.ts"
import type { CopiedDelivery, CopyRules } from "./copy/copyUnit.ts"
import { type CallRules, isTemporaryFailure } from "./deliveryCalls.ts"
import type { Delivery } from "./sources/delivery.ts"
import type { TransformChain } from "./transforms/chain.ts"
import type { MirrorRecord, TransformOutcome } from "./transforms/transform.ts"

/** What a round's calls may take in addition to `QUICK_CALL_MS` each. Compilation and garbage collection make some slow. */
const SLACK_MS = 30

export interface StartedCall {
  readonly result: TransformOutcome | Promise<TransformOutcome>
  readonly startMs: number
}

/** Why the scheduler has to continue at the record where the copy has stopped. */
type Handover = StartedCall | "slow"

interface InlineCopy {
  readonly copied: CopiedDelivery
  readonly handover: Handover | null
}

/** Null stops the copy at the record. */
type InlineOutcome = TransformOutcome | null

export class InlineCalls {
  readonly #clock: Clock.Clock
  readonly #rate: CallRate
  /** The calls of the lane's current round, and their time. */
  #calls = 0
  #spentMs = 0
  #sliceEndMs = SLICE_MS
  #handover: Handover | null = null
  /** Ends the wait for the current call's promise. */
  #abandon: (() => void) | null = null
  #isIterationWatched = false

  constructor(clock: Clock.Clock, rate: CallRate) {
    this.#clock = clock
    this.#rate = rate
  }

  /** True if the lane should commit before it copies more. */
  get isRoundOver(): boolean {
    return this.#spentMs >= ROUND_MS
  }

  beginRound(): void {
    this.#calls = this.#spentMs = 0
    this.#sliceEndMs = SLICE_MS
  }

  endRound(): void {
    this.#spentMs = Infinity
  }

  /** The copy stops at the record of the handover, if there is one, and otherwise when the round is over. */
  async copy(delivery: Delivery, rules: CopyRules & CallRules): Promise<InlineCopy> {
    this.#handover = null
    const copied = await copyDelivery(delivery, { ...rules, call: (record) => this.#call(rules.chain, record) })
    return { copied, handover: this.#handover }
  }

  #call(chain: TransformChain, record: MirrorRecord): InlineOutcome | Promise<InlineOutcome> {
    if (this.#spentMs > SLACK_MS + this.#calls * QUICK_CALL_MS) return this.#handOver("slow")
    if (this.isRoundOver) return null
    if (this.#spentMs >= this.#sliceEndMs) {
      this.#sliceEndMs = this.#spentMs + SLICE_MS
      return nextIteration().then(() => this.#call(chain, record))
    }
    const startMs = monotonicMs(this.#clock)
    const result = chain.apply(record)
    return result instanceof Promise ? this.#awaitBriefly(result, startMs) : this.#finish(result, startMs)
  }

  #handOver(handover: Handover): null {
    this.#handover = handover
    return null
  }

  #finish(result: TransformOutcome, startMs: number): InlineOutcome {
    if (isTemporaryFailure(result)) return this.#handOver({ result, startMs })
    const tookMs = monotonicMs(this.#clock) - startMs
    this.#calls++
    this.#spentMs += tookMs
    this.#rate.addExclusive(tookMs, false)
    return result
  }

  /** Waits until the event loop's next iteration. A function that is only declared async, or has a cached result, is done by then. */
  #awaitBriefly(result: Promise<TransformOutcome>, startMs: number): Promise<InlineOutcome> {
    if (!this.#isIterationWatched) {
      this.#isIterationWatched = true
      setImmediate(() => {
        this.#isIterationWatched = false
        this.#abandon?.()
      })
    }
    return new Promise((resolve) => {
      const abandon = this.#abandon = () => {
        this.#abandon = null
        resolve(this.#handOver({ result, startMs }))
      }
      void result.then((outcome) => {
        if (this.#abandon !== abandon) return
        this.#abandon = null
        resolve(this.#finish(outcome, startMs))
      })
    })
  }
}
