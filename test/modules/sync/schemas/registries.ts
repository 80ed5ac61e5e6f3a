/** Two registry doubles, and a flow's copier between them. */
import { Effect } from "effect"
import type { ServerOptions } from "node:https"
import type { ResolvedConfig } from "../../../../src/config/types.ts"
import { makeCopier, openContext } from "../../../../src/sync/schemas/open.ts"
import { SchemaSync } from "../../../../src/sync/schemas/sync.ts"
import { CLUSTERS, flowOf, loadFlow, type Plain } from "../../../kit/configFile.ts"
import { type Definition, type RegistryDouble, startRegistry } from "../../../kit/registry.ts"
import { REGISTRY_KINDS, type RegistryKind } from "../../../kit/registryProfiles.ts"

export const scopedRegistry = (tls?: ServerOptions, kind?: RegistryKind) =>
  Effect.acquireRelease(Effect.promise(() => startRegistry(tls, kind)), (registry) => Effect.promise(registry.stop))

export const avro = (name: string, more: Omit<Definition, "schema"> = {}): Definition => ({
  schema: JSON.stringify({ type: "record", name, fields: [] }),
  ...more
})

export const referTo = (subject: string, version = 1) => ({ references: [{ name: "Part", subject, version }] })

/** What one process of a flow has. `topics` maps source topics to target topics. */
export const openProcess = (
  registries: { readonly east: Pick<RegistryDouble, "url">; readonly west: Pick<RegistryDouble, "url"> },
  settings: Plain,
  topics: Readonly<Record<string, string>> = { orders: "east.orders" },
  isActive: (topic: string) => boolean = () => true
) =>
  Effect.gen(function*() {
    const clusters = {
      east: { ...CLUSTERS.east, "schema.registry.url": registries.east.url },
      west: { ...CLUSTERS.west, "schema.registry.url": registries.west.url }
    }
    const loaded = yield* loadFlow(settings, { clusters })
    const list = Object.entries(topics).map(([source, target]) => ({ source, target }))
    const flow = flowOf(loaded)
    const context = yield* openContext(loaded.config as ResolvedConfig, flow, { topics: () => list })
    const sync = new SchemaSync(context, isActive)
    const pass = (isFinal = false) =>
      Effect.map(sync.pass(isFinal), ({ failures, warnings }) => [...failures.map(({ what }) => what), ...warnings])
    return { sync, pass, copier: makeCopier(context) }
  })

/** Karapace applies ACLs, which here allow every subject. */
export const openRegistry = (kind?: RegistryKind) =>
  Effect.map(scopedRegistry(undefined, kind), (registry) => Object.assign(registry, { readable: /./ }))

export const openPair = (source?: RegistryKind, target = source) =>
  Effect.all({ east: openRegistry(source), west: openRegistry(target) })

export const twoRegistries = openPair()

/** Each registry as the source in each mode. Only Confluent's can be the target of preserve-ids. */
export const SETUPS = REGISTRY_KINDS.flatMap((source) => [
  { mode: "preserve-ids", source, target: "confluent" as const },
  { mode: "translate-ids", source, target: source }
])
