/**
 * Applies the rules of flow/state/ownership.ts to a flow's topics: for the topic refresh, for a lane that needs a topic, and for commands.
 * Changes nothing. The caller stores `records` before the flow changes any of these topics.
 *
 * A "claim" is the result for one route: who uses its target topic, and so whether the flow may write there. `claimTargets` takes
 * three steps:
 *
 * 1. `examineUnknown` inspects the existing target topics about which the control topic has nothing (examineTargets.ts).
 * 2. `decideClaim` chooses each route's ownership. A promotion comes first, then that inspection, then what is stored. The setting
 *    on.already.mirrored may then accept another mirror's copies (`applyConsent`).
 * 3. `sortClaims` sorts the topics into writable, left out and undecided ones.
 */
import { Effect, Result } from "effect"
import type { ControlRecord, ControlRecords } from "../flow/control/recordKind.ts"
import { listOtherRoutes, listTargetNames } from "../mirror/transforms/routed.ts"
import {
  type Examination,
  type ExamineOptions,
  examineTargets,
  type ExistingRoute,
  hasSourcePrefix
} from "./examineTargets.ts"
import {
  applyConsent,
  hasUseChanged,
  indexOwnership,
  INHERITED_CAUSE,
  isWritable,
  makePromotedTargetFilter,
  omitClaims,
  OWNED,
  type Ownership,
  planClaim,
  planOnlyCopy
} from "../flow/state/ownership.ts"
import type { MirroredTopic, TopicProblem } from "./selectTopics.ts"
import { checkHasHadRecords } from "../kafka/admin/hasHadRecords.ts"
import type { Cluster } from "../kafka/wire/cluster.ts"
import { orIfDenied } from "../kafka/wire/denied.ts"
import { findTopics } from "../kafka/admin/findTopics.ts"
import { listHighWatermarks, toPartitionCounts, toTopicLogs } from "../kafka/admin/listOffsets.ts"
import { partitionNames } from "../kafka/wire/partitionName.ts"
import { readRunningSettings } from "../flow/control/otherProcesses.ts"
import { fetchOffsetsOfGroups, type GroupPosition } from "../kafka/admin/groupOffsets.ts"
import { listAllGroups } from "../kafka/admin/groups.ts"
import { planMissedPromotions, readLastingPromotions, readLaterPromotions } from "./laterPromotions.ts"
import { findTargetId } from "../flow/state/routes.ts"
import type { TargetRef } from "../flow/state/topicRecords.ts"
import { readHistory } from "../flow/state/topicHistory.ts"
import { planPassOver } from "../flow/state/cuts.ts"

/** A source topic whose target topic someone else uses. */
export interface ForeignTopic {
  readonly topic: MirroredTopic
  /** The topic's target topic, or another that a transform routes its records to. */
  readonly target: string
  readonly ownership: Ownership
  /** Only the target topic has had records, and the flow's topics as a whole look like that (`checkSwapped`). */
  readonly seemsSwapped?: boolean
}

export interface TargetClaims {
  /** The topics that the flow may write. One whose target topic is missing counts, unless another flow has promoted that. */
  readonly writable: ReadonlyArray<MirroredTopic>
  /** Those of them whose target topic the flow does not own. */
  readonly appended: ReadonlyArray<ForeignTopic>
  readonly leftOut: ReadonlyArray<ForeignTopic>
  /** The target topics that the flow may not write. */
  readonly unwritable: ReadonlyArray<string>
  /** Their target topics could not be examined now. */
  readonly undecided: ReadonlyArray<TopicProblem>
  /** The copies that the flow will duplicate, because the file allows it. They are listed only until `records` are stored. */
  readonly duplicated: ReadonlyArray<ForeignTopic>
  /** They may have copies, but the principal may not compare their records. They too are listed only once. */
  readonly uncompared: ReadonlyArray<TopicProblem>
  /** The target topics about which nothing was stored. */
  readonly examined: ReadonlySet<string>
  readonly records: ReadonlyArray<ControlRecord>
}

type Outcome = Result.Result<Examination, { readonly message: string }>

const toTargetRef = ({ target, targetId }: ExistingRoute): TargetRef => ({ name: target, id: targetId })

/** Of the results for the source topics of one target topic, a failure or a foreign use counts. */
const chooseOutcome = (first: Outcome | undefined, second: Outcome): Outcome =>
  first === undefined || (Result.isSuccess(first) && first.success.ownership.use === "owned") ? second : first

