/**
 * Finds the target topics that also have the records of source topics whose configs the flow does not see: those of other flows, of
 * any file, and its own that are paused, excluded or deleted. A user's transform may add a source at any time. Changes nothing.
 *
 * No flow knows all sources of such a topic. So each one raises the topic's limits to those of its own sources, and none lowers them.
 */
import { Effect } from "effect"
import type { UnreadFlow } from "../flow/control/otherControlTopics.ts"
import type { ControlRecord, ControlRecords } from "../flow/control/recordKind.ts"
import { findTopics } from "../kafka/admin/findTopics.ts"
import type { Cluster } from "../kafka/wire/cluster.ts"
import type { WireError } from "../kafka/wire/errors.ts"
import { isTopicId, wasRecreated } from "../kafka/wire/topicId.ts"
import { isRerouted } from "../mirror/transforms/routed.ts"
import { type OtherRoute, readOtherFlows } from "./otherFlows.ts"
import { indexOwnership, planMergedTarget } from "../flow/state/ownership.ts"
import type { MirroredTopic } from "./selectTopics.ts"
import { listChosenRoutes, listStoredRoutes } from "../flow/state/routes.ts"
import type { TargetRef } from "../flow/state/topicRecords.ts"
import { readIdentities } from "../flow/state/identities.ts"
import { readHistory } from "../flow/state/topicHistory.ts"
import { listTopics } from "../util/plural.ts"
import { type Finding, makeTaskNote } from "../flow/findings/finding.ts"

/**
 * - managed: the flow also syncs the topic's other configs.
 * - joined: it only raises the limits.
 * - unknown: it manages the topic, and a flow whose control topic it cannot read may write there too.
 */
export type MergedRole = "managed" | "joined" | "unknown"

export interface MergedTargets {
  /** By target topic. */
  readonly roles: ReadonlyMap<string, MergedRole>
  /** Another flow's records outlast its control topic, so the sync stores what it has found. */
  readonly records: ReadonlyArray<ControlRecord>
  /** Names the topics whose role is unknown. */
  readonly notes: ReadonlyArray<Finding>
}

export interface MergeCandidates {
  /** The routes whose configs the flow syncs now. */
  readonly managed: ReadonlyArray<MirroredTopic>
  /** The routes to topics that another flow may own, or that a user's transform has named. */
  readonly others?: ReadonlyArray<MirroredTopic>
}

/** The target topics to which the flow has written a source topic that is not among `routes`, each with its id at that time. */
const listDeparted = (records: ControlRecords, routes: ReadonlyArray<MirroredTopic>): ReadonlyArray<TargetRef> => {
  const names = new Map(
    [...readIdentities(records)].flatMap(([source, ids]) => [...ids.keys()].map((id) => [id, source] as const))
  )
  const byTarget = Map.groupBy(routes, ({ target }) => target)
  return listStoredRoutes(records, ["target", "routed"]).flatMap(({ sourceId, target, targetId }) => {
    const name = isTopicId(sourceId) ? names.get(sourceId) : undefined
    const isDeparted = name !== undefined && byTarget.get(target)?.every(({ source }) => source !== name) === true
    return isDeparted ? [{ name: target, id: targetId }] : []
  })
}

/** As in managedTargets.ts, a topic that a transform routes to is managed only by the flow that has created it. */
const isOwnedBy = (writer: OtherRoute, target: TargetRef, routes: ReadonlyArray<MirroredTopic>): boolean => {
  const ownership = writer.findOwnership(target)
  return ownership?.isCreated === true || (ownership?.use === "owned" && !routes.some(isRerouted))
}

/**
 * Why another source of the route's target topic cannot be ruled out. A name with the source's prefix has only one. A principal with
 * minimal ACLs sees no other control topic, so hidden ones count only for a topic that a transform routes to.
 */
const findUnreadWriter = (route: MirroredTopic, unread: ReadonlyArray<UnreadFlow>): UnreadFlow | undefined =>
  unread.find(({ cause }) => isRerouted(route) || (route.target === route.source && cause !== "hidden"))

export const findMergedTargets = Effect.fnUntraced(function*(
  flow: string,
  target: Cluster,
  records: ControlRecords,
  { managed, others = [] }: MergeCandidates
): Effect.fn.Return<MergedTargets, WireError> {
  const byTarget = Map.groupBy([...managed, ...others], (route) => route.target)
  if (byTarget.size === 0) return { roles: new Map(), records: [], notes: [] }
  const otherFlows = yield* readOtherFlows(target, { except: [flow], countsHidden: managed.some(isRerouted) })
  const listWriters = (name: string): ReadonlyArray<OtherRoute> =>
    otherFlows.routes.get(name)?.filter(({ isPromoted, sourceId }) =>
      !isPromoted && !(isTopicId(sourceId) && byTarget.get(name)?.some((route) => route.sourceId === sourceId))
    ) ?? []
  const departed = Map.groupBy(listDeparted(records, managed), ({ name }) => name)
  const named = new Set(listChosenRoutes(records).map((route) => route.target))
  const history = readHistory(records)
  const owners = named.size === 0
    ? []
    : [records, ...otherFlows.flows.map((other) => other.records)].map(indexOwnership)
  const candidates = byTarget.keys().filter((name) =>
    named.has(name) || departed.has(name) || history.targetName(name).mergedId !== undefined ||
    listWriters(name).length > 0
  )
  const managedNames = new Set(managed.map((route) => route.target))
  const roles = new Map<string, MergedRole>()
  const found: Array<ControlRecord> = []
  for (const topic of (yield* findTopics(target, [...candidates])).values()) {
    const { id, name } = topic
    const isCurrent = (earlier: string | undefined): boolean => earlier !== undefined && !wasRecreated(earlier, id)
    const isManaged = managedNames.has(name)
    const isStored = isCurrent(history.targetName(name).mergedId)
    // The flow that has owned the topic may be retired.
    const isJoinable = isManaged ||
      otherFlows.flows.some((other) => isCurrent(readHistory(other.records).targetName(name).mergedId))
    const hasWriter = listWriters(name).some((writer) =>
      isCurrent(writer.targetId) && (isJoinable || isOwnedBy(writer, topic, byTarget.get(name) ?? []))
    )
    const hasDeparted = departed.get(name)?.some((earlier) => isCurrent(earlier.id)) === true
    const isNamed = named.has(name) && (isManaged || owners.some((find) => find(topic)?.isCreated === true))
    if (hasWriter && !isStored) found.push(planMergedTarget(topic))
    if (hasWriter || isStored || hasDeparted || isNamed) roles.set(name, isManaged ? "managed" : "joined")
  }
  const doubtful = Map.groupBy(
    managed.filter((route) => !roles.has(route.target)),
    (route) => findUnreadWriter(route, otherFlows.unread)
  )
  const notes: Array<Finding> = []
  for (const [unread, routes] of doubtful) {
    if (unread === undefined) continue
    const names = [...new Set(routes.map((route) => route.target))]
    for (const name of names) roles.set(name, "unknown")
    const why = `another flow may write there: ${unread.reason}`
    notes.push(makeTaskNote(flow, `the retention of ${listTopics(names)} is not lowered, because ${why}`))
  }
  return { roles, records: found, notes }
})
