/** Reads and validates the parameters of the transforms Mask and MaskJson, and a Mask's table of topics. */
import { splitList } from "../util/text.ts"
import { changesKey, listMaskParams } from "./maskTable.ts"
import { nearest } from "./nearest.ts"
import { parsePattern } from "./pattern.ts"
import { describeValue } from "./problems.ts"
import {
  asList,
  flagParam,
  type FlowKeys,
  isDottedPath,
  optionalParam,
  type ParamInfo,
  pathsParam,
  readParam
} from "./transformParams.ts"
import { isTreeMap, type Tree } from "./tree.ts"
import type { MaskEntry, MaskParams, PredicateSpec, TransformSpec } from "./types.ts"

/** A shorter key could be guessed, and with it every hashed value that can be. */
const MIN_SECRET_LENGTH = 16

const SECRET_PARAM: ParamInfo = {
  ...optionalParam(`the key of the hash, with at least ${MIN_SECRET_LENGTH} characters`),
  isSecret: true,
  isValid: (text) => text.length >= MIN_SECRET_LENGTH
}

const KEEP_PARAM = asList(
  optionalParam("the dotted paths that pass, separated by commas, without brackets; a final .* passes a whole object"),
  (path) => isDottedPath(path.replace(/\.\*$/, ""))
)

const KEY_METHODS = "keep, hash, or fields for a key that is a document, to which keep and hash.fields then apply"

export const KEY_FORMATS = ["string", "uuid", "int", "long", "json", "bytes"] as const

export type KeyFormat = typeof KEY_FORMATS[number]

/** What a Mask does with a topic's records. They are its own parameters, or those of an entry of its table. */
export const ENTRY_PARAMS = {
  keep: KEEP_PARAM,
  "hash.fields": pathsParam("the dotted paths that pass as a keyed hash"),
  key: { ...optionalParam(KEY_METHODS), isValid: (text) => ["keep", "hash", "fields"].includes(text) },
  "key.format": {
    ...optionalParam(`the format of a hashed key: ${KEY_FORMATS.join(", ")}`),
    isValid: (text) => KEY_FORMATS.some((format) => format === text)
  },
  headers: asList(optionalParam("the keys of the headers that pass, separated by commas"))
} satisfies Readonly<Record<string, ParamInfo>>

const ENTRY_INFOS: ReadonlyMap<string, ParamInfo> = new Map(Object.entries(ENTRY_PARAMS))
const ENTRY_NAMES = [...ENTRY_INFOS.keys()]
const ENTRY_ALLOWED = `public, or a map with ${ENTRY_NAMES.join(", ")}`
const TABLE_ALLOWED = `a map from patterns of source topics to ${ENTRY_ALLOWED}`

export const MASK_PARAMS = {
  topics: { ...optionalParam(TABLE_ALLOWED), isMap: true },
  ...ENTRY_PARAMS,
  "hash.secret": SECRET_PARAM
} satisfies Readonly<Record<string, ParamInfo>>

export const MASK_JSON_PARAMS = {
  keep: KEEP_PARAM,
  fields: pathsParam("in place of keep, the dotted paths to mask"),
  replacement: optionalParam(
    "the text that replaces each masked value; without it or replace.with, the fields are removed"
  ),
  "replace.with": {
    ...optionalParam("blank, for a constant of the same JSON type, or hash, for a keyed hash"),
    isValid: (text) => text === "blank" || text === "hash"
  },
  "hash.secret": SECRET_PARAM,
  "schema.id.prefix": flagParam("false (default), or true if a value may start with a schema id")
} satisfies Readonly<Record<string, ParamInfo>>

const checkKey = ({ raw, report }: FlowKeys, prefix: string): void => {
  const method = raw[`${prefix}key`]
  if (method === undefined) report(`${prefix}key`, "is missing", { allowed: KEY_METHODS })
  else if (method !== "hash" && raw[`${prefix}key.format`] !== undefined) {
    report(`${prefix}key.format`, "has no effect: key is not hash")
  }
}

const readEntryParams = (keys: FlowKeys, secret: string | undefined): MaskParams => {
  const params = new Map<string, string>(secret === undefined ? [] : [["hash.secret", secret]])
  for (const [name, value] of Object.entries(keys.raw)) {
    const info = ENTRY_INFOS.get(name)
    if (info === undefined) {
      // YAML reads `{ keep: id, total }` as two keys, of which the second has no value.
      const advice = value === null ? "; between { }, put a list in brackets, as in keep: [id, total]" : ""
      const hints = { allowed: ENTRY_NAMES.join(", "), nearest: nearest(name, ENTRY_NAMES) }
      keys.report(name, `is not a parameter of a topic's entry${advice}`, hints)
      continue
    }
    const isEmptyList = info.isList === true && Array.isArray(value) && value.length === 0
    const text = isEmptyList ? null : readParam(keys, name, info)
    if (text !== null) params.set(name, text)
  }
  checkKey(keys, "")
  return new Map([...params].toSorted(([a], [b]) => a < b ? -1 : 1))
}

const readEntry = (table: FlowKeys, pattern: string, value: Tree, secret: string | undefined): MaskEntry | null => {
  const parsed = parsePattern(pattern)
  if (!parsed.ok) table.report(pattern, parsed.why)
  else if (value === "public") return { pattern, params: "public" }
  else if (isTreeMap(value)) return { pattern, params: readEntryParams(table.within(pattern, value), secret) }
  else table.report(pattern, describeValue(value), { allowed: ENTRY_ALLOWED })
  return null
}

