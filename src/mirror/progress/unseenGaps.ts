/**
 * Finds source gaps in partitions that appeared while no process ran: added ones, and those of a recreated topic. No group offset
 * shows those gaps. A new topic has none, because its records may have expired before the file selected it.
 */
import { Effect } from "effect"
import { findTopics } from "../../admin/findTopics.ts"
import { readGroupProgress } from "../../admin/groupProgress.ts"
import { reachableStarts } from "../../admin/listOffsets.ts"
import { offsetModeOf } from "../../config/offsetMode.ts"
import { firstUncovered } from "../../util/offsetRanges.ts"
import { partitionNameOf } from "../../wire/partitionName.ts"
import { hasSelectionMoved } from "../commands/directions.ts"
import { readCommands, selectPermitted } from "../commands/flowCommands.ts"
import { type ControlRecords, DirectionRecord } from "../control/records.ts"
import type { ConnectedFlow } from "../topics/connectedFlow.ts"
import { listSourcePartitions, type MirroredTopic } from "../topics/selectTopics.ts"
import { firstOffsetToMirror, readIdentities } from "../topics/topicIds.ts"
import { isRerouted } from "../transforms/routed.ts"
import { makeGapRules } from "./gapRules.ts"
import { isPurged } from "./purges.ts"
import type { SourceGap } from "./sourceGaps.ts"

type GapContext = Pick<ConnectedFlow, "chain" | "clusters" | "flow">

export interface UnseenGap extends SourceGap {
  /** The gap is reported, but never stops the flow. */
  readonly isAccepted: boolean
}

interface ChangedTopic extends MirroredTopic {
  /** How many of its partitions the flow has seen. 0 if it was recreated. */
  readonly seen: number
}

/** A flow stores a topic's id, and grows its target topic, before it reads a record. */
const listChangedTopics = Effect.fnUntraced(
  function*({ chain, clusters }: GapContext, records: ControlRecords, topics: ReadonlyArray<MirroredTopic>) {
    const identities = readIdentities(records)
    const known = selectPermitted(readCommands(records), "partitions", topics)
      .filter(({ source }) => identities.get(source)?.values().some(({ cluster }) => cluster === clusters.sourceId))
    const onTarget = yield* findTopics(clusters.target, known.map(({ target }) => target))
    return known.flatMap((topic): ReadonlyArray<ChangedTopic> => {
      if (!identities.get(topic.source)?.has(topic.sourceId)) return [{ ...topic, seen: 0 }]
      const seen = onTarget.get(topic.target)?.partitions.length ?? Infinity
      return seen < topic.partitions && !isRerouted(chain, topic) ? [{ ...topic, seen }] : []
    })
  }
)

/** Call it before the topic refresh, after which no process could find these gaps. */
export const findUnseenGaps = Effect.fnUntraced(
  function*(context: GapContext, records: ControlRecords, topics: ReadonlyArray<MirroredTopic>) {
    const { clusters: { source }, flow } = context
    const changed = yield* listChangedTopics(context, records, topics)
    if (changed.length === 0) return []
    const { found: starts } = yield* reachableStarts(source, changed)
    const progress = yield* readGroupProgress(flow.groupProtocol.value, source, flow.groupId, changed)
    const { listHarmless } = makeGapRules(() => records)
    const isAccepted = (topic: ChangedTopic): boolean => {
      // Such a flow cannot set on.source.gap: continue.
      if (offsetModeOf(flow).keepsOffsets) return true
      // The records may have expired while the topic waited for `reverse`.
      if (hasSelectionMoved(records) || DirectionRecord.get(records, [topic.source]) !== undefined) return true
      // Without progress, the flow may never have been able to grow the target topic, and the partition is not new.
      return topic.seen > 0 && !listSourcePartitions(topic).some((at) => progress.has(partitionNameOf(at)))
    }
    const gaps: Array<UnseenGap> = []
    for (const topic of changed) {
      for (const at of listSourcePartitions(topic).slice(topic.seen)) {
        const name = partitionNameOf(at)
        const from = firstUncovered(listHarmless(at), firstOffsetToMirror(records, "earliest", at) ?? 0)
        const to = starts.get(name) ?? 0
        if (from >= to || progress.has(name) || (yield* isPurged(source, { ...at, to }))) continue
        gaps.push({ ...at, from, to, atLeast: to - from, atMost: to - from, isAccepted: isAccepted(topic) })
      }
    }
    return gaps
  },
  // The refresh reports a topic that it cannot describe.
  Effect.orElseSucceed((): ReadonlyArray<UnseenGap> => [])
)
