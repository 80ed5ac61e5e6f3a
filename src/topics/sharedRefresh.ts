/**
 * Skips the topic refreshes that would find nothing.
 *
 * - A process other than the leader only lists the source's topics. The leader watches the target for all of them, and stores the id
 *   of a target topic that was recreated.
 * - A flow with `failover.enabled: false` only compares the listings of both clusters, which it shares with the other flows of its
 *   process. There may be hundreds, and no standby depends on their checks.
 */
import { Effect } from "effect"
import { identifyClient, sourceSettings, targetSettings } from "../config/clients.ts"
import type { Cluster } from "../kafka/wire/cluster.ts"
import type { WireError } from "../kafka/wire/errors.ts"
import { nowMs } from "../kafka/wire/retry.ts"
import { CurrentPace } from "../util/pace.ts"
import type { ConnectedFlow } from "./connectedFlow.ts"
import { digestRecentTopics, digestTopics } from "./recentListings.ts"
import { listStoredRoutes } from "../flow/state/routes.ts"
import { isCollecting } from "../config/purpose.ts"

/** The leader may be frozen, or have other topics in its file. A refresh also checks what no listing shows, such as loops. */
const MAX_SKIPPED_MS = 60_000

export interface RefreshConditions {
  /** Whether the outcome of a refresh depends only on the clusters' topics. */
  readonly isPlain: () => boolean
  readonly leads: () => boolean
}

/** Returns `refresh`, except that it yields false at once if it may be skipped and no topic has changed. */
export const shareRefresh = (
  { clusters: { source, target }, config, controlLog, flow }: Pick<
    ConnectedFlow,
    "clusters" | "config" | "controlLog" | "flow"
  >,
  refresh: Effect.Effect<boolean, WireError>,
  { isPlain, leads }: RefreshConditions
): Effect.Effect<boolean, WireError> => {
  const describeAsFollower = Effect.map(
    digestTopics(source),
    (digest) =>
      [digest, ...listStoredRoutes(controlLog.cached(), ["target", "routed"]).map(({ targetId }) => targetId)].join()
  )
  const digestShared = (cluster: Cluster, identity: string) =>
    digestRecentTopics(cluster, identity, flow.refreshTopicsIntervalMs)
  const describeShared = Effect.suspend(() =>
    Effect.zipWith(
      digestShared(source, identifyClient(flow.source, sourceSettings(config, flow))),
      digestShared(target, identifyClient(flow.target, targetSettings(config, flow))),
      (ofSource, ofTarget) => `${ofSource} ${ofTarget}`
    )
  )
  const describeTopics = Effect.suspend((): Effect.Effect<string | null, WireError> => {
    if (!isPlain() || controlLog.problem() !== null) return Effect.succeed(null)
    if (isCollecting(flow)) return describeShared
    return leads() ? Effect.succeed(null) : describeAsFollower
  })
  let last: { readonly atMs: number; readonly topics: string } | null = null
  return Effect.gen(function*() {
    const atMs = yield* nowMs
    const topics = yield* describeTopics
    if (topics === last?.topics && atMs - last.atMs < (yield* CurrentPace).stretchRest(MAX_SKIPPED_MS)) return false
    last = null
    const hasOtherNames = yield* refresh
    if (topics !== null) last = { atMs, topics }
    return hasOtherNames
  })
}
