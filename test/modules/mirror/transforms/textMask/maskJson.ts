/**
 * The oracle for MaskJson (maskOracle.test.ts). It lets JSON.parse check a value, and then edits its text, which is several times
 * slower than the product's single pass over the bytes.
 */
import { isUtf8 } from "node:buffer"
import { createHmac, createSecretKey } from "node:crypto"
import type { MaskCounts, TopicMatches } from "../../../../../src/metrics/maskCounts.ts"
import { parseJson } from "../../../../../src/util/json.ts"
import { splitList } from "../../../../../src/util/text.ts"
import {
  type ConnectSchema,
  findEnvelopeSchema,
  findMemberSchema,
  fitDecimalString,
  fitNumber
} from "../../../../../src/mirror/transforms/fields/connectSchema.ts"
import { decodeString, JsonScanner } from "./jsonScanner.ts"
import {
  buildPathTree,
  descend,
  parseKeptPath,
  parsePath,
  type PathNode
} from "../../../../../src/mirror/transforms/fields/paths.ts"
import type { Parameters } from "../../../../../src/mirror/transforms/parameters.ts"
import type { ApplyStep } from "../../../../../src/mirror/transforms/transform.ts"

class InvalidJson extends Error {
  override readonly name = "InvalidJson"
}

/** What takes the place of a masked value. */
interface Replacer {
  /** The opening brackets of the containers that stay, with each of their members replaced. */
  readonly enters: ReadonlyArray<string>
  /** Takes the JSON of any other value, or only the opening bracket of a container. Null: the member is removed. */
  readonly replace: ((json: string, schema: ConnectSchema) => string) | null
}

const isBoolean = (json: string): boolean => json === "true" || json === "false"

/** Connect writes a Decimal as base64, and rejects an empty one. This is base64 for zero. */
const BLANK_STRING = `"AAAA"`

const replaceWithBlank = (json: string): string => {
  if (json[0] === "[") return "[]"
  if (json[0] === "\"") return BLANK_STRING
  return json === "null" ? json : isBoolean(json) ? "false" : "0"
}

/** 52 bits, which a reader that parses numbers as doubles keeps exact. */
const NUMBER_HASH_DIGITS = 13

const makeHashReplacer = (secret: string): Replacer => {
  const key = createSecretKey(Buffer.from(secret))
  const hash = (text: string): string => createHmac("sha256", key).update(text).digest("hex")
  const toNumber = (digest: string): number => Number.parseInt(digest.slice(0, NUMBER_HASH_DIGITS), 16)
  const replace = (json: string, schema: ConnectSchema): string => {
    if (json[0] === "\"") {
      const digest = hash(decodeString(json))
      return `"${fitDecimalString(toNumber(digest), schema) ?? digest}"`
    }
    // A hash would not hide a value that has only two possibilities.
    if (json === "null" || isBoolean(json)) return replaceWithBlank(json)
    return fitNumber(toNumber(hash(json)), schema)
  }
  return { enters: ["{", "["], replace }
}

const chooseReplacer = ({ optional, required }: Parameters): Replacer => {
  const method = optional("replace.with")
  // A blank object keeps its members, because a schema may require them.
  if (method === "blank") return { enters: ["{"], replace: replaceWithBlank }
  if (method === "hash") return makeHashReplacer(required("hash.secret"))
  const replacement = optional("replacement")
  const json = JSON.stringify(replacement)
  return { enters: [], replace: replacement === undefined ? null : () => json }
}

interface Masking {
  /** True if the paths name what passes, and false if they name what is masked. */
  readonly keeps: boolean
  readonly replacer: Replacer
  /** Only a hash depends on the declared type. */
  readonly needsSchema: boolean
  readonly matches: TopicMatches
}

/**
 * What becomes of a value.
 * - select: it is a container, and the paths decide for each of its members.
 * - copy, replace: it passes as it is, or is masked.
 * - omit: it is inside a value that is removed, or replaced as a whole. It is read only to count the paths that it matches.
 */
type Treatment = "select" | "copy" | "replace" | "omit"

interface OpenContainer {
  readonly isArray: boolean
  readonly treatment: Treatment
  /** Where the paths are that lead into it. */
  readonly nodes: ReadonlyArray<PathNode>
  readonly schema: ConnectSchema
  /** The members that have been read. */
  count: number
  /** Whether the output has one of them, and whether it has the last one. */
  hasOutput: boolean
  isLastWritten: boolean
}

/** Of the containers that a mask has to enter. A value that it passes or removes as a whole may be nested deeper. */
const MAX_MASK_DEPTH = 10_000

/** Masks one document. It reads the text once, and keeps its own stack, so a deep document costs no more than a flat one. */
class MaskWriter {
  readonly #scanner: JsonScanner
  readonly #masking: Masking
  readonly #open: Array<OpenContainer> = []
  #output = ""

  constructor(scanner: JsonScanner, masking: Masking) {
    this.#scanner = scanner
    this.#masking = masking
  }

  /** Reads an object or an array, and returns it masked. */
  mask(paths: PathNode, schema: ConnectSchema): string {
    this.#enter("select", [paths], schema)
    for (let container = this.#open.at(-1); container !== undefined; container = this.#open.at(-1)) {
      this.#advance(container)
    }
    return this.#output
  }

