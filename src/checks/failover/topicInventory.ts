/**
 * Every topic of a flow's source, and what the flow does with it. The failover checks start from this list, so that they also see
 * what a failover would leave behind. readTopicInventory.ts reads it.
 *
 * Suppose that east has `orders`, `stock` and `logs`, that the flow from east to west excludes `logs`, and that `reverse` has turned
 * `stock` around. `topics` then has `orders`, and `others` has `stock` as "opposite" and `logs` as "left-out".
 */
import type { OffsetSettings } from "../../config/offsetSettings.ts"
import type { Finding } from "../../flow/findings/finding.ts"
import type { LifecycleState } from "../../flow/state/topicStates.ts"
import type { HeartbeatContents } from "../../topics/heartbeatContents.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import type { WithheldTopic } from "../../topics/withheldTopics.ts"

/** A topic that the file selects, and that this direction mirrors or has mirrored. */
export interface FlowTopic extends MirroredTopic {
  readonly state: LifecycleState
  /**
   * - recreated: it waits for the operator (on.topic.recreated: pause).
   * - hidden: the source neither lists it nor confirms its deletion.
   * - unknown: the source was not read.
   */
  readonly onSource: "present" | "recreated" | "deleted" | "hidden" | "unknown"
  /** Null if the target lacks the topic. */
  readonly targetPartitions: number | null
  /** False if the flow has not seen the topic yet. */
  readonly isStored: boolean
}

/** A topic of the source that this direction does not mirror. */
export interface OtherTopic {
  readonly name: string
  /**
   * - left-out: the file does not select it.
   * - other-flow: another flow of the file mirrors it to the same target.
   * - opposite: the opposite direction has it, so its clients are on this direction's target already.
   * - unmirrored: the file selects it, but neither direction mirrors it.
   */
  readonly kind: "left-out" | "other-flow" | "opposite" | "unmirrored"
  readonly reason: string
  /** With "other-flow": that flow's settings, which select its groups. */
  readonly offsets?: OffsetSettings
}

export interface TopicInventory {
  readonly topics: ReadonlyArray<FlowTopic>
  /** Without the internal topics of Kafka and of mirrors. If the source was not read, only those of `inUse`. */
  readonly others: ReadonlyArray<OtherTopic>
  /** The selected topics that neither direction mirrors after a reversal, each with the reason. */
  readonly withheld?: ReadonlyArray<WithheldTopic>
  /** One finding for each selected topic that is not mirrored because others use its target topic. */
  readonly inUse?: ReadonlyArray<Finding>
  /** By source topic that is named like a heartbeat topic: whether it has heartbeats, or an application's records. */
  readonly heartbeats?: ReadonlyMap<string, HeartbeatContents>
}

/** Whether the topic can be compared with its copy, as far as is known. */
export const isComparable = ({ onSource }: FlowTopic): boolean => onSource === "present" || onSource === "unknown"

export const isPromoted = ({ state }: Pick<FlowTopic, "state">): boolean => state === "promoted" || state === "stranded"

export const toNames = (topics: ReadonlyArray<MirroredTopic>): ReadonlyArray<string> =>
  topics.map(({ source }) => source)

/** Leaves out the topics in which heartbeats were found. */
export const omitHeartbeats = ({ heartbeats }: TopicInventory, names: ReadonlyArray<string>): ReadonlyArray<string> =>
  names.filter((name) => heartbeats?.get(name) !== "heartbeats")
