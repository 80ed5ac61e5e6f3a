/**
 * Compares source logs with what the flow knows of them. Changes nothing.
 *
 * Leader epochs show where an unclean election has truncated a log (KIP-320). They cannot show a restore from a backup, whose
 * brokers use the lost epochs again, and a new replica lacks the epochs that compaction has emptied. So the records decide whenever
 * the epochs raise a suspicion, or the flow has not been connected since the last check.
 */
import { Effect } from "effect"
import type { ResolvedFlow } from "../../config/types.ts"
import { findReplay, listReplayHistory } from "../../flow/commands/replays.ts"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import { type EpochEnd, readEpochEnds } from "../../kafka/admin/epochEnds.ts"
import { reachableEnds, reachableStarts, type TopicLogs } from "../../kafka/admin/listOffsets.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { partitionName, type SourcePartition } from "../../kafka/wire/partitionName.ts"
import { isRetriable } from "../../kafka/wire/retry.ts"
import { isTopicId, wasRecreated } from "../../kafka/wire/topicId.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import { between, endOf, intersect } from "../../util/offsetRanges.ts"
import { type MirroredPartition, toSourcePartition } from "../map/snapshot.ts"
import {
  compareCopies,
  type ComparedLogs,
  type CopyEvidence,
  type MappedCopies,
  NO_EVIDENCE,
  readFirstRecords
} from "./compareCopies.ts"
import type { KnownLog, LogDoubt, LostOffsets } from "./knownLogs.ts"
import { makeLogSampler, type ReadLog } from "./logSampler.ts"

export interface CheckedPartition extends MirroredPartition {
  readonly known: KnownLog | undefined
  /** The offset after the last one that the flow had processed before the check. 0 if that proves nothing. */
  readonly processed: number
  /** The previous check has found the log too short. */
  readonly wasShort: boolean
  /** The leader may have restarted since the last check, or this is the first. */
  readonly wasInterrupted: boolean
  /** No lane has mirrored an offset past both `processed` and the known end. */
  readonly isProgressKnown: boolean
  /** What a consumer has found when it validated its position. */
  readonly reported: LostOffsets | null
}

export interface Truncation extends LostOffsets {
  /** The generation to which the evidence belongs. */
  readonly foundIn: number
}

export type DoubtfulLog = KnownLog & { readonly doubt: LogDoubt }

export type LogVerdict =
  | { readonly kind: "intact"; readonly log: KnownLog }
  /** `mappedEnd`: the offset after the last one that the offset map has as processed. */
  | { readonly kind: "truncated"; readonly truncation: Truncation; readonly mappedEnd: number }
  /** The log may hold other records than those that were mirrored, from an offset that could not be determined. */
  | { readonly kind: "doubtful"; readonly log: DoubtfulLog }
  /** Only the high watermark is too low. A new leader's can briefly be (KIP-207), so the next check must find that too. */
  | { readonly kind: "short" }

export interface CheckedFlow {
  readonly flow: ResolvedFlow
  readonly clusters: { readonly source: Cluster; readonly target: Cluster }
  /** This run of the flow follows their replays. */
  readonly recordsAtStart: ControlRecords
  /** Null if the flow has no offset map. */
  readonly readCopies: Effect.Effect<MappedCopies | null, WireError>
}

interface ComparingFlow extends CheckedFlow, ComparedLogs {
  /** Reads the source as the lanes do. */
  readonly readVisible: ReadLog
}

/** A partition's current leader epoch and high watermark, and where the known epoch ends in its log. */
interface LogSample extends CheckedPartition {
  readonly now: EpochEnd
  readonly epochEnd: EpochEnd | null
  /** The epoch whose end that is. */
  readonly knownEpoch: number
}

/** So many partitions share a Fetch. */
const PARTITIONS_AT_ONCE = 250
const SAMPLE_TIMEOUT_MS = 5_000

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

