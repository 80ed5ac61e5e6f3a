/**
 * One transaction under the ledger: its output batches and the entries that cover them (R4 to R8 in docs/design/ledger.md).
 *
 * Invariants
 * 1. A transaction's entries form one batch, unless they are extremely large (R4). They therefore have
 *    a single position in the log, and waiting for earlier entries cannot deadlock.
 * 2. The commit is requested only after everything before the transaction's own entry has been read, and no overlapping entry
 *    there is committed or undecided (R5).
 */
import { Effect } from "effect"
import { format, rangeSet, size } from "../../util/offsetRanges.ts"
import {
  BindingStopped,
  type PipelinedTransaction,
  type Outcome,
  type OutputOffset,
  findFatalRejection,
  type SourceRange
} from "../binding.ts"
import { HeldBack, isMissing } from "../producer/produceErrors.ts"
import type { Outgoing, ProduceOutcome } from "../producer/produceState.ts"
import type { TransactionalProducer } from "../producer/transactionalProducer.ts"
import { entryRanges, type LedgerBatch, ledgerBatches } from "./batches.ts"
import type { TrackedTransaction, MarkerCheck } from "./markerCheck.ts"
import { type DoneEntry, inGeneration, slotKey, type Target } from "./entry.ts"
import { LEDGER_PARTITION } from "./log.ts"
import type { LedgerReader } from "./reader.ts"
import { checkClaims, type Claim, claimsOf, type TransactionIdentity } from "./rules.ts"
import type { UndecidedEntry } from "./ledgerState.ts"
import type { SharedLedger } from "./sharedLedger.ts"
import { partitionNameOf, partitionName } from "../../kafka/wire/partitionName.ts"

/** The parts of a lane that a transaction uses. */
export interface TransactionLane {
  readonly producer: TransactionalProducer
  readonly ledger: SharedLedger
  readonly markerCheck: MarkerCheck
  /** Fences producers whose entries have blocked the lane for too long. Returns the milliseconds until the next check. */
  readonly fenceIfStalled: (entries: ReadonlyArray<UndecidedEntry>) => Effect.Effect<number>
  /** Reports the outcome, from which the lane decides whether it needs recovery (R8). */
  readonly ended: (outcome: Outcome) => Outcome
}

const ledgerTruncated = (name: string, entryOffset: number, next: number): BindingStopped =>
  new BindingStopped({
    binding: "ledger",
    what:
      `${name} appended an entry at offset ${entryOffset}, but had already been read up to ${next}: the topic was recreated or truncated, so it no longer shows which records are mirrored`,
    isPermanent: true
  })
const offsetMapProblem = ({ message }: Error): string => `its offset-map record could not be written: ${message}`

/** Stops the binding if a ledger entry or an offset-map record was rejected with an error that a retry would repeat. */
const failIfRejectedPermanently = (
  entries: ReadonlyArray<ProduceOutcome>,
  offsetMapBatches: ReadonlyArray<ProduceOutcome>
): Effect.Effect<void, BindingStopped> => {
  // A missing ledger topic is ignored here, because the ledger's readers report it.
  const relevant = entries.filter((outcome) => outcome.ok || !isMissing(outcome.error))
  const stopped = findFatalRejection("ledger", [...relevant, ...offsetMapBatches])
  return stopped === null ? Effect.void : Effect.fail(stopped)
}

const hasOverlap = (ranges: ReadonlyArray<SourceRange>): boolean =>
  Map.groupBy(ranges, (at) => `${at.topicId}/${partitionNameOf(at)}`).values().some((of) =>
    size(rangeSet(of)) < size(of)
  )

/** Encoded entries. `next` is the reader's position before they were sent. */
interface PreparedEntries {
  readonly claims: ReadonlyArray<Claim>
  readonly batches: ReadonlyArray<LedgerBatch<DoneEntry>>
  readonly next: number
}

/** Ledger entries that were sent in the same Produce request as the transaction's last mirrored batches. */
interface EarlyEntries {
  readonly entries: PreparedEntries
  readonly outcomes: ReadonlyArray<ProduceOutcome>
  /** The number of source ranges that they cover. */
  readonly ranges: number
}

/** The ledger offset of a written batch of entries, and the source offsets that they cover. */
interface WrittenEntries {
  readonly entryOffset: number
  readonly claims: ReadonlyArray<Claim>
}

