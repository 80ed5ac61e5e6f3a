/**
 * Decides whether a Kafka client setting in a MirrorMaker 2 file is imported, ignored or rejected.
 *
 * Whatever onceover's YAML accepts is accepted. Beyond that, a tuning setting that does not apply is ignored with a reason,
 * because it is valid in MirrorMaker. A setting that authentication or TLS depends on is rejected if it is unsupported.
 */
import { isSecretSetting } from "../../kafka/wire/settings.ts"
import { checkClientSettings } from "../clientSettings.ts"
import { FIXED, KAFKA_SETTINGS, LIBRDKAFKA, namesOf, RANGES, type Scope, whyUnsupported } from "../kafkaSettings.ts"
import { REGISTRY_SETTINGS, registrySettingName } from "../registrySettings.ts"
import type { Section } from "./draft.ts"
import { findIntendedName, ignoreUnknown } from "./inertKeys.ts"
import { dropSetting } from "./noticeable.ts"
import type { Property } from "./types.ts"

/** Includes librdkafka's names, the schema registry's and `acls.principal`, which onceover's YAML accepts. */
export const isClientSetting = (name: string): boolean =>
  KAFKA_SETTINGS.has(LIBRDKAFKA.get(name) ?? name) || REGISTRY_SETTINGS.includes(registrySettingName(name)) ||
  name === "acls.principal"

/** Settings that identify MirrorMaker's own clients, and must not carry over to onceover's. */
const MANAGED: ReadonlyMap<string, string> = new Map([
  ["group.id", "MirrorMaker's consumer joins no group; the flow's group.id names the group that stores its progress"],
  ["group.instance.id", "onceover's processes identify themselves in the flow's group"],
  ["transactional.id", "onceover sets its transactional ids, because exactly-once depends on them"],
  ["transaction.two.phase.commit.enable", "onceover manages its transactions, because exactly-once depends on them"]
])

const PER_FLOW = new Set(["auto.offset.reset", "isolation.level", "group.protocol"])

/** Why a known setting has no effect; null if it has one. `scope` null: the key has only a cluster prefix. */
const explainIgnored = (scope: Scope | null, name: string, value: string): string | null => {
  const setting = KAFKA_SETTINGS.get(name)
  if (setting === undefined) return null
  const always = setting.ignored ?? MANAGED.get(name)
  if (always !== undefined) return always
  if (scope === null && PER_FLOW.has(name)) {
    return "MirrorMaker ignores it under a cluster prefix; set it under a flow prefix, with consumer.override."
  }
  if (scope === null && name === "compression.type") {
    return "MirrorMaker ignores it under a cluster prefix; set it under a flow prefix, with producer.override."
  }
  if (scope !== null && !setting.scopes.includes(scope)) {
    return `Kafka's ${scope} client has no such setting, and ignores it`
  }
  // Only `share` can be meant for onceover: the other values are those of Kafka's consumer.
  if (name === "group.protocol" && value.toLowerCase() !== "share") {
    return "MirrorMaker's consumer joins no group; group.membership selects how onceover's members join"
  }
  if (name === "sasl.mechanism" && value === "") return "it is empty"
  const fixed = FIXED.get(name)
  return fixed === undefined || fixed.includes(value.toLowerCase())
    ? null
    : `onceover always uses ${fixed[0]}, because its guarantee depends on it; requests are still pipelined`
}

/** Why onceover cannot use this number; null if it can. */
const explainOutOfRange = (name: string, value: string): string | null => {
  const [min, max] = RANGES.get(name) ?? [0, KAFKA_SETTINGS.get(name)?.type === "whole number" ? 2 ** 31 - 1 : Infinity]
  if (/^\d+$/.test(value) && Number(value) < min) return `onceover allows at least ${min}`
  if (!/^\d+$/.test(value) || Number(value) <= max) return null
  return name === "max.in.flight.requests.per.connection"
    ? `onceover uses at most ${max}, because a broker cannot detect duplicate batches beyond that`
    : `onceover allows at most ${max}`
}

/** Returns true if the setting is to be imported. Otherwise records in `section` why it is ignored or rejected. */
export const acceptClientSetting = (
  section: Section,
  scope: Scope | null,
  written: string,
  from: Property
): boolean => {
  const name = LIBRDKAFKA.get(written) ?? written
  const why = explainIgnored(scope, name, from.value)
  if (why !== null) {
    dropSetting(section, name, from, why)
    return false
  }
  const limit = explainOutOfRange(name, from.value)
  if (limit !== null) {
    section.ignore(from, limit, "unsupported")
    return false
  }
  if (checkClientSettings([{ name, path: from.key, value: from.value, written: null }], scope).problems.length === 0) {
    return true
  }
  const unsupported = whyUnsupported(name)
  if (unsupported !== null) section.reject(from, unsupported)
  // A bad value is left to the loader, which validates it after resolving references.
  else if (KAFKA_SETTINGS.has(name)) return true
  else {
    const intended = findIntendedName(name, namesOf(scope))
    ignoreUnknown(section, from, intended && from.key.slice(0, -written.length) + intended)
  }
  return false
}

export const SECRET_COMMENT = "A secret in clear text. Use ${file:PATH:KEY} or ${env:NAME} to keep it out of this file."

/** Sets a client setting under `key`, with a comment if its value is a secret in clear text. */
export const setClientSetting = (section: Section, key: string, name: string, from: Property): void => {
  const isExposed = isSecretSetting(name) && from.value !== "" && !from.value.includes("${")
  section.set(key, from.value, from, isExposed ? SECRET_COMMENT : null)
}