/**
 * Finds the routes that were left out only because a group read the target topic, if that group no longer has offsets there or is
 * just waiting for the copies. Their topics are examined again. A group that has only lost its members may be restarting, and still
 * counts.
 */
const findLapsedReaders = Effect.fnUntraced(function*(options: ExamineOptions, routes: ReadonlyArray<ExistingRoute>) {
  const { clusters: { target }, controlLog } = options
  const findOwnership = indexOwnership(controlLog.cached())
  const awaited = routes.flatMap((route) => {
    const { by = "", use } = findOwnership(toTargetRef(route)) ?? OWNED
    return use === "group" && findTargetId(controlLog.cached(), route.target, route.sourceId) === undefined
      ? [{ route, by }]
      : []
  })
  if (awaited.length === 0) return new Set<ExistingRoute>()
  const groups = yield* listAllGroups(target)
  const offsets = yield* fetchOffsetsOfGroups(
    target,
    [...new Set(awaited.flatMap(({ by }) => groups.get(by) ?? []))],
    false
  )
  const hasLeft = ({ by, route }: typeof awaited[number]): boolean => {
    const positions = offsets.get(by) ?? new Map<string, GroupPosition>()
    return !("_tag" in positions) && !positions.values().some(({ topic }) => topic === route.target)
  }
  return new Set(awaited.filter((one) => hasSourcePrefix(options, one.route) || hasLeft(one)).map(({ route }) => route))
}, Effect.orElseSucceed(() => new Set<ExistingRoute>()))

/** By target topic, for those about which nothing is stored, or nothing that still holds. */
const examineUnknown = Effect.fnUntraced(function*(options: ExamineOptions, routes: ReadonlyArray<ExistingRoute>) {
  const { controlLog } = options
  const lapsed = yield* findLapsedReaders(options, routes)
  const outcomes = new Map<string, Outcome>()
  const selectUnknown = (some: ReadonlyArray<ExistingRoute>) => {
    const findOwnership = indexOwnership(controlLog.cached())
    return some.filter((route) => lapsed.has(route) || findOwnership(toTargetRef(route)) === null)
  }
  const uncached = selectUnknown(routes)
  if (uncached.length === 0) return outcomes
  yield* controlLog.read
  const unknown = selectUnknown(uncached)
  if (unknown.length === 0) return outcomes
  const results = yield* examineTargets(options, unknown)
  // Another process of the flow may have written the records that were just found. It has stored its proof before them.
  yield* controlLog.read
  const stillUnknown = new Set(selectUnknown(unknown))
  for (const [n, route] of unknown.entries()) {
    const result = results[n]
    if (result === undefined || !stillUnknown.has(route)) continue
    outcomes.set(route.target, chooseOutcome(outcomes.get(route.target), result))
  }
  return outcomes
})

/** A flow that starts at the latest offsets duplicates none of the copies of the flow before it, once that has stopped. */
const selectInherited = Effect.fnUntraced(
  function*({ clusters, hasBacklog }: ExamineOptions, copied: ReadonlyArray<ForeignTopic>) {
    const inherited = new Set<ForeignTopic>()
    const skipping = copied.filter(({ topic }) => !hasBacklog(topic.source))
    for (const [by, topics] of Map.groupBy(skipping, ({ ownership }) => ownership.by)) {
      // A flow whose group is denied may be running.
      const isStopped = by !== undefined && (yield* orIfDenied(readRunningSettings(clusters.target, by), {})) === null
      if (isStopped) topics.forEach((topic) => inherited.add(topic))
    }
    return inherited
  }
)

/** The flow's offset map does not list inherited copies, so without these records they would count as a producer's. */
const passOverCopies = Effect.fnUntraced(function*({ clusters }: ExamineOptions, targets: ReadonlyArray<TargetRef>) {
  if (targets.length === 0) return []
  const counts = toPartitionCounts(yield* findTopics(clusters.target, targets.map(({ name }) => name)))
  const ends = yield* listHighWatermarks(clusters.target, toTopicLogs(counts))
  return targets.map(({ id, name }) =>
    planPassOver({ name, id }, partitionNames(name, counts.get(name) ?? 0).map((at) => ends.get(at) ?? 0))
  )
})

/**
 * A few topics that have had records only on the target are left from tests, if more have had records on the source. Sends no
 * request unless there is such a topic.
 */
