/**
 * Finds the copies of records that the source has lost, because its topic was deleted or its log truncated. Pure.
 *
 * Only the target still has these records, so a group that is moved past them never reads them. After a truncation the flow
 * replays the partition as a new generation, and the map keeps the earlier generation's copies as superseded ones.
 *
 * An example: the flow has mirrored offsets 0 to 99, and the source is truncated to 90 and grows again. The target then has the
 * lost records 90 to 99, followed by the new records from 90 on. A group at source offset 95 may have read five of either.
 * `ReadEvidence` has what can show which lost records it has read, and all others count as unread.
 */
import { findReplay } from "../flow/state/replays.ts"
import { partitionNameOf } from "../kafka/wire/partitionName.ts"
import { between, type RangeSet, subtract, union } from "../util/offsetRanges.ts"
import { findReusedFrom } from "../flow/state/storedGaps.ts"
import type { ResumeRequest } from "./bounds.ts"
import { generationOf, targetMapOf } from "./offsetMap.ts"
import { toTargetRanges } from "./run.ts"
import type { Runs } from "./runs.ts"
import { findSourceMap, toSourcePartition, type TranslationSnapshot } from "./snapshot.ts"
import { listReplayHistory } from "../flow/state/upgrade.ts"
import { readHistory, type StoredHistory } from "../flow/state/topicHistory.ts"

/** A pass needs the topics' ids for each offset that it advances. */
const histories = new WeakMap<TranslationSnapshot["records"], StoredHistory>()

/** The target offset after the records of the source topic's deleted predecessors. 0 if it has none. */
const findDeletedEnd = ({ map, records, target: bounds }: TranslationSnapshot, request: ResumeRequest): number => {
  const { partition, target, topic } = request
  const history = histories.getOrInsertComputed(records, () => readHistory(records))
  const source = history.source(topic)
  const targetId = bounds.topics.get(target.topic)?.id
  const ends = source.listPredecessorsIn(target.topic, targetId)
    .map((id) => targetMapOf(map.sourcePartition(id, partition), target.topic, target.partition)?.runs.targetEnd ?? 0)
  // The map lacks the records that the target had when `reverse` opened the direction.
  return Math.max(0, ...ends, source.listInheritedEnds(targetId)[partition] ?? 0)
}

/** The copies of one generation, whose source log has lost the offsets from `lostFrom` on. */
interface LostLog {
  readonly lostFrom: number
  readonly runs: Runs
}

/** The oldest first. */
const listLostLogs = ({ map, records }: TranslationSnapshot, request: ResumeRequest): ReadonlyArray<LostLog> => {
  const entry = findSourceMap(map, request)
  if (entry === null || generationOf(entry) === 0) return []
  const at = toSourcePartition(request)
  const replay = findReplay(records, at)
  // A replay that starts at 0 writes to a new target topic.
  if (replay === null || replay.start?.targetOffset === 0) return []
  return map.supersededOf(entry).flatMap((superseded) => {
    const written = listReplayHistory(replay).findLast(({ generation }) => generation < generationOf(superseded))
    const lostFrom = findReusedFrom(records, at, written?.generation ?? 0)
    const runs = targetMapOf(superseded, request.target.topic, request.target.partition)?.runs
    return runs === undefined || lostFrom >= runs.sourceEnd ? [] : [{ lostFrom, runs }]
  })
}

export const hasLostCopies = (snapshot: TranslationSnapshot, request: ResumeRequest): boolean =>
  listLostLogs(snapshot, request).length > 0

/** What shows how far a group has got in a log that the source has lost. */
export interface ReadEvidence {
  /** The group's offset on the target. */
  readonly current: number
  /** The source offset that was synced as `current`. A group that is ahead of the flow has read more than `current` shows. */
  readonly syncedFrom: number | null
  /** The group's committed offset, if it is from the log that diverges from the present one at the request's position. */
  readonly staleOffset: number | null
}

/** The target offsets from `from` on that have the copies of the source offsets from `source` on. */
const listCopiesFrom = ({ lostFrom, runs }: LostLog, source: number, from: number): RangeSet =>
  subtract(toTargetRanges(runs.listFrom(Math.max(lostFrom, source))), between(0, from))

const listUnreadByLog = (snapshot: TranslationSnapshot, request: ResumeRequest, evidence: ReadEvidence) => {
  const logs = listLostLogs(snapshot, request)
  const from = Math.max(evidence.current, snapshot.target.starts.get(partitionNameOf(request.target)) ?? 0)
  // Group sync has not got the group past this log, so it has not synced an offset of a later one.
  const next = logs.find((log) => listCopiesFrom(log, 0, evidence.current).length > 0)
  // Unless it has got the group into that log, it may have synced the end of an earlier one.
  const isEntered = (log: LostLog): boolean => (listCopiesFrom(log, 0, 0)[0]?.first ?? Infinity) < evidence.current
  const synced = next !== undefined && (next === logs[0] || isEntered(next)) ? next : undefined
  // If two logs were truncated at the same offset, a stale offset may be from either, and proves nothing.
  const [stale, other] = logs.filter(({ lostFrom }) => lostFrom === request.position)
  return logs.map((log) => {
    const readBelow = Math.max(
      log === synced ? evidence.syncedFrom ?? 0 : 0,
      log === stale && other === undefined ? evidence.staleOffset ?? 0 : 0
    )
    return { lostFrom: log.lostFrom, offsets: listCopiesFrom(log, readBelow, from) }
  })
}

/** The offsets in the request's target partition of the lost records that the group is not known to have read. */
export const listUnreadLostCopies = (
  snapshot: TranslationSnapshot,
  request: ResumeRequest,
  evidence: ReadEvidence
): RangeSet => {
  const start = snapshot.target.starts.get(partitionNameOf(request.target)) ?? 0
  const deleted = between(Math.max(evidence.current, start), findDeletedEnd(snapshot, request))
  return listUnreadByLog(snapshot, request, evidence).map(({ offsets }) => offsets).reduce(union, deleted)
}

/**
 * The first of those offsets in a log that was truncated at or after the group's position, or Infinity. The group has read no
 * record that follows it, so it can resume there without skipping or repeating one.
 */
export const findNextLostCopy = (
  snapshot: TranslationSnapshot,
  request: ResumeRequest,
  evidence: ReadEvidence
): number => {
  const ahead = listUnreadByLog(snapshot, request, evidence).filter(({ lostFrom }) => request.position <= lostFrom)
  return Math.min(...ahead.map(({ offsets }) => offsets[0]?.first ?? Infinity))
}

/** Whether the group has gone on past a truncation on the source, while lost records follow its offset on the target. */
export const hasPassedLostCopies = (snapshot: TranslationSnapshot, request: ResumeRequest, current: number): boolean =>
  listLostLogs(snapshot, request).some((log) =>
    request.position > log.lostFrom && listCopiesFrom(log, 0, current).length > 0
  )
