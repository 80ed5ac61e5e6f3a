/**
 * Compares the last value of each key, which is all that a compacted topic retains. Two partitions can hold the same
 * records and still end with different values if the order differs.
 *
 * A tombstone equals an absent key. A key is not judged while its last source record may still be on its way.
 */
import { Effect } from "effect"
import { lengthOf } from "../../kafka/group/fetch/rangeReader.ts"
import type { Rec } from "../../kafka/wire/batch/records.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { digestKey, type KeyTable, NO_ROW, readWord, scanSlices } from "../../util/keyTable.ts"
import { digestBytes, digestParts } from "./digest.ts"
import { type ExpectedVisitor, isOptional, readActual, readExpected } from "./expected.ts"
import type { Comparison, RangePair } from "./ranges.ts"
import { LISTED, type StaleKey } from "./report.ts"

// What a key's last record in one source partition shows. Records of different source partitions have no order, so the last
// value of any of them is correct, and the highest verdict counts.

/** The target should end with this record's value, and does not. */
const DIFFERS = 0
/** The target ends with this record's value, or the record precedes the compared range. */
const AGREES = 1
/** The record need not be on the target: not processed yet, past `--to`, originally from the target, or dead-lettered. */
const PENDING = 2

const makeColumns = (rows: number) => ({
  /** The offset after the key's last target record, or 0. */
  targetEnd: new Float64Array(rows),
  /** The fingerprint of that record's value, or 0 for a tombstone. */
  targetValue: new Float64Array(rows),
  overwritten: new Uint8Array(rows),
  dropped: new Uint8Array(rows),
  sourceCount: new Uint32Array(rows),
  sourceOffset: new Float64Array(rows),
  /** The last source partition that has the key, counted from 1. */
  lastSource: new Uint32Array(rows),
  lastVerdict: new Uint8Array(rows),
  /** The highest verdict of the source partitions before that one. */
  earlierVerdict: new Uint8Array(rows)
})

type Keys = KeyTable<keyof ReturnType<typeof makeColumns>>

export interface KeyState {
  /** The offset of the key's last target record, or -1. */
  readonly targetOffset: number
  /** That record exists, and is no tombstone. */
  readonly hasTargetValue: boolean
  /** True if the key's last target record may come from another writer, and no reverse flow has copied it to the source. */
  readonly overwritten: boolean
  /** A source record with this key was dropped, failed or routed elsewhere. */
  readonly dropped: boolean
  /** How many source partitions have the key. */
  readonly sourceCount: number
  /** The offset of the key's last record in the first of them, or -1. */
  readonly sourceOffset: number
  readonly verdict: number
}

const toKeyState = ({ columns }: Keys, row: number): KeyState => ({
  targetOffset: (columns.targetEnd[row] as number) - 1,
  hasTargetValue: columns.targetValue[row] !== 0,
  overwritten: columns.overwritten[row] === 1,
  dropped: columns.dropped[row] === 1,
  sourceCount: columns.sourceCount[row] as number,
  sourceOffset: columns.sourceCount[row] === 0 ? -1 : columns.sourceOffset[row] as number,
  verdict: Math.max(columns.lastVerdict[row] as number, columns.earlierVerdict[row] as number)
})

/** 52 bits of the digest, and never 0. */
const fingerprintOf = (bytes: Buffer): number => {
  const digest = digestKey(bytes)
  return readWord(digest, 0) * 2 ** 20 + (readWord(digest, 1) >>> 12) + 1
}

