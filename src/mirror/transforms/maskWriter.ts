/** Checks and masks one JSON document, in one pass over its bytes. No error quotes the input. */
import { Scratch } from "../../kafka/wire/batch/scratch.ts"
import type { TopicMatches } from "../../metrics/maskCounts.ts"
import { type ConnectSchema, findMemberSchema } from "./connectSchema.ts"
import {
  byteAt,
  checkEnd,
  CLOSE_ARRAY,
  closerOf,
  COMMA,
  decodeName,
  InvalidJson,
  isPlainOrList,
  NULL,
  OPEN_ARRAY,
  opensContainer,
  rejectJson,
  skipColon,
  skipSpace,
  skipString,
  skipValue
} from "./jsonScanner.ts"
import { descend, mayDescend, type PathNode } from "./maskPaths.ts"

/** What takes the place of a masked value. */
export interface Replacer {
  /** The opening brackets of the containers that stay, with each of their members replaced. */
  readonly enters: ReadonlyArray<number>
  /** Takes the position of any other value, or only of a container's opening bracket. Null: the member is removed. */
  readonly replace: ((bytes: Buffer, from: number, to: number, schema: ConnectSchema) => Buffer) | null
}

/**
 * What becomes of a value.
 * - select: it is a container, and the paths decide for each of its members.
 * - copy, replace: it passes as it is, or is masked.
 * - omit: it is inside a value that is removed, or replaced as a whole. It is read only to count the paths that it matches.
 */
type Treatment = "select" | "copy" | "replace" | "omit"

interface OpenContainer {
  readonly outer: OpenContainer | null
  readonly depth: number
  /** Its closing bracket. */
  readonly closer: number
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
export const MAX_MASK_DEPTH = 10_000

const NO_NODES: ReadonlyArray<PathNode> = []
const NO_BYTES: Buffer = Buffer.alloc(0)
/** A loop copies fewer bytes than this faster than a call does. */
const SHORT_BYTES = 48

/** Masking is synchronous, so all masks share this. */
const scratch = new Scratch()

/** It keeps its own stack, so a deep document costs no more than a flat one. */
export class MaskWriter {
  readonly #roots: ReadonlyArray<PathNode>
  /** True if the paths name what passes, and false if they name what is masked. */
  readonly #keeps: boolean
  readonly #replacer: Replacer
  #bytes = NO_BYTES
  /** Where the document starts. */
  #start = 0
  #at = 0
  #open: OpenContainer | null = null
  /** The paths that lead into the current member. */
  #inner = NO_NODES
  /** The input that passes and is not in the output yet. Adjacent parts are copied together. */
  #passFrom = 0
  #passTo = 0
  #written = 0

  constructor(paths: PathNode, keeps: boolean, replacer: Replacer) {
    this.#roots = [paths]
    this.#keeps = keeps
    this.#replacer = replacer
  }

