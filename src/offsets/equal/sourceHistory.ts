/**
 * Checks that the source still has the records that a target partition holds at the same offsets. A source that is restored from a
 * backup reuses its leader epochs, so the consumer's own validation does not notice that.
 */
import { Effect } from "effect"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { logStartOffset } from "../../kafka/admin/listOffsets.ts"
import { readFirstRecords } from "../truncation/compareCopies.ts"
import { makeLogSampler } from "../truncation/logSampler.ts"
import type { EqualPartition, TargetLog } from "./targetLogs.ts"

/** A new leader's high watermark can briefly be too low (KIP-207). */
const CONFIRM_AFTER_MS = 500

/** Returns the first offset whose record the source has lost, or null if it has lost none. */
export type FindLostOffset = (at: EqualPartition, log: TargetLog) => Effect.Effect<number | null, WireError>

export const makeLostOffsetSearch = (source: Cluster, target: Cluster): FindLostOffset => {
  const [readSource, readTarget] = [makeLogSampler(source, false), makeLogSampler(target, false)]

  /** Also true for an offset that retention has deleted on the source. */
  const isLost = Effect.fnUntraced(function*(at: EqualPartition, { targetId }: TargetLog, offset: number) {
    const originals = yield* readFirstRecords(readSource, at, offset, offset + 1)
    if (originals === null) return true
    const copyAt = { topic: at.target, topicId: targetId, partition: at.partition }
    const [[original], [copy]] = [originals, (yield* readFirstRecords(readTarget, copyAt, offset, offset + 1)) ?? []]
    if (original === undefined || copy === undefined) return false
    const keepsTimestamp = copy.hasAppendTime !== true && original.timestamp >= 0
    return original.checksum !== copy.checksum || (keepsTimestamp && original.timestamp !== copy.timestamp)
  })

  return Effect.fnUntraced(function*(at, log) {
    const [first, last] = [Math.max(log.start, log.firstOffset ?? Infinity), log.end - 1]
    if (first > last || !(yield* isLost(at, log, last))) return null
    const readStart = logStartOffset(source, at.topic, at.partition)
    if ((yield* readStart) > last) return null
    yield* Effect.sleep(CONFIRM_AFTER_MS)
    // A deposed leader's log is too short as well.
    yield* source.confirmBrokers
    yield* source.topics([at.topic])
    if (!(yield* isLost(at, log, last))) return null
    let [low, high] = [Math.max(first, yield* readStart), last]
    if (low > last) return null
    while (low < high) {
      const middle = Math.floor((low + high) / 2)
      if (yield* isLost(at, log, middle)) high = middle
      else low = middle + 1
    }
    return high
  })
}
