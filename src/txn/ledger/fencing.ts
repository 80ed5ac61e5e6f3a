/**
 * Fences a producer whose ledger entry stays undecided for too long and blocks other lanes. InitProducerId with its transactional
 * id aborts the transaction, or reveals that it was committed.
 *
 * Fencing only ensures progress; safety does not depend on it. The timeout doubles each time the same id is fenced, because
 * processes that keep fencing each other would never finish a transaction.
 */
import { Effect, FiberMap, type Scope } from "effect"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import { nowMs } from "../../kafka/wire/retry.ts"
import { defaultProducerSettings } from "../producer/producerSettings.ts"
import { acquireProducerId } from "../producer/initProducerId.ts"
import type { ProducerRefused } from "../producer/produceErrors.ts"
import { describeTransaction, isIdle } from "./hanging.ts"
import type { UndecidedEntry } from "./ledgerState.ts"
import { formatMs } from "../../util/text.ts"

/** After this long without a fencing the timeouts start over. Otherwise every outage would lengthen them permanently. */
const RESET_AFTER_MS = 3_600_000

/**
 * Tracks how long each ledger entry has waited for its marker. Pure. Times are monotonic, so a wall clock change affects no
 * timeout.
 */
export class FencingTimers {
  readonly #baseMs: number
  readonly #fenced = new Map<string, number>()
  /** When the wait for each entry began, by its ledger offset. */
  #since = new Map<number, number>()
  #lastExpiredAtMs = -Infinity

  constructor(baseMs: number) {
    this.#baseMs = baseMs
  }

  /** How long a ledger entry of this id may lack its marker before the id is fenced, in milliseconds. */
  of(transactionalId: string): number {
    return this.#baseMs * 2 ** Math.min(30, this.#fenced.get(transactionalId) ?? 0)
  }

  /** Returns the ids that have timed out, and the time until the next one does. Starts the timer of each new entry. */
  findExpired(
    entries: ReadonlyArray<UndecidedEntry>,
    nowMs: number
  ): { readonly over: ReadonlyArray<string>; readonly leftMs: number } {
    if (nowMs - this.#lastExpiredAtMs >= RESET_AFTER_MS) this.#fenced.clear()
    const over = new Set<string>()
    let leftMs = Infinity
    for (const entry of entries) {
      const since = this.#since.getOrInsert(entry.offset, nowMs)
      const left = since + this.of(entry.done.transactionalId) - nowMs
      if (left <= 0) over.add(entry.done.transactionalId)
      else leftMs = Math.min(leftMs, left)
    }
    if (over.size > 0) this.#lastExpiredAtMs = nowMs
    return { over: [...over], leftMs }
  }

  /** Drops the timers of entries whose marker has been read. `open`: the entries that still lack one. */
  forget(open: ReadonlyArray<UndecidedEntry>): void {
    const keep = new Set(open.map((entry) => entry.offset))
    this.#since = new Map([...this.#since].filter(([offset]) => keep.has(offset)))
  }

  fenced(transactionalId: string): void {
    this.#fenced.set(transactionalId, (this.#fenced.get(transactionalId) ?? 0) + 1)
  }
}

/**
 * Fences a producer that seems dead, if it may have an open transaction. Fencing any other would abort nothing, and would erase its
 * last outcome on the coordinator (R14).
 */
export const abortOpenTransaction = Effect.fnUntraced(function*(
  cluster: Cluster,
  purpose: string,
  transactionalId: string
): Effect.fn.Return<void, ProducerRefused> {
  const state = yield* describeTransaction(cluster, purpose, transactionalId)
  if (state !== null && state.transactionState !== "Ongoing") return
  yield* acquireProducerId({ ...defaultProducerSettings, cluster, transactionalId, purpose })
})

export interface Fencer {
  /**
   * Checks the entries that block a lane, and fences in the background the producers that have timed out. Never fences `own`, the
   * calling lane's ids. Returns the milliseconds after which to call it again.
   */
  readonly fenceExpired: (
    entries: ReadonlyArray<UndecidedEntry>,
    open: ReadonlyArray<UndecidedEntry>,
    own: ReadonlyArray<string>
  ) => Effect.Effect<number>
}

export interface FencerOptions {
  readonly cluster: Cluster
  /** A label for the broker connections. Requests with different labels use different connections. */
  readonly purpose: string
  readonly fencingTimeoutMs: number
  /**
   * Called instead of fencing if the coordinator has already completed the entry's transaction. Either the marker is about to
   * be read, or the broker omitted it and onceover must write it (ledger rule R14).
   */
  readonly endHanging?: (transactionalId: string) => Effect.Effect<void>
  readonly log: (level: "info" | "warn", message: string) => void
}

/** How often an entry is checked while its producer is being fenced. */
const RECHECK_MS = 1_000

export const makeFencer = (options: FencerOptions): Effect.Effect<Fencer, never, Scope.Scope> =>
  Effect.gen(function*() {
    const { cluster, endHanging = () => Effect.void, log, purpose } = options
    const timers = new FencingTimers(options.fencingTimeoutMs)
    const fencing = yield* FiberMap.make<string, void, never>()
    yield* Effect.addFinalizer(() => cluster.release(purpose))

    const fenceProducer = (transactionalId: string): Effect.Effect<void> =>
      Effect.match(acquireProducerId({ ...defaultProducerSettings, cluster, transactionalId, purpose }), {
        onSuccess: () =>
          log(
            "warn",
            `transactional id ${transactionalId} was fenced: its open transaction had blocked other lanes for ${
              formatMs(timers.of(transactionalId))
            }`
          ),
        onFailure: (error) =>
          log(
            "warn",
            `transactional id ${transactionalId} could not be fenced, so its records wait until its transaction times out: ${error.message}`
          )
      })

    const fence = Effect.fnUntraced(function*(transactionalId: string): Effect.fn.Return<void> {
      const state = yield* describeTransaction(cluster, purpose, transactionalId)
      // Fencing an idle producer would abort nothing. It would only disturb the producer, and erase its last outcome.
      yield* state !== null && isIdle(state) ? endHanging(transactionalId) : fenceProducer(transactionalId)
      // A failed attempt also doubles the timeout, so that retries back off.
      timers.fenced(transactionalId)
    })
    return {
      fenceExpired: Effect.fnUntraced(function*(entries, open, own) {
        timers.forget(open)
        const others = entries.filter((entry) => !own.includes(entry.done.transactionalId))
        const { leftMs, over } = timers.findExpired(others, yield* nowMs)
        for (const id of over) yield* FiberMap.run(fencing, id, fence(id), { onlyIfMissing: true })
        return Math.max(1, Math.min(leftMs, RECHECK_MS))
      })
    }
  })
