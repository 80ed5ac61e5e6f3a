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
import { digestBytes, digestParts } from "./digest.ts"
import { type ExpectedVisitor, isOptional, readActual, readExpected } from "./expected.ts"
import type { Comparison, PairedSource, RangePair } from "./ranges.ts"
import { LISTED, type StaleKey } from "./report.ts"

/** The last record of a key in one source partition. */
interface SourceValue {
  readonly source: PairedSource
  offset: number
  /** True if this record's value is also the key's last value on the target. */
  matches: boolean
  /**
   * True if this record need not be on the target: not processed yet, past `--to`, originally from the target, or
   * dead-lettered.
   */
  optional: boolean
}

export interface KeyState {
  /** The first bytes of the key, in latin1. */
  readonly prefix: string
  /** The offset of the key's last target record, or -1. */
  targetOffset: number
  /** The digest of that record's value; null for a tombstone or no record. */
  targetValue: string | null
  /** True if the key's last target record may come from another writer, and no reverse flow has copied it to the source. */
  overwritten: boolean
  /** One entry for each source partition that has the key. */
  sources: ReadonlyArray<SourceValue>
  /** A source record with this key was dropped, failed or routed elsewhere. */
  dropped: boolean
}

const PREFIX_BYTES = 64

const newKeyState = (key: Buffer): KeyState => ({
  prefix: key.toString("latin1", 0, PREFIX_BYTES + 1),
  targetOffset: -1,
  targetValue: null,
  overwritten: false,
  sources: [],
  dropped: false
})

/** Reads both sides into `states`, for the key digests that `isWanted` accepts. */
export const scanKeys = (
  comparison: Comparison,
  { otherWriters, sources, target, wholeTarget }: RangePair,
  isWanted: (digest: string) => boolean,
  states = new Map<string, KeyState>()
): Effect.Effect<ReadonlyMap<string, KeyState>, WireError> =>
  Effect.gen(function*() {
    const deadLetters = yield* comparison.deadLetters
    // Where values cannot be compared, the timestamp tells the versions of a key apart.
    const digestValue = ({ timestamp, value }: Rec): string | null =>
      value !== null && target.hashing.ignoresContents === true
        ? String(target.hashing.timestamps ? timestamp : 0)
        : digestBytes(value)
    const stateOf = (key: Buffer | null): KeyState | null => {
      const digest = digestBytes(key)
      if (key === null || digest === null || !isWanted(digest)) return null
      let state = states.get(digest)
      if (state === undefined) states.set(digest, state = newKeyState(key))
      return state
    }
    // The target is read first, so that each source record can be compared without storing its value.
    comparison.onMore(lengthOf([wholeTarget]))
    yield* readActual(comparison.target, wholeTarget, (record) => {
      const state = stateOf(record.key)
      if (state === null) return
      state.targetOffset = record.offset
      state.targetValue = digestValue(record)
      state.overwritten = otherWriters === "unmarked" || otherWriters?.(record) === true
    })
    for (const source of sources) {
      const markDropped = ({ key }: { readonly key: Buffer | null }): void => {
        const state = stateOf(key)
        if (state !== null) state.dropped = true
      }
      const visitor: ExpectedVisitor = {
        skip: markDropped,
        keep: (topic, record, loopedBack) => {
          if (topic !== target.topic) return markDropped(record)
          const state = stateOf(record.key)
          if (state === null) return
          const { offset } = record
          const matches = digestValue(record) === state.targetValue
          if (loopedBack && matches) state.overwritten = false
          const optional = loopedBack || isOptional(source, offset) || (deadLetters.size > 0 &&
            deadLetters.has({ ...source, offset }, digestParts(record, target.hashing.timestamps)))
          const last = state.sources.at(-1)
          if (last?.source === source) Object.assign(last, { offset, matches, optional })
          else state.sources = [...state.sources, { source, offset, matches, optional }]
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
    return states
  })

/** True if the key's last value on the target may be about to change, or was deliberately not mirrored. */
export const isPending = ({ sources }: KeyState): boolean => sources.some(({ optional }) => optional)

export const isStale = (state: KeyState, { target, targetMargin }: RangePair): boolean => {
  const { dropped, overwritten, sources, targetOffset, targetValue } = state
  if (overwritten || isPending(state)) return false
  if (sources.length === 0) {
    // The source has compacted away a tombstone that the target never applied, or it never had the key.
    const inRange = targetOffset >= Math.max(target.from, targetMargin) && targetOffset < target.to
    return targetValue !== null && !dropped && inRange
  }
  // Records of different source partitions have no order, so the last value of any of them is correct.
  return sources.every(({ matches, offset, source }) =>
    !matches && offset >= source.from && (targetOffset >= 0 || offset >= source.margin)
  )
}

export const formatKey = (prefix: string): string => {
  const shown = prefix.slice(0, PREFIX_BYTES)
  const text = /^[ -~]*$/.test(shown) ? shown : `0x${Buffer.from(shown, "latin1").toString("hex")}`
  return prefix.length > PREFIX_BYTES ? `${text}...` : text
}

/** Maps a key digest to a number below `HASH_SPACE`. */
const positionOf = (digest: string): number => Buffer.from(digest, "base64").readUInt32BE(0)
const HASH_SPACE = 2 ** 32

/** Checks every key. If they do not fit in memory, both sides are read once for each slice of the key hashes. */
export const findStaleKeys = Effect.fnUntraced(function*(comparison: Comparison, pair: RangePair) {
  const listed: Array<StaleKey> = []
  let count = 0
  let width = HASH_SPACE
  for (let low = 0; low < HASH_SPACE; low += width) {
    const states = new Map<string, KeyState>()
    const isInSlice = (digest: string): boolean => {
      if (width === HASH_SPACE) return true
      const position = positionOf(digest)
      return position >= low && position < low + width
    }
    yield* scanKeys(comparison, pair, (digest) => {
      if (states.size > comparison.maxCandidates && width > 1) {
        // Too many keys: halve the hash range of this pass. A later pass reads the keys that are dropped here.
        width /= 2
        for (const known of states.keys()) if (!isInSlice(known)) states.delete(known)
      }
      return isInSlice(digest)
    }, states)
    for (const state of states.values()) {
      if (!isStale(state, pair) || ++count > LISTED) continue
      listed.push({
        key: formatKey(state.prefix),
        sourceOffset: state.sources[0]?.offset ?? null,
        targetOffset: state.targetOffset < 0 ? null : state.targetOffset
      })
    }
  }
  return { count, listed: listed.toSorted((a, b) => (a.sourceOffset ?? -1) - (b.sourceOffset ?? -1)) }
})
