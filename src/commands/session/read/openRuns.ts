/**
 * Gives `verify` the runs of the offset maps, which show where a source record has its copy.
 *
 * `openMap` and `makeRunsFinder` read the flow's own map, and `openOppositeRuns` reads the maps of the other direction. A map is read
 * only on first use, because it can be large, and two logs can often be compared without it.
 */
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

/**
 * Returns a function that finds the runs from a source partition to a target partition, or null if the map has none. In its result,
 * `late` has the copies that `replay --dead-letters` has appended out of order, and `runs` has the others.
 */
export const makeRunsFinder = (opened: OpenedMap) =>
  Effect.fnUntraced(function*(original: RangeStart, copy: RangeStart) {
    const read = yield* opened
    const entry = read?.map.sourcePartition(topicIdOf(original.topic, original.topicId), original.partition) ?? null
    const runs = targetMapOf(entry, copy.topic, copy.partition)?.runs
    if (read === null || runs === undefined) return null
    // The map merges old runs into loose ones. Its history has the exact runs, which are needed where the two ranges start.
    const starts = [{ side: "source", position: original.from }, { side: "target", position: copy.from }] as const
    const findRestored = yield* restoreRuns(read.history, runs, starts)
    const restored = findRestored(runs)
    // A late copy no longer counts if a replay has given its record another copy since.
    const late = listLateRuns(read.map, entry, copy).filter(({ loose, source, target }) => {
      if (loose) return false
      const currentCopy = restored.exactOffset(source)
      return currentCopy === null || currentCopy === target
    })
    return { runs: omitLateRuns(restored, late), late }
  })

/**
 * Returns a function that finds a partition's runs in the direction that `reverse` has closed. They show which records correspond
 * at the log start offsets. That is not needed if both logs start at 0, so the function then returns none.
 */
export const openOppositeRuns = Effect.fnUntraced(
  function*({ source, target }: FlowClusters, topics: ReadonlyArray<MirroredTopic>, records: ControlRecords) {
    const reversed = new Map(topics.flatMap((topic) => findOpenings(records, topic) ? [[topic.source, topic]] : []))
    const other = new OtherDirection(source, yield* Effect.scope)
    const read = yield* Effect.cached(Effect.flatMap(
      findTopics(target, [...reversed.keys()]),
      (targets) => other.read([...reversed.values()], targets, records)
    ))
    return Effect.fnUntraced(function*({ copy, source: original }: LogPair) {
      if (!reversed.has(original.topic) || (original.start === 0 && copy.start === 0)) return []
      // The source of those maps is this flow's target.
      const starts = [{ side: "source", position: copy.start }, { side: "target", position: original.start }] as const
      const findMaps = yield* read
      return yield* Effect.forEach(
        findMaps(original.topic, original.partition)?.maps ?? [],
        ({ history, runs }) => Effect.map(restoreRuns(history, runs, starts), (findRestored) => findRestored(runs))
      )
    })
  }
)
