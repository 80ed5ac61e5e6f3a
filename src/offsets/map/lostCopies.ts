/** Finds the copies of records that the source has lost, because its topic was deleted or its log truncated. Pure. */
import { DirectionRecord } from "../../flow/commands/controlRecords.ts"
import { findReplay, listReplayHistory } from "../../flow/commands/replays.ts"
import { findTargetId } from "../../topics/targetIds.ts"
import { readIdentities } from "../../topics/topicIds.ts"
import { between, EMPTY, type RangeSet, union } from "../../util/offsetRanges.ts"
import { findReusedFrom } from "../gaps/storedGaps.ts"
import type { ResumeRequest } from "./bounds.ts"
import { generationOf, targetMapOf } from "./offsetMap.ts"
import { toTargetRanges } from "./run.ts"
import { findSourceMap, toSourcePartition, type TranslationSnapshot } from "./snapshot.ts"

/** A pass needs them for each offset that it advances. */
const identitiesOf = new WeakMap<TranslationSnapshot["records"], ReturnType<typeof readIdentities>>()

/** The target offset after the records of the source topic's deleted predecessors. 0 if it has none. */
const findDeletedEnd = ({ map, records, target: bounds }: TranslationSnapshot, request: ResumeRequest): number => {
  const { partition, target, topic: { source, sourceId } } = request
  const identities = identitiesOf.get(records) ?? readIdentities(records)
  identitiesOf.set(records, identities)
  const targetId = bounds.topics.get(target.topic)?.id
  const ends = [...identities.get(source)?.keys() ?? []]
    .filter((id) => id !== sourceId && findTargetId(records, target.topic, id) === targetId)
    .map((id) => targetMapOf(map.sourcePartition(id, partition), target.topic, target.partition)?.runs.targetEnd ?? 0)
  // The map lacks the records that the target had when `reverse` opened the direction.
  const direction = DirectionRecord.get(records, [source])
  const hasOriginals = direction?.isOpen === true && direction.topicId !== sourceId && direction.targetId === targetId
  return Math.max(0, ...ends, hasOriginals ? direction.partitions[partition]?.targetOffset ?? 0 : 0)
}

const listTruncatedCopies = ({ map, records }: TranslationSnapshot, request: ResumeRequest): RangeSet => {
  const at = toSourcePartition(request)
  const entry = findSourceMap(map, request)
  const replay = findReplay(records, at)
  // A replay that starts at 0 writes to a new target topic.
  if (entry === null || replay === null || replay.start?.targetOffset === 0) return EMPTY
  return map.supersededOf(entry).map((superseded) => {
    const written = listReplayHistory(replay).findLast(({ generation }) => generation < generationOf(superseded))
    const lostFrom = findReusedFrom(records, at, written?.generation ?? 0)
    const runs = targetMapOf(superseded, request.target.topic, request.target.partition)?.runs
    return runs === undefined || lostFrom === Infinity ? EMPTY : toTargetRanges(runs.listFrom(lostFrom))
  }).reduce(union, EMPTY)
}

/** Their offsets in the request's target partition. No source offset translates to them. */
export const listLostCopies = (snapshot: TranslationSnapshot, request: ResumeRequest): RangeSet =>
  union(between(0, findDeletedEnd(snapshot, request)), listTruncatedCopies(snapshot, request))
