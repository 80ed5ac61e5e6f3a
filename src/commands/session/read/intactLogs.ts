/** Checks the source's logs as the flow does at its start, because they may have been restored while it was stopped. Changes nothing. */
import { Effect } from "effect"
import { offsetModeOf } from "../../../config/offsetMode.ts"
import type { ResolvedFlow } from "../../../config/types.ts"
import { readCommands } from "../../../flow/state/flowCommands.ts"
import { findReplay } from "../../../flow/state/replays.ts"
import type { FlowClusters } from "../../../flow/connect.ts"
import type { ControlRecords } from "../../../flow/control/recordKind.ts"
import type { WireError } from "../../../kafka/wire/errors.ts"
import { isTopicId } from "../../../kafka/wire/topicId.ts"
import { makeEqualLogCheck } from "../../../integrity/equal/sourceHistory.ts"
import { findReusedFrom } from "../../../flow/state/storedGaps.ts"
import type { OffsetMapReader } from "../../../offsets/offsetsTopic.ts"
import { findSourceMap, type MirroredPartition, toSourcePartition } from "../../../offsets/snapshot.ts"
import { type CheckedFlow, checkLogs } from "../../../integrity/truncation/checkLogs.ts"
import { RETRY_MS } from "../../../integrity/truncation/checkQueue.ts"
import { type CurrentMap, readCurrentMap } from "../../../integrity/truncation/compareCopies.ts"
import { type FindIntactLogs, listTopicsOf } from "../../../integrity/truncation/intactLogs.ts"
import { findStoredLog } from "../../../integrity/truncation/knownLogs.ts"
import { type CheckedPartition, nameOf } from "../../../integrity/truncation/logEnds.ts"
import type { MirroredTopic } from "../../../topics/selectTopics.ts"
import { endOf } from "../../../util/offsetRanges.ts"
import { readMirroredTopics } from "./mirroredTopics.ts"

interface StoredFlow {
  readonly flow: ResolvedFlow
  readonly clusters: FlowClusters
  readonly readRecords: Effect.Effect<ControlRecords, WireError>
  /** If the command has opened the offset map, the check need not read that and the ledger in full. */
  readonly mapReader: OffsetMapReader | null
}

interface StoredProgress {
  readonly map: CurrentMap
  readonly findProcessed: (at: MirroredPartition) => number
}

const FULL_CHECK = { wasShort: true, wasInterrupted: true, needsMap: true, reported: null } as const

/** When a log was found intact: its leader epoch, and the last interruption of its leader before that check. */
interface IntactProof {
  readonly epoch: number
  readonly afterMs: number
}

/** By topic id, partition and replay. A requested replay can excuse a loss, and may be cancelled. */
type IntactProofs = Map<string, IntactProof>

const keyOf = ({ recordsAtStart }: CheckedFlow, at: MirroredPartition): string =>
  JSON.stringify([at.topic.sourceId, at.partition, findReplay(recordsAtStart, toSourcePartition(at))])

/**
 * Returns the names of the logs that were found intact earlier, and that their epochs and end offsets show to be so now.
 * A log is truncated only by an election, which changes its epoch, or a restore, which ends the connection. Only a request shows that.
 */
const renewProofs = Effect.fnUntraced(
  function*(flow: CheckedFlow, partitions: ReadonlyArray<CheckedPartition>, proofs: IntactProofs) {
    const proven = partitions.filter((at) => proofs.has(keyOf(flow, at)))
    if (proven.length === 0) return new Set<string>()
    const verdicts = yield* checkLogs(flow, proven.map((at) => ({ ...at, wasInterrupted: false })))
    const holds = (at: MirroredPartition): boolean => {
      const [proof, verdict] = [proofs.get(keyOf(flow, at)), verdicts.get(nameOf(at))]
      return verdict?.kind === "intact" && verdict.log.epoch === proof?.epoch &&
        flow.clusters.source.findInterruption(at.topic.source, at.partition) === proof.afterMs
    }
    return new Set(proven.filter(holds).map(nameOf))
  }
)

