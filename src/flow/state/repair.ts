/**
 * How far repair has got in a flow without the ledger.
 *
 * Such a flow compares the offsets that its share group has passed with evidence of what it has mirrored, such as the offset map.
 * That comparison is "the check". Below a partition's checked offset, it has nothing left to do, except for the offsets that are
 * stored as redelivered, which the group may have archived. The checked offsets hold whichever evidence the flow
 * has, so no change of the offset map moves them.
 *
 * A flow stores offsets as redelivered when it starts to run without its ledger, because its evidence does not reach back to them.
 * Earlier releases also stored offsets that were redelivered often.
 */
import { Schema } from "effect"
import {
  type ControlRecord,
  type ControlRecords,
  defineKind,
  type ValueOf,
  withFlow,
  withTopic
} from "../control/recordKind.ts"
import { type PartitionById, partitionIndexes, type SourcePartition } from "../../kafka/wire/partitionName.ts"
import {
  between,
  firstUncovered,
  type OffsetRange,
  type RangeSet,
  rangeSet,
  subtract
} from "../../util/offsetRanges.ts"
import { Flag, FourParts, json, KnownOffsets, OnePart, TwoParts } from "../control/fields.ts"
import { findReplay } from "./replays.ts"

/** [source topic id, partition]: repair has reported the offsets below this one that it could no longer read. */
export const UnreadOffsetsRecord = defineKind("unread", TwoParts, json(Schema.Number), withTopic("source topic id", 0))

/** [source topic id, partition, first offset, last offset]: the share group may archive these offsets before they are mirrored. */
export const RedeliveredRecord = defineKind("redelivered", FourParts, Flag, withTopic("source topic id", 0))

/** [share group id]: the group's checked offsets apply. */
export const CheckingRecord = defineKind("checking", OnePart, Flag, withFlow("group"))

/**
 * [share group id, source topic id]: for each partition, the offset below which repair without the ledger has nothing to do, and
 * the replay generation in which that holds.
 */
export const CheckedOffsetsRecord = defineKind(
  "checked-offsets",
  TwoParts,
  json(Schema.Struct({ offsets: KnownOffsets, generations: Schema.Array(Schema.Number) })),
  withTopic("source topic id", 1)
)

type CheckedOffsets = ValueOf<typeof CheckedOffsetsRecord>

/** The share groups whose checked offsets apply. */
export const listCheckingGroups = (records: ControlRecords): ReadonlyArray<string> =>
  CheckingRecord.list(records).map(([[groupId]]) => groupId)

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

export const findCheckedOffsets = (
  records: ControlRecords,
  groupId: string,
  topicId: string
): CheckedOffsets | undefined => CheckedOffsetsRecord.get(records, [groupId, topicId])

export const planCheckedOffsets = (groupId: string, topicId: string, checked: CheckedOffsets): ControlRecord =>
  CheckedOffsetsRecord.make([groupId, topicId], checked)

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
    return planCheckedOffsets(groupId, topicId, {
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
    const checked = findCheckedOffsets(records, groupId, at.topicId)
    const checkedGeneration = checked?.generations[at.partition] ?? -1
    if (checkedGeneration < generation) return []
    // Once the check has reached a later generation, it needs nothing of this one.
    const end = checkedGeneration > generation ? Infinity : checked?.offsets[at.partition] ?? 0
    return subtract(between(0, end), rangeSet(listRedelivered(at)))
  }
}

export const toRedeliveredRecords = (at: PartitionById, ranges: RangeSet): ReadonlyArray<ControlRecord> =>
  ranges.map(({ first, last }) =>
    RedeliveredRecord.make([at.topicId, String(at.partition), String(first), String(last)], true)
  )

/** Decodes the records once, and returns the stored ranges by partition. They may overlap. */
export const readRedelivered = (records: ControlRecords): (at: PartitionById) => ReadonlyArray<OffsetRange> => {
  const keys = Map.groupBy(RedeliveredRecord.list(records), ([[topicId, partition]]) => `${topicId}/${partition}`)
  return ({ partition, topicId }) =>
    (keys.get(`${topicId}/${partition}`) ?? []).map(([[, , first, last]]) => ({
      first: Number(first),
      last: Number(last)
    }))
}

/** Deletes the redelivered ranges that have been mirrored. */
export const planEndOfRedeliveries = (
  records: ControlRecords,
  doneIn: (at: PartitionById) => RangeSet
): ReadonlyArray<ControlRecord> =>
  RedeliveredRecord.tombstonesWhere(
    records,
    ([topicId, partition, first, last]) =>
      firstUncovered(doneIn({ topicId, partition: Number(partition) }), Number(first)) > Number(last)
  )

/** Repair has reported the offsets below this one that it could no longer read. */
export const findReportedEnd = (records: ControlRecords, { partition, topicId }: PartitionById): number =>
  UnreadOffsetsRecord.get(records, [topicId, String(partition)]) ?? 0

export const planReportedEnd = ({ partition, topicId }: PartitionById, end: number): ControlRecord =>
  UnreadOffsetsRecord.make([topicId, String(partition)], end)
