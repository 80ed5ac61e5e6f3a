import { readFileSync } from "node:fs"
import { assert, describe, it } from "@effect/vitest"
import * as fc from "fast-check"
import { ProtocolError } from "../../../../../src/kafka/wire/protocol/bytes.ts"
import { BatchWriter } from "../../../../../src/kafka/wire/batch/batchWriter.ts"
import { passThroughVerdict } from "../../../../../src/kafka/wire/batch/passThrough.ts"
import { RawRecords } from "../../../../../src/kafka/wire/batch/rawRecords.ts"
import { at, splitBatches } from "../../../../../src/kafka/wire/batch/recordBatch.ts"
import { decodeRecords } from "../../../../../src/kafka/wire/batch/records.ts"
import { Scratch } from "../../../../../src/kafka/wire/batch/scratch.ts"
import { anyCodec, anyRecords, plainBatch, view } from "./generate.ts"
import { encodeBatch } from "../../../../kit/batches.ts"

const added = { key: Buffer.from("origin"), value: Buffer.from("east") }

describe("copying raw records", () => {
  it("gives the same batch as decoding and encoding, with original or replaced headers", async () => {
    const [from, to] = [new Scratch(), new Scratch()]
    await fc.assert(
      fc.property(anyRecords, anyCodec, fc.constantFrom("create", "logAppend"), (records, codec, timestampType) => {
        const batch = view(encodeBatch(records, { codec, offsets: "keep", timestampType }))
        for (const more of [[], [added]]) {
          const writer = new BatchWriter(to)
          const raw = new RawRecords(batch, batch.baseOffset, from)
          const offsets: Array<number> = []
          while (raw.next()) {
            offsets.push(raw.offset)
            writer.copy(raw, [...raw.headers, ...more])
          }
          const decoded = decodeRecords(batch)
          const plain = decoded.map((record) => ({ ...record, headers: [...record.headers, ...more] }))
          assert.isTrue(writer.finish(codec).equals(encodeBatch(plain, { codec })))
          assert.deepStrictEqual(offsets, decoded.map(({ offset }) => offset))
        }
      }),
      { numRuns: 500 }
    )
  })

  it("exposes key and value as slices and identifies tombstones", async () => {
    await fc.assert(
      fc.property(anyRecords, anyCodec, (records, codec) => {
        const batch = view(encodeBatch(records, { codec, offsets: "keep" }))
        const raw = new RawRecords(batch, batch.baseOffset, new Scratch())
        for (const { key, value } of records) {
          assert.isTrue(raw.next())
          assert.deepStrictEqual(raw.keyAndValue, { key, value })
          assert.strictEqual(raw.isTombstone, value === null)
        }
        assert.isFalse(raw.next())
      })
    )
  })
})

describe("a batch built record by record", () => {
  it("has the same bytes as encodeBatch, even in a reused scratch buffer", async () => {
    const scratch = new Scratch()
    await fc.assert(
      fc.property(anyRecords, anyCodec, (records, codec) => {
        const writer = new BatchWriter(scratch)
        for (const record of records) writer.add(record)
        assert.isTrue(writer.finish(codec).equals(encodeBatch(records, { codec })))
      }),
      { numRuns: 500 }
    )
  })

  for (const codec of ["none", "gzip", "snappy", "lz4", "zstd"] as const) {
    it(`has the same records when compressed on the thread pool (${codec})`, async () => {
      const records = Array.from({ length: 500 }, (_, n) => ({
        offset: n,
        key: null,
        value: Buffer.from(`${n} `.repeat(200)),
        headers: [],
        timestamp: 1_700_000_000_000n + BigInt(n)
      }))
      const writer = new BatchWriter(new Scratch())
      for (const record of records) writer.add(record)
      assert.isAbove(writer.bytes, 4 * 64 * 1024)
      assert.deepStrictEqual(decodeRecords(view(await writer.finishAsync(codec))), records)
    })
  }
})

