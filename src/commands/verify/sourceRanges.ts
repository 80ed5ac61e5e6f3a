/** The offsets of a source partition that `verify` compares, and what the flow does to their records. */
import type { ResolvedFlow } from "../../config/types.ts"
import type { TopicMetadata } from "../../kafka/wire/cluster.ts"
import { between, firstUncovered, intersect, union } from "../../util/offsetRanges.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import { needsProvenance } from "../../topics/provenance.ts"
import { OriginReader } from "../../topics/provenanceHeader.ts"
import { partitionName } from "../../kafka/wire/partitionName.ts"
import { listFlowsFeeding, loopsBack } from "../../topics/topology.ts"
import { EMPTY_CHAIN } from "../../mirror/transforms/chain.ts"
import { nameBeforeRouting } from "../../mirror/transforms/routed.ts"
import type { SourceBounds } from "./bounds.ts"
import type { ComparedRange } from "./ranges.ts"
import { findLowestStart, findStartOffsets } from "../../flow/state/starts.ts"
import { mayReroute } from "../../config/transforms.ts"
import { comparesContents } from "./repeatable.ts"
import type { StoredHistory } from "../../flow/state/topicHistory.ts"
import type { PlanRequest } from "./planRequest.ts"
import { type ConfigsByTopic, interpretConfigs } from "./topicConfigs.ts"

type Offsets = ReadonlyMap<string, number>

export interface SourceFacts {
  readonly bounds: SourceBounds
  readonly starts: Offsets
  /** The source's end offsets, read again after the target's. Records below them may be on the target. */
  readonly laterEnds: Offsets
  readonly from: (name: string) => number | null
  readonly to: (name: string) => number | null
  readonly configs: ConfigsByTopic
  readonly metadata: ReadonlyMap<string, TopicMetadata>
  readonly history: StoredHistory
  /** Topics whose records came from the target, which has lost them. All are required, whatever their provenance header. */
  readonly deletedOrigins: ReadonlySet<MirroredTopic>
}

const copiesVerbatim = ({ isolationLevel, schemas, transforms }: ResolvedFlow): boolean =>
  transforms.length === 0 && schemas === null && isolationLevel === "read_committed"

/**
 * Divides a source partition into the records that the target must have, [from, to), and those that it may have, [to, optionalTo).
 * After a reversal, the partition begins with the opposite direction's copies, so the comparison starts after them.
 */
export const planSource = (
  request: PlanRequest,
  topic: MirroredTopic,
  partition: number,
  facts: SourceFacts
): ComparedRange => {
  const { chain, clusters, config, flow } = request
  const name = partitionName(topic.source, partition)
  const history = facts.history.source(topic)
  const { otherCopies: copies, replay, skipped } = history.partition(partition)
  const logStart = facts.starts.get(name) ?? 0
  const start = firstUncovered(copies, logStart)
  const required = facts.bounds.required.get(name) ?? { flowStart: 0, to: start, unprocessed: [], backlog: [] }
  const requiredTo = Math.max(start, required.to)
  // --from and --to can only narrow the range.
  const [selectedFrom, selectedTo] = [Math.max(start, facts.from(name) ?? start), facts.to(name) ?? Infinity]
  const from = Math.min(selectedFrom, requiredTo)
  const to = Math.max(from, Math.min(requiredTo, selectedTo))
  // The comparison repeats what the flow does to a record, which includes adding the provenance header.
  const setsProvenance = needsProvenance(config, flow, clusters, topic.source) && !facts.deletedOrigins.has(topic)
  const recreated = history.followsDeletedTopic
  const { records } = facts.history
  const firstStart = findStartOffsets(records, topic.sourceId)[partition] ?? 0
  const lowestStart = findLowestStart(records, { topic: topic.source, topicId: topic.sourceId, partition })
  return {
    topic: topic.source,
    topicId: topic.sourceId,
    partition,
    from,
    to,
    optionalTo: Math.max(to, facts.laterEnds.get(name) ?? start),
    unprocessed: intersect(required.unprocessed, between(from, to)),
    copies,
    skipped: union(copies, skipped),
    backlog: intersect(required.backlog, between(selectedFrom, selectedTo)),
    logStart: start,
    flowStart: required.flowStart,
    startOffset: logStart,
    acceptsMissingStart: !facts.bounds.isProgressUnknown &&
      (flow.onTargetRecreated === "continue" || flow.onTargetRenamed === "continue"),
    isProgressUnknown: facts.bounds.isProgressUnknown,
    recreated,
    replay,
    lowestStart,
    ...interpretConfigs(facts.configs.get(topic.source)),
    leaderEpoch: facts.metadata.get(topic.source)?.partitions[partition]?.leaderEpoch,
    isVerbatim: chain === null && request.mapIds === undefined && comparesContents(flow),
    targetTopic: nameBeforeRouting(topic),
    usualTopic: topic.target,
    chain: setsProvenance ? chain ?? EMPTY_CHAIN : chain,
    mapIds: request.mapIds,
    targetClusterId: setsProvenance ? clusters.targetId : null,
    origins: setsProvenance ? new OriginReader(clusters.sourceId, topic.source) : undefined,
    arrivesUnchanged: setsProvenance && loopsBack(config, flow, topic.source) &&
      listFlowsFeeding(config, flow, topic.source, (other) => other.transforms.some(mayReroute)).every(copiesVerbatim),
    notes: [
      ...(start > logStart
        ? [`compared from offset ${start}, where this direction began`]
        : start > 0
        ? [`the source's log starts at offset ${start}: deleted records are not compared`]
        : []),
      ...(lowestStart < firstStart
        ? [`the flow started at source offset ${firstStart}, but a replay or refill has also mirrored earlier records`]
        : []),
      ...(recreated ? [`${topic.source} was recreated on the source: records of the old topic are not compared`] : [])
    ]
  }
}