export class LedgerTransaction {
  readonly #lane: TransactionLane
  readonly #own: TransactionIdentity
  readonly #version: 1 | 2
  readonly #reader: LedgerReader
  /** The reader's generation when the transaction began. */
  readonly #generation: number
  readonly #ranges: Array<SourceRange> = []
  readonly #outputs: Array<OutputOffset> = []
  /** Offset-map batches, which are sent with the first entry. */
  #offsetMapBatches: ReadonlyArray<Outgoing> = []
  readonly #tracked: TrackedTransaction
  readonly #addedChecks: Array<Effect.Effect<string | null>> = []
  #produced = false
  /** Set if the entries were sent with the last outputs. */
  #early: EarlyEntries | null = null
  /** Why the transaction must be aborted, or null. */
  #abortReason: string | null = null

  constructor(lane: TransactionLane, tracked: TrackedTransaction) {
    this.#lane = lane
    this.#tracked = tracked
    this.#own = tracked.own
    this.#version = tracked.version
    this.#reader = lane.ledger.reader
    this.#generation = this.#reader.generation()
  }

  get bound(): PipelinedTransaction {
    return {
      produce: (batches) => this.#produce(batches),
      stage: (ranges, outputs, offsetMapBatches = []) =>
        Effect.sync(() => {
          this.#stage(ranges, offsetMapBatches)
          for (const output of outputs) this.#outputs.push(output)
        }),
      finish: (batches, ranges) => Effect.suspend(() => this.#finish(batches, ranges)),
      addCheck: (check) => void this.#addedChecks.push(check),
      commit: Effect.gen(() => this.#commit()),
      abort: Effect.suspend(() => this.#abort("abort requested"))
    }
  }

  #stage(ranges: ReadonlyArray<SourceRange>, offsetMapBatches: ReadonlyArray<Outgoing>): void {
    // The conflict check (R5) compares only with other transactions, so it would miss a duplicate within this one.
    if (ranges.length > 0 && hasOverlap([...this.#ranges, ...ranges])) {
      this.#abortReason ??= "it holds the same source offsets twice"
    }
    // A compacted topic has two ranges for each record, which can be more than a call takes as arguments.
    for (const range of ranges) this.#ranges.push(range)
    this.#offsetMapBatches = [...this.#offsetMapBatches, ...offsetMapBatches]
  }

  /** Sends the ledger entries together with the last mirrored batches, to save a round trip (R4). */
  #finish(
    batches: ReadonlyArray<Outgoing>,
    ranges: ReadonlyArray<SourceRange>
  ): ReturnType<PipelinedTransaction["produce"]> {
    this.#stage(ranges, [])
    const entries = this.#prepare()
    const more = entries === null ? [] : this.#entryBatches(entries)
    return Effect.flatMap(this.#produce([...batches, ...more]), (outcomes) => {
      const written = outcomes.slice(batches.length)
      if (entries !== null) this.#early = { entries, outcomes: written, ranges: this.#ranges.length }
      // The entries cover every batch, so one failed batch must abort the transaction.
      const failed = outcomes.find((outcome) => !outcome.ok)
      if (failed?.ok === false) this.#abortReason ??= failed.error.message
      return Effect.as(failIfRejectedPermanently(written, []), outcomes.slice(0, batches.length))
    })
  }

  /** Sends nothing once the transaction must be aborted. The lane keeps its batches, and `commit` returns "aborted". */
  #produce(batches: ReadonlyArray<Outgoing>): ReturnType<PipelinedTransaction["produce"]> {
    const heldBack = (): ReadonlyArray<ProduceOutcome> =>
      batches.map(({ partition, topic }) => ({
        ok: false,
        error: new HeldBack({ topic, partition, written: "unknown" })
      }))
    return Effect.suspend(() => {
      if (this.#abortReason !== null) return Effect.succeed(heldBack())
      this.#produced = true
      const requireAbort = (error: Error) =>
        Effect.sync(() => {
          this.#abortReason = error.message
          return heldBack()
        })
      return Effect.andThen(this.#lane.markerCheck.admit(batches), this.#lane.producer.produce(batches)).pipe(
        Effect.tap((outcomes) => Effect.sync(() => this.#recordOffsets(batches, outcomes))),
        Effect.catchTags({ TransactionMustAbort: requireAbort, ProducerFenced: requireAbort })
      )
    })
  }

  #recordOffsets(batches: ReadonlyArray<Outgoing>, outcomes: ReadonlyArray<ProduceOutcome>): void {
    outcomes.forEach((outcome, n) => {
      const at = batches[n]
      if (outcome.ok && at !== undefined) this.#lane.markerCheck.recordWrite(at, outcome.baseOffset)
    })
  }

  #abort(reason: string): Effect.Effect<Outcome> {
    return Effect.map(
      this.#lane.producer.abort,
      (outcome) => this.#ended(outcome.kind === "aborted" ? { ...outcome, reason } : outcome)
    )
  }

  #ended(outcome: Outcome): Outcome {
    if (outcome.kind !== "unknown") this.#tracked.outcome ??= outcome.kind
    return this.#lane.ended(outcome)
  }

  *#commit(): Effect.fn.Return<Outcome, BindingStopped> {
    const { producer } = this.#lane
    if (this.#abortReason !== null) return yield* this.#abort(this.#abortReason)
    if (this.#ranges.length === 0 && this.#produced) {
      return yield* this.#abort("it has outputs but no source offsets")
    }
    const problem = this.#early === null ? yield* this.#writeAndCheck() : yield* this.#checkEarly(this.#early)
    if (problem !== null) return yield* this.#abort(problem)
    for (const check of this.#addedChecks) {
      const objection = yield* check
      if (objection !== null) return yield* this.#abort(objection)
    }
    this.#tracked.outcome = null
    // The lane acknowledges only a confirmed commit (R6). Without a response, it recovers first (R8).
    const outcome = yield* producer.commit
    return this.#ended(outcome)
  }

  /** Writes the offset-map batches of a transaction whose entries were already sent. */
  get #writeOffsetMap(): Effect.Effect<string | null, BindingStopped> {
    if (this.#offsetMapBatches.length === 0) return Effect.succeed(null)
    return Effect.flatMap(Effect.result(this.#produce(this.#offsetMapBatches)), (produced) => {
      if (produced._tag === "Failure") return Effect.succeed(offsetMapProblem(produced.failure))
      const failed = produced.success.find((outcome) => !outcome.ok)
      return Effect.as(
        failIfRejectedPermanently([], produced.success),
        failed?.ok === false ? offsetMapProblem(failed.error) : null
      )
    })
  }

  #checkEarly({ entries, outcomes, ranges }: EarlyEntries): Effect.Effect<string | null, BindingStopped> {
    if (ranges !== this.#ranges.length) return Effect.succeed("source offsets were staged after its last output")
    const checked = Effect.flatMap(
      Effect.gen(() => this.#locate(entries, outcomes)),
      (written) => Effect.gen(() => this.#checkAll(written))
    )
    return Effect.map(
      Effect.all([checked, this.#writeOffsetMap], { concurrency: "unbounded" }),
      ([problem, offsetMapProblem]) => problem ?? offsetMapProblem
    )
  }

  /** Writes the entries and checks them. Returns why the transaction must be aborted, or null. */
  *#writeAndCheck(): Effect.fn.Return<string | null, BindingStopped> {
    const entries = this.#prepare()
    return entries === null ? null : yield* this.#checkAll(yield* this.#write(entries))
  }

  /** Checks each written batch of entries for conflicts (R5). */
  *#checkAll(written: ReadonlyArray<WrittenEntries> | string): Effect.fn.Return<string | null, BindingStopped> {
    if (typeof written === "string") return written
    for (const one of written) {
      const problem = yield* this.#check(one)
      if (problem !== null) return problem
    }
    return null
  }

  /** Null if no source offsets are staged. */
  #prepare(): PreparedEntries | null {
    const claims = claimsOf(this.#lane.ledger.sourceClusterId, this.#ranges)
    if (claims.length === 0) return null
    return { claims, batches: ledgerBatches(this.#entries(claims)), next: this.#reader.state().next }
  }

  #entryBatches({ batches }: PreparedEntries): ReadonlyArray<Outgoing> {
    const { name } = this.#lane.ledger.topic
    return batches.map(({ bytes }) => ({ topic: name, partition: LEDGER_PARTITION, bytes }))
  }

  #entries(claims: ReadonlyArray<Claim>): ReadonlyArray<DoneEntry> {
    const all = this.#outputs.map((output): Target => ({
      topic: output.topic,
      partition: output.partition,
      baseOffset: output.baseOffset,
      sourceOffset: -1
    }))
    // Target offsets are listed only if there is a single source partition, because outputs do not name their source.
    const targets = claims.length === 1 ? all : []
    return claims.flatMap(({ key, ranges, slot }) =>
      entryRanges(ranges).map((part, n): DoneEntry => ({
        kind: "done",
        slot: inGeneration(slot, this.#reader.slotGeneration(key)),
        ranges: part,
        transactionalId: this.#lane.producer.transactionalId,
        transactionVersion: this.#version,
        targets: n === 0 ? targets : []
      }))
    )
  }

  *#write(entries: PreparedEntries): Effect.fn.Return<ReadonlyArray<WrittenEntries> | string, BindingStopped> {
    const offsetMapBatches = this.#offsetMapBatches
    this.#offsetMapBatches = []
    const produced = yield* Effect.result(this.#produce([...this.#entryBatches(entries), ...offsetMapBatches]))
    if (produced._tag === "Failure") return `its ledger entry could not be written: ${produced.failure.message}`
    if (this.#abortReason !== null) return this.#abortReason
    return yield* this.#locate(entries, produced.success)
  }

  /**
   * Returns the ledger offsets of the entries, or why to abort. `outcomes` has the entries' Produce results first, then those
   * of the offset-map batches.
   */
  *#locate(
    { batches, claims, next }: PreparedEntries,
    outcomes: ReadonlyArray<ProduceOutcome>
  ): Effect.fn.Return<ReadonlyArray<WrittenEntries> | string, BindingStopped> {
    const written: Array<WrittenEntries> = []
    const offsetMapBatches = outcomes.slice(batches.length)
    yield* failIfRejectedPermanently(outcomes.slice(0, batches.length), offsetMapBatches)
    const failed = offsetMapBatches.find((outcome) => !outcome.ok)
    if (failed?.ok === false) return offsetMapProblem(failed.error)
    for (const [n, outcome] of outcomes.slice(0, batches.length).entries()) {
      if (!outcome.ok) return `its ledger entry could not be written: ${outcome.error.message}`
      const slots = new Set(batches[n]?.entries.map(({ slot }) => slotKey(slot)))
      // If the entry landed at an offset that was already read, the ledger topic was recreated or truncated, and the state
      // read from it is wrong.
      if (outcome.baseOffset >= 0 && outcome.baseOffset < next) {
        return yield* ledgerTruncated(`${this.#lane.ledger.topic.name}-${LEDGER_PARTITION}`, outcome.baseOffset, next)
      }
      const held = claims.filter(({ key }) => slots.has(key))
      const entryOffset = outcome.baseOffset >= 0 ? outcome.baseOffset : yield* this.#find()
      if (entryOffset === null) {
        return "its ledger entry is already decided: the coordinator or another producer aborted the transaction"
      }
      written.push({ entryOffset, claims: held })
    }
    return written
  }

  /**
   * Finds this transaction's last entry by reading the ledger, for a Produce response without an offset (a duplicate). Null
   * if the entry already has a marker.
   */
  #find(): Effect.Effect<number | null, BindingStopped> {
    return Effect.map(this.#reader.toEnd, () => {
      const own = this.#reader.state().open.filter((entry) =>
        entry.producerId === this.#own.producerId && entry.epoch === this.#own.epoch
      )
      return own.at(-1)?.offset ?? null
    })
  }

  /**
   * The conflict check (R5): waits for the markers of all earlier entries that cover the same source offsets. Returns why the
   * transaction must be aborted, or null.
   */
  *#check({ claims, entryOffset }: WrittenEntries): Effect.fn.Return<string | null, BindingStopped> {
    const reader = this.#reader
    const pruned = () => reader.generation() !== this.#generation
    while (true) {
      yield* reader.until((state) => pruned() || state.next >= entryOffset)
      // Entries that were pruned before this process read them (R11) may conflict with this transaction.
      if (pruned()) return "the ledger was pruned past this process while the transaction was open"
      const verdict = checkClaims(reader.state(), entryOffset, this.#own, claims)
      if (verdict.kind === "commit") return null
      if (verdict.kind === "abort") {
        return `${partitionName(verdict.claim.topic, verdict.claim.slot.partition)}: ${
          format(verdict.committed)
        } was already mirrored by another transaction`
      }
      yield* this.#awaitDecision(verdict.entries)
    }
  }

  /**
   * Waits until one of the entries gets its marker, the reader restarts, or it is time to consider fencing their producers
   * again.
   */
  *#awaitDecision(entries: ReadonlyArray<UndecidedEntry>): Effect.fn.Return<void, BindingStopped> {
    const reader = this.#reader
    const leftMs = yield* this.#lane.fenceIfStalled(entries)
    const generation = reader.generation()
    const decided = reader.until((state) =>
      reader.generation() !== generation || entries.some((entry) => !state.open.includes(entry))
    )
    yield* Effect.timeoutOption(decided, leftMs)
  }
}
