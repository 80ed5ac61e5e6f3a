/**
 * Reads transforms and predicates in Kafka Connect's syntax: `transforms: [a]`, `transforms.a.type` and its parameters.
 * src/mirror/transforms builds them from the resulting list, and validates nothing again.
 *
 * Connect's class names are accepted for the built-in types. An unknown parameter is an error.
 */
import { resolve } from "node:path"
import { splitList } from "../util/text.ts"
import { describeLength, MAX_LIST_ENTRIES, MAX_TRANSFORMS } from "./limits.ts"
import { nearest } from "./nearest.ts"
import { parsePattern } from "./pattern.ts"
import { formatValue, type Hints, describeValue, listAllowed } from "./problems.ts"
import { isValidReplacement } from "./replacement.ts"
import type { TreeMap } from "./tree.ts"
import type { PredicateSpec, TransformSpec } from "./types.ts"

interface ParamInfo {
  readonly required: boolean
  readonly allowed: string
  readonly pattern?: true
  /** Its entries are separated by commas. */
  readonly isList?: true
  readonly isSecret?: true
  readonly isValid?: (text: string) => boolean
}
export type TypeTable = Readonly<Record<string, Readonly<Record<string, ParamInfo>>>>

const requiredParam = (allowed: string): ParamInfo => ({ required: true, allowed })
const optionalParam = (allowed: string): ParamInfo => ({ required: false, allowed })

const asList = (param: ParamInfo, isValidEntry = (_entry: string): boolean => true): ParamInfo => ({
  ...param,
  isList: true,
  isValid: (text) => splitList(text).length > 0 && splitList(text).every(isValidEntry)
})

/** Wildcards and JSONPath would match no field, and so would silently mask nothing. */
export const isDottedPath = (path: string): boolean =>
  path.split(".").every((name) => name !== "" && name !== "$" && !/[*[\]]/.test(name))

const pathsParam = (meaning: string): ParamInfo =>
  asList(optionalParam(`${meaning}, separated by commas, without wildcards or brackets`), isDottedPath)

const integerParam = (meaning: string, min: number, max: number, byDefault: number | string): ParamInfo => ({
  ...optionalParam(`${meaning}, from ${min} to ${max} (default: ${byDefault})`),
  isValid: (text) => /^\d+$/.test(text) && Number(text) >= min && Number(text) <= max
})

const flagParam = (allowed: string): ParamInfo => ({
  ...optionalParam(allowed),
  isValid: (text) => /^(true|false)$/i.test(text)
})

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

const DEFAULT_TIMEOUT_MS = 60_000
/** The prefix of the parameters that are passed on to the user's code. */
const USER_PREFIX = "params."
export const USER_PARAM = `${USER_PREFIX}KEY` as const

const CALL_PARAMS = {
  concurrency: integerParam("the number of calls in progress per lane", 1, 10_000, 1),
  "timeout.ms": integerParam("the milliseconds that one call may take", 1, 86_400_000, DEFAULT_TIMEOUT_MS),
  "max.retries": integerParam("the number of retries for one record", 0, 1_000_000, "unlimited"),
  deterministic: flagParam("true (default), or false if the result for a record can change"),
  [USER_PARAM]: optionalParam("text that the transform receives")
}

export const TRANSFORM_TYPES = {
  InsertHeader: { header: requiredParam("a header key"), "value.literal": requiredParam("the header's value") },
  DropHeaders: { headers: asList(requiredParam("header keys, separated by commas")) },
  RenameHeader: {
    renames: asList(optionalParam("old:new pairs, separated by commas"), (pair) => /^[^:]+:[^:]+$/.test(pair)),
    from: optionalParam("a header key"),
    to: optionalParam("a header key")
  },
  RegexRouter: {
    regex: { ...requiredParam("a regular expression"), pattern: true },
    replacement: requiredParam("the new topic name, $1 for the first group")
  },
  Filter: {},
  Mask: {
    keep: KEEP_PARAM,
    "hash.fields": pathsParam("the dotted paths that pass as a keyed hash"),
    "hash.secret": SECRET_PARAM,
    key: {
      ...requiredParam("keep, hash, or fields for a key that is a document, to which keep and hash.fields then apply"),
      isValid: (text) => ["keep", "hash", "fields"].includes(text)
    },
    headers: asList(optionalParam("the keys of the headers that pass, separated by commas"))
  },
  MaskJson: {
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
  },
  module: { path: requiredParam("the path of a JavaScript module that exports transform(record)"), ...CALL_PARAMS },
  provided: CALL_PARAMS
} satisfies TypeTable
export const PREDICATE_TYPES = {
  TopicNameMatches: { pattern: { ...requiredParam("a regular expression"), pattern: true } },
  HasHeaderKey: { name: requiredParam("a header key") },
  RecordIsTombstone: {},
  FieldMatches: {
    field: {
      ...requiredParam("one dotted path such as customer.country, without wildcards or brackets"),
      isValid: (text) => isDottedPath(text) && !text.includes(",")
    },
    pattern: { ...requiredParam("a regular expression that matches the field's whole text"), pattern: true }
  },
  KeySample: {
    percent: {
      ...requiredParam("the share of the keys that match, from 0 to 100"),
      isValid: (text) => /^\d*\.?\d+$/.test(text) && Number(text) <= 100
    }
  }
} satisfies TypeTable

