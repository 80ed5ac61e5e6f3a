/**
 * A log can end in offsets without a record: transaction markers, aborted records or compacted offsets. A group's position
 * never passes them, so `--until-caught-up` fetches them to confirm that nothing is left.
 */
import { Effect } from "effect"
import { describeTopicConfigs } from "../../kafka/admin/describeConfigs.ts"
import { EmptyFetch, hasTieredStorage, SLOW_REMOTE_STORAGE } from "../../kafka/admin/emptyFetch.ts"
import type { IdentifiedPartition } from "../../kafka/group/fetch/fetchPartition.ts"
import { readsNoRecords } from "../../kafka/group/fetch/hasNoRecords.ts"
import { partitionName } from "../../kafka/wire/partitionName.ts"
import { nowMs } from "../../kafka/wire/retry.ts"
import type { ProgressTracker } from "../../progress/lag/lag.ts"

/** A position is checked after it has not moved for this long. The wait then doubles up to the ceiling. */
const FIRST_WAIT_MS = 1_500
const CEILING_MS = 60_000
/** The consecutive empty checks that count as proof. */
const PROOFS = 3
const BETWEEN_PROOFS_MS = 700
/** The consecutive checks without a readable batch after which a position is unreadable. They take about 45 seconds. */
const UNREADABLE_CHECKS = 5

interface StalledPosition {
  readonly position: number
  /** A share group's lag. */
  left: number | null
  waitMs: number
  /** When the next check is due. */
  atMs: number
  checks: number
  /** The consecutive checks that have found no record. */
  proofs: number
  /** The errors of the latest consecutive checks that got an unexplained empty response. */
  emptyFetches: ReadonlyArray<string>
}

type TailSource = Pick<ProgressTracker, "cluster" | "committed" | "log" | "mode">

/** Watches positions that do not move. */
export class TailWatch {
  readonly #source: TailSource
  readonly #stalled = new Map<string, StalledPosition>()

  constructor(source: TailSource) {
    this.#source = source
  }

  /** Why the partition cannot be read at its position, or null while waiting may help. */
  unreadableReason(name: string): string | null {
    const errors = this.#stalled.get(name)?.emptyFetches ?? []
    return errors.length < UNREADABLE_CHECKS ? null : `${name} is not mirrored to its end: ${errors.at(-1)}`
  }

  /** Whether no record is left between the position and `end`. The caller must poll this. */
  isEmpty(
    at: IdentifiedPartition,
    progress: { readonly position: number; readonly left: number | null },
    end: number
  ): Effect.Effect<boolean> {
    return Effect.gen({ self: this }, function*() {
      const { cluster, committed, log, mode } = this.#source
      const name = partitionName(at.topic, at.partition)
      const now = yield* nowMs
      const { left, position } = progress
      const before = this.#stalled.get(name)
      // A share group's lag falls when it makes progress, and rises with every new record.
      if (before === undefined || before.position !== position || (left ?? 0) < (before.left ?? 0)) {
        const atMs = now + FIRST_WAIT_MS
        this.#stalled.set(name, { position, left, waitMs: FIRST_WAIT_MS, atMs, checks: 0, proofs: 0, emptyFetches: [] })
        return false
      }
      before.left = left
      if (now < before.atMs) return false
      // A failed request proves nothing.
      const result = yield* Effect.match(readsNoRecords(cluster, at, position, end, committed), {
        onSuccess: (isEmpty) => isEmpty ? "empty" as const : "unproven" as const,
        onFailure: (error) => error
      })
      before.emptyFetches = result instanceof EmptyFetch ? [...before.emptyFetches, result.detail ?? ""] : []
      const event = { kind: "a partition stalled", subject: name }
      if (before.emptyFetches.length === 2) log("warn", `${name} is stalled: ${before.emptyFetches.at(-1)}`, event)
      // A share group's fetches can time out on remote storage although this one does not.
      if (++before.checks === UNREADABLE_CHECKS && result === "unproven" && mode === "share") {
        const described = yield* Effect.orElseSucceed(describeTopicConfigs(cluster, [at.topic]), () => undefined)
        if (hasTieredStorage(described?.get(at.topic))) {
          log(
            "warn",
            `${name} is stalled at offset ${position}, perhaps because the source's ${SLOW_REMOTE_STORAGE}`,
            event
          )
        }
      }
      before.proofs = result === "empty" ? before.proofs + 1 : 0
      if (result !== "empty") before.waitMs = Math.min(2 * before.waitMs, CEILING_MS)
      before.atMs = (yield* nowMs) + (result === "empty" ? BETWEEN_PROOFS_MS : before.waitMs)
      return before.proofs >= PROOFS
    })
  }
}
