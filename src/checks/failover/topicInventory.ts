/** Lists every topic of a flow's source, and what the flow does with it. It starts from the cluster's own list. */
import { Effect } from "effect"
import { isSameNode } from "../../config/sameCluster.ts"
import type { OffsetSettings } from "../../config/offsetSettings.ts"
import { oppositeOf } from "../../config/reverseFlow.ts"
import type { ResolvedFlow } from "../../config/types.ts"
import type { Cluster, TopicMetadata } from "../../kafka/wire/cluster.ts"
import { findTopics } from "../../kafka/admin/findTopics.ts"
import { readCommands } from "../../flow/state/flowCommands.ts"
import type { LifecycleState } from "../../flow/state/topicStates.ts"
import type { FlowClusters } from "../../flow/connect.ts"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import { isMirrorState, makeFileFilter, namingOf } from "../../topics/naming.ts"
import { isHeartbeatTopic } from "../../flow/heartbeatTopics.ts"
import { indexOwnership, isWritable } from "../../flow/state/ownership.ts"
import { resolveTopics } from "../../topics/refreshTopics.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import { listNamedTopics } from "../../topics/storedTopics.ts"
import type { WithheldTopic } from "../../topics/withheldTopics.ts"
import type { FlowReader } from "./reader.ts"
import { findHiddenTopics } from "../../progress/lag/hiddenTopics.ts"
import type { Finding } from "../../flow/findings/finding.ts"
import { knownOr } from "../../flow/findings/observed.ts"
import {
  findAnyMirrorsHeartbeats,
  type HeartbeatContents,
  readHeartbeatContents
} from "../../topics/heartbeatContents.ts"
import { readOppositeRecords } from "../../topics/otherFlows.ts"
import { describeLeftOut, describeUndecided } from "../../topics/foreignTopics.ts"
import type { TargetRef } from "../../flow/state/topicRecords.ts"
import { findOwnTopics } from "../../flow/state/upgrade.ts"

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
  /** The reasons for the unmirrored ones. */
  readonly withheld?: ReadonlyArray<WithheldTopic>
  /** One finding for each of them that is unmirrored because others use its target topic. */
  readonly inUse?: ReadonlyArray<Finding>
  /** What the source topics hold that are named like heartbeat topics. */
  readonly heartbeats?: ReadonlyMap<string, HeartbeatContents>
}

const explainForeign = (name: string): OtherTopic => ({
  name,
  kind: "unmirrored",
  reason: "others use its target topic"
})

/** A topic with another separator than the flow's counts only if it has heartbeats, and the flow does not mirror it. */
const readSourceHeartbeats = Effect.fnUntraced(
  function*(flow: ResolvedFlow, source: Cluster, all: ReadonlyArray<TopicMetadata>, mirrored: ReadonlySet<string>) {
    const named = all.filter(({ name }) => isHeartbeatTopic(flow, name))
    const others = all.filter(({ name }) => !mirrored.has(name) && !isHeartbeatTopic(flow, name))
    const contents = new Map(yield* readHeartbeatContents(source, named))
    for (const name of yield* findAnyMirrorsHeartbeats(flow, source, others)) contents.set(name, "heartbeats")
    return contents
  }
)

/** The heartbeat topics that a reverse flow's source had before the failover. Like its other own topics, they stay there. */
const readOwnHeartbeats = Effect.fnUntraced(
  function*({ flow }: FlowReader, { source }: FlowClusters, contents: ReadonlyMap<string, HeartbeatContents>) {
    const doubtful = new Set(contents.keys().filter((name) => contents.get(name) !== "heartbeats"))
    if (flow.reverses === undefined || doubtful.size === 0) return new Set<string>()
    const records = knownOr(yield* readOppositeRecords(flow, source), new Map<string, string>())
    return doubtful.intersection(findOwnTopics(records) ?? new Set<string>())
  }
)

