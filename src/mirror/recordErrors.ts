/**
 * Decides what becomes of a record that a transform or the target rejects. A rejected batch is split until the record is found.
 * As configured, the record is then dead-lettered or skipped, or it blocks its partition. blockingFailures.ts has the last
 * case for a transform.
 */
import { Clock, Effect } from "effect"
import { isMissing, isPermanentRejection, type ProduceFailure, RecordRefused } from "../txn/producer/produceErrors.ts"
import { iterateRecords, type Rec } from "../kafka/wire/batch/records.ts"
import { ProtocolError } from "../kafka/wire/protocol/bytes.ts"
import { MESSAGE_TOO_LARGE, RECORD_LIST_TOO_LARGE } from "../kafka/wire/protocol/errorCodes.ts"
import { describeFailure } from "./blockingFailures.ts"
import { type CopyFailure, type DeadLetter, type Output, sourceOffset } from "./copy/copyUnit.ts"
import { type DeadLetters, groupIntoBatches } from "./copy/deadLetters.ts"
import { MAX_MERGED_BYTES } from "./copy/planBatches.ts"
import { selectRecords, viewOf } from "./copy/splitOutputs.ts"
import { copyRecord } from "./transforms/transform.ts"
import type { Delivery } from "./sources/delivery.ts"
import type { LocatedRecord } from "./transforms/transform.ts"
import type { LaneContext } from "./laneContext.ts"
import { FIRST_BACKOFF_MS, type WaitReason } from "./queueItem.ts"
import { adviseOnRejection, type Rejection } from "./rejectedRecord.ts"
import { SHARE_MERGE_RECORDS } from "./shareLimits.ts"
import { CREATE_TOPIC, suggestSkip } from "./skips.ts"
import { describeFinding } from "../flow/findings/finding.ts"
import type { FindingCause } from "../metrics/failoverStatus.ts"

/** The batches to write instead of some records, or why those records have to wait. */
export type Replacement = ReadonlyArray<Output> | WaitReason

export const isProblem = (replacement: Replacement): replacement is WaitReason => "reason" in replacement

const TOO_LARGE: ReadonlySet<number> = new Set([MESSAGE_TOO_LARGE, RECORD_LIST_TOO_LARGE])

/** A partition's rejection is reported from the second attempt on, because that one recreates a deleted topic. */
const PARTITION_QUIET_MS = FIRST_BACKOFF_MS
/** A partition's leader learns of a raised limit from the controller. */
const RAISE_QUIET_MS = 5_000

const STORE_POSITION = {
  text:
    "Change that topic's configs, or set errors.deadletterqueue.content: position to store only the record's position and the error's class"
}
const AWAIT_TOPIC = { text: "The flow keeps trying. If the target's error persists, fix its cause" }

const toTargetCause = (error: ProduceFailure): FindingCause => ({
  cluster: "target",
  ...error._tag === "PartitionBlocked" && { errorCode: error.code }
})

/** Halves an output of at least two records. Throws ProtocolError if its batch is corrupt. */
export const halveOutput = (output: Output): readonly [Output, Output] => {
  const middle = output.recordCount >> 1
  return [selectRecords(output, (n) => n < middle), selectRecords(output, (n) => n >= middle)]
}

/** The n-th record of an output, as it would have been written, with its position on the source. */
const toMirrorRecord = (output: Output, { headers, key, timestamp, value }: Rec, n: number): LocatedRecord => {
  const { source: { partition } = output, topic } = output
  return copyRecord({ topic, partition, offset: sourceOffset(output, n), timestamp, key, value, headers })
}

/** Gathers what may explain why the target rejects a record. */
const readRejection = Effect.fnUntraced(
  function*<E>(
    { options }: LaneContext<E>,
    delivery: Delivery,
    record: LocatedRecord,
    bytes: number,
    error: RecordRefused
  ): Effect.fn.Return<Rejection> {
    const configs = yield* options.targetConfigs?.(record.topic) ?? Effect.succeed(new Map<string, string>())
    const wallMs = yield* Clock.currentTimeMillis
    return { ...options, record, bytes, delivery, error, configs, wallMs }
  }
)