const checkSwapped = Effect.fnUntraced(
  function*(source: Cluster, topics: ReadonlyArray<MirroredTopic>, foreign: ReadonlyArray<ForeignTopic>) {
    const usedOnTarget = foreign.filter(({ ownership }) => ownership.wasSourceUnused === true).length
    if (usedOnTarget === 0) return false
    const names = topics.map((topic) => topic.source)
    const hasHadRecords = yield* checkHasHadRecords(source, names)
    return usedOnTarget >= names.filter((name) => hasHadRecords(name) !== "never").length
  },
  // The result only chooses a hint.
  Effect.orElseSucceed(() => true)
)

/** What is known of one route to a target topic that exists. */
export interface RouteFacts {
  readonly target: TargetRef
  /** This flow has promoted the target topic. */
  readonly isPromoted: boolean
  /** Set if another flow has promoted it since this one last ran. */
  readonly laterPromotion: Ownership | undefined
  /** Set if the target topic was just examined. */
  readonly outcome: Outcome | undefined
  /** What the control records prove. */
  readonly known: Ownership | null
}

export type RouteClaim =
  | { readonly kind: "undecided"; readonly reason: string }
  | Omit<Examination, "onlyCopyEnds"> & { readonly kind: "decided"; readonly records: ReadonlyArray<ControlRecord> }

/** Decides whose a target topic is, and what the flow must store about it. Pure. */
export const decideClaim = (flow: ExamineOptions["flow"], stored: ControlRecords, facts: RouteFacts): RouteClaim => {
  const { isPromoted, known, laterPromotion, outcome, target } = facts
  if (isPromoted) return { kind: "decided", ownership: { use: "promoted", by: flow.name }, records: [] }
  if (laterPromotion !== undefined) {
    return { kind: "decided", ownership: laterPromotion, records: [planClaim(target, laterPromotion)] }
  }
  if (outcome !== undefined && Result.isFailure(outcome)) {
    const reason =
      `it could not be determined whether others use ${target.name} on "${flow.target}": ${outcome.failure.message}`
    return { kind: "undecided", reason }
  }
  const { onlyCopyEnds: ends, ...found }: Examination = outcome?.success ?? { ownership: known ?? { use: "records" } }
  const ownership = applyConsent(flow, found.ownership)
  const records = [
    ...ends === undefined ? [] : [planOnlyCopy(target, [INHERITED_CAUSE], ends)],
    ...outcome !== undefined || hasUseChanged(stored, target, ownership) ? [planClaim(target, ownership)] : []
  ]
  const consent = ownership === found.ownership ? {} : { despite: found.ownership }
  return { ...found, ...consent, kind: "decided", ownership, records }
}

interface ClaimedTopic {
  readonly topic: MirroredTopic
  readonly routes: ReadonlyArray<RouteClaim & { readonly target: string }>
}

/** The flow mirrors a topic only if it may write all of that topic's target topics. Pure. */
const sortClaims = ({ config, controlLog, flow }: ExamineOptions, topics: ReadonlyArray<ClaimedTopic>) => {
  const history = readHistory(controlLog.cached())
  const claims = {
    writable: new Array<MirroredTopic>(),
    appended: new Array<ForeignTopic>(),
    leftOut: new Array<ForeignTopic>(),
    undecided: new Array<TopicProblem>(),
    duplicated: new Array<ForeignTopic>(),
    uncompared: new Array<TopicProblem>(),
    records: new Array<ControlRecord>()
  }
  for (const { routes, topic } of topics) {
    const foreign: Array<ForeignTopic> = []
    for (const { denial, despite, ownership, records, target } of routes.filter((one) => one.kind === "decided")) {
      if (ownership.use !== OWNED.use) foreign.push({ topic, target, ownership })
      if (despite !== undefined) claims.duplicated.push({ topic, target, ownership: despite })
      if (denial !== undefined) claims.uncompared.push({ topic: topic.source, reason: denial })
      claims.records.push(...records)
    }
    const unwritable = foreign.find(({ ownership }) => !isWritable(config, flow, ownership))
    const undecided = routes.find((one) => one.kind === "undecided")
    if (unwritable !== undefined) claims.leftOut.push(unwritable)
    else if (undecided !== undefined) claims.undecided.push({ topic: topic.source, reason: undecided.reason })
    else {
      const isUnused = routes.some((one) =>
        one.kind === "decided" && one.target === topic.target && one.ownership.wasUnused === true &&
        (one.records.length > 0 || history.source(topic).identity === undefined)
      )
      const owned = isUnused ? { ...topic, isUnused } : topic
      claims.writable.push(foreign[0] === undefined ? owned : { ...topic, use: foreign[0].ownership.use })
      claims.appended.push(...foreign)
    }
  }
  return claims
}