/** Omits the partitions whose leader has not responded. */
const sampleLogs = Effect.fnUntraced(function*(source: Cluster, partitions: ReadonlyArray<CheckedPartition>) {
  const { epochs, found } = yield* reachableEnds(source, toRequestedLogs(partitions), false)
  const sampled = partitions.flatMap((at) => {
    const [end, epoch = -1] = [found.get(nameOf(at)), epochs.get(nameOf(at))]
    if (end === undefined) return []
    // Without a known epoch, a log that is too short has diverged at the last election.
    const knownEpoch = at.known?.epoch ?? (end < at.processed ? epoch - 1 : -1)
    const hasChanged = knownEpoch < epoch || end < Math.max(at.known?.end ?? 0, at.processed)
    return [{ ...at, now: { epoch, end }, knownEpoch, requested: hasChanged && knownEpoch <= epoch ? knownEpoch : -1 }]
  })
  const requests = sampled.filter(({ requested }) => requested >= 0)
    .map((at) => ({ ...toSourcePartition(at), epoch: at.requested }))
  const ends = yield* readEpochEnds(source, requests)
  return sampled.flatMap(({ requested, ...at }): ReadonlyArray<LogSample> => {
    const epochEnd = requested < 0 ? null : ends.get(nameOf(at))
    return epochEnd === undefined ? [] : [{ ...at, epochEnd }]
  })
}, (sampling) => Effect.timeoutOrElse(sampling, { duration: SAMPLE_TIMEOUT_MS, orElse: () => Effect.succeed([]) }))

/** A malformed batch or a missing ACL takes one kind of evidence away, and must not hold the partition forever. */
const orIfLasting = <A, B>(reading: Effect.Effect<A, WireError>, fallback: B): Effect.Effect<A | B, WireError> =>
  Effect.catchIf(reading, (error) => !isRetriable(error), () => Effect.succeed(fallback))

const hasLowerEpoch = ({ known, now }: LogSample): boolean => now.epoch >= 0 && now.epoch < (known?.epoch ?? -1)

/** Without topic ids, only a lower epoch shows that a topic was recreated. */
const isRecreated = (sample: LogSample): boolean => !isTopicId(sample.topic.sourceId) && hasLowerEpoch(sample)

/** Where the known epoch ends now. The log may diverge from the known one before that, but not after. */
const findEpochEnd = (sample: LogSample): number =>
  Math.min(isRecreated(sample) ? 0 : sample.epochEnd?.end ?? sample.now.end, sample.reported?.from ?? Infinity)

/** A leader that lacks the known epoch may have kept records of the earlier one, which the known log had replaced. */
const findCommonEnd = (sample: LogSample): number => {
  const { earlier = null } = sample.known ?? {}
  const lacksEpoch = earlier !== null && sample.epochEnd !== null && sample.epochEnd.epoch <= earlier.epoch
  return Math.min(findEpochEnd(sample), lacksEpoch ? earlier.end : Infinity)
}

const findReached = ({ known, processed, reported }: LogSample): number =>
  Math.max(known?.end ?? 0, processed, reported?.to ?? 0)

/** While the flow stays connected, most checks end here, without a further request. */
const needsRecords = (sample: LogSample): boolean => {
  if (findCommonEnd(sample) < findReached(sample) || hasLowerEpoch(sample)) return true
  const mayHaveMirrored = findReached(sample) > 0 || (sample.known !== undefined && !sample.isProgressKnown)
  return sample.wasInterrupted && mayHaveMirrored
}

const findGeneration = ({ recordsAtStart }: CheckedFlow, at: MirroredPartition): number =>
  findReplay(recordsAtStart, toSourcePartition(at))?.generation ?? 0

const advanceLog = (flow: CheckedFlow, sample: LogSample): KnownLog => {
  const { epochEnd, known, now } = sample
  const generation = findGeneration(flow, sample)
  if (known?.generation !== generation) return { generation, ...now, earlier: null }
  if (known.epoch === now.epoch) return { ...known, end: Math.max(known.end, now.end) }
  if (hasLowerEpoch(sample)) return { ...known, ...now, earlier: null, restores: (known.restores ?? 0) + 1 }
  return { ...known, ...now, earlier: epochEnd && { epoch: known.epoch, end: epochEnd.end } }
}

/** A deposed leader that is cut off from the controller keeps reporting its old end offset, with its old epoch. */
const isFromCurrentLeader = Effect.fnUntraced(function*(source: Cluster, sample: LogSample) {
  const { known, now, partition, topic } = sample
  if (known === undefined || now.epoch <= known.epoch) yield* source.confirmBrokers
  const found = (yield* source.topics([topic.source])).get(topic.source)
  const epoch = found?.partitions.find((one) => one.partition === partition)?.leaderEpoch ?? -1
  return found !== undefined && !wasRecreated(topic.sourceId, found.id) && (now.epoch < 0 || epoch <= now.epoch)
})

/**
 * Compares the last batch that a lane has taken with the log, which needs no copy. "current" means that it is there, and that
 * no later record was processed. Compaction changes a batch's checksum, but never raises a timestamp.
 */
