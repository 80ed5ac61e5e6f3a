/**
 * The topic refresh: selects the flow's source topics, detects recreated ones, names their target topics and creates
 * those. It is idempotent, and every process of a flow runs it.
 *
 * Guarantees
 * - A source topic is identified by its id, so a recreated topic never inherits the state of the deleted one.
 * - A target topic that exists is changed only as its ownership permits, which is stored first (flow/state/ownership.ts).
 * - An id's target topic is stored in the control topic before any of its records is mirrored.
 *
 * `refreshTopics` is the entry point. `resolveTopics` only reads: it selects the topics, and "claims" their target topics, which
 * determines who uses each. The refresh then leaves out the topics that would loop with another flow, stores the others
 * (`storeSelection`), and creates their target topics (`ensureTargets`).
 */
import { planPlacements } from "./placement.ts"
import { findTopicStart } from "../config/flowStart.ts"
import type { ControlRecords, ControlRecord } from "../flow/control/recordKind.ts"
import { Effect } from "effect"
import type { Cluster, TopicMetadata } from "../kafka/wire/cluster.ts"
import type { WireError } from "../kafka/wire/errors.ts"
import { readCommands } from "../flow/state/flowCommands.ts"
import { applyRouting, listTargetNames } from "../mirror/transforms/routed.ts"
import { listDueSpecs, listUnfit } from "./targetPlan.ts"
import type { ConnectedFlow } from "./connectedFlow.ts"
import { resolveStartOffsets } from "./startOffsets.ts"
import { partitionNames } from "../kafka/wire/partitionName.ts"
import { isRetriable } from "../kafka/wire/retry.ts"
import { type TargetResolution, resolveTargetTopic } from "./topicIds.ts"
import { type CreationHooks, ensureTopics } from "../kafka/admin/topicPlan.ts"
import { classifyRejection } from "./rejectedTopics.ts"
import { type MirroredTopic, selectTopics, type TopicProblem } from "./selectTopics.ts"
import { hasSelectionMoved, makeDirectionFilter } from "../flow/state/directions.ts"
import { readAdoption } from "./adoption.ts"
import { lookUpOrigins, planOriginRecords } from "./topicOrigins.ts"
import type { WithheldTopic } from "./withheldTopics.ts"
import { claimTargets, type ForeignTopic, type TargetClaims, withdrawClaims } from "./claimTargets.ts"
import { findTopics } from "../kafka/admin/findTopics.ts"
import { fetchStartedOffsets } from "../kafka/admin/groupOffsets.ts"
import { isDenied } from "../kafka/wire/denied.ts"
import { ADD_HEADER_TO_RENAMED, describeLoop, describePossibleLoop, findLoops } from "./oppositeFlows.ts"
import { planProfile } from "./flowProfile.ts"
import { describeForLog } from "../flow/findings/finding.ts"
import type { Log } from "../util/log.ts"
import { reportStartConflicts } from "./startConflicts.ts"
import { recognizeApplicationTopics } from "./applicationTopics.ts"
import { makeStoppedHeartbeatFilter } from "./stoppedHeartbeats.ts"
import { findUnmirroredHeartbeats } from "./unmirroredHeartbeats.ts"
import { findUnstartedTopics } from "./unstartedTopics.ts"
import { makePermission } from "./permission.ts"
import { type Identities, planRemoteTopic, planSourceCluster, readIdentities } from "../flow/state/identities.ts"
import { planInheritedStart, planSkipToStart, planTopicStart } from "../flow/state/starts.ts"
import { findLogStarts, planAccountedStarts } from "../flow/state/storedGaps.ts"
import { readHistory } from "../flow/state/topicHistory.ts"
import { readInheritedStarts } from "./inheritedStarts.ts"
import { findRefilledSources } from "./refilledSources.ts"

