/** Finds the groups that would reread records because of copied stranded records. Changes nothing. */
import { Effect } from "effect"
import { fetchOffsetsOfGroups } from "../../admin/groupOffsets.ts"
import type { Direction } from "../../mirror/commands/directions.ts"
import { ownGroups } from "../../mirror/sync/internalGroups.ts"
import { groupFilter, listSourceGroups } from "../../mirror/sync/selectGroups.ts"
import { between, size, subtract } from "../../util/offsetRanges.ts"
import { partitionNameOf } from "../../wire/partitionName.ts"
import type { StrandedPartition } from "./report.ts"
import type { Reversal } from "./reversal.ts"

/** A group without members, and how many of the new primary's own records it has read in a topic with stranded records. */
export interface StoppedReader {
  readonly group: string
  readonly topic: string
  readonly records: number
}

/** A group with members reads the copies of stranded records at once, so only stopped ones are listed. */
export const listStoppedReaders = Effect.fnUntraced(function*(
  { config, opposite: { clusters: { source }, flow, sender } }: Reversal,
  stranded: ReadonlyArray<StrandedPartition>,
  directions: ReadonlyMap<string, Direction>
) {
  if (stranded.length === 0) return []
  const own = ownGroups(config, flow, sender.records)
  const matches = groupFilter(flow.offsets.groups, flow.offsets.groupsExclude, () => own)
  const stopped = (yield* listSourceGroups({ source, matches })).filter(({ empty }) => empty !== false)
  const byTopic = [...Map.groupBy(stranded, ({ topic }) => topic)]
  return [...yield* fetchOffsetsOfGroups(source, stopped, false)].flatMap(([group, positions]) => {
    // `promote` reports a group whose offsets cannot be read.
    if ("_tag" in positions) return []
    const countRead = (at: StrandedPartition): number => {
      const { backlog, done = [] } = directions.get(at.topic)?.partitions[at.partition] ?? {}
      return size(subtract(between(backlog?.from ?? 0, positions.get(partitionNameOf(at))?.offset ?? 0), done))
    }
    return byTopic.map(([topic, partitions]): StoppedReader => ({
      group,
      topic,
      records: partitions.reduce((sum, at) => sum + countRead(at), 0)
    })).filter(({ records }) => records > 0)
  })
})
