/** Reads the topics of both clusters, and what both directions have stored about them. Changes nothing. */
import { Effect } from "effect"
import { findTopics } from "../../../kafka/admin/findTopics.ts"
import { checkHasHadRecords } from "../../../kafka/admin/hasHadRecords.ts"
import { startOffsets } from "../../../kafka/admin/listOffsets.ts"
import type { ResolvedFlow } from "../../../config/types.ts"
import { type Cut, listCurrentCuts } from "../../state/commandRecords/cuts.ts"
import { readCommands } from "../../state/commandRecords/flowCommands.ts"
import { isPromoted } from "../../state/commandRecords/topicStates.ts"
import type { FlowRecords } from "../../state/controlTopic/allControlLogs.ts"
import type { ControlRecords } from "../../state/controlTopic/recordKind.ts"
import { TargetRecreatedRecord } from "../../state/topics/controlRecords.ts"
import { readSourceEnds, type SourceEnds } from "../../tasks/failover/sourceEnds.ts"
import { isRetained } from "../../tasks/guards/mirroredOffsets.ts"
import { isApplicationTopic, type ListedTopic, readOtherFlows } from "../../state/topics/adoption.ts"
import { makeFileFilter } from "../../state/topics/naming.ts"
import { readTopicMapping } from "../../state/topics/readMapping.ts"
import type { MirroredTopic } from "../../state/topics/selectTopics.ts"
import type { Cluster } from "../../../kafka/wire/cluster.ts"
import { partitionIndexes } from "../../../kafka/wire/partitionName.ts"
import { listStoredTopics, type StoredTopic } from "../../state/topics/storedTopics.ts"
import { readMirroredTopics } from "./mirroredTopics.ts"
import type { Reversal } from "../../../commands/reverse/reversal.ts"

/** Plain data. It has only the topics that the file selects. */
export interface ReversalInventory {
  readonly file: string
  /** The direction that closes. */
  readonly flow: ResolvedFlow
  readonly records: ControlRecords
  readonly oppositeRecords: ControlRecords
  readonly otherFlows: ReadonlyArray<FlowRecords>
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

/** `known` topics are requested by name, so that a missing ACL is an error, and is not taken for a deletion. */
const listSelected = Effect.fnUntraced(
  function*(cluster: Cluster, known: ReadonlyArray<string>, isSelected: (topic: string) => boolean) {
    const listed = (yield* cluster.retrying(cluster.allTopics)).map(({ name }) => name).filter(isSelected)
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
      const offsets = TargetRecreatedRecord.get(records, [topic.target, topic.sourceId])
      return offsets === undefined ? [] : [{ ...topic, offsets }]
    })
    const starts = yield* startOffsets(source, recreated)
    return new Set(recreated.filter((topic) => isRetained(topic, topic.offsets, starts)).map((topic) => topic.source))
  }
)

export const readInventory = Effect.fnUntraced(
  function*({ clusters, config, flow, opposite, request, sender }: Reversal) {
    const records: ControlRecords = new Map(sender.records)
    const { may, stateOf } = readCommands(records)
    const isInFile = makeFileFilter(config, flow)
    const isSelected = (topic: string): boolean => isInFile(topic) && isApplicationTopic(flow, topic)
    const stored = listStoredTopics(flow, records).filter(({ source }) => isSelected(source))
    const promoted = stored.filter(({ source }) => isPromoted(stateOf(source)))
    const paused = stored.filter(({ source }) => !may("records", source) && !isPromoted(stateOf(source)))
    const mirrored = yield* readMirroredTopics(clusters.target, flow, [...promoted, ...paused], records)
    const hasBegun = (topic: StoredTopic): boolean =>
      partitionIndexes(mirrored.countPartitions(topic)).some((partition) =>
        mirrored.mirroredEndOf(topic, partition) > 0
      )
    // An interrupted command may have left a topic without a stored cut.
    const cuts = [...promoted.flatMap((topic) => mirrored.cutsOf(topic, Infinity)), ...listCurrentCuts(records)]
    const current = (yield* readTopicMapping(config, flow, clusters)).found.map(({ topic }) => topic)
      .filter(({ source }) => isSelected(source))
    const named = current.filter(({ source }) =>
      isPromoted(stateOf(source)) && request.topics?.includes(source) !== false
    )
    const inventory: ReversalInventory = {
      file: config.path,
      flow,
      records,
      oppositeRecords: new Map(opposite.sender.records),
      otherFlows: yield* readOtherFlows(flow, clusters),
      onSource: yield* listSelected(clusters.source, stored.map(({ source }) => source), isSelected),
      onTarget: yield* listSelected(clusters.target, stored.flatMap(({ target }) => target ?? []), isSelected),
      stored,
      current: current.map(({ source }) => source),
      begun: new Set(paused.filter(hasBegun).map(({ source }) => source)),
      cuts: new Map(cuts.map((cut) => [cut.topic, cut])),
      ends: yield* readSourceEnds(clusters.source, named),
      incomplete: yield* findIncomplete(clusters.source, current, records)
    }
    return inventory
  }
)
