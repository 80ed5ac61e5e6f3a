/** Commits the applications' offsets on the target. */
import { Effect } from "effect"
import { aboutGroup, makeFinding } from "../../state/findings/finding.ts"
import { requireKnown } from "../../state/findings/observed.ts"
import { type ListedGroup, readGroupInventory } from "../../tasks/failover/groupInventory.ts"
import { listMovingOffsets, type TopicSnapshot } from "../../tasks/failover/snapshot.ts"
import { ignoresRenewal, needsRenewal, renewGroups } from "../../tasks/sync/offsetRenewal.ts"
import type { DryRunOption, SendContext } from "../context.ts"

/** Returns the groups as they are after the commits. */
export const commitMovingGroups = Effect.fnUntraced(function*({ reader }: SendContext, snapshot: TopicSnapshot) {
  const { source } = yield* requireKnown(reader.clusters)
  return yield* readGroupInventory(reader, source, listMovingOffsets(snapshot), true)
})

/** Translates the same offsets once more, and moves no group backward. */
export const advanceMovedGroups = Effect.fnUntraced(function*({ reader }: SendContext, snapshot: TopicSnapshot) {
  const { groups, groupTopics, topics } = listMovingOffsets(snapshot)
  if (topics.size > 0) yield* reader.passGroups({ topics, groups: null, commit: true, policy: "forward" })
  if (groups.size > 0) yield* reader.passGroups({ topics: groupTopics, groups, commit: true, policy: "forward" })
})

/** Group sync no longer renews the offsets, so this gives the applications a full retention period in which to start. */
export const renewOffsets = Effect.fnUntraced(function*(
  { flow, reader }: SendContext,
  groups: ReadonlyArray<ListedGroup>,
  targets: ReadonlySet<string>,
  { dryRun }: DryRunOption
) {
  const stopped = groups.filter(needsRenewal)
  const renewals = stopped.map(({ id, positions }) => ({
    id,
    positions: positions?.filter(({ topic }) => targets.has(topic)) ?? []
  }))
  const messages = yield* renewGroups(reader.target, dryRun ? [] : renewals)
  for (const { id } of stopped.filter(ignoresRenewal)) {
    messages.set(
      id,
      `group ${id} has had members on "${flow.target}", so its offsets there expire offsets.retention.minutes after the last one left`
    )
  }
  const remedies = [{ text: "Start the group's consumers soon" }]
  return [...messages].map(([id, message]) => makeFinding("offsets-may-expire", aboutGroup(id), message, { remedies }))
})