/** Explains why a record needs the dead-letter topic. */
const explainLetter = <E>(lane: LaneContext<E>, delivery: Delivery, letter: DeadLetter): Effect.Effect<string> => {
  const { error, executor, record, rejectedBytes = 0 } = letter
  return error instanceof RecordRefused
    ? Effect.map(
      readRejection(lane, delivery, record, rejectedBytes, error),
      (one) => describeFinding(adviseOnRejection(one))
    )
    : Effect.succeed(describeFailure(delivery, { offset: record.offset, transform: executor, error }))
}

/** Encodes dead-letter records, and creates their topic if it is missing. */
const encodeLetters = Effect.fnUntraced(
  function*<E>(
    lane: LaneContext<E>,
    delivery: Delivery,
    all: ReadonlyArray<DeadLetter>
  ): Effect.fn.Return<Replacement> {
    const { deadLetter, ensureOutput, shareLimits, skips } = lane.options
    const [first] = all
    if (first === undefined) return []
    let why = "there is no dead-letter topic"
    if (deadLetter !== null) {
      const { partition, topic } = deadLetter([first])
      const problem = yield* Effect.catch(
        ensureOutput(topic, delivery.topic, partition),
        ({ message }) => Effect.succeed(message)
      )
      if (problem === null) {
        const batches = groupIntoBatches(
          all,
          shareLimits?.limitsDeadLetters() === true ? SHARE_MERGE_RECORDS : Infinity
        )
        return batches.map((letters) => ({ ...deadLetter(letters), letters }))
      }
      why = `the target has no topic ${topic}: ${problem}`
    }
    const message = `${yield* explainLetter(lane, delivery, first)}; ${why}`
    return suggestSkip(skips, { message, remedies: [CREATE_TOPIC] }, delivery, first.record.offset)
  }
)

/** Returns the dead letters for records that transforms failed on. Without a topic for them, the records are skipped. */
export const divertFailures = Effect.fnUntraced(function*<E>(
  lane: LaneContext<E>,
  delivery: Delivery,
  failures: ReadonlyArray<CopyFailure>
): Effect.fn.Return<Replacement> {
  if (lane.options.deadLetter === null) return []
  const { topic: sourceTopic, topicId: sourceTopicId } = delivery
  const atMs = yield* Clock.currentTimeMillis
  const toLetter = ({ error, original: record, transform: executor }: CopyFailure): DeadLetter => (
    { record, sourceTopic, sourceTopicId, stage: "TRANSFORMATION", executor, error, atMs }
  )
  return yield* encodeLetters(lane, delivery, failures.map(toLetter))
})

const handleRejectedLetters = Effect.fnUntraced(function*<E>(
  lane: LaneContext<E>,
  delivery: Delivery,
  letters: DeadLetters,
  error: ProduceFailure
): Effect.fn.Return<Replacement> {
  const { deadLetter, events, skips } = lane.options
  const [first] = letters
  if (error._tag === "RecordRefused" && letters.length > 1 && deadLetter !== null) {
    const halves = [letters.slice(0, letters.length >> 1), letters.slice(letters.length >> 1)]
    return halves.flatMap((half) => groupIntoBatches(half)).map((half) => ({ ...deadLetter(half), letters: half }))
  }
  const { offset } = first.record
  const cause = yield* explainLetter(lane, delivery, first)
  const message = `${cause}; it could not be written to the dead-letter topic ${error.topic}: ${error.message}`
  if (error._tag === "RecordRefused") {
    events.rejected(delivery, offset)
    return suggestSkip(skips, { message, remedies: [STORE_POSITION] }, delivery, offset)
  }
  if (isPermanentRejection(error) && !isMissing(error)) {
    events.rejected(delivery, offset)
    const allow = { text: `Let the mirror write to ${error.topic}. The flow keeps trying` }
    return suggestSkip(skips, { message, remedies: [allow] }, delivery, offset)
  }
  return { ...suggestSkip(skips, { message, remedies: [AWAIT_TOPIC] }, delivery, offset), quietMs: PARTITION_QUIET_MS }
})

interface RejectedRecord {
  readonly record: LocatedRecord
  readonly error: RecordRefused
}

