/**
 * Chooses the blank and the hash of a plain value under a JSON Schema: the first of some candidates that fits. Copies are joined with
 * earlier ones, so a new candidate goes after the others.
 */
import { type ConnectSchema, findNumberKind, fitNumber } from "./connectSchema.ts"
import { type HashKind, toHashNumber, toKind, toUuid } from "./hashes.ts"
import type { FittedHash } from "./jsonType.ts"
import { findNamedType, type NamedType, STRING_FORMATS } from "./namedTypes.ts"
import { makePatternSample } from "./patternSample.ts"
import { type Branch, listKeyword, listNumbers, toList } from "./subschemas.ts"

type Branches = ReadonlyArray<Branch>

export type BlankKind = "string" | "number" | "boolean" | "array"

const USUAL_BLANK_LENGTH = 4
const MAX_BLANK_LENGTH = 10_000
/** A shorter hash would have fewer bits than that of a number. */
const MIN_HASH_LENGTH = 13
/** Dividing by a fraction is not exact, so validators reject some of its multiples. */
const MULTIPLES_TRIED = 8

/** Confluent's JsonSchemaConverter writes Connect's types into these keywords. */
export const toConnectSchema = (branches: Branches): NonNullable<ConnectSchema> => {
  const [type, name, parameters] = ["connect.type", "title", "connect.parameters"].map((one) =>
    listKeyword(branches, one)[0]
  )
  return { type, name, parameters }
}

/** The integers that the bounds allow, or the factors of the multiples of `step` that they allow. */
const findRange = (branches: Branches, step = 1): { readonly min: number; readonly max: number } => {
  const list = (keyword: string) => listNumbers(branches, keyword).map((bound) => bound / step)
  return {
    min: Math.max(...list("exclusiveMinimum").map((bound) => Math.floor(bound) + 1), ...list("minimum").map(Math.ceil)),
    max: Math.min(...list("exclusiveMaximum").map((bound) => Math.ceil(bound) - 1), ...list("maximum").map(Math.floor))
  }
}

const findLowest = ({ max, min }: ReturnType<typeof findRange>): number => Math.max(min, Math.min(0, max))

const findStep = (branches: Branches): number => listNumbers(branches, "multipleOf").reduce((a, b) => a * b, 1)

function* listBlankNumbers(branches: Branches, count: number): Generator<number> {
  const range = findRange(branches)
  const lower = Math.max(...listNumbers(branches, "minimum"), ...listNumbers(branches, "exclusiveMinimum"))
  const upper = Math.min(...listNumbers(branches, "maximum"), ...listNumbers(branches, "exclusiveMaximum"))
  if (range.min <= range.max) yield findLowest(range)
  else yield (lower + upper) / 2
  const step = findStep(branches)
  const lowest = findLowest(findRange(branches, step))
  for (let n = 0; n < count + MULTIPLES_TRIED; n++) yield* [(lowest + n) * step, (lowest - n) * step]
  for (let n = 0; n < count; n++) yield lower + (upper - lower) / (n + 2)
}

function* listBlankStrings(branches: Branches, count: number): Generator<string> {
  const longest = Math.min(USUAL_BLANK_LENGTH, ...listNumbers(branches, "maxLength"))
  const length = Math.min(Math.max(0, longest, ...listNumbers(branches, "minLength")), MAX_BLANK_LENGTH)
  const ofFormat = STRING_FORMATS.get(listKeyword(branches, "format")[0])?.blank
  if (typeof ofFormat === "string") yield ofFormat
  yield "A".repeat(length)
  const patterns = listKeyword(branches, "pattern").map(String)
  for (let variant = 0; variant < count; variant++) {
    for (const pattern of patterns) {
      for (const extra of [0, 1, 2, 3, 4, 8, 16, length - 1, length]) {
        yield makePatternSample(pattern, Math.max(0, extra), variant)
      }
    }
    yield variant.toString(36).padStart(length, "A")
  }
}

/** A schema may allow none of the candidates. */
export interface Choice<A> {
  readonly value: A
  readonly fits: boolean
}

export interface PlainOptions {
  readonly branches: Branches
  /** Null if any value of the right kind fits. */
  readonly accepts: ((value: unknown) => boolean) | null
  /** What the struct that has this value says about it. */
  readonly asMember: NamedType | undefined
  /** Its candidates come first. */
  readonly preferred: PlainValues | null
  /** The number of fitting blanks to pass over, so that the elements of an array differ. */
  readonly variant: number
}

export class PlainValues {
  readonly #options: PlainOptions
  readonly #declared: NonNullable<ConnectSchema>
  readonly #named: NamedType | null
  /** What `enum` and `const` allow. */
  readonly #constants: ReadonlyArray<unknown>
  /** All branches together, and then each alone, because they may be alternatives. */
  readonly #groups: ReadonlyArray<Branches>
  readonly #range: ReturnType<typeof findRange>

  constructor(options: PlainOptions) {
    const { asMember, branches } = options
    this.#options = options
    this.#declared = toConnectSchema(branches)
    this.#named = asMember ?? findNamedType(this.#declared["name"], this.#declared["parameters"])
    this.#constants = [...listKeyword(branches, "const"), ...listKeyword(branches, "enum").flatMap(toList)]
    this.#groups = branches.length === 1 ? [branches] : [branches, ...branches.map((branch) => [branch])]
    this.#range = findRange(branches)
  }