/** Whether the transform is the user's own function, which may be slow and may choose any topic. */
export const isUserCode = ({ type }: TransformSpec): boolean => type === "module" || type === "provided"

export const isMask = ({ type }: PredicateSpec): boolean => type === "Mask" || type === "MaskJson"

/** True if the transform, or its predicate, reads a value in any format, and so may need the source's schemas. */
export const needsSchemas = ({ predicate, type }: TransformSpec): boolean =>
  type === "Mask" || predicate?.type === "FieldMatches"

/** True if the flow counts how often the paths of the transform, or of its predicate, match. */
export const hasPaths = (spec: TransformSpec): boolean => isMask(spec) || needsSchemas(spec)

/** True if the transform reads a record's value, and so may have been meant to withhold a record on which it fails. */
export const mayMask = (spec: TransformSpec): boolean => hasPaths(spec) || isUserCode(spec)

export const masksKey = ({ params, type }: TransformSpec): boolean => type === "Mask" && params.get("key") !== "keep"

export const isRouter = ({ type }: TransformSpec): boolean => type === "RegexRouter"

export const mayReroute = (spec: TransformSpec): boolean => isRouter(spec) || isUserCode(spec)

/** A filter by a header can leave out the copies that another flow has marked, as docs/reference/loops.md advises. */
export const isHeaderFilter = ({ predicate, type }: TransformSpec): boolean =>
  type === "Filter" && predicate?.type === "HasHeaderKey"

/** Whether the processes of a flow may differ in this parameter, for example while a password is rotated. */
export const isLocalParam = (name: string): boolean =>
  name === "concurrency" || name === "timeout.ms" || name.startsWith(USER_PREFIX)

export interface CallSettings {
  readonly concurrency: number
  readonly timeoutMs: number
  /** Null means unlimited. */
  readonly maxRetries: number | null
  readonly isDeterministic: boolean
  readonly params: Readonly<Record<string, string>>
}

/** The defaults stay out of the spec, so that a new setting does not change the digest that the processes compare. */
export const readCallSettings = ({ params }: TransformSpec): CallSettings => ({
  concurrency: Number(params.get("concurrency") ?? 1),
  timeoutMs: Number(params.get("timeout.ms") ?? DEFAULT_TIMEOUT_MS),
  maxRetries: params.has("max.retries") ? Number(params.get("max.retries")) : null,
  isDeterministic: params.get("deterministic")?.toLowerCase() !== "false",
  params: Object.fromEntries(
    [...params].flatMap(([name, text]) => name.startsWith(USER_PREFIX) ? [[name.slice(USER_PREFIX.length), text]] : [])
  )
})

/** A flow's raw keys, with each key's path and the original spelling of its value. */
export interface FlowKeys {
  readonly raw: TreeMap
  readonly pathOf: (key: string) => string
  readonly textOf: (key: string) => string | null
  readonly report: (key: string, what: string, hints?: Hints) => void
}

const COMMON = ["type", "predicate", "negate"]

/**
 * Strips Connect's package from a class name. A $Key or $Value suffix is dropped, because these types act on whole
 * records.
 */
const shortType = (type: string): string => {
  const found = /^org\.apache\.kafka\.connect\.transforms\.(?:predicates\.)?(\w+)(?:\$(?:Key|Value))?$/.exec(type)
  return found?.[1] ?? type
}

/** Returns null for a list that is too long. */
const listOf = ({ raw, report }: FlowKeys, key: string): ReadonlyArray<string> | null => {
  const value = raw[key]
  if (value === undefined) return []
  const listed = typeof value === "string" ? splitList(value) : value
  const names = Array.isArray(listed)
    ? listed.filter((item): item is string => typeof item === "string" && item !== "")
    : []
  if (!Array.isArray(listed) || names.length !== listed.length) {
    report(key, describeValue(value), { allowed: `a list of names; each has its ${key}.NAME.type` })
  }
  const excess = describeLength(names.length, MAX_TRANSFORMS)
  if (excess !== null) {
    report(key, excess)
    return null
  }
  const twice = names.find((name, i) => names.indexOf(name) !== i)
  if (twice !== undefined) report(key, `lists "${twice}" twice`)
  return [...new Set(names)]
}

