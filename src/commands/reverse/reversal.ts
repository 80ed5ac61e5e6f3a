/** What every stage of `reverse` works with. */
import { Effect } from "effect"
import { oppositeOf } from "../../config/reverseFlow.ts"
import type { ResolvedFlow } from "../../config/types.ts"
import type { FlowClusters } from "../../flow/connect.ts"
import { openConfirmedSession, type SendingSession, startSending } from "../session/flowSession.ts"
import type { ControlRecord } from "../../flow/control/recordKind.ts"
import type { FailoverSnapshot } from "../../checks/failover/snapshot.ts"
import type { WatchedRun } from "../commandRun.ts"
import type { StagedOutcome, StageOf } from "../runner.ts"
import type { ReversalPlan } from "./plan.ts"
import type { ReverseRequest, StrandedPartition } from "./report.ts"
import { type CommandSender } from "../../flow/commands/sender.ts"
import type { UnsharedByTopic } from "../session/read/unsharedRecords.ts"

export interface ConnectedDirection {
  readonly flow: ResolvedFlow
  readonly clusters: FlowClusters
  readonly session: SendingSession
  readonly sender: CommandSender
}

/** `flow` is the direction that closes. Its target is the new primary, and its source becomes the standby. */
export interface Reversal extends WatchedRun, ConnectedDirection {
  readonly request: ReverseRequest
  /** The direction that opens. */
  readonly opposite: ConnectedDirection
}

export interface PlannedReversal extends Reversal {
  readonly plan: ReversalPlan
  /** The command reverses nothing in any flow, and no earlier one has reversed a topic in this direction. */
  readonly isAllowUseless?: boolean
}

/** What the stages so far have read, found and done. */
export interface ReversalOutcome extends StagedOutcome {
  /** Of the direction that opens. Its findings add to those of the plan and the stages. */
  readonly snapshot?: FailoverSnapshot
  /** The checks that read no records have found no problem, so the others are worth their time. */
  readonly comparesRecords?: boolean
  readonly stranded?: ReadonlyArray<StrandedPartition>
  readonly unshared?: UnsharedByTopic
  /** The results of the key comparisons, for the opposite direction's control topic. */
  readonly keyChecks?: ReadonlyArray<ControlRecord>
  /** The records that have opened the opposite direction. */
  readonly opened?: ReadonlyArray<ControlRecord>
  /** The running processes that have confirmed a change. */
  readonly processes?: ReadonlyArray<string>
}

export type ReversalStage = StageOf<PlannedReversal, ReversalOutcome>

export const connectReversal = Effect.fnUntraced(function*(run: WatchedRun, request: ReverseRequest) {
  const connect = Effect.fnUntraced(function*(flow: ResolvedFlow) {
    const session = yield* openConfirmedSession({ ...run, flow, offersWayBack: true })
    const clusters = yield* session.clusters
    const sending = yield* startSending(session)
    return { flow, session: sending, clusters, sender: sending.sender }
  })
  const reversal: Reversal = {
    ...run,
    ...yield* connect(run.flow),
    request,
    opposite: yield* connect(oppositeOf(run.flow))
  }
  return reversal
})
