/** The parts of a JSON Schema, and the references between them. */
import { isObject } from "../../../util/json.ts"

export type Keywords = Readonly<Record<string, unknown>>

/** A schema, and the document in which its references are resolved. */
export interface Subschema {
  readonly keywords: unknown
  readonly document: unknown
}

export interface Branch extends Subschema {
  readonly keywords: Keywords
}

/** The schemas that a schema refers to, by their names. */
export type Documents = ReadonlyMap<string, unknown>

export const getOwn = (object: unknown, name: string): unknown =>
  isObject(object) && Object.hasOwn(object, name) ? object[name] : undefined

export const toList = (value: unknown): ReadonlyArray<unknown> => Array.isArray(value) ? value : []

export const listKeyword = (branches: ReadonlyArray<Branch>, keyword: string): ReadonlyArray<unknown> =>
  branches.map(({ keywords }) => keywords[keyword]).filter((value) => value !== undefined)

export const listNumbers = (branches: ReadonlyArray<Branch>, keyword: string): ReadonlyArray<number> =>
  listKeyword(branches, keyword).filter((value) => typeof value === "number")

export const hasAnyKeyword = (branches: ReadonlyArray<Branch>, keywords: ReadonlyArray<string>): boolean =>
  keywords.some((keyword) => listKeyword(branches, keyword).length > 0)

export const resolveReference = (documents: Documents, reference: string, current: unknown): Subschema => {
  const [address = "", pointer = ""] = reference.split("#")
  const isNamed = ([name, document]: readonly [string, unknown]): boolean =>
    getOwn(document, "$id") === address || `/${name}`.endsWith(`/${address}`)
  const document = address === "" || getOwn(current, "$id") === address
    ? current
    : documents.get(address) ?? documents.entries().find(isNamed)?.[1]
  const names = pointer.split("/").slice(1).map((name) => name.replaceAll("~1", "/").replaceAll("~0", "~"))
  return { document, keywords: names.reduce(getOwn, document) }
}

/** The parts of a branch that apply to some values only. */
export type ListOptions = (branch: Branch) => ReadonlyArray<unknown>

const listAllOptions: ListOptions = ({ keywords }) => [
  ...toList(keywords["anyOf"]),
  ...toList(keywords["oneOf"]),
  keywords["then"],
  keywords["else"]
]

/** The schemas, and all others that they apply to the same value. */
export const expandSchemas = (
  documents: Documents,
  schemas: ReadonlyArray<Subschema>,
  listOptions = listAllOptions
): ReadonlyArray<Branch> => {
  const branches = new Map<Keywords, Branch>()
  const pending = [...schemas]
  for (const { document, keywords } of pending) {
    if (!isObject(keywords) || branches.has(keywords)) continue
    const branch = branches.getOrInsert(keywords, { document, keywords })
    for (const part of [...toList(keywords["allOf"]), ...listOptions(branch)]) {
      pending.push({ document, keywords: part })
    }
    if (typeof keywords["$ref"] === "string") pending.push(resolveReference(documents, keywords["$ref"], document))
  }
  return [...branches.values()]
}

export const findElementSchema = ({ additionalItems, items, prefixItems }: Keywords, index: number): unknown =>
  toList(prefixItems)[index] ?? (Array.isArray(items) ? items[index] ?? additionalItems : items)

/** What the presence of these members requires: a list of other members, or a schema. */
export const listDependencies = (keywords: Keywords, isPresent: (name: string) => boolean): ReadonlyArray<unknown> =>
  [keywords["dependencies"], keywords["dependentRequired"], keywords["dependentSchemas"]].filter(isObject)
    .flatMap((byName) => Object.entries(byName).filter(([name]) => isPresent(name)).map(([, required]) => required))
