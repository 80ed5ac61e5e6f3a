/** Lists the plain values of a record, for `verify --absent`. */
import { decodeDocument } from "../../mirror/transforms/fields/decode.ts"
import { type Document, findDocument, hasKeySchema, readDocument } from "../../mirror/transforms/fields/documents.ts"
import type { FieldPath } from "../../mirror/transforms/fields/paths.ts"
import { FieldRules } from "../../mirror/transforms/fields/rules.ts"
import type { SourceSchemas } from "../../mirror/transforms/fields/sourceSchemas.ts"
import { UnreadableDocument } from "../../mirror/transforms/fields/unreadable.ts"
import type { MirrorRecord } from "../../mirror/transforms/transform.ts"
import type { FieldValue } from "./occurrences.ts"

const QUOTE = 0x22

export interface FoundValue extends FieldValue {
  readonly isBlank: boolean
}

export type ListValues = (document: Document) => ReadonlyArray<FoundValue>

/** Lists the plain values at the paths that report, or without paths in a whole document. A map's keys are values too. */
export const makeLister = (paths: ReadonlyArray<FieldPath>): ListValues => {
  let found: Array<FoundValue> = []
  let bytes: Buffer
  let isJson = false
  /** A JSON string's bytes keep its producer's escapes. Its quotes are left out, so that it is found inside another string. */
  const slice = (from: number, to: number): Buffer =>
    isJson && bytes[from] === QUOTE ? bytes.subarray(from + 1, to - 1) : bytes.subarray(from, to)
  const rules = new FieldRules({
    paths,
    unlisted: "copy",
    whole: paths.length === 0 ? "report" : "select",
    hidesUndeclared: true,
    onValue: (text, from, to, isBlank) => void found.push({ text, bytes: slice(from, to), isBlank })
  })
  return (document) => {
    found = []
    bytes = document.bytes
    isJson = document.format === "json"
    readDocument(rules, document)
    return found
  }
}

export const listAll = makeLister([])

/** A copy or a key need not be a document. */
export const listIfReadable = <A>(list: () => ReadonlyArray<A>): ReadonlyArray<A> => {
  try {
    return list()
  } catch (error) {
    if (error instanceof UnreadableDocument) return []
    throw error
  }
}

export const listInKey = <A>(
  record: MirrorRecord,
  schemas: SourceSchemas | null,
  list: (document: Document) => ReadonlyArray<A>
): ReadonlyArray<A> =>
  listIfReadable(() => {
    const { key } = record
    const isOtherData = key === null || (key[0] === 0 && !hasKeySchema(record, key, schemas))
    return isOtherData ? [] : list(findDocument(record, "key", key, schemas))
  })

export const listInValue = <A>(
  record: MirrorRecord,
  schemas: SourceSchemas | null,
  list: (document: Document) => ReadonlyArray<A>
): ReadonlyArray<A> =>
  listIfReadable(() => record.value === null ? [] : list(findDocument(record, "value", record.value, schemas)))

export interface NamedValue {
  /** As in a path, an array's elements have no name. */
  readonly names: ReadonlyArray<string>
  readonly text: string
}

const keepDigits = (_name: string, value: unknown, context?: { readonly source?: string }): unknown =>
  typeof value === "number" ? context?.source : value

/** Lists all plain values of a document with their paths. That costs several times as much as `listAll`. */
export const listNamed = (document: Document): ReadonlyArray<NamedValue> => {
  const found: Array<NamedValue> = []
  const visit = (value: unknown, names: ReadonlyArray<string>): void => {
    if (value === null) return
    if (typeof value !== "object") found.push({ names, text: String(value) })
    else if (Array.isArray(value)) { for (const element of value) visit(element, names) }
    else for (const [name, member] of Object.entries(value)) visit(member, [...names, name])
  }
  // `trim` also removes a byte order mark.
  visit(JSON.parse(decodeDocument(document).trim(), keepDigits), [])
  return found
}
