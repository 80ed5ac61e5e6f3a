/** Translates single offsets and checkpoints. */
import { Effect } from "effect"
import { listReachableHighWatermarks, toTopicLogs } from "../../../kafka/admin/listOffsets.ts"
import { FlowStopped } from "../../../flow/errors.ts"
import { listTargets, type ResumePoint } from "../../../offsets/resume.ts"
import { listOrigins, resumeBack } from "../../../offsets/resumeBack.ts"
import type { ProgressSnapshot, TranslationSnapshot } from "../../../offsets/snapshot.ts"
import { listLogs, NOT_KNOWN_INTACT } from "../../../integrity/truncation/intactLogs.ts"
import { nameOf } from "../../../integrity/truncation/logEnds.ts"
import type { OpenFlow } from "../../../sync/groups/groupPass.ts"
import type { OffsetRow } from "../../../sync/groups/offsetRow.ts"
import { partitionName, partitionNameOf } from "../../../kafka/wire/partitionName.ts"
import { listPositions, type RequestedPosition, type PositionQuestion } from "./request.ts"

const CONCURRENCY = 8

/** The error for an unknown topic. If the name belongs to the other cluster, it suggests the right one. */
const unknownTopicError = ({ flow, topics }: OpenFlow, at: RequestedPosition, reverse: boolean) => {
  const [name, topic] = [partitionNameOf(at), at.topic]
  const other = topics.find((one) => (reverse ? one.source : one.target) === topic && one.source !== one.target)
  if (reverse) {
    const hint = other === undefined ? "" : `; --reverse takes the topic on "${flow.target}": ${other.target}`
    return new FlowStopped({ what: `flow ${flow.name} has mirrored nothing into ${name}${hint}` })
  }
  const hint = other === undefined
    ? ""
    : `; the topic on "${flow.source}" is ${other.source}, and --reverse translates from ${topic} to it`
  return new FlowStopped({ what: `flow ${flow.name} does not mirror ${name}${hint}` })
}

const POSITION = { group: null, kind: null, committed: null, state: "" } as const
const NOT_MIRRORED = "the flow has not mirrored all records before this offset yet"
const MISSES_RECORDS = "the target lacks some unread records: they precede the flow's start, or it has deleted them"

const markInexact = (row: OffsetRow, why: string | null): OffsetRow =>
  why === null ? row : { ...row, exact: false, reason: row.reason === null ? why : `${why}; ${row.reason}` }

/** Spark's negative offsets translate to themselves. */
const keepNegative = ({ offset }: RequestedPosition, point: ResumePoint): ResumePoint =>
  offset < 0 ? { offset, exact: true, bound: null, reason: null } : point

const translateOffsetBack = Effect.fnUntraced(
  function*(opened: OpenFlow, snapshot: ProgressSnapshot, at: RequestedPosition) {
    const { clusters, flow } = opened
    const { offset, partition, topic } = at
    const back = yield* resumeBack(clusters.source, snapshot, at, Math.max(0, offset))
    if (back === null) return yield* unknownTopicError(opened, at, true)
    const { exact, offset: sourceOffset, reason } = keepNegative(at, back)
    const row: OffsetRow = {
      ...POSITION,
      flow: flow.name,
      sourceTopic: back.topic,
      sourcePartition: back.partition,
      sourceOffset,
      targetTopic: topic,
      targetPartition: partition,
      targetOffset: offset,
      exact,
      readAgain: sourceOffset === null ? 0 : back.countRereads(sourceOffset),
      reason
    }
    return [row]
  }
)

const translateOffset = Effect.fnUntraced(
  function*(opened: OpenFlow, snapshot: TranslationSnapshot, at: RequestedPosition) {
    const { flow, topics, translator } = opened
    const { offset, partition, topic } = at
    const found = topics.find((one) => one.source === topic && partition < one.partitions)
    if (found === undefined) return yield* unknownTopicError(opened, at, false)
    return yield* Effect.forEach(
      listTargets(snapshot, { topic: found, partition }),
      Effect.fnUntraced(function*(target) {
        const request = { topic: found, partition, target, position: Math.max(0, offset) }
        const { exact, offset: targetOffset, reason } = keepNegative(at, yield* translator.resume(snapshot, request))
        const misses = offset >= 0 && (yield* translator.countMissed(snapshot, request)) !== 0
        const row: OffsetRow = {
          ...POSITION,
          flow: flow.name,
          sourceTopic: topic,
          sourcePartition: partition,
          sourceOffset: offset,
          targetTopic: target.topic,
          targetPartition: target.partition,
          targetOffset,
          exact,
          readAgain: targetOffset === null || offset < 0
            ? 0
            : yield* translator.countRereads(snapshot, request, targetOffset),
          reason
        }
        // Such records would be read again once they arrive. From a source that is down, none will.
        const isPending = exact && snapshot.sourceStarts !== null && !(yield* translator.hasMapped(snapshot, request))
        return markInexact(markInexact(row, isPending ? NOT_MIRRORED : null), misses ? MISSES_RECORDS : null)
      })
    )
  }
)

/** Returns a function that removes a row's result unless its source log is intact. A source that is down cannot be checked. */
const checkSourceLogs = Effect.fnUntraced(
  function*({ findIntact, topics }: OpenFlow, snapshot: ProgressSnapshot, question: PositionQuestion) {
    const positions = listPositions(question)
    const names = new Set(positions.map(partitionNameOf))
    const logs = question.reverse
      ? listOrigins(snapshot, positions)
      : listLogs(topics).filter((at) => names.has(nameOf(at)))
    const intact = snapshot.sourceStarts === null ? null : yield* findIntact(logs)
    const result = question.reverse ? "sourceOffset" : "targetOffset"
    return (row: OffsetRow): OffsetRow =>
      intact === null || row[result] === null || intact.has(partitionName(row.sourceTopic, row.sourcePartition))
        ? row
        : { ...row, [result]: null, exact: false, readAgain: 0, reason: NOT_KNOWN_INTACT }
  }
)

export const translatePositions = Effect.fnUntraced(function*(opened: OpenFlow, question: PositionQuestion) {
  const { clusters, topics, translator } = opened
  const { kind, reverse } = question
  const snapshot = reverse ? yield* translator.readWithProgress : { ...yield* translator.read, progress: new Map() }
  const cluster = reverse ? clusters.target : clusters.source
  if (opened.flow.reverses !== undefined) {
    yield* Effect.logWarning(`the topics were reversed, so the offsets are read as those of "${cluster.name}"`)
  }
  const logs = reverse ? toTopicLogs(snapshot.target.topics) : topics
  const ends = snapshot.sourceStarts !== null ? (yield* listReachableHighWatermarks(cluster, logs)).found : null
  const translateOne = Effect.fnUntraced(function*(at: RequestedPosition) {
    const end = ends?.get(partitionNameOf(at)) ?? Infinity
    const pastEnd = `${partitionNameOf(at)} on "${cluster.name}" ends at offset ${end}, before the requested offset`
    // Such a checkpoint is probably another cluster's, and its other offsets would skip records.
    if (at.offset > end && kind === "checkpoint") return yield* new FlowStopped({ what: pastEnd })
    const rows = yield* (reverse ? translateOffsetBack : translateOffset)(opened, snapshot, at)
    return rows.map((row) => markInexact(row, at.offset > end ? pastEnd : null))
  })
  const translated = yield* Effect.forEach(listPositions(question), translateOne, { concurrency: CONCURRENCY })
  return translated.flat().map(yield* checkSourceLogs(opened, snapshot, question))
})
