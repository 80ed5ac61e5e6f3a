/**
 * The fast comparison: reads a source partition and its target side by side, and tests whether they hold the same records in
 * the same order. Batches that passed through are compared as bytes, without decompression, and transformed records one by one.
 * Nothing is hashed. At the first record that differs it stops, and compare.ts finds out why.
 */
import { Effect } from "effect"
import {
  fetchInRange,
  lengthOf,
  type PartitionRange,
  type RangeReadOptions
} from "../../kafka/group/fetch/rangeReader.ts"
import { isProvenance } from "../../topics/provenanceHeader.ts"
import { overlaps } from "../../util/offsetRanges.ts"
import { BatchTooLarge, LARGE_BATCH_BYTES } from "../../kafka/wire/batch/compression.ts"
import { RawRecords } from "../../kafka/wire/batch/rawRecords.ts"
import { type BatchView, crcsAreValid } from "../../kafka/wire/batch/recordBatch.ts"
import { Scratch } from "../../kafka/wire/batch/scratch.ts"
import { FetchSizeOnTimeout } from "../../kafka/wire/client/fetchSize.ts"
import { ProtocolError } from "../../kafka/wire/protocol/bytes.ts"
import { type Rec, toRecord } from "../../kafka/wire/batch/records.ts"
import { yieldAfterSlice } from "../../util/timeSlices.ts"
import { CHUNK_RECORDS, isUnprocessed, visitExpected } from "./expected.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import type { HashOptions } from "./digest.ts"
import type { Comparison, RangePair, Reach, ComparedRange, TargetRange } from "./ranges.ts"
import { NO_READ_SLOT, type ReadSlot } from "../../util/keyTable.ts"

/** What a partition may decompress at once without a slot (smallFetches.ts). Small fetches can hold very many records. */
const SMALL_DECODED_BYTES = 1024 * 1024

/** A position in one partition. */
class Cursor {
  readonly #range: PartitionRange
  readonly #scratch: Scratch | undefined
  readonly #slot: ReadSlot
  readonly #line = new FetchSizeOnTimeout()
  #batches: ReadonlyArray<BatchView> = []
  #index = 0
  /** At the current record, if the current batch is decoded. */
  #records: RawRecords | null = null
  #lastBatch: BatchView | null = null
  #lastOffset = -1
  /** The next offset to fetch. */
  fetched: number
  isIntact = true
  /** A batch exceeded the limit for reading without a slot. The comparison must take its slot and try again. */
  needsSlot = false

  /** Without `scratch`, each batch is decompressed into memory of its own, as `take` needs. */
  constructor(range: PartitionRange, slot: ReadSlot, scratch?: Scratch) {
    this.#range = range
    this.#slot = slot
    this.#scratch = scratch
    this.fetched = range.from
  }

  /** Undefined if a fetch is needed, or the range has ended. */
  get batch(): BatchView | undefined {
    const batch = this.#batches[this.#index]
    return batch !== undefined && batch.baseOffset < this.#range.to ? batch : undefined
  }

  /** No record of the current batch was passed, and all are in the range. */
  get hasWholeBatch(): boolean {
    const { batch } = this
    return this.#records === null && batch !== undefined && batch.baseOffset >= this.#range.from &&
      batch.lastOffset < this.#range.to
  }

  /** Every record of the range was passed. */
  get hasEnded(): boolean {
    return this.batch === undefined && this.fetched >= this.#range.to
  }

  get last(): Reach["last"] {
    return this.#lastBatch === null ? null : { offset: this.#lastOffset, crc: this.#lastBatch.crc }
  }