interface Lookup extends Omit<ConnectedFlow, "chain"> {
  /** False for every refresh but the one at start-up. */
  readonly isFirst?: boolean
  /** Only for a take-over from MirrorMaker 2: whether that will prove the ownership of this source topic's target topic. */
  readonly isTakenOver?: ((topic: string) => boolean) | undefined
}

/** The result of one topic refresh. */
export interface TopicSelection {
  /** The topics that the flow mirrors. */
  readonly topics: ReadonlyArray<MirroredTopic>
  /** The names of all source topics. */
  readonly onSource: ReadonlySet<string>
  /** How many topics match, including those that cannot be mirrored now. */
  readonly matching: number
  /** The target topics that exist, if the caller has already loaded them. */
  readonly onTarget?: ReadonlyMap<string, TopicMetadata>
  /** What is known of the target topics' other users. */
  readonly claims?: TargetClaims
}

export interface RefreshTopicsOptions extends ConnectedFlow {
  /** The refresh at start-up, before the flow's group has this process as a member. */
  readonly isFirst: boolean
  /** Whether this process is the flow's leader. Only the leader picks names on which processes could disagree. */
  readonly isLeader: () => boolean
  readonly creation: CreationHooks
  readonly log: Log
  /** Further control records that must be stored before a lane writes to these topics. */
  readonly planRecords: (
    topics: ReadonlyArray<MirroredTopic>,
    onTarget: ReadonlyMap<string, TopicMetadata>,
    isFirst: boolean
  ) => Effect.Effect<ReadonlyArray<ControlRecord>, WireError>
  /** Returns those of the topics that the flow must not mirror with its binding. */
  readonly findUnsafe: (topics: ReadonlyArray<MirroredTopic>) => Effect.Effect<ReadonlyArray<TopicProblem>, WireError>
  /** Runs before the flow takes up these topics. Returns those whose existing target topics it could not close to other principals. */
  readonly protect: (
    topics: ReadonlyArray<MirroredTopic>,
    onTarget: ReadonlyMap<string, TopicMetadata>
  ) => Effect.Effect<ReadonlyArray<TopicProblem>, WireError>
  /** Called with the topic mapping before any topic is created. */
  readonly onMapping: (topics: ReadonlyArray<MirroredTopic>) => void
}

export interface RefreshResult {
  readonly topics: ReadonlyArray<MirroredTopic>
  /** Topics that match but cannot be mirrored now. */
  readonly problems: ReadonlyArray<TopicProblem>
  /** Topics that match but are skipped: to prevent a loop, because they hold heartbeats, or because MirrorMaker skipped them. */
  readonly leftOut: ReadonlyArray<TopicProblem>
  /** Topics that match, but that neither this direction nor the opposite one mirrors. */
  readonly withheld: ReadonlyArray<WithheldTopic>
  /** Recreated topics that wait for the operator: by on.topic.recreated: pause, or because another flow has refilled them. */
  readonly paused: ReadonlyArray<TopicProblem>
  /** Topics that were recreated since the last refresh, each with a message for the log. */
  readonly recreated: ReadonlyArray<TopicProblem>
  /** The names of all source topics. */
  readonly onSource: ReadonlySet<string>
  /** The target topics of `topics` that exist. */
  readonly onTarget: ReadonlyMap<string, TopicMetadata>
  readonly claims: TargetClaims
}

export interface ResolvedTopic {
  /** With its resolved and routed target name. */
  readonly topic: MirroredTopic
  readonly resolution: TargetResolution
}

/** Uses the cached control records, but rereads them if they lack a candidate topic: another process may have added it. */
const loadIdentities = (
  { naming, controlLog }: Lookup,
  all: ReadonlyArray<TopicMetadata>
): Effect.Effect<readonly [ControlRecords, Identities], WireError> => {
  const known = controlLog.cached()
  const identities = readIdentities(known)
  const isUnrecorded = ({ id, internal, name }: TopicMetadata): boolean => {
    const isRemote = readHistory(known).topic(name).isRemote && !naming.maps(name)
    if (internal || isRemote || identities.get(name)?.has(id) === true) return false
    const verdict = naming.verdict(name)
    return verdict.mirrored || verdict.origin !== undefined
  }
  return all.some(isUnrecorded)
    ? Effect.map(controlLog.read, (read) => [read, readIdentities(read)] as const)
    : Effect.succeed([known, identities] as const)
}

