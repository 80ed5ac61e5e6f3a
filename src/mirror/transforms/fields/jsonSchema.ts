/**
 * Keeps a masked JSON document valid under its JSON Schema. A mask replaces a value with a hash or with a *blank*, a placeholder. The
 * usual blank of a number is 0, but under `{ "minimum": 18 }` it must be 18. `parseJsonSchema` returns the root `JsonType`, which
 * jsonReader.ts follows through the document to get each replacement.
 *
 * A document is masked in up to two attempts:
 * 1. `SchemaType` does not know which branch of a `oneOf`, `anyOf` or `if` a value has taken, so it uses what any of them declares.
 *    That is exact for most schemas. Where it may not be, it sets `needsValidation`, and `ensureFit` validates the copy.
 * 2. If the copy is invalid, the original is masked again with `narrowType`, which uses only the branches that apply to it.
 */
import { isObject, parseJson } from "../../../util/json.ts"
import { isInt32 } from "./connectSchema.ts"
import { JSON_BYTES } from "./jsonScanner.ts"
import type { FittedHash, JsonType, SecondAttempt, UnknownType } from "./jsonType.ts"
import { JsonValidator, type Violation } from "./jsonValidator.ts"
import { findNamedType, isTypeName, type NamedType } from "./namedTypes.ts"
import { type BlankKind, type Choice, PlainValues, toConnectSchema } from "./plainValues.ts"
import type { SchemaText } from "./schemaText.ts"
import {
  type Branch,
  type Documents,
  expandSchemas,
  findElementSchema,
  getOwn,
  hasAnyKeyword,
  type Keywords,
  listDependencies,
  listKeyword,
  listNumbers,
  type Subschema,
  toList
} from "./subschemas.ts"
import { UnreadableDocument, UnusableSchema } from "./unreadable.ts"

const { FALSE, OPEN_ARRAY, QUOTE, TRUE } = JSON_BYTES

/** With these, whether one member or element fits depends on the others. */
const CONDITIONS = ["if", "not", "const", "enum"]
const OBJECT_CONDITIONS = [
  ...CONDITIONS,
  "dependencies",
  "dependentRequired",
  "dependentSchemas",
  "minProperties",
  "patternProperties",
  "propertyNames"
]
const ARRAY_CONDITIONS = [...CONDITIONS, "contains"]
/** With these, the usual blank or hash of a string, number or boolean may be invalid. */
const PLAIN_LIMITS = [
  ...CONDITIONS,
  "exclusiveMaximum",
  "exclusiveMinimum",
  "maximum",
  "maxLength",
  "minimum",
  "minLength",
  "multipleOf",
  "pattern"
]
/** Under `uniqueItems`, the elements of an array need different blanks. At most this many are used. */
const MAX_VARIANTS = 100

/** What a value's type depends on, apart from its own schemas. */
interface TypeContext {
  /** False if an enclosing object or array has conditions or alternatives, so that some of the value's schemas may not apply. */
  readonly isExact: boolean
  /** Set for a field of a named struct, such as the `wkb` of Debezium's Geometry. */
  readonly asMember?: NamedType | undefined
  /** In the second attempt: the value's type in the first. Its blank and its hash are tried first. */
  readonly preferred?: SchemaType | null
  /** In the second attempt: how many valid blanks to skip, so that the elements of an array differ. */
  readonly variant?: number
}

/** Creates and caches the types of one schema and its references, so that a recursive schema has a finite number of them. */
class JsonTypes {
  readonly documents: Documents
  readonly validator: JsonValidator
  /** Set while a document is masked, if its copy may not fit. */
  needsValidation = false
  readonly #ids = new Map<unknown, number>()
  readonly #types = new Map<string, SchemaType>()

  constructor(documents: Documents) {
    this.documents = documents
    this.validator = new JsonValidator(documents)
  }

