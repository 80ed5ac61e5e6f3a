/**
 * Checks one JSON document and applies the rules to it, in one pass over its bytes. Parsing and printing it would round large
 * numbers and reorder members. It keeps its own stack, so a deep document costs no more than a flat one.
 */
import { isUtf8 } from "node:buffer"
import { toHashNumber } from "./hashes.ts"
import {
  checkEnd,
  closerOf,
  decodeName,
  decodeString,
  InvalidJson,
  isPlainOrList,
  JSON_BYTES,
  opensContainer,
  rejectJson,
  skipByteOrderMark,
  skipColon,
  skipSpace,
  skipString,
  skipValue
} from "./jsonScanner.ts"
import type { FittedHash, JsonType } from "./jsonType.ts"
import type { PathState, PathStep, Treatment } from "./paths.ts"
import { chooseForKey, type FieldRules, NO_OBSERVER, type ValueForm } from "./rules.ts"
import { splicer } from "./splicer.ts"
import { ANY_NAME, trail } from "./trail.ts"
import { isRangeEqual } from "./wireFormat.ts"

const { BACKSLASH, CLOSE_ARRAY, COMMA, DOT, FALSE, NULL, OPEN_ARRAY, OPEN_OBJECT, QUOTE, TRUE } = JSON_BYTES

/** Of the containers that a mask has to enter. A value that it passes or removes as a whole may be nested deeper. */
export const MAX_MASK_DEPTH = 10_000

interface OpenContainer {
  readonly outer: OpenContainer | null
  readonly depth: number
  /** Its closing bracket. */
  readonly closer: number
  /** With "omit", it has been cut or replaced already, and is read only to count the paths that it matches. */
  readonly treatment: Treatment
  readonly paths: PathState | null
  readonly type: JsonType | null
  /** The members that have been read. */
  count: number
  /** True once one of them has stayed. */
  hasOutput: boolean
}

const BLANK_ARRAY = Buffer.from("[]")
/** Connect writes a Decimal as base64, and rejects an empty one. This is base64 for zero. */
const BLANK_STRING = Buffer.from(`"AAAA"`)
const BLANK_NUMBER = Buffer.from("0")
const BLANK_BOOLEAN = Buffer.from("false")
const BLANK_NULL = Buffer.from("null")

const isLiteral = (first: number): boolean => first === NULL || first === TRUE || first === FALSE

const findBlank = (first: number, type: JsonType | null): Buffer => {
  if (first === NULL) return BLANK_NULL
  const declared = type === null ? null : type.findBlank(first)
  if (declared !== null) return declared
  if (first === OPEN_ARRAY) return BLANK_ARRAY
  return first === QUOTE ? BLANK_STRING : isLiteral(first) ? BLANK_BOOLEAN : BLANK_NUMBER
}

const readText = (bytes: Buffer, from: number, to: number): string =>
  bytes[from] === QUOTE ? decodeString(bytes, from, to) : bytes.toString("latin1", from, to)

/** Returns null for a boolean or an enum, because a hash would not hide a value that has so few possibilities. */
const findHash = (
  rules: FieldRules,
  bytes: Buffer,
  from: number,
  to: number,
  type: JsonType | null
): FittedHash | null => {
  const first = bytes[from] ?? 0
  if (isLiteral(first)) return null
  const text = readText(bytes, from, to)
  if (type !== null) {
    return first === QUOTE ? type.hashString(rules.hash(text)) : type.hashNumber(rules.hashNumber(text, type.is32Bit))
  }
  const digest = rules.hash(text)
  return first === QUOTE
    ? { kind: "string", json: `"${digest}"` }
    : { kind: "64-bit", json: String(toHashNumber(digest)) }
}

const hashValue = (rules: FieldRules, bytes: Buffer, from: number, to: number, type: JsonType | null): Buffer => {
  const first = bytes[from] ?? 0
  if (first === NULL) return BLANK_NULL
  const hash = findHash(rules, bytes, from, to, type)
  if (hash !== null) {
    rules.reportHash(hash.kind)
    return Buffer.from(hash.json)
  }
  const blank = findBlank(first, type)
  if (type?.isUsuallyBlank !== true || !isRangeEqual(bytes, from, to, blank)) rules.onUnhashable()
  return blank
}

/** A member's name that is data. It is no field, so its hash is not reported. */
const treatName = (rules: FieldRules, treatment: Treatment, bytes: Buffer, from: number, to: number): void =>
  treatment === "hash"
    ? splicer.replace(from, to, Buffer.from(`"${rules.hash(decodeString(bytes, from, to))}"`))
    : treatValue(rules, treatment, bytes, from, to, null)

