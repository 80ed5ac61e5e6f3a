/**
 * The conditional append. Every writer of a partition uses the same producer id and epoch, and a batch's sequence is its
 * offset, so a broker that has the producer's state accepts only the batch that belongs at the end of the log.
 *
 * A batch is sent once. After an error nothing more is sent to its partition until its log was read again.
 *
 * A broker without that state accepts any sequence, and so could append a batch at the wrong offset, which "shifts" the partition.
 * It expires the state by the records' timestamps. So batches are pipelined only while the broker is known to have the state.
 * Otherwise one is sent at a time, just after the log's end was seen.
 */
import { Clock, Effect, Fiber, Result } from "effect"
import { describeBrokerConfigs } from "../../kafka/admin/describeConfigs.ts"
import { classifyProduceError } from "../../txn/producer/errorActions.ts"
import { PartitionBlocked, type ProduceFailure, RecordRefused } from "../../txn/producer/produceErrors.ts"
import { ENVELOPE_BYTES, type PartitionResponse } from "../../txn/producer/produceRequest.ts"
import type { ProducerSettings } from "../../txn/producer/producerSettings.ts"
import type { Log } from "../../util/log.ts"
import type { BatchView } from "../../kafka/wire/batch/recordBatch.ts"
import { rewriteForProduce } from "../../kafka/wire/batch/rewrite.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import { produce } from "../../kafka/wire/messages/produce.ts"
import type { ProducerId } from "../../kafka/wire/protocol/bytes.ts"
import { NONE, RECORD_LIST_TOO_LARGE } from "../../kafka/wire/protocol/errorCodes.ts"
import { nowMs } from "../../kafka/wire/retry.ts"
import { adviseOnOldRecords, describeOldRecords, describeShift, EXPIRATION } from "./messages.ts"
import { FRESH_MS, type OwnedPartition, type OwnedPartitions } from "./ownedPartitions.ts"
import { type TargetLog, toSequence } from "./targetLogs.ts"
import { describeDenial } from "../../kafka/wire/denied.ts"
import { type Observed, toKnown, toUnknown } from "../../flow/findings/observed.ts"
import { describeForLog } from "../../flow/findings/finding.ts"

/** Kafka's default if the config cannot be read. */
export const readExpirationMs = (cluster: Cluster) =>
  Effect.map(describeBrokerConfigs(cluster, [EXPIRATION]), (found) => Number(found?.get(EXPIRATION) ?? 86_400_000))

/** A failure that the binding explains itself. */
class AppendFailed extends PartitionBlocked {
  override get message(): string {
    return this.detail ?? ""
  }
}

export const failAppend = (at: Pick<OwnedPartition, "partition" | "target">, detail: string): ProduceFailure =>
  new AppendFailed({ topic: at.target, partition: at.partition, code: NONE, detail, written: "unknown" })

export interface AppendOptions {
  readonly target: Cluster
  readonly purpose: string
  readonly settings: ProducerSettings
  readonly producerId: ProducerId
  readonly expirationMs: number
  /** Does not return to a lane whose topics were paused or promoted while it was frozen. */
  readonly beforeWrite: Effect.Effect<void>
  readonly log: Log
}

export interface OffsetBatch {
  readonly offset: number
  readonly view: BatchView
}

/** The batches below `end` are on the target, and `failure` is why the next one is not. */
export type AppendResult = { readonly end: number; readonly failure: ProduceFailure | null }

/** The batches that one target partition lacks. */
interface Pipeline {
  readonly at: OwnedPartition
  readonly batches: ReadonlyArray<OffsetBatch>
  log: TargetLog
  sent: number
  /** The offset after the last batch that was sent. */
  next: number
  /** The oldest timestamp that the broker may have in the producer's state while batches are in flight. */
  oldestMs: number
  failure: ProduceFailure | null
  /** Set if a batch landed at another offset: the lower of the two. */
  shiftedAt: number | null
}

type Part = OffsetBatch & { readonly line: Pipeline }

