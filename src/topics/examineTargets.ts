/**
 * Determines whose a target topic is, when the flow sees it for the first time and has no proof that it is its own (flow/state/ownership.ts).
 * The rules below apply in their order, and the first with a result decides. Changes nothing.
 *
 * | rule             | finds that                                             | usual `use`                |
 * | ---------------- | ------------------------------------------------------ | -------------------------- |
 * | acceptHeartbeats | it has only heartbeats                                 | owned                      |
 * | findPromotion    | another flow has handed it to applications             | promoted                   |
 * | findLostRecords  | this flow has lost its control records about it        | forgotten                  |
 * | findPredecessor  | another flow has mirrored the same source topic there  | owned, copies              |
 * | findOppositeFlow | another flow mirrors it to this flow's source topic    | originals, two-way, shared |
 * | findFanIn        | another flow mirrors another source topic there        | shared                     |
 * | findUnused       | it has never had a record                              | owned, group               |
 * | compareRecords   | its records are copies, or are those of an application | copies, records            |
 *
 * If the records are an application's, `findEarlierMove` has the last word: "promoted" or "forgotten" if the source's clients have
 * moved to this cluster before.
 *
 * The flow manages only an "owned" topic. It leaves out one that is "promoted", "forgotten", "copies" or "originals", because it
 * would undo a failover or duplicate records there. To the others it may append, if the file allows that.
 */
import { Effect, type Result, type Scope } from "effect"
import { offsetModeOf } from "../config/offsetMode.ts"
import { isDenied } from "../kafka/wire/denied.ts"
import { OperationFailed, type WireError } from "../kafka/wire/errors.ts"
import { isTopicId, wasRecreated } from "../kafka/wire/topicId.ts"
import { sum } from "../util/sum.ts"
import { SEARCH_CONCURRENCY } from "./copies.ts"
import { isHeartbeatTopic } from "../flow/heartbeatTopics.ts"
import { OWNED, type Ownership } from "../flow/state/ownership.ts"
import { checkMovedKeys, type CopySample, NO_SAMPLE, sampleCopies } from "./sampleCopies.ts"
import type { MirroredTopic } from "./selectTopics.ts"
import { type ExaminingFlow, listKnownTopics, readTargetEvidence, type TargetEvidence } from "./targetEvidence.ts"
import { loopsBack } from "./topology.ts"
import { failIfUnavailable, findUnavailable, listWriters, type OtherRoute } from "./otherFlows.ts"
import { controlTopicName } from "../flow/control/controlLog.ts"
import { readHistory } from "../flow/state/topicHistory.ts"

/** A source topic, and one of its target topics that exists. */
export interface ExistingRoute extends MirroredTopic {
  readonly targetId: string
}

export interface ExamineOptions extends ExaminingFlow {
  /** Whether the flow would mirror the records that a new source topic has now. */
  readonly hasBacklog: (topic: string) => boolean
  /** False for every topic refresh but the one at start-up. */
  readonly isFirst?: boolean
}

export interface Examination {
  readonly ownership: Ownership
  /** The copies that the flow may duplicate, although it goes on. */
  readonly despite?: Ownership
  /** Why the records of the two topics could not be compared, if the principal may not read them. */
  readonly denial?: string
  /** The flow's predecessor has found that the topic has the only copy of its records below these offsets. */
  readonly onlyCopyEnds?: ReadonlyArray<number>
}

interface Case extends ExamineOptions {
  readonly route: ExistingRoute
  readonly evidence: TargetEvidence
  /** The source topics that the control topic lists. Null if it lists none, because the flow is new or has lost that topic. */
  readonly known: ReadonlySet<string> | null
  /** Without READ on the target topic, it shows no copies. */
  readonly sample: Effect.Effect<CopySample, WireError, Scope.Scope>
}

/** Returns null if the rule does not apply. */
type Rule = (one: Case) => Effect.Effect<Examination | null, WireError, Scope.Scope>

const MOVED_KEYS: Ownership = { use: "copies", hasMovedKeys: true }

const decide = (ownership: Ownership): Examination => ({ ownership })

/** Whether the flow's group has offsets in the source topic. */
const hasProgress = ({ evidence, route }: Case) => Effect.map(evidence.started, (topics) => topics.has(route.source))

/** Whether the flow would start at the beginning of the source topic. A topic that it knows continues at its progress. */
const wouldRepeat = Effect.fnUntraced(function*(one: Case) {
  const { hasBacklog, known, route: { source } } = one
  return known?.has(source) !== true && hasBacklog(source) && !(yield* hasProgress(one))
})

