/**
 * Finds the groups that stranded records affect, for the notes of `reverse`. Changes nothing.
 *
 * Suppose that east has failed with its offsets 98 and 99 stranded, and that clients have since written 98 to 149 on west.
 *
 * - On east, the old primary, a group may have read the stranded records before the failure (`listStrandedReaders`).
 * - On west, the new primary, `--stranded mirror` appends their copies at 150 and 151. A group that has stopped at 120 has read 22 of
 *   west's own records, and has yet to read those copies (`listStoppedReaders`). After a failback it resumes at their originals, 98 and
 *   99 on east, and so reads the 22 records again.
 */
import { Effect } from "effect"
import { between, size } from "../../util/offsetRanges.ts"
import { partitionNameOf } from "../../kafka/wire/partitionName.ts"
import type { StrandedPartition } from "./report.ts"
import type { ConnectedDirection, Reversal } from "./reversal.ts"
import { readGroups } from "../session/read/flowParts.ts"
import type { Direction } from "../../flow/state/commandRecords.ts"
import { countOwnOffsets } from "../../flow/state/directions.ts"
import { sumBy } from "../../util/sum.ts"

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

/** A synced group on one cluster. */
interface Reader {
  readonly group: string
  /** It has no members, or that is unknown. */
  readonly isStopped: boolean
  /** The topics in which it has offsets. */
  readonly topics: ReadonlySet<string>
  /** 0 if it has no offset in the partition. */
  readonly findOffset: (at: StrandedPartition) => number
}

/** Reads the synced groups on a direction's source. `promote` reports a group whose offsets cannot be read. */
const readSourceGroups = Effect.fnUntraced(function*({ session }: ConnectedDirection) {
  // The control records name the flow's earlier groups, which belong to no application.
  yield* session.reader.controlLog.read
  const groups = yield* readGroups(session, "source", { skipsUnreadable: true })
  return groups.filter(({ exclusion }) => exclusion === null).map(({ empty, id, positions }): Reader => {
    const offsets = new Map(positions?.map((at) => [partitionNameOf(at), at.offset]))
    return {
      group: id,
      isStopped: empty !== false,
      topics: new Set(positions?.map(({ topic }) => topic)),
      findOffset: (at) => offsets.get(partitionNameOf(at)) ?? 0
    }
  })
})

/**
 * `directions` has, by topic, the openings that the opposite direction will get. They show which offsets of the new primary hold its
 * own records. A group with members reads the copies of stranded records at once, so only stopped ones are listed.
 */
export const listStoppedReaders = Effect.fnUntraced(function*(
  { opposite }: Reversal,
  stranded: ReadonlyArray<StrandedPartition>,
  directions: ReadonlyMap<string, Direction>
) {
  if (stranded.length === 0) return []
  const byTopic = [...Map.groupBy(stranded, ({ topic }) => topic)]
  const onNewPrimary = yield* readSourceGroups(opposite)
  return onNewPrimary.filter(({ isStopped }) => isStopped).flatMap(({ findOffset, group }) =>
    byTopic.flatMap(([topic, partitions]): ReadonlyArray<StoppedReader> => {
      const openings = directions.get(topic)?.partitions
      const records = sumBy(partitions, (at) => countOwnOffsets(openings?.[at.partition], findOffset(at)))
      return records > 0 ? [{ group, topic, records }] : []
    })
  )
})

/** The stranded records begin at `at.offset`. Markers take offsets too, so the result is an upper bound. */
const countReadStranded = (at: StrandedPartition, groupOffset: number): number =>
  Math.min(at.records, size(between(at.offset, groupOffset)))

/** Lists each group of the old primary with each topic that it consumes, and that has stranded records. */
export const listStrandedReaders = Effect.fnUntraced(function*(
  reversal: Reversal,
  stranded: ReadonlyArray<StrandedPartition>
) {
  if (stranded.length === 0) return []
  const byTopic = [...Map.groupBy(stranded, ({ topic }) => topic)]
  const onOldPrimary = yield* readSourceGroups(reversal)
  return onOldPrimary.flatMap(({ findOffset, group, topics }) =>
    byTopic.filter(([topic]) => topics.has(topic)).map(([topic, partitions]): StrandedReader => {
      const read = sumBy(partitions, (at) => countReadStranded(at, findOffset(at)))
      return { group, topic, read, unread: sumBy(partitions, ({ records }) => records) - read }
    })
  )
})
