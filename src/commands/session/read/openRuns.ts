/** Reads the flow's offset map on first use. A comparison also works without one. */
import { Effect, Scope } from "effect"
import { findTopic } from "../../../kafka/admin/internalTopic.ts"
import type { SourcePartition } from "../../../kafka/wire/partitionName.ts"
import type { FlowClusters } from "../../../flow/connect.ts"
import { topicIdOf } from "../../../offsets/map/laneRecords.ts"
import { listLateRuns, omitLateRuns } from "../../../offsets/map/lateCopies.ts"
import { targetMapOf } from "../../../offsets/map/offsetMap.ts"
import { offsetsTopicName } from "../../../offsets/map/offsetsTopic.ts"
import { restoreRuns } from "../../../offsets/map/restoreRuns.ts"
import { openKeptMap } from "../keptMaps.ts"

export interface RangeStart extends SourcePartition {
  readonly from: number
}

export const openRuns = Effect.fnUntraced(function*({ sourceId, target }: FlowClusters, flow: string) {
  const read = Effect.gen(function*() {
    if ((yield* findTopic(target, offsetsTopicName(flow))) === undefined) return null
    const topic = yield* openKeptMap(target, flow, sourceId, "comparison")
    yield* topic.read
    return topic
  })
  const opened = yield* Effect.cached(Scope.provide(Effect.orElseSucceed(read, () => null), yield* Effect.scope))
  return Effect.fnUntraced(function*(from: RangeStart, to: RangeStart) {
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
})
