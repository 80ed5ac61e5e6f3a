/** The message of a partition that is blocked by one record. */
import { assert, describe, it } from "@effect/vitest"
import { adviseOnRejection, type Rejection } from "../../../src/mirror/rejectedRecord.ts"
import { describeFinding } from "../../../src/flow/findings/finding.ts"
import { PartitionBlocked, RecordRefused } from "../../../src/txn/producer/produceErrors.ts"
import { underlyingCode } from "../../../src/txn/producer/errorActions.ts"
import type { Rec } from "../../../src/kafka/wire/batch/records.ts"
import { delivery, rec, storedBatch } from "./batches.ts"

const about = { topic: "east.orders", partition: 3, detail: null, written: "no" } as const
const VALUE = "x".repeat(900)

const message = (
  code: number,
  configs: Record<string, string>,
  { bytes = 1_400, sent = {}, source = rec(812, VALUE), ...rest }:
    & { bytes?: number; sent?: Partial<Rec>; source?: Rec }
    & Partial<Pick<Rejection, "delivery" | "onRecordRefused">> = {}
): string =>
  describeFinding(adviseOnRejection({
    record: { ...source, ...sent, topic: about.topic, partition: 3 },
    bytes,
    delivery: delivery([[812, 812]], [storedBatch([source])]),
    error: new RecordRefused({ ...about, code, recordErrors: [] }),
    configs: new Map(Object.entries(configs)),
    onRecordRefused: "block",
    wallMs: 1_800_000_000_000,
    ...rest
  }))

describe("a record that is too large", () => {
  const limit = { "max.message.bytes": "1000" }

  it("is named with its size, the limit and the remedies", () => {
    assert.strictEqual(
      message(10, limit, { source: rec(812, "x".repeat(1_330)) }),
      "offset 812 is 1.4 kB, above max.message.bytes (1 kB) of east.orders (MESSAGE_TOO_LARGE). Raise max.message.bytes of east.orders on the target. To set such records aside, set on.record.refused: deadletter and errors.deadletterqueue.topic.name"
    )
    assert.include(message(10, {}), "above max.message.bytes of east.orders")
    assert.include(message(10, limit, { bytes: 1_001 }), "is 1001 bytes, above max.message.bytes (1000 bytes)")
    assert.notInclude(message(10, limit, { onRecordRefused: "deadletter" }), "on.record.refused")
    assert.include(message(18, { "segment.bytes": "1000" }), "above segment.bytes (1 kB)")
  })

  it("names what made it larger than on the source", () => {
    const headers = [{ key: Buffer.from("onceover-provenance"), value: Buffer.from("id") }]
    assert.match(message(10, limit, { sent: { headers } }), /at most 9\d\d bytes before the header onceover-provenance/)
    assert.include(message(10, limit, { sent: { value: Buffer.alloc(1_300) } }), "before the flow's transforms")
    const compressed = delivery([[812, 812]], [storedBatch([rec(812, VALUE)], "gzip")])
    assert.include(message(10, limit, { delivery: compressed }), "before onceover's recompression")
    assert.include(
      message(10, { ...limit, "compression.type": "uncompressed" }, { bytes: 100 }),
      "once the broker applies compression.type=uncompressed"
    )
  })
})

it("a timestamp is named with the config that excludes it", () => {
  const configs = { "message.timestamp.before.max.ms": "5", "message.timestamp.after.max.ms": "7" }
  assert.include(message(32, configs), "2023-11-14T22:13:20.812Z, outside message.timestamp.before.max.ms (5)")
  assert.include(
    message(32, configs, { sent: { timestamp: 2n ** 62n } }),
    "from a transform, outside message.timestamp.after.max.ms (7)"
  )
  assert.include(message(32, { "message.timestamp.difference.max.ms": "9" }), "difference.max.ms (9)")
})

it("a timestamp that only the broker's clock excludes is not blamed on the limit of the other direction", () => {
  const configs = {
    "message.timestamp.before.max.ms": "9223372036854775807",
    "message.timestamp.after.max.ms": "3600000"
  }
  const advice = message(32, configs, { sent: { timestamp: 1_799_999_999_000n } })
  assert.match(
    advice,
    /by the broker's clock.*Correct the broker's clock, or raise message\.timestamp\.after\.max\.ms of/
  )
  assert.notInclude(advice, "before.max.ms")
})

it("the remedy for a timestamp names only a limit that the target stores", () => {
  const configs = { "message.timestamp.before.max.ms": "9223372036854", "message.timestamp.after.max.ms": "3600000" }
  const advice = message(32, configs, { sent: { timestamp: 1_799_999_999_000n } })
  assert.include(
    advice,
    "raise message.timestamp.after.max.ms of east.orders on the target (9223372036854 means no limit)"
  )
  assert.include(
    message(32, configs, { sent: { timestamp: 1_800_000_000_000_000n } }),
    "No limit of the target admits it"
  )
})

it("a missing key is blamed only on a compacted topic, and on transforms only if they removed it", () => {
  const compact = { "cleanup.policy": "compact,delete" }
  const source = rec(812, VALUE, null)
  assert.include(
    message(87, compact, { source }),
    "has no key, and east.orders is compacted (INVALID_RECORD). List cleanup.policy"
  )
  assert.include(message(87, compact, { sent: { key: null } }), "has no key after the flow's transforms")
  assert.include(message(87, { "cleanup.policy": "delete" }, { source }), "is rejected: ")
})

it("a partition that takes no records is named with the remedy", () => {
  const blocked = (code: number, detail: string | null = null) =>
    new PartitionBlocked({ ...about, code, detail }).message
  assert.include(blocked(29), "an ACL that allows Write on topic east.orders, and remove any DENY")
  assert.include(blocked(19), "min.insync.replicas of east.orders")
  assert.notInclude(blocked(19, "the transaction's coordinator does not answer"), "min.insync.replicas")
})

it("a wait for markers that an older broker reports as NOT_ENOUGH_REPLICAS is recognized", () => {
  assert.strictEqual(
    underlyingCode(19, "Unable to verify the partition. Underlying error: CONCURRENT_TRANSACTIONS"),
    51
  )
  assert.strictEqual(underlyingCode(19, null), 19)
})
