/**
 * The binding of `offsets: equal`, for one lane. The end of the target's log is its only progress: offsets below it are done,
 * a write is a conditional append (append.ts), and there is nothing to commit. docs/reference/mirrored.md has the guarantee.
 *
 * `EqualLane` joins the lane in three places. The consumer calls `startAt`, `onForget` and `onGap` as its partitions change.
 * The pipeline calls `binding`. And `runLane` adds two background tasks: one rereads idle logs, and one pads a new target
 * partition up to the source's log start offset (padding.ts).
 */
import { Effect, Result } from "effect"
import type { StartAt } from "../../kafka/group/consumerState.ts"
import type { GapError } from "../../kafka/group/errors.ts"
import type { Binding, BoundTransaction, SourceRange } from "../../txn/binding.ts"
import { HeldBack } from "../../txn/producer/produceErrors.ts"
import type { Outgoing, ProduceOutcome } from "../../txn/producer/produceState.ts"
import { Signal } from "../../util/signal.ts"
import { BatchView } from "../../kafka/wire/batch/recordBatch.ts"
import { partitionName, partitionNameOf, type TopicPartition } from "../../kafka/wire/partitionName.ts"
import { nowMs } from "../../kafka/wire/retry.ts"
import { type Output, sourceOffset } from "../../mirror/copy/copyUnit.ts"
import { runLane } from "../../mirror/lane.ts"
import type { InterceptCopy, LaneOptions } from "../../mirror/laneContext.ts"
import type { Delivery, Source } from "../../mirror/sources/delivery.ts"
import type { FlowState } from "../../flow/status/flowState.ts"
import { type Append, type AppendOptions, failAppend, makeAppend, type OffsetBatch } from "./append.ts"
import { findObstacle, splitAtObstacle } from "./gaps.ts"
import { describePadding } from "./messages.ts"
import { FRESH_MS, type OwnedPartition, OwnedPartitions, type OwnedPartitionsOptions } from "./ownedPartitions.ts"
import { makePadder, needsPadding, type PaddingFailure } from "./padding.ts"
import type { EqualPartition } from "./targetLogs.ts"
import { NOT_LOGGED, type ProblemOwner } from "../../flow/status/problems.ts"
import { aboutFlow, makeFindings } from "../../flow/findings/finding.ts"

export interface EqualLaneOptions extends OwnedPartitionsOptions, AppendOptions {
  /** Null if the topic with this id is not mirrored. */
  readonly targetOf: (topic: string, topicId: string) => string | null
  /** The id that the last topic refresh found. Undefined if the topic is not mirrored. */
  readonly topicIdOf: (topic: string) => string | undefined
  readonly state: FlowState
  /** The name of the lane's padding task in /status. */
  readonly task: string
}

/** How often the logs of idle and blocked partitions are read. */
const WATCH_MS = 5_000
const LOG_PADDING_MS = 10_000
const PARTITIONS_PER_STEP = 8
const NOT_MIRRORED = "the source topic was deleted or recreated"

const isOutput = (batch: Outgoing): batch is Output & Required<Pick<Output, "source">> => "source" in batch

export class EqualLane {
  readonly #options: EqualLaneOptions
  readonly #owned: OwnedPartitions
  /** By partition name: the topic. Includes partitions that are not owned, because no topic refresh had seen their topic id. */
  readonly #assigned = new Map<string, string>()
  readonly #append: Append
  readonly #needsPadding = new Signal()
  /** The partitions that this lane has reported as blocked, and those that it has paused for padding. */
  readonly #blocked = new Set<string>()
  readonly #paused = new Set<string>()
  readonly #paddingFailures = new WeakMap<OwnedPartition, PaddingFailure | undefined>()
  #source: Source<unknown> | null = null

  constructor(options: EqualLaneOptions) {
    this.#options = options
    this.#owned = new OwnedPartitions(options, (at) => this.#onChange(at))
    this.#append = makeAppend(options, this.#owned)
  }

  /** Reports a partition also if it has no record to mirror, which the lane would not. */
  #report(at: OwnedPartition, reason: string | null, isRetriable = false): void {
    const { state } = this.#options
    const name = partitionNameOf(at)
    if (reason === null && !this.#blocked.delete(name)) return
    const shown = state.partition(at.topic, at.partition, at.target)
    if (reason === null) return state.unblock(shown, "equal")
    this.#blocked.add(name)
    state.block(shown, reason, { blocker: "equal" })
    if (!isRetriable) state.markNonRetriable(shown)
  }