/** Applies a treatment to a value that is not entered. */
const treatValue = (
  rules: FieldRules,
  treatment: Treatment,
  bytes: Buffer,
  from: number,
  to: number,
  type: JsonType | null
): void => {
  const first = bytes[from] ?? 0
  if (treatment === "blank") splicer.replace(from, to, findBlank(first, type))
  else if (treatment === "replace") splicer.replace(from, to, rules.replacement)
  else if (treatment === "hash") splicer.replace(from, to, hashValue(rules, bytes, from, to, type))
  else if (treatment === "report" && first !== NULL) {
    const blank = findBlank(first, type)
    rules.onValue(readText(bytes, from, to), from, to, isRangeEqual(bytes, from, to, blank))
  }
}

/** True if the value is a container whose members are treated one by one. A blank object keeps them, as a schema may require. */
const isEntered = (treatment: Treatment, first: number, hasPaths: boolean, type: JsonType | null): boolean => {
  if (!opensContainer(first) || treatment === "omit" || treatment === "replace") return false
  if (treatment !== "blank") return treatment !== "copy" || hasPaths
  if (type === null) return first === OPEN_OBJECT
  return type.unknown?.hasBlank !== true && (first === OPEN_OBJECT || type.minItems > 0)
}

const findForm = (bytes: Buffer, at: number): ValueForm => {
  const first = bytes[at] ?? 0
  if (first === NULL || (first === OPEN_ARRAY && bytes[at + 1] === CLOSE_ARRAY)) return "empty"
  return !opensContainer(first) ? "plain" : isPlainOrList(bytes, at) ? "list" : "object"
}

/** Beyond this many candidates a name is decoded and looked up, so that a long list of paths does not slow down each field. */
const MAX_COMPARED_NAMES = 16

/** `from` and `to` enclose the name with its quotes. Few names are decoded, because most cannot match. */
const findStep = (paths: PathState, bytes: Buffer, from: number, to: number): PathStep | null => {
  const initial = bytes[from + 1] ?? 0
  const names = paths.listNames(initial)
  if (names.length === 0 && initial !== BACKSLASH) return null
  if (names.length > MAX_COMPARED_NAMES) return paths.findMember(decodeString(bytes, from, to))
  for (const { bytes: expected, name } of names) {
    if (isRangeEqual(bytes, from + 1, to - 1, expected) && !name.includes("\\")) return paths.findMember(name)
  }
  for (let at = from + 1; at < to; at++) {
    if (bytes[at] === BACKSLASH || bytes[at] === DOT) return paths.findMember(decodeString(bytes, from, to))
  }
  return null
}

/** Without a schema, any name may be data, so a mask hides it. A search would find these by chance, as the names of other fields. */
const USUAL_FIELD_NAME = /^[\p{L}_$][\p{L}_$-]*\d{0,2}$/u

/** Invalid JSON is the more basic error, so the whole document is checked first. */
const refuse = (bytes: Buffer, start: number, problem: string): never => {
  checkEnd(bytes, skipValue(bytes, start))
  throw new InvalidJson(problem)
}

const openContainer = (
  outer: OpenContainer | null,
  opening: number,
  treatment: Treatment,
  paths: PathState | null,
  type: JsonType | null
): OpenContainer => {
  const depth = (outer?.depth ?? 0) + 1
  return { outer, depth, closer: closerOf(opening), treatment, paths, type, count: 0, hasOutput: false }
}

