/** Reads the topics of both clusters, and what both directions have stored about them. Changes nothing. */
import { Effect } from "effect"
import { oppositeOf } from "../../../config/reverseFlow.ts"
import type { ResolvedFlow } from "../../../config/types.ts"
import { findTopics } from "../../../kafka/admin/findTopics.ts"
import { checkHasHadRecords } from "../../../kafka/admin/hasHadRecords.ts"
import { listStartOffsets } from "../../../kafka/admin/listOffsets.ts"
import { type Cut, listCurrentCuts } from "../../../flow/state/cuts.ts"
import { readCommands } from "../../../flow/state/flowCommands.ts"
import { isPromotedState } from "../../../flow/state/topicStates.ts"
import type { ControlRecords } from "../../../flow/control/recordKind.ts"
import { readSourceEnds, type SourceEnds } from "../../../checks/failover/sourceEnds.ts"
import { isRetained } from "../../../checks/guards/mirroredOffsets.ts"
import { findWrittenSinceCut, isApplicationTopic, type ListedTopic } from "../../../topics/adoption.ts"
import { findAnyMirrorsHeartbeats } from "../../../topics/heartbeatContents.ts"
import { makeFileFilter } from "../../../topics/naming.ts"
import type { MirroredTopic } from "../../../topics/selectTopics.ts"
import type { Cluster } from "../../../kafka/wire/cluster.ts"
import { partitionIndexes } from "../../../kafka/wire/partitionName.ts"
import { requireKnown } from "../../../flow/findings/observed.ts"
import type { FlowReader } from "../../../checks/failover/reader.ts"
import type { TopicSnapshot } from "../../../checks/failover/snapshot.ts"
import { readMirroredTopics } from "./mirroredTopics.ts"
import { failIfUnavailable, type OtherFlows, readNeighbors } from "../../../topics/otherFlows.ts"
import { CommandError } from "../../../flow/commands/sender.ts"
import { readTopicOperations } from "../../../kafka/admin/authorizedOperations.ts"
import { listTopics } from "../../../util/plural.ts"
import { listStoredTopics, type StoredTopic } from "../../../flow/state/identities.ts"
import { findLostCopies } from "../../../flow/state/routes.ts"

/** A promoted topic as the old source has it, with its latest cut. */
export interface CutTopic extends MirroredTopic {
  readonly cut: Cut
}

/** Plain data about the direction that closes. It has only the topics that the file selects. */
export interface ReversalInventory extends Pick<TopicSnapshot, "file" | "flow" | "records"> {
  readonly oppositeRecords: ControlRecords
  readonly otherFlows: OtherFlows
  readonly onSource: ReadonlyMap<string, ListedTopic & { readonly partitions: number }>
  readonly onTarget: ReversalInventory["onSource"]
  /** The topics that this direction has stored, also deleted ones. */
  readonly stored: ReadonlyArray<StoredTopic>
  /** The source's topics that belong to this direction, also those that no process has seen yet. */
  readonly current: ReadonlyArray<string>
  /** The paused topics of which the flow has mirrored a record. */
  readonly begun: ReadonlySet<string>
  /** By promoted topic. */
  readonly cuts: ReadonlyMap<string, Cut>
  /** Of the promoted topics that the command names. */
  readonly ends: SourceEnds
  /** The topics of which the source retains records that went to a deleted target topic. */
  readonly incomplete: ReadonlySet<string>
}

/** A denied topic looks deleted, and `reverse` would then stop mirroring it permanently. */
const refuseDenied = Effect.fnUntraced(function*(cluster: Cluster, file: string, names: ReadonlyArray<string>) {
  const denied = (yield* readTopicOperations(cluster, names)).filter(({ operations }) => operations === null)
  if (denied.length === 0) return
  const topics = listTopics(denied.map(({ name }) => name))
  return yield* new CommandError({
    what: `${cluster.principal} may not DESCRIBE ${topics} on "${cluster.name}". Grant that, and run reverse again. ` +
      `If a topic was deleted together with its ACLs, add it to topics.exclude in ${file} instead`
  })
})

