/**
 * Decides which new topics of the primary a direction mirrors, once a flow has been reversed. Both clusters then have topics
 * that the file selects, so a name no longer shows where a topic belongs.
 *
 * An example: the applications have moved from east to west, and the reverse flow mirrors west (the primary) to east (the standby).
 * If they now create `refunds` on west, the reverse flow "adopts" it. It withholds a topic, and reports why, if:
 *
 * - another flow writes the topic on either cluster, unless that is the previous hop of a chain,
 * - the standby has records under that name, which the copies would be mixed with,
 * - its "partner", the standby's topic that it was once mirrored to or from, was deleted, or
 * - it is west's "own": west had it before the failover, and it was never mirrored.
 *
 * Only the direction that has the selection adopts topics. `records` are this direction's control records, and `oppositeRecords` the
 * other's. `readAdoption` is the entry point, and `makeAdoptionRule` has the rule.
 */
import { Effect } from "effect"
import { findTopics } from "../kafka/admin/findTopics.ts"
import { oppositeOf } from "../config/reverseFlow.ts"
import type { ResolvedFlow } from "../config/types.ts"
import type { Cluster } from "../kafka/wire/cluster.ts"
import type { WireError } from "../kafka/wire/errors.ts"
import { isTopicId } from "../kafka/wire/topicId.ts"
import { hasSelection, makeDirectionFilter } from "../flow/state/directions.ts"
import type { FlowClusters } from "../flow/connect.ts"
import { controlTopicName } from "../flow/control/controlLog.ts"
import type { ControlRecords } from "../flow/control/recordKind.ts"
import { checkHasHadRecords, type HasHadRecords } from "../kafka/admin/hasHadRecords.ts"
import { isHeartbeatTopic } from "../flow/heartbeatTopics.ts"
import { listSourcePartitions, type MirroredTopic } from "./selectTopics.ts"
import { listStoredRoutes } from "../flow/state/routes.ts"
import type { WithheldReason, WithheldTopic } from "./withheldTopics.ts"
import { listReachableLastStableOffsets, listReachableStartOffsets } from "../kafka/admin/listOffsets.ts"
import { readRange } from "../kafka/group/fetch/rangeReader.ts"
import { sum } from "../util/sum.ts"
import { partitionNameOf } from "../kafka/wire/partitionName.ts"
import { listCuts } from "../flow/state/cuts.ts"
import { knownOr } from "../flow/findings/observed.ts"
import { type OtherFlows, readNeighbors, readOppositeRecords, toOtherFlows } from "./otherFlows.ts"
import { toClusterAddress } from "../flow/findings/adminCommand.ts"
import type { ConnectedFlow } from "./connectedFlow.ts"
import { readIdentities } from "../flow/state/identities.ts"
import { readHistory } from "../flow/state/topicHistory.ts"
import { findPreexistingTopics } from "../flow/state/upgrade.ts"

type BothRecords = Readonly<Record<"oppositeRecords" | "records", ControlRecords>>

const FETCH_BYTES = 64 * 1024

/** By topic id: where mirroring last stopped in each topic of the primary, in either direction. */
const indexCuts = ({ oppositeRecords, records }: BothRecords): ReadonlyMap<string, ReadonlyArray<number>> =>
  new Map([
    ...listCuts(records).map(({ sourceOffsets, topicId }) => [topicId, sourceOffsets] as const),
    ...listCuts(oppositeRecords).map(({ targetId, targetOffsets }) => [targetId, targetOffsets] as const)
  ].sort(([, a], [, b]) => sum(a) - sum(b)))

/**
 * Finds the topics of a primary that clients have written to since they were promoted. The end offsets alone are not enough,
 * because transaction markers follow a cut.
 */