/** `onTarget` has the target topics that exist, by name. */
export const claimTargets = Effect.fnUntraced(function*(
  options: ExamineOptions,
  topics: ReadonlyArray<MirroredTopic>,
  onTarget: ReadonlyMap<string, TargetRef>
) {
  const { controlLog, flow } = options
  const listRoutes = (topic: MirroredTopic): ReadonlyArray<ExistingRoute> =>
    [topic, ...listOtherRoutes([topic])].flatMap((route) => {
      const copy = onTarget.get(route.target)
      return copy === undefined ? [] : [{ ...route, targetId: copy.id }]
    })
  const routes = new Map(topics.map((topic) => [topic, listRoutes(topic)]))
  const outcomes = yield* examineUnknown(options, [...routes.values()].flat())
  // A flow that runs while another has its topics duplicates every record, so only its start checks for their promotion.
  const existing = options.isFirst === false ? [] : [...routes.values()].flat()
  const promotions = yield* readLaterPromotions(options.clusters.target, flow.name, controlLog.cached(), existing)
  const replaced = [...topics, ...listOtherRoutes(topics)]
    .filter(({ target }) => !onTarget.has(target) || outcomes.has(target))
  const missed = options.isFirst === false
    ? []
    : yield* planMissedPromotions(options.clusters.target, flow.name, controlLog.cached(), replaced)
  const withMissed = missed.length === 0 ? controlLog.cached() : new Map([...controlLog.cached(), ...missed])
  const lasting = yield* readLastingPromotions(options.clusters.target, flow.name, withMissed, replaced)
  const cached = controlLog.cached()
  const findOwnership = indexOwnership(cached)
  const isPromotedTarget = makePromotedTargetFilter(cached)
  const claimRoute = (route: ExistingRoute) => {
    const target = toTargetRef(route)
    const claim = decideClaim(flow, cached, {
      target,
      isPromoted: isPromotedTarget(route, target),
      laterPromotion: promotions.get(target.name) ?? lasting.get(target.name),
      outcome: outcomes.get(target.name),
      known: findOwnership(target)
    })
    return { ...claim, target: target.name }
  }
  const claimMissing = (topic: MirroredTopic): ClaimedTopic["routes"] =>
    listTargetNames(topic).flatMap((target) => {
      const promotion = lasting.get(target)
      if (promotion === undefined || onTarget.has(target)) return []
      return [{ kind: "decided", target, ownership: { ...promotion, isMissing: true }, records: [] } as const]
    })
  const claimed = [...routes].map(([topic, own]) => ({
    topic,
    routes: [...own.map(claimRoute), ...claimMissing(topic)]
  }))
  const claims = sortClaims(options, claimed)
  const isOwned = ({ target }: ForeignTopic) => outcomes.get(target)?.pipe(Result.getOrNull)?.ownership.use === "owned"
  const inherited = yield* selectInherited(options, claims.duplicated.filter(isOwned))
  const passedOver = yield* passOverCopies(options, [...inherited].flatMap(({ target }) => onTarget.get(target) ?? []))
  const seemsSwapped = yield* checkSwapped(options.clusters.source, topics, [...claims.leftOut, ...claims.appended])
  const markSwapped = (one: ForeignTopic): ForeignTopic =>
    one.ownership.wasSourceUnused === true ? { ...one, seemsSwapped } : one
  const result: TargetClaims = {
    ...claims,
    leftOut: claims.leftOut.map(markSwapped),
    appended: claims.appended.map(markSwapped),
    duplicated: claims.duplicated.filter((one) => !inherited.has(one)),
    unwritable: claims.leftOut.map(({ target }) => target),
    examined: new Set(outcomes.keys()),
    records: [...passedOver, ...new Map([...missed, ...claims.records])]
  }
  return result
})

/** Drops the claims of topics that the flow leaves out for another reason, so that it examines their target topics again later. */
export const withdrawClaims = (claims: TargetClaims, problems: ReadonlyArray<TopicProblem>): TargetClaims => {
  if (problems.length === 0) return claims
  const sources = new Set(problems.map(({ topic }) => topic))
  const targets = claims.writable.filter(({ source }) => sources.has(source)).flatMap(listTargetNames)
  return {
    ...claims,
    writable: claims.writable.filter(({ source }) => !sources.has(source)),
    appended: claims.appended.filter(({ topic }) => !sources.has(topic.source)),
    records: omitClaims(claims.records, targets)
  }
}
