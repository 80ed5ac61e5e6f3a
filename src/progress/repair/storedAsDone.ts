/**
 * Reads which offsets the control topic shows as done, in share mode without the ledger: the checked offsets, and those that a
 * process without the offset map has stored. Only releases up to 0.11.0 ran that way. Pure.
 */
import { Schema } from "effect"
import { type ControlRecord, type ControlRecords, defineKind, withTopic } from "../../flow/control/recordKind.ts"
import type { PartitionById } from "../../kafka/wire/partitionName.ts"
import { between, EMPTY, intersect, type RangeSet, subtract, union } from "../../util/offsetRanges.ts"
import { type GenerationOf, readGenerations } from "../../offsets/generations.ts"
import { readChecked } from "../../flow/state/repair.ts"
import { json, Ranges, TwoParts } from "../../flow/control/fields.ts"

/** [source topic id, writer id]: the unchecked done offsets of a process without the offset map, which releases up to 0.11.0 wrote. */
export const ProcessedRecord = defineKind(
  "processed",
  TwoParts,
  json(Schema.Array(Schema.Struct({ partition: Schema.Number, generation: Schema.Number, ranges: Ranges }))),
  withTopic("source topic id", 0)
)

const keyOf = ({ partition, topicId }: PartitionById): string => `${topicId}/${partition}`

/** What all processes have stored, without the offsets that a later replay mirrors again. */
export const readProcessed = (records: ControlRecords, generationOf: GenerationOf): (at: PartitionById) => RangeSet => {
  const stored = new Map<string, RangeSet>()
  for (const [[topicId], entries] of ProcessedRecord.list(records)) {
    for (const { generation, partition, ranges } of entries) {
      const { replay } = generationOf(topicId, partition)
      const isSuperseded = replay !== undefined && replay.generation > generation
      const key = keyOf({ topicId, partition })
      const valid = isSuperseded ? intersect(ranges, between(0, replay.keptBelow)) : ranges
      stored.set(key, union(stored.get(key) ?? [], valid))
    }
  }
  return (at) => stored.get(keyOf(at)) ?? EMPTY
}

/** Returns the offsets that the control topic shows as done. */
export const readStoredAsDone = (records: ControlRecords, groupId: string): (at: PartitionById) => RangeSet => {
  const generationOf = readGenerations(records)
  const listChecked = readChecked(records, groupId)
  const listProcessed = readProcessed(records, generationOf)
  return (at) => {
    const generation = generationOf(at.topicId, at.partition).replay?.generation ?? 0
    return union(listChecked(at, generation), listProcessed(at))
  }
}

/** Deletes the stored offsets that repair has checked. */
export const planEvidenceRemovals = (records: ControlRecords, groupId: string): ReadonlyArray<ControlRecord> => {
  const listChecked = readChecked(records, groupId)
  return ProcessedRecord.list(records)
    .filter(([[topicId], entries]) =>
      entries.every(({ generation, partition, ranges }) =>
        subtract(ranges, listChecked({ topicId, partition }, generation)).length === 0
      )
    )
    .map(([key]) => ProcessedRecord.tombstone(key))
}