export const findWrittenSinceCut = Effect.fnUntraced(
  function*(primary: Cluster, both: BothRecords, topics: ReadonlyArray<MirroredTopic>) {
    const written = new Set<string>()
    if (topics.length === 0) return written
    const cuts = indexCuts(both)
    const starts = yield* listReachableStartOffsets(primary, topics)
    const ends = yield* listReachableLastStableOffsets(primary, topics)
    const reading = { cluster: primary, committed: true, purpose: "tail", maxBytes: FETCH_BYTES, onProgress: () => {} }
    for (const at of topics.flatMap(listSourcePartitions)) {
      const name = partitionNameOf(at)
      const from = Math.max(cuts.get(at.topicId)?.[at.partition] ?? 0, starts.found.get(name) ?? Infinity)
      const to = ends.found.get(name) ?? 0
      if (from >= to || written.has(at.topic)) continue
      // A failure must not stop the topic refresh, and the topic is named in any case.
      yield* Effect.ignore(readRange(reading, { ...at, from, to }, (records) => {
        if (records.length > 0) written.add(at.topic)
        return records.length === 0
      }))
    }
    return written
  }
)

/** A flow stores a target topic's id just after it has created the topic. */
const OTHER_FLOW_DELAY = "3 seconds"

type BothClusters = Pick<FlowClusters, "source" | "target">

export interface ListedTopic {
  readonly id: string
  readonly hasHadRecords: HasHadRecords
}

export interface AdoptionFacts {
  readonly flow: Pick<ResolvedFlow, "reverses">
  readonly records: ControlRecords
  readonly oppositeRecords: ControlRecords
  /** By name. Each has at least the topics that are judged, if its cluster does. */
  readonly onPrimary: ReadonlyMap<string, ListedTopic>
  readonly onStandby: ReadonlyMap<string, ListedTopic>
  /** The other flows that write to either cluster. */
  readonly otherFlows: OtherFlows
}

/** By topic id: the flow that writes the topic. One that has promoted it no longer does. */
export const indexWriters = ({ routes }: OtherFlows): ReadonlyMap<string, string> =>
  new Map(
    [...routes.values()].flat().filter(({ isPromoted }) => !isPromoted).map(({ flow, targetId }) => [targetId, flow])
  )

/** The flows that `reverse` has turned toward the primary's topics in `partners`, from a third cluster. They write as applications do. */
const listPreviousHops = ({ flows }: OtherFlows, partners: ReadonlyMap<string, string>): ReadonlySet<string> => {
  const feedsPartner = (records: ControlRecords): boolean =>
    readHistory(records).openDirections.values().some(({ targetId, topicId }) =>
      partners.has(targetId) && partners.get(targetId) !== topicId
    )
  return new Set(flows.filter(({ records }) => feedsPartner(records)).map(({ name }) => name))
}

export const toBothSides = ({ unread: [unread] }: OtherFlows): WithheldReason => ({
  kind: "both sides",
  whyUnread: unread?.reason ?? null
})

/** Returns a function that tells why a topic of the primary is not adopted, or null if it is. Pure. */
export const makeAdoptionRule = (
  { flow, onPrimary, onStandby, oppositeRecords, otherFlows, records }: AdoptionFacts
) => {
  const writers = indexWriters(otherFlows)
  const [unread] = otherFlows.unread
  const own = flow.reverses === undefined ? new Set<string>() : findPreexistingTopics(oppositeRecords)
  /** By the id of a topic on the primary: the topic on the standby that it was mirrored to or from. */
  const partners = new Map([
    ...listStoredRoutes(records).map(({ sourceId, targetId }) => [sourceId, targetId] as const),
    ...listStoredRoutes(oppositeRecords).map(({ sourceId, targetId }) => [targetId, sourceId] as const)
  ])
  const previousHops = listPreviousHops(otherFlows, partners)
  return ({ source, target }: Pick<MirroredTopic, "source" | "target">): WithheldReason | null => {
    const sourceId = onPrimary.get(source)?.id ?? ""
    const { hasHadRecords = "never", id: standbyId = "" } = onStandby.get(target) ?? {}
    const feeder = writers.get(sourceId)
    const writer = feeder === undefined || previousHops.has(feeder) ? writers.get(standbyId) : feeder
    const partner = partners.get(sourceId)
    if (writer !== undefined) return { kind: "other flow", flow: writer }
    const isUnusedCopy = partner === standbyId && onPrimary.get(source)?.hasHadRecords === "never"
    if (hasHadRecords === "maybe") return isUnusedCopy ? { kind: "standby only" } : toBothSides(otherFlows)
    if (hasHadRecords !== "never") return { kind: "unknown", why: hasHadRecords.unknown }
    if (partner !== undefined && partner !== standbyId) return { kind: "partner deleted" }
    const mayBeOwn = own === null || own.has(source)
    if (partner === undefined && mayBeOwn) {
      return { kind: "own", isCertain: own !== null, isOnStandby: onStandby.has(target) }
    }
    if (!isTopicId(sourceId)) return { kind: "unknown", why: "its topic id is unknown" }
    return unread === undefined
      ? null
      : { kind: "unknown", why: `${controlTopicName(unread.name)} cannot be read, and that flow may write the topic` }
  }
}

