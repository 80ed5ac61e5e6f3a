/** Applies lane events to the flow's state, metrics and log. */
import type { FlowMetrics } from "../metrics/flowMetrics.ts"
import { RecordRefused } from "../txn/producer/produceErrors.ts"
import { pluralize } from "../util/plural.ts"
import { between, format, type RangeSet, rangeSet, size, union } from "../util/offsetRanges.ts"
import type { Delivery, AckSummary, OffsetAck } from "./sources/delivery.ts"
import type { LaneEvents } from "./laneEvents.ts"
import type { FlowState } from "../flow/status/flowState.ts"
import type { Log } from "../util/log.ts"
import { FAILURE_LINES, limitLines } from "../util/logLimit.ts"
import { partitionName, partitionNameOf } from "../kafka/wire/partitionName.ts"
import type { FindingCause } from "../metrics/failoverStatus.ts"

const MILLIS = 1000

const acknowledged = (
  metrics: FlowMetrics,
  delivery: Delivery,
  acks: ReadonlyArray<OffsetAck>,
  summary: AckSummary,
  wallMs: number
): void => {
  const of = (type: OffsetAck["type"]): number => size(acks.filter((s) => s.type === type))
  // Failed acknowledgements are all subtracted from the accepts, because nearly all of them are accepts.
  const accepted = Math.max(0, of("accept") - summary.refused)
  if (accepted > 0) metrics.recordsAcknowledged(accepted, (wallMs - delivery.acquiredAtMs) / MILLIS)
  const released = of("release")
  if (released > 0) metrics.recordsReleased(released)
  const rejected = of("reject")
  if (rejected > 0) metrics.recordsRejected(rejected)
  if (summary.refused > 0) metrics.acknowledgementsFailed(summary.refused)
}

const describeOffsets = (delivery: Delivery, offsets: RangeSet, singular: string, plural: string): string =>
  size(offsets) === 1
    ? `${partitionNameOf(delivery)} offset ${format(offsets)} ${singular}`
    : `${partitionNameOf(delivery)} offsets ${format(offsets)} ${plural}`

/**
 * Leader changes, broker restarts and deleted topics all make the source deliver records again. That deserves a warning only if
 * it duplicates them. Expired locks and partitions that stay unreadable have their own warnings.
 */
export const chooseRedeliveryLevel = ({ guarantee }: FlowState): "info" | "warn" =>
  guarantee.effective === "exactly-once" ? "info" : "warn"