  /** Many cursors are open at once, so a batch above the larger limit is left to the comparison by sums. */
  get #maxBytes(): number {
    return this.#slot.isTaken() ? LARGE_BATCH_BYTES : SMALL_DECODED_BYTES
  }

  #open(batch: BatchView): RawRecords {
    try {
      return new RawRecords(batch, batch.baseOffset, this.#scratch, this.#maxBytes)
    } catch (error) {
      this.needsSlot = error instanceof BatchTooLarge && !this.#slot.isTaken()
      throw error
    }
  }

  /** Returns the current record, or null after it has passed a batch without records in the range. */
  peek(batch: BatchView): RawRecords | null {
    if (this.#records === null) {
      this.#records = this.#open(batch)
      this.#step(this.#records)
    }
    return this.#records
  }

  #step(records: RawRecords): void {
    while (records.next()) if (records.offset >= this.#range.from && records.offset < this.#range.to) return
    this.#records = null
    this.#index++
  }

  /** Passes the current record, or the whole batch if it is not decoded. */
  pass(batch: BatchView): void {
    this.#lastBatch = batch
    this.#lastOffset = this.#records?.offset ?? batch.lastOffset
    if (this.#records === null) this.#index++
    else this.#step(this.#records)
  }

  /** Passes and returns the next fetched records, from several batches if they are small. The caller may keep them. */
  take(): Array<Rec> {
    const taken: Array<Rec> = []
    for (let batch = this.batch, bytes = 0; batch !== undefined; batch = this.batch) {
      if (taken.length >= CHUNK_RECORDS || bytes >= this.#maxBytes) break
      const records = this.peek(batch)
      if (records === null) continue
      if (batch !== this.#lastBatch) bytes += records.bytes.length
      taken.push(toRecord(records))
      this.pass(batch)
    }
    return taken
  }

  /** Fetches if no batch is left. Offsets from `announced` on are not reported as progress. */
  fill(reading: RangeReadOptions, announced: number) {
    const [range, offset] = [this.#range, this.fetched]
    if (this.batch !== undefined || offset >= range.to) return Effect.void
    const options = { ...reading, readCommitted: reading.committed, line: this.#line }
    return Effect.map(fetchInRange(options, range, offset), (found) => {
      this.fetched = found.next > offset ? found.next : Math.max(offset, found.end)
      this.#batches = found.batches
      this.#index = 0
      this.isIntact &&= crcsAreValid(found.batches)
      reading.onProgress(lengthOf([{ from: offset, to: Math.min(this.fetched, announced) }]))
    })
  }
}

const isSameBatch = (a: BatchView, b: BatchView, timestamps: boolean): boolean =>
  a.sizeInBytes === b.sizeInBytes && a.recordCount === b.recordCount && a.codec === b.codec &&
  (!timestamps ||
    (a.timestampType === b.timestampType && a.baseTimestamp === b.baseTimestamp &&
      a.maxTimestamp === b.maxTimestamp)) &&
  a.recordBytes.equals(b.recordBytes)

const isSameBytes = (a: Buffer | null, b: Buffer | null): boolean => a === null || b === null ? a === b : a.equals(b)

const hasSameHeaders = ({ headers: a }: Pick<Rec, "headers">, { headers: b }: Pick<Rec, "headers">): boolean => {
  let at = 0
  for (const header of a) {
    if (isProvenance(header)) continue
    let other = b[at++]
    while (other !== undefined && isProvenance(other)) other = b[at++]
    if (other === undefined || !header.key.equals(other.key)) return false
    if (!isSameBytes(header.value, other.value)) return false
  }
  return b.every((header, n) => n < at || isProvenance(header))
}

const isSameRecord = (a: RawRecords, b: RawRecords, timestamps: boolean): boolean =>
  (!timestamps || a.time === b.time) &&
  a.bytes.compare(b.bytes, b.keyAt, b.headersAt, a.keyAt, a.headersAt) === 0 && hasSameHeaders(a, b)

const isRequired = ({ to, unprocessed }: ComparedRange, { baseOffset, lastOffset }: BatchView): boolean =>
  lastOffset < to && !overlaps(unprocessed, { first: baseOffset, last: lastOffset })

/** Two ranges that are being read side by side, and what was found equal so far. */
interface Reading {
  readonly comparison: Comparison
  readonly source: ComparedRange
  readonly target: TargetRange
  readonly from: Cursor
  readonly to: Cursor
  readonly counts: Counts
}

interface Counts {
  /** The equal records. */
  records: number
  /** Those of them that the target must have. */
  required: number
  /** The processed records that a transform drops. */
  filtered: number
}

const fillBoth = ({ comparison, from, source, target, to }: Reading) =>
  Effect.all([from.fill(comparison.source, source.to), to.fill(comparison.target, target.to)], { concurrency: 2 })

/** Returns undefined if a batch is corrupt or too large, which the comparison by sums reports or handles. */
const tryDecoding = <A>(decode: () => A): A | undefined => {
  try {
    return decode()
  } catch (error) {
    if (error instanceof ProtocolError) return undefined
    throw error
  }
}

/** Compares what is fetched. Returns the verdict, or null if that needs another fetch. */
const advanceVerbatim = ({ counts, from, source, target, to }: Reading): boolean | null => {
  const { timestamps } = target.hashing
  while (from.isIntact && to.isIntact) {
    const [a, b] = [from.batch, to.batch]
    if (b === undefined) {
      if (to.fetched < target.to) return null
      if (a === undefined) return from.fetched < source.to ? null : true
      const next = from.peek(a)
      if (next !== null) return next.offset >= source.to
    } else if (a === undefined) {
      if (from.fetched < source.optionalTo) return null
      if (to.peek(b) !== null) return false
    } else if (from.hasWholeBatch && to.hasWholeBatch && isRequired(source, a) && isSameBatch(a, b, timestamps)) {
      counts.required += a.recordCount
      counts.records += a.recordCount
      from.pass(a)
      to.pass(b)
    } else {
      const [original, copy] = [from.peek(a), to.peek(b)]
      if (original === null || copy === null) continue
      if (!isSameRecord(original, copy, timestamps)) return false
      if (!isUnprocessed(source, original.offset)) counts.required++
      counts.records++
      from.pass(a)
      to.pass(b)
    }
  }
  return false
}

/** Returns what the last equal record was on the source, or undefined if the ranges differ. */
const compareVerbatim = Effect.fnUntraced(function*(reading: Reading) {
  while (true) {
    const isEqual = tryDecoding(() => advanceVerbatim(reading))
    if (isEqual !== null) return isEqual === true ? reading.from.last : undefined
    yield* fillBoth(reading)
  }
})

/** Returns the copies that the target should have of these records, or null if one fails, loops back or goes to another topic. */
const transform = Effect.fnUntraced(function*({ counts, source, target }: Reading, originals: ReadonlyArray<Rec>) {
  const expected: Array<Rec> = []
  let isPlain = true
  const done = visitExpected(source, originals, {
    keep: (topic, record, loopedBack) => {
      isPlain &&= topic === target.topic && !loopedBack
      expected.push(record)
    },
    skip: ({ offset }, { kind }) => {
      isPlain &&= kind === "drop"
      if (!isUnprocessed(source, offset)) counts.filtered++
    }
  })
  if (done instanceof Promise) yield* Effect.promise(() => done)
  return isPlain ? expected : null
})

const isCopyOf = (expected: Rec, copy: RawRecords, { offsets, timestamps }: HashOptions): boolean => {
  const { key, value } = copy.keyAndValue
  return (!timestamps || expected.timestamp === BigInt(copy.time)) &&
    (offsets !== true || expected.offset === copy.offset) &&
    isSameBytes(expected.key, key) && isSameBytes(expected.value, value) && hasSameHeaders(expected, copy)
}

/** As `compareVerbatim`, for a flow that changes its records. */
const compareTransformed = Effect.fnUntraced(function*(reading: Reading) {
  const { counts, from, source, target, to } = reading
  let expected: ReadonlyArray<Rec> = []
  let [next, last] = [0, -1]
  /** Returns false at a record that differs. */
  const advance = (): boolean => {
    for (let batch = to.batch; batch !== undefined; batch = to.batch) {
      const [record, copy] = [expected[next], to.peek(batch)]
      if (copy === null) continue
      if (record === undefined) break
      if (!isCopyOf(record, copy, target.hashing)) return false
      if (!isUnprocessed(source, record.offset)) counts.required++
      counts.records++
      last = Math.max(last, record.offset)
      next++
      to.pass(batch)
    }
    return true
  }
  while (true) {
    if (from.batch === undefined || to.batch === undefined) yield* fillBoth(reading)
    if (!from.isIntact || !to.isIntact || tryDecoding(advance) !== true) return undefined
    const waiting = expected[next]
    if (to.hasEnded && (waiting !== undefined || from.hasEnded)) {
      if (waiting !== undefined && waiting.offset < source.to) return undefined
      return last < 0 ? null : { offset: last }
    }
    if (waiting !== undefined) continue
    if (from.hasEnded && to.batch !== undefined) return undefined
    const originals = tryDecoding(() => from.take())
    if (originals === undefined) return undefined
    const transformed = yield* transform(reading, originals)
    if (transformed === null) return undefined
    // A dropped record shows a later truncation as well as any other.
    last = originals.findLast(({ offset }) => offset < source.to)?.offset ?? last
    expected = transformed
    next = 0
    yield* yieldAfterSlice
  }
})

export interface EqualInOrder extends Readonly<Counts> {
  readonly source: Reach
  readonly target: Reach
}

/** Returns null unless the target's records are exactly the copies of the source's first ones, and include every required one. */
export const compareInOrder = Effect.fnUntraced(function*(
  comparison: Comparison,
  pair: RangePair
): Effect.fn.Return<EqualInOrder | null, WireError> {
  const { otherWriters, sources, target } = pair
  const [source] = sources
  if (source === undefined || sources.length > 1 || typeof otherWriters === "function") return null
  if (overlaps(source.skipped ?? [], { first: source.from, last: source.optionalTo - 1 })) return null
  const { ignoresContents, offsets, undoesConverters } = target.hashing
  if (ignoresContents === true || undoesConverters === true || (offsets === true && source.from !== target.from)) {
    return null
  }
  const isVerbatim = source.isVerbatim === true
  const slot = comparison.fetchSlot ?? NO_READ_SLOT
  const from = new Cursor({ ...source, to: source.optionalTo }, slot, isVerbatim ? new Scratch() : undefined)
  const [to, counts] = [new Cursor(target, slot, new Scratch()), { records: 0, required: 0, filtered: 0 }]
  comparison.onMore(lengthOf([source, target]))
  const last = yield* (isVerbatim ? compareVerbatim : compareTransformed)({
    comparison,
    source,
    target,
    from,
    to,
    counts
  })
  comparison.onMore(-lengthOf([{ ...source, from: from.fetched }, { ...target, from: to.fetched }]))
  if (from.needsSlot || to.needsSlot) return yield* Effect.andThen(slot.take, compareInOrder(comparison, pair))
  if (last === undefined) return null
  const onSource = { end: Math.max(source.to, (last?.offset ?? -1) + 1), last }
  return { ...counts, source: onSource, target: { end: target.to, last: to.last } }
})
