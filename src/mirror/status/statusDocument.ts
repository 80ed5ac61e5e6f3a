/** Builds the /status document from the flows' states. */
import { listFirst } from "../../util/text.ts"
import type { FlowMetrics, GroupSyncState } from "../../metrics/flowMetrics.ts"
import type { FlowSample } from "../../metrics/history.ts"
import type { StatusInput } from "../../metrics/status.ts"
import { PAUSE_MS, type ThrottlePeriod } from "../../wire/client/throttle.ts"
import type { FlowState, PartitionState } from "./flowState.ts"
import { partitionNameOf } from "../../wire/partitionName.ts"

interface ReportedFlow {
  readonly state: FlowState
  readonly metrics: FlowMetrics
}

const iso = (ms: number): string => new Date(ms).toISOString()
const MILLIS = 1000

/** Positions and lag come from polls of the source. Lanes may have mirrored more since the last one that it responded to. */
const listPartitions = (state: FlowState, nowMs: number): ReadonlyArray<PartitionState> => {
  const all = [...state.partitions.values()]
  return state.isLagStale(nowMs) ? all.map((at) => ({ ...at, position: null, lag: null, lagSeconds: null })) : all
}

/** Null if no partition's is known. */
const maxLagSeconds = (partitions: ReadonlyArray<PartitionState>): number | null =>
  partitions.reduce<number | null>(
    (most, { lagSeconds }) => lagSeconds === null ? most : Math.max(most ?? 0, lagSeconds),
    null
  )

const listThrottling = ({ rateLimitedUntilMs, target, throttling }: FlowState, nowMs: number) =>
  [...throttling].map(([cluster, { quota, seconds }]) => {
    const isRateLimited = cluster === target && nowMs < rateLimitedUntilMs + PAUSE_MS
    return { cluster, seconds, quota: quota ?? (isRateLimited ? "max.bytes.per.second" : null) }
  })

/** A partition that a share group has not begun has no offset to sync. */
const READY_STATES: ReadonlySet<string> = new Set(["synced", "unbegun"])

/** Group sync knows how far its commit lags. The failover check also counts the records that have another order on the target. */
const countRereads = ({ failover }: FlowState, group: string): number =>
  failover?.findings.find(({ code, subject }) => code === "group-rereads" && subject.name === group)?.records ?? 0

const toGroupStatus = (state: FlowState, { behind, group, partitions }: GroupSyncState) => ({
  group,
  ready: partitions.has("synced") && partitions.keys().every((one) => READY_STATES.has(one)),
  behindRecords: behind + countRereads(state, group),
  partitions: Object.fromEntries(partitions)
})

/** The flow is reported as blocked if the target takes longer than this to respond. */
const SILENT_MS = 10_000

/** A quota normally only slows a flow. It is reported as blocking if nothing was mirrored for this long. */
const STARVED_MS = 120_000

/** Reports "running" only if records can flow. A stall, an unresponsive target or a blocked partition is reported as "blocked". */
export const visibleState = (
  state: FlowState,
  nowMs: number
): { readonly state: FlowState["state"]; readonly reason: string | null } => {
  if (state.state !== "running") {
    // A starting flow shows what it is waiting for, such as topics that the target has not created yet.
    const waits = state.state === "starting" && state.stalls.length > 0 ? listFirst(state.stalls, 3, "; ") : null
    return { state: state.state, reason: state.reason ?? waits }
  }
  const reasons = [...state.stalls, ...state.blocked.map((p) => `${partitionNameOf(p)}: ${p.reason ?? "blocked"}`)]
  const silentMs = nowMs - (state.waitingSinceMs ?? nowMs)
  if (reasons.length === 0 && silentMs >= SILENT_MS) {
    reasons.push(`"${state.target}" has not responded to produced records for ${Math.floor(silentMs / MILLIS)} s`)
  }
  const starved = (cluster: string, heldBack: ThrottlePeriod, remedy: string): void => {
    const heldMs = nowMs - (state.throttledSinceMs(nowMs, heldBack) ?? nowMs)
    if (reasons.length > 0 || heldMs < STARVED_MS) return
    reasons.push(
      `"${cluster}" throttles the flow with a quota, and nothing was mirrored for ${
        Math.floor(heldMs / MILLIS)
      } s. ${remedy}`
    )
  }
  starved(
    state.target,
    state.targetThrottle(),
    "Even the smallest transaction may time out: raise the quota or producer.override.transaction.timeout.ms"
  )
  starved(
    state.source,
    state.sourceThrottle(),
    "A broker never returns a batch that is larger than about 10 seconds of consumer_byte_rate: raise the quota"
  )
  if (reasons.length === 0) return { state: "running", reason: null }
  return { state: "blocked", reason: listFirst(reasons, 3, "; ") }
}

/** Samples the values that the web page plots. */
export const sampleFlows = (handles: ReadonlyArray<ReportedFlow>, nowMs: number): ReadonlyArray<FlowSample> =>
  handles.map(({ metrics, state }) => {
    const lags = listPartitions(state, nowMs).flatMap((p) => p.lag === null ? [] : [p.lag])
    const { bytesMirrored, recordsMirrored } = metrics.totals()
    const lag = lags.length === 0 ? null : lags.reduce((sum, one) => sum + one, 0)
    return { flow: state.name, records: recordsMirrored, bytes: bytesMirrored, lag }
  })

export const buildStatusDocument = (
  handles: ReadonlyArray<ReportedFlow>,
  service: { readonly version: string; readonly startedAtMs: number; readonly nowMs: number }
): StatusInput => ({
  service: { name: "onceover", version: service.version },
  startedAt: iso(service.startedAtMs),
  uptimeSeconds: (service.nowMs - service.startedAtMs) / MILLIS,
  flows: handles.map(({ metrics, state }) => {
    const known = state.guarantee.effective !== "unknown"
    const partitions = listPartitions(state, service.nowMs)
    return {
      name: state.name,
      source: state.source,
      target: state.target,
      mode: state.mode,
      guarantee: known ? state.guarantee : { ...state.guarantee, effective: null, binding: null },
      ...visibleState(state, service.nowMs),
      since: iso(state.sinceMs),
      lanes: state.lanes,
      totals: metrics.totals(),
      lagSeconds: maxLagSeconds(partitions),
      secondsAtRisk: state.secondsAtRisk(service.nowMs),
      ...(state.failover === null && state.topicStates.size === 0 ? {} : { failover: state.failover }),
      pausedTopics: state.pausedTopics,
      topics: [...state.topicStates].map(([topic, topicState]) => ({ topic, state: topicState })),
      groups: metrics.groupStates().map((group) => toGroupStatus(state, group)),
      control: [...state.tasks].map(([task, { atMs, reasons, state: taskState }]) => ({
        task,
        state: taskState,
        reasons,
        at: atMs === null ? null : iso(atMs)
      })),
      ...(state.throttling.size === 0 ? {} : { throttling: listThrottling(state, service.nowMs) }),
      partitions: partitions.map((p) => ({
        topic: p.topic,
        partition: p.partition,
        targetTopic: p.targetTopic,
        position: p.position,
        lag: p.lag,
        lagSeconds: p.lagSeconds,
        rate: p.rate?.perSecond(service.nowMs, state.createdAtMs) ?? 0,
        latencySeconds: p.latencySeconds,
        state: p.state,
        reason: p.reason
      }))
    }
  })
})