/** Returns the position after the container that opens at `start`. */
const readContainer = (rules: FieldRules, bytes: Buffer, start: number, rootType: JsonType | null): number => {
  let open = openContainer(null, bytes[start] ?? 0, rules.whole, rules.paths, rootType)
  for (let at = start + 1;;) {
    // A member reaches from the comma before it, or the opening bracket, to the spaces after its value.
    let memberAt = at
    at = skipSpace(bytes, at)
    const next = bytes[at] ?? 0
    if (next === open.closer) {
      if (open.outer === null) return at + 1
      open = open.outer
      at++
      continue
    }
    const index = open.count++
    if (index > 0) {
      if (next !== COMMA) rejectJson()
      memberAt = at
      at = skipSpace(bytes, at + 1)
    }

    const { paths, treatment: outer, type: outerType } = open
    const isArray = open.closer === CLOSE_ARRAY
    const nameAt = at
    const nameEnd = isArray ? at : skipString(bytes, at)
    if (!isArray) at = skipColon(bytes, nameEnd)
    const step = paths === null ? null : isArray ? paths.findElement(index) : findStep(paths, bytes, nameAt, nameEnd)
    let treatment = step === null ? rules.inherit(outer) : rules.choose(outer, step, findForm(bytes, at))
    const inner = step === null ? null : step.inner
    // A shortcut for a member that passes as it is.
    if (treatment === "copy" && inner === null && (open.hasOutput || index === 0)) {
      open.hasOutput = true
      at = skipValue(bytes, at)
      continue
    }

    let type: JsonType | null = null
    let ofName: Treatment = "copy"
    if (isArray) {
      if (outer === "blank" && index >= (outerType?.minItems ?? 0)) treatment = "omit"
      else if (outerType !== null) type = outerType.findElement(index)
      trail.enter(open.depth, null)
    } else if (treatment !== "copy" || inner !== null) {
      const name = outerType === null ? "" : decodeName(bytes, nameAt, nameEnd)
      if (outerType !== null) type = outerType.findMember(name)
      const isDeclared = outerType !== null && outerType.declares(name)
      trail.enter(open.depth, isDeclared ? name : step === null ? ANY_NAME : step.name)
      if (rules.hidesUndeclared && !isDeclared) ofName = chooseForKey(step, treatment)
      if (ofName === "report" && outerType === null && USUAL_FIELD_NAME.test(decodeName(bytes, nameAt, nameEnd))) {
        ofName = "copy"
      }
      if (ofName === "blank") treatment = "omit"
    }

    if (treatment !== "omit") {
      if (index > 0 && !open.hasOutput) splicer.cut(memberAt, memberAt + 1)
      open.hasOutput = true
      if (ofName !== "copy") treatName(rules, ofName, bytes, nameAt, nameEnd)
    }
    const first = bytes[at] ?? 0
    if (type !== null && type.unknown !== null && first !== NULL && (treatment === "blank" || treatment === "hash")) {
      rules.reportUnknownType(type.unknown.name)
    }
    if (!isEntered(treatment, first, inner !== null, type)) {
      const end = outer === "omit" && inner !== null && opensContainer(first) ? at : skipValue(bytes, at)
      if (treatment === "omit") {
        if (outer !== "omit") splicer.cut(memberAt, skipSpace(bytes, end))
      } else if (treatment !== "copy") treatValue(rules, treatment, bytes, at, end, type)
      if (inner === null || !opensContainer(first)) {
        at = end
        continue
      }
      treatment = "omit"
    }
    if (open.depth === MAX_MASK_DEPTH) {
      refuse(bytes, start, `is nested deeper than the limit of ${MAX_MASK_DEPTH} levels`)
    }
    open = openContainer(open, first, treatment, inner, type)
    at++
  }
}

const applyRules = (rules: FieldRules, bytes: Buffer, start: number, type: JsonType | null): Buffer => {
  splicer.begin(bytes)
  trail.enter(0, null)
  const at = skipSpace(bytes, start)
  if (opensContainer(bytes[at] ?? 0)) checkEnd(bytes, readContainer(rules, bytes, at, type))
  // A string could be a document that was encoded twice, and its fields would pass unmasked.
  else if (rules.whole === "select") refuse(bytes, at, "is not a JSON object or array")
  else {
    const end = skipValue(bytes, at)
    checkEnd(bytes, end)
    treatValue(rules, rules.whole, bytes, at, end, type)
  }
  return splicer.finish()
}

/** Reads the bytes from `from` on, and returns all of them with the rules applied. Throws UnreadableDocument. */
export const readJson = (rules: FieldRules, bytes: Buffer, from: number, type: JsonType | null): Buffer => {
  if (!isUtf8(from === 0 ? bytes : bytes.subarray(from))) rejectJson()
  const start = skipByteOrderMark(bytes, from)
  const copy = applyRules(rules, bytes, start, type)
  if (type?.ensureFit === undefined) return copy
  return type.ensureFit(bytes, copy, start, {
    mask: (exactType) => {
      // The paths have been counted.
      const { observer } = rules
      rules.observer = NO_OBSERVER
      try {
        return applyRules(rules, bytes, start, exactType)
      } finally {
        rules.observer = observer
      }
    },
    hashName: (name) => rules.hasSecret ? rules.hash(name) : name
  })
}
