/** The request and the result of `onceover promote`. The result is the JSON document of --json. */
import type { GroupKind } from "../../kafka/admin/groupOffsets.ts"
import type { RecoveryPoint } from "../session/read/recoveryPoints.ts"
import type { FindingCode } from "../../catalog/catalog.ts"
import type { JudgedFinding } from "../../flow/findings/policy.ts"
import type { OffsetRow } from "../offsets.ts"
import type { Selection } from "../selection.ts"
import type { VerifiedFlow } from "../verify/report.ts"

export interface PromoteRequest extends Selection {
  /** The groups to move ahead of their topics. Without `topics` or `topicPattern`, no topic is promoted then. */
  readonly groups?: ReadonlyArray<string>
  /** Regular expressions that add to `topics` and `groups`. */
  readonly topicPattern?: string
  readonly groupPattern?: string
  /** The alias of the cluster that takes the clients. Required once a topic was reversed. */
  readonly to?: string | undefined
  readonly allow?: ReadonlyArray<FindingCode>
  /** How long to wait for the clients of the source to stop. */
  readonly waitMs?: number | undefined
  readonly force: boolean
  readonly dryRun: boolean
}

/** When the flow's leader last stored what it knew. Times are on its clock, in ISO 8601. */
export interface ServiceReport {
  readonly at: string
  /** By this machine's clock. Null if that clock is before `at`. */
  readonly ageSeconds: number | null
  /** Every group was synced at this time or later. Null if that is unknown. */
  readonly groupsSyncedAt: string | null
}

/** What --group means in one flow. */
export interface GroupMove {
  /** The groups return from the flow's target to its source. */
  readonly isBack: boolean
  readonly groups: ReadonlyArray<string>
  /** The named groups that are on that cluster already. Their offsets stay as they are. */
  readonly earlier: ReadonlyArray<string>
}

export interface PromotedFlow {
  readonly name: string
  readonly source: string
  readonly target: string
  /** Source topic names. */
  readonly topics: ReadonlyArray<string>
  /** The topics that clients find under other names on the target. For a move of groups alone, all such topics of the flow. */
  readonly renamed: ReadonlyArray<{ readonly topic: string; readonly targets: ReadonlyArray<string> }>
  /** The source's other topics, which the file does not select. Empty with --topic or --force. */
  readonly leftOut: ReadonlyArray<{ readonly topic: string; readonly reason: string }>
  /** The command ran the flow itself. */
  readonly drained: boolean
  /** Null with --force, or if an earlier step failed. */
  readonly verified: VerifiedFlow | null
  /** The translated offsets. Empty with --force. */
  readonly offsets: ReadonlyArray<OffsetRow>
  /** The groups that were moved or, with --force, that have offsets on the target. */
  readonly groups: ReadonlyArray<{ readonly id: string; readonly kind: GroupKind }>
  /** The other groups that have offsets in the topics on the source. Empty with --force, which cannot see them. */
  readonly leftBehind: ReadonlyArray<{ readonly id: string; readonly reason: string }>
  /** Null without --group. `isDone`: the groups belong to that cluster now. */
  readonly groupMove: (GroupMove & { readonly isDone: boolean }) | null
  /** The groups of these topics that --group has moved earlier. They keep their offsets on the target. */
  readonly alreadyMoved: ReadonlyArray<string>
  /** The command has committed offsets on the target. */
  readonly groupsMoved: boolean
  /** No record of the topics is mirrored now. */
  readonly paused: boolean
  /** The topics are in the state "promoted" now. */
  readonly promoted: boolean
  /** The topics that were promoted before this command. Their groups are not moved again. */
  readonly alreadyPromoted: ReadonlyArray<string>
  /** The transactional ids whose open transaction was ended, or would be in a dry run. */
  readonly endedTransactions: ReadonlyArray<string>
  /** What the operator has to do before the clients start on the target. */
  readonly checklist: ReadonlyArray<string>
  /** --force only. */
  readonly partitions: ReadonlyArray<RecoveryPoint>
  /** --force only. Null if the service has never stored its findings. */
  readonly lastReport: ServiceReport | null
  readonly findingDetails: ReadonlyArray<JudgedFinding>
}

export interface PromoteReport {
  /** No flow has a problem. This decides the exit code. */
  readonly ok: boolean
  readonly force: boolean
  readonly dryRun: boolean
  readonly flows: ReadonlyArray<PromotedFlow>
}