  /** Null if none of the schemas says anything. */
  find(schemas: ReadonlyArray<Subschema>, context: TypeContext): SchemaType | null {
    const roots = [
      ...new Map(schemas.filter(({ keywords }) => isObject(keywords)).map((one) => [one.keywords, one])).values()
    ]
    if (roots.length === 0) return null
    const { asMember, isExact, preferred, variant } = context
    const parts = [asMember, isExact, preferred, variant, ...roots.map(({ keywords }) => keywords)]
    const key = String(parts.map((part) => this.#ids.getOrInsert(part, this.#ids.size)))
    return this.#types.getOrInsertComputed(key, () => new SchemaType(roots, context, this))
  }

  /** True if a value of one of these types may take one of several branches. */
  hasAlternatives(branches: ReadonlyArray<Branch>, ...types: ReadonlyArray<string>): boolean {
    const admits = (schema: Subschema): boolean => {
      const declared = listKeyword(expandSchemas(this.documents, [schema]), "type").flat()
      return declared.length === 0 || types.some((type) => declared.includes(type))
    }
    return branches.some(({ document, keywords: { anyOf, oneOf } }) =>
      [anyOf, oneOf].some((options) => toList(options).filter((keywords) => admits({ document, keywords })).length > 1)
    )
  }
}

/** The subschemas that `list` picks from each branch, such as those of one property. */
const selectInner = (branches: ReadonlyArray<Branch>, list: (keywords: Keywords) => ReadonlyArray<unknown>) =>
  branches.flatMap(({ document, keywords }) => list(keywords).map((inner) => ({ document, keywords: inner })))

const describeViolation = ({ keyword, path }: Violation): string => {
  const where = path.length === 0 ? "" : ` at ${path.join(".")}`
  return `has no masked form that fits its JSON Schema${where}, because of the keyword ${keyword}. ` +
    "Blank that field by removing its path from the mask, or keep it together with the fields on which its schema depends"
}

/** The type of a value. Its `roots` are the schemas given for it, and its `branches` add all that they refer to or combine. */
class SchemaType implements JsonType {
  readonly minItems: number
  readonly is32Bit: boolean
  readonly unknown: UnknownType | null = null
  /** The fields of a named struct. */
  readonly namedMembers: NamedType["members"]
  readonly #roots: ReadonlyArray<Subschema>
  readonly #branches: ReadonlyArray<Branch>
  readonly #types: JsonTypes
  readonly #isExact: boolean
  readonly #isConditionalObject: boolean
  readonly #isConditionalArray: boolean
  readonly #hasUniqueItems: boolean
  readonly #declared: ReadonlySet<unknown>
  readonly #tupleLength: number
  /** By name or index. The key null has the type of all that are not declared. */
  readonly #members = new Map<string | null, SchemaType | null>()
  readonly #elements = new Map<number, SchemaType | null>()
  readonly #plain: PlainValues
  /** By a value's first byte. */
  readonly #blanks: Array<Choice<Buffer> | undefined> = []
  /** The blank of a Connect or Debezium type that namedTypes.ts lacks: null or else the default, if the schema allows it. */
  readonly #fallback: unknown

  constructor(roots: ReadonlyArray<Subschema>, context: TypeContext, types: JsonTypes) {
    const branches = expandSchemas(types.documents, roots)
    const list = (keyword: string) => listKeyword(branches, keyword)
    this.#roots = roots
    this.#branches = branches
    this.#types = types
    this.#isExact = context.isExact
    this.#isConditionalObject = hasAnyKeyword(branches, OBJECT_CONDITIONS) || types.hasAlternatives(branches, "object")
    this.#isConditionalArray = hasAnyKeyword(branches, ARRAY_CONDITIONS) || types.hasAlternatives(branches, "array")
    this.#hasUniqueItems = list("uniqueItems").includes(true)
    const names = list("properties").filter(isObject).flatMap((properties) => Object.keys(properties))
    this.#declared = new Set([...names, ...list("required").flatMap(toList)])
    this.#tupleLength = Math.max(0, ...[...list("prefixItems"), ...list("items")].map((one) => toList(one).length))
    this.minItems = Math.max(Math.min(1, list("contains").length), ...listNumbers(branches, "minItems"))
    const declared = toConnectSchema(branches)
    this.is32Bit = isInt32(declared)
    const named = findNamedType(declared["name"])
    this.namedMembers = named?.members

    const isLimited = hasAnyKeyword(branches, PLAIN_LIMITS) ||
      this.#isConditionalArray && list("type").includes("array") ||
      types.hasAlternatives(branches, "string") || types.hasAlternatives(branches, "number", "integer")
    const accepts = (value: unknown): boolean => roots.every((root) => types.validator.accepts(root, value))
    this.#plain = new PlainValues({
      branches,
      // If only some of the schemas apply, testing against all could reject a valid value. Validating the copy decides instead.
      accepts: context.isExact && (isLimited || context.preferred !== undefined) ? accepts : null,
      asMember: context.asMember,
      preferred: context.preferred ? context.preferred.#plain : null,
      variant: context.variant ?? 0
    })
    if (named === null && isTypeName(declared["name"])) {
      this.#fallback = [null, ...list("default")].find(accepts)
      this.unknown = { name: declared["name"], hasBlank: this.#fallback !== undefined }
    }
  }

  get isUsuallyBlank(): boolean {
    return this.#plain.isUsuallyBlank
  }

  findMember(name: string): SchemaType | null {
    if (this.#isConditionalObject) this.#types.needsValidation = true
    const key = this.#declared.has(name) ? name : null
    const known = this.#members.get(key)
    if (known !== undefined) return known
    const isExact = this.#isExact && !this.#isConditionalObject
    const schemas = selectInner(this.#branches, ({ additionalProperties, properties }) => [
      key === null ? additionalProperties : getOwn(properties, key) ?? (isExact ? additionalProperties : undefined)
    ])
    const asMember = key === null ? undefined : this.namedMembers?.get(key)
    return this.#members.getOrInsert(key, this.#types.find(schemas, { isExact, asMember }))
  }

  findElement(index: number): SchemaType | null {
    if (this.#isConditionalArray || (this.#hasUniqueItems && index > 0)) this.#types.needsValidation = true
    const key = Math.min(index, this.#tupleLength)
    const known = this.#elements.get(key)
    if (known !== undefined) return known
    const schemas = selectInner(this.#branches, (keywords) => [findElementSchema(keywords, key)])
    const isExact = this.#isExact && !this.#isConditionalArray
    return this.#elements.getOrInsert(key, this.#types.find(schemas, { isExact }))
  }

  declares(name: string): boolean {
    return this.#declared.has(name)
  }

  findBlank(first: number): Buffer {
    const { fits, value } = this.#blanks[first] ??= this.#chooseBlank(first)
    if (!fits) this.#types.needsValidation = true
    return value
  }

  hashNumber(digest: string): FittedHash | null {
    const choice = this.#plain.chooseHash("number", digest)
    return choice && this.#take(choice)
  }

  hashString(digest: string): FittedHash | null {
    const choice = this.#plain.chooseHash("string", digest)
    return choice && this.#take(choice)
  }

  /** Called on the root type after the first attempt. Returns its `copy`, or makes the second attempt. */
  ensureFit(original: Buffer, copy: Buffer, start: number, again: SecondAttempt): Buffer {
    const types = this.#types
    if (!types.needsValidation) return copy
    types.needsValidation = false
    if (copy === original) return copy
    const parse = (bytes: Buffer): unknown => parseJson(bytes.toString("utf8", start))
    const root = this.#roots[0] as Subschema
    const masked = parse(copy)
    if (types.validator.accepts(root, masked)) return copy
    const value = parse(original)
    // The original is invalid too. So its consumers do not validate, and will accept the copy.
    if (!types.validator.accepts(root, value)) return copy
    const second = again.mask(
      narrowType({ again, types }, [root], { isExact: true, preferred: this, variant: 0 }, value, masked)
    )
    types.needsValidation = false
    const violation = types.validator.explain(root, parse(second))
    if (violation !== null) throw new UnreadableDocument(describeViolation(violation))
    return second
  }

  #take<A>({ fits, value }: Choice<A>): A {
    if (!fits) this.#types.needsValidation = true
    return value
  }

  #chooseBlank(first: number): Choice<Buffer> {
    const isBoolean = first === TRUE || first === FALSE
    const kind: BlankKind = first === QUOTE
      ? "string"
      : first === OPEN_ARRAY
      ? "array"
      : isBoolean
      ? "boolean"
      : "number"
    const { fits, value } = this.#fallback === undefined
      ? this.#plain.chooseBlank(kind)
      : { fits: true, value: this.#fallback }
    return { fits, value: Buffer.from(JSON.stringify(value)) }
  }
}

/**
 * The second attempt's type of one value, with only the branches that its `original` has taken. An `if` is evaluated on `masked`, the
 * value from the first attempt, because it may test a masked field, and the choice of `then` or `else` would reveal that field.
 */
const narrowType = (
  attempt: { readonly again: SecondAttempt; readonly types: JsonTypes },
  schemas: ReadonlyArray<Subschema>,
  context: Required<Omit<TypeContext, "asMember">> & TypeContext,
  original: unknown,
  masked: unknown
): JsonType | null => {
  const { again, types } = attempt
  const whole = types.find(schemas, context)
  const { preferred, variant } = context
  if (whole === null || !isObject(original)) return whole ?? preferred
  const { documents, validator } = types
  const branches = expandSchemas(documents, schemas, ({ document, keywords }) => {
    const accepts = (value: unknown) => (option: unknown) => validator.accepts({ document, keywords: option }, value)
    const outcome = accepts(masked ?? original)(keywords["if"]) ? "then" : "else"
    return [
      toList(keywords["anyOf"]).find(accepts(original)),
      toList(keywords["oneOf"]).find(accepts(original)),
      keywords["if"] === undefined ? undefined : keywords[outcome],
      ...listDependencies(keywords, (name) => Object.hasOwn(original, name)).filter((one) => !Array.isArray(one))
    ]
  })
  const narrowInner = (name: string, inner: ReadonlyArray<Subschema>, changes: Partial<typeof context>) =>
    narrowType(
      attempt,
      inner,
      { ...context, asMember: undefined, ...changes },
      getOwn(original, name),
      getOwn(masked, name) ?? getOwn(masked, again.hashName(name))
    )
  const required = branches.flatMap(({ keywords }) => [
    ...toList(keywords["required"]),
    ...listDependencies(keywords, () => true).flatMap(toList)
  ])
  const hasUniqueItems = listKeyword(branches, "uniqueItems").includes(true)
  const contained = selectInner(branches, ({ contains }) => contains === undefined ? [] : [contains])
  return {
    minItems: Math.max(Math.min(1, contained.length), ...listNumbers(branches, "minItems")),
    is32Bit: whole.is32Bit,
    isUsuallyBlank: false,
    unknown: whole.unknown,
    declares: (name) => whole.declares(name) || required.includes(name),
    findMember: (name) =>
      narrowInner(name, selectInner(branches, (keywords) => validator.listMemberSchemas(keywords, name)), {
        asMember: whole.namedMembers?.get(name),
        preferred: preferred?.findMember(name) ?? null
      }),
    findElement: (index) => {
      const inner = selectInner(branches, (keywords) => [findElementSchema(keywords, index)])
      return narrowInner(String(index), index === 0 ? [...inner, ...contained] : inner, {
        preferred: preferred?.findElement(index) ?? null,
        variant: hasUniqueItems ? (variant + index) % MAX_VARIANTS : variant
      })
    },
    findBlank: (first) => whole.findBlank(first),
    hashNumber: (digest) => whole.hashNumber(digest),
    hashString: (digest) => whole.hashString(digest)
  }
}

/** Throws UnusableSchema. */
export const parseJsonSchema = ({ references, schema }: SchemaText): JsonType | null => {
  const document = parseJson(schema)
  if (document === undefined) throw new UnusableSchema("is not valid JSON")
  const documents = new Map(references.map(({ name, schema }) => [name, parseJson(schema)]))
  return new JsonTypes(documents).find([{ document, keywords: document }], { isExact: true })
}
