/**
 * Maps the records of one source partition to one target partition, as runs sorted by source offset. Pure.
 *
 * An exact run gives the target offset of each of its records. A loose run only gives a range of target offsets; merging
 * old runs produces one, with a link to the history block that keeps them.
 *
 * Invariants
 * 1. Runs are disjoint and sorted by source offset.
 * 2. `add` is a union: order and repetition do not matter. An exact run overrides a loose one. If a record has two exact
 *    target offsets, the lower one wins. At-least-once writes duplicates, and a consumer that starts at the lower one
 *    at worst reads records again. Also, either offset may belong to a target topic that has since been recreated.
 * 3. `from(c)` is never above the target offset of any record at or after c.
 *
 * Appending takes constant time. Inserting rewrites a few hundred runs, once for all the runs of an `addAll` that fall among
 * them. A lookup reads as many, plus the summary of each later block. For memory use, see runTable.ts.
 */
import { sourceEndOf, exactRun, isOpen, looseRun, type OffsetBound, type Run, targetEndOf } from "./run.ts"
import { MAX_BLOCK_RUNS } from "./runBlock.ts"
import { RunTable } from "./runTable.ts"
import { sumBy } from "../util/sum.ts"
import { pinHiddenClass } from "../util/pinHiddenClass.ts"

/** The part of a run that spans [first, last]. */
const sliceRun = (run: Run, first: number, last: number): Run =>
  run.loose
    ? { ...run, source: first, count: last - first + 1 }
    : exactRun(first, last - first + 1, run.target + first - run.source)

/** The parts of these runs below a source offset. */
export const runsBelow = (runs: ReadonlyArray<Run>, source: number): ReadonlyArray<Run> =>
  runs.filter((run) => run.source < source).map((run) =>
    sliceRun(run, run.source, Math.min(source, sourceEndOf(run)) - 1)
  )

/** The parts of these runs from a source offset on. */
export const runsFrom = (runs: ReadonlyArray<Run>, source: number): ReadonlyArray<Run> =>
  runs.filter((run) => sourceEndOf(run) > source).map((run) =>
    sliceRun(run, Math.max(source, run.source), sourceEndOf(run) - 1)
  )

const joins = (a: Run, b: Run): boolean =>
  !a.loose && !b.loose && sourceEndOf(a) === b.source && a.target + a.count === b.target

const chooseLoose = (a: Run, b: Run): Run => {
  if (a.link !== undefined && b.link !== undefined) return a.link.asOf > b.link.asOf ? a : b
  if (a.link === undefined && b.link === undefined) return a.target <= b.target ? a : b
  const [linked, other] = a.link === undefined ? [b, a] : [a, b]
  if (linked.target <= other.target && other.high <= linked.high) return linked
  // The other run has records that the history block lacks, so the block must not replace it.
  return looseRun(a.source, a.count, Math.min(a.target, b.target), Math.max(a.high, b.high))
}

/** The run that applies at the source offsets that both contain. */
const choose = (a: Run, b: Run): Run => {
  if (a.loose !== b.loose) return a.loose ? b : a
  if (a.loose) return chooseLoose(a, b)
  return a.target - a.source <= b.target - b.source ? a : b
}

/** Whether `run` already maps everything that `other` does. `add` then skips `other`, so rereading the map is cheap. */
const subsumes = (run: Run, other: Run): boolean =>
  run.loose || other.loose
    ? run.loose === other.loose && run.source === other.source && run.count === other.count &&
      run.target === other.target && run.high === other.high && (run.link?.asOf ?? -1) >= (other.link?.asOf ?? -1)
    : run.source <= other.source && sourceEndOf(run) >= sourceEndOf(other) &&
      run.target - run.source === other.target - other.source

const appendRun = (runs: Array<Run>, run: Run): void => {
  const last = runs[runs.length - 1]
  if (last !== undefined && joins(last, run)) {
    runs[runs.length - 1] = exactRun(last.source, last.count + run.count, last.target)
  } else runs.push(run)
}