/** What does the job of Java transforms that are common with MirrorMaker, by their class names. */
const JAVA_EQUIVALENTS: ReadonlyArray<readonly [name: RegExp, instead: string]> = [
  [
    /Schema(Registry)?(Transfer|Translat)/i,
    "remove the transform, set the flow's schemas.mode to translate-ids, and give each cluster its schema.registry.url"
  ],
  [
    /\b(MaskField|ReplaceField)\b/,
    "MaskJson masks or removes the fields of a JSON value, and Mask masks those of any format"
  ],
  [
    /\..*Filter(\$\w+)?$/,
    "remove its parameters, set the type to Filter, and select the records to drop with a predicate such as FieldMatches. " +
    "For any other condition, use type module (docs/reference/transforms.md)"
  ]
]

const readType = ({ raw, report }: FlowKeys, key: string, table: TypeTable): string | null => {
  const value = raw[key]
  const type = typeof value === "string" ? shortType(value.trim()) : null
  if (type !== null && Object.hasOwn(table, type)) return type
  const instead = table === TRANSFORM_TYPES ? JAVA_EQUIVALENTS.find(([name]) => name.test(type ?? ""))?.[1] : undefined
  const allowed = Object.keys(table).join(", ")
  // A class is no misspelling of a built-in type with a similar name, which takes other parameters.
  if (instead !== undefined) report(key, `${describeValue(value)}; Java classes cannot run here; ${instead}`)
  else if (type?.includes(".") === true) {
    report(key, `${describeValue(value)}; Java classes cannot run here`, { allowed })
  } else {
    report(key, describeValue(value), { allowed, nearest: type === null ? null : nearest(type, Object.keys(table)) })
  }
  return null
}

const readParam = (
  { raw, report, textOf }: FlowKeys,
  key: string,
  { allowed, isList, isSecret, isValid, pattern }: ParamInfo
): string | null => {
  const text = textOf(key)
  const parsed = text && pattern === true ? parsePattern(text) : null
  const excess = text && isList === true ? describeLength(splitList(text).length, MAX_LIST_ENTRIES) : null
  if (!text || isValid?.(text) === false) report(key, `is ${formatValue(raw[key], isSecret)}`, { allowed })
  else if (excess !== null) report(key, excess)
  else if (parsed?.ok === false) report(key, `${formatValue(text)} ${parsed.why}`, { allowed })
  else return parsed?.source ?? text
  return null
}

/** Reads the type and the parameters of one transform or predicate. Returns null if its type is invalid. */
const readBlock = (
  keys: FlowKeys,
  kind: "transforms" | "predicates",
  name: string,
  ownKeys: ReadonlyArray<string>
): PredicateSpec | null => {
  const prefix = `${kind}.${name}.`
  const table: TypeTable = kind === "transforms" ? TRANSFORM_TYPES : PREDICATE_TYPES
  const common = kind === "transforms" ? COMMON : ["type"]
  const type = readType(keys, `${prefix}type`, table)
  if (type === null) return null
  const infos = new Map(Object.entries(table[type] ?? {}))
  const params = new Map<string, string>()
  for (const key of ownKeys) {
    const param = key.slice(prefix.length)
    if (common.includes(param)) continue
    const info = infos.get(param.startsWith(USER_PREFIX) ? USER_PARAM : param)
    if (info === undefined) {
      const hints = {
        allowed: [...infos.keys()].join(", ") || "none",
        nearest: nearest(param, [...infos.keys(), ...common])
      }
      keys.report(key, `is not a parameter of ${type}`, hints)
      continue
    }
    const value = readParam(keys, key, info)
    if (value !== null) params.set(param, value)
  }
  for (const [param, { allowed, required }] of infos) {
    if (required && !Object.hasOwn(keys.raw, prefix + param)) keys.report(prefix + param, "is missing", { allowed })
  }
  return { name, type, params }
}

/** Returns each name's keys. Reports those of a name that is not listed, because they would otherwise be silently ignored. */
const groupKeys = (
  { raw, report }: FlowKeys,
  kind: string,
  names: ReadonlyArray<string>
): ReadonlyMap<string, ReadonlyArray<string>> => {
  const groups = new Map(names.map((name): [string, Array<string>] => [name, []]))
  // A name may contain dots, so it can end at any of a key's dots.
  const lengths = [...new Set(names.map(({ length }) => length))]
  for (const key of Object.keys(raw).filter((one) => one.startsWith(`${kind}.`))) {
    const rest = key.slice(kind.length + 1)
    const owners = lengths.map((end) => rest[end] === "." ? groups.get(rest.slice(0, end)) : undefined)
      .filter((own) => own !== undefined)
    for (const own of owners) own.push(key)
    if (owners.length > 0) continue
    report(key, `does not belong to any entry of ${kind}`, {
      allowed: listAllowed(names) || undefined,
      nearest: nearest(rest.split(".")[0] ?? "", names)
    })
  }
  return groups
}

