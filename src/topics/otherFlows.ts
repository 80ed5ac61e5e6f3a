/**
 * Says which other flows write, read or have promoted a topic, from their control topics. Changes nothing.
 *
 * A flow keeps its control topic on its target. So a cluster's control topics show all flows that write to it, and those that read
 * a topic are found only on the cluster that they mirror it to.
 *
 * A flow that was found counts, whatever else is unread. That there is none is known only if every control topic was read.
 */
import { Effect, Result } from "effect"
import { oppositeOf } from "../config/reverseFlow.ts"
import type { ResolvedFlow } from "../config/types.ts"
import { listOpenCuts } from "../flow/state/cuts.ts"
import { readCommands } from "../flow/state/flowCommands.ts"
import { type LifecycleState, toTopicState } from "../flow/state/topicStates.ts"
import type { FlowClusters } from "../flow/connect.ts"
import {
  type ControlTopics,
  type FlowRecords,
  listHiddenFlows,
  readControlTopic,
  readControlTopics,
  type UnreadFlow
} from "../flow/control/otherControlTopics.ts"
import type { ControlRecords } from "../flow/control/recordKind.ts"
import { type Observed, toKnown, toUnknown } from "../flow/findings/observed.ts"
import type { Cluster } from "../kafka/wire/cluster.ts"
import { OperationFailed, type WireError } from "../kafka/wire/errors.ts"
import { isTopicId, wasRecreated } from "../kafka/wire/topicId.ts"
import { indexOwnership, type Ownership } from "../flow/state/ownership.ts"
import { listStoredRoutes, type StoredRoute } from "../flow/state/routes.ts"
import { findEarlierPauses, listSourceClusters } from "../flow/state/upgrade.ts"
import type { TargetRef } from "../flow/state/topicRecords.ts"
import { listEverStoredTopics, readIdentities } from "../flow/state/identities.ts"
import { listLedgerGroups } from "../flow/state/starts.ts"
import { nowMs } from "../kafka/wire/retry.ts"
import { makeSelectionFilter } from "./flowProfile.ts"

/** Another flow's route from a source topic to a target topic, including those that a transform chooses. */
export interface OtherRoute {
  readonly flow: string
  readonly groupId: string | undefined
  /** The source topic's name. Undefined once the flow has forgotten that topic. */
  readonly source: string | undefined
  readonly sourceId: string
  /** The id of the flow's source cluster. Undefined if an earlier release has not stored it. */
  readonly sourceCluster: string | undefined
  readonly target: string
  readonly targetId: string
  readonly isPromoted: boolean
  /** The flow still selects the source topic, and mirrors it or has only paused it. Its processes may be stopped. */
  readonly isOpen: boolean
  /** The clients of the route's source topic have moved to its target topic, and no operator has undone that. */
  readonly hasOpenCut: boolean
  readonly findOwnership: (target: TargetRef) => Ownership | null
}

export interface OtherFlows extends ControlTopics {
  /** The routes of the flows that were read, by target topic name. */
  readonly routes: ReadonlyMap<string, ReadonlyArray<OtherRoute>>
}

const OPEN_STATES: ReadonlyArray<LifecycleState> = ["mirroring", "paused"]

const deriveRoutes = ({ name, records }: FlowRecords): ReadonlyArray<OtherRoute> => {
  const { stateOf } = readCommands(records)
  const mayBePromoted = findEarlierPauses(records)
  const promoted = new Set(
    listEverStoredTopics(records)
      .filter(({ source }) => toTopicState(stateOf(source)) === "promoted" || mayBePromoted(source))
      .map(({ sourceId }) => sourceId)
  )
  const cut = new Set(listOpenCuts(records).map(({ topicId }) => topicId))
  const isSelected = makeSelectionFilter(records)
  const names = new Map(
    [...readIdentities(records)].flatMap(([source, ids]) => [...ids.keys()].map((id) => [id, source] as const))
  )
  // Before Kafka 2.8 all topics have one id, so a route does not show its source topic. The flow probably keeps the name.
  const findSource = ({ sourceId, target }: StoredRoute) => isTopicId(sourceId) ? names.get(sourceId) : target
  const common = {
    flow: name,
    sourceCluster: [...listSourceClusters(records)].at(-1),
    groupId: listLedgerGroups(records).at(-1),
    findOwnership: indexOwnership(records)
  }
  return listStoredRoutes(records, ["target", "routed"]).map((route) => {
    const source = findSource(route)
    const isPromoted = promoted.has(route.sourceId)
    const isOpen = source !== undefined && !isPromoted && OPEN_STATES.includes(stateOf(source)) && isSelected(source)
    return { ...route, ...common, source, isPromoted, isOpen, hasOpenCut: cut.has(route.sourceId) }
  })
}

/** Each flow into a centre asks about all the others, whose records seldom change. */
const knownRoutes = new WeakMap<FlowRecords, ReadonlyArray<OtherRoute>>()

