/**
 * Determines whether a value fits a part of a JSON Schema, in any draft from 4 on. A library would compile a registry's schema to code,
 * and could not be asked about one branch. It ignores `format`, as validators do by default, and `unevaluated*`.
 */
import { isDeepStrictEqual } from "node:util"
import { boundedRegex, type NameMatcher, PatternTimeout } from "../../../util/boundedRegex.ts"
import { isObject } from "../../../util/json.ts"
import {
  type Branch,
  type Documents,
  findElementSchema,
  getOwn,
  type Keywords,
  listDependencies,
  resolveReference,
  type Subschema,
  toList
} from "./subschemas.ts"
import { ANY_NAME } from "./trail.ts"
import { UnreadableDocument } from "./unreadable.ts"

/** Where a value does not fit. The path has no name that is data. */
export interface Violation {
  readonly path: ReadonlyArray<string>
  readonly keyword: string
  /** If the value fits none of these alternatives. */
  readonly options?: { readonly schemas: ReadonlyArray<Subschema>; readonly value: unknown }
}

/** Of schemas that apply in each other. The validator recurses, and this stays far below the stack's size. */
const MAX_DEPTH = 500

const violate = (keyword: string): Violation => ({ path: [], keyword })

/** These keywords tell branches apart. */
const isOfOtherBranch = ({ keyword }: Violation): boolean => ["const", "enum", "required", "type"].includes(keyword)

const hasType = (value: unknown, type: unknown): boolean => {
  if (value === null) return type === "null"
  if (Array.isArray(value)) return type === "array"
  return type === typeof value || (type === "integer" && Number.isInteger(value))
}

const isBelow = (size: number, limit: unknown): boolean => typeof limit === "number" && size < limit
const isAbove = (size: number, limit: unknown): boolean => typeof limit === "number" && size > limit

const checkSize = (size: number, keywords: Keywords, min: string, max: string): Violation | null =>
  isBelow(size, keywords[min]) ? violate(min) : isAbove(size, keywords[max]) ? violate(max) : null

const checkNumber = (keywords: Keywords, value: number): Violation | null => {
  const { exclusiveMaximum, exclusiveMinimum, maximum, minimum, multipleOf } = keywords
  // In draft 4, these two are booleans about the other two.
  const lower = exclusiveMinimum === true ? minimum : exclusiveMinimum
  const upper = exclusiveMaximum === true ? maximum : exclusiveMaximum
  if (typeof lower === "number" && value <= lower) return violate("exclusiveMinimum")
  if (typeof upper === "number" && value >= upper) return violate("exclusiveMaximum")
  if (typeof multipleOf === "number" && !Number.isInteger(value / multipleOf)) return violate("multipleOf")
  return checkSize(value, keywords, "minimum", "maximum")
}

const isEqual = (a: unknown, b: unknown): boolean => a === b || (isObject(a) && isDeepStrictEqual(a, b))

const sortMembers = (_name: string, value: unknown): unknown =>
  isObject(value) && !Array.isArray(value)
    ? Object.fromEntries(Object.entries(value).toSorted(([a], [b]) => a < b ? -1 : 1))
    : value

const hasDuplicates = (items: ReadonlyArray<unknown>): boolean =>
  new Set(items.map((item) => JSON.stringify(item, sortMembers))).size < items.length

/** A pattern may match anywhere in the text. Null for one that JavaScript cannot read. */
const compilePattern = (pattern: string): NameMatcher | null => {
  const isAnchored = /^\^[^|]*[^\\|]\$$/.test(pattern)
  for (const flags of ["u", ""] as const) {
    try {
      return boundedRegex(isAnchored ? pattern : `[\\s\\S]*(?:${pattern})[\\s\\S]*`, flags)
    } catch (error) {
      if (!(error instanceof SyntaxError)) throw error
    }
  }
  return null
}

export class JsonValidator {
  readonly #documents: Documents
  readonly #patterns = new Map<string, NameMatcher | null>()
  readonly #references = new Map<Keywords, Subschema>()
  /** By container. Without it, alternatives in a recursive schema would take exponential time. */
  readonly #accepted = new WeakMap<object, Map<unknown, boolean>>()

  constructor(documents: Documents) {
    this.#documents = documents
  }

  accepts(schema: Subschema, value: unknown, depth = 0): boolean {
    const check = (): boolean => this.findViolation(schema, value, depth) === null
    if (!isObject(value)) return check()
    return this.#accepted.getOrInsertComputed(value, () => new Map()).getOrInsertComputed(schema.keywords, check)
  }

  /** Null if the value fits. Among alternatives, it follows the one that the value was most likely meant for. */
  explain(schema: Subschema, value: unknown): Violation | null {
    let violation = this.findViolation(schema, value)
    while (violation?.options !== undefined) {
      const { options, path } = violation
      const [inner] = options.schemas.flatMap((option) => this.findViolation(option, options.value) ?? [])
        .toSorted((a, b) => Number(isOfOtherBranch(a)) - Number(isOfOtherBranch(b)) || b.path.length - a.path.length)
      if (inner === undefined) break
      violation = { ...inner, path: [...path, ...inner.path] }
    }
    return violation
  }

  /** Throws UnreadableDocument if that cannot be determined. */
  findViolation({ document, keywords }: Subschema, value: unknown, depth = 0): Violation | null {
    if (!isObject(keywords)) return keywords === false ? violate("false") : null
    if (depth > MAX_DEPTH) throw new UnreadableDocument("is nested too deeply to be checked against its JSON Schema")
    const branch = { document, keywords }
    return this.#checkOwn(branch, value, depth + 1) ?? this.#checkParts(branch, value, depth + 1)
  }

