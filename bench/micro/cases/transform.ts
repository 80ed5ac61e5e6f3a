/** Decoding and encoding records, as a flow with transforms does. */
import { BatchWriter } from "../../../src/kafka/wire/batch/batchWriter.ts"
import { RawRecords } from "../../../src/kafka/wire/batch/rawRecords.ts"
import { type BatchView, type Codec, splitBatches } from "../../../src/kafka/wire/batch/recordBatch.ts"
import { decodeRecords, encodeBatch } from "../../../src/kafka/wire/batch/records.ts"
import { Scratch } from "../../../src/kafka/wire/batch/scratch.ts"
import { batchOf, type MicroCase, recordsOf } from "../microCase.ts"

const RECORDS = 100

const decode = (codec: Codec): MicroCase => ({
  name: `decode ${RECORDS} records of 100 B, ${codec}`,
  warmUp: 120,
  operations: 25,
  prepare: () => {
    const view = splitBatches(batchOf(RECORDS, 100, codec))[0] as BatchView
    return () => decodeRecords(view)
  }
})

const encode = (codec: Codec): MicroCase => ({
  name: `encode ${RECORDS} records of 100 B, ${codec}`,
  // V8 is still compiling after 120 calls, which would be counted.
  warmUp: 160,
  operations: 25,
  prepare: () => {
    const records = recordsOf(RECORDS, 100)
    return () => encodeBatch(records, { codec })
  }
})

/** Built-in transforms leave the key and value as bytes. */
const relabel = (codec: Codec): MicroCase => ({
  name: `copy ${RECORDS} records of 1 KB with another header, ${codec}`,
  warmUp: 120,
  operations: 25,
  prepare: () => {
    const view = splitBatches(batchOf(RECORDS, 1_000, codec))[0] as BatchView
    const headers = [{ key: Buffer.from("origin"), value: Buffer.from("east") }]
    const [from, to] = [new Scratch(), new Scratch()]
    return () => {
      const records = new RawRecords(view, 0, from)
      const writer = new BatchWriter(to)
      while (records.next()) writer.copy(records, headers)
      return writer.finish(codec)
    }
  }
})

export const cases: ReadonlyArray<MicroCase> = [
  decode("none"),
  decode("lz4"),
  encode("none"),
  encode("lz4"),
  relabel("none"),
  relabel("lz4")
]
