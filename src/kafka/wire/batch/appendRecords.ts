/**
 * Appends one batch's records to another batch. Only each record's length, timestamp delta and offset delta are
 * re-encoded; the rest is copied. This is a plain loop because millions of small batches are merged.
 */
import { ProtocolError } from "../protocol/bytes.ts"
import { type Time, timeAfter } from "./rawRecords.ts"
import { narrow, type RecordReader, varintSize, varlongSize, writeVarint, writeVarlong } from "./varint.ts"

/** The most that a record can grow: 5 bytes of length, 10 of timestamp delta and 5 of offset delta. */
export const GROWTH_BYTES = 5 + 10 + 5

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