const checkInFull = Effect.fnUntraced(
  function*(flow: CheckedFlow, partitions: ReadonlyArray<CheckedPartition>, proofs: IntactProofs) {
    if (partitions.length === 0) return new Set<string>()
    const interruptions = partitions.map((at) => flow.clusters.source.findInterruption(at.topic.source, at.partition))
    for (const at of partitions) proofs.delete(keyOf(flow, at))
    const first = yield* checkLogs(flow, partitions)
    // An election or retention may have overtaken the check.
    const open = partitions.filter((at) => (first.get(nameOf(at))?.kind ?? "short") === "short")
    const second = open.length === 0 ? [] : yield* Effect.delay(checkLogs(flow, open), RETRY_MS)
    const verdicts = new Map([...first, ...second])
    const intact = new Set<string>()
    for (const [n, at] of partitions.entries()) {
      const verdict = verdicts.get(nameOf(at))
      if (verdict?.kind !== "intact") continue
      intact.add(nameOf(at))
      const { epoch } = verdict.log
      if (epoch >= 0 && isTopicId(at.topic.sourceId)) {
        proofs.set(keyOf(flow, at), { epoch, afterMs: interruptions[n] ?? -1 })
      }
    }
    return intact
  }
)

const readProgress = Effect.fnUntraced(function*(
  { clusters, flow, mapReader }: StoredFlow,
  records: ControlRecords,
  topics: ReadonlyArray<MirroredTopic>
): Effect.fn.Return<StoredProgress, Error> {
  if (mapReader !== null) {
    const current = yield* readCurrentMap(clusters.target, mapReader, () => records, topics)
    return { map: current, findProcessed: (at) => endOf(findSourceMap(current.map, at)?.done ?? []) }
  }
  const toStored = (topic: MirroredTopic) => ({ ...topic, clusterId: clusters.sourceId })
  const mirrored = yield* readMirroredTopics(clusters.target, flow, topics.map(toStored), records)
  const { copies: index, isComplete, map, metadata, starts } = mirrored
  return {
    map: { map, isComplete, readCopies: Effect.succeed({ map, index, topics: metadata, starts }) },
    findProcessed: ({ partition, topic }) => mirrored.mirroredEndOf(toStored(topic), partition)
  }
})

/** Until the replay of a truncated log starts, the offset map still has the lost records at the reused offsets. */
const hasPendingReplay = (records: ControlRecords, at: MirroredPartition): boolean => {
  const replay = findReplay(records, toSourcePartition(at))
  return replay?.start === null && findReusedFrom(records, toSourcePartition(at), replay.generation - 1) < Infinity
}

const checkMappedLogs = Effect.fnUntraced(
  function*(stored: StoredFlow, earlier: ControlRecords, logs: ReadonlyArray<MirroredPartition>, proofs: IntactProofs) {
    const { findProcessed, map } = yield* readProgress(stored, earlier, listTopicsOf(logs))
    const progress = logs.map((at) => ({ ...at, processed: findProcessed(at) }))
    // Read again, because a running process stores an epoch before its progress enters it.
    const records = yield* stored.readRecords
    const partitions = progress.filter((at) => !hasPendingReplay(records, at))
      .map((at) => ({ ...at, ...FULL_CHECK, known: findStoredLog(records, at) }))
    const checked = { ...stored, recordsAtStart: records, readMap: Effect.succeed(map) }
    const renewed = yield* renewProofs(checked, partitions, proofs)
    return renewed.union(yield* checkInFull(checked, partitions.filter((at) => !renewed.has(nameOf(at))), proofs))
  }
)

/** Like the flow, it does not check a promoted topic, which is never replayed. */
export const makeLogCheck = (stored: StoredFlow): FindIntactLogs => {
  const checkEqualLogs = makeEqualLogCheck(stored.clusters, stored.readRecords)
  const proofs: IntactProofs = new Map()
  return Effect.fnUntraced(
    function*(logs: ReadonlyArray<MirroredPartition>) {
      const records = yield* stored.readRecords
      const { may } = readCommands(records)
      const watched = logs.filter(({ topic }) => may("replays", topic.source))
      const others = new Set(logs.map(nameOf)).difference(new Set(watched.map(nameOf)))
      if (watched.length === 0) return others
      return others.union(
        offsetModeOf(stored.flow).keepsOffsets
          ? yield* checkEqualLogs(watched)
          : yield* checkMappedLogs(stored, records, watched, proofs)
      )
    },
    Effect.tapError(({ message }) => Effect.logWarning(`could not check the source for a truncation: ${message}`)),
    Effect.orElseSucceed(() => new Set<string>())
  )
}
