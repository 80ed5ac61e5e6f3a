/**
 * A compact sorted list of runs (offset ranges, see run.ts). A flow keeps up to a million (merging.ts), and under
 * steady load they account for most of a process's memory growth. So only the newest are plain numbers; older ones are
 * encoded at about 4 bytes each (runBlock.ts). Most partitions have a single run. Pure.
 */
import { PlainRuns } from "./plainRuns.ts"
import { sourceEndOf, lower, lowest, type OffsetBound, type Run } from "./run.ts"
import { MAX_BLOCK_RUNS, encodeBlocks, type RunBlock, decodeBlock } from "./runBlock.ts"
import { findFirstIndex } from "../util/binarySearch.ts"

/** How many of the newest runs stay unencoded. The older ones are encoded into blocks once there are twice this many. */
const NEWEST = 64
const NONE: ReadonlyArray<RunBlock> = []

const endsAfterRun = (blocks: ReadonlyArray<RunBlock>, at: number, n: number): boolean => {
  const { before, size } = blocks[at] as RunBlock
  return before + size > n
}
const blockEndsAfter = (blocks: ReadonlyArray<RunBlock>, at: number, source: number): boolean =>
  (blocks[at] as RunBlock).end > source
const runEndsAfter = (runs: PlainRuns, n: number, source: number): boolean => runs.sourceEndOf(n) > source

export class RunTable {
  #blocks = NONE
  #newest = new PlainRuns()

  /** The copy shares the encoded bytes. */
  copy(): RunTable {
    const copy = new RunTable()
    if (this.#blocks.length > 0) copy.#blocks = this.#blocks.map((block) => ({ ...block }))
    copy.#newest = this.#newest.copy()
    return copy
  }

  /** The number of runs in blocks. */
  get #inBlocks(): number {
    const block = this.#blocks[this.#blocks.length - 1]
    return block === undefined ? 0 : block.before + block.size
  }
  get size(): number {
    return this.#inBlocks + this.#newest.size
  }

  /** The index of the block with run `n`, or the number of blocks if the run is not encoded. */
  #blockWith(n: number): number {
    return findFirstIndex(this.#blocks, 0, this.#blocks.length, n, endsAfterRun)
  }

  at(n: number): Run | undefined {
    const inBlocks = this.#inBlocks
    if (n < 0 || n >= inBlocks) return this.#newest.at(n - inBlocks)
    const block = this.#blocks[this.#blockWith(n)] as RunBlock
    return decodeBlock(block)[n - block.before]
  }

  /** The index of the first run that ends after a source offset, or `size`. */
  indexAfter(source: number): number {
    const found = findFirstIndex(this.#blocks, 0, this.#blocks.length, source, blockEndsAfter)
    const block = this.#blocks[found]
    if (block === undefined) {
      return this.#inBlocks + findFirstIndex(this.#newest, 0, this.#newest.size, source, runEndsAfter)
    }
    return block.before + decodeBlock(block).findIndex((run) => sourceEndOf(run) > source)
  }

  /** Yields the runs block by block, starting with the block that holds run `from`. */
  *#pieces(from: number): Generator<readonly [before: number, runs: ReadonlyArray<Run>]> {
    for (let at = this.#blockWith(from); at < this.#blocks.length; at++) {
      const block = this.#blocks[at] as RunBlock
      yield [block.before, decodeBlock(block)]
    }
    yield [this.#inBlocks, this.#newest.slice()]
  }

  /** The runs at indexes [from, to). */
  slice(from = 0, to = this.size): Array<Run> {
    const runs: Array<Run> = []
    for (const [before, piece] of this.#pieces(from)) {
      if (before >= to) break
      for (let n = Math.max(0, from - before); n < Math.min(piece.length, to - before); n++) runs.push(piece[n] as Run)
    }
    return runs
  }

  /** Yields the runs in order, without the blocks that lie below a target offset. The table must not change meanwhile. */
  *scanReaching(target: number): Generator<Run> {
    for (const block of this.#blocks) if (block.high >= target) yield* decodeBlock(block)
    yield* this.#newest.slice()
  }

  /** The lowest target offset in run `n` and all later runs; null if there are none. */
  lowestFrom(n: number): OffsetBound | null {
    const inBlocks = this.#inBlocks
    let found = lowest(this.#newest.slice(Math.max(0, n - inBlocks)), null)
    for (let at = this.#blocks.length - 1; at >= 0; at--) {
      const block = this.#blocks[at] as RunBlock
      if (block.before + block.size <= n) break
      found = block.before >= n ? lower(block.lowest, found) : lowest(decodeBlock(block).slice(n - block.before), found)
    }
    return found
  }

  push(run: Run): void {
    this.#newest.push(run)
    this.#pack()
  }

  /** Encodes the older of the unencoded runs: into the last block if that has space, or else into new blocks. */
  #pack(): void {
    if (this.#newest.size < 2 * NEWEST) return
    const last = this.#blocks.length - 1
    const block = this.#blocks[last]
    const isFull = block === undefined || block.size + NEWEST > MAX_BLOCK_RUNS
    this.#endWith(
      isFull ? last + 1 : last,
      isFull ? this.#newest.slice() : [...decodeBlock(block), ...this.#newest.slice()]
    )
  }

  /** Replaces everything after the first `blocks` blocks. */
  #endWith(blocks: number, runs: ReadonlyArray<Run>): void {
    const old = runs.length < 2 * NEWEST ? 0 : runs.length - NEWEST
    this.#newest = PlainRuns.of(runs.slice(old))
    this.#putBlocks(blocks, this.#blocks.length, runs.slice(0, old))
  }

  /** Replaces the blocks at indexes [from, to). */
  #putBlocks(from: number, to: number, runs: ReadonlyArray<Run>): void {
    if (from === to && runs.length === 0) return
    const blocks = [...this.#blocks.slice(0, from), ...encodeBlocks(runs), ...this.#blocks.slice(to)]
    const first = blocks[from - 1]
    let before = first === undefined ? 0 : first.before + first.size
    for (const block of blocks.slice(from)) {
      block.before = before
      before += block.size
    }
    this.#blocks = blocks
  }

  /** Replaces the runs at indexes [from, to). */
  replace(from: number, to: number, runs: ReadonlyArray<Run>): void {
    const inBlocks = this.#inBlocks
    const first = this.#blockWith(from)
    const block = this.#blocks[first]
    if (block === undefined) {
      this.#newest.replace(from - inBlocks, to - inBlocks, runs)
      return this.#pack()
    }
    const kept = decodeBlock(block).slice(0, from - block.before)
    const last = this.#blockWith(to)
    const other = this.#blocks[last]
    if (other === undefined) return this.#endWith(first, [...kept, ...runs, ...this.#newest.slice(to - inBlocks)])
    this.#putBlocks(first, last + 1, [...kept, ...runs, ...decodeBlock(other).slice(to - other.before)])
  }
}
