/**
 * The one set of rules for every format. A reader walks a document's bytes, asks `choose` what becomes of each value, and gives the
 * ranges to replace to the splicer. The masks, `FieldMatches` and `verify --absent` differ only in their rules.
 */
import type { Hash, HashKind, Permutation } from "./hashes.ts"
import { compilePaths, type FieldPath, type PathState, type PathStep, type Treatment } from "./paths.ts"
import { trail } from "./trail.ts"

/**
 * - plain: neither an object nor an array, or an array of such values where no path leads into it.
 * - empty: null or an empty array, which cannot have the fields that a path expects.
 * - list: an array of plain values.
 * - object: a record, a map, or an array with such a value in it.
 */
export type ValueForm = "plain" | "empty" | "list" | "object"

/** Learns which paths, by their index, a document has. */
export interface PathObserver {
  match(index: number): void
  /** The document cannot have the field, as Debezium's `before` is null in an insert. */
  excuse(index: number): void
}

export const NO_OBSERVER: PathObserver = { match: () => {}, excuse: () => {} }

/** Receives a plain value other than null. `from` and `to` enclose its encoding. `isBlank`: a mask would leave it as it is. */
export type OnValue = (text: string, from: number, to: number, isBlank: boolean) => void

export interface RuleOptions {
  readonly paths: ReadonlyArray<FieldPath>
  /** What becomes of a value that no path names. */
  readonly unlisted: Treatment
  /** What becomes of the whole document. Default: the paths decide. */
  readonly whole?: Treatment
  /** True if nothing may pass that is not a field of the document's type, such as a map's keys. */
  readonly hidesUndeclared?: boolean
  readonly hash?: Hash | undefined
  /** Takes the place of the hash for 32-bit integers. */
  readonly permute?: Permutation | undefined
  /** The JSON for "replace". */
  readonly replacement?: Buffer | undefined
  readonly onValue?: OnValue
  /** Called for a value that is blanked because its type has no hash. */
  readonly onUnhashable?: () => void
  /** Called for each hashed value. The path has `*` for a name that is data, and is empty for a document that is one plain value. */
  readonly onHashed?: (path: string, kind: HashKind) => void
  /** Called for each blanked or hashed value of a type that namedTypes.ts lacks, so that a reader may reject the result. */
  readonly onUnknownType?: (path: string, typeName: string) => void
}

const failWithoutSecret: Hash = () => {
  throw new Error("the mask has no hash.secret")
}

export class FieldRules {
  readonly paths: PathState
  readonly unlisted: Treatment
  readonly whole: Treatment
  readonly hidesUndeclared: boolean
  readonly hash: Hash
  readonly hasSecret: boolean
  readonly replacement: Buffer
  readonly onValue: OnValue
  readonly onUnhashable: () => void
  /** Set before each document. */
  observer = NO_OBSERVER
  readonly #permute: Permutation | undefined
  readonly #onHashed: RuleOptions["onHashed"]
  readonly #onUnknownType: RuleOptions["onUnknownType"]

  constructor(options: RuleOptions) {
    this.paths = compilePaths(options.paths)
    this.unlisted = options.unlisted
    this.whole = options.whole ?? "select"
    this.hidesUndeclared = options.hidesUndeclared ?? false
    this.hash = options.hash ?? failWithoutSecret
    this.hasSecret = options.hash !== undefined
    this.#permute = options.permute
    this.replacement = options.replacement ?? Buffer.alloc(0)
    this.onValue = options.onValue ?? (() => {})
    this.onUnhashable = options.onUnhashable ?? (() => {})
    this.#onHashed = options.onHashed
    this.#onUnknownType = options.onUnknownType
  }

  /** These two are about the value that the trail leads to. */
  reportHash(kind: HashKind): void {
    this.#onHashed?.(trail.toPath(), kind)
  }

  reportUnknownType(name: string): void {
    this.#onUnknownType?.(trail.toPath(), name)
  }

  /** The digest of a number. `is32Bit` describes its declared type. */
  hashNumber(text: string, is32Bit: boolean): string {
    return is32Bit && this.#permute !== undefined ? this.#permute(Number(text)) : this.hash(text)
  }

  /** For a value that no path names, in a container with the treatment `outer`. */
  inherit(outer: Treatment): Treatment {
    return outer === "select" ? this.unlisted : outer
  }

  /** A longer path overrides a shorter one. Of two equal paths, the later one decides. Counts the paths that match. */
  choose(outer: Treatment, { ending, inner }: PathStep, form: ValueForm): Treatment {
    let listed: Treatment | null = null
    for (const path of ending) {
      if (form === "object" && !path.matchesObjects) continue
      listed = path.treatment
      this.observer.match(path.index)
    }
    if (inner !== null && form === "empty") { for (const { index } of inner.passing) this.observer.excuse(index) }
    if (outer === "omit") return outer
    if (listed !== null) return listed
    if (outer !== "select" || inner === null || form === "plain") return this.inherit(outer)
    return form === "empty" ? "copy" : "select"
  }
}

/** What becomes of a map's key. One that a path names is no secret. Otherwise it is data, like the entry's value. */
export const chooseForKey = (step: PathStep | null, ofValue: Treatment): Treatment => step === null ? ofValue : "copy"
