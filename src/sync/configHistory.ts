/** Reads what the config sync must know about the past of a flow's topics. */
import { Effect } from "effect"
import { reachableEnds, reachableStarts } from "../kafka/admin/listOffsets.ts"
import { findOnlyCopies } from "../offsets/onlyCopies.ts"
import type { ResolvedFlow } from "../config/types.ts"
import type { Cluster } from "../kafka/wire/cluster.ts"
import type { WireError } from "../kafka/wire/errors.ts"
import { partitionNames } from "../kafka/wire/partitionName.ts"
import { findOpenings } from "../flow/commands/directions.ts"
import type { FlowClusters } from "../flow/connect.ts"
import { ConfigBaselineRecord } from "../topics/controlRecords.ts"
import type { ControlRecords } from "../flow/control/recordKind.ts"
import { DirectionRecord } from "../flow/commands/controlRecords.ts"
import { type ConfigBaseline, type ConfigHistory, swapSides } from "../topics/configBaseline.ts"
import type { MirroredTopic } from "../topics/selectTopics.ts"
import { knownOr } from "../flow/findings/observed.ts"
import { readOppositeRecords } from "../topics/otherFlows.ts"

/** How often the topic was reversed, including the `reverse` that is about to open it. */
export const countTurns = (flow: ResolvedFlow, records: ControlRecords, topic: string): number => {
  const direction = DirectionRecord.get(records, [topic])
  const isOpening = direction?.isOpen !== true && flow.opensTopics?.includes(topic) === true
  return (direction?.turn ?? 0) + Number(isOpening)
}

/** The topics whose target has records from before this direction began. A partition without a leader may have some. */
export const findEarlierRecords = Effect.fnUntraced(function*(
  target: Cluster,
  records: ControlRecords,
  topics: ReadonlyArray<MirroredTopic>
) {
  if (topics.length === 0) return new Set<MirroredTopic>()
  const starts = yield* reachableStarts(target, topics)
  const ends = yield* reachableEnds(target, topics, false)
  return new Set(topics.filter((topic) => {
    const isOpen = DirectionRecord.get(records, [topic.source])?.isOpen === true
    const openings = isOpen ? findOpenings(records, topic) ?? [] : null
    return partitionNames(topic.target, openings?.length ?? topic.partitions).some((name, partition) => {
      const firstCopy = openings?.[partition]?.targetOffset ?? ends.found.get(name) ?? Infinity
      return (starts.found.get(name) ?? 0) < firstCopy
    })
  }))
})

/** A baseline of a later turn belongs to a deleted topic of the same name. */
const chooseNewest = (turn: number, own?: ConfigBaseline, opposite?: ConfigBaseline): ConfigBaseline | null =>
  [own ?? [], opposite === undefined ? [] : swapSides(opposite)].flat()
    .filter((baseline) => baseline.turn <= turn).sort((a, b) => b.turn - a.turn)[0] ?? null

/** By target topic. A topic that has another name there cannot be reversed. */
export const readConfigHistories = Effect.fnUntraced(function*(
  flow: ResolvedFlow,
  { source, target }: Pick<FlowClusters, "source" | "target">,
  records: ControlRecords,
  mirrored: ReadonlyArray<MirroredTopic>
): Effect.fn.Return<ReadonlyMap<string, ConfigHistory>, WireError> {
  const topics = mirrored.map((topic) => ({
    ...topic,
    turn: topic.source === topic.target ? countTurns(flow, records, topic.source) : 0,
    own: ConfigBaselineRecord.get(records, [topic.target])
  }))
  const reversed = topics.filter(({ turn }) => turn > 0)
  const isOutdated = reversed.some(({ own, turn }) => own?.turn !== turn)
  const opposite = isOutdated ? knownOr(yield* readOppositeRecords(flow, source), null) : null
  const withEarlierRecords = yield* findEarlierRecords(target, records, reversed)
  const onlyCopies = yield* findOnlyCopies(target, records, mirrored)
  return new Map(topics.map((topic) => [topic.target, {
    turn: topic.turn,
    isReverseFlow: flow.reverses !== undefined,
    baseline: chooseNewest(topic.turn, topic.own, ConfigBaselineRecord.get(opposite ?? new Map(), [topic.target])),
    isOnlyCopy: withEarlierRecords.has(topic) || onlyCopies.has(topic.target)
  }]))
})
