/** Finds the groups that stranded records affect. Changes nothing. */
import { Effect } from "effect"
import { between, size, subtract } from "../../util/offsetRanges.ts"
import { partitionNameOf } from "../../kafka/wire/partitionName.ts"
import type { StrandedPartition } from "./report.ts"
import type { ConnectedDirection, Reversal } from "./reversal.ts"
import { readGroups } from "../session/read/flowParts.ts"
import type { Direction } from "../../flow/state/commandRecords.ts"

/** A group without members, and how many of the new primary's own records it has read in a topic with stranded records. */
export interface StoppedReader {
  readonly group: string
  readonly topic: string
  readonly records: number
}

/** How many of a topic's stranded records a group has read on the old primary, at most, and how many it has not. */
export interface StrandedReader {
  readonly group: string
  readonly topic: string
  readonly read: number
  readonly unread: number
}

/** Reads the offsets of the synced groups on a direction's source. `promote` reports a group whose offsets cannot be read. */
const readPositions = Effect.fnUntraced(function*(
  { session }: ConnectedDirection,
  onlyStopped: boolean
) {
  // The control records name the flow's earlier groups, which belong to no application.
  yield* session.reader.controlLog.read
  return (yield* readGroups(session, "source", { skipsUnreadable: true }))
    .filter(({ empty, exclusion }) => exclusion === null && (!onlyStopped || empty !== false))
    .map(({ id, positions }) => ({ group: id, positions: new Map(positions?.map((at) => [partitionNameOf(at), at])) }))
})

const sumOver = (partitions: ReadonlyArray<StrandedPartition>, count: (at: StrandedPartition) => number): number =>
  partitions.reduce((sum, at) => sum + count(at), 0)

/** A group with members reads the copies of stranded records at once, so only stopped ones are listed. */
export const listStoppedReaders = Effect.fnUntraced(function*(
  { opposite }: Reversal,
  stranded: ReadonlyArray<StrandedPartition>,
  directions: ReadonlyMap<string, Direction>
) {
  if (stranded.length === 0) return []
  const byTopic = [...Map.groupBy(stranded, ({ topic }) => topic)]
  return (yield* readPositions(opposite, true)).flatMap(({ group, positions }) => {
    const countRead = (at: StrandedPartition): number => {
      const { backlog, done = [] } = directions.get(at.topic)?.partitions[at.partition] ?? {}
      return size(subtract(between(backlog?.from ?? 0, positions.get(partitionNameOf(at))?.offset ?? 0), done))
    }
    return byTopic
      .map(([topic, partitions]): StoppedReader => ({ group, topic, records: sumOver(partitions, countRead) }))
      .filter(({ records }) => records > 0)
  })
})

export const listStrandedReaders = Effect.fnUntraced(function*(
  reversal: Reversal,
  stranded: ReadonlyArray<StrandedPartition>
) {
  if (stranded.length === 0) return []
  const byTopic = [...Map.groupBy(stranded, ({ topic }) => topic)]
  const groups = yield* readPositions(reversal, false)
  return groups.flatMap(({ group, positions }) => {
    const countRead = (at: StrandedPartition): number =>
      Math.min(at.records, size(between(at.offset, positions.get(partitionNameOf(at))?.offset ?? 0)))
    const consumed = new Set(positions.values().map(({ topic }) => topic))
    return byTopic.filter(([topic]) => consumed.has(topic)).map(([topic, partitions]): StrandedReader => {
      const read = sumOver(partitions, countRead)
      return { group, topic, read, unread: sumOver(partitions, ({ records }) => records) - read }
    })
  })
})
