/**
 * Checks one Protobuf document and applies the rules to it, in one pass over its bytes.
 *
 * A blank field is left out, unless readers can tell that from its default. Writing the default would show that the field had
 * another value, which for a boolean is the whole value.
 */
import { Cursor, encodeVarint } from "./binary.ts"
import type { FieldSteps, PathState, PathStep, Treatment } from "./paths.ts"
import {
  BYTES,
  FIXED_32,
  FIXED_64,
  GROUP_END,
  GROUP_START,
  type Scalar,
  VARINT,
  WITH_LENGTH
} from "./protobufScalars.ts"
import type { ProtobufField, ProtobufMessage } from "./protobufSchema.ts"
import { chooseForKey, type FieldRules, type ValueForm } from "./rules.ts"
import { splicer } from "./splicer.ts"
import { ANY_NAME, trail } from "./trail.ts"
import { isRangeEqual } from "./wireFormat.ts"

const cursor = new Cursor("Protobuf")

const ZERO = Buffer.of(0)
const MAX_TAG = 2 ** 32 - 1

export const readTag = (from: Cursor): number => {
  const tag = from.readVarint()
  return tag < 8 || tag > MAX_TAG ? from.reject("a field's number is invalid") : tag
}

/** Reads the value after a tag, and returns where its content starts, which is after the length if it has one. */
export const skipValue = (from: Cursor, tag: number, depth: number): number => {
  const { at } = from
  switch (tag & 7) {
    case WITH_LENGTH:
      return from.skip(from.readVarint())
    case VARINT:
      from.readVarint()
      return at
    case FIXED_64:
      return from.skip(8)
    case FIXED_32:
      return from.skip(4)
    case GROUP_START:
      from.checkDepth(depth)
      for (let inner = readTag(from); inner !== toGroupEnd(tag); inner = readTag(from)) {
        skipValue(from, inner, depth + 1)
      }
      return at
    default:
      return from.reject("a field's wire type is invalid")
  }
}

export const toGroupEnd = (startTag: number): number => startTag - GROUP_START + GROUP_END

/** Reads a length, and returns where its content ends. The cursor stays before the content. */
export const readEnd = (from: Cursor): number => {
  const start = from.skip(from.readVarint())
  const end = from.at
  from.at = start
  return end
}

export const checkEnd = (from: Cursor, end: number): void => {
  if (from.at > end) from.reject("a field ends after its message")
}

/** Like Protobuf's parsers, this takes a field with another wire type than its declared one for unknown. */
export const findField = ({ byNumber }: ProtobufMessage, tag: number): ProtobufField | null => {
  const field = byNumber[tag >>> 3]
  if (field === undefined) return null
  const { label, message, scalar } = field
  const wireType = tag & 7
  if (scalar !== null) {
    return wireType === scalar.wireType || (wireType === WITH_LENGTH && label === "repeated") ? field : null
  }
  return message === null || wireType === WITH_LENGTH || (wireType === GROUP_START && label !== "map") ? field : null
}

/**
 * A wrapper or a Timestamp is like a list: a path may take it whole, or lead into it. A type that the schema does not define may be a
 * message, unless it is written as an enum is.
 */
const findForm = ({ label, message, scalar }: ProtobufField, wireType: number): ValueForm => {
  if (message === null) return scalar !== null || wireType === VARINT ? "plain" : "object"
  return label === "map" || message.role === "message" ? "object" : "list"
}

/** Corrects the length before `start` after the content up to the cursor has been edited. `mark` is where `start` is in the result. */
const correctLength = (lengthAt: number, start: number, mark: number): void => {
  const length = splicer.locate(cursor.at) - mark
  if (length !== cursor.at - start) splicer.patch(mark - (start - lengthAt), mark, encodeVarint(length))
}

const treatScalar = (rules: FieldRules, scalar: Scalar, treatment: Treatment, depth: number): void => {
  const { at: from, bytes } = cursor
  const contentAt = skipValue(cursor, scalar.wireType, depth)
  const { at: to } = cursor
  const { blank, decode, encodeHash } = scalar
  if (treatment === "report") {
    const isBlank = isRangeEqual(bytes, from, to, blank)
    rules.onValue(decode(bytes, contentAt, to), contentAt, to, isBlank)
  } else if (treatment === "hash" && encodeHash !== null) {
    const digest = scalar.wireType === WITH_LENGTH
      ? rules.hash(bytes.subarray(contentAt, to))
      : rules.hashNumber(decode(bytes, contentAt, to), scalar.is32Bit)
    rules.reportHash(scalar.hashKind)
    splicer.replace(from, to, encodeHash(digest))
  } else splicer.replace(from, to, blank)
}

