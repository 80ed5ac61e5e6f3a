/**
 * Commits synced offsets again, unchanged, because Kafka expires each one offsets.retention.minutes after its last commit. It
 * needs only the target, so it goes on while the source is down. A share group's offsets do not expire.
 *
 * A classic group that has had members is the exception: its offsets expire that long after its last member left, whatever was
 * committed since (ClassicGroup.offsetExpirationCondition). Kafka then deletes the group, and group sync recreates it.
 */
import { Effect } from "effect"
import { describeBrokerConfigs } from "../../kafka/admin/describeConfigs.ts"
import { fetchOffsetsOfGroups, type GroupPosition, readGroupOffsets } from "../../kafka/admin/groupOffsets.ts"
import { type Group, listReachableGroups } from "../../kafka/admin/groups.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import { isDenied } from "../../kafka/wire/denied.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { partitionNameOf } from "../../kafka/wire/partitionName.ts"
import { nowMs } from "../../kafka/wire/retry.ts"
import type { FlowCommands } from "../../flow/state/flowCommands.ts"
import type { WithCommands } from "../../flow/commands/follower.ts"
import { commitGroup, forEachBatch, GROUPS_PER_BATCH } from "./groupCommit.ts"
import { formatMs } from "../../util/text.ts"
import { type Finding, makeTaskFailure } from "../../flow/findings/finding.ts"

const RETENTION = "offsets.retention.minutes"
/** Short, because the principal may not be allowed to read the retention. */
const MAX_INTERVAL_MS = 600_000
const RENEWALS_PER_RETENTION = 4
const RETRY_MS = 15_000
/** The read waits for a pending transactional commit, and a command must not wait that long. */
const READ_TIMEOUT_MS = 10_000

export interface GroupRenewal {
  readonly id: string
  readonly positions: ReadonlyArray<GroupPosition>
}

export const needsRenewal = ({ empty, kind }: Group): boolean => kind === "consumer" && empty !== false

/** Whether a commit leaves the time at which the group's offsets expire unchanged. */
export const ignoresRenewal = ({ isClassic, protocolType }: Group): boolean => isClassic && protocolType !== ""

const describeFailure = ({ name }: Cluster, id: string, reason: string): string =>
  `the offsets of group ${id} on "${name}" could not be renewed, and may expire (${RETENTION}): ${reason}`

/** Kafka has no conditional commit, so the offsets are read once more just before it, and any that has changed is left alone. */
const renewGroup = Effect.fnUntraced(function*(target: Cluster, { id, positions }: GroupRenewal) {
  const latest = yield* Effect.timeoutOption(readGroupOffsets(target, id, "consumer"), READ_TIMEOUT_MS)
  if (latest._tag === "None") return `they could not be read within ${formatMs(READ_TIMEOUT_MS)}`
  const unchanged = positions.flatMap((position) => {
    const current = latest.value.get(partitionNameOf(position))
    return current?.offset === position.offset ? [current] : []
  })
  const outcomes = yield* commitGroup(target, { id, kind: "consumer" }, unchanged)
  return outcomes.values().find((failure) => failure?.state === "failed")?.reason ?? null
}, (renewing) => Effect.catch(renewing, ({ message }) => Effect.succeed(message)))

/** Returns a message for each group that could not be renewed, by id. The coordinator protects a group that has members. */
export const renewGroups = Effect.fnUntraced(function*(target: Cluster, groups: ReadonlyArray<GroupRenewal>) {
  const failures = new Map<string, string>()
  const renew = (group: GroupRenewal) =>
    Effect.map(renewGroup(target, group), (reason) => {
      if (reason !== null) failures.set(group.id, describeFailure(target, group.id, reason))
    })
  const due = groups.filter(({ positions }) => positions.length > 0)
  yield* Effect.forEach(due, renew, { concurrency: GROUPS_PER_BATCH, discard: true })
  return failures
})

export interface RenewalScope {
  /** Takes a group as the target lists it. */
  readonly isSynced: (group: Group) => boolean
  /** Source topic names by target topic name. */
  readonly sourceTopics: ReadonlyMap<string, string>
}

const renewSynced = Effect.fnUntraced(function*(
  target: Cluster,
  withCommands: WithCommands,
  { isSynced, sourceTopics }: RenewalScope
): Effect.fn.Return<ReadonlyArray<string>, WireError> {
  const { groups, unreachable } = yield* listReachableGroups(target)
  const selected = [...groups.values()].filter((group) => needsRenewal(group) && isSynced(group))
  const problems = [...unreachable.values()].map(({ message }) => `some synced offsets are not renewed: ${message}`)
  const found: Array<GroupRenewal> = []
  for (const [id, positions] of yield* fetchOffsetsOfGroups(target, selected, false)) {
    if (!("_tag" in positions)) found.push({ id, positions: [...positions.values()] })
    else if (!isDenied(positions)) problems.push(describeFailure(target, id, positions.message))
  }
  const selectRenewable = (
    { findHome, hasMoved, may }: FlowCommands,
    { id, positions }: GroupRenewal
  ): GroupRenewal => ({
    id,
    positions: positions.filter(({ topic }) => {
      const source = sourceTopics.get(topic)
      return source !== undefined && may("groups", source) && !hasMoved(id, source) &&
        findHome(id, source)?.at !== "target"
    })
  })
  const failures = yield* forEachBatch(
    found,
    (batch) => withCommands((commands) => renewGroups(target, batch.map((one) => selectRenewable(commands, one))))
  )
  return [...problems, ...failures.flatMap((ofBatch) => [...ofBatch.values()])]
})

const readIntervalMs = (target: Cluster): Effect.Effect<number, WireError> =>
  Effect.map(describeBrokerConfigs(target, [RETENTION]), (configs) => {
    const retentionMs = Number(configs?.get(RETENTION)) * 60_000
    return retentionMs > 0 ? Math.min(MAX_INTERVAL_MS, retentionMs / RENEWALS_PER_RETENTION) : MAX_INTERVAL_MS
  })

/**
 * Returns a function that renews the offsets if that is due, and returns the problems of the last renewal. The first call
 * renews, because Kafka does not report an offset's age. It must not run concurrently with group sync.
 */
export const makeOffsetRenewal = (flow: string, target: Cluster, withCommands: WithCommands) => {
  let dueAtMs = -Infinity
  let problems: ReadonlyArray<Finding> = []
  const toFinding = (message: string): Finding => makeTaskFailure(flow, message)
  return Effect.fnUntraced(
    function*(readScope: () => RenewalScope) {
      const now = yield* nowMs
      if (now < dueAtMs) return problems
      problems = (yield* renewSynced(target, withCommands, readScope())).map(toFinding)
      dueAtMs = now + (problems.length > 0 ? RETRY_MS : yield* readIntervalMs(target))
      return problems
    },
    Effect.catch(({ message }) => Effect.succeed([toFinding(`synced offsets are not renewed: ${message}`)]))
  )
}
