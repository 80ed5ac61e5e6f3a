/**
 * Stores how far repair has got in a flow without the ledger. Pure.
 *
 * Such a flow compares the offsets that its share group has passed with evidence of what it has mirrored, such as the offset map.
 * That comparison is "the check". Below a partition's checked offset, it has nothing left to do, except for the offsets that are
 * stored as redelivered, which the group may have archived (redeliveries.ts). The checked offsets hold whichever evidence the flow
 * has, so no change of the offset map moves them.
 */
import { findReplay } from "../flow/state/replays.ts"
import type { ControlRecord, ControlRecords } from "../flow/control/recordKind.ts"
import { type PartitionById, partitionIndexes, type SourcePartition } from "../kafka/wire/partitionName.ts"
import { readRedelivered } from "./redeliveries.ts"
import { between, type RangeSet, rangeSet, subtract } from "../util/offsetRanges.ts"
import { CheckedOffsetsRecord, CheckingRecord } from "./controlRecords.ts"

/** Whether the checked offsets apply. They do from the flow's first start without the ledger until the ledger takes over. */
export const isChecking = (records: ControlRecords, groupId: string): boolean =>
  CheckingRecord.get(records, [groupId]) !== undefined

/** Write this if the group will move while the checked offsets stay. Otherwise a later run could mirror all of that again. */
export const planEndOfCheck = (records: ControlRecords, groupId: string): ReadonlyArray<ControlRecord> =>
  isChecking(records, groupId) ? [CheckingRecord.tombstone([groupId])] : []

/** The generation that the group's progress belongs to. A replay moves the group only when it starts. */
export const findGeneration = (records: ControlRecords, at: SourcePartition): number => {
  const replay = findReplay(records, at)
  return replay === null ? 0 : replay.generation - (replay.start === null ? 1 : 0)
}

/** The records with which the check begins at these offsets. */
export const planStartOfCheck = (
  records: ControlRecords,
  groupId: string,
  starts: ReadonlyArray<SourcePartition & { readonly offset: number }>
): ReadonlyArray<ControlRecord> => [
  ...Array.from(Map.groupBy(starts, ({ topicId }) => topicId), ([topicId, ofTopic]) => {
    const topic = ofTopic[0]?.topic ?? ""
    const byPartition = new Map(ofTopic.map(({ offset, partition }) => [partition, offset]))
    const partitions = partitionIndexes(Math.max(...byPartition.keys()) + 1)
    return CheckedOffsetsRecord.make([groupId, topicId], {
      offsets: partitions.map((partition) => byPartition.get(partition) ?? null),
      generations: partitions.map((partition) => findGeneration(records, { topic, topicId, partition }))
    })
  }),
  CheckingRecord.make([groupId], true)
]

/** Returns the offsets of a generation for which repair needs no evidence any more. */
export const readChecked = (records: ControlRecords, groupId: string) => {
  const listRedelivered = readRedelivered(records)
  return (at: PartitionById, generation: number): RangeSet => {
    const checked = CheckedOffsetsRecord.get(records, [groupId, at.topicId])
    const checkedGeneration = checked?.generations[at.partition] ?? -1
    if (checkedGeneration < generation) return []
    // Once the check has reached a later generation, it needs nothing of this one.
    const end = checkedGeneration > generation ? Infinity : checked?.offsets[at.partition] ?? 0
    return subtract(between(0, end), rangeSet(listRedelivered(at)))
  }
}