  get isUsuallyBlank(): boolean {
    return this.#named?.isUsuallyBlank === true
  }

  chooseBlank(kind: BlankKind): Choice<unknown> {
    const { accepts, variant } = this.#options
    const fitting = new Set<unknown>()
    for (const value of this.#listBlanks(kind, variant + 1)) {
      if (!Number.isNaN(value) && (accepts?.(value) ?? true)) fitting.add(value)
      if (fitting.size > variant) return { value, fits: true }
    }
    const [value = this.#listBlanks(kind, 1).next().value] = fitting
    return { value, fits: fitting.size > 0 }
  }

  /** Null if the value has no hash. */
  chooseHash(kind: "string" | "number", digest: string): Choice<FittedHash> | null {
    const { accepts, preferred } = this.#options
    const chosen = preferred?.chooseHash(kind, digest)
    const fits = ({ json }: FittedHash): boolean => accepts?.(JSON.parse(json)) ?? true
    if (chosen && fits(chosen.value)) return { value: chosen.value, fits: true }
    if (this.#named?.hash === null || this.#constants.some((value) => typeof value === kind)) return null
    const usual = kind === "string" ? this.#hashString(digest) : this.#hashNumber(digest)
    if (usual === null) return null
    if (fits(usual)) return { value: usual, fits: true }
    const value = (kind === "string" ? this.#listOtherStrings(digest) : this.#listOtherNumbers(digest)).find(fits)
    return { value: value ?? usual, fits: value !== undefined }
  }

  *#listBlanks(kind: BlankKind, count: number): Generator<unknown, void> {
    const { branches, preferred } = this.#options
    if (preferred !== null) yield preferred.chooseBlank(kind).value
    const named = this.#named?.blank
    const ofName = Buffer.isBuffer(named) ? named.toString("base64") : named
    yield* [...this.#constants, ofName].filter((value) => typeof value === kind)
    if (kind === "array") yield []
    else if (kind === "boolean") yield* [false, true]
    else {
      for (const group of this.#groups) yield* (kind === "string" ? listBlankStrings : listBlankNumbers)(group, count)
    }
    // A value of another kind fits only if the schema says so.
    if (this.#options.accepts === null) return
    const offered = [...listKeyword(branches, "default"), ...listKeyword(branches, "examples").flatMap(toList)]
    yield* offered.filter((value) => typeof value === kind)
    yield null
  }

  #hashString(digest: string): FittedHash {
    const hash = this.#named?.hash
    return hash
      ? { kind: hash.kind, json: JSON.stringify(hash.write(digest)) }
      : { kind: "string", json: `"${digest}"` }
  }

  #hashNumber(digest: string): FittedHash | null {
    const hash = toHashNumber(digest)
    const { max, min } = this.#range
    if (min > max) return null
    if (min === -Infinity && max === Infinity) {
      return { kind: findNumberKind(this.#declared), json: fitNumber(hash, this.#declared) }
    }
    const lowest = findLowest(this.#range)
    const isUnchanged = lowest === 0 && max >= 2 ** 52
    const name = `integer from ${lowest}${max === Infinity ? "" : ` to ${max}`}`
    const unbounded = findNumberKind(this.#declared) === "32-bit" ? "unsigned 32-bit" : "64-bit"
    const kind = isUnchanged ? unbounded : toKind(name, max - lowest + 1)
    return { kind, json: String(lowest + hash % (max - lowest + 1)) }
  }

  #listOtherStrings(digest: string): ReadonlyArray<FittedHash> {
    const { branches } = this.#options
    const toHash = (kind: HashKind, text: string): FittedHash => ({ kind, json: `"${text}"` })
    if (this.#named?.hash) return []
    const uuid = toUuid(digest)
    // Some patterns ask for the version and the variant of a random UUID.
    const random = toHash("uuid of version 4", `${uuid.slice(0, 14)}4${uuid.slice(15, 19)}8${uuid.slice(20)}`)
    const ofFormat = STRING_FORMATS.get(listKeyword(branches, "format")[0])?.hash
    if (ofFormat) return [toHash(ofFormat.kind, ofFormat.write(digest)), ...ofFormat.kind === "uuid" ? [random] : []]
    const lengths = [...listNumbers(branches, "maxLength"), ...listNumbers(branches, "minLength"), 32]
      .filter((length) => length >= MIN_HASH_LENGTH && length <= MAX_BLANK_LENGTH)
    return [
      toHash("uuid", uuid),
      random,
      ...lengths.map((length) => toHash(`string of ${length} characters`, "".padEnd(length, digest))),
      toHash("digits", String(toHashNumber(digest)))
    ]
  }

  #listOtherNumbers(digest: string): ReadonlyArray<FittedHash> {
    return this.#groups.flatMap((group) => {
      const step = findStep(group)
      const range = findRange(group, step)
      const lowest = findLowest(range)
      const count = Math.min(range.max - lowest + 1, Math.floor(2 ** 52 / Math.max(1, step)))
      const kind = toKind(`one of ${count} multiples of ${step} from ${lowest * step}`, count)
      const toHash = (n: number) => ({ kind, json: String((lowest + (toHashNumber(digest) + n) % count) * step) })
      return count > 0 && Number.isFinite(lowest) ? Array.from({ length: MULTIPLES_TRIED }, (_, n) => toHash(n)) : []
    })
  }
}
