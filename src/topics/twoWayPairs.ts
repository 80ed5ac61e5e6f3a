/**
 * Finds the partner of a flow in a two-way topic: the flow that mirrors it straight back under the same name. Together, their offset
 * maps account for the records of both clusters, so groups can be synced (offsets/frontiers.ts). Changes nothing.
 */
import { Effect, Result } from "effect"
import { isSameNode } from "../config/sameCluster.ts"
import type { ResolvedConfig, ResolvedFlow } from "../config/types.ts"
import { oppositeOf } from "../config/reverseFlow.ts"
import { readControlTopic } from "../flow/control/otherControlTopics.ts"
import type { ControlRecords } from "../flow/control/recordKind.ts"
import { findTwoWay, listTopicsWithHomes } from "../flow/state/homes.ts"
import { controlTopicName } from "../flow/control/controlLog.ts"
import { allows, READ, readTopicOperations } from "../kafka/admin/authorizedOperations.ts"
import { findTopics } from "../kafka/admin/findTopics.ts"
import type { Cluster } from "../kafka/wire/cluster.ts"
import type { WireError } from "../kafka/wire/errors.ts"
import { isTopicId } from "../kafka/wire/topicId.ts"
import { flowTopicName } from "../txn/ledger/ledgerTopic.ts"
import { findTwoWayObstacle, readProfile } from "./flowProfile.ts"
import {
  failIfUnavailable,
  listWriters,
  type OtherFlows,
  type OtherRoute,
  readOtherFlows,
  readRecentFlows
} from "./otherFlows.ts"
import type { MirroredTopic } from "./selectTopics.ts"
import { keepsName, loopsBack, mayWriteTo } from "./topology.ts"
import type { TwoWayClusters } from "./twoWayTopics.ts"

export interface TwoWayPair {
  /** The partner's name. */
  readonly partner: string
  /** Its control records. They are empty if it has not run yet, or if they are denied. */
  readonly records: ControlRecords
  /** It has promoted the topic, so only this flow mirrors it now. */
  readonly isPromoted: boolean
  /** Why the two maps do not serve to translate offsets, or null. */
  readonly obstacle: PairObstacle | null
  /** Only the flow that leads away from a group's home syncs it (sync/groups/homes.ts). */
  readonly hasHomes: boolean
}

export interface PairObstacle {
  readonly reason: string
  /** An ACL is all that is missing. */
  readonly isDenial?: true
}

/** By source topic. */
export type TwoWayPairs = ReadonlyMap<string, TwoWayPair>

export const NO_PAIRS: TwoWayPairs = new Map()

export const hasHomes = (pairs: TwoWayPairs, topic: string): boolean => pairs.get(topic)?.hasHomes === true

export interface PairedFlow {
  readonly config: ResolvedConfig
  readonly flow: ResolvedFlow
  readonly clusters: TwoWayClusters
}

type Partner = Pick<TwoWayPair, "isPromoted" | "partner">

/** The flow of another file can mirror a topic back only with these settings, unless it comes second. */
export const expectsPartner = ({ control, onTargetInUse }: ResolvedFlow): boolean =>
  control.provenance && onTargetInUse === "continue"

const listRoutesBack = (others: OtherFlows, topic: MirroredTopic): ReadonlyArray<OtherRoute> =>
  listWriters(others, { name: topic.source, id: topic.sourceId }).filter(({ source }) => source === topic.target)

const findInFile = ({ config, flow }: PairedFlow, topic: string): ResolvedFlow | undefined =>
  config.flows.find((other) =>
    other.enabled && isSameNode(config, other.source, flow.target) && isSameNode(config, other.target, flow.source) &&
    keepsName(config, other, topic)
  )

/** A flow that has promoted the topic counts only if both have mirrored it at once before. Otherwise this flow is its way back. */
const findPartner = (
  paired: PairedFlow,
  routes: ReadonlyArray<OtherRoute>,
  { source }: MirroredTopic,
  earlier: string | null
): Partner | null => {
  const route = routes.find(({ isOpen }) => isOpen) ??
    routes.find(({ flow, isPromoted }) => isPromoted && flow === earlier)
  if (route !== undefined) return { partner: route.flow, isPromoted: route.isPromoted }
  const inFile = findInFile(paired, source)?.name
  return inFile === undefined || routes.some(({ flow }) => flow === inFile)
    ? null
    : { partner: inFile, isPromoted: false }
}

const describeSettings = ({ config, flow }: PairedFlow, partner: string, records: ControlRecords): string | null => {
  const own = findTwoWayObstacle(flow)
  if (own !== null) return `flow ${flow.name} ${own}`
  const inFile = config.flows.find(({ name }) => name === partner)
  const other = inFile === undefined ? readProfile(records)?.twoWayObstacle : findTwoWayObstacle(inFile)
  if (other === undefined) return `flow ${partner} has not run with this release yet`
  return other === null ? null : `flow ${partner} ${other}`
}

const toDenial = (source: Cluster, topics: string): PairObstacle => ({
  reason: `${source.principal} may not READ ${topics} on "${source.name}"`,
  isDenial: true
})

