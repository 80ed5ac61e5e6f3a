import { assert, describe, it } from "@effect/vitest"
import { splitBatches } from "../../../../src/kafka/wire/batch/recordBatch.ts"
import { decodeRecords } from "../../../../src/kafka/wire/batch/records.ts"
import type { DeadLetter } from "../../../../src/mirror/copy/copyUnit.ts"
import {
  CONTEXT_BYTES,
  type DeadLetterContext,
  encodeDeadLetters,
  groupIntoBatches,
  readOrigin
} from "../../../../src/mirror/copy/deadLetters.ts"
import type { Header, MirrorRecord } from "../../../../src/mirror/transforms/transform.ts"
import { assertFields } from "../../../kit/assertFields.ts"
import { rec } from "../batches.ts"

const CONTEXT: DeadLetterContext = {
  topic: "dlq",
  content: "record",
  contextHeaders: false,
  replicationFactor: 1,
  flow: "flow",
  lane: 2,
  sourceTopicId: "id",
  generation: 1,
  partitions: 3
}
const ORIGIN = { flow: "flow", topic: "orders", topicId: "id", partition: 4, offset: 9, generation: 1 }

const makeLetter = (fields: Partial<MirrorRecord> = {}): DeadLetter => ({
  record: { ...rec(9), topic: "east.orders", partition: 4, ...fields },
  sourceTopic: "orders",
  sourceTopicId: "id",
  stage: "TASK_PUT",
  executor: "mask",
  error: Object.assign(new TypeError("bad"), { stack: "trace" }),
  atMs: 12.5
})

const POSITION = {
  "__connect.errors.topic": "orders",
  "__connect.errors.partition": "4",
  "__connect.errors.offset": "9",
  "__connect.errors.connector.name": "flow",
  "__connect.errors.task.id": "2",
  "__connect.errors.stage": "TASK_PUT",
  "__connect.errors.class.name": "mask",
  "__connect.errors.exception.class.name": "TypeError"
}
const MESSAGE = { "__connect.errors.exception.message": "bad", "__connect.errors.exception.stacktrace": "trace" }
const SOURCE = { "__onceover.errors.source": JSON.stringify(ORIGIN) }
const TOPIC_ID = { "__onceover.errors.topic.id": "id" }

const toHeaders = (groups: ReadonlyArray<object>): ReadonlyArray<Header> =>
  groups.flatMap(Object.entries).map(([key, value]) => ({ key: Buffer.from(key), value: value && Buffer.from(value) }))

describe("a dead-letter record", () => {
  it.each(
    [
      { settings: {}, key: "k9", headers: [{ n: "9" }, SOURCE] },
      { settings: { contextHeaders: true }, key: "k9", headers: [{ n: "9" }, POSITION, MESSAGE, SOURCE] },
      { settings: { content: "position" }, key: "orders-4@9", headers: [POSITION, SOURCE] }
    ] as const
  )("has the key and headers of $settings", ({ headers, key, settings }) => {
    const output = encodeDeadLetters([makeLetter()], { ...CONTEXT, ...settings })
    const [record] = decodeRecords(splitBatches(output.bytes)[0]!)
    assertFields(output, { topic: "dlq", partition: 1, offsets: [9] })
    assert.strictEqual(String(record?.key), key)
    assert.deepStrictEqual(record?.headers, toHeaders(headers))
  })

  it.each([
    { from: "its own header", headers: [POSITION, SOURCE], origin: ORIGIN },
    { from: "an earlier release", headers: [POSITION, TOPIC_ID], origin: { ...ORIGIN, generation: null } },
    {
      from: "the last of Connect's headers",
      headers: [{ "__connect.errors.offset": "1" }, TOPIC_ID, POSITION],
      origin: { ...ORIGIN, generation: null, topicId: null }
    },
    { from: "no malformed header", headers: [POSITION, { "__onceover.errors.source": "{}" }], origin: null },
    { from: "no topic alone", headers: [{ "__connect.errors.topic": "orders" }], origin: null },
    { from: "no null topic", headers: [POSITION, { "__connect.errors.topic": null }], origin: null }
  ])("takes its origin from $from", ({ headers, origin }) => {
    assert.deepStrictEqual(readOrigin(toHeaders(headers)), origin)
  })

  it.each([[60_000, true, "none"], [70_000, true, "gzip"], [70_000, false, "none"]])(
    "of %i bytes (alone: %s) has the codec %s",
    (bytes, isAlone, codec) => {
      const letter = makeLetter({ value: Buffer.alloc(bytes) })
      assert.strictEqual(
        splitBatches(encodeDeadLetters(isAlone ? [letter] : [letter, letter], CONTEXT).bytes)[0]?.codec,
        codec
      )
    }
  )

  it.each(["key", "value", "headers"])("shares a batch of 256 KiB, counting its %s", (field) => {
    const group = (extraBytes: number, maxRecords?: number) => {
      const value = Buffer.alloc(128 * 1024 - CONTEXT_BYTES + extraBytes)
      const content = field === "headers" ? [{ key: Buffer.alloc(0), value }] : value
      const letter = makeLetter({ key: null, value: null, headers: toHeaders([{ n: null }]), [field]: content })
      return groupIntoBatches([letter, letter, letter], maxRecords).map(({ length }) => length)
    }
    assert.deepStrictEqual(group(0), [2, 1])
    assert.deepStrictEqual(group(1), [1, 1, 1])
    assert.deepStrictEqual(group(0, 1), [1, 1, 1])
  })
})
