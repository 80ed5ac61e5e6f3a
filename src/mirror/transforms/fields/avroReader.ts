/** Checks one Avro document and applies the rules to it, in one pass over its bytes. A union's value keeps its branch. */
import type { AvroType } from "./avroSchema.ts"
import { Cursor, decodeVarint, encodeVarint, fromZigZag, toZigZag } from "./binary.ts"
import type { PathState, PathStep, Treatment } from "./paths.ts"
import { chooseForKey, type FieldRules, type ValueForm } from "./rules.ts"
import { splicer } from "./splicer.ts"
import { ANY_NAME, trail } from "./trail.ts"
import { isRangeEqual } from "./wireFormat.ts"

const cursor = new Cursor("Avro")

/** The count of a block with one entry. */
const ONE_ENTRY = encodeVarint(toZigZag(1))

/** Reads the branch of a union. Any other type is returned as it is. */
export const readBranch = (from: Cursor, declared: AvroType): AvroType => {
  let type = declared
  while (type.kind === "union") {
    from.branchAt = from.at
    type = type.children[from.readZigZag()] ?? from.reject("a union has no such branch")
  }
  return type
}

/** Reads the header of an array's or a map's next block, and returns its number of items, which is 0 at the end. */
export const readBlockCount = (from: Cursor): number => {
  const count = from.readZigZag()
  // A negative count is followed by the block's size.
  if (count < 0) from.readVarint()
  return Math.abs(count)
}

export const isContainer = ({ kind }: AvroType): boolean => kind === "record" || kind === "array" || kind === "map"

/** Reads a value that is no container, and returns where its content starts, which is after the length if it has one. */
export const readPlain = (from: Cursor, type: AvroType): number => {
  const { at } = from
  switch (type.kind) {
    case "string":
    case "bytes":
      return from.skip(from.readZigZag())
    case "int":
    case "long":
      from.readVarint()
      return at
    case "double":
      return from.skip(8)
    case "float":
      return from.skip(4)
    case "boolean":
      return from.readVarint() > 1 ? from.reject("a boolean is neither true nor false") : at
    case "enum":
      return type.names[from.readZigZag()] === undefined ? from.reject("an enum has no such symbol") : at
    default:
      return from.skip(type.size)
  }
}

/** The text of the content that `readPlain` has found. */
export const decodePlain = (type: AvroType, bytes: Buffer, from: number, to: number): string => {
  switch (type.kind) {
    case "string":
      return bytes.toString("utf8", from, to)
    case "int":
    case "long":
      return String(fromZigZag(decodeVarint(bytes, from, to)))
    case "double":
      return String(bytes.readDoubleLE(from))
    case "float":
      return String(bytes.readFloatLE(from))
    case "boolean":
      return String(bytes[from] === 1)
    case "enum":
      return type.names[Number(fromZigZag(decodeVarint(bytes, from, to)))] as string
    default:
      return bytes.toString("base64", from, to)
  }
}

const skipValue = (declared: AvroType, depth: number): void => {
  const type = readBranch(cursor, declared)
  if (!isContainer(type)) return void readPlain(cursor, type)
  cursor.checkDepth(depth)
  const { children, kind } = type
  if (kind === "record") {
    if (!type.isEmpty) { for (let n = 0; n < children.length; n++) skipValue(children[n] as AvroType, depth + 1) }
    return
  }
  const item = children[0] as AvroType
  for (let count = readBlockCount(cursor); count > 0; count = readBlockCount(cursor)) {
    for (; count > 0 && (kind === "map" || !item.isEmpty); count--) {
      if (kind === "map") cursor.skip(cursor.readZigZag())
      skipValue(item, depth + 1)
    }
  }
}

const holdsContainer = (type: AvroType): boolean =>
  type.kind === "union" ? type.children.some(holdsContainer) : isContainer(type)

/** The cursor is at the value, after its branch. */
const findForm = (type: AvroType): ValueForm => {
  if (type.kind === "null" || (type.kind === "array" && cursor.bytes[cursor.at] === 0)) return "empty"
  if (type.kind === "array") return holdsContainer(type.children[0] as AvroType) ? "object" : "list"
  return isContainer(type) ? "object" : "plain"
}

const choose = (rules: FieldRules, outer: Treatment, step: PathStep | null, type: AvroType): Treatment =>
  step === null ? rules.inherit(outer) : rules.choose(outer, step, findForm(type))

const treatPlain = (rules: FieldRules, type: AvroType, treatment: Treatment): void => {
  const { at: from, bytes } = cursor
  const contentAt = readPlain(cursor, type)
  const { at: to } = cursor
  const { blank, encodeHash, kind } = type
  if (treatment === "copy" || type.isEmpty) return
  if (treatment === "report") {
    const isBlank = isRangeEqual(bytes, from, to, blank)
    return rules.onValue(decodePlain(type, bytes, contentAt, to), contentAt, to, isBlank)
  }
  if (treatment === "hash" && encodeHash === null && !(type.isUsuallyBlank && isRangeEqual(bytes, from, to, blank))) {
    rules.onUnhashable()
  }
  if (treatment !== "hash" || encodeHash === null) return splicer.replace(from, to, blank)
  const isBytes = kind === "string" || kind === "bytes" || kind === "fixed"
  const digest = isBytes
    ? rules.hash(bytes.subarray(contentAt, to))
    : rules.hashNumber(decodePlain(type, bytes, contentAt, to), type.is32Bit)
  rules.reportHash(type.hashKind)
  splicer.replace(from, to, encodeHash(digest))
}

