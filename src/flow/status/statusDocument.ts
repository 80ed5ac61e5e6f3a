/** Builds what /status shows of a flow from this process's own state. */
import { formatTime, listFirst } from "../../util/text.ts"
import type { FlowMetrics, GroupSyncState } from "../../metrics/flowMetrics.ts"
import type { FlowSample } from "../../metrics/history.ts"
import type { ControlStatus, StatusInput } from "../../metrics/status.ts"
import { PAUSE_MS } from "../../kafka/wire/client/throttle.ts"
import { type FlowState, isLagStale, type PartitionState } from "./flowState.ts"
import { layOutRemedies, toAdviceStatus } from "../findings/remedy.ts"
import { type Advice, aboutFlow, describeFinding, type Finding, makeFinding, nameSubject } from "../findings/finding.ts"
import { isNote, type OpenFinding, selectBlocking } from "./problems.ts"
import { partitionNameOf } from "../../kafka/wire/partitionName.ts"
import { findDefinition } from "../../catalog/catalog.ts"
import { sum } from "../../util/sum.ts"
import { hasPeers } from "./peers.ts"
import { GROUPS_TASK } from "./taskAges.ts"

interface ReportedFlow {
  readonly state: FlowState
  readonly metrics: FlowMetrics
}

const iso = (ms: number): string => new Date(ms).toISOString()

/** Positions and lag come from polls of the source. Lanes may have mirrored more since the last one that it responded to. */
const listPartitions = (
  state: FlowState,
  wallMs: number
): ReadonlyArray<PartitionState & { readonly lastKnownLag?: number }> =>
  [...state.partitions.values()].map((at) =>
    isLagStale(at, wallMs)
      ? { ...at, position: null, lag: null, lagSeconds: null, ...at.lag !== null && { lastKnownLag: at.lag + at.held } }
      : at.held === 0
      ? at
      : { ...at, lag: (at.lag ?? 0) + at.held }
  )

/** The fields of a partition that a problem blocks. */
export const describeBlock = ({ message, remedies }: Advice) => ({
  state: "blocked" as const,
  reason: message,
  ...remedies.length > 0 && { remedyLines: layOutRemedies(remedies) }
})

/** Null if one of the values is unknown, or if there are none. */
const combine = (values: ReadonlyArray<number | null>, add: (a: number, b: number) => number): number | null =>
  values.length > 0 && values.every((value) => value !== null) ? values.reduce((a, b) => add(a, b)) : null

export const listThrottling = ({ rateLimitedUntilMs, target, throttling }: FlowState, wallMs: number) =>
  [...throttling].map(([cluster, { quota, seconds }]) => {
    const isRateLimited = cluster === target && wallMs < rateLimitedUntilMs + PAUSE_MS
    return { cluster, seconds, quota: quota ?? (isRateLimited ? "max.bytes.per.second" : null) }
  })

const listMasks = ({ masks }: FlowMetrics) =>
  masks.list().map(({ mask: { transform }, paths, records, topic }) => ({
    transform,
    topic,
    records,
    matches: Object.fromEntries(paths.map(({ matched, path }) => [path, matched]))
  }))

/** A partition that a share group has not begun has no offset to sync. */
const READY_STATES: ReadonlySet<string> = new Set(["synced", "unbegun"])

const toGroupStatus = (state: FlowState, synced: GroupSyncState, wallMs: number) => {
  const { behind, group, isBehindUnknown, partitions } = synced
  const age = state.taskAges.groups.get(group)
  const wasSynced = partitions.has("synced") && partitions.keys().every((one) => READY_STATES.has(one))
  return {
    group,
    ready: wasSynced && age?.isOverdue(wallMs) !== true,
    behindRecords: behind,
    ...isBehindUnknown === true && { isBehindUnknown },
    partitions: Object.fromEntries(partitions),
    ...(age === undefined ? {} : { syncedAt: formatTime(age.succeededAtMs) })
  }
}

/** Group sync sees neither a hidden group nor any offset in a hidden topic, so the failover check adds what it knows of those. */
export const listGroups = ({ metrics, state }: ReportedFlow, wallMs: number) => {
  const { findings = [], topics = [] } = state.failover ?? {}
  const hidden = findings.filter((one) => findDefinition(one.code)?.hidesSubject === true && !isNote(one))
  const listHidden = (kind: string) =>
    new Set(hidden.flatMap(({ subject }) => subject.kind === kind ? [subject.name] : []))
  const hiddenTopics = listHidden("topic")
  const readers = topics.flatMap((one) => hiddenTopics.has(one.topic) ? one.readers : [])
  const unsynced = listHidden("group").union(new Set(readers))
  // Nor does it see a group's offsets in the copies of a two-way mirror.
  const uncounted = findings.filter((one) =>
    findDefinition(one.code)?.mayCauseRereads === true && one.records === null && !isNote(one)
  )
  const unknown = unsynced.union(new Set(uncounted.map(({ subject }) => subject.name)))
  const synced = metrics.groupStates().map((one) =>
    toGroupStatus(state, unknown.has(one.group) ? { ...one, isBehindUnknown: true } : one, wallMs)
  )
  // Only the leader syncs groups, and a table of the hidden ones alone would look complete.
  const isSyncing = state.taskAges.tasks.has(GROUPS_TASK)
  const unlisted = isSyncing ? [...unsynced.difference(new Set(synced.map(({ group }) => group)))] : []
  return [
    ...synced.map((one) => unsynced.has(one.group) ? { ...one, ready: false } : one),
    ...unlisted.map((group) => ({ group, ready: false, behindRecords: 0, isBehindUnknown: true, partitions: {} }))
  ]
}

