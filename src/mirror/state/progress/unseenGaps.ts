/**
 * Finds source gaps in partitions from which the flow has mirrored nothing yet: empty ones, added ones, and those of a recreated
 * topic. Neither a group offset nor the ledger shows those gaps, so the flow stores the log start offsets that it has accounted
 * for. A new topic has no gap, because its records may have expired before the file selected it.
 */
import { Effect } from "effect"
import { findTopics } from "../../../kafka/admin/findTopics.ts"
import { readGroupProgress } from "../../../kafka/admin/groupProgress.ts"
import { reachableEnds } from "../../../kafka/admin/listOffsets.ts"
import { startOf } from "../../../config/flowStart.ts"
import { offsetModeOf } from "../../../config/offsetMode.ts"
import { firstUncovered, type RangeSet } from "../../../util/offsetRanges.ts"
import type { WireError } from "../../../kafka/wire/errors.ts"
import {
  partitionName,
  partitionNameOf,
  partitionNames,
  type SourcePartition
} from "../../../kafka/wire/partitionName.ts"
import { wasRecreated } from "../../../kafka/wire/topicId.ts"
import { findOpenings, hasSelectionMoved } from "../commandRecords/directions.ts"
import { readCommands } from "../commandRecords/flowCommands.ts"
import { findReplay } from "../commandRecords/replays.ts"
import type { ControlRecord, ControlRecords } from "../controlTopic/recordKind.ts"
import { DirectionRecord } from "../commandRecords/controlRecords.ts"
import { LogStartsRecord } from "../topics/controlRecords.ts"
import type { ConnectedFlow } from "../topics/connectedFlow.ts"
import { listSourcePartitions, type MirroredTopic } from "../topics/selectTopics.ts"
import { firstOffsetToMirror, readIdentities } from "../topics/topicIds.ts"
import { makeGapRules } from "./gapRules.ts"
import { isPurged } from "./purges.ts"
import { type FoundGap, toFoundGap } from "./sourceGaps.ts"

export interface DoneLookup {
  /** All offsets that the ledger has for a partition. */
  readonly doneIn: (at: SourcePartition) => Effect.Effect<RangeSet, WireError>
  /** False if the flow has no ledger, or may have mirrored records without it. */
  readonly isLedgerComplete: Effect.Effect<boolean, WireError>
}

export type GapContext = Pick<ConnectedFlow, "chain" | "clusters" | "flow"> & DoneLookup

export interface UnseenGaps {
  readonly gaps: ReadonlyArray<FoundGap>
  /** Write these unless a gap stops the flow. The gaps are then not found again. */
  readonly records: ReadonlyArray<ControlRecord>
  /** Those of new topics. Write them only when the lanes are about to start, because retention goes on until then. */
  readonly firstRecords: ReadonlyArray<ControlRecord>
}

interface WatchedTopic extends MirroredTopic {
  /** As in LogStartsRecord. */
  readonly accounted: ReadonlyArray<number | null>
  /** It has replaced a mirrored topic, and no process has seen it yet. */
  readonly isRecreated: boolean
  readonly isNew: boolean
}

/** Offsets that the source has deleted since they were last accounted for. */
interface DeletedRange extends SourcePartition {
  readonly of: WatchedTopic
  readonly from: number
  readonly to: number
}

export type LogStarts = ReadonlyMap<string, number>

const listWatchedTopics = (
  { clusters }: GapContext,
  records: ControlRecords,
  topics: ReadonlyArray<MirroredTopic>,
  starts: LogStarts
): ReadonlyArray<WatchedTopic> => {
  const identities = readIdentities(records)
  return topics.map((topic) => {
    const { partitions, source, sourceId } = topic
    const known = [...identities.get(source) ?? []]
    const isRecreated = known.some(([, { cluster }]) => cluster === clusters.sourceId) &&
      known.every(([id]) => wasRecreated(id, sourceId))
    const stored = LogStartsRecord.get(records, [source, sourceId])
    const isNew = stored === undefined && !isRecreated && findOpenings(records, topic) === null
    const accounted = partitionNames(source, partitions).map((name, partition) =>
      isNew || stored?.[partition] === null ? starts.get(name) ?? null : stored?.[partition] ?? 0
    )
    return { ...topic, accounted, isNew, isRecreated }
  })
}