/** The records that the broker has named as invalid, by their index. A rejected batch of one record needs no name. */
const findRejected = (output: Output, error: RecordRefused): ReadonlyMap<number, RejectedRecord> => {
  const named = new Map(error.recordErrors.map((one) => [one.batchIndex, one]))
  const found = new Map<number, RejectedRecord>()
  if (output.recordCount > 1 && named.size === 0) return found
  const { code, partition, topic, written } = error
  const errors = new Map<string | null, RecordRefused>()
  const toOwnError = (detail: string | null): RecordRefused => {
    return errors.getOrInsertComputed(
      detail,
      () => new RecordRefused({ code, partition, topic, written, detail, recordErrors: [] })
    )
  }
  iterateRecords(viewOf(output)).forEach((record, n) => {
    if (output.recordCount > 1 && !named.has(n)) return
    // The error of a larger batch quotes other records too.
    const own = output.recordCount === 1 ? error : toOwnError(named.get(n)?.message ?? null)
    found.set(n, { record: toMirrorRecord(output, record, n), error: own })
  })
  return found
}

/** Splits a rejected output into the records that are known to be the cause, and batches with the others. */
const splitRejected = (output: Output, error: RecordRefused, mayDivert: boolean) => {
  const rejected = output.recordCount === 1 || mayDivert ? findRejected(output, error) : new Map<number, never>()
  // A batch can be too large although each of its records fits.
  if (rejected.size === 0) return { rejected: [], others: halveOutput(output) }
  const others = rejected.size === output.recordCount ? [] : [selectRecords(output, (n) => !rejected.has(n))]
  return { rejected: [...rejected.values()], others }
}

const handleRejectedRecords = Effect.fnUntraced(function*<E>(
  lane: LaneContext<E>,
  delivery: Delivery,
  output: Output,
  error: RecordRefused
): Effect.fn.Return<Replacement> {
  const { mergeLimits, options: { events, onRecordRefused, raiseLimit, skips } } = lane
  const { topic: sourceTopic, topicId: sourceTopicId } = delivery
  let split: ReturnType<typeof splitRejected>
  try {
    split = splitRejected(output, error, onRecordRefused === "deadletter")
  } catch (thrown) {
    if (!(thrown instanceof ProtocolError)) throw thrown
    events.rejected(delivery)
    return { reason: `${error.message}; the batch cannot be decoded: ${thrown.what}` }
  }
  const rejectedBytes = output.bytes.length
  if (output.recordCount > 1 && TOO_LARGE.has(error.code)) {
    mergeLimits.set(sourceTopic, Math.min(mergeLimits.get(sourceTopic) ?? MAX_MERGED_BYTES, rejectedBytes >> 1))
  }
  const [first] = split.rejected
  if (first !== undefined) {
    const rejection = yield* readRejection(lane, delivery, first.record, rejectedBytes, error)
    const { message, remedies } = adviseOnRejection(rejection)
    if (raiseLimit !== undefined && (yield* raiseLimit(rejection))) return { reason: message, quietMs: RAISE_QUIET_MS }
    if (onRecordRefused === "block") {
      events.rejected(delivery, first.record.offset)
      return suggestSkip(skips, { message, remedies }, delivery, first.record.offset)
    }
  }
  const atMs = yield* Clock.currentTimeMillis
  const context = { sourceTopic, sourceTopicId, stage: "TASK_PUT", executor: error.name, atMs, rejectedBytes } as const
  const letters = yield* encodeLetters(lane, delivery, split.rejected.map((one) => ({ ...one, ...context })))
  return isProblem(letters) ? letters : [...letters, ...split.others]
})

/** Handles a batch that the target has rejected. */
export const handleRejection = <E>(
  lane: LaneContext<E>,
  delivery: Delivery,
  output: Output,
  error: ProduceFailure
): Effect.Effect<Replacement> => {
  if (output.letters !== undefined) return handleRejectedLetters(lane, delivery, output.letters, error)
  return error._tag === "RecordRefused"
    ? handleRejectedRecords(lane, delivery, output, error)
    : Effect.succeed({ reason: error.message, cause: toTargetCause(error), quietMs: PARTITION_QUIET_MS })
}