describe("appending batches", () => {
  const LIMIT = 16 * 1024 * 1024

  it("preserves the order, timestamps, keys, values and headers of all records, in every codec", async () => {
    const [from, to] = [new Scratch(), new Scratch()]
    await fc.assert(
      fc.property(fc.array(anyRecords, { minLength: 1, maxLength: 6 }), anyCodec, (lists, codec) => {
        const writer = new BatchWriter(to)
        for (const records of lists) {
          writer.append(view(encodeBatch(records, { codec, transactional: true, producerId: 7 })), from, LIMIT)
        }
        const joined = view(writer.finish(codec))
        assert.isTrue(passThroughVerdict(joined).ok)
        const records = lists.flat()
        assert.deepStrictEqual(decodeRecords(joined), records.map((record, offset) => ({ ...record, offset })))
        assert.deepStrictEqual([joined.codec, joined.producerId, joined.isTransactional], [codec, -1, false])
        assert.strictEqual(
          joined.maxTimestamp,
          lists.flatMap((list) => view(encodeBatch(list, { codec })).maxTimestamp).reduce((a, b) => a > b ? a : b)
        )
      }),
      { numRuns: 300, seed: 20_06 }
    )
  })

  const together = fc.constantFrom("lz4" as const, "snappy" as const)

  it("gives the same batch when lz4 or snappy batches are decompressed together", async () => {
    await fc.assert(
      fc.property(fc.array(anyRecords, { minLength: 1, maxLength: 6 }), together, (lists, codec) => {
        const views = lists.map((records) => view(encodeBatch(records, { codec })))
        const [oneByOne, atOnce] = [new BatchWriter(new Scratch()), new BatchWriter(new Scratch())]
        for (const one of views) oneByOne.append(one, new Scratch(), LIMIT)
        assert.isTrue(atOnce.appendTogether(views, new Scratch(), LIMIT))
        assert.isTrue(atOnce.finish(codec).equals(oneByOne.finish(codec)))
      }),
      { numRuns: 200, seed: 1 }
    )
  })

  it.each(["lz4", "snappy"] as const)("decompresses the %s batches of Java and librdkafka together", (codec) => {
    const views = ["java-producer", "librdkafka"].flatMap((client) =>
      splitBatches(readFileSync(new URL(`../../../../fixtures/batches/${client}-${codec}.bin`, import.meta.url)))
    ).filter((one) => one.codec === codec)
    const writer = new BatchWriter(new Scratch())
    assert.isTrue(writer.appendTogether(views, new Scratch(), LIMIT))
    assert.deepStrictEqual(
      decodeRecords(view(writer.finish(codec))),
      views.flatMap((one) => decodeRecords(one)).map((record, offset) => ({ ...record, offset }))
    )
  })

  it.each(["lz4", "snappy"] as const)("declines %s batches that are corrupt or too large together", (codec) => {
    const writer = new BatchWriter(new Scratch())
    const [sound, damaged] = [view(plainBatch(codec)), view(plainBatch(codec))]
    damaged.recordBytes.fill(0xff, 7)
    assert.isFalse(writer.appendTogether([sound, damaged], new Scratch(), LIMIT))
    assert.isFalse(writer.appendTogether([sound, sound], new Scratch(), 10))
    assert.strictEqual(writer.count, 0)
  })

  it("rejects a wrong record count among batches that are decompressed together", () => {
    const short = plainBatch("lz4")
    short.writeInt32BE(view(short).recordCount - 1, at.recordCount)
    const views = [view(short), view(plainBatch("lz4"))]
    for (const order of [views, views.toReversed()]) {
      assert.throws(() => new BatchWriter(new Scratch()).appendTogether(order, new Scratch(), LIMIT), ProtocolError)
    }
  })

  it("adds nothing from a batch that is corrupt or exceeds the decompression limit", () => {
    const writer = new BatchWriter(new Scratch())
    writer.append(view(plainBatch("lz4")), new Scratch(), LIMIT)
    const damaged = plainBatch("lz4")
    damaged[damaged.length - 1] = (damaged[damaged.length - 1] as number) ^ 1
    assert.throws(() => writer.append(view(damaged), new Scratch(), LIMIT), ProtocolError, /not valid lz4/)
    assert.throws(() => writer.append(view(plainBatch("lz4")), new Scratch(), 10), ProtocolError, /limit/)
    assert.deepStrictEqual(decodeRecords(view(writer.finish("lz4"))), decodeRecords(view(plainBatch("lz4"))))
  })
})
