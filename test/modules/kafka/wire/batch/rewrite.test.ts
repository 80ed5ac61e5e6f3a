import { assert, describe, it } from "@effect/vitest"
import * as fc from "fast-check"
import { crc32c } from "../../../../../src/kafka/wire/batch/crc32c.ts"
import { at, bit } from "../../../../../src/kafka/wire/batch/recordBatch.ts"
import { decodeRecords } from "../../../../../src/kafka/wire/batch/records.ts"
import { type ProduceHeader, rewriteForProduce } from "../../../../../src/kafka/wire/batch/rewrite.ts"
import { ProtocolError } from "../../../../../src/kafka/wire/protocol/bytes.ts"
import { anyBatch, plainBatch, view } from "./generate.ts"
import { encodeBatch } from "../../../../kit/batches.ts"

const anyHeader: fc.Arbitrary<ProduceHeader> = fc.record({
  producerId: fc.integer({ min: -1, max: Number.MAX_SAFE_INTEGER }),
  producerEpoch: fc.integer({ min: -1, max: 32_767 }),
  baseSequence: fc.integer({ min: -1, max: 2 ** 31 - 1 }),
  transactional: fc.boolean()
})

const header: ProduceHeader = { producerId: 4_711, producerEpoch: 7, baseSequence: 99, transactional: true }

/** The bytes that a rewrite may change. */
const fields: ReadonlyArray<readonly [number, number]> = [
  [at.baseOffset, at.length],
  [at.partitionLeaderEpoch, at.magic],
  [at.crc, at.lastOffsetDelta],
  [at.producerId, at.recordCount]
]
const mayChange = (position: number): boolean => fields.some(([from, to]) => position >= from && position < to)

describe("rewriteForProduce", () => {
  it("sets the requested fields and a checksum that equals the full computation", async () => {
    await fc.assert(
      fc.property(anyBatch, anyHeader, (bytes, wanted) => {
        const batch = view(bytes)
        rewriteForProduce(batch, wanted)
        assert.strictEqual(batch.crc, crc32c(bytes, at.attributes))
        assert.strictEqual(batch.baseOffset, 0)
        assert.strictEqual(batch.partitionLeaderEpoch, -1)
        assert.strictEqual(batch.producerId, wanted.producerId)
        assert.strictEqual(batch.producerEpoch, wanted.producerEpoch)
        assert.strictEqual(batch.baseSequence, wanted.baseSequence)
        assert.strictEqual(batch.isTransactional, wanted.transactional)
      }),
      { numRuns: 300 }
    )
  })

  it("changes no other byte, inside or around the batch", async () => {
    await fc.assert(
      fc.property(anyBatch, anyHeader, fc.integer({ min: 0, max: 100 }), (bytes, wanted, shift) => {
        const around = Buffer.concat([Buffer.alloc(shift, 0xaa), bytes, Buffer.alloc(50, 0xbb)])
        const batch = view(around.subarray(shift))
        rewriteForProduce(batch, wanted)
        for (let i = 0; i < around.length; i++) {
          const position = i - shift
          const before = position < 0 ? 0xaa : position >= bytes.length ? 0xbb : bytes[position]
          if (around[i] !== before) assert.isTrue(mayChange(position), `byte ${position} changed`)
        }
      }),
      { numRuns: 200 }
    )
  })

  it("can be repeated, as a retry with a new sequence requires", () => {
    const bytes = plainBatch("zstd", 20)
    const before = decodeRecords(view(bytes))
    for (let i = 0; i < 50; i++) {
      rewriteForProduce(view(bytes), { ...header, baseSequence: i * 3, transactional: i % 2 === 0 })
    }
    assert.isTrue(view(bytes).crcIsValid())
    assert.deepStrictEqual(decodeRecords(view(bytes)), before)
  })

  it("never hides corruption: an invalid checksum stays off by the same amount", async () => {
    await fc.assert(
      fc.property(anyBatch, anyHeader, fc.nat(), fc.integer({ min: 0, max: 7 }), (bytes, wanted, where, shift) => {
        // A bit flipped anywhere under the checksum but in the fields that are replaced.
        const timestamps = at.producerId - at.baseTimestamp
        const nth = where % (timestamps + bytes.length - at.records)
        const place = nth < timestamps ? at.baseTimestamp + nth : at.records + nth - timestamps
        bytes[place] = (bytes[place] as number) ^ (1 << shift)
        const batch = view(bytes)
        const wrongBy = batch.crc ^ crc32c(bytes, at.attributes)
        rewriteForProduce(batch, wanted)
        assert.strictEqual(batch.crc ^ crc32c(bytes, at.attributes), wrongBy)
        assert.notStrictEqual(wrongBy, 0)
        assert.throws(() => decodeRecords(batch), ProtocolError, "checksum")
      }),
      { numRuns: 200 }
    )
  })

  it("updates the checksum without reading the records", () => {
    const bytes = plainBatch("none", 5)
    const crc = view(bytes).crc
    const whole = Buffer.from(bytes)
    rewriteForProduce(view(whole), header)
    bytes.fill(0xee, at.records)
    rewriteForProduce(view(bytes), header)
    assert.strictEqual(view(bytes).crc, view(whole).crc)
    assert.notStrictEqual(view(bytes).crc, crc)
  })

  it("rejects, without modifying it, a batch that cannot be passed through", () => {
    const records = decodeRecords(view(plainBatch("none", 3)))
    const withGap = records.map((record, i) => ({ ...record, offset: i * 2 }))
    const control = plainBatch()
    control[at.attributes + 1] = bit.control
    const cleaned = plainBatch()
    cleaned[at.attributes + 1] = bit.deleteHorizon
    const cases: ReadonlyArray<readonly [string, Buffer]> = [
      ["delete-horizon", cleaned],
      ["gaps", encodeBatch(withGap, { codec: "none", offsets: "keep" })],
      ["log-append-time", encodeBatch(records, { codec: "none", timestampType: "logAppend" })],
      ["control", control]
    ]
    for (const [reason, bytes] of cases) {
      const before = Buffer.from(bytes)
      assert.throws(() => rewriteForProduce(view(bytes), header), ProtocolError, reason)
      assert.isTrue(bytes.equals(before))
    }
  })
})
