/** Converts between the ledger topic's record batches and ledger entries. */
import { ProtocolError } from "../../kafka/wire/protocol/bytes.ts"
import { ABORT, COMMIT, controlType } from "../../kafka/wire/batch/marker.ts"
import type { BatchView } from "../../kafka/wire/batch/recordBatch.ts"
import { decodeRecords, encodeBatch } from "../../kafka/wire/batch/records.ts"
import type { RangeSet } from "../../util/offsetRanges.ts"
import { decodeEntry, encodeEntry, type LedgerEntry } from "./entry.ts"
import type { DecodedBatch } from "./ledgerState.ts"

const markerOf = (view: BatchView): DecodedBatch => {
  const { baseOffset, lastOffset, producerEpoch, producerId } = view
  const type = controlType(view)
  if (type !== ABORT && type !== COMMIT) return { kind: "other", baseOffset, lastOffset }
  return { kind: "marker", baseOffset, lastOffset, producerId, epoch: producerEpoch, commit: type === COMMIT }
}

/** Throws ProtocolError if a record is not a ledger entry. */
export const readBatch = (view: BatchView): DecodedBatch => {
  // Decoding also validates a marker.
  const records = decodeRecords(view)
  if (view.isControl) return markerOf(view)
  const { baseOffset, isTransactional, lastOffset, producerEpoch, producerId } = view
  const entries = records.map(({ offset, value }) => {
    if (value === null) {
      throw new ProtocolError({
        what: `the record at offset ${offset} of the ledger topic has no value: only onceover may write there`
      })
    }
    return { offset, size: value.length, entry: decodeEntry(value) }
  })
  return {
    kind: "data",
    baseOffset,
    lastOffset,
    producerId,
    epoch: producerEpoch,
    transactional: isTransactional,
    entries
  }
}

/** The ledger topic uses LogAppendTime (ledgerTopic.ts), so the broker sets the timestamp. */
const NO_TIMESTAMP = -1n
/** The approximate size limit of one batch of entries. */
const BATCH_BYTES = 4 * 1024 * 1024
/** Limits an entry to about a megabyte. More ranges are split across entries. */
const RANGES_PER_ENTRY = 100_000

export interface LedgerBatch<E extends LedgerEntry> {
  readonly entries: ReadonlyArray<E>
  readonly bytes: Buffer
}

/** Encodes entries for producing. The result is a single batch unless the entries are unusually large. */
export const ledgerBatches = <E extends LedgerEntry>(entries: ReadonlyArray<E>): ReadonlyArray<LedgerBatch<E>> => {
  const batches: Array<LedgerBatch<E>> = []
  let list: Array<E> = []
  let values: Array<Buffer> = []
  let size = 0
  const flush = (): void => {
    if (list.length === 0) return
    const records = values.map((value, offset) => ({ offset, timestamp: NO_TIMESTAMP, key: null, value, headers: [] }))
    batches.push({ entries: list, bytes: encodeBatch(records, { codec: "none" }) })
    list = []
    values = []
    size = 0
  }
  for (const entry of entries) {
    const value = encodeEntry(entry)
    if (size + value.length > BATCH_BYTES) flush()
    list.push(entry)
    values.push(value)
    size += value.length
  }
  flush()
  return batches
}

/** Splits ranges into lists that each fit into one entry. */
export const entryRanges = (ranges: RangeSet): ReadonlyArray<RangeSet> => {
  const parts: Array<RangeSet> = []
  for (let at = 0; at < ranges.length; at += RANGES_PER_ENTRY) parts.push(ranges.slice(at, at + RANGES_PER_ENTRY))
  return parts
}
