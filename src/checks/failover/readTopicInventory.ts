/**
 * Reads a flow's `TopicInventory`. The source's own list of topics comes first. The control topic adds the topics that the flow has
 * mirrored and the source no longer lists. While the source is down, those are all that is known.
 */
import { Effect } from "effect"
import { oppositeOf } from "../../config/reverseFlow.ts"
import { isSameNode } from "../../config/sameCluster.ts"
import type { FlowClusters } from "../../flow/connect.ts"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import { knownOr } from "../../flow/findings/observed.ts"
import { isHeartbeatTopic } from "../../flow/heartbeatTopics.ts"
import { readCommands } from "../../flow/state/flowCommands.ts"
import { indexOwnership, isWritable } from "../../flow/state/ownership.ts"
import { findPreexistingTopics } from "../../flow/state/upgrade.ts"
import { findTopics } from "../../kafka/admin/findTopics.ts"
import type { Cluster, TopicMetadata } from "../../kafka/wire/cluster.ts"
import { findHiddenTopics } from "../../progress/lag/hiddenTopics.ts"
import { describeLeftOut, describeUndecided } from "../../topics/foreignTopics.ts"
import { findAnyMirrorsHeartbeats, readHeartbeatContents } from "../../topics/heartbeatContents.ts"
import { isMirrorState, makeFileFilter, namingOf } from "../../topics/naming.ts"
import { readOppositeRecords } from "../../topics/otherFlows.ts"
import { resolveTopics } from "../../topics/refreshTopics.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import { listNamedTopics } from "../../topics/storedTopics.ts"
import type { FlowReader } from "./reader.ts"
import { type FlowTopic, isPromoted, type OtherTopic, type TopicInventory } from "./topicInventory.ts"

/** What is known of the source, before the target and the commands are added. */
interface SourceView extends Required<Omit<TopicInventory, "topics">> {
  /** The flow's topics that the source lists. */
  readonly listed: ReadonlyArray<MirroredTopic & Pick<FlowTopic, "onSource">>
  /** Why the source does not list a topic that the flow has mirrored. */
  readonly explainAbsence: (topic: string) => FlowTopic["onSource"]
}

const toTopicInUse = (name: string): OtherTopic => ({ name, kind: "unmirrored", reason: "others use its target topic" })

/** The file's other flows between the same two clusters, in the same direction. */
const listParallelFlows = ({ config, flow }: FlowReader) =>
  config.flows.flatMap((one) => [one, oppositeOf(one)])
    .filter(({ name, source, target }) =>
      name !== flow.name && isSameNode(config, source, flow.source) && isSameNode(config, target, flow.target)
    )
    .filter(({ reverses }) => (reverses === undefined) === (flow.reverses === undefined))
    .map((one) => ({ name: one.name, offsets: one.offsets, selects: makeFileFilter(config, one) }))

/** The topics among `names` that a reverse flow's source already had while it was the standby. They stay there. */
const selectOwnTopics = Effect.fnUntraced(function*({ flow }: FlowReader, source: Cluster, names: ReadonlySet<string>) {
  if (flow.reverses === undefined || names.size === 0) return new Set<string>()
  const records = knownOr(yield* readOppositeRecords(flow, source), new Map<string, string>())
  return names.intersection(findPreexistingTopics(records) ?? new Set<string>())
})

