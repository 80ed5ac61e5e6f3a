/** Connects the detection of source gaps to the gap policy. */
import { Effect } from "effect"
import type { ResolvedFlow } from "../../config/types.ts"
import type { FlowMetrics } from "../../metrics/flowMetrics.ts"
import type { EndOffsets } from "../../kafka/admin/endOffsets.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import { FlowState } from "../../flow/status/flowState.ts"
import type { Log } from "../../util/log.ts"
import { GapPolicy, type GapStore } from "./gapPolicy.ts"
import { type GapRules, makeGapRules } from "../../flow/state/storedGaps.ts"
import { type LogStartCheck, makeLogStartCheck } from "./logStartCheck.ts"
import type { GapError } from "../../kafka/group/errors.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { partitionNameOf } from "../../kafka/wire/partitionName.ts"
import { findGap, type FoundGap } from "./sourceGaps.ts"
import { confirmHeartbeats } from "../../topics/heartbeatContents.ts"
import { isHeartbeatTopic } from "../../flow/heartbeatTopics.ts"

/** What watches a flow's source for as long as the flow runs. */
export interface SourceMonitor {
  readonly cluster: Cluster
  readonly groupId: string
  readonly mode: "share" | "consumer"
  /** The flow reads with read_committed, so a partition ends at its last stable offset. */
  readonly committed: boolean
  readonly state: FlowState
  /**
   * By topic and partition: a share group's position at the previous check. The group skips deleted offsets silently, so only
   * this shows a gap. Every offset below it is acknowledged, or was reported.
   */
  readonly checkedPositions: Map<string, Array<number>>
  /** Completes once the gaps are stored. */
  readonly onGaps: (gaps: ReadonlyArray<FoundGap>) => Effect.Effect<void, WireError>
  readonly gapRules?: GapRules
  /** Receives the end offsets of each `observeLag`. */
  readonly onEnds?: (ends: EndOffsets) => Effect.Effect<void>
  readonly log: Log
}

interface MonitoredFlow {
  readonly flow: ResolvedFlow
  readonly state: FlowState
  readonly metrics: Pick<FlowMetrics, "sourceGap">
  readonly log: Log
  /** A command checks for gaps, and no lane is about to read. */
  readonly isPreview?: boolean
}

export type GapMonitor = SourceMonitor & Required<Pick<SourceMonitor, "gapRules">> & {
  readonly policy: GapPolicy
  readonly store: GapStore
  readonly checkLogStarts: LogStartCheck
}

export const makeSourceMonitor = (
  { flow, isPreview = false, log, metrics, state }: MonitoredFlow,
  source: Cluster,
  store: GapStore
): GapMonitor => {
  const mode = flow.groupProtocol.value
  const findHeartbeats = (gaps: ReadonlyArray<FoundGap>) => {
    const named = gaps.filter(({ topic }) => isHeartbeatTopic(flow, topic))
    return confirmHeartbeats(source, named.map(({ topic, topicId }) => ({ name: topic, id: topicId })))
  }
  const policy = new GapPolicy({ flow, store, findHeartbeats, log, countRecords: metrics.sourceGap })
  return {
    cluster: source,
    groupId: flow.groupId,
    mode,
    committed: flow.isolationLevel === "read_committed",
    state,
    log,
    checkedPositions: new Map(),
    policy,
    store,
    onGaps: (found) => policy.report(found),
    checkLogStarts: makeLogStartCheck(policy, store.cached, isPreview),
    gapRules: makeGapRules(store.cached)
  }
}

/**
 * The monitor of a flow that is not running, for a command. Like a flow that has just started, it has acknowledged nothing, so its
 * state is empty. No metric counts its gaps, and `policy.blocking` has those that would block a partition.
 */
export const makePreviewMonitor = (flow: ResolvedFlow, source: Cluster, store: GapStore, log: Log): GapMonitor => {
  const mode = flow.groupProtocol.value
  const state = new FlowState({ ...flow, mode, lanes: 0, wanted: flow.deliveryGuarantee, wallMs: 0 })
  return makeSourceMonitor({ flow, state, log, metrics: { sourceGap: () => {} }, isPreview: true }, source, store)
}

/**
 * Applies the gap policy to a consumer's position that the source no longer has. Returns the offset at which the consumer resumes,
 * or null if the gap blocks the partition.
 */
export const resolveConsumerGap = Effect.fnUntraced(function*(
  monitor: GapMonitor,
  topicId: string,
  gap: GapError
): Effect.fn.Return<number | null, WireError> {
  const { count: records, from, kind, message, partition, to, topic } = gap
  const at = { topic, topicId, partition }
  if (kind === "expired") {
    // The consumer first passes the deleted offsets that need no report.
    const lost = yield* findGap(monitor, at, { position: from, logStart: to })
    const next = lost === null ? to : lost.from
    if (next > from) return next
  }
  // The consumer is at `from`, and could resume at `to`. After a truncation, that is the lower offset.
  const range = kind === "expired"
    ? { kind: "deleted" as const, from, to }
    : { kind: "rewound" as const, from: to, to: from }
  yield* monitor.policy.report([{ ...at, ...range, records, message, isAccepted: false }])
  return monitor.policy.findBlocking(partitionNameOf(at)) === undefined ? to : null
})