const listOtherWriters = ({ evidence, route: { target, targetId } }: Case) =>
  Effect.map(evidence.writers, (others) => listWriters(others, { name: target, id: targetId }))

const nameFlow = ({ flow, groupId }: OtherRoute) => ({ by: flow, ...groupId !== undefined && { groupId } })

/** Several flows may mirror heartbeats, and no application reads their copies. */
const acceptHeartbeats: Rule = ({ flow, route }) =>
  Effect.succeed(isHeartbeatTopic(flow, route.source) ? decide(OWNED) : null)

const findPromotion: Rule = Effect.fnUntraced(function*(one) {
  const { evidence, route } = one
  const promoting = (yield* listOtherWriters(one)).find(({ isPromoted }) => isPromoted)
  if (promoting !== undefined) return decide({ use: "promoted", ...nameFlow(promoting) })
  const unavailable = findUnavailable(yield* evidence.writers)
  if (unavailable === undefined || (yield* evidence.targetHasHadRecords)(route.target) === "never") return null
  return yield* new OperationFailed(
    "unreadable",
    `${controlTopicName(unavailable.name)} may show that it was promoted, and cannot be read now`
  )
})

/** Whether the topic comes from another flow, and no application has written to its copy since. */
const isMovedHere = Effect.fnUntraced(function*(one: Case) {
  const { evidence, flow, route, sample } = one
  const hasPredecessor = (yield* listOtherWriters(one)).some(({ sourceId }) => sourceId === route.sourceId)
  return hasPredecessor && (yield* evidence.hasMirrored(flow.name, route)) !== true && isAllTrue((yield* sample).ends)
})

/**
 * A flow without a control topic never has a proof, so its group's offsets have to do. But a flow that appends to others' topics
 * also has offsets for those, so their first and last records must be copies too.
 */
const judgeWithoutProof = Effect.fnUntraced(function*({ evidence, flow, route, sample }: Case) {
  if (flow.onTargetInUse === "fail") return decide(OWNED)
  if ((yield* evidence.targetHasHadRecords)(route.target) === "never") return null
  const { ends, starts } = yield* sample
  return decide(isAllTrue([...starts, ...ends]) ? OWNED : { use: "records" })
})

/** The flow has mirrored the topic, but its control records do not say so. They may have held a promotion. */
const findLostRecords: Rule = Effect.fnUntraced(function*(one) {
  const { evidence, flow, known, route } = one
  if (known?.has(route.source) === true) return null
  const isStarted = yield* hasProgress(one)
  if (!isStarted && known !== null) return null
  if (!(yield* evidence.mayStoreProof)) return isStarted ? yield* judgeWithoutProof(one) : null
  // A flow with equal offsets has neither a ledger nor an offset map.
  const hasRun = (isStarted && offsetModeOf(flow).resumesFromTarget) || (yield* evidence.hasRunBefore)
  if (!hasRun) return null
  const isEmpty = (yield* evidence.targetHasHadRecords)(route.target) === "never"
  // `reverse` makes a direction forget a topic that a cluster has deleted, and leaves its group's offsets.
  if (isEmpty && known !== null) return null
  if (known !== null && (yield* isMovedHere(one))) return null
  // Without progress, the topic's records are not the flow's. It may have left the topic out before.
  const hasOnlyOthers = !isStarted && !isEmpty && (yield* evidence.hasMirrored(flow.name, route)) !== true
  return decide({ use: hasOnlyOthers ? "promoted" : "forgotten" })
})

/** Another flow mirrors the same source topic there, as this one did before it was renamed. */
const findPredecessor: Rule = Effect.fnUntraced(function*(one) {
  const { evidence, hasBacklog, route, sample } = one
  const same = (yield* listOtherWriters(one)).filter(({ sourceId }) => sourceId === route.sourceId)
  const isOwned = same.some(({ findOwnership }) =>
    findOwnership({ name: route.target, id: route.targetId })?.use === "owned"
  )
  // If the other flow has stored that the topic is an only copy, this flow must protect those records too.
  const [onlyCopy] = (yield* evidence.writers).flows.filter(({ name }) => same.some((other) => other.flow === name))
    .flatMap(({ records }) => readHistory(records).targetName(route.target).onlyCopy ?? [])
    .filter(({ id }) => !wasRecreated(id, route.targetId))
    .sort((a, b) => sum(b.ends) - sum(a.ends))
  const inherited = onlyCopy && { onlyCopyEnds: onlyCopy.ends }
  const mayRepeat = same.length > 0 && !(yield* hasProgress(one)) &&
    (yield* evidence.targetHasHadRecords)(route.target) !== "never"
  for (const other of mayRepeat ? same : []) {
    const hasCopies = (yield* evidence.hasMirrored(other.flow, route)) ?? (yield* sample).hasAny
    if (!hasCopies) continue
    const copies: Ownership = { use: "copies", ...nameFlow(other) }
    if (hasBacklog(route.source)) return { ownership: copies, ...inherited }
    return { ownership: isOwned ? OWNED : { use: "records" }, despite: copies, ...inherited }
  }
  return isOwned ? { ownership: OWNED, ...inherited } : null
})

