/**
 * Reads the ledger from its start (R2) for all lanes of a process, keeps its state current, and wakes waiting lanes.
 *
 * Guarantees
 * 1. If the next offset to read was pruned (R11), `state()` is replaced by a state that starts at the log start offset, never at
 *    the end. `generation` then increases, and a transaction that was open at the time aborts.
 * 2. Retriable errors are retried indefinitely. Any other error (a missing ACL, a foreign record, a truncated log) fails every waiter.
 * 3. So does a replay that begins after the first complete read (R16). A process therefore knows one generation of each slot.
 */
import { Effect, type Scope } from "effect"
import type { BatchView } from "../../kafka/wire/batch/recordBatch.ts"
import { ProtocolError } from "../../kafka/wire/protocol/bytes.ts"
import { isRetriable } from "../../kafka/wire/retry.ts"
import { BindingStopped } from "../bindingErrors.ts"
import { backOff } from "../producer/initProducerId.ts"
import { readBatch } from "./batches.ts"
import { LEDGER_PARTITION, type LedgerLog, type LogError } from "./log.ts"
import { Signal } from "../../util/signal.ts"
import { LedgerState } from "./ledgerState.ts"

export interface LedgerReader {
  readonly log: LedgerLog
  readonly state: () => LedgerState
  /** Increases each time the reader restarts from the log start offset with a new state. It is 0 until the first state exists. */
  readonly generation: () => number
  /** The generation of a source partition (R16), for the entries that this process writes. Valid once `state()` has been ready. */
  readonly slotGeneration: (key: string) => number
  /** Waits until the predicate holds, testing it after each fetch. Fails if the reader fails. */
  readonly until: (test: (state: LedgerState) => boolean) => Effect.Effect<void, BindingStopped>
  /** Fetches the current high watermark and waits until the reader has reached it. */
  readonly toEnd: Effect.Effect<void, BindingStopped>
  /** Fails when the reader fails, and never succeeds. */
  readonly ended: Effect.Effect<never, BindingStopped>
}

export interface ReaderOptions {
  readonly log: LedgerLog
  /** The ledger topic's name, for messages. */
  readonly topic: string
  readonly onRestart?: (why: string) => void
}

const BACKOFF = { retryBackoffMs: 100, retryBackoffMaxMs: 1_000 }

const stopped = (what: string): BindingStopped => new BindingStopped({ binding: "ledger", what })
const stoppedPermanently = (what: string): BindingStopped =>
  new BindingStopped({ binding: "ledger", what, isPermanent: true })

class Reader implements LedgerReader {
  readonly log: LedgerLog
  readonly #options: ReaderOptions
  readonly #changed = new Signal()
  #state = new LedgerState(0)
  #generation = 0
  #failure: BindingStopped | null = null
  /** The slots' generations when the state was first ready. */
  #pinned: Pick<LedgerState, "generations" | "generationSum"> | null = null

  constructor(options: ReaderOptions) {
    this.#options = options
    this.log = options.log
  }

  readonly state = (): LedgerState => this.#state
  readonly generation = (): number => this.#generation
  readonly slotGeneration = (key: string): number => this.#pinned?.generations.get(key) ?? 0

