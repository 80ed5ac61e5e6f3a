/**
 * Finds the values of a source record in its copy. Pure.
 *
 * A value is searched for in all bytes of the key, the value and the headers, and among the copy's decoded fields. A short value
 * such as 7 or true would be found by chance, so it counts only at its own path, as a field of the key, or as a whole key or header.
 */
import type { Header } from "../../mirror/transforms/transform.ts"

export type CopyPart = "key" | "value" | "headers"

export interface FieldValue {
  readonly text: string
  /** As the source has encoded it. */
  readonly bytes: Buffer
}

export interface Copy {
  readonly key: Buffer | null
  readonly value: Buffer | null
  readonly headers: ReadonlyArray<Header>
  /** The texts of all fields, and of the value's fields at the path. Empty for a part that is no document. */
  readonly keyTexts: ReadonlySet<string>
  readonly valueTexts: ReadonlySet<string>
  readonly pathTexts: ReadonlySet<string>
}

/** The search looks up this many bytes at each position. */
const PREFIX_BYTES = 4
/** Numbers are more alike than words. */
const MIN_NUMBER_BYTES = 5

export const isBoolean = (text: string): boolean => text === "true" || text === "false"

export const isDistinctive = (text: string): boolean =>
  !isBoolean(text) && Buffer.byteLength(text) >= (/^[\d.-]+$/.test(text) ? MIN_NUMBER_BYTES : PREFIX_BYTES)

/** These occur by chance inside hashes, ids and timestamps, so they count only as a word of their own. */
const SHORT_DIGITS = /^[\da-f.-]{1,11}$/
const LETTER_OR_DIGIT = /[\da-z]/i

/** Searches for any number of byte strings in one pass. Each is held as a string with one character for each byte. */
class Search {
  readonly #wanted = new Set<string>()
  readonly #lengthsByPrefix = new Map<number, Set<number>>()

  add(bytes: Buffer): void {
    this.#wanted.add(bytes.toString("latin1"))
    this.#lengthsByPrefix.getOrInsertComputed(bytes.readInt32LE(), () => new Set()).add(bytes.length)
  }

  isIn(bytes: Buffer | null): boolean {
    if (bytes === null || this.#wanted.size === 0) return false
    const all = bytes.toString("latin1")
    for (let at = 0; at + PREFIX_BYTES <= bytes.length; at++) {
      const lengths = this.#lengthsByPrefix.get(bytes.readInt32LE(at))
      if (lengths === undefined) continue
      for (const length of lengths) {
        const found = all.slice(at, at + length)
        if (!this.#wanted.has(found)) continue
        if (!SHORT_DIGITS.test(found) || !LETTER_OR_DIGIT.test(all.charAt(at - 1) + all.charAt(at + length))) {
          return true
        }
      }
    }
    return false
  }
}

/** Returns a part of the copy that has one of the values, or null. */
export const findOccurrence = (values: ReadonlyArray<FieldValue>, copy: Copy): CopyPart | null => {
  const search = new Search()
  const key = copy.key?.toString()
  const headers = new Set(copy.headers.map(({ value }) => value?.toString()))
  for (const { bytes, text } of values) {
    if (copy.pathTexts.has(text)) return "value"
    if (isBoolean(text) || text === "") continue
    if (text === key || copy.keyTexts.has(text)) return "key"
    if (headers.has(text)) return "headers"
    if (!isDistinctive(text)) continue
    if (copy.valueTexts.has(text)) return "value"
    search.add(Buffer.from(text))
    // As it would be in JSON, also in JSON that is stored in a string.
    search.add(Buffer.from(JSON.stringify(text).slice(1, -1)))
    if (bytes.length >= MIN_NUMBER_BYTES) search.add(bytes)
  }
  if (search.isIn(copy.value)) return "value"
  if (search.isIn(copy.key)) return "key"
  return copy.headers.some((header) => search.isIn(header.key) || search.isIn(header.value)) ? "headers" : null
}