const compareLastBatch = Effect.fnUntraced(function*({ readSource }: ComparingFlow, sample: LogSample) {
  const { lastBatch } = sample.known ?? {}
  const excerpt = lastBatch && (yield* readSource(toSourcePartition(sample), lastBatch.lastOffset))
  const [batch, next] = excerpt?.batches ?? []
  if (lastBatch === undefined || !excerpt || batch === undefined) return "unknown"
  if (batch.lastOffset === lastBatch.lastOffset && batch.crc === lastBatch.crc) {
    return sample.isProgressKnown && sample.processed <= (next?.baseOffset ?? excerpt.next) ? "current" : "unknown"
  }
  const { lastOffset, maxTimestamp } = lastBatch
  const [record] = (yield* readFirstRecords(readSource, toSourcePartition(sample), lastOffset, lastOffset + 1)) ?? []
  return record !== undefined && maxTimestamp >= 0 && record.timestamp > maxTimestamp ? "replaced" : "unknown"
})

/** A replay that starts early enough has dealt with whatever the log has lost. So has any replay that follows a doubt. */
const omitReplayed = ({ recordsAtStart }: CheckedFlow, sample: LogSample, logStart: number): LogSample => {
  const { known } = sample
  if (known === undefined) return sample
  const retained = Math.max(findCommonEnd(sample), logStart)
  const isReplayed = listReplayHistory(findReplay(recordsAtStart, toSourcePartition(sample)))
    .some(({ from, generation }) => generation > known.generation && (from ?? Infinity) <= retained)
  const { epoch, generation } = known
  return isReplayed ? { ...sample, known: { generation, epoch, end: 0, earlier: known.earlier } } : sample
}

/** What a log has certainly lost, and what it may have. */
interface LossEvidence {
  /** The log is known to diverge at or below this offset. Null if nothing proves a loss. */
  readonly lostFrom: number | null
  /** These processed offsets hold records of a later epoch than the known one. */
  readonly suspect: LostOffsets | null
  /** The last batch is in the log, so its records need no comparison with their copies. */
  readonly isCurrent: boolean
}

const examineSource = Effect.fnUntraced(function*(
  flow: ComparingFlow,
  sample: LogSample,
  logStart: number
): Effect.fn.Return<LossEvidence, WireError> {
  const { known, now, processed, reported } = sample
  const common = findCommonEnd(sample)
  const retained = Math.max(common, logStart)
  // Markers, aborted records and offsets that compaction has emptied cannot be skipped.
  const hasRecordsBelow = (to: number, read: ReadLog) =>
    Effect.map(readFirstRecords(read, toSourcePartition(sample), retained, to), (found) => found?.length !== 0)
  const knownEnd = known?.end ?? 0
  const isLost = reported !== null || findEpochEnd(sample) < knownEnd || now.end < processed ||
    (yield* hasRecordsBelow(knownEnd, flow.readSource))
  const lastBatch = yield* orIfLasting(compareLastBatch(flow, sample), "unknown" as const)
  const replacedAt = lastBatch === "replaced" ? known?.lastBatch?.lastOffset ?? Infinity : Infinity
  if (isLost || lastBatch === "replaced") {
    return { lostFrom: Math.min(common, replacedAt), suspect: null, isCurrent: false }
  }
  const isSuspect = lastBatch !== "current" && (yield* hasRecordsBelow(processed, flow.readVisible))
  return {
    lostFrom: null,
    suspect: isSuspect ? { from: retained, to: processed } : null,
    isCurrent: lastBatch === "current"
  }
})

/** Null if the log is intact. */
const weighEvidence = (
  sample: LogSample,
  { lostFrom, suspect }: LossEvidence,
  { covered, difference, missingEnd, sameBelow }: CopyEvidence
): LostOffsets | LogDoubt | null => {
  const common = findCommonEnd(sample)
  const replacedAt = difference?.isProven === true ? difference.offset : Infinity
  const upTo = Math.min(lostFrom ?? Infinity, replacedAt, missingEnd > 0 ? sample.now.end : Infinity)
  const to = Math.max(findReached(sample), missingEnd, endOf(covered ?? []))
  if (upTo === Infinity) {
    if (suspect === null) {
      return difference === null || sameBelow === null ? null : { from: sameBelow, to, isTruncated: false }
    }
    // The flow's start, or a reset of its group, may have left these offsets out.
    const isUnread = covered !== null && intersect(covered, between(suspect.from, suspect.to)).length === 0
    return isUnread || (sameBelow ?? 0) > suspect.from ? null : { ...suspect, isTruncated: false }
  }
  // An election truncates the log where the known epoch ends. A difference before that offset is the work of a restore.
  const wasElected = sample.reported !== null || (sample.epochEnd !== null && sample.now.epoch > sample.knownEpoch)
  if (isRecreated(sample) || (wasElected && common <= upTo && common < to)) return { from: common, to }
  return sameBelow === null ? { from: upTo, to, isTruncated: true } : { from: Math.min(sameBelow, upTo), to }
}