/** Resolves each topic's target by its id. Changes nothing. */
const resolveTargets = Effect.fnUntraced(function*(
  options: Lookup,
  topics: ReadonlyArray<MirroredTopic>,
  identities: Identities
) {
  const { clusters: { sourceId, target: cluster }, controlLog, flow } = options
  const anyRecreated = topics.some((topic) => identities.get(topic.source)?.has(topic.sourceId) === false)
  const existing = anyRecreated ? yield* cluster.retrying(cluster.allTopics) : []
  const targetIds = new Map(existing.map(({ id, name }) => [name, id]))
  const taken = new Set(topics.map((topic) => topic.target))
  const context = {
    cluster: sourceId,
    policy: flow.control.onTopicRecreated,
    identities,
    onTarget: (name: string) => targetIds.has(name),
    taken: (name: string) => taken.has(name)
  }
  const resolved = topics.map((topic): ResolvedTopic => {
    const resolution = resolveTargetTopic({ topic: topic.source, id: topic.sourceId, base: topic.target }, context)
    if (resolution.kind === "recreated") taken.add(resolution.target)
    const target = resolution.kind === "paused" ? topic.target : resolution.target
    return { topic: applyRouting(flow, { ...topic, target }), resolution }
  })
  const history = readHistory(controlLog.cached())
  const followsOwnCopies = ({ resolution, topic }: ResolvedTopic): boolean =>
    resolution.kind === "recreated" && targetIds.has(topic.target) &&
    history.source(topic).listPredecessorsIn(topic.target, targetIds.get(topic.target)).length > 0
  const appended = resolved.filter(followsOwnCopies).map(({ topic }) => topic)
  const refilled = yield* findRefilledSources(options, appended, identities)
  return resolved.map((one): ResolvedTopic => {
    const reason = refilled.get(one.topic.source)
    return reason === undefined ? one : { ...one, resolution: { kind: "paused", reason } }
  })
})

const listUnpaused = (found: ReadonlyArray<ResolvedTopic>): ReadonlyArray<MirroredTopic> =>
  found.flatMap(({ resolution, topic }) => resolution.kind === "paused" ? [] : [topic])

const UNNAMED = "it was recreated on the source, and the flow's leader process has not named its new target topic yet"

/** With new-topic, two processes could pick different names. The leader picks one, and the others wait for its record. */
const awaitsLeader = (options: RefreshTopicsOptions, { resolution }: ResolvedTopic): boolean =>
  resolution.kind === "recreated" && options.flow.control.onTopicRecreated === "new-topic" &&
  options.controlLog.problem() === null &&
  !options.isLeader()

/** Where a topic starts that is new to the flow. */
const chooseStart = ({ controlLog, flow, isFirst = true }: Lookup): (topic: string) => string => {
  // auto.offset.reset does not apply to a topic that appears after start-up, or after a reversal.
  const isInitial = isFirst && !hasSelectionMoved(controlLog.cached())
  return (topic) => findTopicStart(flow, topic) ?? (isInitial ? flow.autoOffsetReset : "earliest")
}

/**
 * The partitions in which the flow's group already has an offset. The flow began earlier there, for example before it lost its
 * control topic, so what `latest` or a duration means now is not its start.
 */
const readBegunPartitions = Effect.fnUntraced(function*({ clusters: { source }, controlLog, flow }: Lookup) {
  const offsets = yield* fetchStartedOffsets(source, flow.groupId, flow.groupProtocol.value)
  // Another process may just have begun a topic, and it has stored the start before that.
  if (offsets.size > 0) yield* controlLog.read
  return new Set(offsets.keys())
})