/** Another flow mirrors the target topic to the source topic, so the target has the originals. */
const findOppositeFlow: Rule = Effect.fnUntraced(function*(one) {
  const { config, evidence, flow, route, sample } = one
  const feeders = yield* evidence.feeders
  const opposite = feeders.routes.get(route.source)
    ?.find(({ sourceId }) => isTopicId(sourceId) && sourceId === route.targetId)
  if (opposite === undefined) yield* failIfUnavailable(feeders)
  // The file itself has the flows that mirror the topic both ways.
  const isDeclared = loopsBack(config, flow, route.source, opposite === undefined ? "enabled flows" : "all flows")
  if (opposite === undefined && !isDeclared) return null
  if (opposite === undefined && (yield* evidence.targetHasHadRecords)(route.target) === "never") return null
  const by = opposite === undefined ? {} : { by: opposite.flow }
  if ((yield* wouldRepeat(one)) && (yield* sample).hasAny) {
    return decide({ use: opposite === undefined ? "copies" : "originals", ...by })
  }
  // The clients have left the topic, and this flow is their way back. If their topic was recreated since, this one is the only copy.
  const isWayBack = opposite?.hasOpenCut === true && !wasRecreated(opposite.targetId, route.sourceId)
  if (isWayBack && opposite.flow !== flow.name) return decide(OWNED)
  // The source topic also has the copies of a deleted predecessor, which no sample finds, and may have its partitions.
  const hasPredecessor = feeders.routes.get(route.source)
    ?.some(({ flow: name, sourceId, targetId }) =>
      name === opposite?.flow && sourceId !== route.targetId && !wasRecreated(targetId, route.sourceId)
    )
  if (hasPredecessor === true && !isDeclared && !opposite?.hasOpenCut && (yield* wouldRepeat(one))) {
    return decide({ use: "originals", ...by })
  }
  return decide({ use: isDeclared ? "two-way" : "shared", ...by })
})

/** Another flow mirrors another source topic there. The topic outlasts the flow that owned it, so one that shares it counts too. */
const findFanIn: Rule = Effect.fnUntraced(function*(one) {
  const { config, route: { sourceId, target: name, targetId: id } } = one
  const writers = (yield* listOtherWriters(one)).filter((writer) => writer.sourceId !== sourceId)
  const listByUse = (use: Ownership["use"]) =>
    writers.filter((writer) => writer.findOwnership({ name, id })?.use === use)
  const isInFile = (writer: OtherRoute): boolean => config.flows.some((flow) => flow.name === writer.flow)
  const owners = listByUse("owned")
  const other = [...owners, ...listByUse("shared")].find(isInFile) ?? owners[0]
  return other === undefined ? null : decide({ use: "shared", by: other.flow })
})

/** Only a mirror writes to a topic with the source's prefix, so a group that reads one is waiting for the copies. */
export const hasSourcePrefix = ({ flow }: Pick<ExaminingFlow, "flow">, { source, target }: MirroredTopic): boolean =>
  flow.replicationPolicy === "default" && flow.source !== "" &&
  target === flow.source + flow.replicationPolicySeparator + source

/** A topic counts as used even if it is empty now. */
const findUnused: Rule = Effect.fnUntraced(function*(one) {
  const { evidence, route: { target } } = one
  const hasHadRecords = (yield* evidence.targetHasHadRecords)(target)
  if (hasHadRecords === "maybe") return null
  if (hasHadRecords !== "never") return yield* new OperationFailed("unreadable", hasHadRecords.unknown)
  const group = hasSourcePrefix(one, one.route) ? undefined : (yield* evidence.activeGroups).get(target)
  return decide(group === undefined ? { ...OWNED, wasUnused: true } : { use: "group", by: group })
})

/** Takes `starts` or `ends` of a sample: for each sampled target partition, whether its first or last record is a copy. */
const isAllTrue = (results: ReadonlyArray<boolean>): boolean => results.length > 0 && !results.includes(false)

/**
 * Whether another flow's `reverse` has made the source topic a standby of the target. The source still shows that after the target
 * was rebuilt. A target with another cluster id counts only if the flow has mirrored the topic before: it may be a third cluster.
 */