export const makeLaneReporter = (
  state: FlowState,
  metrics: FlowMetrics,
  targetOf: (topic: string) => string,
  log: Log
): LaneEvents => {
  const partitionOf = (delivery: Delivery) =>
    state.partition(delivery.topic, delivery.partition, targetOf(delivery.topic))
  const admitLine = limitLines(FAILURE_LINES)
  const logLeftOut = (
    delivery: Delivery,
    offsets: RangeSet,
    verb: "was" | "is",
    what: string,
    error: Error,
    wallMs: number
  ): void => {
    const end = admitLine(wallMs)
    if (end === null) return
    log(
      "warn",
      `${describeOffsets(delivery, offsets, verb, verb === "is" ? "are" : "were")} ${what}: ${error.message}${end}`
    )
  }
  return {
    acquired: (delivery) => {
      const redelivered = delivery.ranges.filter((range) => range.deliveryCount > 1)
      metrics.recordsAcquired(size(delivery.ranges), size(redelivered))
      const newest = delivery.batches[delivery.batches.length - 1]?.view
      if (newest === undefined) return
      const age = (timestamp: bigint): number => (delivery.acquiredAtMs - Number(timestamp)) / MILLIS
      metrics.recordAge(
        targetOf(delivery.topic),
        age(newest.firstTimestamp),
        age(newest.maxTimestamp),
        newest.recordCount
      )
    },
    alreadyDone: (_delivery, ranges) => metrics.duplicatesPrevented(size(ranges)),
    overtaken: (delivery, ranges) => {
      for (const { first, last } of ranges) {
        log(
          "warn",
          `${
            partitionNameOf(delivery)
          }: the source deleted offsets ${first} to ${last} before they were mirrored, and the flow has continued after them. This process had fetched them, but does not write them, because they would follow newer records`
        )
      }
    },
    mirrored: (delivery, unit, wallMs) => {
      const at = partitionOf(delivery)
      state.recordMirrored(at, unit.records, wallMs)
      state.mirrored += unit.records
      if (unit.filtered > 0) metrics.recordsSkipped("filtered", unit.filtered)
      if (unit.looping) metrics.loopsPrevented(unit.looping)
      if (unit.records === 0) return
      metrics.recordsMirrored(at.targetTopic, delivery.partition, unit.records, unit.bytes)
      if (unit.passesThrough === true) metrics.bytesPassedThrough(unit.bytes)
      const oldest = (wallMs - Number(unit.oldestTimestamp)) / MILLIS
      at.mirroredTimestampMs = Number(unit.newestTimestamp)
      at.latencySeconds = Math.max(0, oldest)
      metrics.replicationLatency(
        at.targetTopic,
        oldest,
        (wallMs - Number(unit.newestTimestamp)) / MILLIS,
        unit.records
      )
    },
    acknowledged: (delivery, acks, summary, wallMs) => {
      acknowledged(metrics, delivery, acks, summary, wallMs)
      if (summary.refused === 0) {
        if (state.mode === "share") {
          state.acknowledged(
            delivery.topic,
            delivery.partition,
            rangeSet(acks.filter((s) => s.type !== "release"))
          )
        }
        return
      }
      state.problems.announce(
        "mirrored records were not acknowledged",
        chooseRedeliveryLevel(state),
        partitionNameOf(delivery),
        `${partitionNameOf(delivery)}: ${
          pluralize(summary.refused, "record was", "records were")
        } mirrored but not acknowledged, and may be redelivered: ${summary.reason ?? "no reason given"}`
      )
    },
    writeStarted: (wallMs) => state.trackRequest(wallMs),
    transaction: (outcome) => metrics.transaction(outcome),
    blocked: (delivery, reason, { cause = {}, failedRecord, remedies = [] } = {}) =>
      state.block(partitionOf(delivery), reason, { cause, failedRecord, remedies }),
    rejected: (delivery, offset) => {
      const at = partitionOf(delivery)
      if (offset !== undefined) at.rejectedOffsets = union(at.rejectedOffsets ?? [], between(offset, offset + 1))
      state.markNonRetriable(at)
    },
    unblocked: (delivery) => state.unblock(partitionOf(delivery), "lane"),
    deadLettered: (delivery, offsets, error, wallMs) => {
      state.deadLettered += size(offsets)
      if (!(error instanceof RecordRefused)) state.transformCalls.addLeftOut(delivery.topic, size(offsets))
      state.leftOut.addLeftOut(delivery.topic, size(offsets), true, wallMs)
      metrics.deadLetters(size(offsets))
      logLeftOut(delivery, offsets, "was", "sent to the dead-letter topic", error, wallMs)
    },
    skipped: (delivery, offsets, error, wallMs) => {
      state.skipped += size(offsets)
      state.transformCalls.addLeftOut(delivery.topic, size(offsets))
      state.leftOut.addLeftOut(delivery.topic, size(offsets), false, wallMs)
      metrics.recordsSkipped("error", size(offsets))
      logLeftOut(delivery, offsets, "is", "skipped (errors.tolerance is all)", error, wallMs)
    }
  }
}

/** Takes why a partition cannot be fetched, or null once it can be, is deleted, or goes to another lane. */
export type OnFetchError = (topic: string, partition: number, reason: string | null, cause?: FindingCause) => void

/** Blocks a partition while fetching it fails. */
export const makeFetchErrorReporter =
  (state: FlowState, targetOf: (topic: string) => string): OnFetchError => (topic, partition, reason, cause = {}) => {
    if (reason !== null) {
      const message = `cannot be read from the source: ${reason}`
      return state.block(state.partition(topic, partition, targetOf(topic)), message, { blocker: "fetch", cause })
    }
    const at = state.partitions.get(partitionName(topic, partition))
    if (at !== undefined) state.unblock(at, "fetch")
  }
