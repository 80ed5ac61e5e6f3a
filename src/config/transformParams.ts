/** Describes a parameter of a transform or a predicate, and reads its value. */
import { splitList } from "../util/text.ts"
import { describeLength, MAX_LIST_ENTRIES } from "./limits.ts"
import { parsePattern } from "./pattern.ts"
import { formatValue, type Hints } from "./problems.ts"
import type { TreeMap } from "./tree.ts"

export interface ParamInfo {
  readonly required: boolean
  readonly allowed: string
  readonly pattern?: true
  /** Its entries are separated by commas. */
  readonly isList?: true
  readonly isSecret?: true
  /** Its value is a map, which is read separately. */
  readonly isMap?: true
  readonly isValid?: (text: string) => boolean
}
export type TypeTable = Readonly<Record<string, Readonly<Record<string, ParamInfo>>>>

export const requiredParam = (allowed: string): ParamInfo => ({ required: true, allowed })
export const optionalParam = (allowed: string): ParamInfo => ({ required: false, allowed })

export const asList = (param: ParamInfo, isValidEntry = (_entry: string): boolean => true): ParamInfo => ({
  ...param,
  isList: true,
  isValid: (text) => splitList(text).length > 0 && splitList(text).every(isValidEntry)
})

/** Wildcards and JSONPath would match no field, and so would silently mask nothing. */
export const isDottedPath = (path: string): boolean =>
  path.split(".").every((name) => name !== "" && name !== "$" && !/[*[\]]/.test(name))

export const pathsParam = (meaning: string): ParamInfo =>
  asList(optionalParam(`${meaning}, separated by commas, without wildcards or brackets`), isDottedPath)

export const integerParam = (meaning: string, min: number, max: number, byDefault: number | string): ParamInfo => ({
  ...optionalParam(`${meaning}, from ${min} to ${max} (default: ${byDefault})`),
  isValid: (text) => /^\d+$/.test(text) && Number(text) >= min && Number(text) <= max
})

export const flagParam = (allowed: string): ParamInfo => ({
  ...optionalParam(allowed),
  isValid: (text) => /^(true|false)$/i.test(text)
})

/** A flow's raw keys, with each key's path and the original spelling of its value. */
export interface FlowKeys {
  readonly raw: TreeMap
  readonly pathOf: (key: string) => string
  readonly textOf: (key: string) => string | null
  readonly report: (key: string, what: string, hints?: Hints) => void
  /** The keys of a map that is nested at this path. */
  readonly within: (path: string, raw: TreeMap) => FlowKeys
}

export const readParam = (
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