/** Null if the next check must decide. */
const judgeByRecords = Effect.fnUntraced(function*(
  flow: ComparingFlow,
  given: LogSample,
  logStart: number
): Effect.fn.Return<LogVerdict | null, WireError> {
  const log = advanceLog(flow, given)
  const sample = omitReplayed(flow, given, logStart)
  const evidence = yield* examineSource(flow, sample, logStart)
  const copies = evidence.isCurrent ? null : yield* flow.readCopies
  const isSuspect = evidence.lostFrom !== null || evidence.suspect !== null
  const compared = copies === null ?
    NO_EVIDENCE :
    yield* orIfLasting(compareCopies(flow, copies, sample, { logStart, isSuspect }), NO_EVIDENCE)
  const lost = weighEvidence(sample, evidence, compared)
  if (lost === null && !hasLowerEpoch(sample)) return { kind: "intact", log }
  // The hidden map records may have copies that a replay would duplicate.
  if (lost !== null && copies?.isMapComplete === false && compared.difference === null && !sample.wasShort) {
    return { kind: "short" }
  }
  const hasProof = sample.epochEnd !== null || sample.reported !== null || compared.difference !== null
  if (lost !== null && !hasProof && !sample.wasShort) return { kind: "short" }
  if (!(yield* isFromCurrentLeader(flow.clusters.source, sample))) return null
  if (lost === null) return { kind: "intact", log }
  if ("isTruncated" in lost) return { kind: "doubtful", log: { ...log, doubt: lost } }
  return {
    kind: "truncated",
    truncation: { ...lost, foundIn: log.generation },
    mappedEnd: endOf(compared.covered ?? [])
  }
})

const judgeByEpochs = (flow: CheckedFlow, sample: LogSample): LogVerdict | null => {
  const { known } = sample
  if (known?.doubt === undefined) return needsRecords(sample) ? null : { kind: "intact", log: advanceLog(flow, sample) }
  // The operator has decided where the logs diverge.
  if (known.generation < findGeneration(flow, sample)) return { kind: "intact", log: advanceLog(flow, sample) }
  return { kind: "doubtful", log: { ...known, doubt: known.doubt } }
}

/** Omits the partitions that could not be checked. */
export const checkLogs = Effect.fnUntraced(function*(
  flow: CheckedFlow,
  partitions: ReadonlyArray<CheckedPartition>
): Effect.fn.Return<ReadonlyArray<readonly [CheckedPartition, LogVerdict]>, WireError> {
  const { source, target } = flow.clusters
  const verdicts: Array<readonly [CheckedPartition, LogVerdict]> = []
  const open: Array<LogSample> = []
  for (const sample of yield* sampleLogs(source, partitions)) {
    const verdict = judgeByEpochs(flow, sample)
    if (verdict === null) open.push(sample)
    else verdicts.push([sample, verdict])
  }
  if (open.length === 0) return verdicts
  const starts = (yield* reachableStarts(source, toRequestedLogs(open))).found
  const comparing = {
    ...flow,
    readSource: makeLogSampler(source, false),
    readVisible: makeLogSampler(source, flow.flow.isolationLevel === "read_committed"),
    readTarget: makeLogSampler(target, false),
    readCopies: yield* Effect.cached(orIfLasting(flow.readCopies, null))
  }
  const judge = Effect.fnUntraced(function*(sample: LogSample) {
    const logStart = starts.get(nameOf(sample))
    const verdict = logStart === undefined ? null : yield* judgeByRecords(comparing, sample, logStart)
    if (verdict !== null) verdicts.push([sample, verdict])
  }, Effect.catch(({ message }) => Effect.logDebug(`could not compare a source log with its copy: ${message}`)))
  for (let first = 0; first < open.length; first += PARTITIONS_AT_ONCE) {
    yield* Effect.forEach(open.slice(first, first + PARTITIONS_AT_ONCE), judge, {
      concurrency: "unbounded",
      discard: true
    })
  }
  return verdicts
})