/** Takes the batches of the next request, at most one per partition. */
const takeParts = (options: AppendOptions, pipelines: ReadonlyArray<Pipeline>, now: number, wallMs: number) => {
  const limit = options.target.requestSize.limit(now)?.maxBytes ?? Infinity
  let room = Math.min(options.settings.maxRequestBytes, limit) - ENVELOPE_BYTES
  const parts: Array<Part> = []
  for (const line of pipelines) {
    const { at, batches, log, next, sent } = line
    const batch = batches[sent]
    if (batch === undefined || line.failure !== null) continue
    const { offset, view } = batch
    // No batch of the partition is in flight.
    const isIdle = next === log.end
    if (isIdle) line.oldestMs = log.lastTimestampMs
    // Without state, the broker would append this batch in the place of a rejected one, or after another process's copy.
    const hasState = at.isConfirmed && wallMs - line.oldestMs < options.expirationMs * 0.9
    const isEndKnown = sent === 0 || (isIdle && now - at.checkedAtMs <= FRESH_MS)
    if (!hasState && !isEndKnown) continue
    const bytes = view.sizeInBytes + at.target.length + 32
    if (offset !== next) {
      if (isIdle) line.failure = failAppend(at, `the target ends at offset ${next}, and the next batch has ${offset}`)
    } else if (view.sizeInBytes > limit && view.recordCount > 1) {
      if (isIdle) {
        line.failure = toFailure(at, { errorCode: RECORD_LIST_TOO_LARGE, errorMessage: null, recordErrors: [] })
      }
    } else if (bytes <= room || parts.length === 0) {
      room -= bytes
      const { producerId } = options
      rewriteForProduce(view, { producerId, producerEpoch: 0, baseSequence: toSequence(offset), transactional: false })
      parts.push({ line, offset, view })
      line.sent++
      line.next += view.recordCount
      line.oldestMs = Math.min(line.oldestMs, Number(view.maxTimestamp))
    }
  }
  return parts
}

const toFailure = (
  { partition, target: topic }: OwnedPartition,
  { errorCode: code, errorMessage, recordErrors }: Pick<
    PartitionResponse,
    "errorCode" | "errorMessage" | "recordErrors"
  >
): ProduceFailure => {
  const about = { topic, partition, code, detail: errorMessage, written: "unknown" } as const
  const errors = recordErrors.map((one) => ({ ...one, message: one.batchIndexErrorMessage }))
  const isRejected = classifyProduceError(code).kind === "rejected"
  return isRejected ? new RecordRefused({ ...about, recordErrors: errors }) : new PartitionBlocked(about)
}

const applyResponse = ({ line, offset, view }: Part, observed: Observed<PartitionResponse>, sentAtMs: number): void => {
  const { at } = line
  if (!observed.isKnown) {
    line.failure ??= failAppend(at, observed.reason)
    return
  }
  const response = observed.value
  if (response.errorCode !== NONE) line.failure ??= toFailure(at, response)
  else if (response.baseOffset !== offset) {
    line.shiftedAt ??= Math.min(response.baseOffset, offset)
    line.failure = failAppend(at, describeShift(at, line.shiftedAt))
  } else if (line.log.end === offset) {
    const end = offset + view.recordCount
    line.log = { ...line.log, end, equalEnd: end, lastTimestampMs: Number(view.maxTimestamp) }
    at.checkedAtMs = sentAtMs
    at.isConfirmed = true
  }
}

/** Returns each part's response, or why there is none. */
const send = Effect.fnUntraced(function*(options: AppendOptions, id: number, parts: ReadonlyArray<Part>) {
  const { purpose, settings: { requestTimeoutMs: timeoutMs }, target } = options
  const topicData = [...Map.groupBy(parts, ({ line }) => line.at.target)].map(([name, own]) => ({
    name,
    topicId: own[0]?.line.log.targetId ?? "",
    partitionData: own.map(({ line, view }) => ({ index: line.at.partition, records: view.bytes }))
  }))
  const request = { transactionalId: null, acks: -1, timeoutMs, topicData }
  const sentAtMs = yield* nowMs
  const result = yield* Effect.result(
    target.request({ kind: "broker", id }, produce, request, { purpose, timeoutMs, waitsForQuota: true })
  )
  if (Result.isFailure(result)) {
    target.requestSize.failed(result.failure, sentAtMs, yield* nowMs)
    return () => toUnknown(result.failure.message)
  }
  const { responses, throttleTimeMs } = result.success
  const bytes = parts.reduce((sum, { view }) => sum + view.sizeInBytes, 0)
  target.requestSize.accepted(bytes + ENVELOPE_BYTES)
  target.quotas.produced(id, bytes, throttleTimeMs, yield* Clock.currentTimeMillis)
  const found = new Map<string, PartitionResponse>()
  for (const { name, partitionResponses, topicId } of responses) {
    for (const response of partitionResponses) {
      const errorMessage = describeDenial(target, produce.name, response.errorCode)
      found.set(
        `${name || topicId}/${response.index}`,
        errorMessage === null ? response : { ...response, errorMessage }
      )
    }
  }
  return ({ at, log }: Pipeline): Observed<PartitionResponse> => {
    const response = found.get(`${log.targetId}/${at.partition}`) ?? found.get(`${at.target}/${at.partition}`)
    return response === undefined ? toUnknown("the Produce response omits the partition") : toKnown(response)
  }
})