/** A replay reports its own gaps. */
const listDeletedRanges = (
  { flow }: GapContext,
  records: ControlRecords,
  topic: WatchedTopic,
  starts: LogStarts
): ReadonlyArray<DeletedRange> => {
  const { listAccounted } = makeGapRules(() => records)
  return listSourcePartitions(topic).flatMap((at) => {
    const first = firstOffsetToMirror(records, startOf(flow, at.topic), at) ?? 0
    const from = firstUncovered(listAccounted(at), Math.max(first, topic.accounted[at.partition] ?? 0))
    const to = starts.get(partitionNameOf(at)) ?? 0
    return from < to && findReplay(records, at) === null ? [{ ...at, of: topic, from, to }] : []
  })
}

const listTopicsOf = (ranges: ReadonlyArray<DeletedRange>) => [...new Set(ranges.map(({ of }) => of))]

const selectUnread = Effect.fnUntraced(function*(context: GapContext, ranges: ReadonlyArray<DeletedRange>) {
  const { clusters: { source }, doneIn, flow } = context
  const unread: Array<DeletedRange> = []
  if (ranges.length === 0) return unread
  const progress = yield* readGroupProgress(flow.groupProtocol.value, source, flow.groupId, listTopicsOf(ranges))
  for (const range of ranges.filter((at) => !progress.has(partitionNameOf(at)))) {
    if ((yield* doneIn(range)).length === 0 && !(yield* isPurged(source, range))) unread.push(range)
  }
  return unread
})

/** The group may have lost its offsets, or have a new id. So a gap is certain only if the target cannot have had the records. */
const readCertainty = Effect.fnUntraced(function*(
  { chain, clusters: { target } }: GapContext,
  records: ControlRecords,
  topics: ReadonlyArray<WatchedTopic>
) {
  const found = yield* findTopics(target, topics.map((topic) => topic.target))
  const logs = [...found].map(([name, { partitions }]) => ({ source: name, partitions: partitions.length }))
  const ends = yield* reachableEnds(target, logs, false)
  return ({ of: topic, partition }: DeletedRange): boolean => {
    if (topic.isRecreated) return true
    const name = partitionName(topic.target, partition)
    const firstCopy = findOpenings(records, topic)?.[partition]?.targetOffset ?? 0
    // A transform may have dropped the records, or routed them elsewhere.
    return chain === null && !ends.missing.has(name) && (ends.found.get(name) ?? 0) <= firstCopy
  }
})

const isAccepted = ({ flow }: GapContext, records: ControlRecords, range: DeletedRange): boolean => {
  // Such a flow cannot set on.source.gap: continue.
  if (offsetModeOf(flow).keepsOffsets) return true
  if (findOpenings(records, range.of) !== null) return false
  // The records may have expired while the topic waited for `reverse`.
  return hasSelectionMoved(records) || DirectionRecord.get(records, [range.topic]) !== undefined
}

const planRecords = (
  records: ControlRecords,
  topics: ReadonlyArray<WatchedTopic>,
  reported: ReadonlyArray<DeletedRange>
): ReadonlyArray<ControlRecord> => {
  const ends = new Map(reported.map((range) => [partitionNameOf(range), range.to]))
  return topics.flatMap(({ accounted, source, sourceId }) => {
    const offsets = accounted.map((offset, partition) => ends.get(partitionName(source, partition)) ?? offset)
    const isStored = LogStartsRecord.get(records, [source, sourceId])?.join() === offsets.join()
    return isStored ? [] : [LogStartsRecord.make([source, sourceId], offsets)]
  })
}

/** Call it before the lanes read these topics. A paused topic's gaps are found once it is resumed. */
export const findUnseenGaps = Effect.fnUntraced(
  function*(
    context: GapContext,
    records: ControlRecords,
    topics: ReadonlyArray<MirroredTopic>,
    starts: LogStarts
  ): Effect.fn.Return<UnseenGaps, WireError> {
    const watched = listWatchedTopics(context, records, topics, starts)
    const { may } = readCommands(records)
    const deleted = watched.filter(({ source }) => may("records", source))
      .flatMap((topic) => listDeletedRanges(context, records, topic, starts))
    const unread = yield* selectUnread(context, deleted)
    const changes = {
      records: planRecords(records, watched.filter(({ isNew }) => !isNew), unread),
      firstRecords: planRecords(records, watched.filter(({ isNew }) => isNew), [])
    }
    if (unread.length === 0) return { gaps: [], ...changes }
    const isCertain = yield* readCertainty(context, records, listTopicsOf(unread))
    const gaps = unread.map((range) => {
      const atMost = range.to - range.from
      return toFoundGap(
        { ...range, atLeast: isCertain(range) ? atMost : 0, atMost },
        isAccepted(context, records, range)
      )
    })
    return { gaps, ...changes }
  }
)
