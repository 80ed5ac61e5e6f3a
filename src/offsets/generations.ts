/**
 * Connects the offset map to a flow's replays. The map keeps only the newest copy of a replayed record. Pure.
 *
 * Each entry of the map names its generation. When the map gets an entry of a later one, it sets the partition's earlier copies
 * aside, except those below `keptBelow`, which the replay does not copy again. So an entry without offsets is enough to apply a
 * replay.
 */
import { keptBelow, listReplays } from "../flow/state/replays.ts"
import type { ControlRecords } from "../flow/control/recordKind.ts"
import type { OffsetMap } from "./offsetMap.ts"
import type { SourceEntry } from "./record.ts"

/** Returns the field that marks a map entry as part of a replay, if the partition has had one. */
export type GenerationOf = (topicId: string, partition: number) => Pick<SourceEntry, "replay">

/** One entry without offsets for each replay that has started. */
const listEntries = (records: ControlRecords) =>
  listReplays(records).filter(({ start }) => start !== null).map((one) => ({
    topicId: one.topicId,
    partition: one.partition,
    replay: { generation: one.generation, keptBelow: keptBelow(one) },
    done: [],
    targets: []
  }))

export const readGenerations = (records: ControlRecords): GenerationOf => {
  const byKey = new Map(
    listEntries(records).map(({ partition, replay, topicId }) => [`${topicId}/${partition}`, { replay }])
  )
  return (topicId, partition) => byKey.get(`${topicId}/${partition}`) ?? {}
}

/** Drops the copies that replays supersede, including those of replays that have not written a map record yet. */
export const applyReplays = (map: OffsetMap, records: ControlRecords): void =>
  map.add({ clusterId: map.clusterId, sources: listEntries(records) })
