/**
 * Immutable sets of offsets, such as a share partition's acquired records. A set is an array of inclusive ranges that
 * are ascending, disjoint and not adjacent, so equal sets are equal arrays.
 *
 * Operations are linear in the number of ranges (usually a handful) and lookups are logarithmic. For large sets, use
 * mutableRangeSet.ts.
 */
import { findFirstIndex } from "./binarySearch.ts"

export interface OffsetRange {
  /** Inclusive. */
  readonly first: number
  /** Inclusive, at least `first`. */
  readonly last: number
}

/** Ascending, disjoint, not adjacent. */
export type RangeSet = ReadonlyArray<OffsetRange>

export const EMPTY: RangeSet = []

/** Builds a set from ranges that may be unsorted or overlap. Ranges with first > last are ignored. */
export const rangeSet = (ranges: Iterable<OffsetRange>): RangeSet => {
  const all = [...ranges]
  const [only] = all
  // Most sets have one range and a lane builds many per delivery, so this path avoids the allocations of a sort.
  if (all.length <= 1) {
    return only === undefined || only.first > only.last
      ? EMPTY
      : [{ first: only.first, last: only.last }]
  }
  const out: Array<OffsetRange> = []
  for (const range of all.sort((a, b) => a.first - b.first)) if (range.first <= range.last) appendTo(out, range)
  return out
}

/** The offsets in [from, to), which is empty unless `to` is greater than `from`. */
export const between = (from: number, to: number): RangeSet => from < to ? [{ first: from, last: to - 1 }] : EMPTY

/** The offset after the set's last one; 0 if the set is empty. */
export const endOf = (set: RangeSet = EMPTY): number => (set.at(-1)?.last ?? -1) + 1

/** Appends a range that starts at or after the start of the last one. */
const appendTo = (out: Array<OffsetRange>, range: OffsetRange): void => {
  const end = out[out.length - 1]
  if (end === undefined || range.first > end.last + 1) out.push({ first: range.first, last: range.last })
  else if (range.last > end.last) out[out.length - 1] = { first: end.first, last: range.last }
}

const reaches = (set: RangeSet, at: number, offset: number): boolean => (set[at] as OffsetRange).last >= offset

/** The index of the first range, from `start` on, that ends at or after `offset`; the length when there is none. */
const indexFrom = (set: RangeSet, offset: number, start = 0): number =>
  findFirstIndex(set, start, set.length, offset, reaches)

export const contains = (set: RangeSet, offset: number): boolean => {
  const range = set[indexFrom(set, offset)]
  return range !== undefined && range.first <= offset
}

/** The first offset at or after `from` that is not in the set. */
export const firstUncovered = (set: RangeSet, from: number): number => {
  let at = from
  for (const range of set) {
    if (range.first > at) break
    if (range.last >= at) at = range.last + 1
  }
  return at
}

/** Whether any offset of the range is in the set. */
export const overlaps = (set: RangeSet, range: OffsetRange): boolean => {
  const found = set[indexFrom(set, range.first)]
  return found !== undefined && found.first <= range.last
}

export const union = (a: RangeSet, b: RangeSet): RangeSet => {
  if (b.length === 0) return a
  if (a.length === 0) return b
  const out: Array<OffsetRange> = []
  let i = 0
  let j = 0
  while (i < a.length || j < b.length) {
    const left = a[i]
    const right = b[j]
    if (right === undefined || (left !== undefined && left.first <= right.first)) {
      appendTo(out, left as OffsetRange)
      i++
    } else {
      appendTo(out, right)
      j++
    }
  }
  return out
}

/** Returns the set with the range added. */
export const add = (set: RangeSet, range: OffsetRange): RangeSet => {
  if (range.first > range.last) return set
  const end = set[set.length - 1]
  if (end === undefined || range.first > end.last + 1) return set.concat({ first: range.first, last: range.last })
  // Merge all ranges that the new one overlaps or touches.
  const from = indexFrom(set, range.first - 1)
  const to = range.last >= end.last ? set.length : indexFrom(set, range.last + 1, from)
  const reached = set[to]
  const joins = reached !== undefined && reached.first <= range.last + 1
  const before = set[from] as OffsetRange
  const after = joins ? reached : set[to - 1]
  if (from === to && !joins) return set.slice(0, from).concat({ first: range.first, last: range.last }, set.slice(to))
  const joined = {
    first: Math.min(range.first, before.first),
    last: Math.max(range.last, (after as OffsetRange).last)
  }
  return set.slice(0, from).concat(joined, set.slice(joins ? to + 1 : to))
}

/** The offsets that are in `a` but not in `b`. */
export const subtract = (a: RangeSet, b: RangeSet): RangeSet => {
  if (a.length === 0 || b.length === 0) return a
  const out: Array<OffsetRange> = []
  let j = indexFrom(b, (a[0] as OffsetRange).first)
  for (const range of a) {
    let first = range.first
    while (j < b.length && (b[j] as OffsetRange).last < first) j++
    for (let k = j; k < b.length; k++) {
      const hole = b[k] as OffsetRange
      if (hole.first > range.last) break
      if (hole.first > first) out.push({ first, last: hole.first - 1 })
      first = hole.last + 1
      if (first > range.last) break
    }
    if (first <= range.last) out.push({ first, last: range.last })
  }
  return out
}

/** The offsets that are in both sets. */
export const intersect = (a: RangeSet, b: RangeSet): RangeSet => {
  const out: Array<OffsetRange> = []
  if (a.length === 0 || b.length === 0) return out
  let i = indexFrom(a, (b[0] as OffsetRange).first)
  let j = indexFrom(b, (a[0] as OffsetRange).first)
  while (i < a.length && j < b.length) {
    const left = a[i] as OffsetRange
    const right = b[j] as OffsetRange
    const first = Math.max(left.first, right.first)
    const last = Math.min(left.last, right.last)
    if (first <= last) out.push({ first, last })
    if (left.last < right.last) i++
    else j++
  }
  return out
}

/** How many offsets the set holds. */
export const size = (set: RangeSet): number => {
  let count = 0
  for (const range of set) count += range.last - range.first + 1
  return count
}

export const fromOffsets = (offsets: ReadonlyArray<number>): RangeSet =>
  rangeSet(offsets.map((offset) => ({ first: offset, last: offset })))

/** Formats a set for messages: "5-9, 12". */
export const format = (set: RangeSet): string =>
  set.map((r) => (r.first === r.last ? String(r.first) : `${r.first}-${r.last}`)).join(", ")