const readFlag = ({ raw, report, textOf }: FlowKeys, key: string): boolean => {
  const text = textOf(key)?.toLowerCase()
  const isValid = raw[key] === undefined || text === "true" || text === "false"
  if (!isValid) report(key, describeValue(raw[key]), { allowed: "true, false" })
  return text === "true"
}

const checkMask = ({ raw, report }: FlowKeys, prefix: string): void => {
  const has = (param: string): boolean => raw[prefix + param] !== undefined
  if (!has("keep") && !has("hash.fields")) {
    report(`${prefix}keep`, "is missing", { allowed: "the dotted paths that pass or, in hash.fields, those to hash" })
  }
  const user = has("hash.fields") ? "hash.fields is set" : raw[`${prefix}key`] === "hash" ? "key is hash" : null
  if (user !== null && !has("hash.secret")) report(`${prefix}hash.secret`, `is missing: ${user}`)
  if (user === null && has("hash.secret")) {
    report(`${prefix}hash.secret`, "has no effect: hash.fields is not set, and key is not hash")
  }
}

const checkMaskJson = ({ raw, report }: FlowKeys, prefix: string): void => {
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

export const listPathWarnings = ({ pathOf }: FlowKeys, specs: ReadonlyArray<TransformSpec>): ReadonlyArray<string> =>
  specs.filter(isMask).flatMap(({ name, params }) =>
    ["keep", "fields", "hash.fields"].flatMap((setting) =>
      warnOfPaths(pathOf(`transforms.${name}.${setting}`), params.get(setting) ?? "")
    )
  )

const checkTransform = (keys: FlowKeys, spec: PredicateSpec): void => {
  const [{ raw, report }, { name, params, type }] = [keys, spec]
  const prefix = `transforms.${name}.`
  if (type === "Mask") checkMask(keys, prefix)
  if (type === "MaskJson") checkMaskJson(keys, prefix)
  const [regex, replacement] = [params.get("regex"), params.get("replacement")]
  if (regex !== undefined && replacement !== undefined && !isValidReplacement(replacement, regex)) {
    const allowed = "the new topic name, using only groups that regex defines: $0 (the whole old name), $1, ${name}"
    report(`${prefix}replacement`, describeValue(replacement), { allowed })
  }
  const has = (param: string): boolean => raw[prefix + param] !== undefined
  if (type === "RenameHeader" && (has("from") !== has("to") || (!has("from") && !has("renames")))) {
    const allowed = "old:new pairs, separated by commas (or the parameters from and to)"
    report(`${prefix}renames`, "is missing", { allowed })
  }
  if (has("predicate")) return
  if (type === "Filter") report(`${prefix}predicate`, "is missing: a Filter without one drops every record")
  if (has("negate")) report(`${prefix}negate`, "has no predicate to negate")
}

/** Reads the flow's transforms in order. A module's relative path starts from `folder`. */
export const readTransforms = (keys: FlowKeys, folder: string): ReadonlyArray<TransformSpec> => {
  const predicateNames = listOf(keys, "predicates")
  const names = listOf(keys, "transforms")
  if (predicateNames === null || names === null) return []
  const predicateKeys = groupKeys(keys, "predicates", predicateNames)
  const transformKeys = groupKeys(keys, "transforms", names)
  const predicates = new Map<unknown, PredicateSpec | null>(
    predicateKeys.entries().map(([name, ownKeys]) => [name, readBlock(keys, "predicates", name, ownKeys)])
  )
  return [...transformKeys].flatMap(([name, ownKeys]) => {
    const block = readBlock(keys, "transforms", name, ownKeys)
    const wanted = keys.raw[`transforms.${name}.predicate`]
    if (wanted !== undefined && !predicates.has(wanted)) {
      keys.report(`transforms.${name}.predicate`, describeValue(wanted), {
        allowed: listAllowed(predicateNames) || "a name in predicates",
        nearest: typeof wanted === "string" ? nearest(wanted, predicateNames) : null
      })
    }
    const negate = readFlag(keys, `transforms.${name}.negate`)
    if (block === null) return []
    checkTransform(keys, block)
    const path = block.params.get("path")
    const params = path === undefined ? block.params : new Map(block.params).set("path", resolve(folder, path))
    return [{ ...block, params, predicate: predicates.get(wanted) ?? null, negate }]
  })
}
