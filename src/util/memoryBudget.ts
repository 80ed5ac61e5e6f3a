/**
 * The memory for records, which all flows and commands of a process share.
 *
 * - Each lane, and each read of a range of offsets, has a share. It sizes its fetches, transactions and decompressed records by that.
 *   A share is a limit and not a lock, so a blocked lane never makes another wait, and one batch is always admitted.
 * - Batches that are being re-encoded wait for one of a few slots. That work never waits for a cluster or for a user's service.
 */
import { Context, Effect, type Scope } from "effect"

/** What the shares add up to. The chart's limit is 1 GiB, and garbage and the flows' other state need room too. */
export const BUDGET_BYTES = 256 * 1024 * 1024

/** A holder stays busy for this long after it last had many records. */
const BUSY_MS = 2_000
/** A holder has many records from this fraction of its share on. A full fetch is larger. */
const BUSY_FRACTION = 1 / 32

export interface MemoryShare {
  /** It changes as other holders come, go, and become busy. */
  readonly bytes: () => number
  /** Call after each fetch. `isHolding`: records of earlier fetches are still in memory. */
  readonly fetched: (bytes: number, isHolding: boolean, nowMs: number) => void
  readonly close: () => void
}

/** For code that runs outside a flow or a command. */
export const WHOLE_BUDGET: MemoryShare = { bytes: () => BUDGET_BYTES, fetched: () => {}, close: () => {} }

/**
 * The busy holders divide the budget among themselves, so that idle flows do not slow down a backlog. Any other holder has the
 * share that it would get if all were busy, because all may receive a backlog at the same moment.
 */
export class MemoryBudget {
  readonly #all = new Set<MemoryShare>()
  readonly #busy = new Set<MemoryShare>()

  /** `neededBytes` raises the budget for a holder whose settings ask for more. */
  open(neededBytes = 0): MemoryShare {
    const total = Math.max(BUDGET_BYTES, neededBytes)
    let busyAtMs = -Infinity
    const share: MemoryShare = {
      bytes: () => total / Math.max(1, (this.#busy.has(share) ? this.#busy : this.#all).size),
      fetched: (bytes, isHolding, nowMs) => {
        if (this.#all.has(share) && bytes >= BUSY_FRACTION * BUDGET_BYTES / this.#all.size) {
          busyAtMs = nowMs
          this.#busy.add(share)
        } else if (!isHolding && nowMs >= busyAtMs + BUSY_MS) this.#busy.delete(share)
      },
      close: () => {
        this.#all.delete(share)
        this.#busy.delete(share)
      }
    }
    this.#all.add(share)
    return share
  }
}

/** The default is the same budget for the whole process. */
export const ProcessBudget = Context.Reference<MemoryBudget>("onceover/ProcessBudget", {
  defaultValue: () => new MemoryBudget()
})

/** A share of the process's budget, until the scope closes. */
export const openMemoryShare = (neededBytes?: number): Effect.Effect<MemoryShare, never, Scope.Scope> =>
  Effect.acquireRelease(ProcessBudget.useSync((budget) => budget.open(neededBytes)), ({ close }) => Effect.sync(close))

/** The parts of a share: what is fetched ahead, one fetch, one transaction, and the decompressed records of transform calls. */
export const bufferBytesOf = (share: MemoryShare): number => Math.ceil(share.bytes() / 4)
export const fetchBytesOf = (share: MemoryShare): number => Math.ceil(share.bytes() / 8)

/** Admits a number of holders at a time, in the order of their requests. */
export class Slots {
  readonly #waiting: Array<() => void> = []
  #free: number

  constructor(count: number) {
    this.#free = count
  }

  /** Returns undefined if the caller has a slot at once. */
  take(): Promise<void> | undefined {
    if (this.#free === 0) return new Promise((begin) => this.#waiting.push(begin))
    this.#free--
    return undefined
  }

  readonly release = (): void => {
    const next = this.#waiting.shift()
    if (next === undefined) this.#free++
    else next()
  }
}

/** A group of ordinary batches needs up to about 20 MB until it is compressed again. Node compresses on four threads. */
export const reencodingSlots = new Slots(4)
/** A batch at the decompression limit needs about 400 MB. */
export const largeBatchSlots = new Slots(1)
