/**
 * Finds the parts of a JSON document in its bytes, and checks them against RFC 8259 on the way. It does not check UTF-8.
 * Each `skip` function takes the position of a part and returns the position after it, or throws InvalidJson.
 */
import { UnreadableDocument } from "./unreadable.ts"

export class InvalidJson extends UnreadableDocument {
  override readonly name = "InvalidJson"
}

export const rejectJson = (): never => {
  throw new InvalidJson("is not valid JSON")
}

/** NULL, TRUE and FALSE are the first bytes of the literals. */
export const JSON_BYTES = {
  QUOTE: 0x22,
  COMMA: 0x2c,
  DOT: 0x2e,
  OPEN_ARRAY: 0x5b,
  BACKSLASH: 0x5c,
  CLOSE_ARRAY: 0x5d,
  FALSE: 0x66,
  NULL: 0x6e,
  TRUE: 0x74,
  OPEN_OBJECT: 0x7b,
  CLOSE_OBJECT: 0x7d
} as const

// V8 folds a module's private constants into the code, but loads an exported or imported one at each use. So the loops use only
// private constants and functions.
const { BACKSLASH, CLOSE_ARRAY, CLOSE_OBJECT, COMMA, DOT, FALSE, NULL, OPEN_ARRAY, OPEN_OBJECT, QUOTE, TRUE } =
  JSON_BYTES
const [SPACE, PLUS, MINUS, ZERO, NINE, COLON] = [0x20, 0x2b, 0x2d, 0x30, 0x39, 0x3a]
const [TAB, LINE_FEED, CARRIAGE_RETURN] = [0x09, 0x0a, 0x0d]
const [LOWER_E, UPPER_E, LOWER_U] = [0x65, 0x45, 0x75]
const ESCAPED: ReadonlySet<number | undefined> = new Set(Buffer.from(`"\\/bfnrt`))
const HEX_DIGITS: ReadonlySet<number | undefined> = new Set(Buffer.from("0123456789abcdefABCDEF"))

/** Returns 0 past the end, which is invalid everywhere in JSON. */
const byteAt = (bytes: Buffer, at: number): number => bytes[at] ?? 0

export const opensContainer = (byte: number): boolean => byte === OPEN_OBJECT || byte === OPEN_ARRAY

export const closerOf = (opening: number): number => opening === OPEN_OBJECT ? CLOSE_OBJECT : CLOSE_ARRAY

const skipSomeSpace = (bytes: Buffer, from: number): number => {
  for (let at = from;; at++) {
    const byte = byteAt(bytes, at)
    if (byte !== SPACE && byte !== LINE_FEED && byte !== TAB && byte !== CARRIAGE_RETURN) return at
  }
}

/** Most documents have no spaces, and V8 inlines this much. */
export const skipSpace = (bytes: Buffer, at: number): number =>
  byteAt(bytes, at) > SPACE ? at : skipSomeSpace(bytes, at)

/** A document may start with a byte order mark, which Jackson and Python skip. */
export const skipByteOrderMark = (bytes: Buffer, at: number): number =>
  bytes[at] === 0xef && bytes[at + 1] === 0xbb && bytes[at + 2] === 0xbf ? at + 3 : at

/** `at` is after the backslash. */
const skipEscape = (bytes: Buffer, at: number): number => {
  if (bytes[at] !== LOWER_U) return ESCAPED.has(bytes[at]) ? at + 1 : rejectJson()
  for (let n = 1; n <= 4; n++) if (!HEX_DIGITS.has(bytes[at + n])) rejectJson()
  return at + 5
}

/** By byte: 1 if it stands for itself in a string. One lookup is faster than three comparisons. */
const IS_TEXT = Uint8Array.from(
  { length: 256 },
  (_, byte) => Number(byte >= SPACE && byte !== QUOTE && byte !== BACKSLASH)
)

/** Skips the rest of a string, from a byte that does not stand for itself. */
const skipEscapedText = (bytes: Buffer, from: number): number => {
  let at = from
  while (byteAt(bytes, at) !== QUOTE) {
    at = byteAt(bytes, at) === BACKSLASH ? skipEscape(bytes, at + 1) : rejectJson()
    while (IS_TEXT[byteAt(bytes, at)] === 1) at++
  }
  return at + 1
}

/** `from` is after the opening quote. */
const skipText = (bytes: Buffer, from: number): number => {
  let at = from
  while (IS_TEXT[bytes[at] ?? 0] === 1) at++
  return bytes[at] === QUOTE ? at + 1 : skipEscapedText(bytes, at)
}

export const skipString = (bytes: Buffer, at: number): number =>
  bytes[at] === QUOTE ? skipText(bytes, at + 1) : rejectJson()

const skipSpacedColon = (bytes: Buffer, from: number): number => {
  const at = skipSomeSpace(bytes, from)
  return byteAt(bytes, at) === COLON ? skipSomeSpace(bytes, at + 1) : rejectJson()
}

/** Skips the colon after a member's name, with the spaces around it. */
export const skipColon = (bytes: Buffer, at: number): number =>
  bytes[at] === COLON && byteAt(bytes, at + 1) > SPACE ? at + 1 : skipSpacedColon(bytes, at)

const skipDigits = (bytes: Buffer, from: number): number => {
  let at = from
  for (let byte = bytes[at] ?? 0; byte >= ZERO && byte <= NINE; byte = bytes[at] ?? 0) at++
  return at > from ? at : rejectJson()
}