const readListedTopics = Effect.fnUntraced(function*(cluster: Cluster, names: ReadonlyArray<string>) {
  const found = yield* findTopics(cluster, names)
  const check = yield* checkHasHadRecords(cluster, [...found.keys()])
  return new Map<string, ListedTopic>(found.values().map(({ id, name }) => [name, { id, hasHadRecords: check(name) }]))
})

/** Each direction has its own heartbeats and dead letters, which no application needs on the other cluster. */
export const isApplicationTopic = (flow: ResolvedFlow, topic: string): boolean =>
  !isHeartbeatTopic(flow, topic) && topic !== flow.deadLetter?.topic

/** Returns a test for the topics that the opposite direction has, or that an unfinished `reverse` is handing over. */
const makeOppositeFilter = (flow: ResolvedFlow, records: ControlRecords, oppositeRecords: ControlRecords) => {
  const isOpen = makeDirectionFilter(oppositeOf(flow), oppositeRecords)
  const stored = readIdentities(oppositeRecords)
  return (topic: string): boolean => {
    if (readHistory(records).topic(topic).wasReversed) return true
    const { direction } = readHistory(oppositeRecords).topic(topic)
    return direction === undefined ? stored.has(topic) && isOpen(topic) : direction.isDropped !== true
  }
}

export interface Adoption {
  readonly adopted: ReadonlyArray<string>
  readonly withheld: ReadonlyArray<WithheldTopic>
}

const NO_ADOPTION: Adoption = { adopted: [], withheld: [] }

/** Before a topic is adopted, the other flows are read a second time, because one of them may just have created it. */
const readAdoptionFacts = Effect.fnUntraced(function*(
  flow: ResolvedFlow,
  clusters: BothClusters,
  known: Pick<AdoptionFacts, "oppositeRecords" | "records">,
  topics: ReadonlyArray<MirroredTopic>
): Effect.fn.Return<AdoptionFacts, WireError> {
  const onPrimary = yield* readListedTopics(clusters.source, topics.map(({ source }) => source))
  const onStandby = yield* readListedTopics(clusters.target, topics.map(({ target }) => target))
  const facts = { ...known, flow, onPrimary, onStandby }
  const otherFlows = topics.length === 0
    ? toOtherFlows({ flows: [], unread: [] })
    : yield* readNeighbors(flow, clusters)
  const rule = makeAdoptionRule({ ...facts, otherFlows })
  const adoptsAny = hasSelection(flow, known.records) && topics.some((topic) => rule(topic) === null)
  if (otherFlows.flows.length === 0 || !adoptsAny) return { ...facts, otherFlows }
  yield* Effect.sleep(OTHER_FLOW_DELAY)
  return { ...facts, otherFlows: yield* readNeighbors(flow, clusters) }
})