/** The entries are sorted, because their order has no effect, and the processes of a flow compare them. */
const readTable = (keys: FlowKeys, prefix: string, secret: string | undefined): ReadonlyArray<MaskEntry> => {
  for (const name of ENTRY_NAMES.filter((one) => keys.raw[prefix + one] !== undefined)) {
    keys.report(prefix + name, "cannot be combined with topics; move it into the entries of the topics that need it")
  }
  const raw = keys.raw[`${prefix}topics`]
  if (!isTreeMap(raw) || Object.keys(raw).length === 0) {
    keys.report(`${prefix}topics`, isTreeMap(raw) ? "is empty" : describeValue(raw), { allowed: TABLE_ALLOWED })
    return []
  }
  const table = keys.within(`${prefix}topics`, raw)
  return Object.keys(raw).toSorted().flatMap((pattern) => readEntry(table, pattern, raw[pattern] ?? null, secret) ?? [])
}

const describeSecretUse = (params: MaskParams): string | null =>
  params.has("hash.fields") ? "hash.fields is set" : params.get("key") === "hash" ? "key is hash" : null

/** Validates a Mask, and returns its table if it has one. */
export const readMask = (keys: FlowKeys, { name, params }: PredicateSpec): ReadonlyArray<MaskEntry> | undefined => {
  const prefix = `transforms.${name}.`
  const has = (param: string): boolean => keys.raw[prefix + param] !== undefined
  if (has("topics")) {
    const table = readTable(keys, prefix, params.get("hash.secret"))
    const hashing = table.find((entry) => entry.params !== "public" && describeSecretUse(entry.params) !== null)
    if (hashing !== undefined && !has("hash.secret")) {
      keys.report(`${prefix}hash.secret`, `is missing: the entry for ${hashing.pattern} has hashes`)
    }
    return table
  }
  checkKey(keys, prefix)
  if (!has("keep") && !has("hash.fields")) {
    keys.report(`${prefix}keep`, "is missing", {
      allowed: "the dotted paths that pass or, in hash.fields, those to hash"
    })
  }
  const use = has("hash.fields") ? "hash.fields is set" : describeSecretUse(params)
  if (use !== null && !has("hash.secret")) keys.report(`${prefix}hash.secret`, `is missing: ${use}`)
  if (use === null && has("hash.secret")) {
    keys.report(`${prefix}hash.secret`, "has no effect: hash.fields is not set, and key is not hash")
  }
  return undefined
}

export const checkMaskJson = ({ raw, report }: FlowKeys, prefix: string): void => {
  const has = (param: string): boolean => raw[prefix + param] !== undefined
  for (const [param, other] of [["fields", "keep"], ["replacement", "replace.with"]] as const) {
    if (has(param) && has(other)) report(prefix + param, `cannot be combined with ${other}; remove one of them`)
  }
  if (!has("fields") && !has("keep")) {
    report(`${prefix}keep`, "is missing", { allowed: "the dotted paths that pass or, in fields, those to mask" })
  }
  if (has("hash.secret") !== (raw[`${prefix}replace.with`] === "hash")) {
    const what = has("hash.secret") ? "has no effect: replace.with is not hash" : "is missing: replace.with is hash"
    report(`${prefix}hash.secret`, what)
  }
}

const selectsByRecord = ({ predicate }: TransformSpec): boolean =>
  predicate !== null && predicate.type !== "TopicNameMatches"

/** A key must have one image, in the right partition. `masks` are all of the flow's. */
export const checkMaskedKeys = ({ raw, report }: FlowKeys, masks: ReadonlyArray<TransformSpec>): void => {
  const changing = masks.flatMap((spec) => {
    const first = listMaskParams(spec).find(({ params }) => changesKey(params))
    return first === undefined ? [] : [{ spec, ...first }]
  })
  // In its source partition, a masked key would not be where a producer puts it, so joins and later writes would miss it.
  for (const { params, path } of raw["partitioning"] === undefined ? changing : []) {
    const remedy =
      "set partitioning: key to place each record by its new key, or partitioning: source to keep its partition"
    report(`${path}.key`, `is "${params.get("key")}", which changes the keys, but partitioning is not set; ${remedy}`)
  }
  // A second such mask may select the records that the first one exempts.
  const [only, other] = changing.map(({ spec }) => spec).filter(selectsByRecord)
  if (only?.negate === true && other === undefined) {
    report(
      `transforms.${only.name}.predicate`,
      "exempts some records from a mask that changes keys, so they would have their real keys, and a tombstone would " +
        "delete nothing; remove predicate and negate. A Mask keeps a tombstone, and masks its key"
    )
  }
}

/** What a path contains if its list was written in another syntax. A field's name could contain the same, so these are only warnings. */
const PATH_MISTAKES: ReadonlyArray<readonly [RegExp, string]> = [
  [/^["']|["']$/, "its quotes are part of the field's name; remove them"],
  [/\s(#|!|\/\/)/, "the comment is part of the field's name; put it on a line of its own"],
  [/[;\s]/, "that is one path; if it is meant to be several, separate them with commas"]
]

const warnOfPaths = (at: string, text: string): ReadonlyArray<string> => {
  const warnings = splitList(text).flatMap((path) => {
    const [, advice] = PATH_MISTAKES.find(([pattern]) => pattern.test(path)) ?? []
    return advice === undefined
      ? []
      : [`${at} has the path ${JSON.stringify(path)}, which may match nothing: ${advice}`]
  })
  return text.trimEnd().endsWith(",")
    ? [...warnings, `${at} ends with a comma, so paths may be missing; put them all on one line`]
    : warnings
}

export const listPathWarnings = ({ pathOf }: FlowKeys, masks: ReadonlyArray<TransformSpec>): ReadonlyArray<string> =>
  masks.flatMap(listMaskParams).flatMap(({ params, path }) =>
    ["keep", "fields", "hash.fields"].flatMap((setting) =>
      warnOfPaths(pathOf(`${path}.${setting}`), params.get(setting) ?? "")
    )
  )