const skipNumber = (bytes: Buffer, from: number): number => {
  let at = bytes[from] === MINUS ? from + 1 : from
  at = bytes[at] === ZERO ? at + 1 : skipDigits(bytes, at)
  if (bytes[at] === DOT) at = skipDigits(bytes, at + 1)
  const exponent = bytes[at]
  if (exponent !== LOWER_E && exponent !== UPPER_E) return at
  const sign = bytes[at + 1]
  return skipDigits(bytes, sign === PLUS || sign === MINUS ? at + 2 : at + 1)
}

const skipWord = (bytes: Buffer, at: number, word: string): number => {
  for (let n = 1; n < word.length; n++) if (bytes[at + n] !== word.charCodeAt(n)) rejectJson()
  return at + word.length
}

/** Skips a number or a literal. */
const skipUnquoted = (bytes: Buffer, at: number): number => {
  const first = bytes[at]
  if (first === TRUE) return skipWord(bytes, at, "true")
  if (first === FALSE) return skipWord(bytes, at, "false")
  return first === NULL ? skipWord(bytes, at, "null") : skipNumber(bytes, at)
}

/** The closing brackets that `skipContainer` has to return to. Deeper ones go to a copy that is not kept. */
const CLOSERS = new Uint8Array(256)

const grow = (closers: Uint8Array): Uint8Array<ArrayBuffer> => {
  const grown = new Uint8Array(2 * closers.length)
  grown.set(closers)
  return grown
}

/** Each turn of the loop reads one value or opening bracket, with its name. It keeps its own stack, so that any depth is possible. */
const skipContainer = (bytes: Buffer, from: number): number => {
  let closers = CLOSERS
  let depth = 0
  let closer = 0
  for (let at = from;;) {
    if (closer === CLOSE_OBJECT) {
      at = bytes[at] === QUOTE ? skipText(bytes, at + 1) : rejectJson()
      at = bytes[at] === COLON && (bytes[at + 1] ?? 0) > SPACE ? at + 1 : skipSpacedColon(bytes, at)
    }
    const first = bytes[at]
    if (first === QUOTE) at = skipText(bytes, at + 1)
    else if (first !== OPEN_OBJECT && first !== OPEN_ARRAY) at = skipUnquoted(bytes, at)
    else {
      if (depth === closers.length) closers = grow(closers)
      closers[depth++] = closer
      closer = first === OPEN_OBJECT ? CLOSE_OBJECT : CLOSE_ARRAY
      if ((bytes[++at] ?? 0) <= SPACE) at = skipSomeSpace(bytes, at)
      if (bytes[at] !== closer) continue
    }
    // Closing brackets, and then a comma.
    while (true) {
      if ((bytes[at] ?? 0) <= SPACE) at = skipSomeSpace(bytes, at)
      const next = bytes[at++]
      if (next === COMMA) break
      if (next !== closer) rejectJson()
      if (--depth === 0) return at
      closer = closers[depth] as number
    }
    if ((bytes[at] ?? 0) <= SPACE) at = skipSomeSpace(bytes, at)
  }
}

export const skipValue = (bytes: Buffer, at: number): number => {
  const first = bytes[at]
  if (first === QUOTE) return skipText(bytes, at + 1)
  return first === OPEN_OBJECT || first === OPEN_ARRAY ? skipContainer(bytes, at) : skipUnquoted(bytes, at)
}

/** Throws unless only spaces follow. */
export const checkEnd = (bytes: Buffer, at: number): void => {
  if (at < bytes.length && skipSpace(bytes, at) < bytes.length) rejectJson()
}

/** True for a value that is not an object, and has no object or array inside it. */
export const isPlainOrList = (bytes: Buffer, from: number): boolean => {
  if (bytes[from] !== OPEN_ARRAY) return bytes[from] !== OPEN_OBJECT
  let at = from + 1
  while (at < bytes.length && bytes[at] !== CLOSE_ARRAY) {
    if (opensContainer(byteAt(bytes, at))) return false
    at = bytes[at] === QUOTE ? skipString(bytes, at) : at + 1
  }
  return true
}

/** Decodes a string that has been checked. Most have no escapes. */
export const decodeString = (bytes: Buffer, from: number, to: number): string => {
  const text = bytes.toString("utf8", from + 1, to - 1)
  return text.includes("\\") ? JSON.parse(`"${text}"`) as string : text
}

const MAX_KNOWN_NAME_BYTES = 64
/** By a hash of their length and two bytes. Each has one character for each of its bytes, so it is ASCII without escapes. */
const knownNames = Array.from({ length: 256 }, () => "")

/** Decodes a member's name. Documents repeat a few names, and comparing their bytes costs far less than decoding them. */
export const decodeName = (bytes: Buffer, from: number, to: number): string => {
  const length = to - from - 2
  const slot = (length * 37 + byteAt(bytes, from + 1) * 11 + byteAt(bytes, to - 2)) & 0xff
  const known = knownNames[slot] as string
  if (known.length === length) {
    let n = 0
    while (n < length && known.charCodeAt(n) === bytes[from + 1 + n]) n++
    if (n === length) return known
  }
  const name = decodeString(bytes, from, to)
  if (name.length === length && length <= MAX_KNOWN_NAME_BYTES) knownNames[slot] = name
  return name
}
