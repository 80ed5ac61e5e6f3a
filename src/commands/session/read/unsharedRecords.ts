/**
 * Determines, when a topic is reversed, which records only one of the two clusters has. After an ordinary failover there are none.
 * The config sync shortens no retention on the standby while that has such records (sync/configs/configHistory.ts). Changes nothing.
 */
import { Effect } from "effect"
import type { ResolvedFlow } from "../../../config/types.ts"
import { findOpenings } from "../../../flow/state/directions.ts"
import type { FlowClusters } from "../../../flow/connect.ts"
import type { ControlRecords } from "../../../flow/control/recordKind.ts"
import { listReachableStartOffsets, listStartOffsets } from "../../../kafka/admin/listOffsets.ts"
import type { WireError } from "../../../kafka/wire/errors.ts"
import {
  partitionIndexes,
  partitionName,
  partitionNameOf,
  type TopicPartition
} from "../../../kafka/wire/partitionName.ts"
import { readRetentions, UNLIMITED } from "../../../integrity/differences/retention.ts"
import { replacedBelow } from "../../../flow/state/routes.ts"
import { between, firstUncovered } from "../../../util/offsetRanges.ts"
import type { CutTopic, ReversalInventory } from "./reversalInventory.ts"
import { makeStartJudge } from "./startJudge.ts"
import { findUnsharedEnds } from "../../../flow/state/upgrade.ts"
import type { UnsharedEnds } from "../../../flow/state/commandRecords.ts"
import { firstOffsetToMirror } from "../../../flow/state/starts.ts"
import { readHistory } from "../../../flow/state/topicHistory.ts"

/** What `verify` has counted in one partition. */
interface DifferenceCounts extends Readonly<Record<"altered" | "foreign" | "lost" | "stale", number>> {
  readonly explained: Readonly<Record<"beforeTargetStart" | "deadLettered" | "otherWriters" | "skipped", number>>
}

/** One partition of the direction that closes. Its source is the old primary. */
export interface SharingFacts {
  readonly sourceStart: number
  readonly sourceEnd: number
  readonly targetEnd: number
  /** What the control records show. */
  readonly stored: UnsharedEnds
  readonly hasStranded: boolean
  /** The target has deleted the copies below this source offset, before a retention would have. */
  readonly deletedEnd: number
  /** Null if the partition was not compared. */
  readonly comparison: DifferenceCounts | null
}

/** A comparison only counts the differences, so any record of the log may be one of them. Pure. */
export const decideUnshared = (facts: SharingFacts): UnsharedEnds => {
  const { comparison, deletedEnd, hasStranded, sourceEnd, sourceStart, stored, targetEnd } = facts
  if (comparison === null) return { source: sourceEnd, target: targetEnd }
  const { altered, explained: { deadLettered, otherWriters, skipped }, foreign, lost, stale } = comparison
  const lacksCopies = hasStranded || lost + altered + stale + deadLettered + skipped > 0
  const source = lacksCopies ? sourceEnd : Math.max(stored.source, deletedEnd)
  return {
    source: source > sourceStart ? source : 0,
    target: foreign + altered + otherWriters > 0 ? targetEnd : stored.target
  }
}

/** The records from before the flow's start, the target's own, and those that the reversal before this one has found. */
const findStored = (
  flow: ResolvedFlow,
  records: ControlRecords,
  topic: CutTopic,
  partition: number,
  sourceEnd: number
): UnsharedEnds => {
  const opening = findOpenings(records, topic)?.[partition]
  const earlier = opening === undefined ? { source: 0, target: 0 } : findUnsharedEnds(opening)
  const at = { topic: topic.source, topicId: topic.sourceId, partition }
  const flowStart = firstOffsetToMirror(records, flow.autoOffsetReset, at) ?? sourceEnd
  const { onlyCopy, passedOver } = readHistory(records).target({ name: topic.target, id: topic.cut.targetId })
  const onlyCopyEnds = onlyCopy?.id === topic.cut.targetId ? onlyCopy.ends : []
  return {
    source: Math.max(earlier.source, flowStart, replacedBelow(records, topic, partition)),
    target: Math.max(earlier.target, passedOver[partition] ?? 0, onlyCopyEnds[partition] ?? 0)
  }
}

export interface ComparedTopics {
  readonly topics: ReadonlyArray<CutTopic>
  readonly verified: ReadonlyArray<DifferenceCounts & { readonly targetTopic: string; readonly partition: number }>
  /** The partitions whose stranded records stay on the old primary. */
  readonly stranded: ReadonlyArray<TopicPartition>
}

/** By topic and partition, as the direction that closes sees them. */
export type UnsharedByTopic = ReadonlyMap<string, ReadonlyArray<UnsharedEnds>>

const CONCURRENCY = 8

export const readUnshared = Effect.fnUntraced(
  function*(clusters: FlowClusters, { ends, flow, records }: ReversalInventory, compared: ComparedTopics) {
    const starts = yield* listStartOffsets(clusters.source, compared.topics)
    const copies = compared.topics.map(({ partitions, target }) => ({ source: target, partitions }))
    const copyStarts = (yield* listReachableStartOffsets(clusters.target, copies)).found
    const findRetention = yield* readRetentions(clusters.source, compared.topics.map(({ source }) => source))
    const judge = yield* makeStartJudge(clusters, flow, records, compared.topics)
    const stranded = new Set(compared.stranded.map(partitionNameOf))
    const byTopic = Map.groupBy(compared.verified, ({ targetTopic }) => targetTopic)
    const readTopic = Effect.fnUntraced(function*(topic: CutTopic) {
      const comparisons = new Map(byTopic.get(topic.target)?.map((one) => [one.partition, one]))
      const retention = findRetention(topic.source) ?? UNLIMITED
      const openings = findOpenings(records, topic)
      const gatherFacts = Effect.fnUntraced(function*(partition: number): Effect.fn.Return<SharingFacts, WireError> {
        const name = partitionName(topic.source, partition)
        const comparison = comparisons.get(partition) ?? null
        const sourceStart = starts.get(name) ?? 0
        const sourceEnd = ends.high.get(name) ?? 0
        const stored = findStored(flow, records, topic, partition, sourceEnd)
        const firstMirrored = firstUncovered(openings?.[partition]?.done ?? [], Math.max(sourceStart, stored.source))
        const firstCopied = firstMirrored + (comparison?.explained.beforeTargetStart ?? 0)
        const start = copyStarts.get(partitionName(topic.target, partition)) ?? 0
        const targetEnd = topic.cut.targetOffsets[partition] ?? 0
        const { onlyOnSource } = yield* judge({
          source: { topic: topic.source, topicId: topic.sourceId, partition, start: sourceStart },
          copy: { topic: topic.target, topicId: topic.cut.targetId, partition, start, end: targetEnd },
          measured: { onlyOnSource: between(firstMirrored, firstCopied) },
          sourceRetention: retention,
          // What only a shorter retention on the new primary explains must stay on the old one.
          copyRetention: retention
        })
        return {
          sourceStart,
          sourceEnd,
          targetEnd,
          stored,
          hasStranded: stranded.has(name),
          deletedEnd: onlyOnSource.lost.length > 0 ? firstCopied : 0,
          comparison
        }
      })
      const facts = yield* Effect.forEach(partitionIndexes(topic.partitions), gatherFacts)
      return [topic.source, facts.map(decideUnshared)] as const
    })
    const found: UnsharedByTopic = new Map(
      yield* Effect.forEach(compared.topics, readTopic, { concurrency: CONCURRENCY })
    )
    return found
  }
)
