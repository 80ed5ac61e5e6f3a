/** Reports the hidden topics of a flow that has no failover check, because it runs until it has caught up, or sees no topic at all. */
import { Clock, Effect } from "effect"
import { judgeForFlow } from "../checks/failover/readiness.ts"
import { applyCheck, readVerdict, toFailoverStatus } from "../checks/failover/readiness/readinessVerdict.ts"
import { reportUnlisted } from "../checks/failover/unlistedTopics.ts"
import { runCheck } from "../flow/status/periodicCheck.ts"
import type { FailoverStatus } from "../metrics/failoverStatus.ts"
import { findHiddenTopics } from "../progress/lag/hiddenTopics.ts"
import { Clusters, Control, Flow } from "./services.ts"

const INTERVAL_MS = 30_000

/** Returns an effect that finds the hidden topics that the flow should be mirroring. */
export const makeHiddenTopicCheck = Effect.gen(function*() {
  const { config, flow } = yield* Flow
  const { controlLog, follower } = yield* Control
  const clusters = yield* Clusters
  const list = Effect.map(clusters.source.retrying(clusters.source.allTopics), (all) => ({
    onSource: new Set(all.map(({ name }) => name)),
    records: controlLog.cached()
  }))
  return Effect.flatMap(findHiddenTopics({ clusters, config, flow }, list), ({ hidden }) => {
    const missed = hidden.filter((topic) => follower.commands.may("records", topic))
    return reportUnlisted({ clusters, config, flow }, missed, null)
  })
})

/** Never ends. The flow has no leader yet, so each process checks for itself, and dates the topics by the stored verdict. */
export const showHiddenTopics = Effect.gen(function*() {
  const { checksFailover, flow, metrics, state } = yield* Flow
  if (!checksFailover) return yield* Effect.never
  const { controlLog } = yield* Control
  const publish = (status: FailoverStatus | null): void => {
    state.setFailover(status)
    metrics.failover(status)
  }
  const show = Effect.zipWith(yield* makeHiddenTopicCheck, Clock.currentTimeMillis, (hidden, atMs) => {
    const stored = readVerdict(controlLog.cached())
    const check = { atMs, findings: judgeForFlow(flow, hidden), locations: stored.locations }
    publish(hidden.length === 0 ? null : toFailoverStatus(applyCheck(stored, check, false), atMs))
  })
  const purpose = "check the source for hidden topics"
  const wait = Effect.sleep(INTERVAL_MS)
  const checks = runCheck(state, { owner: "hidden topics", purpose, uses: ["source"], check: show, wait })
  return yield* Effect.ensuring(checks, Effect.sync(() => publish(null)))
})
