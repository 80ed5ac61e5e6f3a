/** Connects the detection of source gaps and truncation to the log, the metrics and on.source.gap. */
import { Deferred, Effect } from "effect"
import type { ResolvedFlow } from "../../config/types.ts"
import type { FlowMetrics } from "../../metrics/flowMetrics.ts"
import type { BindingName } from "../../txn/binding.ts"
import type { Cluster } from "../../wire/cluster.ts"
import type { FlowState } from "../status/flowState.ts"
import type { Log } from "../../util/log.ts"
import type { SourceMonitor } from "./lag.ts"
import { describeGap, GapWatch } from "./sourceGaps.ts"
import { describeTruncation, TruncationWatch } from "./truncation.ts"

interface MonitoredFlow {
  readonly flow: ResolvedFlow
  readonly state: FlowState
  readonly metrics: Pick<FlowMetrics, "sourceGap">
  readonly log: Log
  /** Completed with the reason when a gap must stop the flow. */
  readonly gap: Deferred.Deferred<string>
}

export const makeSourceMonitor = (
  { flow, gap, log, metrics, state }: MonitoredFlow,
  source: Cluster,
  binding: BindingName | null
): SourceMonitor => {
  const mode = flow.groupProtocol.value
  /** Only offsets that the flow has certainly not read stop it. Anything else is a warning. */
  const report = (message: string, records: number, mayStop: boolean): void => {
    const stops = flow.onSourceGap === "fail" && mayStop
    metrics.sourceGap(records)
    log(stops ? "error" : "warn", message)
    if (stops) Deferred.doneUnsafe(gap, Effect.succeed(`${message} (on.source.gap is fail)`))
  }
  return {
    cluster: source,
    groupId: flow.groupId,
    mode,
    committed: flow.isolationLevel === "read_committed",
    state,
    log,
    gaps: new GapWatch(),
    onGap: (found, isAccepted = false) => report(describeGap(found), found.atMost, found.atLeast > 0 && !isAccepted),
    // A consumer without a ledger detects truncation itself, when it validates its position.
    truncations: mode === "share" || binding === "ledger" ? new TruncationWatch(source) : null,
    onTruncated: (found) => report(describeTruncation(found), found.before - found.at, true)
  }
}
