/**
 * Applies on.source.gap, for both modes and for every command. A gap is logged and stored before the flow passes it,
 * because a share group leaves no trace of what it has skipped.
 *
 * A gap is "deleted" if the flow had certainly not read it, and "undetermined" if it may have held no record to mirror. It is
 * "truncated" or "rewound" if the log has lost its end. An accepted gap is only a warning, and any other blocks its partition.
 * Every process derives that from the stored gap, so the block outlasts a restart, and ends once the record shows the gap as accepted.
 */
import { Clock, Effect, Semaphore } from "effect"
import type { ResolvedFlow } from "../../config/types.ts"
import type { Log } from "../../util/log.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import type { ControlLog } from "../../flow/control/controlLog.ts"
import {
  findStoredGap,
  type GapRules,
  keepTruncations,
  listStoredGaps,
  makeGapRules,
  type StoredGap,
  planGap
} from "../../flow/state/storedGaps.ts"
import type { FoundGap } from "./sourceGaps.ts"
import { partitionNameOf } from "../../kafka/wire/partitionName.ts"
import { Signal } from "../../util/signal.ts"
import { getTurn } from "../../flow/state/directions.ts"

export type GapStore = Pick<ControlLog, "cached" | "read" | "write">

interface GapPolicyOptions {
  readonly flow: Pick<ResolvedFlow, "onSourceGap">
  readonly store: GapStore
  /** Returns the gaps' topics that hold a mirror's heartbeats, which no application misses. */
  readonly findHeartbeats: (gaps: ReadonlyArray<FoundGap>) => Effect.Effect<ReadonlySet<string>>
  readonly log: Log
  readonly countRecords: (records: number) => void
}

type Generation = Pick<FoundGap, "generation">

/** A replay after a truncation begins a new generation, in which the same offsets are other records. Earlier releases stored none. */
const isInSameLog = (stored: Generation, found: Generation): boolean =>
  (stored.generation ?? 0) >= (found.generation ?? 0)

export class GapPolicy {
  readonly #options: GapPolicyOptions
  readonly #rules: GapRules
  /** A lane and the lag check may find the same gap at once. */
  readonly #lock = Semaphore.makeUnsafe(1)
  /** For the gaps that are being decided under the lock. */
  #heartbeats: ReadonlySet<string> = new Set()
  /** By partition name. A recreated topic inherits the block, because its copy still lacks the records. */
  readonly #blocking = new Map<string, StoredGap>()
  /** Notified when a gap begins to block a partition. */
  readonly blocked = new Signal()

  constructor(options: GapPolicyOptions) {
    this.#options = options
    this.#rules = makeGapRules(options.store.cached)
  }

  /** One gap for each blocked partition. */
  get blocking(): ReadonlyArray<StoredGap> {
    return [...this.#blocking.values()]
  }

  /** The gap that blocks the partition with this name, if any. */
  findBlocking(name: string): StoredGap | undefined {
    return this.#blocking.get(name)
  }

  #accepts(gap: FoundGap): boolean {
    if (gap.isAccepted || gap.kind === "undetermined" || this.#options.flow.onSourceGap === "continue") return true
    if (this.#heartbeats.has(gap.topic)) return true
    // Records that were stranded or had waited for `reverse` were about to expire, which must not hold up the newer ones.
    return gap.kind === "deleted" && gap.to <= this.#rules.findAcceptedEnd(gap)
  }

  /** Whether an earlier run or another process has stored this gap. */
  #isStored(gap: FoundGap): boolean {
    const stored = findStoredGap(this.#options.store.cached(), gap, gap.kind)
    if (stored === undefined || !isInSameLog(stored, gap)) return false
    if (gap.kind === "rewound") return gap.from === stored.from && gap.to === stored.to
    return gap.to <= stored.to && (gap.kind !== "truncated" || gap.from >= stored.from)
  }

  /**
   * A partition stores one gap of each kind, so a new one takes over the earlier one's count of records, and the need to accept it.
   * A gap from before the topic's last `reverse` has another turn, and does not count.
   */
  #toStored(gap: FoundGap, foundAtMs: number): StoredGap {
    const records = this.#options.store.cached()
    const turn = getTurn(records, gap.topic)
    const stored = findStoredGap(records, gap, gap.kind)
    const earlier = stored?.turn === turn ? stored : undefined
    // A gap that grows while the flow is stopped includes the earlier one.
    const hasGrown = earlier !== undefined && isInSameLog(earlier, gap) && gap.from <= earlier.from &&
      gap.to >= earlier.to
    const earlierRecords = earlier === undefined ? 0 : earlier.earlierRecords + (hasGrown ? 0 : earlier.records)
    const isAccepted = this.#accepts({ ...gap, isAccepted: gap.isAccepted && earlier?.isAccepted !== false })
    return { ...gap, earlierRecords, isAccepted, turn, foundAtMs, ...keepTruncations(earlier, gap) }
  }

  #announce(gap: FoundGap): void {
    this.#options.countRecords(gap.records)
    const event = { kind: "the source deleted unmirrored records", subject: partitionNameOf(gap) }
    this.#options.log(this.#accepts(gap) ? "warn" : "error", gap.message, event)
  }

