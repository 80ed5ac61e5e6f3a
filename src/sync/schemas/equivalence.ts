/** Determines whether two registries hold the same schema. Each registry formats a schema's text in its own way. */
import { Effect } from "effect"
import { isDeepStrictEqual } from "node:util"
import { isObject } from "../../util/json.ts"
import {
  type Registry,
  type RegistryCall,
  type SchemaDefinition,
  type SchemaReference,
  orIfRejected
} from "./registry.ts"

const sortKeys = (_: string, value: unknown): unknown =>
  isObject(value) && !Array.isArray(value)
    ? Object.fromEntries(Object.entries(value).sort(([a], [b]) => a < b ? -1 : 1))
    : value

const AVRO_PRIMITIVES = new Set(["null", "boolean", "int", "long", "float", "double", "bytes", "string"])
const AVRO_NAMED = new Set<unknown>(["record", "error", "enum", "fixed"])

const qualify = (name: string, namespace: string): string =>
  name.includes(".") || namespace === "" ? name : `${namespace}.${name}`

/** Qualifies names and drops docs. Unlike Avro's canonical form, it keeps defaults and logical types, which readers use. */
const normalizeAvro = (type: unknown, namespace: string): unknown => {
  if (typeof type === "string") return AVRO_PRIMITIVES.has(type) ? type : qualify(type, namespace)
  if (Array.isArray(type)) return type.map((branch) => normalizeAvro(branch, namespace))
  if (!isObject(type)) return type
  const { doc: _, namespace: own, ...rest } = type
  if (AVRO_NAMED.has(rest["type"]) && typeof rest["name"] === "string") {
    const name = qualify(rest["name"], typeof own === "string" ? own : namespace)
    const inner = name.slice(0, Math.max(0, name.lastIndexOf(".")))
    const fields = Array.isArray(rest["fields"])
      ? rest["fields"].map((field: unknown) =>
        isObject(field) ? { ...field, doc: undefined, type: normalizeAvro(field["type"], inner) } : field
      )
      : undefined
    return { ...rest, name, fields }
  }
  const child = rest["type"] === "array" ? "items" : rest["type"] === "map" ? "values" : "type"
  const normalized = normalizeAvro(rest[child], namespace)
  return Object.keys(rest).length === 1 ? normalized : { ...rest, [child]: normalized }
}

const PROTOBUF_TOKEN = /\/\/.*|\/\*[\s\S]*?\*\/|"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'|[\w.]+|\S/g

/** Equal forms mean equivalent schemas. The reverse does not hold. */
export const canonicalForm = ({ schema, schemaType }: Pick<SchemaDefinition, "schema" | "schemaType">): string => {
  if (schemaType === "PROTOBUF") {
    return (schema.match(PROTOBUF_TOKEN) ?? []).filter((token) => !/^\/[/*]/.test(token)).join(" ")
  }
  try {
    const parsed: unknown = JSON.parse(schema)
    return JSON.stringify(schemaType === "AVRO" ? normalizeAvro(parsed, "") : parsed, sortKeys)
  } catch {
    return schema
  }
}

export interface RegistryPair {
  readonly source: Registry
  readonly target: Registry
}

/** Compares a source schema with the target's schema `theirs`. References are compared by content, not by subject. */
export const areEquivalent = (
  registries: RegistryPair,
  ours: SchemaDefinition,
  theirs: SchemaDefinition & { readonly id: number },
  /** Pairs of references that are being compared or were equivalent. */
  visited = new Set<string>()
): RegistryCall<boolean> =>
  Effect.gen(function*() {
    const { source, target } = registries
    if (ours.schemaType !== theirs.schemaType || ours.references.length !== theirs.references.length) return false
    const references: Array<SchemaReference> = []
    for (const reference of ours.references) {
      const other = theirs.references.find(({ name }) => name === reference.name)
      if (other === undefined) return false
      references.push(other)
      const pair = JSON.stringify([reference, other])
      if (visited.has(pair)) continue
      visited.add(pair)
      const left = yield* source.version(reference.subject, reference.version)
      const right = yield* target.version(other.subject, other.version)
      if (left === null || right === null || !(yield* areEquivalent(registries, left, right, visited))) return false
    }
    if (canonicalForm(ours) === canonicalForm(theirs)) return true
    // The target has a parser for the format, so it decides.
    const [subject] = yield* target.subjectsOfId(theirs.id)
    if (subject === undefined) return false
    const found = yield* orIfRejected(target.lookUp(subject, { ...ours, references }), null)
    if (found === null || found.id === theirs.id) return found !== null
    // One schema can have two ids.
    return found.schema === theirs.schema && isDeepStrictEqual(found.references, theirs.references)
  })