  readonly until = Effect.fnUntraced(
    { self: this },
    function*(this: Reader, test: (state: LedgerState) => boolean): Effect.fn.Return<void, BindingStopped> {
      while (true) {
        const { next } = this.#changed
        if (this.#failure !== null) return yield* this.#failure
        if (this.#generation > 0 && test(this.#state)) return
        yield* next
      }
    }
  )

  get ended(): Effect.Effect<never, BindingStopped> {
    return Effect.andThen(this.until(() => false), Effect.never)
  }

  get toEnd(): Effect.Effect<void, BindingStopped> {
    return Effect.gen({ self: this }, function*() {
      const end = yield* this.#withRetries("the end offset of", this.log.end)
      yield* this.until((state) => state.ready && state.next >= end)
    })
  }

  /** Reads until interrupted. A failure is stored for current and future waiters. */
  get run(): Effect.Effect<void> {
    return Effect.gen({ self: this }, function*() {
      while (true) {
        yield* this.#open
        yield* this.#follow
      }
    }).pipe(
      Effect.catch((failure) =>
        Effect.sync(() => {
          this.#failure = failure
          this.#changed.notify()
        })
      ),
      Effect.catchDefect((defect) =>
        Effect.sync(() => {
          this.#failure = stopped(
            `the ledger reader failed unexpectedly: ${defect instanceof Error ? defect.message : String(defect)}`
          )
          this.#changed.notify()
        })
      )
    )
  }

  get #open(): Effect.Effect<void, BindingStopped> {
    return Effect.gen({ self: this }, function*() {
      const start = yield* this.#withRetries("the start offset of", this.log.start)
      const state = new LedgerState(start)
      state.setReadyOffset(yield* this.#withRetries("the end offset of", this.log.end))
      this.#state = state
      this.#generation++
      this.#checkGenerations(state)
      this.#changed.notify()
    })
  }

  /** Fetches and applies batches. Returns when the next offset is out of range. */
  get #follow(): Effect.Effect<void, BindingStopped> {
    return Effect.gen({ self: this }, function*() {
      const state = this.#state
      while (true) {
        const read = yield* this.#withRetries("new entries of", this.log.read(state.next))
        if (read.kind === "outOfRange") return yield* this.#outOfRange(state.next)
        state.updateLastStable(read.lastStable)
        yield* this.#apply(state, read.batches)
        this.#changed.notify()
        if (this.#failure !== null) return yield* this.#failure
      }
    })
  }

  /** Sets the failure in the same tick as the state changes, so that no waiter acts on the new generation. */
  #checkGenerations({ generations, generationSum, ready }: LedgerState): void {
    if (ready) this.#pinned ??= { generations: new Map(generations), generationSum }
    if (generationSum > (this.#pinned?.generationSum ?? Infinity)) {
      this.#failure = stopped(`a replay has begun since this process opened ${this.#options.topic}`)
    }
  }

  #apply(state: LedgerState, batches: ReadonlyArray<BatchView>): Effect.Effect<void, BindingStopped> {
    return Effect.try({
      try: () => {
        for (const view of batches) state.feed(readBatch(view))
        this.#checkGenerations(state)
      },
      catch: (cause) =>
        stopped(
          `${this.#options.topic}-${LEDGER_PARTITION} cannot be decoded: ${
            cause instanceof ProtocolError ? cause.what : String(cause)
          }`
        )
    })
  }

  #outOfRange(next: number): Effect.Effect<void, BindingStopped> {
    return Effect.gen({ self: this }, function*() {
      const name = `${this.#options.topic}-${LEDGER_PARTITION}`
      const end = yield* this.#withRetries("the end offset of", this.log.end)
      if (next > end) {
        return yield* stoppedPermanently(
          `${name} ends at offset ${end}, but was read up to ${next}: its newest entries are lost (an unclean leader election, or the topic was recreated), so it no longer shows which records are mirrored`
        )
      }
      const start = yield* this.#withRetries("the start offset of", this.log.start)
      this.#options.onRestart?.(
        `${name} was pruned up to offset ${start} before this process read offset ${next}. Reading it again from its start`
      )
    })
  }

  *#withRetries<A>(what: string, effect: Effect.Effect<A, LogError>): Effect.fn.Return<A, BindingStopped> {
    for (let attempt = 0;; attempt++) {
      const result = yield* Effect.result(effect)
      if (result._tag === "Success") return result.success
      if (result.failure._tag === "LedgerLost") return yield* stoppedPermanently(result.failure.what)
      if (!isRetriable(result.failure)) {
        return yield* stopped(
          `${what} the ledger topic ${this.#options.topic} cannot be read: ${result.failure.message}`
        )
      }
      yield* backOff(attempt, BACKOFF)
    }
  }
}

/** Starts a reader that runs until its scope closes. */
export const makeReader = (options: ReaderOptions): Effect.Effect<LedgerReader, never, Scope.Scope> =>
  Effect.gen(function*() {
    const reader = new Reader(options)
    // The reader stores its failure and passes it to every waiter.
    yield* Effect.forkScoped(reader.run)
    return reader
  })