  /** Reports the partition's problem, and keeps it paused in the consumer for as long as its target is being padded. */
  #onChange(at: OwnedPartition): Effect.Effect<void> {
    const name = partitionNameOf(at)
    if (!this.#owned.has(at)) return Effect.void
    // One failed read is routine while a leader changes.
    if (at.log === null) return Effect.sync(() => at.failedReads > 1 && this.#report(at, at.error, true))
    const failure = needsPadding(at) ? this.#paddingFailures.get(at) : undefined
    this.#report(at, at.log.problem ?? failure?.reason ?? null, failure?.isRetriable)
    if (needsPadding(at)) {
      this.#paused.add(name)
      this.#needsPadding.notify()
      return this.#source?.pause(at.topic, at.partition) ?? Effect.void
    }
    if (!this.#paused.delete(name)) return Effect.void
    if (at.log.problem === null) this.#options.log("info", `${name}: the padding is deleted, and mirroring starts`)
    return this.#source?.resume(at.topic, at.partition) ?? Effect.void
  }

  #add({ partition, topic, topicId }: Omit<EqualPartition, "target">, position: number): OwnedPartition | null {
    this.#assigned.set(partitionName(topic, partition), topic)
    const target = this.#options.targetOf(topic, topicId)
    return target === null ? null : this.#owned.add({ topic, topicId, partition, target }, position)
  }

  #find(at: Omit<EqualPartition, "target">): OwnedPartition | null {
    const known = this.#owned.byName.get(partitionNameOf(at))
    return known?.topicId === at.topicId ? known : null
  }

  /** A consumer reads a recreated topic without a new assignment, but only `startAt` can position it by the target. */
  #restartIfRecreated(): void {
    const { restart, topicIdOf } = this.#options
    for (const [name, topic] of this.#assigned) {
      const topicId = topicIdOf(topic)
      if (topicId === undefined || topicId === this.#owned.byName.get(name)?.topicId) continue
      return restart(`restarting the flow, because ${topic} was recreated on the source`)
    }
  }

  /**
   * A partition starts at the end of its target, or at a committed offset that is not past it: the leader epoch that was
   * committed with that one shows whether the source was truncated.
   */
  readonly startAt: StartAt = (starting) =>
    Effect.gen({ self: this }, function*() {
      const added = starting.map(({ at, committed, logStart }) => this.#add(at, committed ?? logStart))
      yield* this.#owned.refresh(added.filter((at) => at !== null), true)
      yield* this.#owned.compareWithSource(added.filter((at) => at !== null))
      return starting.map(({ committed, logStart }, n) => {
        const position = added[n]?.log?.problem === null ? added[n].position : null
        return committed !== null && committed >= logStart && committed <= (position ?? 0) ? null : position
      })
    })

  readonly onForget = (partitions: ReadonlyArray<TopicPartition>): void => {
    for (const name of partitions.map(partitionNameOf)) {
      const at = this.#owned.byName.get(name)
      this.#owned.byName.delete(name)
      this.#assigned.delete(name)
      this.#paused.delete(name)
      if (at !== undefined) this.#report(at, null)
    }
  }

  /** The next check of the partition's log reports the gap. */
  readonly onGap = (gap: GapError): void => {
    const at = this.#owned.byName.get(partitionNameOf(gap))
    if (at !== undefined) at.gap = gap
  }

  wrap<E>(source: Source<E>): Source<E> {
    this.#source = source
    const { poll, pollWithin } = source
    const split = Effect.map((deliveries: ReadonlyArray<Delivery>) => deliveries.flatMap(splitAtObstacle))
    return {
      ...source,
      poll: split(poll),
      ...pollWithin && { pollWithin: (maxWaitMs) => split(pollWithin(maxWaitMs)) }
    }
  }

  /** `next` holds a delivery back for its schemas, if the flow copies those. */
  readonly #interceptCopy = (next: InterceptCopy | undefined): InterceptCopy => (request) => {
    const { chain, copy, delivery } = request
    const at = this.#find(delivery)
    const problem = at?.log?.problem ?? findObstacle(delivery)?.reason ?? null
    if (at !== null && at.log !== null && problem === null && !needsPadding(at)) return next?.(request) ?? copy(chain)
    const waiting = at === null ? NOT_MIRRORED : at.error ?? "the target partition is not ready yet"
    return Effect.succeed(Result.fail({ reason: problem ?? waiting, isUnreadable: problem !== null }))
  }

