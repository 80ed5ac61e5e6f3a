/**
 * The settings that must match in all processes of a flow. Each setting's definition says whether it is one of them. Pure.
 *
 * The result has no secrets: transform parameters and long values are hashed.
 */
import { createHash } from "node:crypto"
import { basename } from "node:path"
import type { ResolvedFlow, TransformSpec } from "../../config/types.ts"
import { isLocalParam } from "../../config/transforms.ts"
import { controlSettings } from "../../config/controlSettings.ts"
import { listSharedValues, type SharedValue } from "../../config/flowRole.ts"
import { directSettings } from "../../config/flowSettings.ts"
import { offsetSettings } from "../../config/offsetSettings.ts"

/** Short values by config key. */
export type SharedSettings = Readonly<Record<string, string>>

export const SOURCE_CLUSTER_ID = "the source's cluster id"

/** Longer values are hashed, because the group stores them for every member. */
const MAX_LENGTH = 80
const DIGEST = "sha256:"
const digest = (value: string): string =>
  `${DIGEST}${createHash("sha256").update(value, "utf8").digest("hex").slice(0, 16)}`

const shorten = (value: string): string => value.length <= MAX_LENGTH ? value : digest(value)
/** Sorted, because the order of patterns has no effect. */
const list = (values: ReadonlyArray<string>): string => values.toSorted().join(", ")

const formatValue = (value: SharedValue): string => {
  if (typeof value !== "object") return String(value)
  if (!("get" in value)) return list(value)
  return list([...value].map(([key, item]) => `${key}: ${typeof item === "string" ? item : `[${list(item)}]`}`))
}

/** Uses only a module's file name: its directory may differ between hosts. */
const chainText = (specs: ReadonlyArray<TransformSpec>): string =>
  JSON.stringify(specs, (key, value: unknown) =>
    key === "params" && value instanceof Map
      ? [...value].filter(([name]) => !isLocalParam(name)).map((
        [name, text]
      ) => [name, name === "path" ? basename(String(text)) : text])
      : value)

/** `sourceId` is the source cluster's id. */
export const sharedSettings = (flow: ResolvedFlow, sourceId: string): SharedSettings => {
  const values: ReadonlyArray<readonly [string, SharedValue]> = [
    [SOURCE_CLUSTER_ID, sourceId],
    ...listSharedValues(directSettings, flow),
    ["isolation.level", flow.isolationLevel],
    ["transforms", flow.transforms.length === 0 ? "" : digest(chainText(flow.transforms))],
    ...listSharedValues(controlSettings, flow.control),
    ...listSharedValues(offsetSettings, flow.offsets)
  ]
  return Object.fromEntries(values.map(([name, value]) => [name, shorten(formatValue(value))]))
}

/** The items of a list setting. Null if it is hashed or missing. */
export const readList = (settings: SharedSettings, name: string): ReadonlyArray<string> | null => {
  const value = settings[name]
  return value === undefined || value.startsWith(DIGEST) ? null : value.split(", ")
}

const quote = (value: string): string => value === "" ? "not set" : `"${value}"`

/** Describes the settings that differ. Ignores keys that only one of two onceover versions knows. */
export const differences = (own: SharedSettings, other: SharedSettings): ReadonlyArray<string> =>
  Object.entries(own).flatMap(([name, here]) => {
    const there = other[name]
    if (there === undefined || there === here) return []
    return [here, there].some((value) => value.startsWith(DIGEST))
      ? [`${name} differs`]
      : [`${name} is ${quote(there)} there and ${quote(here)} here`]
  })
