/** What every stage of `reverse` works with. */
import { Effect } from "effect"
import { oppositeOf } from "../../config/reverseFlow.ts"
import type { ResolvedFlow } from "../../config/types.ts"
import { type CommandSender, openSender } from "../../mirror/state/commandRecords/sender.ts"
import { connectFlow, type FlowClusters } from "../../mirror/connect.ts"
import type { Finding, Remedy } from "../../mirror/state/findings/finding.ts"
import type { WatchedRun } from "../commandRun.ts"
import type { ReverseRequest } from "./report.ts"

export interface ConnectedDirection {
  readonly flow: ResolvedFlow
  readonly clusters: FlowClusters
  readonly sender: CommandSender
}

/** `flow` is the direction that closes. Its target is the new primary, and its source becomes the standby. */
export interface Reversal extends WatchedRun, ConnectedDirection {
  readonly request: ReverseRequest
  /** The direction that opens. */
  readonly opposite: ConnectedDirection
}

export interface StageResult {
  readonly findings: ReadonlyArray<Finding>
  /** The running processes that have confirmed the change. */
  readonly processes: ReadonlyArray<string>
}

export const SECOND_FLOW: Remedy = {
  text: "Fail back with a second flow instead (docs/reference/failback.md, \"Failback without reverse\")"
}

export const connectReversal = Effect.fnUntraced(function*(run: WatchedRun, request: ReverseRequest) {
  const connect = Effect.fnUntraced(function*(flow: ResolvedFlow) {
    const clusters = yield* connectFlow(run.config, flow)
    return { flow, clusters, sender: yield* openSender(clusters, flow.name, run.onWait) }
  })
  const reversal: Reversal = {
    ...run,
    ...yield* connect(run.flow),
    request,
    opposite: yield* connect(oppositeOf(run.flow))
  }
  return reversal
})