/** Whether the clients of any topic use this direction's source. */
const isInUse = (flow: ResolvedFlow, records: ControlRecords): boolean =>
  hasSelection(flow, records) || readHistory(records).openDirections.size > 0

/**
 * For the file's flow while it is reversed: the topics that only its source has. The reverse flow lists the other cluster, and so
 * never sees them. A topic that only the file's target has is that cluster's own, as before the first failover.
 */
const readStandbyTopics = Effect.fnUntraced(function*(
  { target }: BothClusters,
  records: ControlRecords,
  candidates: ReadonlyArray<MirroredTopic>
): Effect.fn.Return<Adoption, WireError> {
  const unreversed = candidates.filter(({ source }) => !readHistory(records).topic(source).wasReversed)
  if (unreversed.length === 0) return NO_ADOPTION
  const onPrimary = yield* findTopics(target, unreversed.map((topic) => topic.target))
  const absent = unreversed.filter((topic) => !onPrimary.has(topic.target))
  return { adopted: [], withheld: absent.map(({ source }) => ({ topic: source, reason: { kind: "flow reversed" } })) }
})

/** `outside`: the source's topics that the file selects, and that are not in this direction. Changes nothing. */
export const readAdoption = Effect.fnUntraced(function*(
  { clusters, config, flow }: Pick<ConnectedFlow, "clusters" | "config" | "flow">,
  records: ControlRecords,
  outside: ReadonlyArray<MirroredTopic>
): Effect.fn.Return<Adoption, WireError> {
  // `opensTopics` is set while `reverse` checks this direction, and that command chooses the topics itself.
  const candidates = outside.filter(({ source }) => isApplicationTopic(flow, source))
  if (candidates.length === 0 || flow.opensTopics !== undefined) return NO_ADOPTION
  if (!isInUse(flow, records)) {
    return flow.reverses === undefined ? yield* readStandbyTopics(clusters, records, candidates) : NO_ADOPTION
  }
  const opposite = yield* readOppositeRecords(flow, clusters.source)
  const oppositeRecords = knownOr(opposite, new Map<string, string>())
  const isOpposite = makeOppositeFilter(flow, records, oppositeRecords)
  const unmirrored = candidates
    .filter(({ source }) => !isOpposite(source) || readHistory(oppositeRecords).topic(source).promotedAt !== undefined)
  const facts = yield* readAdoptionFacts(flow, clusters, { records, oppositeRecords }, unmirrored)
  const rule = makeAdoptionRule(facts)
  const ruleAfterDeletion = makeAdoptionRule({ ...facts, onStandby: new Map() })
  const orphans = unmirrored.filter((topic) => rule(topic)?.kind === "partner deleted")
  const written = yield* findWrittenSinceCut(clusters.source, { records, oppositeRecords }, orphans)
  const explain = (topic: MirroredTopic): WithheldReason | null => {
    if (!opposite.isKnown) return { kind: "unknown", why: opposite.reason }
    const reason = rule(topic)
    if (reason?.kind === "partner deleted") return { ...reason, isWritten: written.has(topic.source) }
    if (isOpposite(topic.source)) return { kind: "not reversed" }
    // `records` may be a live cache, in which `reverse` has closed the selection during the reads above.
    if (!hasSelection(flow, records)) {
      // While both clusters have clients, either topic of a name may be the one in use, so none is advised to be deleted.
      return reason === null || reason.kind === "both sides" ? { kind: "not reversed" } : reason
    }
    const isNameTaken = reason?.kind === "both sides" && topic.source === topic.target &&
      ruleAfterDeletion(topic) === null
    return isNameTaken ? { kind: "name taken", standby: toClusterAddress(config, flow.target) } : reason
  }
  const judged = unmirrored.map((topic) => ({ topic: topic.source, reason: explain(topic) }))
  return {
    adopted: judged.flatMap(({ reason, topic }) => reason === null ? [topic] : []),
    withheld: judged.flatMap(({ reason, topic }) => reason === null ? [] : [{ topic, reason }])
  }
})
