/** The promotion of one flow: what its stages are given, and what they return. */
import type { SendingSession } from "../session/flowSession.ts"
import type { RecoveryPoint } from "../session/read/recoveryPoints.ts"
import type { AbortedAhead } from "../../failover/abortedAhead.ts"
import type { Observed } from "../../flow/findings/observed.ts"
import type { ClientActivity } from "../../failover/activity.ts"
import type { ListedGroup } from "../../failover/groupInventory.ts"
import type { FailoverSnapshot, TopicSnapshot } from "../../failover/snapshot.ts"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import type { Replacements } from "../../offsets/replay/replaceCopy.ts"
import type { Finding } from "../../flow/findings/finding.ts"
import type { WatchedRun } from "../commandRun.ts"
import type { PhaseOf, StageOf } from "../runner.ts"
import type { VerifiedFlow } from "../verify/report.ts"
import type { GroupMove, PromotedFlow, PromoteRequest } from "./report.ts"
import { type CommandSender } from "../../flow/commands/sender.ts"

/** What the comparisons of one command share, also across the rounds of `--wait`. */
export interface ComparisonCache {
  /** The verified prefixes that are not stored yet. */
  readonly unsaved: Map<string, string | null>
  storedAtMs: number
}

export interface Promotion extends WatchedRun {
  readonly request: PromoteRequest
  /** When `--wait` ends. Infinity without it. */
  readonly deadlineMs: number
  readonly session: SendingSession
  readonly sender: CommandSender
  readonly comparisons: ComparisonCache
  /** The topics and control records when the command began. */
  readonly atStart: TopicSnapshot
  /** Null unless the command names a group of this flow. */
  readonly groupMove: GroupMove | null
}

/** What the stages so far have read, found and done. */
export interface PromotionOutcome {
  /** The latest list of the topics. */
  readonly topics: TopicSnapshot
  /** The command moves nothing new in any flow, so it can only finish an earlier one. */
  readonly isRepeated?: boolean
  /** The first reading of the source's clients. Any later change means that one still runs. */
  readonly baseline?: ClientActivity
  /** When the quiet period after `baseline` ends. */
  readonly quietAtMs?: number
  /** The latest account of both clusters. Its findings add to those of the stages. */
  readonly snapshot?: FailoverSnapshot
  readonly findings: ReadonlyArray<Finding>
  /** For the damaged copies of the topics that are not promoted when the command ends. */
  readonly replacements?: Replacements
  /** What lies ahead of the moving groups. Its findings add to those of the stages. */
  readonly aborted?: Observed<AbortedAhead>
  readonly drained?: boolean
  /** The control records before the last comparison. The flow may have ordered a replay since the command began. */
  readonly comparedRecords?: ControlRecords
  readonly verified?: VerifiedFlow | null
  readonly groupsMoved?: boolean
  readonly endedTransactions?: ReadonlyArray<string>
  /** The running processes that have confirmed the promotion. */
  readonly processes?: ReadonlyArray<string>
  /** With `--force`: what the target has. */
  readonly partitions?: ReadonlyArray<RecoveryPoint>
  readonly syncedGroups?: ReadonlyArray<ListedGroup>
  /** With `--force`: the service's last findings. A finding of the command replaces one with the same code and subject. */
  readonly recalled?: ReadonlyArray<Finding>
  readonly lastReport?: PromotedFlow["lastReport"]
}

export type Stage = StageOf<Promotion, PromotionOutcome>

export type PromotionPhase = PhaseOf<Promotion, PromotionOutcome>
