/**
 * Decides when a flow is idle, so that its periodic checks slow down (util/pace.ts). One service may run hundreds of flows over
 * metered links, and most of them have nothing to mirror at any moment.
 *
 * Only a flow with `failover.enabled: false` becomes idle, because no standby depends on its checks. It detects failures as quickly as
 * before, unless it has a single process. Records are not delayed, because a fetch returns as soon as there is one. The lag is still
 * polled before it grows stale, so an outage wakes the flow.
 */
import { Clock, Effect } from "effect"
import { isCollecting } from "../config/purpose.ts"
import { CurrentPace, PACE_TICK_MS } from "../util/pace.ts"
import { isLagStale } from "../flow/status/flowState.ts"
import { Clusters, Control, Flow } from "./services.ts"

/** How many checks in a row must find nothing to do. */
const QUIET_CHECKS = 5

/** Never ends, unless the flow may fail over. */
export const watchIdleness = Effect.gen(function*() {
  const { catchUp, flow, state } = yield* Flow
  if (!isCollecting(flow) || catchUp !== null) return
  const { source, target } = yield* Clusters
  const { follower, leadership } = yield* Control
  const pace = yield* CurrentPace
  const isQuiet = (wallMs: number): boolean =>
    !leadership.isOutOfTouch() && source.problems().length + target.problems().length === 0 &&
    state.partitions.values().every((at) => at.lag === 0 && !isLagStale(at, wallMs))
  const countRecords = (): number => state.mirrored + state.deadLettered + state.skipped
  let [records, quietChecks] = [countRecords(), 0]
  const wake = (): void => {
    quietChecks = 0
    pace.set("busy")
  }
  const check = Effect.map(Clock.currentTimeMillis, (wallMs) => {
    if (countRecords() !== records || !isQuiet(wallMs)) wake()
    else if (++quietChecks >= QUIET_CHECKS) pace.set(leadership.isAlone() ? "idle-alone" : "idle")
    records = countRecords()
    pace.tick()
  })
  yield* Effect.raceAllFirst([
    Effect.forever(Effect.delay(check, PACE_TICK_MS)),
    follower.commanded.forEach(wake),
    leadership.rebalanced.forEach(wake)
  ]).pipe(Effect.ensuring(Effect.sync(wake)))
})