/** Merges `run` with the sorted runs that it overlaps. */
const overlay = (over: ReadonlyArray<Run>, run: Run): ReadonlyArray<Run> => {
  const mixed: Array<Run> = []
  let at = run.source
  for (const old of over) {
    if (old.source < at) appendRun(mixed, sliceRun(old, old.source, at - 1))
    const first = Math.max(at, old.source)
    if (at < old.source) appendRun(mixed, sliceRun(run, at, old.source - 1))
    const last = Math.min(sourceEndOf(old), sourceEndOf(run)) - 1
    appendRun(mixed, sliceRun(choose(run, old), first, last))
    at = last + 1
    if (sourceEndOf(old) > at) appendRun(mixed, sliceRun(old, at, sourceEndOf(old) - 1))
  }
  if (at < sourceEndOf(run)) appendRun(mixed, sliceRun(run, at, sourceEndOf(run) - 1))
  return mixed
}

/** Merges two lists of sorted, disjoint runs in one pass. Returns null if `added` changes nothing. */
const overlayAll = (old: ReadonlyArray<Run>, added: ReadonlyArray<Run>): ReadonlyArray<Run> | null => {
  const merged: Array<Run> = []
  /** The runs that the next added one may overlap, with the lowest last. */
  const pending = old.toReversed()
  let isChanged = false
  for (const run of added) {
    const next = (): Run | undefined => pending[pending.length - 1]
    for (let one = next(); one !== undefined && sourceEndOf(one) <= run.source; one = next()) {
      merged.push(pending.pop() as Run)
    }
    const first = next()
    if (first !== undefined && subsumes(first, run)) continue
    const over: Array<Run> = []
    while ((next()?.source ?? Infinity) < sourceEndOf(run)) over.push(pending.pop() as Run)
    for (const one of overlay(over, run).toReversed()) pending.push(one)
    isChanged = true
  }
  return isChanged ? merged.concat(pending.reverse()) : null
}

/** One run that spans all of `runs`, and keeps only their lowest and highest target offsets. */
export const mergeLoose = (runs: ReadonlyArray<Run>): Run => {
  const first = runs[0] as Run
  let { high, target } = first
  for (const run of runs) {
    high = Math.max(high, run.high)
    target = Math.min(target, run.target)
  }
  return looseRun(first.source, sourceEndOf(runs[runs.length - 1] as Run) - first.source, target, high)
}

const invert = (run: Run): Run =>
  run.loose
    ? looseRun(run.target, run.high - run.target + 1, run.source, sourceEndOf(run) - 1)
    : exactRun(run.target, run.count, run.source)

const countOf = ({ count }: Run): number => count

const NO_LINKS = { source: 0, target: 0 }

export class Runs {
  #runs = new RunTable()
  #inverse: Runs | null = null
  #targetEnd = 0
  #linkedEnds = NO_LINKS
  #version = 0

