/**
 * Reads which offsets the control topic shows as done, in share mode without the ledger: the checked offsets, and those that
 * earlier releases have stored in place of the offset map. Pure.
 */
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import type { PartitionById } from "../../kafka/wire/partitionName.ts"
import { type RangeSet, union } from "../../util/offsetRanges.ts"
import { readGenerations } from "../../offsets/generations.ts"
import { readChecked } from "../../flow/state/repair.ts"
import { readProcessed } from "../../flow/state/upgrade.ts"

export const readStoredAsDone = (records: ControlRecords, groupId: string): (at: PartitionById) => RangeSet => {
  const generationOf = readGenerations(records)
  const listChecked = readChecked(records, groupId)
  const listProcessed = readProcessed(records, generationOf)
  return (at) => {
    const generation = generationOf(at.topicId, at.partition).replay?.generation ?? 0
    return union(listChecked(at, generation), listProcessed(at))
  }
}
