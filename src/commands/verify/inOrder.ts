/**
 * The fast comparison: reads a source partition and its target side by side, and tests whether they hold the same records in
 * the same order. Batches that passed through are compared as bytes, without decompression. Nothing is hashed. At the first
 * record that differs it stops, and compare.ts finds out why.
 */
import { Effect } from "effect"
import { fetchPartition } from "../../kafka/group/fetch/fetchPartition.ts"
import { lengthOf, type PartitionRange } from "../../kafka/group/fetch/rangeReader.ts"
import { isProvenance } from "../../topics/provenanceHeader.ts"
import { overlaps } from "../../util/offsetRanges.ts"
import { LARGE_BATCH_BYTES } from "../../kafka/wire/batch/compression.ts"
import { RawRecords } from "../../kafka/wire/batch/rawRecords.ts"
import { type BatchView, crcsAreValid } from "../../kafka/wire/batch/recordBatch.ts"
import { Scratch } from "../../kafka/wire/batch/scratch.ts"
import { FetchSizeOnTimeout } from "../../kafka/wire/client/fetchSize.ts"
import { ProtocolError } from "../../kafka/wire/protocol/bytes.ts"
import { isUnprocessed } from "./expected.ts"
import type { Comparison, RangePair, Reach, ComparedRange } from "./ranges.ts"
import { type ComparedCluster, fetchSmallRange, SMALL_RANGE } from "./smallFetches.ts"

/** A position in one partition. */
class Cursor {
  readonly #range: PartitionRange
  readonly #scratch = new Scratch()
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

  constructor(range: PartitionRange) {
    this.#range = range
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

  get last(): Reach["last"] {
    return this.#lastBatch === null ? null : { offset: this.#lastOffset, crc: this.#lastBatch.crc }
  }

  /** Returns the current record, or null after it has passed a batch without records in the range. */
  peek(batch: BatchView): RawRecords | null {
    if (this.#records === null) {
      // Many cursors are open at once, so a larger batch is left to the comparison by sums.
      this.#records = new RawRecords(batch, batch.baseOffset, this.#scratch, LARGE_BATCH_BYTES)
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

  /** Fetches if no batch is left. Offsets from `announced` on are not reported as progress. */
  fill(reading: ComparedCluster, announced: number) {
    const [range, offset] = [this.#range, this.fetched]
    if (this.batch !== undefined || offset >= range.to) return Effect.void
    const options = { ...reading, readCommitted: reading.committed, line: this.#line }
    const fetch = offset === range.from && lengthOf([range]) <= SMALL_RANGE
      ? fetchSmallRange(options, range)
      : reading.cluster.retrying(fetchPartition(options, range, offset), range)
    return Effect.map(fetch, (found) => {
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

const hasSameHeaders = ({ headers: a }: RawRecords, { headers: b }: RawRecords): boolean => {
  let at = 0
  for (const header of a) {
    if (isProvenance(header)) continue
    let other = b[at++]
    while (other !== undefined && isProvenance(other)) other = b[at++]
    if (other === undefined || !header.key.equals(other.key)) return false
    const { value } = header
    if (value === null || other.value === null ? value !== other.value : !value.equals(other.value)) return false
  }
  return b.every((header, n) => n < at || isProvenance(header))
}

const isSameRecord = (a: RawRecords, b: RawRecords, timestamps: boolean): boolean =>
  (!timestamps || a.time === b.time) &&
  a.bytes.compare(b.bytes, b.keyAt, b.headersAt, a.keyAt, a.headersAt) === 0 && hasSameHeaders(a, b)

const isRequired = ({ to, unprocessed }: ComparedRange, { baseOffset, lastOffset }: BatchView): boolean =>
  lastOffset < to && !overlaps(unprocessed, { first: baseOffset, last: lastOffset })

/**
 * Returns null unless the target's records are exactly the source's first ones, and include every required one. `required`
 * counts those.
 */
export const compareInOrder = Effect.fnUntraced(
  function*(comparison: Comparison, { otherWriters, sources, target }: RangePair) {
    const [source] = sources
    if (source?.isVerbatim !== true || sources.length > 1 || typeof otherWriters === "function") return null
    if (overlaps(source.skipped ?? [], { first: source.from, last: source.optionalTo - 1 })) return null
    const [from, to] = [new Cursor({ ...source, to: source.optionalTo }), new Cursor(target)]
    const { offsets, timestamps } = target.hashing
    if (offsets === true && source.from !== target.from) return null
    let [required, records] = [0, 0]

    /** Compares what is fetched. Returns the verdict, or null if that needs another fetch. */
    const advance = (): boolean | null => {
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
          required += a.recordCount
          records += a.recordCount
          from.pass(a)
          to.pass(b)
        } else {
          const [original, copy] = [from.peek(a), to.peek(b)]
          if (original === null || copy === null) continue
          if (!isSameRecord(original, copy, timestamps)) return false
          if (!isUnprocessed(source, original.offset)) required++
          records++
          from.pass(a)
          to.pass(b)
        }
      }
      return false
    }

    comparison.onMore(lengthOf([source, target]))
    let isEqual: boolean | null = null
    while (true) {
      try {
        isEqual = advance()
      } catch (error) {
        if (!(error instanceof ProtocolError)) throw error
        isEqual = false
      }
      if (isEqual !== null) break
      const fills = [from.fill(comparison.source, source.to), to.fill(comparison.target, target.to)]
      yield* Effect.all(fills, { concurrency: 2 })
    }
    comparison.onMore(-lengthOf([{ ...source, from: from.fetched }, { ...target, from: to.fetched }]))
    const onSource = { end: Math.max(source.to, (from.last?.offset ?? -1) + 1), last: from.last }
    return isEqual ? { required, records, source: onSource, target: { end: target.to, last: to.last } } : null
  }
)