/** Leaves out the topics that the mirror may not describe. */
const listSelected = Effect.fnUntraced(
  function*(
    flow: ResolvedFlow,
    cluster: Cluster,
    known: ReadonlyArray<string>,
    isSelected: (topic: string) => boolean
  ) {
    const selected = (yield* cluster.retrying(cluster.allTopics)).filter(({ name }) => isSelected(name))
    const heartbeats = yield* findAnyMirrorsHeartbeats(flow, cluster, selected)
    const listed = selected.map(({ name }) => name).filter((name) => !heartbeats.has(name))
    const topics = yield* findTopics(cluster, [...new Set([...known, ...listed])])
    const check = yield* checkHasHadRecords(cluster, [...topics.keys()])
    return new Map(
      topics.values().map((
        { id, name, partitions }
      ) => [name, { id, partitions: partitions.length, hasHadRecords: check(name) }])
    )
  }
)

const findIncomplete = Effect.fnUntraced(
  function*(source: Cluster, topics: ReadonlyArray<MirroredTopic>, records: ControlRecords) {
    const recreated = topics.flatMap((topic) => {
      const offsets = findLostCopies(records, topic)
      return offsets === undefined ? [] : [{ ...topic, offsets }]
    })
    const starts = yield* listStartOffsets(source, recreated)
    return new Set(recreated.filter((topic) => isRetained(topic, topic.offsets, starts)).map((topic) => topic.source))
  }
)

export interface InventoryRequest {
  /** Of the whole flow. */
  readonly topics: TopicSnapshot
  readonly oppositeRecords: ControlRecords
  /** The values of `--topic`, or null. */
  readonly named: ReadonlyArray<string> | null
}

export const readInventory = Effect.fnUntraced(
  function*(reader: FlowReader, request: InventoryRequest) {
    const { file, flow, inventory: listed, records } = request.topics
    const clusters = yield* requireKnown(reader.clusters)
    const { may, stateOf } = readCommands(records)
    const isInFile = makeFileFilter(reader.config, flow)
    const isSelected = (topic: string): boolean =>
      isInFile(topic) && [flow, oppositeOf(flow)].every((direction) => isApplicationTopic(direction, topic))
    const stored = listStoredTopics(flow, records).filter(({ source }) => isSelected(source))
    const promoted = stored.filter(({ source }) => isPromotedState(stateOf(source)))
    const paused = stored.filter(({ source }) => !may("records", source) && !isPromotedState(stateOf(source)))
    const mirrored = yield* readMirroredTopics(clusters.target, flow, [...promoted, ...paused], records)
    const hasBegun = (topic: StoredTopic): boolean =>
      partitionIndexes(mirrored.countPartitions(topic)).some((partition) =>
        mirrored.mirroredEndOf(topic, partition) > 0
      )
    // An interrupted command may have left a topic without a stored cut.
    const cuts = [...promoted.flatMap((topic) => mirrored.cutsOf(topic, Infinity)), ...listCurrentCuts(records)]
    const current = listed.topics.filter(({ onSource, source }) => onSource !== "deleted" && isSelected(source))
    const named = current.filter(({ source }) =>
      isPromotedState(stateOf(source)) && request.named?.includes(source) !== false
    )
    yield* refuseDenied(clusters.source, file, named.map(({ source }) => source))
    yield* refuseDenied(clusters.target, file, named.map(({ target }) => target))
    const inventory: ReversalInventory = {
      file,
      flow,
      records,
      oppositeRecords: new Map(request.oppositeRecords),
      otherFlows: yield* Effect.flatMap(readNeighbors(flow, clusters), failIfUnavailable),
      onSource: yield* listSelected(flow, clusters.source, stored.map(({ source }) => source), isSelected),
      onTarget: yield* listSelected(flow, clusters.target, stored.flatMap(({ target }) => target ?? []), isSelected),
      stored,
      // A topic that the flow leaves out has its clients on the source too.
      current: [...current.map(({ source }) => source), ...listed.inUse?.map(({ subject }) => subject.name) ?? []],
      begun: new Set(paused.filter(hasBegun).map(({ source }) => source)),
      cuts: new Map(cuts.map((cut) => [cut.topic, cut])),
      ends: yield* readSourceEnds(clusters.source, named),
      incomplete: yield* findIncomplete(clusters.source, current, records)
    }
    return inventory
  }
)

/** The names of those promoted topics that clients have written to on the new primary. */
export const findWrittenOnTarget = (
  target: Cluster,
  { onTarget, oppositeRecords, records }: ReversalInventory,
  topics: ReadonlyArray<MirroredTopic>
) => {
  const copies = topics.flatMap((topic) => {
    const copy = onTarget.get(topic.target)
    return copy === undefined ? [] : [{ ...topic, sourceId: copy.id, partitions: copy.partitions }]
  })
  return findWrittenSinceCut(target, { records: oppositeRecords, oppositeRecords: records }, copies)
}