/** Reads both sides into `keys`, for the keys that `isWanted` accepts. */
const scanKeys = Effect.fnUntraced(function*(
  comparison: Comparison,
  { otherWriters, sources, target, wholeTarget }: RangePair,
  keys: Keys,
  isWanted: (digest: string, key: Buffer) => boolean
) {
  const deadLetters = yield* comparison.deadLetters
  const { ignoresContents, timestamps } = target.hashing
  const fingerprintValue = ({ timestamp, value }: Rec): number => {
    if (value === null) return 0
    // Where values cannot be compared, the timestamp tells the versions of a key apart.
    return fingerprintOf(ignoresContents === true ? Buffer.from(String(timestamps ? timestamp : 0)) : value)
  }
  const rowOf = (key: Buffer | null): number => {
    const digest = digestBytes(key)
    return key !== null && digest !== null && isWanted(digest, key) ? keys.add(digest) : NO_ROW
  }
  const markDropped = ({ key }: Rec): void => {
    const row = rowOf(key)
    if (row !== NO_ROW) keys.columns.dropped[row] = 1
  }
  // The target is read first, so that each source record can be compared without storing its value.
  comparison.onMore(lengthOf([wholeTarget]))
  yield* readActual(comparison.target, wholeTarget, (record) => {
    const row = rowOf(record.key)
    if (row === NO_ROW) return
    const { overwritten, targetEnd, targetValue } = keys.columns
    targetEnd[row] = record.offset + 1
    targetValue[row] = fingerprintValue(record)
    overwritten[row] = Number(otherWriters === "unmarked" || otherWriters?.(record) === true)
  })
  for (const [index, source] of sources.entries()) {
    const isDeadLettered = (record: Rec): boolean =>
      deadLetters.size > 0 && deadLetters.has({ ...source, offset: record.offset }, digestParts(record, timestamps))
    const visitor: ExpectedVisitor = {
      skip: markDropped,
      keep: (topic, record, loopedBack) => {
        if (topic !== target.topic) return markDropped(record)
        const row = rowOf(record.key)
        if (row === NO_ROW) return
        const { offset } = record
        const { columns } = keys
        if (columns.lastSource[row] !== index + 1) {
          columns.lastSource[row] = index + 1
          columns.sourceCount[row] = (columns.sourceCount[row] as number) + 1
          columns.earlierVerdict[row] = toKeyState(keys, row).verdict
        }
        if (columns.sourceCount[row] === 1) columns.sourceOffset[row] = offset
        const matches = fingerprintValue(record) === columns.targetValue[row]
        if (loopedBack && matches) columns.overwritten[row] = 0
        const isPassedOver = offset < source.from || (columns.targetEnd[row] === 0 && offset < source.margin)
        if (loopedBack || isOptional(source, offset) || isDeadLettered(record)) columns.lastVerdict[row] = PENDING
        else columns.lastVerdict[row] = matches || isPassedOver ? AGREES : DIFFERS
      }
    }
    const read = (from: number, to: number) => {
      comparison.onMore(lengthOf([{ from, to }]))
      return readExpected(comparison.source, { ...source, from, to }, visitor)
    }
    yield* read(source.logStart, source.optionalTo)
    // Also read the records written since the comparison started: they let the log cleaner remove a key's earlier records
    // on either side.
    yield* read(source.optionalTo, yield* comparison.sourceEnd(source))
  }
})

/** True if the key's last value on the target may be about to change, or was deliberately not mirrored. */
export const isPending = ({ verdict }: KeyState): boolean => verdict === PENDING

export const isStale = (state: KeyState, { target, targetMargin }: RangePair): boolean => {
  const { dropped, hasTargetValue, overwritten, sourceCount, targetOffset, verdict } = state
  if (overwritten) return false
  if (sourceCount > 0) return verdict === DIFFERS
  // The source has compacted away a tombstone that the target never applied, or it never had the key.
  const inRange = targetOffset >= Math.max(target.from, targetMargin) && targetOffset < target.to
  return hasTargetValue && !dropped && inRange
}

const SHOWN_BYTES = 64

export const formatKey = (key: Buffer): string => {
  const shown = key.toString("latin1", 0, SHOWN_BYTES)
  const text = /^[ -~]*$/.test(shown) ? shown : `0x${key.toString("hex", 0, SHOWN_BYTES)}`
  return key.length > SHOWN_BYTES ? `${text}...` : text
}

/** The table has only the keys' digests, so their bytes take another read. */
const listKeys = Effect.fnUntraced(
  function*(comparison: Comparison, pair: RangePair, keys: Keys, rows: ReadonlyArray<number>) {
    const unnamed = new Set(rows)
    const listed: Array<StaleKey> = []
    yield* scanKeys(comparison, pair, keys, (digest, key) => {
      const row = keys.find(digest)
      if (!unnamed.delete(row)) return false
      const { sourceOffset, targetOffset } = toKeyState(keys, row)
      listed.push({
        key: formatKey(key),
        sourceOffset: sourceOffset < 0 ? null : sourceOffset,
        targetOffset: targetOffset < 0 ? null : targetOffset
      })
      return false
    })
    return listed
  }
)

export interface StaleKeys {
  readonly count: number
  readonly listed: ReadonlyArray<StaleKey>
  /** By digest: those of the `wanted` keys that either side has. */
  readonly states: ReadonlyMap<string, KeyState>
}

export const NO_STALE_KEYS: StaleKeys = { count: 0, listed: [], states: new Map() }

/** Checks every key. If they do not fit in memory, both sides are read once for each slice of the keys. */
export const findStaleKeys = Effect.fnUntraced(function*(
  comparison: Comparison,
  pair: RangePair,
  wanted: Iterable<string> = []
): Effect.fn.Return<StaleKeys, WireError> {
  const states = new Map<string, KeyState>()
  const listed: Array<StaleKey> = []
  let count = 0
  const checkSlice = Effect.fnUntraced(function*(keys: Keys) {
    yield* scanKeys(comparison, pair, keys, () => true)
    for (const digest of wanted) {
      const row = keys.find(digest)
      if (row !== NO_ROW) states.set(digest, toKeyState(keys, row))
    }
    const rows: Array<number> = []
    for (let row = 0; row < keys.size; row++) {
      if (isStale(toKeyState(keys, row), pair) && ++count <= LISTED) rows.push(row)
    }
    if (rows.length > 0) listed.push(...yield* listKeys(comparison, pair, keys, rows))
  })
  yield* scanSlices(makeColumns, comparison.maxKeys, checkSlice, comparison.fetchSlot)
  return { count, states, listed: listed.toSorted((a, b) => (a.sourceOffset ?? -1) - (b.sourceOffset ?? -1)) }
})
