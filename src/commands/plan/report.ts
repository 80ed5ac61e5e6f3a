/** The report of `onceover plan`, which is also its `--json` output. */
import type { GroupClient } from "../../kafka/admin/groupMembers.ts"
import type { GroupLocation, TopicLocation } from "../../metrics/failoverStatus.ts"
import type { CommandWords } from "../../flow/findings/commandText.ts"
import type { JudgedFinding } from "../../flow/findings/policy.ts"

export interface PlannedGroup extends GroupLocation {
  /** The alias of the cluster on which its members belong. */
  readonly cluster: string
  /** Its members on that cluster. Null if they could not be determined. */
  readonly members: ReadonlyArray<GroupClient> | null
  /** The codes of its problems and risks. */
  readonly findings: ReadonlyArray<string>
}

/** What the flow's source knows about a topic's producers. Each field is null if it could not be determined. */
export interface TopicProducers {
  readonly isEmpty: boolean | null
  /** The topic's highest timestamp, in ISO 8601. Also null if it is empty. */
  readonly lastWrittenAt: string | null
  readonly transactionalIds: ReadonlyArray<string> | null
  /** The principals whose ACLs let them write. Also null without an authorizer. */
  readonly writers: ReadonlyArray<string> | null
}

export interface PlannedTopic extends TopicLocation, TopicProducers {
  /** The alias of the cluster on which its producers belong. */
  readonly cluster: string
  /** The codes of its problems and risks. */
  readonly findings: ReadonlyArray<string>
}

export interface PlanStep {
  readonly kind: "run" | "group" | "topic" | "resume" | "finish" | "reverse"
  /** The groups and topics that the command moves. */
  readonly groups: ReadonlyArray<string>
  readonly topics: ReadonlyArray<string>
  readonly command: CommandWords
  /** The codes of the findings that would stop the command. */
  readonly heldBy: ReadonlyArray<string>
}

export interface PlannedFlow {
  readonly name: string
  readonly source: string
  readonly target: string
  /** It mirrors topics back after `reverse`, so its steps are those of a failback. */
  readonly isReverse: boolean
  readonly groups: ReadonlyArray<PlannedGroup>
  readonly topics: ReadonlyArray<PlannedTopic>
  readonly findingDetails: ReadonlyArray<JudgedFinding>
  /** The commands that can run next, in any order. */
  readonly steps: ReadonlyArray<PlanStep>
}

export interface PlanReport {
  /** When the clusters were read, in ISO 8601. */
  readonly at: string
  readonly flows: ReadonlyArray<PlannedFlow>
}
