/** Opens the connections from which a command reads snapshots of a flow. */
import { Effect, Scope } from "effect"
import type { ResolvedConfig, ResolvedFlow } from "../../config/types.ts"
import { connectFlow, connectTarget, type TargetClusters } from "../../flow/connect.ts"
import { openReadOnlyControlLog } from "../../flow/control/controlLog.ts"
import type { FlowReader } from "../../checks/failover/reader.ts"
import { toKnown, toUnknown } from "../../flow/findings/observed.ts"
import { groupsOfMirrors } from "../../sync/groups/internalGroups.ts"
import { makeOriginTranslation, openGroupPass } from "./offsets/openFlow.ts"
import { assertSameSource } from "../../topics/sourceCluster.ts"
import { listStoredTopics } from "../../flow/state/identities.ts"

const makeReader = Effect.fnUntraced(function*(
  config: ResolvedConfig,
  flow: ResolvedFlow,
  { target, targetAdmin }: TargetClusters,
  clusters: FlowReader["clusters"]
) {
  const controlLog = yield* openReadOnlyControlLog(target, flow.name)
  // The passes share the offset map, which is read only if one is needed.
  const groupPass = yield* Effect.cached(Scope.provide(openGroupPass(config, flow), yield* Effect.scope))
  const passGroups: FlowReader["passGroups"] = (request) => Effect.flatMap(groupPass, (pass) => pass(request))
  const mirrorGroups = yield* Effect.cached(
    Effect.suspend(() => groupsOfMirrors(target, listStoredTopics(flow, controlLog.cached())))
  )
  const translateOrigins = yield* makeOriginTranslation(config, flow)
  const reader: FlowReader = {
    config,
    flow,
    clusters,
    target,
    targetAdmin,
    controlLog,
    passGroups,
    translateOrigins,
    mirrorGroups
  }
  return reader
})

/** Fails unless both clusters respond, and the source is the one that the flow has mirrored. */
export const openReader = Effect.fnUntraced(function*(config: ResolvedConfig, flow: ResolvedFlow) {
  const clusters = yield* connectFlow(config, flow)
  const reader = yield* makeReader(config, flow, clusters, toKnown(clusters))
  yield* assertSameSource({ config, flow, clusters }, yield* reader.controlLog.read)
  return reader
})

/** Sends no request to the source, whose parts of a snapshot are then unknown for this `reason`. */
export const openTargetReader = (config: ResolvedConfig, flow: ResolvedFlow, reason: string) =>
  Effect.flatMap(connectTarget(config, flow), (clusters) => makeReader(config, flow, clusters, toUnknown(reason)))
