/** A flow's client settings: those of the cluster, with the flow's overrides applied. */
import { hash } from "node:crypto"
import { Effect } from "effect"
import { type Codec, codecs } from "../kafka/wire/batch/recordBatch.ts"
import { nameLogin, principalOf, STATED_PRINCIPAL } from "../kafka/wire/security/principal.ts"
import { groupOffsetReset } from "./flowStart.ts"
import { findFlow } from "./reverseFlow.ts"
import type { ClientSettingValues, ResolvedConfig, ResolvedFlow } from "./types.ts"

const clusterSettings = (config: ResolvedConfig, alias: string): ClientSettingValues =>
  config.clusters.get(alias)?.settings ?? {}

const changesLogin = (overrides: ClientSettingValues): boolean =>
  Object.keys(overrides).some((key) => /^(sasl\.|ssl\.(key|certificate))/.test(key))

/** `acls.principal` is about the cluster's own login, so it does not hold for a client that has another. */
const applyOverrides = (config: ResolvedConfig, alias: string, overrides: ClientSettingValues): ClientSettingValues => {
  const { [STATED_PRINCIPAL]: _, ...unstated } = clusterSettings(config, alias)
  return { ...changesLogin(overrides) ? unstated : clusterSettings(config, alias), ...overrides }
}

export const findStatedPrincipal = (config: ResolvedConfig, alias: string): string | null =>
  clusterSettings(config, alias)[STATED_PRINCIPAL]?.trim() ?? null

/** For reading the source. */
export const sourceSettings = (config: ResolvedConfig, flow: ResolvedFlow): ClientSettingValues => ({
  ...applyOverrides(config, flow.source, flow.consumerOverrides),
  // These can be set at several levels, so use the resolved values.
  "auto.offset.reset": groupOffsetReset(flow),
  "isolation.level": flow.isolationLevel
})

/** For writing to the target. */
export const targetSettings = (config: ResolvedConfig, flow: ResolvedFlow): ClientSettingValues =>
  applyOverrides(config, flow.target, flow.producerOverrides)

/** The codec for the batches that the source has uncompressed. */
export const compressionOf = (config: ResolvedConfig, flow: ResolvedFlow): Codec => {
  const wanted = targetSettings(config, flow)["compression.type"]?.trim().toLowerCase()
  return codecs.find((codec) => codec === wanted) ?? "none"
}

/** For admin requests to either cluster. */
export const adminSettings = (
  config: ResolvedConfig,
  flow: ResolvedFlow,
  end: "source" | "target"
): ClientSettingValues => applyOverrides(config, flow[end], flow.adminOverrides)

/** A flow reads the source, and writes and administers the target. */
export type ClientRole = "reader" | "writer" | "admin"

/** What the file shows about a client's login. It has no secret. */
export interface MirrorLogin {
  /** Tells it from the file's other logins on that cluster. */
  readonly name: string
  /** False for a certificate, a token or a ticket, which may change while `name` stays the same. */
  readonly isNamed: boolean
  /** `acls.principal`, if it holds for this login. */
  readonly stated: string | null
  /** The principal that the file suggests. */
  readonly presumed: string | null
}

export const findLogin = (config: ResolvedConfig, flow: ResolvedFlow, role: ClientRole): MirrorLogin => {
  const alias = role === "reader" ? flow.source : flow.target
  const overrides = { reader: flow.consumerOverrides, writer: flow.producerOverrides, admin: flow.adminOverrides }[role]
  const settings = applyOverrides(config, alias, overrides)
  const [name, isOwn] = [nameLogin(settings), changesLogin(overrides)]
  return {
    name: name ?? (isOwn ? `${role} of ${flow.name}` : "unnamed"),
    isNamed: name !== null,
    stated: isOwn ? null : findStatedPrincipal(config, alias),
    presumed: principalOf(settings)
  }
}

export type SelectSettings = (config: ResolvedConfig, flow: ResolvedFlow) => ClientSettingValues

const LOGIN_SETTING = /^(sasl|ssl|https)\./

/** A client's settings with the secrets that the referenced files hold now. Any other change needs a reload. */
export const rereadSecrets = (
  config: ResolvedConfig,
  flow: ResolvedFlow,
  select: SelectSettings
): Effect.Effect<ClientSettingValues> => {
  const settings = select(config, flow)
  if (config.rereadReferences === undefined) return Effect.succeed(settings)
  return Effect.map(config.rereadReferences, (latest) => {
    const current = select(latest, findFlow(latest, flow.name) ?? flow)
    return { ...settings, ...Object.fromEntries(Object.entries(current).filter(([key]) => LOGIN_SETTING.test(key))) }
  })
}

/** Clients with the same identity see the same topics and records, so they may share what they have read. */
export const identifyClient = (alias: string, settings: Readonly<Record<string, unknown>>): string =>
  hash("sha256", JSON.stringify([alias, settings]))
