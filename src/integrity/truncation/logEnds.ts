/**
 * Reads where source logs and their leader epochs end. That shows where an unclean election has truncated a log (KIP-320).
 *
 * An example: the flow knows that a log had reached offset 100 in epoch 3. The leader now has epoch 4, and responds to
 * OffsetForLeaderEpoch that epoch 3 ends at 90. So the offsets 90 to 99 are lost, even if the log has grown past 100 again. As in
 * Kafka, an epoch of -1 means none.
 */
import { Effect } from "effect"
import { type EpochEnd, readEpochEnds } from "../../kafka/admin/epochEnds.ts"
import { listReachableHighWatermarks, type TopicLogs } from "../../kafka/admin/listOffsets.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import { partitionName, type SourcePartition } from "../../kafka/wire/partitionName.ts"
import { isTopicId, wasRecreated } from "../../kafka/wire/topicId.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import { endOfBatch } from "../../offsets/batchFingerprint.ts"
import type { BatchFingerprint } from "../../offsets/record.ts"
import { type MirroredPartition, toSourcePartition } from "../../offsets/snapshot.ts"
import type { KnownLog, LostOffsets } from "./knownLogs.ts"

/** What the flow knew about a log before its check. */
export interface CheckedPartition extends MirroredPartition {
  readonly known: KnownLog | undefined
  /** The offset after the last one that the flow had processed in the known epoch or before. 0 if that is unknown. */
  readonly processed: number
  /** The last batch that any process has stored, and the end of the offsets in the offset map. Both may be of a later epoch. */
  readonly storedBatch?: BatchFingerprint | undefined
  readonly mappedEnd?: number
  /** The offset map may have a later batch. */
  readonly needsMap: boolean
  /**
   * The previous check has found the log too short, but left the verdict to this one, because a new leader may only be catching up.
   */
  readonly wasShort: boolean
  /** The leader may have restarted since the last check, or this is the first. */
  readonly wasInterrupted: boolean
  /** Another log has shown a restore, so the processed records after this one's last batch may have been replaced too. */
  readonly followsRestore?: boolean
  /** What a consumer has found when it validated its position. */
  readonly reported: LostOffsets | null
}

/** A partition's current leader epoch and high watermark, and where the known epoch ends in its log. */
export interface LogSample extends CheckedPartition {
  readonly now: EpochEnd
  /** Null if it was not requested, or the leader does not know it. */
  readonly epochEnd: EpochEnd | null
  /** The epoch whose end that is. */
  readonly knownEpoch: number
}

export const nameOf = ({ partition, topic }: MirroredPartition): string => partitionName(topic.source, partition)

export const toRequestedLogs = (
  partitions: ReadonlyArray<MirroredPartition>
): ReadonlyArray<MirroredTopic & TopicLogs> =>
  [...Map.groupBy(partitions, ({ topic }) => topic)]
    .map(([topic, own]) => ({ ...topic, only: own.map(({ partition }) => partition) }))

/**
 * Whether the topic still has this id; null if the request failed. ListOffsets goes by name, so a recreated topic would
 * otherwise seem truncated.
 */
export const hasSameTopicId = (
  cluster: Cluster,
  { topic, topicId }: Pick<SourcePartition, "topic" | "topicId">
): Effect.Effect<boolean | null> =>
  cluster.topics([topic]).pipe(
    Effect.map((found) => {
      const now = found.get(topic)
      return now !== undefined && !wasRecreated(topicId, now.id)
    }),
    Effect.catch(() => Effect.succeed(null))
  )

/** The highest end offset that the log is known to have had. */
export const findReached = ({ known, mappedEnd = 0, processed, reported, storedBatch }: CheckedPartition): number =>
  Math.max(
    known?.end ?? 0,
    endOfBatch(known?.lastBatch),
    processed,
    mappedEnd,
    endOfBatch(storedBatch),
    reported?.to ?? 0
  )

/** Omits the partitions whose leader has not responded. */
export const sampleLogs = Effect.fnUntraced(function*(source: Cluster, partitions: ReadonlyArray<CheckedPartition>) {
  const { epochs, found } = yield* listReachableHighWatermarks(source, toRequestedLogs(partitions))
  const sampled = partitions.flatMap((at) => {
    const end = found.get(nameOf(at))
    const epoch = epochs.get(nameOf(at)) ?? -1
    if (end === undefined) return []
    // Without a known epoch, a log that is too short has diverged at the last election.
    const knownEpoch = at.known?.epoch ?? (end < at.processed ? epoch - 1 : -1)
    const hasChanged = knownEpoch < epoch || end < findReached(at)
    return [{ ...at, now: { epoch, end }, knownEpoch, requested: hasChanged && knownEpoch <= epoch ? knownEpoch : -1 }]
  })
  const requests = sampled.filter(({ requested }) => requested >= 0)
    .map((at) => ({ ...toSourcePartition(at), epoch: at.requested }))
  const ends = yield* readEpochEnds(source, requests)
  return sampled.flatMap(({ requested, ...at }): ReadonlyArray<LogSample> => {
    const epochEnd = requested < 0 ? null : ends.get(nameOf(at))
    return epochEnd === undefined ? [] : [{ ...at, epochEnd }]
  })
})

export const hasLowerEpoch = ({ known, now }: LogSample): boolean => now.epoch >= 0 && now.epoch < (known?.epoch ?? -1)

/** Without topic ids, only a lower epoch shows that a topic was recreated. */
export const isRecreated = (sample: LogSample): boolean => !isTopicId(sample.topic.sourceId) && hasLowerEpoch(sample)

/** Where the known epoch ends now. The log may diverge from the known one before that, but not after. */
export const findEpochEnd = (sample: LogSample): number =>
  Math.min(isRecreated(sample) ? 0 : sample.epochEnd?.end ?? sample.now.end, sample.reported?.from ?? Infinity)

/** A leader that lacks the known epoch may have kept records of the earlier one, which the known log had replaced. */
export const findCommonEnd = (sample: LogSample): number => {
  const { earlier = null } = sample.known ?? {}
  const lacksEpoch = earlier !== null && sample.epochEnd !== null && sample.epochEnd.epoch <= earlier.epoch
  return Math.min(findEpochEnd(sample), lacksEpoch ? earlier.end : Infinity)
}

export const wasElected = ({ epochEnd, knownEpoch, now, reported }: LogSample): boolean =>
  reported !== null || (epochEnd !== null && now.epoch > knownEpoch)

/** What the flow knows after the check. */
export const advanceLog = (sample: LogSample, generation: number): KnownLog => {
  const { epochEnd, known, now } = sample
  if (known?.generation !== generation) return { generation, ...now, earlier: null }
  if (known.epoch === now.epoch) return { ...known, end: Math.max(known.end, now.end) }
  if (hasLowerEpoch(sample)) return { ...known, ...now, earlier: null, restores: (known.restores ?? 0) + 1 }
  return { ...known, ...now, earlier: epochEnd && { epoch: known.epoch, end: epochEnd.end } }
}

/** A deposed leader that is cut off from the controller keeps reporting its old end offset, with its old epoch. */
export const isFromCurrentLeader = Effect.fnUntraced(function*(source: Cluster, sample: LogSample) {
  const { known, now, partition, topic } = sample
  if (known === undefined || now.epoch <= known.epoch) yield* source.confirmBrokers
  const found = (yield* source.topics([topic.source])).get(topic.source)
  const epoch = found?.partitions.find((one) => one.partition === partition)?.leaderEpoch ?? -1
  return found !== undefined && !wasRecreated(topic.sourceId, found.id) && (now.epoch < 0 || epoch <= now.epoch)
})
