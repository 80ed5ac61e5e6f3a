/**
 * Builds dead-letter records. They contain the original record if a transform failed, and the transformed record if the
 * target rejected it, or else only its position. The context headers are Kafka Connect's, so that tools for its dead-letter queue work.
 */
import { Option, Schema } from "effect"
import type { DeadLetterSettings } from "../../config/flowSettings.ts"
import { encodeBatch, type Rec } from "../../kafka/wire/batch/records.ts"
import type { DeadLetter, Output } from "./copyUnit.ts"
import type { Header } from "../transforms/transform.ts"
import { revealError } from "../transforms/userErrors.ts"

export interface DeadLetterContext extends DeadLetterSettings {
  readonly flow: string
  readonly lane: number
  readonly sourceTopicId: string
  /** The number of the source partition's latest replay, or 0. */
  readonly generation: number
  /** The dead-letter topic's partition count. */
  readonly partitions: number
}

const PREFIX = "__connect.errors."
/** Only read: earlier releases wrote it as the last header, after Connect's. */
const TOPIC_ID = "__onceover.errors.topic.id"
/** Identifies the source record. A recreated topic reuses offsets, and a replay mirrors them again. */
const SOURCE = "__onceover.errors.source"

const Count = Schema.Int.check(Schema.isGreaterThanOrEqualTo(0))
const SourceHeader = Schema.Struct({
  flow: Schema.String,
  topic: Schema.String,
  topicId: Schema.String,
  partition: Count,
  offset: Count,
  generation: Count
})
const decodeSourceHeader = Schema.decodeUnknownOption(Schema.fromJsonString(SourceHeader))

/** A larger dead-letter record is compressed, because the record may have fit its source topic only in that form. */
const MAX_UNCOMPRESSED_BYTES = 64 * 1024

/** By key. Consecutive dead-letter records differ in only a few of their ten headers, so the others are reused. */
const lastHeaders = new Map<string, Header & { readonly text: string }>()

const textHeader = (key: string, text: string): Header => {
  const last = lastHeaders.get(key)
  if (last?.text === text) return last
  const next = { key: last?.key ?? Buffer.from(key), value: Buffer.from(text), text }
  lastHeaders.set(key, next)
  return next
}
const header = (key: string, value: string): Header => textHeader(PREFIX + key, value)

/** Those of Connect's context headers (DeadLetterQueueReporter) that cannot quote the record, in Connect's order. */
const positionHeaders = (letter: DeadLetter, { flow, lane }: DeadLetterContext): ReadonlyArray<Header> => [
  header("topic", letter.sourceTopic),
  header("partition", String(letter.record.partition)),
  header("offset", String(letter.record.offset)),
  header("connector.name", flow),
  header("task.id", String(lane)),
  header("stage", letter.stage),
  header("class.name", letter.executor),
  header("exception.class.name", letter.error.name)
]

const messageHeaders = ({ message, stack = "" }: Pick<Error, "message" | "stack">): ReadonlyArray<Header> => [
  header("exception.message", message),
  header("exception.stacktrace", stack)
]

const sourceHeader = (
  { record: { offset, partition }, sourceTopic: topic }: DeadLetter,
  { flow, generation, sourceTopicId: topicId }: DeadLetterContext
): Header => textHeader(SOURCE, JSON.stringify({ flow, topic, topicId, partition, offset, generation }))

/** Reads the flow and the source record's position. An earlier release wrote no generation, and maybe no topic id or nothing. */
export const readOrigin = (headers: ReadonlyArray<Header>) => {
  const source = headers.findLast(({ key }) => key.toString() === SOURCE)
  if (source !== undefined) return Option.getOrNull(decodeSourceHeader(String(source.value)))
  // The last header counts, because the source record may have had context headers of its own.
  const read = (key: string) => headers.findLast((one) => one.key.toString() === PREFIX + key)?.value?.toString()
  const [flow, topic] = [read("connector.name"), read("topic")]
  if (flow === undefined || topic === undefined) return null
  const last = headers.at(-1)
  const topicId = last?.key.toString() === TOPIC_ID ? String(last.value) : null
  return {
    flow,
    topic,
    topicId,
    partition: Number(read("partition")),
    offset: Number(read("offset")),
    generation: null
  }
}

/** It has a key, a value and the current time, so that a topic with any configs accepts and keeps it. */
const buildPosition = (letter: DeadLetter, context: DeadLetterContext): Rec => ({
  offset: 0,
  timestamp: BigInt(Math.floor(letter.atMs)),
  key: Buffer.from(`${letter.sourceTopic}-${letter.record.partition}@${letter.record.offset}`),
  value: Buffer.alloc(0),
  headers: [...positionHeaders(letter, context), sourceHeader(letter, context)]
})

const buildCopy = (letter: DeadLetter, context: DeadLetterContext): Rec => {
  const headers = [...letter.record.headers]
  if (context.contextHeaders) {
    headers.push(...positionHeaders(letter, context), ...messageHeaders(revealError(letter.error)))
  }
  headers.push(sourceHeader(letter, context))
  return { ...letter.record, offset: 0, headers }
}

/** The dead-letter records of one source partition that share a batch. */
export type DeadLetters = NonNullable<Output["letters"]>

/** A batch has about this many bytes at most, unless it has one record. The topic rarely rejects such a batch for its size. */
const BATCH_BYTES = 256 * 1024
/** The approximate size of a dead-letter record without the source's record. */
export const CONTEXT_BYTES = 500

const estimateBytes = ({ record: { headers, key, value } }: DeadLetter): number =>
  headers.reduce(
    (sum, one) => sum + (one.value?.length ?? 0),
    CONTEXT_BYTES + (key?.length ?? 0) + (value?.length ?? 0)
  )

export const groupIntoBatches = (
  letters: ReadonlyArray<DeadLetter>,
  maxRecords = Infinity
): ReadonlyArray<DeadLetters> => {
  const batches: Array<[DeadLetter, ...Array<DeadLetter>]> = []
  let room = 0
  for (const letter of letters) {
    const bytes = estimateBytes(letter)
    const open = batches.at(-1)
    if (open !== undefined && bytes <= room && open.length < maxRecords) open.push(letter)
    else {
      batches.push([letter])
      room = BATCH_BYTES
    }
    room -= bytes
  }
  return batches
}

/** Encodes records as one batch for the dead-letter topic. */
export const encodeDeadLetters = (letters: DeadLetters, context: DeadLetterContext): Output => {
  const build = context.content === "position" ? buildPosition : buildCopy
  const records = letters.map((letter) => build(letter, context))
  const plain = encodeBatch(records, { codec: "none" })
  const isLarge = letters.length === 1 && plain.length > MAX_UNCOMPRESSED_BYTES
  const compressed = isLarge ? encodeBatch(records, { codec: "gzip" }) : plain
  return {
    topic: context.topic,
    partition: letters[0].record.partition % context.partitions,
    bytes: compressed.length < plain.length ? compressed : plain,
    recordCount: letters.length,
    offsets: letters.map(({ record }) => record.offset)
  }
}
