/**
 * A mutable set of offsets for the ledger, which may accumulate a million separate ranges. Additions and lookups take
 * logarithmic time.
 *
 * Ranges are ascending, disjoint and not adjacent, as in offsetRanges.ts. They are stored as plain numbers in chunks of
 * at most 512: 16 bytes per range, where an object takes 40 to 72.
 */
import type { OffsetRange, RangeSet } from "./offsetRanges.ts"
import { findFirstIndex } from "./binarySearch.ts"

/** Ranges per chunk. An insertion shifts entries within one chunk, or in the list of chunks. */
const MAX_RANGES = 512
const INITIAL_CAPACITY = 4

const rangeReaches = (chunk: Chunk, at: number, offset: number): boolean => chunk.last(at) >= offset
const chunkReaches = (chunks: ReadonlyArray<Chunk>, at: number, offset: number): boolean =>
  (chunks[at] as Chunk).end >= offset

class Chunk {
  /** The first and last offset of each range, interleaved. */
  bounds: Float64Array
  count = 0

  constructor(capacity: number) {
    this.bounds = new Float64Array(2 * capacity)
  }

  first(at: number): number {
    return this.bounds[2 * at] as number
  }
  last(at: number): number {
    return this.bounds[2 * at + 1] as number
  }
  get end(): number {
    return this.last(this.count - 1)
  }
  set(at: number, first: number, last: number): void {
    this.bounds[2 * at] = first
    this.bounds[2 * at + 1] = last
  }

  /** The first range that ends at or after `offset`; the count when there is none. */
  find(offset: number): number {
    return findFirstIndex(this, 0, this.count, offset, rangeReaches)
  }

  /** The chunk must not be full. */
  insert(at: number, first: number, last: number): void {
    if (2 * this.count === this.bounds.length) {
      const grown = new Float64Array(Math.min(2 * MAX_RANGES, 2 * this.bounds.length))
      grown.set(this.bounds)
      this.bounds = grown
    }
    this.bounds.copyWithin(2 * at + 2, 2 * at, 2 * this.count)
    this.set(at, first, last)
    this.count++
  }

  /** Removes the ranges at indexes [from, to). */
  remove(from: number, to: number): void {
    if (from === to) return
    this.bounds.copyWithin(2 * from, 2 * to, 2 * this.count)
    this.count -= to - from
  }

  /** Moves the upper half into a new chunk. */
  split(): Chunk {
    const upper = new Chunk(MAX_RANGES)
    const half = this.count >> 1
    upper.bounds.set(this.bounds.subarray(2 * half, 2 * this.count))
    upper.count = this.count - half
    this.count = half
    return upper
  }
}

export class MutableRangeSet {
  /** No chunk is empty. */
  #chunks: Array<Chunk> = []

  /** The highest offset, or -1 if the set is empty. */
  get end(): number {
    return this.#chunks.at(-1)?.end ?? -1
  }

  /** The first chunk that ends at or after `offset`; the number of chunks when there is none. */
  #chunkFrom(offset: number): number {
    return findFirstIndex(this.#chunks, 0, this.#chunks.length, offset, chunkReaches)
  }

  /** A range that ends before it begins adds nothing. */
  add(first: number, last: number): void {
    if (first > last) return
    // Search from first - 1, because an adjacent range must be merged too.
    const at = this.#chunkFrom(first - 1)
    const chunk = this.#chunks[at]
    if (chunk === undefined) return this.#append(first, last)
    const index = chunk.find(first - 1)
    if (chunk.first(index) > last + 1) return this.#insert(at, index, first, last)
    const end = this.#absorb(at, index, last)
    chunk.set(index, Math.min(first, chunk.first(index)), end)
  }

  addAll(ranges: Iterable<OffsetRange>): void {
    for (const { first, last } of ranges) this.add(first, last)
  }

  #append(first: number, last: number): void {
    let chunk = this.#chunks.at(-1)
    if (chunk === undefined || chunk.count === MAX_RANGES) {
      chunk = new Chunk(chunk === undefined ? INITIAL_CAPACITY : MAX_RANGES)
      // Most sets have a single chunk, and push would reserve space for many.
      if (this.#chunks.length === 0) this.#chunks = [chunk]
      else this.#chunks.push(chunk)
    }
    chunk.insert(chunk.count, first, last)
  }

  #insert(at: number, index: number, first: number, last: number): void {
    const chunk = this.#chunks[at] as Chunk
    if (chunk.count < MAX_RANGES) return chunk.insert(index, first, last)
    const upper = chunk.split()
    this.#chunks.splice(at + 1, 0, upper)
    if (index <= chunk.count) chunk.insert(index, first, last)
    else upper.insert(index - chunk.count, first, last)
  }

  /** Extends the range at `index` to `last`, removes the later ranges that it then touches, and returns its new end. */
  #absorb(at: number, index: number, last: number): number {
    const chunk = this.#chunks[at] as Chunk
    let end = Math.max(last, chunk.last(index))
    let to = index + 1
    for (; to < chunk.count && chunk.first(to) <= end + 1; to++) end = Math.max(end, chunk.last(to))
    const reachesNextChunk = to === chunk.count
    chunk.remove(index + 1, to)
    if (!reachesNextChunk) return end
    let keepFrom = at + 1
    for (let next = this.#chunks[keepFrom]; next !== undefined; next = this.#chunks[++keepFrom]) {
      let reached = 0
      for (; reached < next.count && next.first(reached) <= end + 1; reached++) end = Math.max(end, next.last(reached))
      if (reached < next.count) {
        next.remove(0, reached)
        break
      }
    }
    this.#chunks.splice(at + 1, keepFrom - at - 1)
    return end
  }

  /** The intersection of this set with `ranges`. */
  within(ranges: RangeSet): RangeSet {
    const out: Array<OffsetRange> = []
    for (const range of ranges) {
      let at = this.#chunkFrom(range.first)
      let index = this.#chunks[at]?.find(range.first) ?? 0
      for (let chunk = this.#chunks[at]; chunk !== undefined; chunk = this.#chunks[++at], index = 0) {
        for (; index < chunk.count && chunk.first(index) <= range.last; index++) {
          out.push({
            first: Math.max(range.first, chunk.first(index)),
            last: Math.min(range.last, chunk.last(index))
          })
        }
        if (index < chunk.count) break
      }
    }
    return out
  }

  /** A snapshot of the whole set. Takes linear time. */
  get all(): RangeSet {
    const out: Array<OffsetRange> = []
    for (const chunk of this.#chunks) {
      for (let at = 0; at < chunk.count; at++) out.push({ first: chunk.first(at), last: chunk.last(at) })
    }
    return out
  }
}
