/** Keys that MirrorMaker accepts and ignores, and that onceover's YAML would reject. Each becomes a warning. */
import { splitList } from "../../util/text.ts"
import { LIBRDKAFKA } from "../kafkaSettings.ts"
import { editDistance, nearest } from "../nearest.ts"
import type { Section } from "./draft.ts"
import { findProperty } from "./parse.ts"
import type { Property } from "./types.ts"

/** Most unknown keys belong to another product, so a distant name would be a misleading suggestion. */
const MAX_TYPOS = 2

const sortWords = (name: string): string => name.split(".").toSorted().join(".")

/** The known name that `name` misspells, or has the words of in another order. */
export const findIntendedName = (name: string, known: ReadonlyArray<string>): string | null => {
  const plain = name.toLowerCase().replaceAll(/[_-]/g, ".").replace(/\.(whitelist|include|regex)$/, "")
  const near = nearest(plain, known)
  return near !== null && editDistance(plain, near.toLowerCase().replaceAll(/[_-]/g, ".")) <= MAX_TYPOS
    ? near
    : known.find((one) => sortWords(one) === sortWords(plain)) ?? null
}

/** Reports a key that neither MirrorMaker nor onceover reads. `intended` is the whole key that was probably meant. */
export const ignoreUnknown = (section: Section, from: Property, intended: string | null): void => {
  const hint = /^["']/.test(from.key)
    ? "; in a properties file, quotes are part of the key"
    : intended === null || intended === from.key
    ? ""
    : `; did you mean "${intended}"?`
  // A line without a key may be the rest of a password or private key that lacks its backslash.
  const isFragment = /^=*$/.test(from.value) && !from.key.includes(".")
  const named = isFragment ? { ...from, key: "a line without a value" } : from
  section.ignore(named, `MirrorMaker has no such setting, and ignores it too${isFragment ? "" : hint}`, "unknown")
}

/** Returns the properties without librdkafka's names for settings that the file also sets under Java's name. */
export const dropLibrdkafkaNames = (properties: ReadonlyArray<Property>, top: Section): ReadonlyArray<Property> =>
  properties.filter((from) => {
    const [alias, name] = [...LIBRDKAFKA].find(([other]) => `.${from.key}`.endsWith(`.${other}`)) ?? []
    const winner = alias === undefined ? undefined : findProperty(properties, from.key.slice(0, -alias.length) + name)
    if (winner !== undefined) top.ignore(from, `Kafka's Java clients read only ${winner.key}`, "unknown")
    return winner === undefined
  })

const DEAD_LETTER = "errors.deadletterqueue."

/** Why Connect ignores a key of the flow; null if the key has an effect there or in onceover. */
const explainUnused = (flow: Section, key: string): string | null => {
  const [, kind] = /^(transforms|predicates)\./.exec(key) ?? []
  if (kind !== undefined) {
    if (key.endsWith(".plugin.version")) return "there are no connector plugins"
    const isListed = splitList(String(flow.get(kind)?.value ?? "")).some((name) => key.startsWith(`${kind}.${name}.`))
    return isListed ? null : `${kind} does not list its name, so MirrorMaker ignores it too`
  }
  const canFail = flow.is("on.record.refused", "deadletter") || flow.has("transforms") ||
    flow.is("schemas.mode", "translate-ids")
  return key.startsWith(DEAD_LETTER) && !(canFail && flow.has(`${DEAD_LETTER}topic.name`))
    ? `Connect ignores it for a source connector; set ${DEAD_LETTER}topic.name and on.record.refused = deadletter to use it`
    : null
}

export const dropUnusedKeys = (flow: Section): void => {
  for (const { from, key } of flow.entries) {
    const why = explainUnused(flow, key)
    if (from === null || why === null) continue
    flow.delete(key)
    flow.ignore(from, why, "unknown")
  }
}
