/** Describes, for the offset map, the copies that another mirror has written, or the flow before it had a map. Changes nothing. */
import { Effect } from "effect"
import type { FlowClusters } from "../flow/connect.ts"
import type { ControlRecords } from "../flow/control/recordKind.ts"
import { findTopics } from "../kafka/admin/findTopics.ts"
import { listHighWatermarks } from "../kafka/admin/listOffsets.ts"
import type { WireError } from "../kafka/wire/errors.ts"
import { partitionName, partitionNameOf, type SourcePartition } from "../kafka/wire/partitionName.ts"
import { listSourcePartitions, type MirroredTopic } from "../topics/selectTopics.ts"
import { between } from "../util/offsetRanges.ts"
import { topicIdOf } from "./laneRecords.ts"
import type { SourceEntry } from "./record.ts"
import { looseRun, type Run } from "./run.ts"
import { readEarlierMirror } from "../flow/state/earlierMirror.ts"

interface EarlierCopies {
  readonly at: SourcePartition
  readonly entry: SourceEntry
}

interface CopiedLogs {
  readonly at: SourcePartition
  readonly targetId: string
  readonly sourceEnd: number
  readonly targetEnd: number
}

/** The records may be anywhere on the target, unless a take-over has found out more. */
const listRuns = (records: ControlRecords, { at, sourceEnd, targetEnd, targetId }: CopiedLogs): ReadonlyArray<Run> => {
  const known = readEarlierMirror(records).findRuns(at)
  const applies = known?.sourceId === at.topicId && known.targetId === targetId && known.sourceEnd <= sourceEnd &&
    known.targetEnd <= targetEnd
  if (!applies) return [looseRun(0, sourceEnd, 0, targetEnd - 1)]
  if (known.sourceEnd === sourceEnd || known.targetEnd === targetEnd) return known.runs
  return [...known.runs, looseRun(known.sourceEnd, sourceEnd - known.sourceEnd, known.targetEnd, targetEnd - 1)]
}

/** Each entry covers the offsets below the group's position, and has runs for the records below the source's current end offset. */
export const readEarlierCopies = Effect.fnUntraced(function*(
  { source, target }: Pick<FlowClusters, "source" | "target">,
  topics: ReadonlyArray<MirroredTopic>,
  positionOf: (at: SourcePartition) => number,
  records: ControlRecords = new Map()
): Effect.fn.Return<ReadonlyArray<EarlierCopies>, WireError> {
  const begun = topics.filter((topic) => listSourcePartitions(topic).some((at) => positionOf(at) > 0))
  if (begun.length === 0) return []
  const existing = yield* findTopics(target, begun.map((topic) => topic.target))
  const targetEnds = yield* listHighWatermarks(target, existing)
  // Fetched after the target's end offsets, so that later source records land after those.
  const ends = yield* listHighWatermarks(source, begun)
  return begun.flatMap((topic) =>
    listSourcePartitions(topic).flatMap((at) => {
      const { partition } = at
      const position = positionOf(at)
      const end = Math.max(position, ends.get(partitionNameOf(at)) ?? 0)
      const targetEnd = targetEnds.get(partitionName(topic.target, partition)) ?? 0
      // An empty target means that the mirrored records are gone, or that a transform chose other topics for them.
      if (position === 0 || targetEnd === 0) return []
      const topicId = topicIdOf(topic.source, topic.sourceId)
      const targetId = existing.get(topic.target)?.id ?? ""
      const runs = listRuns(records, { at, targetId, sourceEnd: end, targetEnd })
      const targets = [{ topic: topic.target, partition, runs }]
      return [{ at, entry: { topicId, partition, done: between(0, position), targets } }]
    })
  )
})
