/**
 * The fingerprint of the last source batch that a lane has taken. It reveals a restored log (src/integrity/truncation). Pure.
 *
 * A map record carries its partitions' fingerprints in a header, which releases up to 0.8.0 ignore. This is a stored format, and a
 * test pins its bytes. The header has one item for each source of the record, in the same order:
 *
 *   item := number(0) | number(count) signed(last offset + 1 - end of the done offsets)
 *           signed(max timestamp - that of the previous item) crc(4 bytes)
 */
import type { BatchView } from "../kafka/wire/batch/recordBatch.ts"
import type { Header } from "../mirror/transforms/transform.ts"
import { ByteReader, ByteWriter } from "../kafka/wire/protocol/bytes.ts"
import { type DeliveredBatch, lastOffsetOf } from "../mirror/sources/delivery.ts"
import { readNumber, writeNumber } from "../txn/ledger/entry.ts"
import { endOf } from "../util/offsetRanges.ts"
import type { BatchFingerprint, MapRecord } from "./record.ts"
import { readSigned, writeSigned } from "./runBytes.ts"

const HEADER_KEY = Buffer.from("b")
/** A producer may send any 64 bits, such as nanoseconds. Differences of timestamps below this are exact. */
const MAX_TIMESTAMP = 2 ** 51

export const isUsableTimestamp = (timestamp: number): boolean => timestamp >= 0 && timestamp < MAX_TIMESTAMP

/** Whether compaction has left the batch as its producer wrote it. */
export const isUncompacted = ({ hasDeleteHorizon, lastOffsetDelta, recordCount }: BatchView): boolean =>
  recordCount === lastOffsetDelta + 1 && !hasDeleteHorizon

/** A compacted batch has no fingerprint, because each replica compacts its own log. */
export const fingerprintLastBatch = (batches: ReadonlyArray<DeliveredBatch>): BatchFingerprint | undefined => {
  const batch = batches.findLast(({ view }) => isUncompacted(view))
  if (batch === undefined) return undefined
  const timestamp = Number(batch.view.maxTimestamp)
  return {
    lastOffset: lastOffsetOf(batch),
    maxTimestamp: isUsableTimestamp(timestamp) ? timestamp : -1,
    crc: batch.crc >>> 0,
    count: batch.view.recordCount
  }
}

/** The offset after the batch, or 0 without one. */
export const endOfBatch = (fingerprint: BatchFingerprint | undefined): number => (fingerprint?.lastOffset ?? -1) + 1

/** The first offset that is known to be in the batch. */
export const startOfBatch = ({ count = 1, lastOffset }: BatchFingerprint): number => lastOffset + 1 - count

/** Returns `a` unless `b` ends later. */
export const chooseLater = (
  a: BatchFingerprint | undefined,
  b: BatchFingerprint | undefined
): BatchFingerprint | undefined => endOfBatch(b) > endOfBatch(a) ? b : a

export const encodeFingerprints = ({ sources }: MapRecord): ReadonlyArray<Header> => {
  if (sources.every(({ lastBatch }) => lastBatch?.count === undefined)) return []
  const out = new ByteWriter()
  let timestamp = 0
  for (const { done, lastBatch } of sources) {
    writeNumber(out, lastBatch?.count ?? 0)
    if (lastBatch?.count === undefined) continue
    writeSigned(out, endOfBatch(lastBatch) - endOf(done))
    writeSigned(out, lastBatch.maxTimestamp - timestamp)
    out.int32(lastBatch.crc | 0)
    timestamp = lastBatch.maxTimestamp
  }
  return [{ key: HEADER_KEY, value: Buffer.concat(out.chunks()) }]
}

/** Throws ProtocolError if the header is too short. */
export const addFingerprints = (record: MapRecord, headers: ReadonlyArray<Header>): MapRecord => {
  const bytes = headers.find(({ key }) => key.equals(HEADER_KEY))?.value ?? null
  if (bytes === null) return record
  const reader = new ByteReader(bytes)
  let maxTimestamp = 0
  const sources = record.sources.map((entry) => {
    const count = readNumber(reader)
    if (count === 0) return entry
    const lastOffset = endOf(entry.done) + readSigned(reader) - 1
    maxTimestamp += readSigned(reader)
    return { ...entry, lastBatch: { lastOffset, maxTimestamp, crc: reader.int32() >>> 0, count } }
  })
  return { ...record, sources }
}
