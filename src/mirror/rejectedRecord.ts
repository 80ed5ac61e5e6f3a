/**
 * The message for a record that the target rejects: its offset, the cause, whether onceover's changes to the record
 * contributed, and the remedy.
 */
import { Effect } from "effect"
import { type ConfigValues, describeTopicConfigs, valuesOf } from "../kafka/admin/describeConfigs.ts"
import {
  DIFFERENCE_LIMIT,
  findUnlimitedValue,
  FUTURE_LIMIT,
  isUnlimited,
  PAST_LIMIT
} from "../kafka/admin/timestampLimits.ts"
import type { Cluster } from "../kafka/wire/cluster.ts"
import type { RecordRefused } from "../txn/producer/produceErrors.ts"
import { formatBytes } from "../util/byteSize.ts"
import { iterateRecords, type Rec } from "../kafka/wire/batch/records.ts"
import { kafkaError } from "../kafka/wire/protocol/kafkaErrors.ts"
import { type Delivery, lastOffsetOf } from "./sources/delivery.ts"
import type { Advice } from "../flow/findings/finding.ts"
import type { LocatedRecord } from "./transforms/transform.ts"

const DESCRIBE_TIMEOUT_MS = 5_000

/** Reads a topic's configs to explain a rejected record. They are optional, so a failure returns an empty map. */
export const readTopicConfigs = (target: Cluster, topic: string): Effect.Effect<ConfigValues> =>
  describeTopicConfigs(target, [topic]).pipe(
    Effect.map((described) => described.get(topic)),
    Effect.timeout(DESCRIBE_TIMEOUT_MS),
    Effect.orElseSucceed(() => undefined),
    Effect.map((found) => valuesOf(found?.ok === true ? found.settings : []))
  )

export interface Rejection {
  /** The record as it was sent, and the size of its batch. */
  readonly record: LocatedRecord
  readonly bytes: number
  readonly delivery: Delivery
  readonly error: RecordRefused
  /** The target topic's configs; empty if they cannot be read. */
  readonly configs: ConfigValues
  /** The flow's on.record.refused. */
  readonly onRecordRefused: "block" | "deadletter"
  /** Null if the flow cannot leave records out. */
  readonly skips?: unknown
  readonly wallMs: number
}

interface Original {
  readonly record: Rec
  readonly batchBytes: number
  readonly isCompressed: boolean
}

/** The record as the source has it; null if its batch cannot be decoded. */
export const findOriginal = ({ delivery, record: { offset } }: Rejection): Original | null => {
  const batch = delivery.batches.find((one) => one.baseOffset <= offset && offset <= lastOffsetOf(one))
  if (batch === undefined) return null
  const { baseOffset, view } = batch
  try {
    // The producer may have rewritten the view's base offset.
    const record = iterateRecords(view).find((one) => one.offset - view.baseOffset === offset - baseOffset)
    return record === undefined ? null : { record, batchBytes: view.sizeInBytes, isCompressed: view.codec !== "none" }
  } catch {
    return null
  }
}

export const measurePayload = ({ key, value }: Pick<Rec, "key" | "value">): number =>
  (key?.length ?? 0) + (value?.length ?? 0)

/** How onceover made the record larger than its whole batch is on the source; null if it did not. */
const whyLarger = ({ record }: Rejection, original: Original): string | null => {
  if (measurePayload(record) > measurePayload(original.record)) return "the flow's transforms"
  const added = record.headers.filter(({ key, value }) =>
    !original.record.headers.some((old) => old.key.equals(key) && (old.value?.length ?? 0) >= (value?.length ?? 0))
  )
  if (added.length > 0) return `the header ${added.map(({ key }) => key.toString()).join(", ")} that the flow adds`
  return original.isCompressed ? "onceover's recompression" : null
}

/** The cause, which follows "offset N", and the remedy. */
type Explanation = readonly [cause: string, remedy: string]

/** Config sync would undo a change to these configs. It never lowers max.message.bytes or a timestamp limit. */
const advisePin = (configs: string, change: string): string =>
  `List ${configs} of this topic in topic.settings.pinned, reload, and then ${change}`

const explainSize = (rejection: Rejection, configName: string): Explanation => {
  const { bytes, configs, error: { topic } } = rejection
  const limit = Number(configs.get(configName))
  // Show exact bytes if the size and the limit round to the same text.
  const show = (n: number) => formatBytes(bytes) === formatBytes(limit) ? `${n} bytes` : formatBytes(n)
  const config = `${configName}${Number.isNaN(limit) ? "" : ` (${show(limit)})`} of ${topic}`
  const codec = configs.get("compression.type") ?? "producer"
  const raise = configName === "max.message.bytes"
    ? `Raise ${configName} of ${topic} on the target`
    : advisePin(configName, "raise it")
  if (bytes <= limit && codec !== "producer") {
    return [
      `is ${show(bytes)}, but above ${config} once the broker applies compression.type=${codec}`,
      raise
    ]
  }
  const original = findOriginal(rejection)
  const fitted = original !== null && original.batchBytes < bytes && !(original.batchBytes > limit)
  const why = fitted ? whyLarger(rejection, original) : null
  const growth = original === null || why === null ? "" : `; it was at most ${show(original.batchBytes)} before ${why}`
  return [`is ${show(bytes)}, above ${config}${growth}`, raise]
}

