/** A step is one thing that a flow does to the clusters, with the plan by which `check` announces it. steps.ts has their order. */
import type { Effect, Scope } from "effect"
import type { GuardContext } from "../../checks/guards/facts.ts"
import type { InternalTopicPlan } from "../../checks/guards/internalTopics.ts"
import type { FlowGuards } from "../../checks/guards/runner.ts"
import type { CommandFollower } from "../../flow/commands/follower.ts"
import type { ControlRecord, ControlRecords } from "../../flow/control/recordKind.ts"
import type { ControlTask } from "../../flow/control/tasks.ts"
import type { Finding } from "../../flow/findings/finding.ts"
import type { SelectIntact } from "../../integrity/differences/onlyCopies.ts"
import type { Change } from "../../kafka/admin/changes.ts"
import type { TopicConfigResult } from "../../kafka/admin/describeConfigs.ts"
import type { TopicMetadata } from "../../kafka/wire/cluster.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import type { MissingAcl } from "../../sync/acls/missingAcls.ts"
import type { FlowSchemas } from "../../sync/schemas/flowSchemas.ts"
import type { ConnectedFlow } from "../../topics/connectedFlow.ts"
import type { FlowTopics } from "../../topics/flowTopics.ts"
import type { OutputTopics } from "../../topics/outputTopics.ts"
import type { TopicMapping } from "../../topics/readMapping.ts"
import type { TopicSelection } from "../../topics/refreshTopics.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import type { Log } from "../../util/log.ts"
import type { FlowError } from "../errors.ts"
import type { Clusters, Control, Flow, FlowBinding, Monitor } from "../services.ts"

export interface FlowStep {
  /** For `check`: what the step would change and find. It only reads and validates. Null if there is nothing to announce. */
  readonly plan: ((flow: PreviewedFlow) => Effect.Effect<StepPlan, Error, Scope.Scope>) | null
  /** For `run`: what every process does at the flow's start. An error ends the start. */
  readonly start?: (flow: StartingFlow) => Effect.Effect<void, FlowError, StartServices>
  /** For `run`: the task that the leader repeats. Null if the flow does not need it. */
  readonly makeTask?: (flow: LeadingFlow) => ControlTask | null
}

export interface StepPlan {
  readonly changes?: ReadonlyArray<Change>
  /** A problem among these fails `check`. */
  readonly findings?: ReadonlyArray<Finding>
  /** What only the running flow would find. These are reported, and fail nothing. */
  readonly laterFindings?: ReadonlyArray<Finding>
}

/** The source topics that the flow would first create itself, and then mirror. */
export interface UpcomingTopics {
  readonly topics: ReadonlyArray<MirroredTopic>
  /** The configs that they would have, by name. */
  readonly configs: ReadonlyMap<string, TopicConfigResult>
  /** Those of their target topics that exist. */
  readonly onTarget: ReadonlyMap<string, TopicMetadata>
}

/** What `check` has read of a flow before it plans the steps. */
export interface PreviewedFlow extends ConnectedFlow, GuardContext {
  /** A problem has been found that refuses the flow before its first step. */
  readonly isRefused: boolean
  readonly ownState: InternalTopicPlan
  /** The topics that the first refresh would select, with the reasons to leave others out. */
  readonly mapping: TopicMapping
  /** What the guards get of the mapping. */
  readonly selection: TopicSelection
  readonly upcoming: UpcomingTopics
  /** The gaps that `findSourceGap` has found, and that would block their partitions. */
  readonly listBlockingGaps: () => ReadonlyArray<Finding>
  readonly missingAcls: Effect.Effect<ReadonlyArray<MissingAcl>, WireError>
}

/** What a step of the start leaves for the later ones, and for the lanes. */
export interface StartResults {
  /** The guards' control records, which are stored after the first topic refresh. */
  guardRecords: ReadonlyArray<ControlRecord>
  /** The share group's delivery count limit; Infinity for a consumer group. */
  deliveryLimit: number
  /** The control records when this run started. The run follows their replays, and no later one. */
  recordsAtStart: ControlRecords
  /** Null without `schemas.mode`. */
  schemas: FlowSchemas | null
}

export interface StartingFlow extends ConnectedFlow {
  readonly log: Log
  readonly usesLedger: boolean
  /** The topics that the first refresh will select. Until then, `topics` lists none. */
  readonly selection: TopicSelection
  readonly topics: FlowTopics
  readonly guards: FlowGuards
  readonly outputs: OutputTopics
  readonly results: StartResults
}

type StartServices = Clusters | Control | Flow | FlowBinding | Monitor | Scope.Scope

export interface LeadingFlow extends ConnectedFlow {
  readonly log: Log
  readonly follower: Pick<CommandFollower, "commands" | "withCommands">
  readonly topics: FlowTopics
  readonly selectIntact: SelectIntact
}