const listRoutes = (flow: FlowRecords): ReadonlyArray<OtherRoute> => {
  return knownRoutes.getOrInsertComputed(flow, () => deriveRoutes(flow))
}

export const toOtherFlows = ({ flows, unread }: ControlTopics): OtherFlows => {
  let routes: OtherFlows["routes"] | undefined
  return {
    flows,
    unread,
    get routes() {
      return routes ??= Map.groupBy(flows.flatMap(listRoutes), ({ target }) => target)
    }
  }
}

export interface OtherFlowsOptions {
  /** The flows that the caller does not count as others. */
  readonly except?: ReadonlyArray<string>
  /**
   * Whether flows count as unread if the principal could not even see their control topics. A deletion, or the advice to make one, needs that.
   * Work that a flow must also do with minimal ACLs cannot have it.
   */
  readonly countsHidden?: boolean
}

/** The flows that write to a cluster, as of now. */
export const readOtherFlows = Effect.fnUntraced(function*(
  cluster: Cluster,
  { countsHidden = false, except }: OtherFlowsOptions = {}
): Effect.fn.Return<OtherFlows, WireError> {
  const { flows, unread } = yield* readControlTopics(cluster, except)
  return toOtherFlows({ flows, unread: [...unread, ...countsHidden ? yield* listHiddenFlows(cluster) : []] })
})

/** How old the result of `readRecentFlows` may be. */
const RECENT_MS = 60_000

const recentReads = new WeakMap<Cluster, { readonly atMs: number; readonly others: OtherFlows }>()

/** Like `readOtherFlows`, for a check that runs every few seconds, and may learn of a new flow a minute late. */
export const readRecentFlows = Effect.fnUntraced(function*(cluster: Cluster): Effect.fn.Return<OtherFlows, WireError> {
  const atMs = yield* nowMs
  const last = recentReads.get(cluster)
  if (last !== undefined && atMs - last.atMs < RECENT_MS) return last.others
  const others = yield* readOtherFlows(cluster)
  if (findUnavailable(others) === undefined) recentReads.set(cluster, { atMs, others })
  return others
})

/** The flows that write to either cluster of a flow, besides its own two directions. */
export const readNeighbors = Effect.fnUntraced(function*(
  flow: ResolvedFlow,
  { source, target }: Pick<FlowClusters, "source" | "target">
): Effect.fn.Return<OtherFlows, WireError> {
  const own = [flow.name, oppositeOf(flow).name]
  const both = [yield* readControlTopics(source, own), yield* readControlTopics(target, own)]
  return toOtherFlows({ flows: both.flatMap(({ flows }) => flows), unread: both.flatMap(({ unread }) => unread) })
})

/** The routes to the topic that has this name and id now. */
export const listWriters = ({ routes }: OtherFlows, { id, name }: TargetRef): ReadonlyArray<OtherRoute> =>
  routes.get(name)?.filter(({ targetId }) => !wasRecreated(targetId, id)) ?? []

const observeRoute = ({ unread: [unread] }: OtherFlows, found: OtherRoute | undefined): Observed<OtherRoute | null> =>
  found !== undefined || unread === undefined ? toKnown(found ?? null) : toUnknown(unread.reason)

export const findWriter = (
  others: OtherFlows,
  topic: TargetRef,
  counts: (route: OtherRoute) => boolean = () => true
): Observed<OtherRoute | null> => observeRoute(others, listWriters(others, topic).find(counts))

/** A flow that mirrors the topic with this id to the cluster of `others`. */
export const findReader = (others: OtherFlows, topicId: string): Observed<OtherRoute | null> =>
  observeRoute(
    others,
    others.routes.values().flatMap((routes) => routes).find(({ sourceId }) =>
      isTopicId(sourceId) && sourceId === topicId
    )
  )

/** A control topic that a later read may return. */
export const findUnavailable = ({ unread }: Pick<ControlTopics, "unread">): UnreadFlow | undefined =>
  unread.find(({ cause }) => cause === "unavailable")

/** Fails while a control topic is unavailable, so that the caller retries. A denied one may never be readable, and passes. */
export const failIfUnavailable = <T extends Pick<ControlTopics, "unread">>(others: T): Effect.Effect<T, WireError> => {
  const unavailable = findUnavailable(others)
  return unavailable === undefined
    ? Effect.succeed(others)
    : Effect.fail(new OperationFailed("unreadable", unavailable.reason))
}

/** The opposite direction's control topic is on this direction's source. The records are unknown only if it is denied. */
export const readOppositeRecords = Effect.fnUntraced(
  function*(flow: ResolvedFlow, source: Cluster): Effect.fn.Return<Observed<ControlRecords>, WireError> {
    const read = yield* readControlTopic(source, oppositeOf(flow).name)
    if (Result.isSuccess(read)) return toKnown(read.success)
    yield* failIfUnavailable({ unread: [read.failure] })
    return toUnknown(read.failure.reason)
  }
)
