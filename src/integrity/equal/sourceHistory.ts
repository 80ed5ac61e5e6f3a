/**
 * Checks that the source still has the records that a target partition holds at the same offsets. A source that is restored from a
 * backup reuses its leader epochs, so the consumer's own validation does not notice that.
 */
import { Effect } from "effect"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { listReachableHighWatermarks, type LogOffsets, logStartOffset } from "../../kafka/admin/listOffsets.ts"
import { partitionNameOf } from "../../kafka/wire/partitionName.ts"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import { type MirroredPartition, toSourcePartition } from "../../offsets/snapshot.ts"
import { readFirstRecords } from "../truncation/compareCopies.ts"
import type { FindIntactLogs } from "../truncation/intactLogs.ts"
import { toRequestedLogs } from "../truncation/logEnds.ts"
import { makeLogSampler } from "../truncation/logSampler.ts"
import { type EqualPartition, type LogReading, readTargetLogs, type TargetLog } from "./targetLogs.ts"

/** A new leader's high watermark can briefly be too low (KIP-207). */
const CONFIRM_AFTER_MS = 500
const CONCURRENCY = 8

/** Returns the first offset whose record the source has lost, or null if it has lost none. */
export type FindLostOffset = (at: EqualPartition, log: TargetLog) => Effect.Effect<number | null, WireError>

export const makeLostOffsetSearch = (source: Cluster, target: Cluster): FindLostOffset => {
  const readSource = makeLogSampler(source, false)
  const readTarget = makeLogSampler(target, false)

  /** Also true for an offset that retention has deleted on the source. */
  const isLost = Effect.fnUntraced(function*(at: EqualPartition, { targetId }: TargetLog, offset: number) {
    const originals = yield* readFirstRecords(readSource, at, offset, offset + 1)
    if (originals === null) return true
    const copyAt = { topic: at.target, topicId: targetId, partition: at.partition }
    const [original] = originals
    const [copy] = (yield* readFirstRecords(readTarget, copyAt, offset, offset + 1)) ?? []
    if (original === undefined || copy === undefined) return false
    const keepsTimestamp = copy.hasAppendTime !== true && original.timestamp >= 0
    return original.checksum !== copy.checksum || (keepsTimestamp && original.timestamp !== copy.timestamp)
  })

  return Effect.fnUntraced(function*(at, log) {
    const first = Math.max(log.start, log.firstOffset ?? Infinity)
    const last = log.end - 1
    if (first > last || !(yield* isLost(at, log, last))) return null
    const readStart = logStartOffset(source, at.topic, at.partition)
    if ((yield* readStart) > last) return null
    yield* Effect.sleep(CONFIRM_AFTER_MS)
    // A deposed leader's log is too short as well.
    yield* source.confirmBrokers
    yield* source.topics([at.topic])
    if (!(yield* isLost(at, log, last))) return null
    let low = Math.max(first, yield* readStart)
    let high = last
    if (low > last) return null
    while (low < high) {
      const middle = Math.floor((low + high) / 2)
      if (yield* isLost(at, log, middle)) high = middle
      else low = middle + 1
    }
    return high
  })
}

/**
 * Does not rely on the lanes, which may run in other processes or wait for their partitions. Like them, it compares a log again
 * only after an interruption or an election. Leaves out a log that has diverged, or that could not be checked.
 */
export const makeEqualLogCheck = (
  { source, target }: { readonly source: Cluster; readonly target: Cluster },
  read: Effect.Effect<ControlRecords, WireError>
): FindIntactLogs => {
  const findLostOffset = makeLostOffsetSearch(source, target)
  /** By partition name: the leader epoch in which, and the interruption after which, the source was found to have the records. */
  const compared = new Map<string, string>()
  const isIntact = Effect.fnUntraced(function*(at: EqualPartition, reading: LogReading, ends: LogOffsets) {
    const sourceEnd = ends.found.get(partitionNameOf(at)) ?? -1
    if (reading.kind !== "read" || reading.log.problem !== null || sourceEnd < reading.log.end) return false
    const term = `${ends.epochs.get(partitionNameOf(at))} ${source.findInterruption(at.topic, at.partition)}`
    const wasCompared = compared.get(partitionNameOf(at)) === term
    if (!wasCompared && (yield* findLostOffset(at, reading.log)) !== null) return false
    compared.set(partitionNameOf(at), term)
    return true
  }, Effect.orElseSucceed(() => false))
  return Effect.fnUntraced(function*(queried: ReadonlyArray<MirroredPartition>) {
    const partitions = queried.map((at) => ({ ...toSourcePartition(at), target: at.topic.target }))
    const logs = yield* readTargetLogs(target, read, partitions)
    // Read second, so that the lanes cannot have passed these.
    const ends = yield* listReachableHighWatermarks(source, toRequestedLogs(queried))
    const intact = yield* Effect.filter(
      logs,
      ([at, reading]) => isIntact(at, reading, ends),
      { concurrency: CONCURRENCY }
    )
    return new Set(intact.map(([at]) => partitionNameOf(at)))
  }, Effect.orElseSucceed(() => new Set<string>()))
}
