/**
 * The transforms of the theme `healthy`. Each treats all records of a key alike, or a compacted copy would really differ from its
 * source. None touches the header by which the oracle recognizes a record.
 */
import type { ProvidedTransform } from "../../../src/mirror/transforms/provided.ts"
import type { Settings } from "../setup.ts"
import type { NamedTopics } from "../site/transforms.ts"
import { type Change, type HealthyScene, MODULE_CHANGES } from "./steps.ts"

export const KEYS = ["filtered", "dropped", "plain", "changed-1", "changed-2", "changed-3"]

/** The names that the themes on this site give their topics, and what the oracle needs of a masked copy. */
export const NAMED_TOPICS: NamedTopics = {
  pattern: "orders|payments|clicks|traces|events|settings|counts-repartition|topic[0-9]+|hr[.]payroll",
  keep: ["id", "notes"],
  headers: ["id"],
  hashed: []
}

export const isLeftOut = (changes: ReadonlyArray<Change>, key: string): boolean =>
  (key === "filtered" && changes.includes("filter")) || (key === "dropped" && changes.includes("drop"))

/** Every process of the drill provides this module. */
export const rewrite: ProvidedTransform = ({ headers, key, timestamp, value }, { params }) => {
  const changes = params["changes"]!.split(" ")
  if (String(key) === "dropped" && changes.includes("drop")) return null
  if (!String(key).startsWith("changed")) return { value }
  return {
    key: changes.includes("key") ? String(key).toUpperCase() : key,
    value: changes.includes("value") && value !== null ? Buffer.concat([value, Buffer.from(" ")]) : value,
    timestamp: changes.includes("timestamp") && timestamp >= 0 ? timestamp + 1500 : timestamp,
    headers: changes.includes("headers") ? [...headers, { key: "rewritten", value: "yes" }] : headers
  }
}

export const nameCopy = ({ naming }: HealthyScene, topic: string): string =>
  naming === undefined ? topic : `${naming === "prefix" ? "east." : "routed-"}${topic}`

export const toTransformSettings = ({ naming, settings }: HealthyScene, changes: ReadonlyArray<Change>): Settings => {
  const ofModule = MODULE_CHANGES.filter((change) => changes.includes(change))
  const transforms: Readonly<Record<string, Settings>> = {
    ...changes.includes("filter") && { filter: { type: "Filter", predicate: "isFiltered" } },
    ...changes.includes("mask") &&
      { mask: { type: "MaskJson", fields: "secret", "schema.id.prefix": "schemas.mode" in settings } },
    ...ofModule.length > 0 && { rewrite: { type: "provided", "params.changes": ofModule.join(" ") } },
    ...naming === "router" && { route: { type: "RegexRouter", regex: "(.*)", replacement: "routed-$1" } }
  }
  const parameters = Object.entries(transforms).flatMap(([name, own]) =>
    Object.entries(own).map(([key, value]) => [`transforms.${name}.${key}`, value] as const)
  )
  return {
    ...parameters.length > 0 && { transforms: Object.keys(transforms) },
    ...Object.fromEntries(parameters),
    ...changes.includes("key") && { partitioning: "source" },
    ...changes.includes("filter") && {
      predicates: "isFiltered",
      "predicates.isFiltered.type": "HasHeaderKey",
      "predicates.isFiltered.name": "filtered"
    }
  }
}
