/** Reads the flow's offset map on first use. A comparison also works without one. */
import { Effect, Scope } from "effect"
import { findTopic } from "../../../kafka/admin/internalTopic.ts"
import type { SourcePartition } from "../../../kafka/wire/partitionName.ts"
import type { FlowClusters } from "../../../flow/connect.ts"
import { findOpenings } from "../../../flow/state/directions.ts"
import type { ControlRecords } from "../../../flow/control/recordKind.ts"
import { findTopics } from "../../../kafka/admin/findTopics.ts"
import type { LogPair } from "../../../integrity/differences/measure.ts"
import { OtherDirection } from "../../../offsets/otherDirection.ts"
import type { MirroredTopic } from "../../../topics/selectTopics.ts"
import { topicIdOf } from "../../../offsets/laneRecords.ts"
import { listLateRuns, omitLateRuns } from "../../../offsets/lateCopies.ts"
import { type OffsetMap, targetMapOf } from "../../../offsets/offsetMap.ts"
import { offsetsTopicName } from "../../../offsets/offsetsTopic.ts"
import { type BlockReader, restoreRuns } from "../../../offsets/restoreRuns.ts"
import { openKeptMap } from "../keptReads.ts"

export interface RangeStart extends SourcePartition {
  readonly from: number
}

interface ReadMap {
  readonly map: OffsetMap
  readonly history: BlockReader
  /** No open transaction has hidden any of its records. */
  readonly isComplete: boolean
}

/** Null if the flow has no offset map, or if it cannot be read. */
export type OpenedMap = Effect.Effect<ReadMap | null>

export const openMap = Effect.fnUntraced(function*({ sourceId, target }: FlowClusters, flow: string) {
  const read = Effect.gen(function*() {
    if ((yield* findTopic(target, offsetsTopicName(flow))) === undefined) return null
    const topic = yield* openKeptMap(target, flow, sourceId, "comparison")
    const isComplete = yield* topic.read
    return { map: topic.map, history: topic.history, isComplete }
  })
  const opened: OpenedMap = yield* Effect.cached(
    Scope.provide(Effect.orElseSucceed(read, () => null), yield* Effect.scope)
  )
  return opened
})

export const makeRunsFinder = (opened: OpenedMap) =>
  Effect.fnUntraced(function*(from: RangeStart, to: RangeStart) {
    const topic = yield* opened
    const entry = topic?.map.sourcePartition(topicIdOf(from.topic, from.topicId), from.partition) ?? null
    const runs = targetMapOf(entry, to.topic, to.partition)?.runs
    if (topic === null || runs === undefined) return null
    const starts = [{ side: "source", position: from.from }, { side: "target", position: to.from }] as const
    const restored = (yield* restoreRuns(topic.history, runs, starts))(runs)
    // A later replay may have given the record another copy.
    const late = listLateRuns(topic.map, entry, to)
      .filter(({ loose, source, target }) => !loose && (restored.exactOffset(source) ?? target) === target)
    return { runs: omitLateRuns(restored, late), late }
  })

/** Reads, on first use, the offset maps of the direction that `reverse` has closed. They lead from this flow's target to its source. */
export const openOppositeRuns = Effect.fnUntraced(
  function*({ source, target }: FlowClusters, topics: ReadonlyArray<MirroredTopic>, records: ControlRecords) {
    const reversed = new Map(topics.flatMap((topic) => findOpenings(records, topic) ? [[topic.source, topic]] : []))
    const other = new OtherDirection(source, yield* Effect.scope)
    const read = yield* Effect.cached(Effect.flatMap(
      findTopics(target, [...reversed.keys()]),
      (targets) => other.read([...reversed.values()], targets, records)
    ))
    return Effect.fnUntraced(function*({ copy, source: original }: LogPair) {
      if (!reversed.has(original.topic) || original.start + copy.start === 0) return []
      const starts = [{ side: "source", position: copy.start }, { side: "target", position: original.start }] as const
      return yield* Effect.forEach(
        (yield* read)(original.topic, original.partition)?.maps ?? [],
        ({ history, runs }) => Effect.map(restoreRuns(history, runs, starts), (findRestored) => findRestored(runs))
      )
    })
  }
)