  /** Accepts these stored gaps, or blocks their partitions. */
  readonly #decide = Effect.fnUntraced({ self: this }, function*(this: GapPolicy, gaps: ReadonlyArray<StoredGap>) {
    const { store } = this.#options
    const open = gaps.filter(({ isAccepted }) => !isAccepted)
    const accepted = open.filter((gap) => this.#accepts(gap))
    for (const gap of open.filter((one) => !this.#accepts(one))) {
      const isNew = !this.#blocking.has(partitionNameOf(gap))
      this.#blocking.set(partitionNameOf(gap), gap)
      if (isNew) this.blocked.notify()
    }
    for (const gap of accepted) this.#announce(gap)
    yield* store.write(accepted.map((gap) => planGap({ ...gap, isAccepted: true })))
  })

  /** Once this has succeeded, the gaps are stored, and `blocking` reflects them. */
  report(gaps: ReadonlyArray<FoundGap>): Effect.Effect<void, WireError> {
    if (gaps.length === 0) return Effect.void
    return this.#lock.withPermit(Effect.gen({ self: this }, function*() {
      const { findHeartbeats, store } = this.#options
      this.#heartbeats = yield* findHeartbeats(gaps)
      const listNew = () => gaps.filter((gap) => !this.#isStored(gap))
      // The log comes first, because an outage of the target is a common cause of a gap.
      for (const gap of listNew()) this.#announce(gap)
      yield* store.read
      const wallMs = yield* Clock.currentTimeMillis
      yield* store.write(listNew().map((gap) => planGap(this.#toStored(gap, wallMs))))
      yield* this.#decide(gaps.flatMap((gap) => {
        const stored = findStoredGap(store.cached(), gap, gap.kind)
        return stored === undefined ? [] : [{ ...gap, ...stored }]
      }))
    }))
  }

  /** Decides on the gaps in these topics that an earlier run or another process has stored, and lifts the blocks that have ended. */
  enforce(topics: ReadonlyArray<{ readonly source: string }>): Effect.Effect<void, WireError> {
    return this.#lock.withPermit(Effect.gen({ self: this }, function*() {
      const { findHeartbeats, store } = this.#options
      const names = new Set(topics.map(({ source }) => source))
      const unaccepted = listStoredGaps(store.cached())
        .filter(({ isAccepted, topic }) => !isAccepted && this.#rules.isWatched(topic))
      const stillOpen = new Set(unaccepted.map(partitionNameOf))
      for (const name of this.#blocking.keys()) if (!stillOpen.has(name)) this.#blocking.delete(name)
      const open = unaccepted.filter(({ topic }) => names.has(topic))
      if (open.length === 0) return
      this.#heartbeats = yield* findHeartbeats(open)
      yield* this.#decide(open)
    }))
  }
}
