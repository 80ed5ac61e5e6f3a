/**
 * Determines which topics are really mirrored both ways. Group offsets are translated for those only with a partner's
 * offset map (twoWayPairs.ts), and a copy's configs and ACLs are not synced back to its origin.
 *
 * A flow of another file counts while its control topic shows that it mirrors the copy back (`findMirroredBack`).
 *
 * Within the file, a loop of enabled flows always counts. A loop that needs a disabled flow is ambiguous: another process may run that flow,
 * or it may never have run, as with `b->a.enabled = false` in a one-way migration. It counts only if the source cluster shows
 * that a mirror writes to the topic: a control topic there names it, or its latest records carry the target's cluster id in
 * their provenance header. The headers are for principals that may not read control topics, and are sampled once per topic.
 */
import { Effect } from "effect"
import { listReachableLastStableOffsets, listReachableStartOffsets } from "../kafka/admin/listOffsets.ts"
import { findTopics } from "../kafka/admin/findTopics.ts"
import { oppositeOf } from "../config/reverseFlow.ts"
import { isTopicId } from "../kafka/wire/topicId.ts"
import type { ResolvedConfig, ResolvedFlow } from "../config/types.ts"
import { readRange } from "../kafka/group/fetch/rangeReader.ts"
import type { Rec } from "../kafka/wire/batch/records.ts"
import type { Cluster } from "../kafka/wire/cluster.ts"
import { orIfDenied } from "../kafka/wire/denied.ts"
import type { WireError } from "../kafka/wire/errors.ts"
import { isRetriable } from "../kafka/wire/retry.ts"
import { partitionIndexes, partitionName } from "../kafka/wire/partitionName.ts"
import { OriginReader } from "./provenanceHeader.ts"
import type { MirroredTopic } from "./selectTopics.ts"
import { loopsBack } from "./topology.ts"
import { findUnavailable, listWriters, readOtherFlows, readRecentFlows } from "./otherFlows.ts"

/** Takes the topic's name on the source. */
export type IsTwoWay = (topic: string) => boolean

export interface TwoWayClusters {
  readonly source: Cluster
  readonly target: Cluster
  readonly targetId: string
}

/** What has been read from a flow's source so far. */
interface Evidence {
  /** Source topics that a mirror writes to. */
  readonly written: Set<string>
  readonly sampled: Set<string>
}

const SAMPLED_PARTITIONS = 4
const SAMPLED_OFFSETS = 100
const FETCH_BYTES = 64 * 1024
const CONCURRENCY = 16

const evidenceByFlow = new WeakMap<ResolvedFlow, Evidence>()

const getEvidence = (flow: ResolvedFlow): Evidence => {
  return evidenceByFlow.getOrInsertComputed(flow, () => ({ written: new Set(), sampled: new Set() }))
}

/**
 * Reads each partition's last offsets. A topic that the principal may not read is skipped.
 * Returns false if a partition has no reachable leader.
 */
const readTail = Effect.fnUntraced(function*(
  cluster: Cluster,
  topic: MirroredTopic,
  onRecord: (record: Rec) => void
) {
  const starts = yield* listReachableStartOffsets(cluster, [topic])
  const ends = yield* listReachableLastStableOffsets(cluster, [topic])
  const reading = { cluster, committed: true, purpose: "two-way", maxBytes: FETCH_BYTES, onProgress: () => undefined }
  for (const partition of partitionIndexes(topic.partitions)) {
    const name = partitionName(topic.source, partition)
    const start = starts.found.get(name) ?? 0
    const to = ends.found.get(name) ?? 0
    const range = {
      topic: topic.source,
      topicId: topic.sourceId,
      partition,
      from: Math.max(start, to - SAMPLED_OFFSETS),
      to
    }
    yield* readRange(reading, range, (records) => {
      records.forEach(onRecord)
      return true
    })
  }
  return ![...starts.missing.values(), ...ends.missing.values()].some(isRetriable)
}, (read) => orIfDenied(read, true))

/** Returns false if a control topic is unavailable. */
const readRoutes = Effect.fnUntraced(function*(source: Cluster, { written }: Evidence) {
  const others = yield* readOtherFlows(source)
  for (const target of others.routes.keys()) written.add(target)
  return findUnavailable(others) === undefined
})

const sampleHeaders = Effect.fnUntraced(function*(
  { source, targetId }: TwoWayClusters,
  topic: MirroredTopic,
  { sampled, written }: Evidence
) {
  const origins = new OriginReader(yield* source.clusterId, topic.source)
  const firstPartitions = { ...topic, partitions: Math.min(topic.partitions, SAMPLED_PARTITIONS) }
  const isComplete = yield* readTail(source, firstPartitions, (record) => {
    if (origins.read(record).path.includes(targetId)) written.add(topic.source)
  })
  if (isComplete) sampled.add(topic.source)
})

/**
 * By source topic: the flow of another file that mirrors the topic's copy back to it. One that has promoted the topic does not
 * count, because this flow is then its way back. A reverse flow's cuts keep its two directions apart.
 */
export const findMirroredBack = Effect.fnUntraced(function*(
  config: ResolvedConfig,
  flow: ResolvedFlow,
  { source, target, targetId }: TwoWayClusters,
  topics: ReadonlyArray<MirroredTopic>
): Effect.fn.Return<ReadonlyMap<string, string>, WireError> {
  if (flow.reverses !== undefined || topics.length === 0) return new Map()
  const others = yield* readRecentFlows(source)
  const inFile = new Set([oppositeOf(flow), ...config.flows].map(({ name }) => name))
  const candidates = topics.flatMap((topic) =>
    listWriters(others, { name: topic.source, id: topic.sourceId })
      .filter((route) => route.isOpen && !inFile.has(route.flow))
      .filter((route) => route.source === topic.target && (route.sourceCluster ?? targetId) === targetId)
      .map((route) => ({ route, topic }))
  )
  if (candidates.length === 0) return new Map()
  const copies = yield* findTopics(target, candidates.map(({ topic }) => topic.target))
  const found = candidates.filter(({ route: { sourceId }, topic }) =>
    !isTopicId(sourceId) || copies.get(topic.target)?.id === sourceId
  )
  return new Map(found.map(({ route, topic }) => [topic.source, route.flow]))
})

export const findTwoWayTopics = Effect.fnUntraced(function*(
  config: ResolvedConfig,
  flow: ResolvedFlow,
  clusters: TwoWayClusters,
  topics: ReadonlyArray<MirroredTopic>
): Effect.fn.Return<IsTwoWay, WireError> {
  const evidence = getEvidence(flow)
  const { sampled, written } = evidence
  const isTwoWay: IsTwoWay = (topic) =>
    loopsBack(config, flow, topic) && (written.has(topic) || loopsBack(config, flow, topic, "enabled flows"))
  const undecided = topics.filter(({ source }) => loopsBack(config, flow, source) && !isTwoWay(source))
  const hasRoutes = undecided.length === 0 || (yield* readRoutes(clusters.source, evidence))
  yield* Effect.forEach(
    undecided.filter(({ source }) => !written.has(source) && !sampled.has(source)),
    (topic) => sampleHeaders(clusters, topic, evidence),
    { concurrency: CONCURRENCY, discard: true }
  )
  // A topic that could not be checked counts as two-way until it is, so that no sync writes to an original.
  const unsampled = new Set(
    undecided.map(({ source }) => source).filter((source) => !hasRoutes || !sampled.has(source))
  )
  const mirroredBack = yield* findMirroredBack(config, flow, clusters, topics)
  return (topic) => mirroredBack.has(topic) || unsampled.has(topic) || isTwoWay(topic)
})