  /** Splits each range at the end of the target's log. A range waits until that log has been compared with the source. */
  readonly #triage: Binding["triage"] = (ranges) =>
    Effect.gen({ self: this }, function*() {
      const done: Array<SourceRange> = []
      const ours: Array<SourceRange> = []
      const wait: Array<SourceRange> = []
      for (const range of ranges) {
        const at = this.#find(range)
        if (at?.log === null && (at.error === null || (yield* nowMs) - at.checkedAtMs > FRESH_MS)) {
          yield* this.#owned.refresh(this.#owned.filter(({ log }) => log === null))
        }
        if (at !== null && this.#owned.needsComparison(at)) yield* this.#owned.compareWithSource([at])
        if (at !== null && this.#owned.needsComparison(at)) {
          wait.push(range)
          continue
        }
        const end = at?.log?.problem === null ? at.log.end : 0
        if (range.first < end) done.push({ ...range, last: Math.min(range.last, end - 1) })
        if (range.last >= end) ours.push({ ...range, first: Math.max(range.first, end) })
        if (at !== null) at.position = Math.max(at.position, Math.min(range.last + 1, end))
      }
      return { done, wait, ours }
    })

  readonly #produce: BoundTransaction["produce"] = (outputs) => {
    const batches = new Map<OwnedPartition, Array<OffsetBatch>>()
    const parts = outputs.map((output) => {
      if (!isOutput(output)) throw new Error("offsets: equal got a batch without source offsets")
      const found = this.#owned.byName.get(partitionNameOf(output.source))
      const at = found?.topicId === output.source.topicId && found.target === output.topic ? found : undefined
      const batch = { offset: sourceOffset(output, 0), view: new BatchView(output.bytes, 0) }
      if (at !== undefined) {
        const list = batches.get(at) ?? []
        list.push(batch)
        batches.set(at, list)
      }
      return { at, output, ...batch }
    })
    return Effect.map(
      this.#append(batches),
      (results) =>
        parts.map(({ at, offset, output: { partition, topic }, view }): ProduceOutcome => {
          const { end, failure } = (at && results.get(at)) ??
            { end: 0, failure: failAppend({ target: topic, partition }, NOT_MIRRORED) }
          if (offset + view.recordCount <= end) return { ok: true, baseOffset: offset, logAppendTimeMs: -1 }
          // A rejection concerns only the batch at the end of the log.
          const isHeld = failure === null || (failure._tag === "RecordRefused" && offset > end)
          return { ok: false, error: isHeld ? new HeldBack({ topic, partition, written: "no" }) : failure }
        })
    )
  }

  readonly binding: Binding = {
    kind: "plain",
    name: "equal-offsets",
    guarantee: "exactly-once",
    start: Effect.void,
    triage: this.#triage,
    begin: Effect.succeed({
      produce: this.#produce,
      stage: () => Effect.void,
      commit: Effect.succeed({ kind: "committed" }),
      abort: Effect.succeed({ kind: "aborted", reason: "abandoned by the lane" })
    })
  }

  get #watch(): Effect.Effect<never> {
    const check = (now: number) => {
      this.#restartIfRecreated()
      return this.#owned.refresh(this.#owned.filter(({ checkedAtMs }) => now - checkedAtMs >= WATCH_MS))
    }
    // The comparison has its own loop, because the target must be watched while the source is down.
    const compare = Effect.suspend(() =>
      this.#owned.compareWithSource(this.#owned.filter((at) => this.#owned.needsComparison(at)))
    )
    const repeat = (work: Effect.Effect<void>) => Effect.forever(Effect.delay(work, WATCH_MS / 2))
    return Effect.raceFirst(repeat(Effect.flatMap(nowMs, check)), repeat(compare))
  }

  get #pad(): Effect.Effect<never> {
    const { log, state, task } = this.#options
    // The progress is logged below.
    const owner: ProblemOwner = { name: task, isTask: true, chooseLevel: NOT_LOGGED }
    const step = makePadder(this.#options, this.#owned, this.#append)
    let loggedAtMs = -Infinity
    let round = 0
    return Effect.forever(Effect.gen({ self: this }, function*() {
      const changed = this.#needsPadding.next
      const all = this.#owned.filter(needsPadding)
      const reasons = all.flatMap((at) => at.log === null ? [] : [describePadding(at, at.log)])
      state.problems.report(owner, makeFindings("padding-pending", aboutFlow(state.name), reasons))
      if (all.length === 0) return yield* changed
      // Round-robin, so that partitions that fail do not hold up the others.
      const first = round++ % Math.ceil(all.length / PARTITIONS_PER_STEP) * PARTITIONS_PER_STEP
      const partitions = all.slice(first, first + PARTITIONS_PER_STEP)
      const now = yield* nowMs
      if (now - loggedAtMs >= LOG_PADDING_MS) {
        loggedAtMs = now
        for (const reason of reasons.slice(first, first + PARTITIONS_PER_STEP)) log("info", reason)
      }
      const failures = yield* step(partitions)
      for (const at of partitions) this.#paddingFailures.set(at, failures.get(at))
      yield* Effect.forEach(partitions, (at) => this.#onChange(at))
      if (all.every((at) => this.#paddingFailures.get(at) !== undefined)) yield* Effect.sleep(FRESH_MS)
    }))
  }

  /** Runs the lane. Alongside it, pads new partitions and checks idle ones for other writers. */
  readonly runLane = <E>(options: LaneOptions<E>) =>
    Effect.raceFirst(
      runLane({ ...options, skips: null, interceptCopy: this.#interceptCopy(options.interceptCopy) }),
      Effect.raceFirst(this.#watch, this.#pad)
    ).pipe(Effect.ensuring(Effect.sync(() => this.onForget([...this.#owned.byName.values()]))))
}