const readSourceTopics = Effect.fnUntraced(
  function*(reader: FlowReader, clusters: FlowClusters, records: ControlRecords) {
    const { config, controlLog, flow } = reader
    const naming = namingOf(config, flow, clusters)
    const list = Effect.map(
      resolveTopics({ clusters, config, controlLog, flow, naming, isTakenOver: reader.isTakenOver }),
      (topics) => ({ ...topics, records })
    )
    const { all, claims, found, hidden, selected, withheld } = yield* findHiddenTopics({ clusters, config, flow }, list)
    const unmirrored = new Set(withheld.map(({ topic }) => topic))
    const inUse = [
      ...claims.leftOut.map((one) => describeLeftOut(config, flow, [one])),
      ...claims.undecided.map((one) => describeUndecided(one))
    ]
    const foreign = new Set(inUse.map(({ subject }) => subject.name))
    const loops = new Map(selected.leftOut.map(({ reason, topic }) => [topic, reason]))
    const siblings = config.flows.flatMap((one) => [one, oppositeOf(one)])
      .filter(({ name, source, target }) =>
        name !== flow.name && isSameNode(config, source, flow.source) && isSameNode(config, target, flow.target)
      )
      .filter(({ reverses }) => (reverses === undefined) === (flow.reverses === undefined))
      .map((one) => ({ name: one.name, offsets: one.offsets, selects: makeFileFilter(config, one) }))

    const mirrored = new Set(found.map(({ topic }) => topic.source))
    const heartbeats = yield* readSourceHeartbeats(flow, clusters.source, all, mirrored)
    const ownHeartbeats = yield* readOwnHeartbeats(reader, clusters, heartbeats)

    const explain = (name: string): OtherTopic => {
      if (ownHeartbeats.has(name)) {
        return { name, kind: "left-out", reason: `"${flow.source}" had it before the failover` }
      }
      if (foreign.has(name)) return explainForeign(name)
      const verdict = naming.verdict(name)
      const reason = loops.get(name) ?? (verdict.mirrored ? null : verdict.reason)
      if (reason === null) {
        return unmirrored.has(name)
          ? { name, kind: "unmirrored", reason: "neither direction mirrors it" }
          : { name, kind: "opposite", reason: `it is mirrored from "${flow.target}"` }
      }
      const sibling = siblings.find(({ selects }) => selects(name))
      return sibling === undefined
        ? { name, kind: "left-out", reason }
        : { name, kind: "other-flow", reason: `flow ${sibling.name} mirrors it`, offsets: sibling.offsets }
    }

    const others = all.filter(({ internal, name }) =>
      !internal && !mirrored.has(name) && !isMirrorState(name, flow.replicationPolicySeparator)
    )
    return {
      topics: found.map(({ resolution, topic }) =>
        resolution.kind === "paused"
          ? { ...topic, onSource: "recreated" as const }
          : { ...topic, onSource: "present" as const }
      ),
      others: others.map(({ name }) => name).sort().map(explain),
      withheld,
      inUse,
      heartbeats,
      hidden: new Set(hidden)
    }
  }
)

/** While the source is down, the control records still show the topics that are left out because others use their target topics. */
const recallSourceTopics = (
  { config, flow }: FlowReader,
  records: ControlRecords,
  targets: ReadonlyArray<TargetRef>
) => {
  const findOwnership = indexOwnership(records)
  const byName = new Map(targets.map((target) => [target.name, target]))
  const isInFile = makeFileFilter(config, flow)
  const { stateOf } = readCommands(records)
  const leftOut = listNamedTopics(config, flow, records).flatMap((topic) => {
    const target = byName.get(topic.target)
    const ownership = target === undefined ? null : findOwnership(target)
    const isPending = isInFile(topic.source) && !isPromoted({ state: stateOf(topic.source) })
    return isPending && ownership !== null && !isWritable(config, flow, ownership)
      ? [{ topic: { ...topic, partitions: 0 }, target: topic.target, ownership }]
      : []
  })
  return {
    topics: [],
    others: leftOut.map(({ topic }) => explainForeign(topic.source)),
    withheld: [],
    inUse: leftOut.map((one) => describeLeftOut(config, flow, [one])),
    hidden: null
  }
}