  /** The bytes before `start` pass. Throws InvalidJson unless the others are an object or an array. */
  mask(bytes: Buffer, start: number, schema: ConnectSchema, matches: TopicMatches): Buffer {
    this.#bytes = bytes
    this.#start = this.#passTo = this.#at = skipSpace(bytes, start)
    this.#passFrom = this.#written = 0
    try {
      // A string could be a document that was encoded twice, and its fields would pass unmasked.
      if (!opensContainer(byteAt(bytes, this.#at))) this.#refuse("the value is not a JSON object or array")
      this.#enter("select", this.#roots, schema)
      while (this.#open !== null) this.#advance(this.#open, matches)
      checkEnd(bytes, this.#at)
      this.#pass(this.#at, bytes.length)
      this.#flush()
      matches.endRecord()
      return Buffer.from(scratch.first(this.#written))
    } catch (error) {
      matches.discardRecord()
      throw error
    } finally {
      this.#bytes = NO_BYTES
      this.#open = null
      scratch.done()
    }
  }

  /** Invalid JSON is the more basic error, so the whole document is checked first. */
  #refuse(message: string): never {
    checkEnd(this.#bytes, skipValue(this.#bytes, this.#start))
    throw new InvalidJson(message)
  }

  #write(bytes: Buffer, from: number, to: number): void {
    let written = this.#written
    const out = scratch.reserve(written + to - from, written)
    if (to - from >= SHORT_BYTES) written += bytes.copy(out, written, from, to)
    else for (let at = from; at < to; at++) out[written++] = bytes[at] as number
    this.#written = written
  }

  #flush(): void {
    this.#write(this.#bytes, this.#passFrom, this.#passTo)
    this.#passFrom = this.#passTo
  }

  #pass(from: number, to: number): void {
    if (from !== this.#passTo) {
      this.#flush()
      this.#passFrom = from
    }
    this.#passTo = to
  }

  #enter(treatment: Treatment, nodes: ReadonlyArray<PathNode>, schema: ConnectSchema): void {
    const outer = this.#open
    const depth = (outer?.depth ?? 0) + 1
    if (depth > MAX_MASK_DEPTH) this.#refuse(`the value is nested deeper than the limit of ${MAX_MASK_DEPTH} levels`)
    const closer = closerOf(byteAt(this.#bytes, this.#at++))
    if (treatment !== "omit") this.#pass(this.#at - 1, this.#at)
    this.#open = { outer, depth, closer, treatment, nodes, schema, count: 0, hasOutput: false, isLastWritten: true }
  }

  /** Reads the container's next member, or its end. The spaces around a member stay only if the member does. */
  #advance(container: OpenContainer, matches: TopicMatches): void {
    const from = this.#at
    const at = skipSpace(this.#bytes, from)
    const next = byteAt(this.#bytes, at)
    const isOmitted = container.treatment === "omit"
    if (container.count === 0 && next !== container.closer) return this.#readMember(container, from, matches)
    if (container.isLastWritten && !isOmitted) this.#pass(from, at)
    if (next === COMMA) return this.#readMember(container, at + 1, matches)
    if (next !== container.closer) rejectJson()
    if (!isOmitted) this.#pass(at, at + 1)
    this.#at = at + 1
    this.#open = container.outer
  }

  /** `from` is after the opening bracket or a comma. */
  #readMember(container: OpenContainer, from: number, matches: TopicMatches): void {
    const bytes = this.#bytes
    const isArray = container.closer === CLOSE_ARRAY
    const nameAt = skipSpace(bytes, from)
    const nameEnd = isArray ? nameAt : skipString(bytes, nameAt)
    const valueAt = this.#at = isArray ? nameAt : skipColon(bytes, nameEnd)
    // Few names are decoded, because most cannot match. An element's name is its index.
    let name: string | null = null
    if (isArray) name = String(container.count)
    else if (container.schema !== null || mayDescend(container.nodes, byteAt(bytes, nameAt + 1))) {
      name = decodeName(bytes, nameAt, nameEnd)
    }
    container.count++
    const treatment = this.#match(container, name, matches)
    container.isLastWritten = treatment !== "omit"
    if (container.isLastWritten) {
      this.#pass(container.hasOutput ? from - 1 : from, valueAt)
      container.hasOutput = true
    }
    this.#readValue(treatment, name === null ? null : findMemberSchema(container.schema, name, isArray))
  }

  #readValue(treatment: Treatment, schema: ConnectSchema): void {
    const bytes = this.#bytes
    const from = this.#at
    const first = byteAt(bytes, from)
    const { enters, replace } = this.#replacer
    const hasInnerPaths = this.#inner.length > 0 && opensContainer(first)
    if (treatment === "replace" && replace !== null && !enters.includes(first)) {
      if (!hasInnerPaths) this.#at = skipValue(bytes, from)
      const replacement = replace(bytes, from, this.#at, schema)
      this.#flush()
      this.#write(replacement, 0, replacement.length)
      if (hasInnerPaths) this.#enter("omit", this.#inner, null)
    } else if (treatment === "replace" || hasInnerPaths) this.#enter(treatment, this.#inner, schema)
    else {
      this.#at = skipValue(bytes, from)
      if (treatment === "copy") this.#pass(from, this.#at)
    }
  }

  /** Counts the paths that match the member whose value is next, and sets `#inner`. A null name matches none. */
  #match({ closer, nodes, treatment }: OpenContainer, name: string | null, matches: TopicMatches): Treatment {
    const bytes = this.#bytes
    const at = this.#at
    // A path that names no index applies to every element of an array.
    let inner = closer === CLOSE_ARRAY ? nodes : NO_NODES
    let isListed = false
    for (let n = 0; name !== null && n < nodes.length; n++) {
      const node = descend(nodes[n] as PathNode, name)
      if (node === undefined) continue
      if (node.passing.length > 0 && !inner.includes(node)) inner = [...inner, node]
      for (const { index, matchesObjects } of node.ending) {
        if (!matchesObjects && !isPlainOrList(bytes, at)) continue
        isListed = true
        matches.match(index)
      }
    }
    this.#inner = inner
    const first = byteAt(bytes, at)
    const endsPaths = inner.length > 0 &&
      (first === NULL || (first === OPEN_ARRAY && byteAt(bytes, at + 1) === CLOSE_ARRAY))
    if (endsPaths) { for (const { passing } of inner) for (const { index } of passing) matches.excuse(index) }
    if (treatment !== "select") return treatment
    if (!isListed && inner.length > 0 && opensContainer(first)) return treatment
    const isMasked = isListed ? !this.#keeps : this.#keeps && !endsPaths
    return !isMasked ? "copy" : this.#replacer.replace === null ? "omit" : "replace"
  }
}
