/** Builds a batch incrementally in a scratch buffer. */
import { ProtocolError } from "../protocol/bytes.ts"
import { compress, compressAsync, decompressTogether } from "./compression.ts"
import {
  checkCount,
  decompressRecords,
  type RawRecords,
  readTime,
  type RecordHeader,
  type Time,
  timeAfter,
  timeSince
} from "./rawRecords.ts"
import { at, type BatchView, type Codec, codecs, lengthOverhead } from "./recordBatch.ts"
import type { Scratch } from "./scratch.ts"
import { narrow, RecordReader, varintSize, varlongSize, writeVarint, writeVarlong } from "./varint.ts"
import { crc32c } from "./crc32c.ts"

// Appends one batch's records to another batch. Only each record's length, timestamp delta and offset delta are
// re-encoded; the rest is copied. This is a plain loop because millions of small batches are merged.

/** The most that a record can grow: 5 bytes of length, 10 of timestamp delta and 5 of offset delta. */
const GROWTH_BYTES = 5 + 10 + 5

export interface Appended {
  /** At the first of `count` uncompressed records with contiguous offsets. */
  readonly reader: RecordReader
  readonly count: number
  /** The source batch's base timestamp minus the new batch's. */
  readonly shift: Time
  /** The offset delta of the first record in the new batch. */
  readonly first: number
}

/**
 * Writes the records at `position` and returns the end position. `out` must have space for them plus GROWTH_BYTES per
 * record. Throws ProtocolError if the records are malformed.
 */
export const appendRecords = ({ count, first, reader, shift }: Appended, out: Buffer, position: number): number => {
  const { buffer: records } = reader
  let to = position
  for (let index = 0; index < count; index++) {
    const length = reader.varint()
    const end = reader.position + length
    if (length < 0 || end > records.length) {
      throw new ProtocolError({ what: `a record declares ${length} bytes, but ${reader.remaining} remain` })
    }
    const attributes = reader.byte()
    const delta = narrow(timeAfter(reader.long(), shift))
    const offsetDelta = reader.varint()
    const rest = end - reader.position
    if (offsetDelta !== index || rest < 0) {
      throw new ProtocolError({ what: `record ${index} of a batch has offset delta ${offsetDelta} or a wrong length` })
    }
    const newOffsetDelta = first + index
    to = writeVarint(out, 1 + varlongSize(delta) + varintSize(newOffsetDelta) + rest, to)
    out[to++] = attributes
    to = writeVarint(out, newOffsetDelta, writeVarlong(out, delta, to))
    records.copy(out, to, reader.position, end)
    to += rest
    reader.position = end
  }
  return to
}

export interface RecordContent {
  /** Milliseconds since 1970; -1 when its producer gave none. */
  readonly timestamp: bigint
  readonly key: Buffer | null
  /** null is a tombstone on a compacted topic. */
  readonly value: Buffer | null
  readonly headers: ReadonlyArray<RecordHeader>
}

/** The maximum size of a record's length, attributes, timestamp delta and offset delta. */
const FRONT_BYTES = 5 + 1 + 10 + 5

const fieldSize = (bytes: Buffer | null): number => bytes === null ? 1 : varintSize(bytes.length) + bytes.length

const writeField = (out: Buffer, bytes: Buffer | null, position: number): number => {
  if (bytes === null) return writeVarint(out, -1, position)
  const from = writeVarint(out, bytes.length, position)
  // For short fields, a loop is faster than a call.
  if (bytes.length > 32) out.set(bytes, from)
  else for (let i = 0; i < bytes.length; i++) out[from + i] = bytes[i] as number
  return from + bytes.length
}

const headersSize = (headers: ReadonlyArray<RecordHeader>): number => {
  let size = varintSize(headers.length)
  for (const { key, value } of headers) size += fieldSize(key) + fieldSize(value)
  return size
}

const checkSize = (bytes: number): void => {
  if (bytes > 0x7fff_ffff - at.records) {
    throw new ProtocolError({ what: `${bytes} bytes of records do not fit into one batch` })
  }
}

export class BatchWriter {
  /** The uncompressed size of the records so far. */
  bytes = 0
  count = 0
  oldest: Time = 0
  newest: Time = 0
  readonly #scratch: Scratch
  #first: Time = 0
  /** Consecutive records often have the same headers, or none, so their encoding is reused. */
  #headers: ReadonlyArray<RecordHeader> | null = null
  #headersAt = 0
  #headersBytes = 0

  constructor(scratch: Scratch) {
    this.#scratch = scratch
  }

  /** Begins another batch. */
  reset(): void {
    this.bytes = this.count = 0
    this.#headers = null
  }

  /** Adds the cursor's current record, copying its key and value without decoding them. */
  copy({ bytes, headersAt, keyAt, time }: RawRecords, headers: ReadonlyArray<RecordHeader>): void {
    const length = headersAt - keyAt
    const out = this.#begin(time, length, headers)
    bytes.copy(out, this.bytes, keyAt, headersAt)
    this.bytes += length
    this.#end(out, headers)
  }