/** While the source is down, the copies show what their source topics hold. */
const readCopiedHeartbeats = Effect.fnUntraced(
  function*({ flow, target }: FlowReader, stored: Iterable<Omit<MirroredTopic, "partitions">>) {
    const topics = [...stored].filter(({ source }) => isHeartbeatTopic(flow, source))
    const contents = yield* readHeartbeatContents(target, topics.map((one) => ({ name: one.target, id: one.sourceId })))
    return new Map(topics.map((one) => [one.source, contents.get(one.target) ?? "unknown"] as const))
  }
)

export const readTopicInventory = Effect.fnUntraced(function*(reader: FlowReader, records: ControlRecords) {
  const { clusters, config, flow, target } = reader
  const fromSource = clusters.isKnown ? yield* readSourceTopics(reader, clusters.value, records) : null
  const targets = yield* target.retrying(target.allTopics)
  const { hidden, inUse, others, topics, withheld } = fromSource ?? recallSourceTopics(reader, records, targets)
  const onTarget = new Map(targets.map((one) => [one.name, one.partitions.length]))
  const isInFile = makeFileFilter(config, flow)
  const stored = new Map(listNamedTopics(config, flow, records).map((topic) => [topic.source, topic]))
  const listed = new Set([...topics.map(({ source }) => source), ...others.map(({ name }) => name)])
  const unlisted = [...stored.values()].filter(({ source }) => isInFile(source) && !listed.has(source)).map((topic) => {
    const onSource: FlowTopic["onSource"] = hidden === null
      ? "unknown"
      : hidden.has(topic.source)
      ? "hidden"
      : "deleted"
    const { clusterId: _, ...names } = topic
    return { ...names, partitions: onTarget.get(topic.target) ?? 0, onSource }
  })
  const { stateOf } = readCommands(records)
  const inventory: TopicInventory = {
    topics: [...topics, ...unlisted].map((topic) => ({
      ...topic,
      state: stateOf(topic.source),
      targetPartitions: onTarget.get(topic.target) ?? null,
      isStored: stored.has(topic.source)
    })).sort((a, b) => a.source < b.source ? -1 : 1),
    others,
    withheld,
    inUse,
    heartbeats: fromSource?.heartbeats ?? (yield* readCopiedHeartbeats(reader, stored.values()))
  }
  return inventory
})

/** Whether the topic can be compared with its copy, as far as is known. */
export const isComparable = ({ onSource }: FlowTopic): boolean => onSource === "present" || onSource === "unknown"

export const isPromoted = ({ state }: Pick<FlowTopic, "state">): boolean => state === "promoted" || state === "stranded"

export const toNames = (topics: ReadonlyArray<MirroredTopic>): ReadonlyArray<string> =>
  topics.map(({ source }) => source)

/** Leaves out the topics in which heartbeats were found. */
export const omitHeartbeats = ({ heartbeats }: TopicInventory, names: ReadonlyArray<string>): ReadonlyArray<string> =>
  names.filter((name) => heartbeats?.get(name) !== "heartbeats")

/** The topics as a direction will have them once `reverse` has opened it. Its control records do not show that yet. */
export const previewTopicInventory = Effect.fnUntraced(
  function*({ source, target }: FlowClusters, names: ReadonlyArray<string>) {
    const onTarget = yield* findTopics(target, names)
    const topics = [...(yield* findTopics(source, names)).values()].map(({ id, name, partitions }): FlowTopic => ({
      source: name,
      sourceId: id,
      target: name,
      partitions: partitions.length,
      state: "mirroring",
      onSource: "present",
      targetPartitions: onTarget.get(name)?.partitions.length ?? null,
      isStored: true
    }))
    return { topics, others: [] } satisfies TopicInventory
  }
)
