/** A configuration as an object, for `resolveConfig`. It has the keys of the file, and its types follow from the settings' tables. */
import { Predicate, Redacted } from "effect"
import type { flowSettings } from "./flowSettings.ts"
import type { KafkaSettingTypes, Scope } from "./kafkaSettings.ts"
import { TreeSize } from "./limits.ts"
import type { KeyFormat } from "./masks.ts"
import { type ConfigProblem, problem } from "./problems.ts"
import type { RegistrySettingName } from "./registrySettings.ts"
import type { Settings, StructOf } from "./setting.ts"
import type { httpSettings, logSettings, topSettings } from "./topSettings.ts"
import type { PREDICATE_TYPES, TRANSFORM_TYPES, USER_PARAM } from "./transforms.ts"
import { type Path, renderPath, type Tree } from "./tree.ts"

/** A key whose value is `undefined` counts as left out. */
type Optional<Values> = { readonly [Key in keyof Values]?: Values[Key] | undefined }

/** A setting with a default is optional only on the encoded side, and has an exact type only on the decoded side. */
type SettingsInput<Table extends Settings, Encoded = StructOf<Table>["Encoded"]> = {
  readonly [Key in keyof Encoded]:
    | Table[Key & keyof Table]["schema"]["Type"]
    | (object extends Pick<Encoded, Key> ? undefined : never)
}

type Text = string | ReadonlyArray<string> | Redacted.Redacted<string>

/** A string is always allowed, because Kafka's clients take every value as one. */
interface ClientValues {
  readonly text: Text | number
  readonly "whole number": number | string
  readonly number: number | string
  readonly boolean: boolean | string
}

type ClientInput<Scopes extends Scope, Prefix extends string, Types = KafkaSettingTypes<Scopes>> = Optional<
  { [Name in keyof Types & string as `${Prefix}${Name}`]: ClientValues[Types[Name] & keyof ClientValues] }
>

export type ClusterInput =
  & { readonly "bootstrap.servers": Text }
  & Omit<ClientInput<Scope, "">, "bootstrap.servers">
  & Optional<Record<RegistrySettingName, Text | number>>
  & Optional<{ "acls.principal": Text }>

type ParamsOf<Table> = Exclude<
  { [Type in keyof Table]: keyof Table[Type] & string }[keyof Table],
  typeof USER_PARAM | "topics"
>

/** The keys of `transforms` or `predicates`. */
type BlocksInput<Kind extends string, Table> =
  & Optional<Record<Kind, ReadonlyArray<string>>>
  & Optional<Record<`${Kind}.${string}.type`, keyof Table>>
  & Optional<Record<`${Kind}.${string}.${ParamsOf<Table>}`, Text | number | boolean>>

type MaskEntryInput =
  & { readonly key: "keep" | "hash" | "fields"; readonly "key.format"?: KeyFormat | undefined }
  & Optional<Record<"keep" | "hash.fields" | "headers", Text>>

interface TransformsInput {
  readonly [key: `transforms.${string}.topics`]: Readonly<Record<string, "public" | MaskEntryInput>> | undefined
  readonly [key: `transforms.${string}.predicate`]: string | undefined
  readonly [key: `transforms.${string}.negate`]: boolean | undefined
  readonly [key: `transforms.${string}.params.${string}`]: Text | number | boolean | undefined
}

export type FlowInput =
  & SettingsInput<typeof flowSettings>
  & ClientInput<"consumer", "consumer.override.">
  & ClientInput<"producer", "producer.override.">
  & ClientInput<"admin", "admin.override.">
  & BlocksInput<"transforms", typeof TRANSFORM_TYPES>
  & TransformsInput
  & BlocksInput<"predicates", typeof PREDICATE_TYPES>

export type ConfigInput = SettingsInput<typeof topSettings> & {
  /** By alias. */
  readonly clusters: Readonly<Record<string, ClusterInput>>
  readonly flows: ReadonlyArray<FlowInput>
  readonly http?: SettingsInput<typeof httpSettings> | undefined
  readonly log?: SettingsInput<typeof logSettings> | undefined
}

const isScalar = (value: unknown): value is string | number | bigint | boolean | null =>
  value === null || ["string", "number", "bigint", "boolean"].includes(typeof value)

const isPlainObject = (value: unknown): value is object =>
  Predicate.isObject(value) && [Object.prototype, null].includes(Object.getPrototypeOf(value))

/** "a RegExp", "a function" */
const describeType = (value: unknown): string =>
  value === undefined ? "undefined" : `a ${typeof value === "object" ? value?.constructor?.name : typeof value}`

/** Copies the object, and reports the values that no file could hold. The tree is unusable if there are problems. */
export const readInput = (input: unknown): { readonly root: Tree; readonly problems: ReadonlyArray<ConfigProblem> } => {
  const problems: Array<ConfigProblem> = []
  const size = new TreeSize(problems)
  const copy = (given: unknown, path: Path): Tree => {
    const value = Redacted.isRedacted(given) ? Redacted.value(given) : given
    if (!size.count(path.length, value)) return null
    if (isScalar(value)) return value
    if (Array.isArray(value)) return Array.from(value, (item, n) => copy(item, [...path, n]))
    if (isPlainObject(value)) {
      const entries = Object.entries(value).filter(([, item]) => item !== undefined)
      return Object.fromEntries(entries.map(([key, item]) => [key, copy(item, [...path, key])]))
    }
    const allowed = "a string, a number, a boolean, an array or a plain object"
    problems.push(problem(renderPath(path), `is ${describeType(value)}`, { allowed }))
    return null
  }
  return { root: copy(input, []), problems }
}
