/**
 * Measures how long the target takes for each batch that passes through, and whether merging batches helps
 * (copy/smallBatches.ts). It can help with few partitions, slow replicas, or few requests in flight to a distant target,
 * because a Produce request carries one batch of each partition. If the target is slow because it is short of CPU time or
 * bandwidth, merging only costs. Write times do not tell these cases apart, so the lane tries merging and compares.
 */
import type { Outgoing } from "../../txn/producer/produceState.ts"
import type { Output } from "../copy/copyUnit.ts"

/** Assumed until a measurement shows more. It covers the CPU time that a batch costs the lane and the broker. */
export const MIN_BATCH_MS = 0.15
/** The time of a write with fewer batches is mostly the latency of one request. */
const MIN_BATCHES = 16
/** The fastest write in this much writing time counts, so that one pause or a cold broker changes nothing. */
const WINDOW_MS = 3_000
/** A lane that spends less of its time on writes is waiting for something else, such as records. */
const MIN_WRITING_FRACTION = 1 / 3
/** After a longer time between two writes the load has changed, so the lane starts to measure again. */
const MAX_IDLE_MS = 3_000
const TRIAL_MS = 1_500
/** Merging at least doubles the CPU time, and a smaller gain may be noise. */
const MIN_SPEEDUP = 1.25
/** How long the outcome of a trial holds. */
const VALID_MS = 60_000

type Written = Outgoing & Partial<Pick<Output, "ownsBuffer" | "recordCount">>

type Phase =
  | { readonly kind: "passing"; readonly sinceMs: number; records: number; writingMs: number; fastestMs: number }
  | {
    readonly kind: "trial"
    readonly sinceMs: number
    records: number
    readonly batchMs: number
    /** Records per millisecond before the trial. */
    readonly passingRate: number
  }
  | { readonly kind: "decided"; readonly batchMs: number; readonly untilMs: number }

export class SendCost {
  #phase: Phase = { kind: "decided", batchMs: MIN_BATCH_MS, untilMs: -Infinity }
  #lastWriteMs = -Infinity
  /** The shortest write so far. A much larger one takes that long too, merged or not, because of the distance. */
  #shortest = { elapsedMs: Infinity, batches: 0 }

  /** The milliseconds that merging saves for each batch. */
  batchMs(now: number): number {
    const phase = this.#phase
    return phase.kind === "trial" || (phase.kind === "decided" && now < phase.untilMs) ? phase.batchMs : MIN_BATCH_MS
  }

  /** Counts a write that ended at `now`. */
  record(batches: ReadonlyArray<Written>, elapsedMs: number, now: number): void {
    if (elapsedMs < this.#shortest.elapsedMs) this.#shortest = { elapsedMs, batches: batches.length }
    const sinceMs = now - elapsedMs
    const wasIdle = sinceMs - this.#lastWriteMs > MAX_IDLE_MS
    this.#lastWriteMs = now
    if (this.#phase.kind === "decided" ? now >= this.#phase.untilMs : wasIdle) {
      this.#phase = { kind: "passing", sinceMs, records: 0, writingMs: 0, fastestMs: Infinity }
    }
    const phase = this.#phase
    if (phase.kind === "decided") return
    phase.records += batches.reduce((sum, { recordCount = 0 }) => sum + recordCount, 0)
    const phaseMs = now - phase.sinceMs
    if (phase.kind === "trial") {
      if (phaseMs < TRIAL_MS) return
      const isFaster = phase.records / phaseMs >= MIN_SPEEDUP * phase.passingRate
      this.#phase = { kind: "decided", batchMs: isFaster ? phase.batchMs : MIN_BATCH_MS, untilMs: now + VALID_MS }
      return
    }
    const batchMs = this.#timeOneBatch(batches, elapsedMs)
    if (batchMs !== null) {
      phase.fastestMs = Math.min(phase.fastestMs, batchMs)
      phase.writingMs += elapsedMs
    }
    if (phase.writingMs < WINDOW_MS && phaseMs < WINDOW_MS / MIN_WRITING_FRACTION) return
    this.#phase = phase.writingMs >= MIN_WRITING_FRACTION * phaseMs && phase.fastestMs > MIN_BATCH_MS
      ? { kind: "trial", sinceMs: now, records: 0, batchMs: phase.fastestMs, passingRate: phase.records / phaseMs }
      : { kind: "decided", batchMs: MIN_BATCH_MS, untilMs: now }
  }

  /** Null unless the write had enough batches, and most of them passed through. */
  #timeOneBatch(batches: ReadonlyArray<Written>, elapsedMs: number): number | null {
    const passed = batches.reduce((count, { ownsBuffer }) => ownsBuffer === true ? count : count + 1, 0)
    if (passed < MIN_BATCHES || 2 * passed < batches.length) return null
    const latencyMs = 2 * this.#shortest.batches <= batches.length ? this.#shortest.elapsedMs : 0
    return (elapsedMs - latencyMs) / batches.length
  }
}
