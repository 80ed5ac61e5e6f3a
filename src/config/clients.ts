/** A flow's client settings: those of the cluster, with the flow's overrides applied. */
import { hash } from "node:crypto"
import { Effect } from "effect"
import { type Codec, codecs } from "../kafka/wire/batch/recordBatch.ts"
import { groupOffsetReset } from "./flowStart.ts"
import { findFlow } from "./reverseFlow.ts"
import type { ClientSettingValues, ResolvedConfig, ResolvedFlow } from "./types.ts"

const clusterSettings = (config: ResolvedConfig, alias: string): ClientSettingValues =>
  config.clusters.get(alias)?.settings ?? {}

/** For reading the source. */
export const sourceSettings = (config: ResolvedConfig, flow: ResolvedFlow): ClientSettingValues => ({
  ...clusterSettings(config, flow.source),
  ...flow.consumerOverrides,
  // These can be set at several levels, so use the resolved values.
  "auto.offset.reset": groupOffsetReset(flow),
  "isolation.level": flow.isolationLevel
})

/** For writing to the target. */
export const targetSettings = (config: ResolvedConfig, flow: ResolvedFlow): ClientSettingValues => ({
  ...clusterSettings(config, flow.target),
  ...flow.producerOverrides
})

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
): ClientSettingValues => ({
  ...clusterSettings(config, flow[end]),
  ...flow.adminOverrides
})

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
