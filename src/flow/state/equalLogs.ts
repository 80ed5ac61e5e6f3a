/** Where a flow with `offsets: equal` has begun each copy, and where one has diverged. Each kind's comment begins with the parts of its key. */
import { Schema } from "effect"
import { json, Text, TwoParts } from "../control/fields.ts"
import { type ControlRecord, type ControlRecords, defineKind, type ValueOf, withFlow } from "../control/recordKind.ts"

/** []: the producer id that all processes share, in decimal. The first process to store one wins. */
export const EqualProducerRecord = defineKind("equal-producer", Schema.Tuple([]), Text, withFlow("flow"))

/** [target topic id, partition, offset]: the partition has this source topic's records from this offset on, after any padding. */
export const EqualStartRecord = defineKind(
  "equal-start",
  Schema.Tuple([Text, Text, Text]),
  json(Schema.Struct({ topic: Text, topicId: Text, target: Text })),
  withFlow("topic")
)

/** [target topic id, partition]: from this offset on the partition may differ from its source, so it stays blocked. */
export const DivergedRecord = defineKind(
  "diverged",
  TwoParts,
  json(Schema.Struct({
    offset: Schema.Number,
    problem: Text,
    /** When the flow found that the source has lost these records. Absent for other causes, and from earlier releases. */
    truncatedAtMs: Schema.optionalKey(Schema.Number)
  })),
  withFlow("topic")
)

interface CopyPartition {
  readonly targetId: string
  readonly partition: number
}

/** From `offset` on, the copy has the records of the source topic `topic`. */
export interface EqualStart extends CopyPartition {
  readonly offset: number
  readonly topic: string
  readonly topicId: string
  readonly target: string
}

type Divergence = ValueOf<typeof DivergedRecord>

export const readEqualLogs = (records: ControlRecords) => ({
  /** In decimal. */
  findProducerId: (): string | undefined => EqualProducerRecord.get(records, []),
  /** Also has the starts of target topics that were deleted since. */
  listStarts: (): ReadonlyArray<EqualStart> =>
    EqualStartRecord.list(records).map(([[targetId, partition, offset], topics]) => (
      { ...topics, targetId, partition: Number(partition), offset: Number(offset) }
    )),
  findDivergence: ({ partition, targetId }: CopyPartition): Divergence | undefined =>
    DivergedRecord.get(records, [targetId, String(partition)]),
  /** Also has the partitions of target topics that were deleted since. */
  listDiverged: () => {
    const diverged = DivergedRecord.list(records)
    if (diverged.length === 0) return []
    const names = new Map(EqualStartRecord.list(records).map(([[targetId], topics]) => [targetId, topics]))
    return diverged.flatMap(([[targetId, partition], value]) => {
      const topics = names.get(targetId)
      return topics === undefined ? [] : [{ ...topics, ...value, targetId, partition: Number(partition) }]
    })
  }
})

export const planEqualProducer = (producerId: number | bigint): ControlRecord =>
  EqualProducerRecord.make([], String(producerId))

export const planEqualStart = (
  { offset, partition, target, targetId, topic, topicId }: EqualStart
): readonly [key: string, value: string] =>
  EqualStartRecord.make([targetId, String(partition), String(offset)], { topic, topicId, target })

export const planDivergence = (
  { partition, targetId }: CopyPartition,
  divergence: Divergence
): readonly [key: string, value: string] => DivergedRecord.make([targetId, String(partition)], divergence)