  /** The schemas that a branch has for an object's member. */
  listMemberSchemas(keywords: Keywords, name: string): ReadonlyArray<unknown> {
    const { additionalProperties, patternProperties, properties } = keywords
    const byPattern = Object.entries(isObject(patternProperties) ? patternProperties : {})
      .filter(([pattern]) => this.#matches(pattern, name)).map(([, schema]) => schema)
    const declared = getOwn(properties, name)
    if (declared !== undefined) return [declared, ...byPattern]
    return byPattern.length > 0 ? byPattern : [additionalProperties]
  }

  #matches(pattern: string, text: string): boolean {
    try {
      return this.#patterns.getOrInsertComputed(pattern, compilePattern)?.test(text) ?? true
    } catch (error) {
      // Its message quotes the text.
      if (!(error instanceof PatternTimeout)) throw error
      throw new UnreadableDocument(`takes too long to match the pattern ${pattern} of its JSON Schema`)
    }
  }

  #checkOwn(branch: Branch, value: unknown, depth: number): Violation | null {
    const { keywords } = branch
    const { const: constant, enum: constants, pattern, type } = keywords
    if (type !== undefined && !hasType(value, type) && !toList(type).some((one) => hasType(value, one))) {
      return violate("type")
    }
    if (constant !== undefined && !isEqual(value, constant)) return violate("const")
    if (Array.isArray(constants) && !constants.some((one) => isEqual(value, one))) return violate("enum")
    if (typeof value === "number") return checkNumber(keywords, value)
    if (typeof value === "string") {
      if (typeof pattern === "string" && !this.#matches(pattern, value)) return violate("pattern")
      const hasLimit = "minLength" in keywords || "maxLength" in keywords
      return hasLimit ? checkSize(Array.from(value).length, keywords, "minLength", "maxLength") : null
    }
    if (Array.isArray(value)) return this.#checkArray(branch, value, depth)
    return isObject(value) ? this.#checkObject(branch, value, depth) : null
  }

  #checkArray({ document, keywords }: Branch, items: ReadonlyArray<unknown>, depth: number): Violation | null {
    for (const [index, item] of items.entries()) {
      const violation = this.findViolation({ document, keywords: findElementSchema(keywords, index) }, item, depth)
      if (violation !== null) return violation
    }
    const { contains, maxContains, minContains = 1, uniqueItems } = keywords
    if (uniqueItems === true && hasDuplicates(items)) return violate("uniqueItems")
    if (contains !== undefined) {
      const count = items.filter((item) => this.accepts({ document, keywords: contains }, item, depth)).length
      if (isBelow(count, minContains) || isAbove(count, maxContains)) return violate("contains")
    }
    return checkSize(items.length, keywords, "minItems", "maxItems")
  }

  #checkObject({ document, keywords }: Branch, object: Keywords, depth: number): Violation | null {
    const isPresent = (name: unknown): boolean => Object.hasOwn(object, String(name))
    if (!toList(keywords["required"]).every(isPresent)) return violate("required")
    for (const [name, value] of Object.entries(object)) {
      if (!this.accepts({ document, keywords: keywords["propertyNames"] }, name, depth)) return violate("propertyNames")
      for (const schema of this.listMemberSchemas(keywords, name)) {
        if (schema === false) return violate("additionalProperties")
        const violation = this.findViolation({ document, keywords: schema }, value, depth)
        if (violation === null) continue
        const isDeclared = getOwn(keywords["properties"], name) !== undefined
        return { ...violation, path: [isDeclared ? name : ANY_NAME, ...violation.path] }
      }
    }
    const isMet = (one: unknown): boolean =>
      Array.isArray(one) ? one.every(isPresent) : this.accepts({ document, keywords: one }, object, depth)
    if (!listDependencies(keywords, isPresent).every(isMet)) return violate("dependencies")
    return checkSize(Object.keys(object).length, keywords, "minProperties", "maxProperties")
  }

  #checkParts({ document, keywords }: Branch, value: unknown, depth: number): Violation | null {
    const { $ref, allOf, anyOf, not, oneOf } = keywords
    const accepts = (part: unknown): boolean => this.accepts({ document, keywords: part }, value, depth)
    const check = (part: unknown) => this.findViolation({ document, keywords: part }, value, depth)
    const reject = (keyword: string): Violation => {
      const schemas = toList(keywords[keyword]).map((option) => ({ document, keywords: option }))
      return { path: [], keyword, options: { schemas, value } }
    }

    if (typeof $ref === "string") {
      const target = this.#references.getOrInsertComputed(
        keywords,
        () => resolveReference(this.#documents, $ref, document)
      )
      const violation = this.findViolation(target, value, depth)
      if (violation !== null) return violation
    }
    const consequence = keywords["if"] === undefined ? [] : [keywords[accepts(keywords["if"]) ? "then" : "else"]]
    for (const part of [...toList(allOf), ...consequence]) {
      const violation = check(part)
      if (violation !== null) return violation
    }
    if (not !== undefined && accepts(not)) return violate("not")
    if (Array.isArray(anyOf) && !anyOf.some(accepts)) return reject("anyOf")
    const count = Array.isArray(oneOf) ? oneOf.filter(accepts).length : 1
    if (count === 1) return null
    return count === 0 ? reject("oneOf") : violate("oneOf")
  }
}