  /**
   * Adds all records of a batch that `passThroughVerdict` accepts. If they are malformed, throws ProtocolError and adds
   * nothing. Verify the batch's checksum first, because the new batch would give corrupt records a valid one.
   *
   * @param decompressed a scratch buffer for the decompressed records
   * @param limit the maximum decompressed size in bytes
   */
  append(view: BatchView, decompressed: Scratch, limit: number): void {
    this.#append(view, new RecordReader(decompressRecords(view, decompressed, limit)), true)
  }

  /**
   * Like `append` for each of several small batches, but decompresses them in one call. Returns false and adds nothing
   * if that is not possible, or if together they exceed `limit`.
   */
  appendTogether(views: ReadonlyArray<BatchView>, decompressed: Scratch, limit: number): boolean {
    const records = decompressTogether(views, limit, decompressed)
    if (records === null) return false
    const reader = new RecordReader(records)
    views.forEach((view, n) => this.#append(view, reader, n === views.length - 1))
    return true
  }

  #append(view: BatchView, reader: RecordReader, isLast: boolean): void {
    const { recordCount: count } = view
    checkCount(view, reader.buffer)
    const oldest = readTime(view, at.baseTimestamp)
    const newest = readTime(view, at.maxTimestamp)
    const most = this.bytes + reader.remaining + count * GROWTH_BYTES
    checkSize(most)
    const out = this.#scratch.reserve(most, this.bytes)
    const isFirst = this.count === 0
    const shift = isFirst ? 0 : timeSince(oldest, this.#first)
    const end = appendRecords({ reader, count, shift, first: this.count }, out, this.bytes)
    if (isLast && reader.remaining > 0) {
      throw new ProtocolError({ what: `${reader.remaining} bytes follow the last record` })
    }
    this.bytes = end
    this.count += count
    if (isFirst) this.#first = oldest
    if (isFirst || oldest < this.oldest) this.oldest = oldest
    if (isFirst || newest > this.newest) this.newest = newest
  }

  add({ headers, key, timestamp, value }: RecordContent): void {
    // Arithmetic on a bigint allocates.
    const time = Number(timestamp)
    const out = this.#begin(Number.isSafeInteger(time) ? time : timestamp, fieldSize(key) + fieldSize(value), headers)
    this.bytes = writeField(out, value, writeField(out, key, this.bytes))
    this.#end(out, headers)
  }

  /** Returns the batch, ready for `rewriteForProduce`. No records may be added afterwards. */
  finish(codec: Codec): Buffer {
    return this.#addHeader(codec, compress(codec, this.#records, at.records))
  }

  /** Like `finish`, but compresses a large batch on the thread pool. Do not reuse the scratch buffer meanwhile. */
  async finishAsync(codec: Codec): Promise<Buffer> {
    return this.#addHeader(codec, await compressAsync(codec, this.#records, at.records))
  }

  get #records(): Buffer {
    return this.#scratch.first(this.bytes)
  }

  #addHeader(codec: Codec, out: Buffer): Buffer {
    out.writeBigInt64BE(0n, at.baseOffset)
    out.writeInt32BE(out.length - lengthOverhead, at.length)
    out.writeInt32BE(-1, at.partitionLeaderEpoch)
    out[at.magic] = 2
    out.writeInt16BE(codecs.indexOf(codec), at.attributes)
    out.writeInt32BE(this.count - 1, at.lastOffsetDelta)
    out.writeBigInt64BE(BigInt(this.#first), at.baseTimestamp)
    out.writeBigInt64BE(BigInt(this.newest), at.maxTimestamp)
    // The producer id, the epoch and the sequence are all -1.
    out.fill(0xff, at.producerId, at.recordCount)
    out.writeInt32BE(this.count, at.recordCount)
    out.writeUInt32BE(crc32c(out, at.attributes), at.crc)
    return out
  }

  /** Reserves space for a record and writes the fields that precede its key. */
  #begin(time: Time, length: number, headers: ReadonlyArray<RecordHeader>): Buffer {
    if (this.count === 0) this.#first = this.oldest = this.newest = time
    else if (time > this.newest) this.newest = time
    else if (time < this.oldest) this.oldest = time
    if (headers !== this.#headers) this.#headersBytes = headersSize(headers)
    const delta = narrow(timeSince(time, this.#first))
    const rest = 1 + varlongSize(delta) + varintSize(this.count) + length + this.#headersBytes
    const most = this.bytes + FRONT_BYTES + length + this.#headersBytes
    checkSize(most)
    const out = this.#scratch.reserve(most, this.bytes)
    let to = writeVarint(out, rest, this.bytes)
    out[to++] = 0
    to = writeVarlong(out, delta, to)
    this.bytes = writeVarint(out, this.count++, to)
    return out
  }

  #end(out: Buffer, headers: ReadonlyArray<RecordHeader>): void {
    let to = this.bytes
    if (headers === this.#headers) {
      const from = this.#headersAt
      for (let i = 0; i < this.#headersBytes; i++) out[to++] = out[from + i] as number
    } else {
      to = writeVarint(out, headers.length, to)
      for (const { key, value } of headers) to = writeField(out, value, writeField(out, key, to))
    }
    this.#headers = headers
    this.#headersAt = this.bytes
    this.bytes = to
  }
}