const readPacked = (rules: FieldRules, scalar: Scalar, treatment: Treatment, depth: number): void => {
  const lengthAt = cursor.at
  const end = readEnd(cursor)
  const start = cursor.at
  const mark = splicer.locate(start)
  while (cursor.at < end) treatScalar(rules, scalar, treatment, depth)
  checkEnd(cursor, end)
  correctLength(lengthAt, start, mark)
}

/** Nothing is known about the value's parts, so it passes or goes as a whole. */
const readUndefined = (
  rules: FieldRules,
  field: ProtobufField,
  tagAt: number,
  tag: number,
  treatment: Treatment,
  depth: number
) => {
  const { at: from, bytes } = cursor
  const contentAt = skipValue(cursor, tag, depth)
  const { at: to } = cursor
  if (treatment === "report") rules.onValue(BYTES.decode(bytes, contentAt, to), contentAt, to, contentAt === to)
  else if (field.label === "required" && ((tag & 7) === VARINT || (tag & 7) === WITH_LENGTH)) {
    splicer.replace(from, to, ZERO)
  } else splicer.cut(tagAt, to)
}

const isHashable = ({ message, scalar }: ProtobufField): boolean =>
  scalar === null ? message !== null && message.role !== "value" : scalar.encodeHash !== null

/** Reads the value after the tag, which starts at `tagAt`. */
const readField = (
  rules: FieldRules,
  field: ProtobufField,
  tagAt: number,
  tag: number,
  chosen: Treatment,
  paths: PathState | null,
  depth: number
): void => {
  const { label, message, scalar } = field
  // A message that passes is still read, because its unknown fields do not.
  const passesUnread = scalar !== null || (paths === null && (message === null || !rules.hidesUndeclared))
  if (chosen === "copy" && passesUnread) return void skipValue(cursor, tag, depth)
  const treatment = chosen === "hash" && !isHashable(field) ? "blank" : chosen
  if (treatment !== chosen) rules.onUnhashable()
  if (scalar === null && message === null && treatment !== "report") rules.reportUnknownType(field.typeName)
  const isLeftOut = label === "repeated" || label === "map" || (label === "implicit" && scalar?.isBlankDefault === true)
  if (treatment === "blank" && isLeftOut) {
    skipValue(cursor, tag, depth)
    return splicer.cut(tagAt, cursor.at)
  }
  if (scalar !== null) {
    return ((tag & 7) === scalar.wireType ? treatScalar : readPacked)(rules, scalar, treatment, depth)
  }
  if (message === null) return readUndefined(rules, field, tagAt, tag, treatment, depth)
  if ((tag & 7) === GROUP_START) {
    return readMessage(rules, message, Infinity, toGroupEnd(tag), treatment, paths, depth + 1)
  }
  const lengthAt = cursor.at
  const end = readEnd(cursor)
  const start = cursor.at
  const mark = splicer.locate(start)
  if (treatment === "report" && message.role === "wrapper" && start === end) {
    rules.onValue(message.fields[0]?.scalar?.defaultText ?? "", start, end, true)
  }
  if (label !== "map") readMessage(rules, message, end, 0, treatment, paths, depth + 1)
  else if (!readEntry(rules, message, end, treatment, paths, depth + 1)) return splicer.cut(tagAt, end)
  correctLength(lengthAt, start, mark)
}

const skipUnknown = (rules: FieldRules, tagAt: number, tag: number, depth: number): void => {
  skipValue(cursor, tag, depth)
  if (rules.hidesUndeclared) splicer.cut(tagAt, cursor.at)
}

/** The text of the key of the map entry at the cursor, which does not move. */
export const peekKey = (from: Cursor, entry: ProtobufMessage, end: number, depth: number): string => {
  const start = from.at
  const scalar = entry.byNumber[1]?.scalar
  let key = scalar?.defaultText ?? ""
  while (from.at < end) {
    const tag = readTag(from)
    const contentAt = skipValue(from, tag, depth)
    if (scalar && tag === 8 + scalar.wireType) key = scalar.decode(from.bytes, contentAt, from.at)
  }
  checkEnd(from, end)
  from.at = start
  return key
}