/** A pipeline that ends with neither a failure nor all its batches sent needs its end offset confirmed again. */
const appendToLeader = Effect.fnUntraced(function*(options: AppendOptions, id: number, lines: ReadonlyArray<Pipeline>) {
  if (id < 0) { for (const line of lines) line.failure = failAppend(line.at, "the target partition has no leader") }
  const inFlight: Array<Effect.Effect<void>> = []
  while (true) {
    const now = yield* nowMs
    const wallMs = yield* Clock.currentTimeMillis
    const parts = inFlight.length < options.settings.maxInFlight ? takeParts(options, lines, now, wallMs) : []
    if (parts.length > 0) {
      const fiber = yield* Effect.forkChild(send(options, id, parts), { startImmediately: true })
      inFlight.push(Effect.map(Fiber.join(fiber), (responseOf) => {
        for (const part of parts) applyResponse(part, responseOf(part.line), now)
      }))
    } else if (inFlight.length === 0) return
    else yield* inFlight.shift() ?? Effect.void
  }
})

const beginPipeline = (at: OwnedPartition, log: TargetLog, offered: ReadonlyArray<OffsetBatch>): Pipeline => {
  // Every read of the log is outdated until the write has ended.
  at.version = Infinity
  const batches = offered.filter(({ offset, view }) => offset + view.recordCount > log.end)
  return { at, batches, log, sent: 0, next: log.end, oldestMs: -1, failure: null, shiftedAt: null }
}

/** Warns once of records that are so old that the broker may expire the producer's state. */
const makeAgeWarning = ({ expirationMs, log, target }: AppendOptions) => {
  let hasWarned = false
  return (at: OwnedPartition, ageMs: number): void => {
    if (hasWarned || ageMs < expirationMs) return
    hasWarned = true
    const remedies = [adviseOnOldRecords(target.address, ageMs)]
    log("warn", describeForLog({ message: describeOldRecords(at, expirationMs), remedies }))
  }
}

/** Returns a function that appends batches at their source offsets, and skips those that the target has. */
export const makeAppend = (options: AppendOptions, owned: OwnedPartitions) => {
  const { beforeWrite, target } = options
  const warnIfOld = makeAgeWarning(options)
  return Effect.fnUntraced(function*(all: ReadonlyMap<OwnedPartition, ReadonlyArray<OffsetBatch>>) {
    const results = new Map<OwnedPartition, AppendResult>()
    for (let open = [...all.keys()]; open.length > 0; open = open.filter((at) => !results.has(at))) {
      yield* owned.refresh(open.filter(({ log }) => log === null))
      const topics = yield* Effect.result(target.leaders([...new Set(open.map((at) => at.target))]))
      yield* beforeWrite
      // Last, because a process that freezes between this and the send may shift a partition.
      yield* owned.confirmEnds(open)
      const metadataError = Result.isFailure(topics) ? topics.failure.message : null
      const lines: Array<Pipeline> = []
      for (const at of open) {
        const obstacle = owned.has(at) ? metadataError ?? at.log?.problem ?? null : "it was reassigned"
        if (obstacle === null && at.log !== null) lines.push(beginPipeline(at, at.log, all.get(at) ?? []))
        else results.set(at, { end: 0, failure: failAppend(at, obstacle ?? at.error ?? "its log is not read") })
      }
      const leaders = Result.getOrNull(topics)
      const byLeader = Map.groupBy(lines, ({ at }) => leaders?.get(at.target)?.partitions[at.partition]?.leader ?? -1)
      yield* Effect.forEach(byLeader, ([id, led]) => appendToLeader(options, id, led), { concurrency: "unbounded" })
      const wallMs = yield* Clock.currentTimeMillis
      for (const { at, batches, failure, log, sent, shiftedAt } of lines) {
        owned.setLog(at, failure === null ? log : null)
        at.position = Math.max(at.position, log.end)
        if (shiftedAt !== null) yield* owned.diverge(at, log, shiftedAt, describeShift(at, shiftedAt))
        if (failure !== null) yield* target.invalidate(at.target)
        else if (sent > 0) warnIfOld(at, wallMs - log.lastTimestampMs)
        if (failure !== null || sent === batches.length) results.set(at, { end: log.end, failure })
      }
    }
    return results
  })
}

export type Append = ReturnType<typeof makeAppend>
