/**
 * Validates the client settings of a cluster or of a flow's `*.override.` prefix, and converts them to strings under
 * Kafka's names.
 *
 * Every value keeps its original spelling. A secret value never appears in a problem.
 */
import { STATED_PRINCIPAL } from "../kafka/wire/security/principal.ts"
import { isSecretSetting } from "../kafka/wire/settings.ts"
import {
  FIXED,
  VALUE_FORMATS,
  KAFKA_SETTINGS,
  type KafkaSetting,
  LIBRDKAFKA,
  MAY_BE_MINUS_ONE,
  namesOf,
  RANGES,
  RESERVED,
  type Scope,
  whyUnsupported,
  ENUM_VALUES
} from "./kafkaSettings.ts"
import { nearest } from "./nearest.ts"
import { type ConfigProblem, MAX_PROBLEMS, problem, formatValue } from "./problems.ts"
import { REGISTRY_SETTINGS, registrySettingName } from "./registrySettings.ts"
import { isTreeMap, type Tree } from "./tree.ts"
import { unsupportedMessage } from "./unsupported.ts"

/** One setting as written in the file. */
export interface WrittenSetting {
  /** Without prefix. */
  readonly name: string
  /** The whole path, for messages. */
  readonly path: string
  readonly value: Tree
  /** The original spelling of a number or boolean. */
  readonly written: string | null
}

export interface CheckedSettings {
  readonly values: Readonly<Record<string, string>>
  readonly problems: ReadonlyArray<ConfigProblem>
  /** One message for each setting that has no effect. */
  readonly warnings: ReadonlyArray<string>
}

/** The settings of a cluster that are not those of a Kafka client. */
const CLUSTER_ONLY: ReadonlyArray<string> = [...REGISTRY_SETTINGS, STATED_PRINCIPAL]

const TYPE_DESCRIPTIONS = {
  "whole number": "a whole number",
  number: "a number",
  boolean: "true, false",
  text: "text"
} as const

const inRange = (name: string, value: number): boolean => {
  const [min, max] = RANGES.get(name) ?? [0, Infinity]
  return value >= min && value <= max
}

/** Describes the allowed values. */
export const allowedFor = (setting: KafkaSetting): string => {
  const words = FIXED.get(setting.name) ?? ENUM_VALUES.get(setting.name)
  const range = RANGES.get(setting.name)
  if (words !== undefined) return words.join(", ")
  if (range !== undefined) return `a whole number from ${range[0]} to ${range[1]}`
  return VALUE_FORMATS.get(setting.name)?.[1] ?? TYPE_DESCRIPTIONS[setting.type]
}

const isValid = (setting: KafkaSetting, text: string): boolean => {
  switch (setting.type) {
    case "whole number":
      return (/^\d+$/.test(text) && inRange(setting.name, Number(text))) ||
        (text === "-1" && MAY_BE_MINUS_ONE.has(setting.name))
    case "number":
      return /^-?\d+(\.\d+)?$/.test(text)
    case "boolean":
      return /^(true|false)$/i.test(text)
    case "text":
      return VALUE_FORMATS.get(setting.name)?.[0].test(text) ?? true
  }
}

/** A list of scalars becomes a comma-separated string. Returns null for a map or a nested list. */
const asText = (value: Tree, written: string | null): string | null => {
  if (value === null) return ""
  if (Array.isArray(value)) return value.every((item: Tree) => typeof item !== "object") ? value.join(",") : null
  if (typeof value === "object") return null
  return typeof value === "string" ? value : written ?? String(value)
}

/** Finds the dotted key that a nested map was meant to be: `bootstrap: { servers: ... }`. */
const nestedName = (name: string, value: Tree, known: ReadonlyArray<string>): string | null => {
  if (!isTreeMap(value)) return null
  const inner = Object.entries(value).map(([key, below]) =>
    nestedName(`${name}.${key}`, below, known) ?? (known.includes(`${name}.${key}`) ? `${name}.${key}` : null)
  )
  return inner.find((found) => found !== null) ?? null
}