/** A key is data, so an entry that would be blank must be removed. Returns false for that. */
const readEntry = (
  rules: FieldRules,
  entry: ProtobufMessage,
  end: number,
  outer: Treatment,
  paths: PathState | null,
  depth: number
): boolean => {
  const value = entry.byNumber[2]
  const step = paths === null ? null : paths.findMember(peekKey(cursor, entry, end, depth))
  const treatment = step === null || value === undefined
    ? rules.inherit(outer)
    : rules.choose(outer, step, findForm(value, WITH_LENGTH))
  const ofKey = chooseForKey(step, treatment)
  if (ofKey === "blank") {
    cursor.at = end
    return false
  }
  while (cursor.at < end) {
    const tagAt = cursor.at
    const tag = readTag(cursor)
    const field = findField(entry, tag)
    trail.enter(depth, step === null ? ANY_NAME : step.name)
    if (field === null) skipUnknown(rules, tagAt, tag, depth)
    else if (field === value) readField(rules, field, tagAt, tag, treatment, step?.inner ?? null, depth)
    else readField(rules, field, tagAt, tag, ofKey, null, depth)
  }
  checkEnd(cursor, end)
  return true
}

/** A field that a message leaves out is empty or has its default, so its paths match all the same. */
const visitAbsent = (rules: FieldRules, field: ProtobufField, step: PathStep, outer: Treatment): void => {
  const { label, scalar } = field
  const treatment = rules.choose(outer, step, label === "implicit" ? "plain" : "empty")
  if (treatment === "report" && label === "implicit") rules.onValue(scalar?.defaultText ?? "", 0, 0, true)
}

/** Reads up to `end`, or in a group up to `endTag`. */
const readMessage = (
  rules: FieldRules,
  message: ProtobufMessage,
  end: number,
  endTag: number,
  outer: Treatment,
  paths: PathState | null,
  depth: number
): void => {
  cursor.checkDepth(depth)
  const steps: FieldSteps | null = paths === null ? null : paths.findFields(message.names)
  const seen: Array<number> = []
  while (cursor.at < end) {
    const tagAt = cursor.at
    const tag = readTag(cursor)
    if (tag === endTag) break
    const field = findField(message, tag)
    if (field === null) {
      skipUnknown(rules, tagAt, tag, depth)
      continue
    }
    trail.enter(depth, field.nameInPath)
    const step = steps === null ? null : steps.all[field.index] ?? null
    if (step === null) {
      readField(rules, field, tagAt, tag, rules.inherit(outer), null, depth)
      continue
    }
    if (!seen.includes(field.index)) seen.push(field.index)
    readField(rules, field, tagAt, tag, rules.choose(outer, step, findForm(field, tag & 7)), step.inner, depth)
  }
  checkEnd(cursor, end)
  if (steps === null || seen.length === steps.named.length) return
  for (const index of steps.named) {
    if (!seen.includes(index)) {
      visitAbsent(rules, message.fields[index] as ProtobufField, steps.all[index] as PathStep, outer)
    }
  }
}

/** Reads the indexes that follow a schema id, and returns the message that they choose. A single 0 stands for the first one. */
export const readMessageIndexes = (from: Cursor, messages: ReadonlyArray<ProtobufMessage>): ProtobufMessage => {
  let count = from.readZigZag()
  let message = count === 0 ? messages[0] : undefined
  for (let choices = messages; count > 0; count--) {
    message = choices[from.readZigZag()]
    if (message === undefined) break
    choices = message.nested
  }
  return message ?? from.reject("its message indexes name no message")
}

/** Reads the bytes from `start` on, and returns all of them with the rules applied. Throws UnreadableDocument. */
export const readProtobuf = (rules: FieldRules, bytes: Buffer, start: number, message: ProtobufMessage): Buffer => {
  splicer.begin(bytes)
  cursor.open(bytes, start)
  readMessage(rules, message, bytes.length, 0, rules.whole, rules.paths, 1)
  cursor.close()
  return splicer.finish()
}