const isSourceStandby = Effect.fnUntraced(function*(one: Case) {
  const { clusters, evidence, route } = one
  if (!isTopicId(route.sourceId)) return false
  const feeders = yield* evidence.feeders
  const writers = listWriters(feeders, { name: route.source, id: route.sourceId })
  for (const { records } of feeders.flows) {
    const history = readHistory(records)
    const direction = history.topic(route.target).opened
    if (direction === undefined || direction.targetId !== route.sourceId) continue
    const hasFailedBack = writers.some(({ isPromoted, sourceId }) => isPromoted && sourceId === direction.topicId)
    if (hasFailedBack) continue
    const primaryId = history.source({ source: route.target, sourceId: direction.topicId }).identity?.cluster
    if (primaryId === clusters.targetId || (yield* hasProgress(one))) return true
  }
  return false
})

/**
 * The source topic's applications moved to the target, and the topic there was deleted and created again since. Its records are
 * probably theirs, so the flow must not append to it.
 */
const findEarlierMove: Rule = Effect.fnUntraced(function*(one) {
  const { evidence, route } = one
  const promoting = (yield* evidence.writers).routes.get(route.target)
    ?.find(({ isPromoted, sourceId }) => isPromoted && isTopicId(sourceId) && sourceId === route.sourceId)
  if (promoting !== undefined) return decide({ use: "promoted", ...nameFlow(promoting) })
  return (yield* isSourceStandby(one)) ? decide({ use: "forgotten" }) : null
})

/** No flow explains the topic's records, so their contents decide. */
const compareRecords = Effect.fnUntraced(function*(one: Case) {
  const { evidence, hasBacklog, known, route: { source }, sample } = one
  if (known?.has(source) === true) {
    // Before Kafka 4.1 a Produce request names its topic, so a lane can write to a recreated one before the refresh sees it.
    const { ends, hasAny, starts } = yield* sample
    if (isAllTrue([...starts, ...ends])) return decide(OWNED)
    // At a start, the copies may be those of another flow that was promoted and retired meanwhile.
    if (hasAny && one.isFirst !== false) return decide({ use: "forgotten" })
  } else if (yield* hasProgress(one)) {
    // The operator has given the flow the offsets of an earlier mirror. Later records show that clients have moved since.
    const { ends, hasAny } = yield* sample
    // The flow keeps each record's partition, so it would split a key that the earlier mirror has moved.
    if (isAllTrue(ends)) return decide((yield* checkMovedKeys(one, one.route)) ? MOVED_KEYS : OWNED)
    if (hasAny) return decide({ use: "forgotten" })
  } else if (hasBacklog(source) && (yield* sample).hasAny) {
    return decide({ use: "copies", ...!isAllTrue((yield* sample).ends) && { hasLaterRecords: true } })
  }
  const move = yield* findEarlierMove(one)
  if (move !== null) return move
  const wasSourceUnused = (yield* evidence.sourceHasHadRecords)(source) === "never"
  return decide({ use: "records", ...wasSourceUnused && { wasSourceUnused } })
})

const RULES = [
  acceptHeartbeats,
  findPromotion,
  findLostRecords,
  findPredecessor,
  findOppositeFlow,
  findFanIn,
  findUnused
]

const examine = Effect.fnUntraced(function*(one: Case) {
  for (const rule of RULES) {
    const found = yield* rule(one)
    if (found !== null) return found
  }
  return yield* compareRecords(one)
})

/** Returns one result for each route. A failure concerns only that route. */
export const examineTargets = Effect.fnUntraced(
  function*(options: ExamineOptions, routes: ReadonlyArray<ExistingRoute>) {
    const evidence = yield* readTargetEvidence(options, routes)
    const known = listKnownTopics(options.controlLog.cached())
    const examineRoute = Effect.fnUntraced(function*(route: ExistingRoute) {
      let denied: Pick<Examination, "denial"> = {}
      const sample = yield* Effect.cached(Effect.catchIf(sampleCopies(options, route), isDenied, ({ message }) => {
        denied = { denial: message }
        return Effect.succeed(NO_SAMPLE)
      }))
      const examined = examine({ ...options, route, evidence, known, sample })
      return yield* Effect.result(Effect.map(examined, (found): Examination => ({ ...found, ...denied })))
    })
    const results: ReadonlyArray<Result.Result<Examination, WireError>> = yield* Effect.forEach(routes, examineRoute, {
      concurrency: SEARCH_CONCURRENCY
    })
    return results
  },
  Effect.scoped
)
