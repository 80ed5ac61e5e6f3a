/**
 * Checks whether source logs still have the records that the flow has read there. It needs few requests, and changes nothing.
 *
 * While the flow stays connected, the leader epochs decide. They cannot show a restore from a backup, whose brokers use the lost
 * epochs again. So after a start or a lost connection, the check also looks for the last batch that the flow has read, by its
 * fingerprint. `checkLeader` takes these steps for the partitions of each leader:
 *
 * 1. `sampleLogs` reads each log's epoch and end offset (`now`). The sample also has what this process knew (`known`): an epoch, an
 *    end offset, its last batch, and perhaps a `doubt`, which is a loss that an earlier check could not locate.
 * 2. `passesByEpochs` passes a log whose epochs agree with the known ones (`findCommonEnd`) up to the highest end offset that it has
 *    had (`findReached`), if the flow has stayed connected.
 * 3. `readMapped` adds a later batch (`storedBatch`) that another process, or one that was killed, has stored in the offset map.
 * 4. `confirmBatches` looks all the batches up by their timestamps, or else by their headers, which downloads few records or none.
 * 5. `judgeLog` gives each remaining log its verdict.
 */
import { Effect } from "effect"
import type { ResolvedFlow } from "../../config/types.ts"
import { findOpenings } from "../../flow/state/directions.ts"
import { findReplay } from "../../flow/state/replays.ts"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import { listReachableStartOffsets } from "../../kafka/admin/listOffsets.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import { brokerError, type WireError } from "../../kafka/wire/errors.ts"
import { partitionNameOf } from "../../kafka/wire/partitionName.ts"
import { OFFSET_OUT_OF_RANGE } from "../../kafka/wire/protocol/errorCodes.ts"
import { endOf } from "../../util/offsetRanges.ts"
import { chooseLater, endOfBatch } from "../../offsets/batchFingerprint.ts"
import { generationOf, type OffsetMap } from "../../offsets/offsetMap.ts"
import type { BatchFingerprint } from "../../offsets/record.ts"
import { findSourceMap, type MirroredPartition, toSourcePartition } from "../../offsets/snapshot.ts"
import type { CurrentMap } from "./compareCopies.ts"
import { findByHeader, findByTimestamp, type LostLookups } from "./compareFingerprints.ts"
import { judgeLog, type LogReaders, type LogVerdict, orIfLasting } from "./judgeLog.ts"
import { forEachLeader } from "./leaderGroups.ts"
import {
  advanceLog,
  type CheckedPartition,
  findCommonEnd,
  findReached,
  hasLowerEpoch,
  type LogSample,
  nameOf,
  sampleLogs,
  toRequestedLogs
} from "./logEnds.ts"
import { makeLogSampler, type ReadLog, type Urgency } from "./logSampler.ts"
import { listReplayHistory } from "../../flow/state/upgrade.ts"

export interface CheckedFlow {
  readonly flow: ResolvedFlow
  readonly clusters: { readonly source: Cluster; readonly target: Cluster }
  /** The control records when this run of the flow began. A replay that is requested later restarts the flow. */
  readonly recordsAtStart: ControlRecords
  /** Null if the flow has no offset map. */
  readonly readMap: Effect.Effect<CurrentMap | null, WireError>
}

interface CheckOptions {
  readonly urgency?: Urgency
  /** A running flow keeps this from one check to the next. */
  readonly lostLookups?: LostLookups
  /** Gets each verdict at once, with its partition's name. */
  readonly onVerdict?: (name: string, verdict: LogVerdict) => void
}

/** Of all leaders together. Those of one leader share a Fetch. */
const PARTITIONS_AT_ONCE = 250

/** The number of the partition's last replay, or 0. */
export const findGeneration = ({ recordsAtStart }: CheckedFlow, at: MirroredPartition): number =>
  findReplay(recordsAtStart, toSourcePartition(at))?.generation ?? 0

/** While the flow stays connected, most checks end here, without a further request. */
const passesByEpochs = (sample: LogSample): boolean => {
  const { known, needsMap, wasInterrupted } = sample
  if (findCommonEnd(sample) < findReached(sample) || hasLowerEpoch(sample) || known?.doubt !== undefined) return false
  const mayHaveMirrored = findReached(sample) > 0 || (known !== undefined && needsMap)
  return !wasInterrupted || !mayHaveMirrored
}

/** An operator's replay has decided where the logs diverge. */
const followsDoubt = (flow: CheckedFlow, at: CheckedPartition): boolean =>
  at.known?.doubt !== undefined && at.known.generation < findGeneration(flow, at)

/** Forgets the known end and batch if a later replay has started early enough to cover whatever the log has lost. */
const omitReplayed = ({ recordsAtStart }: CheckedFlow, sample: LogSample, logStart: number): LogSample => {
  const { known } = sample
  if (known === undefined) return sample
  const retained = Math.max(findCommonEnd(sample), logStart)
  const isReplayed = listReplayHistory(findReplay(recordsAtStart, toSourcePartition(sample)))
    .some(({ from, generation }) => generation > known.generation && (from ?? Infinity) <= retained)
  const { epoch, generation } = known
  return isReplayed ? { ...sample, known: { generation, epoch, end: 0, earlier: known.earlier } } : sample
}

const addMapped = (flow: CheckedFlow, map: OffsetMap, sample: LogSample): LogSample => {
  const entry = sample.needsMap ? findSourceMap(map, sample) : null
  if (entry === null || generationOf(entry) !== findGeneration(flow, sample)) return sample
  // `reverse` has paired the logs again, so what the flow read before that no longer counts.
  const opened = endOf(findOpenings(flow.recordsAtStart, sample.topic)?.[sample.partition]?.done ?? [])
  const mapped = endOfBatch(entry.lastBatch) > opened ? entry.lastBatch : undefined
  return { ...sample, storedBatch: chooseLater(sample.storedBatch, mapped), mappedEnd: endOf(entry.done) }
}

