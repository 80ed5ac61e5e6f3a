/**
 * What guards know of a flow. Cluster state is loaded on first use and shared by the guards of one pass.
 *
 * Offsets and the ledger are not shared, because the order in which a guard reads them is part of its safety argument
 * and an earlier guard's result would be too old. mirroredOffsets.ts and alreadyMirrored.ts state their order.
 */
import { Effect } from "effect"
import { type TopicConfigResult, describeTopicConfigs } from "../../kafka/admin/describeConfigs.ts"
import { findTopics } from "../../kafka/admin/findTopics.ts"
import type { ResolvedFlow } from "../../config/types.ts"
import type { BindingName } from "../../txn/binding.ts"
import type { TopicMetadata } from "../../kafka/wire/cluster.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import type { FlowClusters } from "../../flow/connect.ts"
import type { ControlRecord } from "../../flow/control/recordKind.ts"
import type { GapContext } from "../../progress/gaps/logStartCheck.ts"
import type { ReplayOrder, ReplayRefused } from "../../integrity/replay/orderReplays.ts"
import type { ConnectedFlow } from "../../topics/connectedFlow.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import type { TopicSelection } from "../../topics/refreshTopics.ts"

/** A flow and the two clusters that it reads. */
export interface FlowEnds {
  readonly flow: ResolvedFlow
  readonly clusters: Pick<FlowClusters, "source" | "sourceId" | "target">
}

/** What the guards get from the flow. */
export interface GuardContext extends Omit<ConnectedFlow, "naming"> {
  /** Null only in `check`, when no allowed binding is available. */
  readonly binding: BindingName | null
  /** Only in `check`: whether `run` would first import MirrorMaker 2's offsets for this source topic. */
  readonly isTakenOver?: ((topic: string) => boolean) | undefined
  /** Only in a running flow. */
  readonly orderReplays?: (orders: ReadonlyArray<ReplayOrder>) => Effect.Effect<boolean, WireError | ReplayRefused>
  /** Applies on.source.gap to these topics. Returns the records to write when the flow starts. */
  readonly findSourceGap: (
    context: GapContext,
    topics: ReadonlyArray<MirroredTopic>
  ) => Effect.Effect<ReadonlyArray<ControlRecord>, WireError>
}

export interface Facts extends GuardContext, Omit<TopicSelection, "onTarget"> {
  /** True in the last topic refresh of `run --until-caught-up`, after which a guard cannot retry. */
  readonly isLastPass: boolean
  /** The target topics that exist, by name. */
  readonly targetTopics: Effect.Effect<ReadonlyMap<string, TopicMetadata>, WireError>
  /** Topic configs by source topic name. */
  readonly sourceConfigs: Effect.Effect<ReadonlyMap<string, TopicConfigResult>, WireError>
  /** Topic configs by target topic name, for the target topics that exist. */
  readonly targetConfigs: Effect.Effect<ReadonlyMap<string, TopicConfigResult>, WireError>
}

/** Caches only a success. `Effect.cached` would hand one guard's timeout to the next as an interruption. */
const lazy = <A, E>(load: () => Effect.Effect<A, E>, loaded?: A): Effect.Effect<A, E> =>
  Effect.suspend(() => loaded === undefined ? Effect.map(load(), (value) => loaded = value) : Effect.succeed(loaded))

export const makeFacts = (context: GuardContext, selection: TopicSelection, isLastPass: boolean): Facts => {
  const { source, target, targetAdmin } = context.clusters
  const { onTarget, topics } = selection
  const targetTopics = lazy(() => findTopics(target, topics.map((t) => t.target)), onTarget)
  return {
    ...context,
    ...selection,
    isLastPass,
    targetTopics,
    sourceConfigs: lazy(() => describeTopicConfigs(source, topics.map((topic) => topic.source))),
    targetConfigs: lazy(() =>
      Effect.flatMap(targetTopics, (found) => describeTopicConfigs(targetAdmin, [...found.keys()]))
    )
  }
}
