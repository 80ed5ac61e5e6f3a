/** Gives groups the translated offsets that group sync has withheld (sync/groups/withheldOffsets.ts). It needs only the target. */
import { Effect } from "effect"
import {
  planAhead,
  planLateMove,
  planRelease,
  type WithheldOffset,
  type WithheldTopic
} from "../../../flow/state/groups.ts"
import { findTopics } from "../../../kafka/admin/findTopics.ts"
import { type GroupPosition, readGroupOffsets } from "../../../kafka/admin/groupOffsets.ts"
import { listAllGroups } from "../../../kafka/admin/groups.ts"
import { listStartOffsets } from "../../../kafka/admin/listOffsets.ts"
import { partitionName, partitionNameOf } from "../../../kafka/wire/partitionName.ts"
import { wasRecreated } from "../../../kafka/wire/topicId.ts"
import { type CommitFailure, commitGroup, toTypeFailure } from "../../../sync/groups/groupCommit.ts"
import { GROUP_CONCURRENCY } from "../../../sync/groups/groupPositions.ts"
import type { OffsetRow } from "../../../sync/groups/offsetRow.ts"
import type { SendContext } from "../context.ts"

const UNTRANSLATED = { state: "unmapped", reason: "group sync could not translate the offset" }

export const commitWithheld = Effect.fnUntraced(
  function*({ flow, reader: { target }, sender }: SendContext, withheld: ReadonlyArray<WithheldTopic>) {
    const topics = yield* findTopics(target, [...new Set(withheld.map((one) => one.target))])
    const starts = yield* listStartOffsets(target, topics)
    const listed = yield* listAllGroups(target)

    /** Below the log start offset, auto.offset.reset would apply. Every copy in a recreated topic may be unread. */
    const toPosition = ({ target: topic, targetId }: WithheldTopic, at: WithheldOffset): GroupPosition | null => {
      const start = starts.get(partitionName(topic, at.targetPartition))
      if (start === undefined || at.targetPosition === null) return null
      const offset = wasRecreated(targetId, topics.get(topic)?.id ?? "") ? start : Math.max(start, at.targetPosition)
      return { topic, partition: at.targetPartition, offset, metadata: at.metadata }
    }

    const commit = Effect.fnUntraced(function*([id, ofGroup]: readonly [string, ReadonlyArray<WithheldTopic>]) {
      const kind = ofGroup[0]?.kind ?? "consumer"
      const planned = ofGroup.flatMap((one) => one.offsets.map((at) => ({ at, one, position: toPosition(one, at) })))
      // If several source partitions lead to one target partition, the lowest offset skips nothing.
      const byOffset = planned.flatMap(({ position }) => position ?? []).sort((a, b) => b.offset - a.offset)
      const commits = new Map(byOffset.map((at) => [partitionNameOf(at), at]))
      const otherKind = listed.get(id)?.kind ?? kind
      const outcomes: ReadonlyMap<string, CommitFailure | null> = otherKind === kind
        ? yield* commitGroup(target, { id, kind }, [...commits.values()])
        : new Map(commits.keys().map((name) => [name, toTypeFailure(target, otherKind)]))
      const current = otherKind === kind ? yield* readGroupOffsets(target, id, kind) : new Map<string, GroupPosition>()
      const rows = planned.map(({ at, one, position }): OffsetRow => {
        const name = partitionName(one.target, at.targetPartition)
        const { reason, state } = position === null
          ? UNTRANSLATED
          : outcomes.get(name) ?? { state: "synced", reason: null }
        return {
          flow: flow.name,
          group: id,
          kind,
          sourceTopic: at.topic,
          sourcePartition: at.partition,
          sourceOffset: at.position,
          targetTopic: one.target,
          targetPartition: at.targetPartition,
          targetOffset: position?.offset ?? null,
          exact: at.exact && position?.offset === at.targetPosition,
          readAgain: 0,
          committed: current.get(name)?.offset ?? null,
          state,
          reason
        }
      })
      if (rows.every(({ state }) => state === "synced")) {
        const read = new Set(planned.map(({ at }) => at.topic))
        yield* sender.write([
          ...planRelease(sender.records, id, [...current.values()]),
          ...planLateMove(sender.records, id, [...read]),
          ...[...read].flatMap((topic) => planAhead(sender.records, { group: id, topic, offsets: [] }))
        ])
      }
      return rows
    })
    const groups = Map.groupBy(withheld, ({ group }) => group)
    return (yield* Effect.forEach(groups, commit, { concurrency: GROUP_CONCURRENCY })).flat()
  }
)
