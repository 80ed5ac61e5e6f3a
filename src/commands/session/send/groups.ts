/** Commits the applications' offsets on the target. */
import { Effect } from "effect"
import { aboutGroup, type Finding, makeFinding } from "../../../flow/findings/finding.ts"
import { requireKnown } from "../../../flow/findings/observed.ts"
import { toClusterAddress } from "../../../flow/findings/adminCommand.ts"
import {
  listApplicationGroups,
  type ListedGroup,
  makeExclusion,
  readGroupInventory
} from "../../../checks/failover/groupInventory.ts"
import { assessOriginMove, assessRepeatedMove } from "../../../checks/failover/originFindings.ts"
import { commitOriginMoves, planOriginMove } from "../../../checks/failover/originMoves.ts"
import { listMovingOffsets, type TopicSnapshot } from "../../../checks/failover/snapshot.ts"
import { isPromoted } from "../../../checks/failover/topicInventory.ts"
import { readGroupOffsets } from "../../../kafka/admin/groupOffsets.ts"
import { partitionNameOf } from "../../../kafka/wire/partitionName.ts"
import { commitGroup } from "../../../sync/groups/groupCommit.ts"
import type { GroupOffset } from "../../../sync/groups/groupOffset.ts"
import type { GroupPassRequest } from "../../../sync/groups/groupPass.ts"
import { listOppositeFlows, readKeptOffsets } from "../../../sync/groups/originOffsets.ts"
import { ignoresRenewal, needsRenewal, renewGroups } from "../../../sync/groups/offsetRenewal.ts"
import type { DryRunOption, SendContext } from "../context.ts"
import { readMovedGroups } from "../../../flow/state/flowCommands.ts"

/** Returns the groups as they are after the commits. */
export const commitMovingGroups = Effect.fnUntraced(function*({ reader }: SendContext, snapshot: TopicSnapshot) {
  const { source } = yield* requireKnown(reader.clusters)
  return yield* readGroupInventory(reader, source, listMovingOffsets(snapshot), true)
})

/** Like `commitMovingGroups`, but it only checks that the target would accept the commits. */
export const validateMovingGroups = Effect.fnUntraced(function*({ reader }: SendContext, snapshot: TopicSnapshot) {
  const { source } = yield* requireKnown(reader.clusters)
  return yield* readGroupInventory(reader, source, listMovingOffsets(snapshot), "validate")
})

/** Translates the same offsets once more, and moves no group backward. Returns the offsets as they are after the commits. */
export const advanceMovedGroups = Effect.fnUntraced(function*({ reader }: SendContext, snapshot: TopicSnapshot) {
  const { groups, groupTopics, topics } = listMovingOffsets(snapshot)
  const advance = (request: Pick<GroupPassRequest, "groups" | "topics">) =>
    Effect.map(reader.passGroups({ ...request, commit: true, policy: "forward" }), ({ offsets }) => offsets)
  return [
    ...topics.size > 0 ? yield* advance({ topics, groups: null }) : [],
    ...groups.size > 0 ? yield* advance({ topics: groupTopics, groups }) : []
  ]
})

/**
 * Repeats a group's commit in two-way topics, where a process may have undone it before it confirmed the move. They cannot be translated
 * again, because the source's offsets belong to the other flow by now. Returns why the commit has failed, or null.
 */
export const restoreMovedOffsets = Effect.fnUntraced(
  function*({ reader: { target } }: SendContext, id: string, moved: ReadonlyArray<GroupOffset>) {
    const kind = moved[0]?.kind ?? "consumer"
    const current = yield* readGroupOffsets(target, id, kind)
    const undone = moved.flatMap((row) => {
      const { metadata, state, targetCommitted: offset } = row
      const at = { topic: row.targetTopic, partition: row.targetPartition }
      if (state !== "synced" || offset === null || (kind === "share" && offset !== row.targetPosition)) return []
      return (current.get(partitionNameOf(at))?.offset ?? -1) < offset ? [{ ...at, offset, metadata }] : []
    })
    if (undone.length === 0) return null
    const outcomes = yield* commitGroup(target, { id, kind }, undone)
    return outcomes.values().find((failure) => failure !== null)?.reason ?? null
  }
)

/** Without the source: commits the offsets in the target's own topics that the opposite flow has kept. */
export const commitKeptOffsets = Effect.fnUntraced(function*(
  { config, flow, reader }: SendContext,
  { pending, records, scope }: TopicSnapshot,
  { dryRun }: DryRunOption
) {
  const kept = listOppositeFlows(config, flow).length === 0 ? [] : yield* readKeptOffsets(reader.target, flow)
  if (kept.length === 0) return { findings: [], originMoves: [] }
  const onTarget = new Map((yield* listApplicationGroups(reader, reader.target)).map((group) => [group.id, group]))
  const [exclusionOf, moved] = [makeExclusion(flow.offsets), readMovedGroups(records)]
  const targets = new Set(pending.map(({ target }) => target))
  const moves = [...Map.groupBy(kept, ({ group }) => group)].flatMap(([id, offsets]) => {
    const there = onTarget.get(id)
    const isInScope = scope.topics === null || there?.positions?.some(({ topic }) => targets.has(topic)) === true
    if (offsets[0] === undefined || !isInScope || exclusionOf(id) !== null || moved.has(id)) return []
    return [planOriginMove(reader, offsets[0], offsets, there)]
  })
  const address = toClusterAddress(config, flow.target)
  const assess = pending.every(isPromoted) ? assessRepeatedMove : assessOriginMove
  const originMoves = yield* commitOriginMoves(reader, moves, dryRun ? "validate" : true)
  return { findings: originMoves.flatMap((move) => assess(flow, move, address)), originMoves }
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
  const failures = yield* renewGroups(reader.target, dryRun ? [] : renewals)
  const remedies = [{ text: "Start the group's consumers soon" }]
  const report = (id: string, message: string) =>
    makeFinding("offsets-may-expire", aboutGroup(id), message, { remedies })
  // Every classic group is in this state after a rehearsal, and nothing is wrong with its offsets. The checklist names them.
  const notes = stopped.filter((group) => ignoresRenewal(group) && !failures.has(group.id)).map(({ id }): Finding => {
    const message =
      `group ${id} has had members on "${flow.target}", so its offsets there expire offsets.retention.minutes after the last one left`
    return { ...report(id, message), severity: "note" }
  })
  return [...[...failures].map(([id, message]) => report(id, message)), ...notes]
})
