/**
 * Determines for `promote --wait` whether the consumers that assign their own partitions have stopped. They never join their group,
 * so only their commits show that they run, and those may be rare. Such a group counts as stopped once it has no record left to
 * read, or has committed nothing for `SILENCE_MS`.
 */
import { Effect } from "effect"
import type { ListedGroup } from "../../checks/failover/groupInventory.ts"
import { aboutGroup, type Finding, makeFinding } from "../../flow/findings/finding.ts"
import { findTopics } from "../../kafka/admin/findTopics.ts"
import { listLastStableOffsets, toTopicLogs } from "../../kafka/admin/listOffsets.ts"
import { hasNoRecords } from "../../kafka/group/fetch/hasNoRecords.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import { isOutOfRange, type WireError } from "../../kafka/wire/errors.ts"
import { partitionNameOf } from "../../kafka/wire/partitionName.ts"
import { nowMs } from "../../kafka/wire/retry.ts"

/** Longer than a minute, which is a common interval of commits and checkpoints. */
export const SILENCE_MS = 75_000

interface SeenGroup {
  readonly offsets: string
  readonly sinceMs: number
  readonly hasCommitted: boolean
  /** It had unread records at these offsets. */
  lags: boolean
}

const WITHOUT_WAIT = { text: "If you know that the consumers have stopped, run the command without --wait" }

const isUnjoined = ({ kind, protocolType }: ListedGroup): boolean => kind === "consumer" && protocolType === ""

const report = (alias: string, id: string): Finding => {
  const message =
    `group ${id} may still be active on "${alias}": it has unread records, and its consumers do not join it`
  const stop = { text: `Stop the consumers, and let --wait see ${SILENCE_MS / 1000} seconds without a commit` }
  return makeFinding("consumers-active", aboutGroup(id), message, { remedies: [stop, WITHOUT_WAIT] })
}

/** Explains one of these findings by a wait that ends before the group's silence could show anything. */
export const blameShortWait = (finding: Finding): Finding => ({
  ...finding,
  message: `${finding.message}. Only ${
    SILENCE_MS / 1000
  } s without a commit show that they have stopped, and --wait ends sooner`,
  remedies: [{ text: "Run the command with --wait 5m" }, WITHOUT_WAIT]
})

export class UnjoinedGroups {
  readonly #seen = new Map<string, SeenGroup>()

  hasCommitted(id: string): boolean {
    return this.#seen.get(id)?.hasCommitted === true
  }

  /** Takes a reading of the groups, with only the offsets that move. */
  observe(groups: ReadonlyArray<ListedGroup>): Effect.Effect<void> {
    return Effect.map(nowMs, (now) => {
      for (const { id, positions } of groups.filter(isUnjoined)) {
        const offsets = (positions ?? []).map((at) => `${partitionNameOf(at)} ${at.offset}`).sort().join()
        const before = this.#seen.get(id)
        if (before?.offsets === offsets) continue
        this.#seen.set(id, { offsets, sinceMs: now, hasCommitted: before !== undefined, lags: false })
      }
    })
  }

  /** Takes a reading too, and reports the groups that may still run. */
  findActive(cluster: Cluster, groups: ReadonlyArray<ListedGroup>): Effect.Effect<ReadonlyArray<Finding>, WireError> {
    return Effect.gen({ self: this }, function*() {
      yield* this.observe(groups)
      const now = yield* nowMs
      const recent = groups.filter(isUnjoined).flatMap(({ id, positions }) => {
        const seen = this.#seen.get(id)
        return seen !== undefined && now - seen.sinceMs < SILENCE_MS ? [{ id, positions: positions ?? [], seen }] : []
      })
      const unknown = recent.filter(({ seen }) => !seen.lags)
      const topics = yield* findTopics(cluster, unknown.flatMap(({ positions }) => positions.map(({ topic }) => topic)))
      const ends = yield* listLastStableOffsets(cluster, toTopicLogs(topics))
      for (const { positions, seen } of unknown) {
        for (const at of positions) {
          const end = ends.get(partitionNameOf(at)) ?? 0
          if (seen.lags || at.offset >= end) continue
          const log = { ...at, topicId: topics.get(at.topic)?.id ?? "" }
          // A consumer that runs does not stay below the log start offset.
          seen.lags = !(yield* cluster.retrying(hasNoRecords(cluster, log, at.offset, end, true), at).pipe(
            Effect.catchIf(isOutOfRange, () => Effect.succeed(true))
          ))
        }
      }
      return recent.filter(({ seen }) => seen.lags).map(({ id }) => report(cluster.name, id))
    })
  }
}