const IDLE = "it has nothing to do, because every topic is promoted"

/** The last result of a periodic task counts only while it is recent. */
const listTasks = (state: FlowState, wallMs: number): ReadonlyArray<typeof ControlStatus.Type> => {
  const [flow, isIdle] = [aboutFlow(state.name), state.isUnprotected(wallMs)]
  const reports = new Map(state.problems.listTasks().map((task) => [task.name, task]))
  return [...new Set([...reports.keys(), ...state.taskAges.tasks.keys()])].flatMap((task) => {
    const [last, age] = [reports.get(task), state.taskAges.tasks.get(task)]
    const toStatus = (problems: ReadonlyArray<Finding>, isElsewhere = false) => {
      const sorted = problems.toSorted((a, b) => Number(isNote(a)) - Number(isNote(b)))
      return [{
        task,
        state: isElsewhere ? "elsewhere" as const : problems.every(isNote) ? "ok" as const : "problem" as const,
        reasonDetails: sorted.map(toAdviceStatus),
        at: formatTime(last?.atMs ?? null),
        ...(age === undefined ? {} : { succeededAt: formatTime(age.succeededAtMs) })
      }]
    }
    if (age !== undefined && isIdle) return toStatus([makeFinding("task-note", flow, IDLE)])
    if (age?.isOverdue(wallMs) === true) return toStatus([makeFinding("task-failed", flow, age.describeOverdue())])
    return last === undefined ? [] : toStatus(last.problems, last.isElsewhere)
  })
}

/** The reason of a blocked flow. */
export const describeBlockage = (stalls: ReadonlyArray<OpenFinding>, blocks: ReadonlyArray<OpenFinding>): string => {
  // A partition is listed without its command, because other text may follow.
  const reasons = [...stalls.map(describeFinding), ...blocks.map((one) => `${nameSubject(one)}: ${one.message}`)]
  return listFirst(reasons, 3, "; ")
}

/** Reports "running" only if records can flow. A stall or a blocked partition is reported as "blocked". */
export const describeState = (state: FlowState): Pick<FlowState, "reason" | "state"> => {
  const stalls = selectBlocking(state.problems.list(), "flow")
  const blocks = state.state === "running" ? state.blocks : []
  // A starting flow shows what it is waiting for, such as topics that the target has not created yet.
  if (stalls.length + blocks.length === 0 || (state.state !== "running" && state.state !== "starting")) {
    return { state: state.state, reason: state.reason }
  }
  return { state: state.state === "running" ? "blocked" : state.state, reason: describeBlockage(stalls, blocks) }
}

/** Samples the values that the web page plots. */
export const sampleFlows = (handles: ReadonlyArray<ReportedFlow>, wallMs: number): ReadonlyArray<FlowSample> =>
  handles.map(({ metrics, state }) => {
    const { bytesMirrored, recordsMirrored } = metrics.totals()
    const lag = combine(listPartitions(state, wallMs).map((p) => p.lag), (a, b) => a + b)
    const own = { flow: state.name, records: recordsMirrored, bytes: bytesMirrored, lag }
    if (!hasPeers(state.peers)) return own
    return { ...own, recordsPerSecond: sum([...state.partitions.values()].map((at) => state.measureRate(at, wallMs))) }
  })

export const describeFlow = (
  { metrics, state }: ReportedFlow,
  wallMs: number
): Omit<StatusInput["flows"][number], "contacts" | "summary"> => {
  const known = state.guarantee.effective !== "unknown"
  const partitions = listPartitions(state, wallMs)
  const described = describeState(state)
  const blocks = new Map(state.blocks.map((one) => [nameSubject(one), describeBlock(one)]))
  const secondsAtRisk = state.secondsAtRisk(wallMs)
  const masks = listMasks(metrics)
  const { whyBroken } = state.transformCalls
  return {
    name: state.name,
    source: state.source,
    target: state.target,
    mode: state.mode,
    guarantee: known ? state.guarantee : { ...state.guarantee, effective: null, binding: null },
    ...described,
    ...whyBroken !== null && { brokenTransform: whyBroken },
    since: iso(state.visibleSinceMs),
    lanes: state.lanes,
    processes: null,
    totals: metrics.totals(),
    lagSeconds: combine(partitions.map((p) => p.lagSeconds), Math.max),
    // The last poll of the lag may precede whatever blocks the flow.
    secondsAtRisk: described.state === "blocked" && secondsAtRisk === 0 ? null : secondsAtRisk,
    ...(state.failover === null && state.topicStates.size === 0 ? {} : { failover: state.failover }),
    topics: [...state.topicStates].map(([topic, topicState]) => ({ topic, state: topicState })),
    groups: listGroups({ metrics, state }, wallMs),
    control: listTasks(state, wallMs),
    ...(masks.length === 0 ? {} : { masks }),
    ...(state.throttling.size === 0 ? {} : { throttling: listThrottling(state, wallMs) }),
    partitions: partitions.map((p) => ({
      topic: p.topic,
      partition: p.partition,
      targetTopic: state.routeName(p.targetTopic),
      position: p.position,
      lag: p.lag,
      ...p.lastKnownLag !== undefined && { lastKnownLag: p.lastKnownLag },
      lagSeconds: p.lagSeconds,
      rate: state.measureRate(state.partitions.get(partitionNameOf(p)) ?? p, wallMs),
      latencySeconds: p.latencySeconds,
      ...blocks.get(partitionNameOf(p)) ?? { state: "running", reason: null }
    }))
  }
}
