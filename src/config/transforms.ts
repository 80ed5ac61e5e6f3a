/**
 * Reads transforms and predicates in Kafka Connect's syntax: `transforms: [a]`, `transforms.a.type` and its parameters.
 * src/mirror/transforms builds them from the resulting list, and validates nothing again.
 *
 * Connect's class names are accepted for the built-in types. An unknown parameter is an error.
 */
import { resolve } from "node:path"
import { splitList } from "../util/text.ts"
import { describeLength, MAX_TRANSFORMS } from "./limits.ts"
import { checkMaskJson, MASK_JSON_PARAMS, MASK_PARAMS, readMask } from "./masks.ts"
import { changesKey, listMaskParams } from "./maskTable.ts"
import { nearest } from "./nearest.ts"
import { describeValue, listAllowed } from "./problems.ts"
import { isValidReplacement } from "./replacement.ts"
import {
  asList,
  flagParam,
  type FlowKeys,
  integerParam,
  isDottedPath,
  optionalParam,
  readParam,
  requiredParam,
  type TypeTable
} from "./transformParams.ts"
import type { PredicateSpec, TransformSpec } from "./types.ts"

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
  Mask: MASK_PARAMS,
  MaskJson: MASK_JSON_PARAMS,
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

/** True if the transform changes the keys of at least one topic. */
export const masksKey = (spec: TransformSpec): boolean => listMaskParams(spec).some(({ params }) => changesKey(params))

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
    const value = info.isMap === true ? null : readParam(keys, key, info)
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

const checkTransform = (keys: FlowKeys, spec: PredicateSpec): void => {
  const [{ raw, report }, { name, params, type }] = [keys, spec]
  const prefix = `transforms.${name}.`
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
    const table = block.type === "Mask" ? readMask(keys, block) : undefined
    return [{ ...block, params, ...table && { table }, predicate: predicates.get(wanted) ?? null, negate }]
  })
}