/** Reads what does not depend on the topic. */
const readPartner = Effect.fnUntraced(function*(paired: PairedFlow, partner: string) {
  const { source } = paired.clusters
  const read = yield* readControlTopic(source, partner)
  if (Result.isFailure(read)) yield* failIfUnavailable({ unread: [read.failure] })
  const records: ControlRecords = Result.isSuccess(read) ? read.success : new Map()
  const control = controlTopicName(partner)
  const topics = [
    control,
    ...["__onceover_offsets_", "__onceover_history_"].map((prefix) => flowTopicName(prefix, partner))
  ]
  const denied = (yield* readTopicOperations(source, topics))
    .filter(({ name, operations }) =>
      operations === null || !allows(operations, READ) || (name === control && Result.isFailure(read))
    )
    .map(({ name }) => name)
  const reason = Result.isSuccess(read) ? describeSettings(paired, partner, records) : null
  const obstacle = reason !== null ? { reason } : denied.length > 0 ? toDenial(source, denied.join(" and ")) : null
  return { records, obstacle, topicsWithHomes: listTopicsWithHomes(records) }
})

/** Another flow that writes the topic on either cluster. Neither map has its records. */
const findThirdFlow = (
  { config, flow }: PairedFlow,
  partner: string,
  topic: string,
  writers: ReadonlyArray<OtherRoute>
): string | undefined => {
  const writesThere = (other: ResolvedFlow): boolean =>
    other.enabled && [flow.source, flow.target].some((alias) => isSameNode(config, other.target, alias)) &&
    mayWriteTo(config, other, topic)
  return [
    ...writers.filter(({ isOpen }) => isOpen).map((route) => route.flow),
    ...config.flows.filter(writesThere).map(({ name }) => name)
  ].find((name) => name !== flow.name && name !== partner)
}

/** A flow that cannot expect a partner learns of one up to a minute late, and saves a request for all topics in each pass. */
const readSourceWriters = Effect.fnUntraced(
  function*({ clusters, config, flow }: PairedFlow, topics: ReadonlyArray<MirroredTopic>, records: ControlRecords) {
    const isLikely = expectsPartner(flow) ||
      topics.some(({ source }) => loopsBack(config, flow, source) || findTwoWay(records, source) !== undefined)
    return yield* isLikely ? readOtherFlows(clusters.source) : readRecentFlows(clusters.source)
  }
)

/** `records` are this flow's. The partners' records have all that was written before the call. */
export const readPairs = Effect.fnUntraced(function*(
  paired: PairedFlow,
  mirrored: ReadonlyArray<MirroredTopic>,
  records: ControlRecords
): Effect.fn.Return<TwoWayPairs, WireError> {
  const { clusters, flow } = paired
  const topics = mirrored.filter(({ source, sourceId, target }) => source === target && isTopicId(sourceId))
  if (flow.reverses !== undefined || !flow.control.provenance || topics.length === 0) return NO_PAIRS
  const onSource = yield* readSourceWriters(paired, topics, records)
  const listBack = (topic: MirroredTopic) =>
    listRoutesBack(onSource, topic).filter((route) => route.flow !== oppositeOf(flow).name)
  const findEarlier = ({ source }: MirroredTopic) => findTwoWay(records, source)?.partner ?? null
  const candidates = topics.filter((topic) =>
    listBack(topic).length > 0 || findEarlier(topic) !== null || findInFile(paired, topic.source) !== undefined
  )
  if (candidates.length === 0) return NO_PAIRS

  const copies = yield* findTopics(clusters.target, candidates.map(({ target }) => target))
  const onTarget = yield* readOtherFlows(clusters.target, { except: [flow.name] })
  const ownHomes = listTopicsWithHomes(records)
  const partners = new Map<string, Effect.Success<ReturnType<typeof readPartner>>>()
  const pairs = new Map<string, TwoWayPair>()
  for (const topic of candidates) {
    const { source: name, sourceId } = topic
    const copyId = copies.get(name)?.id ?? ""
    const earlier = findEarlier(topic)
    const found = findPartner(paired, listBack(topic).filter((route) => route.sourceId === copyId), topic, earlier)
    // A partner whose control topic has become unreadable may still run.
    const isUnread = earlier !== null && !onSource.flows.some((other) => other.name === earlier)
    const partner = found?.partner ?? (isUnread ? earlier : null)
    if (partner === null) continue
    const read = partners.get(partner) ?? (yield* readPartner(paired, partner))
    partners.set(partner, read)
    if (found === null && read.records.size === 0 && read.obstacle?.isDenial !== true) continue
    const third = findThirdFlow(paired, partner, name, [
      ...listWriters(onSource, { name, id: sourceId }),
      ...listWriters(onTarget, { name, id: copyId })
    ])
    const obstacle = third === undefined ? read.obstacle : { reason: `flow ${third} writes to it too` }
    const isHomed = obstacle === null || ownHomes.has(name) || read.topicsWithHomes.has(name)
    pairs.set(name, {
      partner,
      records: read.records,
      isPromoted: found?.isPromoted ?? false,
      obstacle,
      hasHomes: isHomed
    })
  }
  return pairs
})