/**
 * Control records with the start offsets of newly seen topics. A recreated topic starts at its first record. The `unclaimed` topics
 * are not mirrored yet, and must later start where they would have now.
 */
const makeStartRecords = Effect.fnUntraced(function*(
  options: RefreshTopicsOptions,
  found: ReadonlyArray<ResolvedTopic>,
  unclaimed: ReadonlyArray<ResolvedTopic>
) {
  const { clusters: { source }, controlLog, flow, isFirst, log } = options
  const startOf = chooseStart(options)
  // The start offsets of a share group with members can no longer be set.
  const mustSkip = !isFirst && flow.groupProtocol.value === "share"
  const of = (kind: TargetResolution["kind"]) =>
    found.flatMap(({ resolution, topic }) => resolution.kind === kind ? [topic] : [])
  const readStored = (topic: MirroredTopic) => readHistory(controlLog.cached()).source(topic).start
  const deferred = unclaimed.filter(({ resolution }) => resolution.kind === "new").map(({ topic }) => topic)
  const isUnseen = (topic: MirroredTopic): boolean => readStored(topic) === undefined
  const candidates = [...of("new"), ...deferred]
  const startsLate = candidates.some((topic) => isUnseen(topic) && startOf(topic.source) !== "earliest")
  const begun = startsLate ? yield* readBegunPartitions(options) : new Set<string>()
  const inherited = yield* readInheritedStarts(options, isFirst ? candidates.filter(isUnseen) : [])
  const unseen = candidates.filter(isUnseen)
  // At start-up, a guard has reported the topics that are mirrored.
  const unreported = isFirst ? deferred.filter(isUnseen) : unseen
  for (const conflict of reportStartConflicts(flow, unreported.map((topic) => topic.source))) {
    log("warn", describeForLog(conflict))
  }
  const starts = yield* resolveStartOffsets(source, unseen, startOf)
  const resolveStart = ({ partitions, source: name, sourceId }: MirroredTopic) => {
    const isEarliest = startOf(name) === "earliest"
    const inGroup = inherited.get(sourceId)
    if (isEarliest && inGroup === undefined) return "earliest"
    const findConfigured = (at: string) => isEarliest ? 0 : begun.has(at) ? null : starts.get(at) ?? null
    return partitionNames(name, partitions).map((at) => inGroup?.get(at)?.offset ?? findConfigured(at))
  }
  const planSkip = (topic: MirroredTopic): ReadonlyArray<ControlRecord> => {
    const start = readStored(topic) ?? resolveStart(topic)
    if (!mustSkip || typeof start === "string") return []
    return [planSkipToStart(flow.groupId, topic.sourceId, start.map((offset) => offset ?? 0))]
  }
  return [
    ...unseen.map((topic) => planTopicStart(topic.sourceId, resolveStart(topic))),
    ...unseen.flatMap(({ sourceId }) => inherited.has(sourceId) ? [planInheritedStart(sourceId)] : []),
    ...of("new").flatMap(planSkip),
    ...of("recreated").flatMap((topic) => [
      planTopicStart(topic.sourceId, "earliest"),
      // `promote` may have stored that it has reported a gap.
      planAccountedStarts(topic, findLogStarts(controlLog.cached(), topic) ?? [])
    ])
  ]
})

/** The topics' target topics that exist. If the principal may not describe one, the broker's list leaves it out. */
const findTargets = (target: Cluster, topics: ReadonlyArray<MirroredTopic>) => {
  const names = new Set(topics.flatMap(listTargetNames))
  return Effect.catchIf(findTopics(target, names), isDenied, () =>
    Effect.map(
      target.retrying(target.allTopics),
      (all): ReadonlyMap<string, TopicMetadata> =>
        new Map(all.filter(({ name }) => names.has(name)).map((topic) => [topic.name, topic]))
    ))
}

/**
 * Determines which of the topics the flow may write. A promoted topic stays one of the flow's whatever has become of its target
 * topic, because its state permits nothing.
 */
