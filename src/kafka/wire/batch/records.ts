/**
 * Decodes and encodes records. This is the slow path, for batches that must be split, filtered, transformed or
 * renumbered.
 *
 * A round trip preserves keys, values, headers (order, duplicates, non-UTF-8 names, null versus empty) and the timestamps
 * that source consumers see. The checksum is verified first, because re-encoding would give corrupt records a valid one.
 * Malformed records are a ProtocolError and never use more memory than the limit.
 *
 * Note: keys, values and headers are slices. They keep the whole decompressed batch alive and are valid only until it is
 * overwritten. With LogAppendTime, every record gets the batch's timestamp and the producers' timestamps are lost.
 */
import { ProtocolError } from "../protocol/bytes.ts"
import { defaultDecompressionLimit } from "./compression.ts"
import type { BatchView, Codec } from "./recordBatch.ts"
import { BatchWriter, type RecordContent } from "./batchWriter.ts"
import { RawRecords, type RecordHeader } from "./rawRecords.ts"
import { Scratch } from "./scratch.ts"

export type { RecordHeader }

export interface Rec extends RecordContent {
  readonly offset: number
  /** True if the broker has set the timestamp (LogAppendTime). */
  readonly hasAppendTime?: boolean
}

export const toRecord = ({ hasAppendTime, headers, keyAndValue: { key, value }, offset, time }: RawRecords): Rec => {
  const record = { offset, timestamp: BigInt(time), key, value, headers }
  return hasAppendTime ? { ...record, hasAppendTime } : record
}

/**
 * The records of a batch, with offsets and timestamps as a reader of the topic sees them.
 *
 * Throws ProtocolError if the checksum is invalid or the records are malformed.
 *
 * @param limit the maximum decompressed size in bytes
 */
export const decodeRecords = (batch: BatchView, limit = defaultDecompressionLimit): Array<Rec> => {
  const cursor = new RawRecords(batch, batch.baseOffset, undefined, limit)
  const records: Array<Rec> = []
  while (cursor.next()) records.push(toRecord(cursor))
  return records
}

/** As `decodeRecords`, one record at a time. Use it for users' batches: one can hold millions of records. */
export function* iterateRecords(batch: BatchView, limit?: number, fromOffset = -Infinity): Generator<Rec, undefined> {
  const cursor = new RawRecords(batch, batch.baseOffset, undefined, limit)
  while (cursor.next()) if (cursor.offset >= fromOffset) yield toRecord(cursor)
}

const scratch = new Scratch()
/** Reused, because V8 discards the optimized code of a class once it has collected every instance. */
const writer = new BatchWriter(scratch)

/**
 * Encodes the records as one batch with offsets from 0. `rewriteForProduce` can then set the producer's sequence.
 *
 * Throws ProtocolError if there are no records (brokers reject empty batches), or if the batch would exceed 2 GiB. It does
 * not check max.message.bytes; the broker does.
 */
export const encodeBatch = (records: Iterable<Rec>, { codec }: { readonly codec: Codec }): Buffer => {
  writer.reset()
  for (const record of records) writer.add(record)
  if (writer.count === 0) throw new ProtocolError({ what: "a record batch needs at least one record" })
  const batch = writer.finish(codec)
  scratch.done()
  return batch
}