const readSource = Effect.fnUntraced(function*(reader: FlowReader, clusters: FlowClusters, records: ControlRecords) {
  const { config, controlLog, flow, isTakenOver } = reader
  const naming = namingOf(config, flow, clusters)
  const list = Effect.map(resolveTopics({ clusters, config, controlLog, flow, isTakenOver, naming }), (topics) => ({
    ...topics,
    records
  }))
  const { all, claims, found, hidden, selected, withheld } = yield* findHiddenTopics({ clusters, config, flow }, list)
  const mirrored = new Set(found.map(({ topic }) => topic.source))
  const unmirrored = all.filter(({ name }) => !mirrored.has(name))

  // Another mirror may use another separator, so its heartbeat topics are recognized by their records.
  const isNamedHeartbeats = ({ name }: TopicMetadata): boolean => isHeartbeatTopic(flow, name)
  const heartbeats = new Map(yield* readHeartbeatContents(clusters.source, all.filter(isNamedHeartbeats)))
  const withoutHeartbeats = new Set(heartbeats.keys().filter((name) => heartbeats.get(name) !== "heartbeats"))
  const candidates = unmirrored.filter((topic) => !isNamedHeartbeats(topic))
  for (const name of yield* findAnyMirrorsHeartbeats(flow, clusters.source, candidates)) {
    heartbeats.set(name, "heartbeats")
  }
  const ownTopics = yield* selectOwnTopics(reader, clusters.source, withoutHeartbeats)

  const inUse = [
    ...claims.leftOut.map((one) => describeLeftOut(config, flow, [one])),
    ...claims.undecided.map(describeUndecided)
  ]
  const inUseNames = new Set(inUse.map(({ subject }) => subject.name))
  const withheldNames = new Set(withheld.map(({ topic }) => topic))
  const leftOutReasons = new Map(selected.leftOut.map(({ reason, topic }) => [topic, reason]))
  const parallelFlows = listParallelFlows(reader)
  const explain = (name: string): OtherTopic => {
    if (ownTopics.has(name)) return { name, kind: "left-out", reason: `"${flow.source}" had it before the failover` }
    if (inUseNames.has(name)) return toTopicInUse(name)
    const verdict = naming.verdict(name)
    const reason = leftOutReasons.get(name) ?? (verdict.mirrored ? null : verdict.reason)
    // The file selects the topic, so a reversal must have taken it from this direction.
    if (reason === null) {
      return withheldNames.has(name)
        ? { name, kind: "unmirrored", reason: "neither direction mirrors it" }
        : { name, kind: "opposite", reason: `it is mirrored from "${flow.target}"` }
    }
    const other = parallelFlows.find(({ selects }) => selects(name))
    return other === undefined
      ? { name, kind: "left-out", reason }
      : { name, kind: "other-flow", reason: `flow ${other.name} mirrors it`, offsets: other.offsets }
  }

  const others = unmirrored.filter(({ internal, name }) =>
    !internal && !isMirrorState(name, flow.replicationPolicySeparator)
  )
  const hiddenNames = new Set(hidden)
  return {
    listed: found.map(({ resolution, topic }) => ({
      ...topic,
      onSource: resolution.kind === "paused" ? "recreated" : "present"
    })),
    explainAbsence: (topic) => hiddenNames.has(topic) ? "hidden" : "deleted",
    others: others.map(({ name }) => name).sort().map(explain),
    withheld,
    inUse,
    heartbeats
  } satisfies SourceView
})

/** Without the source, the control records show whose target topics others use, and the copies show what is a heartbeat topic. */
const recallSource = Effect.fnUntraced(
  function*(
    { config, flow, target }: FlowReader,
    records: ControlRecords,
    targets: ReadonlyMap<string, TopicMetadata>
  ) {
    const stored = listNamedTopics(config, flow, records)
    const findOwnership = indexOwnership(records)
    const isInFile = makeFileFilter(config, flow)
    const { stateOf } = readCommands(records)
    const leftOut = stored.flatMap((topic) => {
      const copy = targets.get(topic.target)
      const ownership = copy === undefined ? null : findOwnership(copy)
      const isPending = isInFile(topic.source) && !isPromoted({ state: stateOf(topic.source) })
      return isPending && ownership !== null && !isWritable(config, flow, ownership)
        ? [{ topic: { ...topic, partitions: 0 }, target: topic.target, ownership }]
        : []
    })
    const named = stored.filter(({ source }) => isHeartbeatTopic(flow, source))
    const copied = yield* readHeartbeatContents(target, named.map((one) => ({ name: one.target, id: one.sourceId })))
    return {
      listed: [],
      explainAbsence: () => "unknown",
      others: leftOut.map(({ topic }) => toTopicInUse(topic.source)),
      withheld: [],
      inUse: leftOut.map((one) => describeLeftOut(config, flow, [one])),
      heartbeats: new Map(named.map((one) => [one.source, copied.get(one.target) ?? "unknown"]))
    } satisfies SourceView
  }
)

export const readTopicInventory = Effect.fnUntraced(function*(reader: FlowReader, records: ControlRecords) {
  const { clusters, config, flow, target } = reader
  const fromSource = clusters.isKnown ? yield* readSource(reader, clusters.value, records) : null
  const targets = new Map((yield* target.retrying(target.allTopics)).map((one) => [one.name, one]))
  const { explainAbsence, listed, ...rest }: SourceView = fromSource ?? (yield* recallSource(reader, records, targets))
  const countPartitions = (name: string): number | null => targets.get(name)?.partitions.length ?? null
  const isInFile = makeFileFilter(config, flow)
  const stored = new Map(listNamedTopics(config, flow, records).map((topic) => [topic.source, topic]))
  const seen = new Set([...listed.map(({ source }) => source), ...rest.others.map(({ name }) => name)])
  const absent = [...stored.values()].filter(({ source }) => isInFile(source) && !seen.has(source))
    .map(({ clusterId: _, ...topic }) => ({
      ...topic,
      partitions: countPartitions(topic.target) ?? 0,
      onSource: explainAbsence(topic.source)
    }))
  const { stateOf } = readCommands(records)
  const topics = [...listed, ...absent].map((topic): FlowTopic => ({
    ...topic,
    state: stateOf(topic.source),
    targetPartitions: countPartitions(topic.target),
    isStored: stored.has(topic.source)
  }))
  return { ...rest, topics: topics.sort((a, b) => a.source < b.source ? -1 : 1) } satisfies TopicInventory
})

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