export const claimTopics = Effect.fnUntraced(
  function*(options: Lookup, topics: ReadonlyArray<MirroredTopic>, onTarget: ReadonlyMap<string, TopicMetadata>) {
    const { controlLog, flow, isTakenOver } = options
    const startOf = chooseStart(options)
    // `reverse` and the take-over store their proof only after this preview.
    const checked = topics.filter(({ source }) => flow.opensTopics !== undefined || isTakenOver?.(source) === true)
    const rest = checked.length === 0 ? topics : [...new Set(topics).difference(new Set(checked))]
    const claims = yield* claimTargets(
      { ...options, hasBacklog: (topic) => startOf(topic) !== "latest" },
      rest,
      onTarget
    )
    if (claims.leftOut.length + claims.appended.length + checked.length === 0) return claims
    const { stateOf } = readCommands(controlLog.cached())
    const isPromoted = ({ topic }: ForeignTopic): boolean => stateOf(topic.source) === "promoted"
    const promoted = claims.leftOut.filter(isPromoted).map(({ ownership: { use }, topic }) => ({ ...topic, use }))
    return {
      ...claims,
      writable: [...claims.writable, ...checked, ...promoted],
      appended: claims.appended.filter((one) => !isPromoted(one)),
      leftOut: claims.leftOut.filter((one) => !isPromoted(one))
    } satisfies TargetClaims
  }
)

/** Selects the flow's source topics and resolves their target topics. Changes nothing. */
export const resolveTopics = Effect.fnUntraced(function*(options: Lookup) {
  const { clusters: { source, target }, flow, naming } = options
  const all = yield* source.retrying(source.allTopics)
  const [records, identities] = yield* loadIdentities(options, all)
  const history = readHistory(records)
  const applicationRecords = yield* recognizeApplicationTopics(options, all)
  const named = yield* selectTopics(target, all, naming, identities, (topic) => history.topic(topic).isRemote)
  const isNew = ({ source, sourceId }: MirroredTopic): boolean => identities.get(source)?.has(sourceId) !== true
  const isOpen = makeDirectionFilter(flow, records)
  const isUnknown = ({ source: name }: MirroredTopic): boolean =>
    !identities.has(name) && !history.topic(name).wasReversed && !flow.opensTopics?.includes(name)
  const unstarted = yield* findUnstartedTopics(options, named.topics, isUnknown)
  const unmirrored = [...yield* findUnmirroredHeartbeats(flow, source, named.topics, isUnknown), ...unstarted]
  const unwanted = new Set(unmirrored.map(({ topic }) => topic))
  const wanted = named.topics.filter((topic) => !unwanted.has(topic.source))
  const lookup = yield* lookUpOrigins(options, wanted.filter((topic) => isNew(topic) && isOpen(topic.source)))
  const copies = new Set(lookup.copies.map(({ topic }) => topic))
  const selected = {
    topics: wanted.filter((topic) => !copies.has(topic.source)),
    leftOut: [...named.leftOut, ...unmirrored, ...lookup.copies],
    remote: [...named.remote, ...copies]
  }
  const outside = selected.topics.filter((topic) => !isOpen(topic.source))
  const { adopted, withheld } = yield* readAdoption(options, records, outside)
  const own = selected.topics.filter((topic) => isOpen(topic.source) || adopted.includes(topic.source))
  const resolved = yield* resolveTargets(options, own, identities)
  const onTarget = yield* findTargets(target, listUnpaused(resolved))
  const claims = yield* claimTopics(options, listUnpaused(resolved), onTarget)
  const writable = new Map(claims.writable.map((topic) => [topic.source, topic]))
  const found = resolved.flatMap(({ resolution, topic: named }) => {
    const topic = resolution.kind === "paused" ? named : writable.get(named.source)
    return topic === undefined ? [] : [{ resolution, topic }]
  })
  const onSource = new Set(all.map(({ name }) => name))
  return {
    all,
    applicationRecords,
    onSource,
    matching: selected.topics.length,
    selected,
    lookup,
    found,
    withheld,
    unstarted,
    onTarget,
    claims,
    /** The topics that are left out because of their target topics, for now or until the operator acts. */
    unclaimed: resolved.filter(({ resolution, topic }) => resolution.kind !== "paused" && !writable.has(topic.source)),
    topics: listUnpaused(found)
  }
})