/** Adds what the offset map has, which is current even after a kill. */
const readMapped = Effect.fnUntraced(function*(flow: CheckedFlow, samples: ReadonlyArray<LogSample>) {
  const current = samples.some(({ needsMap }) => needsMap) ? yield* flow.readMap : null
  if (current === null) return samples
  const mapped = samples.map((sample) => addMapped(flow, current.map, sample))
  // A lane may have passed an end offset since that was read.
  const isOvertaken = mapped.some((sample) => sample.now.end < findReached(sample))
  return isOvertaken ? yield* sampleLogs(flow.clusters.source, mapped) : mapped
})

/** A stored batch adds evidence only if it follows this process's own. */
const omitEarlierBatch = (sample: LogSample): LogSample =>
  endOfBatch(sample.storedBatch) > endOfBatch(sample.known?.lastBatch) ? sample : { ...sample, storedBatch: undefined }

type CheckingFlow = CheckedFlow & LogReaders & {
  readonly lostLookups: LostLookups
  readonly urgency: Urgency | undefined
}

const confirmBatches = Effect.fnUntraced(
  function*({ lostLookups, source, urgency }: CheckingFlow, samples: ReadonlyArray<LogSample>) {
    const confirm = Effect.fnUntraced(function*(select: (sample: LogSample) => BatchFingerprint | undefined) {
      const batches = samples.flatMap((sample) => {
        const fingerprint = select(sample)
        return fingerprint === undefined ? [] : [{ topic: sample.topic, partition: sample.partition, fingerprint }]
      })
      const dated = new Set(yield* findByTimestamp(source, batches, lostLookups))
      const others = batches.filter(({ fingerprint }) => !dated.has(fingerprint))
      // `judgeLog` fetches whatever is left.
      return [...dated, ...yield* Effect.orElseSucceed(findByHeader(source, others, urgency), () => [])]
    })
    return new Set([
      ...yield* confirm(({ known }) => known?.lastBatch),
      ...yield* confirm(({ storedBatch }) => storedBatch)
    ])
  }
)

/** The check reads only within the log's bounds. If an offset is missing all the same, those have moved, which proves no loss. */
const requireOffsets = (read: ReadLog): ReadLog => (at, offset) =>
  Effect.filterOrFail(
    read(at, offset),
    (excerpt) => excerpt !== null,
    () => brokerError("Fetch", OFFSET_OUT_OF_RANGE, partitionNameOf(at))
  )

const logFailure = ({ message }: WireError) => Effect.logDebug(`could not check a source log: ${message}`)

/** Calls `conclude` with each verdict. After a failed request, the affected partitions get none. */
const checkLeader = Effect.fnUntraced(function*(
  flow: CheckingFlow,
  partitions: ReadonlyArray<CheckedPartition>,
  atOnce: number,
  conclude: (at: MirroredPartition, verdict: LogVerdict) => void
) {
  const { source } = flow
  const open: Array<LogSample> = []
  for (const sample of yield* sampleLogs(source, partitions)) {
    if (followsDoubt(flow, sample) || passesByEpochs(sample)) {
      conclude(sample, { kind: "intact", log: advanceLog(sample, findGeneration(flow, sample)) })
    } else open.push(sample)
  }
  if (open.length === 0) return
  const mapped = yield* readMapped(flow, open)
  const starts = (yield* listReachableStartOffsets(source, toRequestedLogs(open))).found
  const logs = mapped.flatMap((sample) => {
    const logStart = starts.get(nameOf(sample))
    return logStart === undefined ? [] : [{ ...omitEarlierBatch(omitReplayed(flow, sample, logStart)), logStart }]
  })
  const confirmed = yield* confirmBatches(flow, logs)
  const judge = Effect.fnUntraced(function*(log: typeof logs[number]) {
    const verdict = yield* judgeLog(flow, { ...log, confirmed, generation: findGeneration(flow, log) })
    if (verdict !== null) conclude(log, verdict)
  }, Effect.catch(logFailure))
  for (let first = 0; first < logs.length; first += atOnce) {
    yield* Effect.forEach(logs.slice(first, first + atOnce), judge, { concurrency: "unbounded", discard: true })
  }
}, Effect.catch(logFailure))

/** Returns the verdicts by partition name, and omits the partitions that could not be checked. */
export const checkLogs = Effect.fnUntraced(function*(
  flow: CheckedFlow,
  partitions: ReadonlyArray<CheckedPartition>,
  { lostLookups = new Map(), onVerdict, urgency }: CheckOptions = {}
): Effect.fn.Return<ReadonlyMap<string, LogVerdict>, WireError> {
  const { source, target } = flow.clusters
  const verdicts = new Map<string, LogVerdict>()
  const conclude = (at: MirroredPartition, verdict: LogVerdict): void => {
    verdicts.set(nameOf(at), verdict)
    onVerdict?.(nameOf(at), verdict)
  }
  const readTarget = makeLogSampler(target, false)
  const readMap = yield* Effect.cached(orIfLasting(flow.readMap, null))
  yield* forEachLeader(source, partitions, (led, leaders) => {
    const readSource = requireOffsets(makeLogSampler(source, false, urgency))
    const readVisible = requireOffsets(makeLogSampler(source, flow.flow.isolationLevel === "read_committed", urgency))
    const readers = { ...flow, source, readSource, readVisible, readTarget, readMap, lostLookups, urgency }
    return checkLeader(readers, led, Math.ceil(PARTITIONS_AT_ONCE / leaders), conclude)
  })
  return verdicts
})
