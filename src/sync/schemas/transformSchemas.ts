/** Gives the transforms that read fields the schemas of the source's registry. That needs no `schemas.mode`. */
import { Effect, type Scope } from "effect"
import { REGISTRY_URL } from "../../config/registrySettings.ts"
import { needsSchemas } from "../../config/transforms.ts"
import type { ResolvedConfig, ResolvedFlow } from "../../config/types.ts"
import {
  type LookupTimes,
  openSourceSchemas,
  type SourceSchemas
} from "../../mirror/transforms/fields/sourceSchemas.ts"
import { TransformError } from "../../mirror/transforms/transformError.ts"

const loadRequests = Effect.promise(() => import("./schemaRequests.ts"))

/** Null if the source has no registry. It sends no request until a record needs a schema. */
export const openRegistrySchemas = Effect.fnUntraced(function*(
  config: ResolvedConfig,
  { source }: ResolvedFlow,
  times: LookupTimes
): Effect.fn.Return<SourceSchemas | null, TransformError, Scope.Scope> {
  if (config.clusters.get(source)?.settings[REGISTRY_URL] === undefined) return null
  const { openSchemaRequests } = yield* loadRequests
  const requests = yield* Effect.mapError(
    openSchemaRequests(config, source),
    ({ message }) => new TransformError({ message })
  )
  return yield* openSourceSchemas(requests, times)
})

/** Also null if no transform needs them. */
export const openTransformSchemas: typeof openRegistrySchemas = (config, flow, times) =>
  flow.transforms.some(needsSchemas) ? openRegistrySchemas(config, flow, times) : Effect.succeed(null)