/**
 * Creates the missing target topics, and adds missing partitions. Another client may create a topic first, so those that were
 * missing are claimed again.
 */
const ensureTargets = Effect.fnUntraced(function*(
  options: RefreshTopicsOptions,
  topics: ReadonlyArray<MirroredTopic>,
  before: ReadonlyMap<string, TopicMetadata>
) {
  const { clusters: { target, targetAdmin }, controlLog, creation, flow } = options
  const due = listUnfit(flow, topics, before)
  // An unavailable control topic must not keep the flow from its other topics. An existing topic may have been promoted meanwhile,
  // so it gets no partitions until a later refresh.
  const readWanted = Effect.map(Effect.isSuccess(Effect.timeout(controlLog.read, "2 seconds")), (isRead) => {
    const records = controlLog.cached()
    const wanted = due.filter(({ target }) => isRead || !before.has(target))
    return listDueSpecs(flow, records, makePermission(records), wanted)
  })
  const errors = yield* ensureTopics(targetAdmin, yield* readWanted, flow.replicationFactor, creation, readWanted)
  // A retriable CreatePartitions error does not stop a topic. Its partitions are added on demand (outputTopics.ts).
  const failed = new Map([...errors].filter(([, error]) => error.api !== "CreatePartitions" || !isRetriable(error)))
  const ensured = due.filter((topic) => !failed.has(topic.target))
  const onTarget = new Map([...before, ...yield* findTopics(target, ensured.map((topic) => topic.target))])
  const appeared = ensured.filter((topic) => !before.has(topic.target))
  const raced = yield* claimTopics(options, appeared, onTarget)
  yield* controlLog.write(raced.records)
  const claimed = new Map(raced.writable.map((topic) => [topic.source, topic]))
  const usable = topics.filter((topic) => !failed.has(topic.target))
    .flatMap((topic) => before.has(topic.target) ? topic : claimed.get(topic.source) ?? [])
  return { failed, onTarget, raced, usable }
})

const listNames = (cluster: Cluster) =>
  Effect.map(cluster.retrying(cluster.allTopics), (all) => new Set(all.map(({ name }) => name)))

const listLooping = (options: Lookup, onSource: ReadonlySet<string>, topics: ReadonlyArray<MirroredTopic>) =>
  Effect.map(findLoops(options, { onSource, topics }), (loops) =>
    loops.flatMap((loop) => {
      const remedy = loop.isRenamed === true
        ? `Exclude the topic from one flow, or ${ADD_HEADER_TO_RENAMED}`
        : "Enable the header on both flows, or exclude the topic from one"
      const reason = loop.unread === undefined
        ? `${describeLoop(options.flow, loop, "it")}. ${remedy}`
        : describePossibleLoop(options.flow, loop.unread)
      return loop.topics.map(({ source }): TopicProblem => ({ topic: source, reason }))
    }))

const omitTopics = (found: ReadonlyArray<ResolvedTopic>, problems: ReadonlyArray<TopicProblem>) => {
  const names = new Set(problems.map(({ topic }) => topic))
  return found.filter(({ topic }) => !names.has(topic.source))
}

