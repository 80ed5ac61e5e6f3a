/** Reports the broker limits that slow a flow down (quotas, the request size) in the log, /status and the metrics. */
import { Clock, Effect } from "effect"
import type { FlowMetrics } from "../../metrics/flowMetrics.ts"
import { formatBytes } from "../../util/byteSize.ts"
import type { QuotaName } from "../../kafka/wire/client/throttle.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import { nowMs } from "../../kafka/wire/retry.ts"
import type { FlowState } from "./flowState.ts"
import { aboutFlow, type Finding, makeFinding } from "../findings/finding.ts"
import type { ProblemOwner } from "./problems.ts"
import { rest } from "../../util/pace.ts"

const INTERVAL_MS = 1_000
/** A client that stays just below its quota is throttled only now and then. Throttling has ended after this long without one. */
const QUIET_MS = 60_000
/**
 * A short throttle of a fetch or a write can be from a byte rate or from request_percentage. The latter also throttles other
 * requests, such as heartbeats, so the report waits this long for one.
 */
const PROOF_WAIT_MS = 10_000

interface Flow {
  readonly state: FlowState
  readonly metrics: Pick<FlowMetrics, "throttled">
}

const describeTotal = (state: FlowState, alias: string): string =>
  `${(state.throttling.get(alias)?.seconds ?? 0).toFixed(1)} s of throttle time so far`

/** A limit is a note in /status, because the flow goes on. A quota's id begins with its cluster's alias. */
const makeOwner = (state: FlowState): ProblemOwner => ({
  name: "limits",
  isTask: true,
  chooseLevel: () => "warn",
  describeEnd: (_subjects, _count, { id = "" }) => {
    const [alias, throttling] = [...state.throttling].find(([known]) => id.startsWith(`${known} `)) ?? []
    if (alias === undefined) return `requests to "${state.target}" have their configured size again`
    return throttling?.quota === null
      ? `"${alias}" no longer throttles the flow (${describeTotal(state, alias)})`
      : `"${alias}" now throttles the flow for another quota`
  }
})

/** Returns a function that updates the throttle time and returns the message for the cluster's quota, if one is exceeded. */
const watchQuota = ({ name, quotas }: Cluster, { metrics, state }: Flow) => {
  let countedMs = 0
  let throttledSinceMs: number | null = null
  let quota: QuotaName | null = null
  return (now: number, isLast: boolean): ReadonlyArray<Finding> => {
    const { untilMs } = quotas.period
    const elapsedMs = Math.max(countedMs, quotas.totalMs - Math.max(0, untilMs - now))
    const added = (elapsedMs - countedMs) / 1000
    countedMs = elapsedMs
    metrics.throttled(name, added)
    if (quotas.exceeded === null) return []
    const seconds = Number(((state.throttling.get(name)?.seconds ?? 0) + added).toFixed(3))
    throttledSinceMs = now - untilMs < QUIET_MS ? throttledSinceMs ?? now : null
    const mayGuess = isLast || now - (throttledSinceMs ?? now) >= PROOF_WAIT_MS
    quota = throttledSinceMs === null ? null : quotas.findProven(now) ?? quota ?? (mayGuess ? quotas.exceeded : null)
    state.throttling.set(name, { seconds, quota })
    if (quota === null || seconds === 0) return []
    const message = `"${name}" throttles the flow: the quota ${quota} is exceeded (${describeTotal(state, name)}). ` +
      "The flow continues at the rate that the quota allows. To mirror faster, raise the quota of its user or client.id"
    return [makeFinding("broker-limit", aboutFlow(state.name), message, { id: `${name} ${quota}` })]
  }
}

/** Takes the monotonic time. */
const findRequestLimit = (flow: string, { name, requestSize }: Cluster, now: number): ReadonlyArray<Finding> => {
  const limit = requestSize.limit(now)
  if (limit === null) return []
  const [symptom, remedy] = limit.cause === "timeout"
    ? [
      "does not respond within request.timeout.ms to",
      "Raise producer.override.request.timeout.ms, or lower producer.override.max.request.size"
    ]
    : [
      "closes the connection on",
      "Set producer.override.max.request.size to the brokers' socket.request.max.bytes or less"
    ]
  const message = `"${name}" ${symptom} requests of ${formatBytes(limit.rejectedBytes)}, ` +
    `so requests are now limited to ${formatBytes(limit.maxBytes)}. ${remedy}`
  return [makeFinding("broker-limit", aboutFlow(flow), message)]
}

/** Returns a function that counts a wait for max.bytes.per.second as throttle time on the target. */
export const makeLimitReporter = ({ metrics, state }: Flow): Effect.Effect<(ms: number) => void> =>
  Effect.clockWith((clock) =>
    Effect.succeed((ms: number) => {
      const { quota = null, seconds = 0 } = state.throttling.get(state.target) ?? {}
      state.throttling.set(state.target, { quota, seconds: Number((seconds + ms / 1000).toFixed(3)) })
      state.rateLimitedUntilMs = clock.currentTimeMillisUnsafe() + ms
      metrics.throttled(state.target, ms / 1000)
    })
  )

/** Runs for as long as the flow does. The task appears in /status once a limit has been reached. */
export const reportLimits = (
  { source, target }: { readonly source: Cluster; readonly target: Cluster },
  flow: Flow
): Effect.Effect<never> =>
  Effect.suspend(() => {
    const { state } = flow
    state.targetThrottle = () => target.quotas.period
    state.sourceThrottle = () => source.quotas.period
    const quotas = [source, target].map((cluster) => watchQuota(cluster, flow))
    const owner = makeOwner(state)
    const update = (isLast: boolean) =>
      Effect.zipWith(Clock.currentTimeMillis, nowMs, (atMs, monotonic) => {
        state.problems.report(owner, [
          ...quotas.flatMap((watch) => watch(atMs, isLast)),
          ...findRequestLimit(state.name, target, monotonic)
        ])
      })
    // The last update covers a run that ends within the interval.
    return Effect.ensuring(Effect.forever(Effect.andThen(update(false), rest(INTERVAL_MS))), update(true))
  })