const readRecord = (rules: FieldRules, type: AvroType, outer: Treatment, paths: PathState | null, depth: number) => {
  const { children, names } = type
  const steps = paths === null ? null : paths.findFields(names).all
  for (let n = 0; n < children.length; n++) {
    const step = steps === null ? null : steps[n] ?? null
    const field = readBranch(cursor, children[n] as AvroType)
    trail.enter(depth, names[n] as string)
    readValue(rules, field, choose(rules, outer, step, field), step === null ? null : step.inner, depth + 1)
  }
}

const readArray = (rules: FieldRules, type: AvroType, outer: Treatment, paths: PathState | null, depth: number) => {
  const declared = type.children[0] as AvroType
  const step = paths === null ? null : paths.anyElement
  while (true) {
    const headerAt = cursor.at
    let count = readBlockCount(cursor)
    if (count === 0) return
    // The lowest bit is the sign, which announces the block's size. That may change, so it is left out.
    const hasSize = ((cursor.bytes[headerAt] as number) & 1) === 1
    if (hasSize) splicer.replace(headerAt, cursor.at, encodeVarint(toZigZag(count)))
    for (; count > 0 && !declared.isEmpty; count--) {
      const item = readBranch(cursor, declared)
      trail.enter(depth, null)
      readValue(rules, item, choose(rules, outer, step, item), paths, depth + 1)
    }
  }
}

/** A key is data, so an entry that would be blank is removed. Each that stays becomes a block, because the count comes first. */
const readMap = (rules: FieldRules, type: AvroType, outer: Treatment, paths: PathState | null, depth: number) => {
  const { bytes } = cursor
  while (true) {
    const headerAt = cursor.at
    let count = readBlockCount(cursor)
    if (count === 0) return
    splicer.cut(headerAt, cursor.at)
    for (; count > 0; count--) {
      const entryAt = cursor.at
      const keyAt = cursor.skip(cursor.readZigZag())
      const keyEnd = cursor.at
      const key = bytes.toString("utf8", keyAt, keyEnd)
      const step = paths === null ? null : paths.findMember(key)
      const value = readBranch(cursor, type.children[0] as AvroType)
      const treatment = choose(rules, outer, step, value)
      const ofKey = chooseForKey(step, treatment)
      if (ofKey === "blank") {
        skipValue(value, depth + 1)
        splicer.cut(entryAt, cursor.at)
        continue
      }
      splicer.replace(entryAt, entryAt, ONE_ENTRY)
      if (ofKey === "report") rules.onValue(key, keyAt, keyEnd, false)
      if (ofKey === "hash") {
        const digest = Buffer.from(rules.hash(key))
        splicer.replace(entryAt, keyEnd, encodeVarint(toZigZag(digest.length)))
        splicer.write(digest)
      }
      trail.enter(depth, step === null ? ANY_NAME : key)
      readValue(rules, value, treatment, step === null ? null : step.inner, depth + 1)
    }
  }
}

/** `type` is no union. */
const readValue = (
  rules: FieldRules,
  type: AvroType,
  treatment: Treatment,
  paths: PathState | null,
  depth: number
): void => {
  if (type.unknownName !== null && (treatment === "blank" || treatment === "hash")) {
    rules.reportUnknownType(type.unknownName)
    if (treatment === "blank" && type.nullBranch !== null) {
      const { branchAt } = cursor
      skipValue(type, depth)
      return splicer.replace(branchAt, cursor.at, type.nullBranch)
    }
  }
  if (!isContainer(type)) return treatPlain(rules, type, treatment)
  if (paths === null && (treatment === "copy" || type.isEmpty)) return skipValue(type, depth)
  cursor.checkDepth(depth)
  if (type.kind === "record") return readRecord(rules, type, treatment, paths, depth)
  if (treatment === "blank") {
    const from = cursor.at
    skipValue(type, depth)
    return splicer.replace(from, cursor.at, type.blank)
  }
  return (type.kind === "array" ? readArray : readMap)(rules, type, treatment, paths, depth)
}

/** Confluent's serializer writes a document of the type `bytes` without its length. */
const readRawBytes = (rules: FieldRules, treatment: Treatment, bytes: Buffer, start: number): void => {
  const { length } = bytes
  if (treatment === "report") rules.onValue(bytes.toString("base64", start), start, length, false)
  else if (treatment === "hash") {
    rules.reportHash("bytes")
    splicer.replace(start, length, Buffer.from(rules.hash(bytes.subarray(start)), "hex"))
  } else if (treatment !== "copy") splicer.replace(start, length, Buffer.of(0))
}

/** Reads the bytes from `start` on, and returns all of them with the rules applied. Throws UnreadableDocument. */
export const readAvro = (rules: FieldRules, bytes: Buffer, start: number, declared: AvroType): Buffer => {
  splicer.begin(bytes)
  trail.enter(0, null)
  if (declared.kind === "bytes") {
    readRawBytes(rules, rules.inherit(rules.whole), bytes, start)
    return splicer.finish()
  }
  cursor.open(bytes, start)
  const type = readBranch(cursor, declared)
  readValue(rules, type, isContainer(type) ? rules.whole : rules.inherit(rules.whole), rules.paths, 1)
  if (cursor.at < bytes.length) cursor.reject("bytes follow its end")
  cursor.close()
  return splicer.finish()
}
