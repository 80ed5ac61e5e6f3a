/** The services of one run of a flow. layers.ts builds them in order, and each is immutable once built. */
import { Context, type Deferred, type Effect } from "effect"
import type { ResolvedConfig } from "../config/types.ts"
import type { EnsureOutput, BlockedPartitions } from "./catchUp/blockedPartitions.ts"
import type { CommandFollower } from "../flow/commands/follower.ts"
import type { FlowClusters } from "../flow/connect.ts"
import type { PolledControlLog } from "../flow/control/controlLog.ts"
import type { Election } from "../flow/control/leader.ts"
import type { ControlRecords } from "../flow/control/recordKind.ts"
import type { GuaranteeChanged, RestartRequested } from "../flow/errors.ts"
import type { StepAside } from "./stepAside.ts"
import type { TakeOvers } from "./takeOver.ts"
import type { FlowGuards } from "../checks/guards/runner.ts"
import type { LedgerLifecycle } from "../progress/start/lifecycle.ts"
import type { GapMonitor } from "../progress/gaps/sourceMonitor.ts"
import type { TruncationWatch } from "../integrity/truncation/truncationWatch.ts"
import type { FlowSchemas } from "../sync/schemas/flowSchemas.ts"
import type { Source } from "../mirror/sources/delivery.ts"
import type { LaneSourceError } from "./laneSource.ts"
import type { Log } from "../util/log.ts"
import type { FlowTopics } from "../topics/flowTopics.ts"
import type { Naming } from "../topics/naming.ts"
import type { OutputTopics } from "../topics/outputTopics.ts"
import type { MaskGate } from "../topics/maskGate.ts"
import type { RefillGate } from "../topics/refillGate.ts"
import type { TransformChain } from "../mirror/transforms/chain.ts"
import type { FlowHandle } from "./flowHandle.ts"
import type { ChosenBinding } from "./guarantee.ts"
import type { FlowOffsets } from "./offsetTasks.ts"

export class Flow extends Context.Service<
  Flow,
  FlowHandle & {
    readonly config: ResolvedConfig
    /** For synchronous callbacks. Effects use `Effect.log`. */
    readonly log: Log
    /** The group members of this process, one per running lane. */
    readonly members: Set<Source<LaneSourceError>>
    /** Completed when the flow must restart: with another binding, for a replay, or to open its offset map. */
    readonly rebind: Deferred.Deferred<GuaranteeChanged | RestartRequested>
  }
>()("onceover/Flow") {}

export class Clusters extends Context.Service<Clusters, FlowClusters>()("onceover/Clusters") {}

/** How source topics and records become target topics and records. */
export class Routing extends Context.Service<Routing, {
  readonly naming: Naming
  readonly chain: TransformChain | null
  /** Returns the same chain with its own limits on concurrent calls. */
  readonly makeLaneChain: () => TransformChain | null
}>()("onceover/Routing") {}

export class FlowBinding extends Context.Service<FlowBinding, ChosenBinding>()("onceover/FlowBinding") {}

export class Control extends Context.Service<Control, {
  readonly controlLog: PolledControlLog
  readonly leadership: Election
  readonly takeOvers: TakeOvers
  readonly stepAside: StepAside
  /** Follows the operators' commands in the control topic. */
  readonly follower: CommandFollower
  /** Lets this process join the leader election. Joining creates a group, so the guards must pass first. */
  readonly joinElection: Effect.Effect<void>
}>()("onceover/Control") {}

/** Finds source gaps, and applies on.source.gap to them. */
export class Monitor extends Context.Service<Monitor, GapMonitor>()("onceover/Monitor") {}

/** The flow's topics, after the guards have passed and both clusters are prepared. */
export class Topics extends Context.Service<Topics, {
  readonly topics: FlowTopics
  readonly guards: FlowGuards
  readonly outputs: OutputTopics
  readonly ensureOutput: EnsureOutput
  readonly maskGate: MaskGate
  readonly refillGate: RefillGate
  readonly blocked: BlockedPartitions
  /** The share group's delivery count limit; Infinity for a consumer group. */
  readonly deliveryLimit: number
  /** The control records when this run started. The run follows their replays, and no later one. */
  readonly recordsAtStart: ControlRecords
  /** Null without `schemas.mode`. */
  readonly schemas: FlowSchemas | null
}>()("onceover/Topics") {}

export class OffsetMapping extends Context.Service<OffsetMapping, FlowOffsets>()("onceover/OffsetMapping") {}

export class Ledger extends Context.Service<Ledger, LedgerLifecycle>()("onceover/Ledger") {}

/** Null with `offsets: equal`. */
export class Truncations extends Context.Service<Truncations, TruncationWatch | null>()("onceover/Truncations") {}

export class GapCheck extends Context.Service<GapCheck, {
  /** The lanes may read the topic. */
  readonly isChecked: (topic: string) => boolean
  /** Run it after each change of the topics or their states. It waits while the source is down. */
  readonly checkGaps: Effect.Effect<void>
}>()("onceover/GapCheck") {}