  #enter(treatment: Treatment, nodes: ReadonlyArray<PathNode>, schema: ConnectSchema): void {
    if (this.#open.length === MAX_MASK_DEPTH) {
      throw new InvalidJson(`the value is nested deeper than the limit of ${MAX_MASK_DEPTH} levels`)
    }
    const opening = this.#scanner.takeCharacter()
    if (treatment !== "omit") this.#output += opening
    const isArray = opening === "["
    this.#open.push({ isArray, treatment, nodes, schema, count: 0, hasOutput: false, isLastWritten: true })
  }

  /** Reads the container's next member, or its end. The spaces around a member stay only if the member does. */
  #advance(container: OpenContainer): void {
    const scanner = this.#scanner
    const isOmitted = container.treatment === "omit"
    const space = scanner.takeSpace()
    const isAtEnd = scanner.next === "}" || scanner.next === "]"
    if (container.count === 0 && !isAtEnd) return this.#readMember(container, space)
    if (container.isLastWritten && !isOmitted) this.#output += space
    const separator = scanner.takeCharacter()
    if (!isAtEnd) return this.#readMember(container, scanner.takeSpace())
    if (!isOmitted) this.#output += separator
    this.#open.pop()
  }

  #readMember(container: OpenContainer, space: string): void {
    const scanner = this.#scanner
    const { enters, replace } = this.#masking.replacer
    const key = container.isArray ? null : scanner.takeValue()
    const head = key === null
      ? space
      : space + key + scanner.takeSpace() + scanner.takeCharacter() + scanner.takeSpace()
    // An element's name is its index.
    const name = key === null ? String(container.count) : decodeString(key)
    container.count++
    const schema = findMemberSchema(container.schema, name, container.isArray)
    const { inner, treatment } = this.#match(container, name)
    container.isLastWritten = treatment !== "omit"
    if (container.isLastWritten) {
      this.#output += container.hasOutput ? `,${head}` : head
      container.hasOutput = true
    }
    const hasInnerPaths = inner.length > 0 && scanner.isAtContainer
    if (treatment === "replace" && replace !== null && !enters.includes(scanner.next)) {
      this.#output += replace(hasInnerPaths ? scanner.next : scanner.takeValue(), schema)
      if (hasInnerPaths) this.#enter("omit", inner, null)
    } else if (treatment === "replace" || hasInnerPaths) this.#enter(treatment, inner, schema)
    else if (treatment === "copy") this.#output += scanner.takeValue()
    else scanner.takeValue()
  }

  /** Counts the paths that match the member whose value is next. Returns its treatment, and the paths that lead into it. */
  #match({ isArray, nodes, treatment }: OpenContainer, name: string) {
    const scanner = this.#scanner
    const { keeps, matches, replacer } = this.#masking
    // A path that names no index applies to every element of an array.
    let inner = isArray ? nodes : []
    let isListed = false
    for (const parent of nodes) {
      const node = descend(parent, name)
      if (node === undefined) continue
      if (node.passing.length > 0 && !inner.includes(node)) inner = [...inner, node]
      for (const { index, matchesObjects } of node.ending) {
        if (!matchesObjects && !scanner.isAtPlainOrList) continue
        isListed = true
        matches.match(index)
      }
    }
    const endsPaths = inner.length > 0 && (scanner.isAt("null") || scanner.isAt("[]"))
    if (endsPaths) { for (const { passing } of inner) for (const { index } of passing) matches.excuse(index) }
    if (treatment !== "select") return { inner, treatment }
    if (!isListed && inner.length > 0 && scanner.isAtContainer) return { inner, treatment }
    const isMasked = isListed ? !keeps : keeps && !endsPaths
    return { inner, treatment: !isMasked ? "copy" : replacer.replace === null ? "omit" : "replace" } as const
  }
}

/** A zero byte and a 32-bit id, as Confluent's serializers write them. No JSON starts with a zero byte. */
const SCHEMA_ID_BYTES = 5
const SCHEMA_ID_HINT = "the value is not valid JSON. If it is JSON after a schema id, set schema.id.prefix: true"

/** Throws unless the bytes are a JSON object or array. */
const maskDocument = (bytes: Buffer, paths: PathNode, masking: Masking): Buffer => {
  const mark = bytes.toString().startsWith("\ufeff") ? "\ufeff" : ""
  const text = bytes.toString().slice(mark.length)
  const document = isUtf8(bytes) ? parseJson(text) : undefined
  if (document === undefined) throw new InvalidJson("the value is not valid JSON")
  const scanner = new JsonScanner(text)
  const head = scanner.takeSpace()
  // A string could be a document that was encoded twice, and its fields would pass unmasked.
  if (!scanner.isAtContainer) throw new InvalidJson("the value is not a JSON object or array")
  const masked = new MaskWriter(scanner, masking).mask(paths, masking.needsSchema ? findEnvelopeSchema(document) : null)
  masking.matches.endRecord()
  return Buffer.from(mark + head + masked + scanner.takeSpace())
}

export const makeTextMask = (parameters: Parameters, transform: string, counts: MaskCounts): ApplyStep => {
  const keeps = parameters.optional("keep") !== undefined
  const setting = keeps ? "keep" : "fields"
  const listed = [...new Set(splitList(parameters.optional(setting)))]
  const paths = listed.map(keeps ? parseKeptPath : (path, index) => parsePath(path, index, "omit"))
  const tree = buildPathTree(paths)
  const replacer = chooseReplacer(parameters)
  const needsSchema = parameters.optional("replace.with") === "hash"
  const allowsSchemaId = parameters.optional("schema.id.prefix")?.toLowerCase() === "true"
  const findMatches = counts.open({ transform, setting, paths: listed })
  return (record) => {
    const { topic, value } = record
    if (value === null) return record
    const masking = { keeps, replacer, needsSchema, matches: findMatches(topic) }
    if (value[0] !== 0) return { ...record, value: maskDocument(value, tree, masking) }
    if (!allowsSchemaId) throw new InvalidJson(SCHEMA_ID_HINT)
    const masked = maskDocument(value.subarray(SCHEMA_ID_BYTES), tree, masking)
    return { ...record, value: Buffer.concat([value.subarray(0, SCHEMA_ID_BYTES), masked]) }
  }
}