  /** Changes whenever the runs do. */
  get version(): number {
    return this.#version
  }
  /** No run with a link reaches these offsets. */
  get linkedEnds(): Readonly<typeof NO_LINKS> {
    return this.#linkedEnds
  }
  /** The runs that start below `linkedEnds`. */
  get old(): ReadonlyArray<Run> {
    return this.#runs.slice(0, this.#oldCount)
  }
  get #oldCount(): number {
    const { source } = this.#linkedEnds
    const n = this.#runs.indexAfter(source)
    return (this.#runs.at(n)?.source ?? Infinity) < source ? n + 1 : n
  }
  get size(): number {
    return this.#runs.size
  }
  /** The offset after the highest target offset of any run that was added. */
  get targetEnd(): number {
    return this.#targetEnd
  }
  /** The lowest source offset; Infinity if there is no run. */
  get sourceStart(): number {
    return this.#runs.at(0)?.source ?? Infinity
  }
  /** The source offset after the last run; 0 if there is none. */
  get sourceEnd(): number {
    const last = this.#runs.at(this.size - 1)
    return last === undefined ? 0 : sourceEndOf(last)
  }
  get all(): ReadonlyArray<Run> {
    return this.#runs.slice()
  }
  /** The runs at indexes [from, to). */
  slice(from: number, to: number): ReadonlyArray<Run> {
    return this.#runs.slice(from, to)
  }
  /** Like `all`, without most of the runs that lie below a target offset. */
  scanReaching(target: number): Iterable<Run> {
    return this.#runs.scanReaching(target)
  }
  /** The first run that ends after a source offset. */
  firstFrom(source: number): Run | undefined {
    return this.#runs.at(this.#runs.indexAfter(source))
  }
  /** The runs from a source offset on. */
  listFrom(source: number): ReadonlyArray<Run> {
    return runsFrom(this.#runs.slice(this.#runs.indexAfter(source), this.size), source)
  }
  /** The parts of the runs in the source offsets [from, to). */
  listBetween(from: number, to: number): ReadonlyArray<Run> {
    if (from >= to) return []
    const end = Math.min(this.size, this.#runs.indexAfter(to) + 1)
    return runsBelow(runsFrom(this.#runs.slice(this.#runs.indexAfter(from), end), from), to)
  }
  /** The last run that ends at or before a source offset. */
  lastBefore(source: number): Run | undefined {
    return this.#runs.at(this.#runs.indexAfter(source) - 1)
  }
  /** The target offset after the last run that ends at or before a source offset; null if there is none. */
  endBefore(source: number): OffsetBound | null {
    const before = this.lastBefore(source)
    return before === undefined ? null : { offset: targetEndOf(before), exact: !before.loose }
  }
  /** The highest target offset of the last exact run; -1 if there is none. */
  get lastExact(): number {
    for (let n = this.#runs.size - 1; n >= 0; n--) {
      const run = this.#runs.at(n) as Run
      if (!run.loose) return run.high
    }
    return -1
  }

  add(run: Run): void {
    if (run.count <= 0) return
    const last = this.#runs.at(this.size - 1)
    if (last !== undefined && run.source < sourceEndOf(last)) return this.#insert([run])
    this.#raiseEnds(run)
    const inverse = this.#extendInverse([run])
    this.#push(last, run)
    this.#inverse = inverse
  }

  /** Adds runs that are usually sorted and disjoint, as those of a map record are. */
  addAll(all: ReadonlyArray<Run>): void {
    if (all.length === 1) return this.add(all[0] as Run)
    const runs = all.filter(({ count }) => count > 0)
    for (let from = 0, to = 1; from < runs.length; from = to++) {
      const nearby = this.#runs.indexAfter((runs[from] as Run).source) + MAX_BLOCK_RUNS
      const limit = this.#runs.at(nearby)?.source ?? Infinity
      const follows = ({ source }: Run): boolean => source >= sourceEndOf(runs[to - 1] as Run) && source < limit
      while (to < runs.length && follows(runs[to] as Run)) to++
      this.#insert(runs.slice(from, to))
    }
  }

  /** Adds sorted, disjoint runs, and rewrites all that lie between the first and the last. */
  #insert(runs: ReadonlyArray<Run>): void {
    for (const run of runs) this.#raiseEnds(run)
    const sourceEnd = sourceEndOf(runs.at(-1) as Run)
    const from = this.#runs.indexAfter((runs[0] as Run).source)
    const end = this.#runs.indexAfter(sourceEnd - 1)
    const to = (this.#runs.at(end)?.source ?? Infinity) < sourceEnd ? end + 1 : end
    const old = this.#runs.slice(from, to)
    const merged = overlayAll(old, runs)
    if (merged === null) return
    const fillsGaps = sumBy(merged, countOf) === sumBy(old, countOf) + sumBy(runs, countOf)
    const inverse = fillsGaps ? this.#extendInverse(runs) : null
    this.#spliceJoined(from, to, merged)
    this.#inverse = inverse
  }

  /** Returns the inverse with these runs, which replace no other. Otherwise a growing map would be sorted again for each lookup. */
  #extendInverse(runs: ReadonlyArray<Run>): Runs | null {
    for (const run of runs) this.#inverse?.add(invert(run))
    return this.#inverse
  }

  /** Includes one neighbour on each side, so that adjacent runs are joined. */
  #spliceJoined(from: number, to: number, runs: ReadonlyArray<Run>): void {
    const first = Math.max(0, from - 1)
    const after = Math.min(this.size, to + 1)
    const joined: Array<Run> = []
    for (const one of [...this.#runs.slice(first, from), ...runs, ...this.#runs.slice(to, after)]) {
      appendRun(joined, one)
    }
    this.#splice(first, after, joined)
  }

  /** Appends a run that follows all others on the source. */
  #push(last: Run | undefined, run: Run): void {
    this.#markChanged()
    if (last === undefined || !joins(last, run)) return this.#runs.push(run)
    const { size } = this.#runs
    this.#runs.replace(size - 1, size, [exactRun(last.source, last.count + run.count, last.target)])
  }

  /**
   * The lowest target offset of any mapped record at or after `source`; null if there is none. A loose run below the target's log
   * start offset, `targetStart`, counts as exact: a consumer resumes at the log start, wherever in that run its record was.
   */
  from(source: number, targetStart = 0): OffsetBound | null {
    const n = this.#runs.indexAfter(source)
    const run = this.#runs.at(n)
    if (run === undefined) return null
    const later = this.#runs.lowestFrom(n + 1)
    const offset = run.loose ? run.target : run.target + Math.max(0, source - run.source)
    const lowest = later !== null && later.offset < offset ? later : { offset, exact: !run.loose }
    return run.high < targetStart ? { ...lowest, exact: true } : lowest
  }

  /** The inverse map, from target offsets to source offsets. Loose runs stay loose. It may grow with this map. */
  get inverse(): Runs {
    if (this.#inverse !== null) return this.#inverse
    const inverse = new Runs()
    for (const run of this.#runs.slice().sort((a, b) => a.target - b.target)) inverse.add(invert(run))
    this.#inverse = inverse
    return inverse
  }

  /**
   * Counts the records that a consumer reads twice if it has consumed up to `source` and resumes at `target`.
   * A loose run counts with as many as it can hold.
   */
  countRereads(source: number, target: number): number {
    let records = 0
    for (const run of this.#runs.scanReaching(target)) {
      if (run.source >= source) break
      // Without a highest offset, a run that the consumer has passed would count forever.
      if (isOpen(run) && run.target < target && sourceEndOf(run) <= source) continue
      const consumed = Math.min(run.count, source - run.source)
      const end = run.loose ? run.high + 1 : run.target + consumed
      records += Math.min(consumed, Math.max(0, end - Math.max(run.target, target)))
    }
    return records
  }

  /** The target offset of one record; null if it is unmapped or only known approximately. */
  exactOffset(source: number): number | null {
    const run = this.firstFrom(source)
    return run === undefined || run.loose || run.source > source ? null : run.target + source - run.source
  }

  /**
   * Drops the runs below the offset `source` that are also below the target's log start offset, `targetStart`. The very last
   * record stays, because it bounds the records that follow.
   */
  pruneBelow(source: number, targetStart = 0): void {
    if ((this.from(0)?.offset ?? Infinity) >= targetStart) return
    const below = Math.min(source, this.sourceEnd - 1)
    const old = this.#runs.slice(0, this.#runs.indexAfter(below) + 1)
    const isDeleted = (run: Run) => runsBelow([run], below).some(({ high }) => high < targetStart)
    const count = old.findLastIndex(isDeleted) + 1
    this.#splice(0, count, old.slice(0, count).flatMap((run) => isDeleted(run) ? runsFrom([run], below) : [run]))
  }

  /** Puts a merged run in place of the runs that it was made from. */
  replace(merged: Run): void {
    this.#raiseEnds(merged)
    this.#splice(this.#runs.indexAfter(merged.source), this.#runs.indexAfter(sourceEndOf(merged)), [merged])
  }

  copy(): Runs {
    const copy = new Runs()
    copy.#runs = this.#runs.copy()
    copy.#targetEnd = this.#targetEnd
    copy.#linkedEnds = this.#linkedEnds
    return copy
  }

  /** A copy that has other runs in place of `old`. */
  withOld(runs: ReadonlyArray<Run>): Runs {
    const copy = this.copy()
    copy.#splice(0, this.#oldCount, runs)
    return copy
  }

  #raiseEnds(run: Run): void {
    this.#targetEnd = Math.max(this.#targetEnd, targetEndOf(run))
    if (run.link === undefined) return
    const { source, target } = this.#linkedEnds
    this.#linkedEnds = { source: Math.max(source, sourceEndOf(run)), target: Math.max(target, run.high + 1) }
  }

  #splice(from: number, to: number, runs: ReadonlyArray<Run>): void {
    this.#markChanged()
    this.#runs.replace(from, to, runs)
  }

  #markChanged(): void {
    this.#inverse = null
    this.#version++
  }
}
pinHiddenClass(new Runs())
