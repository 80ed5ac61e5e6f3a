import type { Deferred, Effect } from "effect"
import type { ResolvedFlow } from "../config/types.ts"
import type { FlowMetrics } from "../metrics/flowMetrics.ts"
import type { LedgerMemory } from "../txn/ledger/sharedLedger.ts"
import type { CatchUp } from "./catchUp/catchUp.ts"
import type { FlowState } from "../flow/status/flowState.ts"

/** What the supervisor keeps across restarts of a flow. */
export interface FlowHandle {
  readonly flow: ResolvedFlow
  readonly state: FlowState
  readonly metrics: FlowMetrics
  readonly stopping: () => boolean
  /** Set under `--until-caught-up`. */
  readonly catchUp: CatchUp | null
  /** Whether its leader checks in the background that it could fail over. */
  readonly checksFailover: boolean
  /** Completed at the first successful start. */
  readonly started: Deferred.Deferred<void>
  readonly ledgerMemory: LedgerMemory
  /** Does nothing if the reverse flow runs already. */
  readonly startReverseFlow: Effect.Effect<void>
}