const TIMESTAMP_LIMITS = [
  { name: FUTURE_LIMIT, measure: (aheadMs: number) => aheadMs },
  { name: PAST_LIMIT, measure: (aheadMs: number) => -aheadMs },
  // Brokers before Kafka 3.6 have one config for both directions.
  { name: DIFFERENCE_LIMIT, measure: Math.abs }
]

/** The broker judges by its own clock. If the timestamp is within the limits by this machine's, any of them may be the cause. */
const explainTimestamp = (rejection: Rejection): Explanation => {
  const { configs, error: { topic }, wallMs, record: { timestamp } } = rejection
  const aheadMs = Number(timestamp) - Number(wallMs)
  const finite = TIMESTAMP_LIMITS.filter(({ name }) => configs.has(name) && !isUnlimited(configs.get(name)))
  const exceeded = TIMESTAMP_LIMITS.filter(({ measure, name }) => measure(aheadMs) > Number(configs.get(name)))
  const isSkewed = finite.length > 0 && exceeded.length === 0
  const suspects = exceeded.length > 0 ? exceeded : isSkewed ? finite : TIMESTAMP_LIMITS.slice(0, 2)
  const names = suspects.map(({ name }) => name)
  const limits = names.map((name) => configs.has(name) ? `${name} (${configs.get(name)})` : name).join(" or ")
  const original = findOriginal(rejection)?.record.timestamp ?? timestamp
  const date = new Date(Number(timestamp)).toJSON() ?? timestamp
  const origin = original === timestamp ? "" : " from a transform"
  const cause = `has the timestamp ${date}${origin}, outside ${limits} of ${topic}`
  const highest = findUnlimitedValue(configs)
  if (aheadMs > Number(highest)) {
    return [cause, "No limit of the target admits it. Correct the timestamp with a transform"]
  }
  const raise = `${names.join(" and ")} of ${topic} on the target (${highest} means no limit)`
  return isSkewed
    ? [`${cause} by the broker's clock, but not by this machine's`, `Correct the broker's clock, or raise ${raise}`]
    : [cause, `Raise ${raise}`]
}

const explainInvalid = (rejection: Rejection): Explanation | null => {
  const { configs, error, record } = rejection
  const isCompacted = configs.get("cleanup.policy")?.includes("compact") ?? /compact/i.test(error.message)
  if (record.key !== null || !isCompacted) return null
  const isRemoved = (findOriginal(rejection)?.record.key ?? null) !== null
  return [
    `has no key${isRemoved ? " after the flow's transforms" : ""}, and ${error.topic} is compacted`,
    isRemoved
      ? "Change the transforms"
      // With a finite retention, the new policy would delete the keys that compaction has kept.
      : advisePin(
        "cleanup.policy, retention.ms and retention.bytes",
        "set retention.ms=-1, retention.bytes=-1 and cleanup.policy=delete on it"
      )
  ]
}

const explain = (rejection: Rejection): Explanation | null => {
  const { bytes, error: { code, detail, topic } } = rejection
  switch (kafkaError(code).name) {
    case "MESSAGE_TOO_LARGE":
      return explainSize(rejection, "max.message.bytes")
    case "RECORD_LIST_TOO_LARGE":
      // The producer reports this code itself for a batch that fits no request.
      return detail?.includes("socket.request.max.bytes") === true
        ? [`is ${formatBytes(bytes)}, and ${detail}`, "Raise socket.request.max.bytes on the target's brokers"]
        : explainSize(rejection, "segment.bytes")
    case "INVALID_TIMESTAMP":
      return explainTimestamp(rejection)
    case "INVALID_RECORD":
    case "CORRUPT_MESSAGE":
      return explainInvalid(rejection)
    case "UNSUPPORTED_COMPRESSION_TYPE":
    case "UNSUPPORTED_FOR_MESSAGE_FORMAT":
      return [
        `uses a codec or record format that ${topic} does not support`,
        "Raise the target's message.format.version and inter.broker.protocol.version to 2.1 or later"
      ]
    default:
      return null
  }
}

/** The remedy that keeps the record comes first. */
export const adviseOnRejection = (rejection: Rejection): Advice => {
  const { error, onRecordRefused, record: { offset }, skips } = rejection
  const explained = explain(rejection)
  const [cause, remedy] = explained ?? [`is rejected: ${error.message}`, "Check the target broker's log"]
  const mayDivert = onRecordRefused === "block" && skips !== null
  return {
    message: `offset ${offset} ${cause}${explained === null ? "" : ` (${kafkaError(error.code).name})`}`,
    remedies: [
      { text: remedy },
      ...mayDivert
        ? [{
          text: "To set such records aside, set on.record.refused: deadletter and errors.deadletterqueue.topic.name"
        }]
        : []
    ]
  }
}
