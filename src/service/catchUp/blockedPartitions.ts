/**
 * Decides when `--until-caught-up` abandons a blocked partition. A normal run waits indefinitely for a missing target
 * topic, a rejected or failed record, a replay or a source topic that has disappeared, but a job must end.
 */
import { Effect } from "effect"
import type { WireError } from "../../kafka/wire/errors.ts"
import { partitionName, topicIn } from "../../kafka/wire/partitionName.ts"
import { nowMs } from "../../kafka/wire/retry.ts"
import type { FlowState, PartitionState } from "../../flow/status/flowState.ts"
import { TRUNCATIONS } from "../../integrity/truncation/reports.ts"
import { ABANDON_AFTER_MS } from "../../flow/patience.ts"
import { describeFinding, type Finding, nameSubject } from "../../flow/findings/finding.ts"

/** Returns null if the target topic exists, otherwise why it could not be created. */
export type EnsureOutput = (
  topic: string,
  sourceTopic: string,
  partition: number
) => Effect.Effect<string | null, WireError>

interface Refusal {
  readonly reason: string
  readonly sinceMs: number
}

/** Passed to `#isStalled` for a partition that is not being mirrored. No real record count equals it. */
const NO_COUNT = -1

/** No retry ends a transform's failure, so the job waits only for the partition's other records. */
const FAILED_RECORD_MS = 2_000

export class BlockedPartitions {
  readonly #state: FlowState
  #leftOut: (topic: string) => string | null
  readonly #whyStopped: (topic: string) => string | null
  #whyStuck: (name: string) => string | null = () => null
  #describeGap: (name: string) => string | null = () => null
  #isLaneHeldUp = false
  /** Keyed by source partition, then by target topic: a transform may route one partition to several. */
  readonly #refusals = new Map<string, Map<string, Refusal>>()
  /** Each partition's count of mirrored records, and the time when it last changed. */
  readonly #lastProgress = new Map<string, { readonly mirrored: number; readonly sinceMs: number }>()
  /** By partition name, as of one poll. A restore can affect thousands of partitions. */
  #truncations = { atMs: NaN, problems: new Map<string | null, Finding>() }

  /** `leftOut` returns why a source topic is not being mirrored, or null if it is. `whyStopped`: why a command has stopped it. */
  constructor(
    state: FlowState,
    leftOut: (topic: string) => string | null,
    whyStopped: (topic: string) => string | null = () => null
  ) {
    this.#whyStopped = whyStopped
    this.#state = state
    this.#leftOut = leftOut
  }

  /** Adds another source of reasons why a topic is not being mirrored. */
  watchTopics(whyNot: (topic: string) => string | null): void {
    const others = this.#leftOut
    this.#leftOut = (topic) => others(topic) ?? whyNot(topic)
  }

  /** `whyStuck` returns why the source will not deliver a partition, or null. */
  watchSource(whyStuck: (name: string) => string | null): void {
    this.#whyStuck = whyStuck
  }

  /** `describeGap` returns the source gap that blocks a partition, or null. */
  watchGaps(describeGap: (name: string) => string | null): void {
    this.#describeGap = describeGap
  }

  /** In implicit mode, a lane cannot poll while it has a blocked record, so its other partitions wait too. */
  expectHeldUpLanes(): void {
    this.#isLaneHeldUp = true
  }

  #findHoldUp(at: PartitionState, name: string, atMs: number): string | null {
    if (!this.#isLaneHeldUp || !this.#isStalled(at.mirrored, name, atMs)) return null
    if (!this.#state.blocks.some((one) => this.#state.isRejection(one))) return null
    return `${name} is not mirrored to its end: with share.acknowledgement.mode: implicit, a blocked partition holds up the others`
  }

  #recordRefusal(name: string, topic: string, reason: string, atMs: number): void {
    const known = this.#refusals.get(name) ?? new Map<string, Refusal>()
    this.#refusals.set(name, known.set(topic, { reason, sinceMs: known.get(topic)?.sinceMs ?? atMs }))
  }

  /** Wraps `ensure` to remember which target topics could not be created. */
  watching(ensure: EnsureOutput): EnsureOutput {
    return (topic, sourceTopic, partition) =>
      Effect.tap(ensure(topic, sourceTopic, partition), (reason) => {
        const name = partitionName(sourceTopic, partition)
        return reason === null
          ? Effect.sync(() => void this.#refusals.get(name)?.delete(topic))
          : Effect.map(nowMs, (now) => this.#recordRefusal(name, topic, reason, now))
      })
  }

  /** Whether the partition's count of mirrored records has not changed for `forMs`. The caller must poll this. */
  #isStalled(mirrored: number, name: string, atMs: number, forMs = ABANDON_AFTER_MS): boolean {
    const known = this.#lastProgress.get(name)
    if (known?.mirrored === mirrored) return atMs - known.sinceMs >= forMs
    this.#lastProgress.set(name, { mirrored, sinceMs: atMs })
    return false
  }

  /** A truncation that waits for the operator. One without a remedy is about to restart the flow for its replay. */
  #findTruncation(name: string, atMs: number): Finding | undefined {
    if (this.#truncations.atMs !== atMs) {
      const waiting = this.#state.problems.listOf(TRUNCATIONS).filter(({ remedies }) => remedies.length > 0)
      this.#truncations = { atMs, problems: new Map(waiting.map((problem) => [nameSubject(problem), problem])) }
    }
    return this.#truncations.problems.get(name)
  }

  /**
   * Returns why the partition is abandoned, or null to keep waiting. It is abandoned after 30 seconds in which its topic
   * was not mirrored, its target topic was missing, its truncated log waited for the operator, or the target rejected a record
   * and accepted no other. A paused or promoted one is abandoned at once, as is one that has a source gap, or that the share
   * group cannot deliver. One that a transform's failure blocks is abandoned once it mirrors no other record.
   */
  abandonReason(name: string, atMs: number): string | null {
    const gap = this.#describeGap(name)
    if (gap !== null) return gap
    const stopped = this.#whyStopped(topicIn(name)) ?? this.#whyStuck(name)
    if (stopped !== null) return `${name} is not mirrored to its end: ${stopped}`
    const leftOut = this.#leftOut(topicIn(name))
    if (leftOut !== null) {
      return this.#isStalled(NO_COUNT, name, atMs) ? `${name} is not mirrored to its end: ${leftOut}` : null
    }
    const truncation = this.#findTruncation(name, atMs)
    if (truncation !== undefined) return this.#isStalled(NO_COUNT, name, atMs) ? describeFinding(truncation) : null
    if (this.#lastProgress.get(name)?.mirrored === NO_COUNT) this.#lastProgress.delete(name)
    const at = this.#state.partitions.get(name)
    if (at === undefined) return null
    const block = this.#state.findBlock(at)
    if (block === undefined) return this.#findHoldUp(at, name, atMs)
    const hasFailed = this.#state.failedRecords.has(at)
    const forMs = hasFailed ? FAILED_RECORD_MS : ABANDON_AFTER_MS
    if ((hasFailed || this.#state.isNonRetriable(at)) && this.#isStalled(at.mirrored, name, atMs, forMs)) {
      return `${name} is not mirrored to its end: ${describeFinding(block)}`
    }
    for (const [topic, { reason, sinceMs }] of this.#refusals.get(name) ?? []) {
      if (atMs - sinceMs < ABANDON_AFTER_MS) continue
      return `${name} is not mirrored to its end: the target has no topic ${topic}: ${reason}`
    }
    return null
  }
}
