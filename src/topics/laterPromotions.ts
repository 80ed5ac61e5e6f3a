/**
 * Finds the target topics that another flow has promoted since this one got its proof of ownership. That happens if a flow was renamed,
 * and a deployment is rolled back to the earlier file after a move. Changes nothing.
 */
import { Effect } from "effect"
import { isCutIn, listCuts } from "../flow/state/cuts.ts"
import type { ControlRecords } from "../flow/control/recordKind.ts"
import type { Cluster } from "../kafka/wire/cluster.ts"
import { listWriters, type OtherFlows, readOtherFlows } from "./otherFlows.ts"
import { indexOwnership, isLaterPromotion, type Ownership, planClaim } from "../flow/state/ownership.ts"
import { findTargetId, listStoredRoutes } from "../flow/state/routes.ts"
import type { TargetRef } from "../flow/state/topicRecords.ts"
import { readHistory } from "../flow/state/topicHistory.ts"

export interface OwnedRoute {
  readonly sourceId: string
  readonly target: string
  readonly targetId: string
}

/** By target topic. A flow that writes another source topic there is part of a fan-in, whose other flows go on after its promotion. */
export const findLaterPromotions = (
  others: OtherFlows,
  records: ControlRecords,
  routes: ReadonlyArray<OwnedRoute>
): ReadonlyMap<string, Ownership> => {
  const cuts = new Map(others.flows.map((other) => [other.name, listCuts(other.records)]))
  if (cuts.values().every(({ length }) => length === 0)) return new Map()
  const findOwnership = indexOwnership(records)
  const sources = Map.groupBy([...routes, ...listStoredRoutes(records, ["target", "routed"])], ({ target }) => target)
  const findPromotion = (copy: TargetRef): ReadonlyArray<Ownership> =>
    listWriters(others, copy).flatMap(({ flow, groupId, isPromoted, sourceId }) => {
      const isSameSource = sources.get(copy.name)?.some((route) => route.sourceId === sourceId) === true
      const cut = isPromoted && isSameSource ? cuts.get(flow)?.findLast((one) => isCutIn(one, copy)) : undefined
      if (cut === undefined || !isLaterPromotion(records, copy, cut.targetOffsets)) return []
      return [{ use: "promoted", by: flow, ...groupId !== undefined && { groupId }, cut: cut.targetOffsets }]
    })
  return new Map(routes.flatMap(({ target: name, targetId: id }) => {
    const [promotion] = findOwnership({ name, id })?.use === "owned" ? findPromotion({ name, id }) : []
    return promotion === undefined ? [] : [[name, promotion] as const]
  }))
}

/** A control topic that cannot be read takes no topic from the flow. */
export const readLaterPromotions = Effect.fnUntraced(
  function*(target: Cluster, flow: string, records: ControlRecords, routes: ReadonlyArray<OwnedRoute>) {
    if (routes.length === 0 || records.size === 0) return new Map<string, Ownership>()
    return findLaterPromotions(yield* readOtherFlows(target, { except: [flow] }), records, routes)
  }
)

/**
 * Takes the routes whose target topic is missing or new, and finds those whose deleted topic another flow had promoted. Returns the
 * records that the flow would have stored, had it started before the deletion.
 */
export const planMissedPromotions = Effect.fnUntraced(function*(
  cluster: Cluster,
  flow: string,
  records: ControlRecords,
  routes: ReadonlyArray<Omit<OwnedRoute, "targetId">>
) {
  const former = routes.flatMap(({ sourceId, target }) => {
    const targetId = findTargetId(records, target, sourceId)
    return targetId === undefined ? [] : [{ sourceId, target, targetId }]
  })
  const promotions = yield* readLaterPromotions(cluster, flow, records, former)
  return former.flatMap(({ target, targetId: id }) => {
    const promotion = promotions.get(target)
    return promotion === undefined ? [] : [planClaim({ name: target, id }, promotion)]
  })
})

/**
 * A promotion outlives its target topic, because the applications will create that again. Takes the routes whose target topic is
 * missing or new, and finds those that the flow had lost to a flow which still has them promoted. By target topic.
 */
export const readLastingPromotions = Effect.fnUntraced(function*(
  cluster: Cluster,
  flow: string,
  records: ControlRecords,
  routes: ReadonlyArray<Omit<OwnedRoute, "targetId">>
) {
  const promotions = new Map<string, Ownership>()
  const history = readHistory(records)
  const lost = routes.flatMap(({ sourceId, target: name }) => {
    const stored = history.targetName(name).examined
    if (stored === undefined || findTargetId(records, name, sourceId) === undefined) return []
    const earlier = history.target({ name, id: stored.id }).ownership
    return earlier?.use === "promoted" && earlier.by !== undefined ? [{ ...earlier, name, by: earlier.by }] : []
  })
  if (lost.length === 0) return promotions
  const others = yield* readOtherFlows(cluster, { except: [flow] })
  for (const { by, groupId, name } of lost) {
    const isUnread = others.unread.some((other) => other.name === by)
    const isPromoted = others.routes.get(name)?.some((route) => route.flow === by && route.isPromoted) === true
    if (isUnread || isPromoted) promotions.set(name, { use: "promoted", by, ...groupId !== undefined && { groupId } })
  }
  return promotions
})