/** Stores all that a process must know of the `ready` topics before it mirrors them. */
const storeSelection = Effect.fnUntraced(function*(
  options: RefreshTopicsOptions,
  { applicationRecords, claims, lookup, onTarget, selected, unclaimed }: Effect.Success<
    ReturnType<typeof resolveTopics>
  >,
  ready: ReadonlyArray<ResolvedTopic>
) {
  const { clusters, controlLog, flow, isFirst } = options
  const topics = listUnpaused(ready)
  const identityRecords = ready.flatMap(({ resolution }) =>
    resolution.kind === "paused" || resolution.record === undefined ? [] : [resolution.record]
  )
  const hasState = ready.length + controlLog.cached().size > 0
  yield* controlLog.write([
    ...applicationRecords,
    ...selected.remote.map(planRemoteTopic),
    // First, so that a process that reads a topic's identity also knows its ownership and its start.
    ...claims.records,
    ...yield* makeStartRecords(options, ready, unclaimed),
    ...planPlacements(flow, controlLog.cached(), topics),
    ...planOriginRecords(options, topics, lookup),
    ...planSourceCluster(controlLog.cached(), clusters.sourceId, topics),
    ...yield* options.planRecords(topics, onTarget, options.isFirst),
    // A flow without topics stores nothing.
    ...hasState ? planProfile(options.config, flow, controlLog.cached(), isFirst) : [],
    ...identityRecords
  ])
})

export const refreshTopics = Effect.fn("topicPass")(function*(
  options: RefreshTopicsOptions
): Effect.fn.Return<RefreshResult, WireError> {
  const resolved = yield* resolveTopics(options)
  const { lookup, onSource, selected, withheld } = resolved
  const isSetAside = makeStoppedHeartbeatFilter(options.flow, options.controlLog.cached())
  const found = resolved.found.filter(({ topic }) => !isSetAside(topic.source))
  const looping = yield* listLooping(options, onSource, listUnpaused(found))
  const unsafe = [
    ...yield* options.findUnsafe(listUnpaused(found)),
    ...yield* options.protect(listUnpaused(found), resolved.onTarget)
  ]
  const claims = withdrawClaims(resolved.claims, [...looping, ...unsafe])
  // Decided once: this process may become the leader during the refresh.
  const waiting = [
    ...lookup.undecided,
    ...looping,
    ...unsafe,
    ...found.filter((one) => awaitsLeader(options, one)).map(({ topic }) => ({ topic: topic.source, reason: UNNAMED }))
  ]
  const ready = omitTopics(found, waiting)
  yield* storeSelection(options, { ...resolved, claims }, ready)
  // Two opposite flows may take up a topic at the same time. Each checks again after its write, so at least one sees the other.
  const added = listUnpaused(ready.filter(({ resolution }) => resolution.kind !== "known"))
  const contested = added.length === 0
    ? []
    : yield* listLooping(options, yield* listNames(options.clusters.source), added)
  const topics = listUnpaused(omitTopics(ready, contested))
  options.onMapping(topics)
  const { failed, onTarget, raced, usable } = yield* ensureTargets(options, topics, resolved.onTarget)
  const targets = new Set(usable.map(({ target }) => target))
  return {
    topics: usable,
    problems: [
      ...topics.flatMap((topic) => {
        const error = failed.get(topic.target)
        if (error === undefined) return []
        const code = classifyRejection(error, { areAllFailed: usable.length === 0, exists: onTarget.has(topic.target) })
        return [{ topic: topic.source, reason: error.message, code } as const]
      }),
      ...waiting,
      ...contested,
      ...claims.undecided,
      ...raced.undecided
    ],
    leftOut: selected.leftOut,
    withheld,
    paused: found.flatMap(({ resolution, topic }) =>
      resolution.kind === "paused" ? [{ topic: topic.source, reason: resolution.reason }] : []
    ),
    recreated: ready.flatMap(({ resolution, topic }) =>
      resolution.kind === "recreated" ? [{ topic: topic.source, reason: resolution.message }] : []
    ),
    onSource,
    onTarget: new Map([...onTarget].filter(([name]) => targets.has(name))),
    claims: {
      ...claims,
      appended: [...claims.appended, ...raced.appended],
      leftOut: [...claims.leftOut, ...raced.leftOut],
      unwritable: [...claims.unwritable, ...raced.unwritable]
    }
  }
})