const unknownSetting = (at: WrittenSetting, scope: Scope | null): ConfigProblem => {
  if (CLUSTER_ONLY.includes(registrySettingName(at.name))) return problem(at.path, "is a setting of a cluster")
  const message = unsupportedMessage(at.name)
  if (message !== null) return problem(at.path, message)
  const known = [...namesOf(scope), ...(scope === null ? CLUSTER_ONLY : [])]
  const nested = nestedName(at.name, at.value, known)
  if (nested !== null) return problem(at.path, `is a map; write it as one dotted key: ${nested}`)
  const elsewhere = KAFKA_SETTINGS.get(at.name)
  if (elsewhere !== undefined) {
    return problem(
      at.path,
      `is a setting of Kafka's ${elsewhere.scopes.join(" and ")} client, not of its ${scope} client`
    )
  }
  return problem(at.path, "is not a Kafka client setting", {
    nearest: nearest(at.name, [...known, ...LIBRDKAFKA.keys()])
  })
}

const checkValue = (setting: KafkaSetting, at: WrittenSetting): ConfigProblem | string => {
  const secret = isSecretSetting(setting.name)
  const words = FIXED.get(setting.name) ?? ENUM_VALUES.get(setting.name)
  const allowed = allowedFor(setting)
  const text = asText(at.value, at.written)
  if (text === null) return problem(at.path, `is ${formatValue(at.value, secret)}`, { allowed })
  const wrong = words === undefined
    ? !isValid(setting, text.trim())
    : !words.some((word) => word.toLowerCase() === text.trim().toLowerCase())
  if (!wrong) return text
  return problem(at.path, `is ${formatValue(typeof at.value === "string" ? text : at.value, secret)}`, {
    allowed,
    nearest: ENUM_VALUES.has(setting.name) ? nearest(text, words ?? []) : null
  })
}

/** A registry's values are validated later, by `parseRegistryConnection`. */
const findClusterSetting = (written: string): KafkaSetting | undefined => {
  const name = registrySettingName(written)
  return CLUSTER_ONLY.includes(name) ? { name, type: "text", scopes: [], ignored: null } : undefined
}

/** Consumer settings that belong to a flow and not to a cluster. */
export const FLOW_ONLY: ReadonlyMap<string, string> = new Map([
  ["group.protocol", "is a setting of a flow, or consumer.group.protocol at top level for all flows"],
  ["auto.offset.reset", "is a setting of a flow: write auto.offset.reset there"],
  ["isolation.level", "is a setting of a flow: write consumer.override.isolation.level there"]
])

/** Validates one group of settings. A null `scope` means a cluster, which accepts the settings of every client type. */
export const checkClientSettings = (written: ReadonlyArray<WrittenSetting>, scope: Scope | null): CheckedSettings => {
  const values = new Map<string, string>()
  const problems: Array<ConfigProblem> = []
  const warnings: Array<string> = []
  for (const at of written) {
    if (problems.length > MAX_PROBLEMS) break
    const setting = KAFKA_SETTINGS.get(LIBRDKAFKA.get(at.name) ?? at.name) ?? findClusterSetting(at.name)
    const name = setting?.name ?? at.name
    const reserved = RESERVED.get(name) ?? whyUnsupported(name, at.value) ?? undefined
    if (reserved !== undefined) problems.push(problem(at.path, reserved))
    else if (setting === undefined || (scope !== null && !setting.scopes.includes(scope))) {
      problems.push(unknownSetting(at, scope))
    } else if (scope === null && FLOW_ONLY.has(name)) problems.push(problem(at.path, FLOW_ONLY.get(name) as string))
    else if (values.has(name)) {
      problems.push(
        problem(
          at.path,
          `sets ${name} a second time, under ${
            KAFKA_SETTINGS.has(name) ? "librdkafka's" : "another"
          } name; keep one of the two`
        )
      )
    } else {
      const value = checkValue(setting, at)
      if (typeof value === "string") values.set(name, value)
      else problems.push(value)
      if (setting.ignored !== null) warnings.push(`${at.path} has no effect: ${setting.ignored}`)
    }
  }
  return { values: Object.fromEntries(values), problems, warnings }
}
