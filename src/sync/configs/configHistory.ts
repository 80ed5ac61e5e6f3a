/**
 * Reads what the config sync must know about the past of a flow's topics, before it changes a config. Changes nothing.
 *
 * Copying the source's values is not enough. Suppose that `orders` fails over from east to west, and `reverse` mirrors it back:
 *
 * - If its configs differ now, that may be an application's change on west, or a value that west has always had. The baseline
 *   tells them apart: it has both clusters' values after the last sync (topics/configBaseline.ts).
 * - East may have records that west never got, such as stranded ones. A shorter retention would delete their only copy.
 */
import { Effect } from "effect"
import { listReachableHighWatermarks, listReachableStartOffsets } from "../../kafka/admin/listOffsets.ts"
import { findOnlyCopies } from "../../integrity/differences/onlyCopies.ts"
import type { ResolvedFlow } from "../../config/types.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { partitionNames } from "../../kafka/wire/partitionName.ts"
import { findOpenings } from "../../flow/state/directions.ts"
import type { FlowClusters } from "../../flow/connect.ts"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import { type ConfigBaseline, type ConfigHistory, findConfigBaseline, swapSides } from "../../topics/configBaseline.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import { knownOr } from "../../flow/findings/observed.ts"
import { readOppositeRecords } from "../../topics/otherFlows.ts"
import { CONFIG_APIS, listUnanswered } from "../../flow/control/unansweredRequests.ts"
import { findUnsharedEnds } from "../../flow/state/upgrade.ts"
import type { Opening } from "../../flow/state/commandRecords.ts"
import { readHistory } from "../../flow/state/topicHistory.ts"

/** Returns the topic's turn, which is how often it was reversed. That includes a `reverse` that is checking this direction now. */
export const countTurns = (flow: ResolvedFlow, records: ControlRecords, topic: string): number => {
  const { opened, turn } = readHistory(records).topic(topic)
  const isOpening = opened === undefined && flow.opensTopics?.includes(topic) === true
  return turn + Number(isOpening)
}

/**
 * Returns the topics whose target still has records from before this direction began: a partition's log starts before the
 * offset that `endOf` returns. An offset that could not be fetched is assumed to leave such records.
 */
export const findEarlierRecords = Effect.fnUntraced(function*(
  target: Cluster,
  records: ControlRecords,
  topics: ReadonlyArray<MirroredTopic>,
  endOf: (opening: Opening) => number
) {
  if (topics.length === 0) return new Set<MirroredTopic>()
  const starts = yield* listReachableStartOffsets(target, topics)
  const ends = yield* listReachableHighWatermarks(target, topics)
  return new Set(topics.filter((topic) => {
    const isOpen = readHistory(records).topic(topic.source).opened !== undefined
    // Until `reverse` has opened the direction, all records of the target are earlier. One that it has opened without openings
    // copies the topic from its beginning, or the topic was recreated since, so no partition is checked.
    const openings = isOpen ? findOpenings(records, topic) ?? [] : null
    return partitionNames(topic.target, openings?.length ?? topic.partitions).some((name, partition) => {
      const opening = openings?.[partition]
      const end = opening === undefined ? ends.found.get(name) ?? Infinity : endOf(opening)
      return (starts.found.get(name) ?? 0) < end
    })
  }))
})

/**
 * Each direction stores its baselines in its own control topic, so just after a `reverse` the opposite direction has the newest.
 * A baseline of a later turn than the topic's belongs to a deleted topic of the same name.
 */
const chooseBaseline = (turn: number, own?: ConfigBaseline, opposite?: ConfigBaseline): ConfigBaseline | null => {
  const stored = [own, opposite && swapSides(opposite)].filter((baseline) => baseline !== undefined)
  return stored.filter((baseline) => baseline.turn <= turn).sort((a, b) => b.turn - a.turn)[0] ?? null
}

/** Returns each topic's history, by the name of its target topic. */
export const readConfigHistories = Effect.fnUntraced(function*(
  flow: ResolvedFlow,
  { source, target }: Pick<FlowClusters, "source" | "target">,
  records: ControlRecords,
  mirrored: ReadonlyArray<MirroredTopic>
): Effect.fn.Return<ReadonlyMap<string, ConfigHistory>, WireError> {
  const topics = mirrored.map((topic) => ({
    ...topic,
    // Only a topic that keeps its name can be reversed.
    turn: topic.source === topic.target ? countTurns(flow, records, topic.source) : 0,
    ownBaseline: findConfigBaseline(records, topic.target)
  }))
  const reversed = topics.filter(({ turn }) => turn > 0)
  // The opposite direction's control topic is needed only until this direction has stored the baselines of the current turns.
  const needsOpposite = reversed.some(({ ownBaseline, turn }) => ownBaseline?.turn !== turn)
  const oppositeRecords = needsOpposite ? knownOr(yield* readOppositeRecords(flow, source), null) : null
  const withUnshared = yield* findEarlierRecords(target, records, reversed, (one) => findUnsharedEnds(one).target)
  const onlyCopies = yield* findOnlyCopies(target, records, mirrored)
  const unanswered = listUnanswered(records, "target", CONFIG_APIS).flatMap(({ configs }) => configs)
  return new Map(topics.map((topic) => {
    const oppositeBaseline = findConfigBaseline(oppositeRecords ?? new Map(), topic.target)
    const history: ConfigHistory = {
      turn: topic.turn,
      isReverseFlow: flow.reverses !== undefined,
      baseline: chooseBaseline(topic.turn, topic.ownBaseline, oppositeBaseline),
      isOnlyCopy: withUnshared.has(topic) || onlyCopies.has(topic.target),
      unanswered
    }
    return [topic.target, history]
  }))
})
