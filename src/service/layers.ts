/**
 * Builds a flow's services in order: connect, choose the binding, run the guards, prepare the clusters, open the ledger.
 *
 * `startLayer` and `laneLayer`, at the end, list the steps. Each step builds one service of services.ts from those before it.
 */
import { Clock, type Context, Deferred, Effect, Layer } from "effect"
import type { OnTransformCall } from "../mirror/transforms/calls.ts"
import { withKeyGuard } from "../mirror/transforms/resultGuards.ts"
import { hasPaths } from "../config/transforms.ts"
import type { ResolvedConfig } from "../config/types.ts"
import { BlockedPartitions } from "./catchUp/blockedPartitions.ts"
import { formatCommand } from "../flow/findings/commandText.ts"
import { readCommands, selectPermitted } from "../flow/state/flowCommands.ts"
import { CommandFollower } from "../flow/commands/follower.ts"
import { makeRandomId } from "../flow/commands/sender.ts"
import { listTopicReplays, startReplays } from "./startReplays.ts"
import { nameBeforeRouting, type RoutedTopic, routeName } from "../mirror/transforms/routed.ts"
import { namingOf } from "../topics/naming.ts"
import { connectFlow, describeSameCluster } from "../flow/connect.ts"
import { makeControlLog } from "../flow/control/controlLog.ts"
import { makeLeadership } from "../flow/control/leader.ts"
import { makeSettingsExchange } from "../flow/control/otherProcesses.ts"
import type { ControlRecords } from "../flow/control/recordKind.ts"
import { FlowStopped, type GuaranteeChanged, type RestartRequested } from "../flow/errors.ts"
import { makeFirstAnnouncement, StepAside } from "./stepAside.ts"
import { TakeOvers } from "./takeOver.ts"
import { correctInternalTopics } from "../checks/guards/internalTopics.ts"
import { describeFinding } from "../flow/findings/finding.ts"
import { findUnsafeTopics } from "../checks/guards/unsafeTopics.ts"
import { makeKeyGate, planKeyMasks } from "../checks/guards/keyMaskSwitch.ts"
import { planFirstChecks } from "../sync/configs/tombstones.ts"
import { FlowGuards } from "../checks/guards/runner.ts"
import { watchSourceGaps } from "../checks/guards/sourceGap.ts"
import { beginWithoutLedger, type LedgerLifecycleOptions, openLedgerLifecycle } from "../progress/start/lifecycle.ts"
import { findGapAmong } from "../progress/gaps/logStartCheck.ts"
import { reportOpenTransactions } from "../progress/lag/openTransactions.ts"
import { type GapMonitor, makeSourceMonitor } from "../progress/gaps/sourceMonitor.ts"
import { prepareShareGroup } from "../progress/start/group/prepareShareGroup.ts"
import { reportLimits } from "../flow/status/brokerLimits.ts"
import { reportBrokerProblems } from "../flow/status/brokerProblems.ts"
import { makeLog } from "../util/log.ts"
import { summarizeGroups } from "../sync/groups/groupOffset.ts"
import { ownGroups } from "../sync/groups/internalGroups.ts"
import { FlowTopics, type FlowTopicsOptions } from "../topics/flowTopics.ts"
import { storeDeadLetterStart } from "../progress/lag/deadLetterWatch.ts"
import { OutputTopics } from "../topics/outputTopics.ts"
import { openMaskGate } from "../topics/maskGate.ts"
import { RefillGate } from "../topics/refillGate.ts"
import { watchMasks } from "../topics/unmatchedMasks.ts"
import { openLaneChains } from "../mirror/transforms/build.ts"
import { IN_LANE } from "../mirror/transforms/fields/sourceSchemas.ts"
import { openTransformSchemas } from "../sync/schemas/transformSchemas.ts"
import type { FlowHandle } from "./flowHandle.ts"
import { openGuarantee } from "./guarantee.ts"
import { openFlowOffsets } from "./offsetTasks.ts"
import { assertNoNewReplay } from "./subscriptions.ts"
import { openTruncationWatch } from "./truncations.ts"
import { makeGapBlocks, makeGapCheck, makeRetryingStore } from "./gapCheck.ts"
import {
  Clusters,
  Control,
  Flow,
  GapCheck,
  FlowBinding,
  Ledger,
  Monitor,
  OffsetMapping,
  Routing,
  Schemas,
  Topics,
  Truncations
} from "./services.ts"
import { hasSelection, listClosedTopics } from "../flow/state/directions.ts"
import { blockNewTopics } from "../sync/acls/changeBlocks.ts"
import { protectFoundTopics, protectNewTopics, protectOwnTopics } from "../sync/acls/protectTopics.ts"
import { planOnlyCopyRecords } from "../integrity/differences/onlyCopies.ts"
import { requireOwnSource } from "./replacedClusters.ts"
import { planInheritedOffsets } from "../sync/groups/inheritedOffsets.ts"
import { adoptMovedTopics } from "../progress/start/movedTopics.ts"
import { planCohort } from "../sync/configs/rebuiltSource.ts"
import type { ConnectedFlow } from "../topics/connectedFlow.ts"
import { planSourceChange } from "../flow/state/identities.ts"

const makeFlow = Effect.fnUntraced(function*(config: ResolvedConfig, handle: FlowHandle) {
  const { groupId, groupProtocol, source } = handle.flow
  const log = yield* makeLog
  handle.state.beginRun()
  yield* Effect.logInfo(
    `reading "${source}" through the ${groupProtocol.value} group ${groupId}, as set by ${groupProtocol.origin}; share groups and consumer groups keep separate offsets`
  )
  return Flow.of({
    ...handle,
    config,
    log: (level, message, event) =>
      event === undefined
        ? log(level, message)
        : handle.state.problems.announce(event.kind, level, event.subject, message),
    members: new Set(),
    rebind: yield* Deferred.make<GuaranteeChanged | RestartRequested>()
  })
})

const connect = Effect.gen(function*() {
  const run = yield* Flow
  const clusters = yield* reportBrokerProblems(connectFlow(run.config, run.flow), run)
  for (const message of clusters.unreachable ?? []) yield* Effect.logWarning(message)
  if (clusters.sourceId === clusters.targetId) yield* Effect.logInfo(describeSameCluster(run.flow, clusters))
  yield* Effect.forkScoped(reportLimits(clusters, run))
  return clusters
})

const buildRouting = Effect.gen(function*() {
  const run = yield* Flow
  const { config, flow, metrics: { masks, transformCall }, state } = run
  const onCall: OnTransformCall = (name, seconds, failure, record) => {
    transformCall(name, seconds, failure !== null)
    state.transformCalls.add(name, failure)
    // Only a job judges a transform by topic.
    if (run.catchUp !== null) state.transformCalls.addResult(name, record, failure !== null)
  }
  const { mayLogRecords, transforms } = flow
  const schemas = yield* openTransformSchemas(config, flow, IN_LANE)
  const openChain = yield* openLaneChains(transforms, { mayLogRecords, masks, onCall, schemas })
  const makeLaneChain = () => withKeyGuard(flow, openChain())
  return { naming: namingOf(config, flow, yield* Clusters), chain: makeLaneChain(), makeLaneChain }
})

const chooseBinding = Effect.gen(function*() {
  const run = yield* Flow
  return yield* openGuarantee(run.config, run, yield* Clusters, run.log)
})

/**
 * Opens the control topic, the `follower` that applies the operators' commands from it, and the leader election. Their background
 * work waits until the guards have `admitted` the flow. `stepAside` ends this process's lanes if it alone has lost a broker, and
 * `takeOvers` frees the partitions of a process that is gone.
 */
const openControl = Effect.gen(function*() {
  const run = yield* Flow
  const clusters = yield* Clusters
  const named = { flow: run.flow.name, log: run.log }
  const admitted = yield* Deferred.make<void>()
  const controlLog = yield* makeControlLog({ ...clusters, ...named })
  const processId = yield* makeRandomId
  const follower = new CommandFollower({ controlLog, processId, log: run.log })
  yield* Effect.forkScoped(Effect.andThen(Deferred.await(admitted), follower.run))
  yield* Effect.forkScoped(Effect.andThen(Deferred.await(admitted), controlLog.repair))
  // Before the guards, so that the reverse flow runs even if this one is refused.
  yield* follower.refresh
  const isReversed = (): boolean =>
    listClosedTopics(controlLog.cached()).length > 0 || !hasSelection(run.flow, controlLog.cached())
  yield* isReversed()
    ? run.startReverseFlow
    : Effect.forkScoped(Effect.andThen(follower.until(isReversed), run.startReverseFlow))
  const { instance } = yield* FlowBinding
  let announced = makeFirstAnnouncement(instance)
  const leadership = yield* makeLeadership({
    ...named,
    cluster: clusters.target,
    exchange: makeSettingsExchange({ ...run, clusters, processId, readReach: () => announced }),
    after: Deferred.await(admitted)
  })
  const member = { ...named, processId, instance, clusters, election: leadership }
  const stepAside: StepAside = new StepAside({
    ...member,
    mayBeUnregistered: (laneRemovedAtMs) => takeOvers.mayBeUnregistered(laneRemovedAtMs),
    onAnnouncement: (reach) => void (announced = reach),
    onChange: (reach) => void (run.state.reach = reach)
  }, yield* Clock.Clock)
  const takeOvers = new TakeOvers({
    ...member,
    controlLog,
    recordsChanged: follower.changed,
    isAside: stepAside.isAside
  })
  yield* Effect.forkScoped(stepAside.run)
  yield* Effect.forkScoped(takeOvers.watchGroup)
  return {
    controlLog,
    follower,
    leadership,
    takeOvers,
    stepAside,
    joinElection: Effect.asVoid(Deferred.succeed(admitted, undefined))
  }
})

const makeMonitor = Effect.gen(function*() {
  const run = yield* Flow
  const store = makeRetryingStore((yield* Control).controlLog)
  const { source } = yield* Clusters
  return {
    ...makeSourceMonitor(run, source, store),
    onEnds: reportOpenTransactions(run.state, source)
  }
})

const ledgerOptions = Effect.fnUntraced(function*(topics: FlowTopics) {
  const { flow, log, members, metrics } = yield* Flow
  const { controlLog } = yield* Control
  const { cluster, onGaps } = yield* Monitor
  return {
    flow,
    log,
    clusters: yield* Clusters,
    candidate: (yield* FlowBinding).candidate,
    controlLog,
    reportDeleted: (at, offsets) => Effect.flatMap(findGapAmong(cluster, controlLog.cached(), at, offsets), onGaps),
    topics: () => topics.list,
    ownMembers: () => [...members].flatMap((source) => source.member?.()?.memberId ?? []),
    onRepaired: metrics.recordsRepaired
  } satisfies LedgerLifecycleOptions
})

const makeTopicPreparation = (connected: ConnectedFlow, usesLedger: boolean): FlowTopicsOptions["planRecords"] =>
  Effect.fnUntraced(function*(selected, onTarget, isFirst) {
    const { clusters, controlLog, flow } = connected
    yield* adoptMovedTopics({ ...connected, usesLedger }, selected, isFirst)
    const onlyCopies = yield* planOnlyCopyRecords(clusters.target, controlLog.cached(), selected, onTarget)
    const synced = yield* planInheritedOffsets(connected, selected, onTarget)
    const keyMasks = yield* planKeyMasks(connected, selected)
    const checks = planFirstChecks(flow, controlLog.cached(), selected, onTarget, yield* Clock.currentTimeMillis)
    return [...onlyCopies, ...synced, ...planCohort(controlLog.cached(), selected), ...keyMasks, ...checks]
  })

/** No step before `correctInternalTopics` changes a cluster, except to store a source gap, or to forget an unused source. */
const prepareTopics = Effect.gen(function*() {
  const { config, flow, log, state } = yield* Flow
  const clusters = yield* Clusters
  const { candidate } = yield* FlowBinding
  const { controlLog, joinElection, takeOvers } = yield* Control
  const { guards, maskGate, topics } = yield* makeGuardedTopics
  const selection = yield* topics.preview
  const guardRecords = yield* guards.start(selection)

  yield* correctInternalTopics(clusters.targetAdmin, flow, log, "all")
  const { deadLetterVeto } = yield* protectOwnTopics({ config, flow, clusters, controlLog }, selection.topics, log)
  if (deadLetterVeto !== null) return yield* new FlowStopped({ what: `the dead-letter ${deadLetterVeto}` })
  // The ownership is stored first, because the offsets that this start gives the group would look like earlier progress.
  yield* controlLog.write(selection.claims?.records ?? [])
  const outputs = yield* openOutputs(topics)
  yield* joinElection
  if (candidate.name === "ledger") yield* takeOvers.takeOverFromPredecessors
  const deliveryLimit = yield* prepareShareGroup(clusters.source, flow, selection.topics, candidate.name === "ledger")
  yield* topics.firstRefresh
  yield* controlLog.write(guardRecords)
  yield* beginWithoutLedger(yield* ledgerOptions(topics))
  const recordsAtStart = yield* startReplays({
    flow,
    clusters,
    controlLog,
    file: config.path,
    candidate,
    topics: selectPermitted(readCommands(controlLog.cached()), "replays", topics.list),
    state,
    log
  })
  yield* forgetOutdatedProgress(topics, recordsAtStart)

  const blocked = yield* makeBlockedPartitions(topics)
  blocked.watchGaps((yield* makeGapBlocks).describe)
  blocked.watchTopics(maskGate.whyHeld)
  const refillGate = new RefillGate({ flow, controlLog, topics, recordsAtStart })
  const whyOtherKeys = makeKeyGate({ flow, controlLog }, (source) => topics.find(source))
  const ensureOutput = blocked.watching((topic, source, partition) =>
    Effect.map(
      outputs.ensure(topic, source, partition),
      (problem) => problem ?? refillGate.whyClosed(topic) ?? whyOtherKeys(source)
    )
  )
  return { topics, guards, outputs, ensureOutput, maskGate, refillGate, blocked, deliveryLimit, recordsAtStart }
})

/** Connects the topic refresh to the guards, once the source has proved to be the flow's own. Neither runs yet. */
const makeGuardedTopics = Effect.gen(function*() {
  const run = yield* Flow
  const { config, flow, log, state } = run
  const clusters = yield* Clusters
  const { chain, naming } = yield* Routing
  const { candidate } = yield* FlowBinding
  const { controlLog, leadership } = yield* Control
  const monitor = yield* Monitor
  state.routeName = (name) => routeName(flow, name)
  const connected = { config, flow, clusters, chain, naming, controlLog }
  yield* requireOwnSource
  yield* controlLog.write(planSourceChange(controlLog.cached(), clusters.sourceId))
  const findSourceGap = watchSourceGaps(monitor)
  const guards = new FlowGuards({ ...connected, binding: candidate.name, findSourceGap }, { state })
  const maskGate = yield* openMaskGate(connected)
  if (flow.transforms.some(hasPaths)) yield* Effect.forkScoped(watchMasks(run, maskGate.listRefusals))
  const topics = new FlowTopics({
    ...connected,
    state,
    log,
    isLeader: leadership.leads,
    beforeCreating: Effect.fnUntraced(function*(created, routes) {
      yield* blockNewTopics(connected, created)
      return yield* protectNewTopics(connected, routes, log)
    }),
    protect: (selected, onTarget) => protectFoundTopics(connected, selected, onTarget, log),
    planRecords: makeTopicPreparation(connected, candidate.name === "ledger"),
    findUnsafe: (selected) =>
      Effect.map(
        findUnsafeTopics(connected, candidate.name, selected),
        (findings) =>
          [...findings, ...maskGate.findUnsafe(selected)].map((finding) => ({
            topic: finding.subject.name,
            reason: describeFinding(finding)
          }))
      ),
    onSelected: (selection) => guards.refresh(selection),
    onForget: (topic) => {
      maskGate.forget(topic.source)
      forgetTopic(run, monitor, topic)
    }
  })
  return { guards, maskGate, topics }
})

/** Creates the dead-letter topic. The other topics that lanes choose per record are created when they are first written. */
const openOutputs = Effect.fnUntraced(function*(topics: FlowTopics) {
  const { flow, log } = yield* Flow
  const clusters = yield* Clusters
  const { controlLog, follower } = yield* Control
  const { targetAdmin } = clusters
  const outputs = new OutputTopics({ flow, topics, targetAdmin, beforeCreation: follower.afterFreeze, log })
  const problem = yield* outputs.ensureDeadLetterTopicAtStart
  if (problem !== null) {
    return yield* new FlowStopped({
      what: `could not create the dead-letter topic ${flow.deadLetter?.topic}: ${problem.message}`
    })
  }
  yield* storeDeadLetterStart(clusters.target, flow, controlLog)
  return outputs
})

const forgetTopic = (
  { metrics, state }: FlowHandle,
  monitor: GapMonitor,
  topic: RoutedTopic & { readonly source: string }
): void => {
  state.forgetTopic(topic.source)
  metrics.forgetTopic(nameBeforeRouting(topic))
  monitor.checkedPositions.delete(topic.source)
}

/** The flow's state outlasts a restart of the flow. */
const forgetOutdatedProgress = Effect.fnUntraced(function*(topics: FlowTopics, recordsAtStart: ControlRecords) {
  const run = yield* Flow
  const { state } = run
  const monitor = yield* Monitor
  // The positions that this process remembers may be from before a replay.
  for (const topic of new Set(listTopicReplays(recordsAtStart, topics.list).map(({ topic }) => topic.source))) {
    state.forgetTopic(topic)
    monitor.checkedPositions.delete(topic)
  }
  // Drops the status and metrics of topics that disappeared since the previous run.
  const current = new Set(topics.names)
  const previous = new Map(state.partitions.values().map(({ targetTopic, topic }) => [topic, targetTopic]))
  for (const [source, target] of previous) if (!current.has(source)) forgetTopic(run, monitor, { source, target })
})

const makeBlockedPartitions = Effect.fnUntraced(function*(topics: FlowTopics) {
  const { config, flow, state } = yield* Flow
  const { follower } = yield* Control
  return new BlockedPartitions(
    state,
    (topic) => topics.whyNotMirrored(topic),
    (topic) => {
      if (follower.commands.may("records", topic)) return null
      // Without --topic, resume would also take the promoted topics from their clients.
      const resume = formatCommand("resume", config.path, { flow: flow.name, topic })
      return follower.commands.stateOf(topic) === "paused" ? `it is paused; run ${resume}` : "it is promoted"
    }
  )
})

const startSchemas = Effect.gen(function*() {
  const { config, flow, metrics, state } = yield* Flow
  if (flow.schemas === null) return null
  const { blocked, topics } = yield* Topics
  const { controlLog, follower, leadership } = yield* Control
  yield* follower.refresh
  const { startFlowSchemas } = yield* Effect.promise(() => import("../sync/schemas/flowSchemas.ts"))
  const schemas = yield* startFlowSchemas(config, flow, {
    controlLog,
    leadership,
    state,
    clusters: yield* Clusters,
    topics: () => topics.list,
    changed: topics.changed,
    isPaused: (topic) => follower.isUnreadable || !follower.commands.may("schemas", topic),
    onCopied: () => metrics.schemasCopied(1),
    onPass: metrics.controlChanges
  })
  blocked.watchTopics(schemas.whyFailing)
  return schemas
})

const openOffsetMap = Effect.gen(function*() {
  const { config, flow, log, metrics, state } = yield* Flow
  const { controlLog, follower } = yield* Control
  const { recordsAtStart, topics } = yield* Topics
  const { candidate } = yield* FlowBinding
  return yield* openFlowOffsets({
    follower,
    recordsAtStart,
    config,
    flow,
    log,
    controlLog,
    clusters: yield* Clusters,
    binding: candidate.name,
    guarantee: candidate.guarantee,
    topics: () => topics.list,
    ownGroups: () => ownGroups(config, flow, controlLog.cached()),
    onGroups: (rows) => {
      const groups = summarizeGroups(rows)
      metrics.groups(groups)
      state.taskAges.recordGroups(groups)
    }
  })
})

const openLedger = Effect.gen(function*() {
  // The ledger may show a generation whose group has not been moved yet, and must not adopt that group's progress (R13).
  // The replay's request precedes the generation, so the control topic is read second.
  const { ledger } = (yield* FlowBinding).candidate
  if (ledger !== undefined) yield* (yield* ledger).reader.toEnd
  yield* (yield* Control).follower.refresh
  yield* assertNoNewReplay
  return yield* openLedgerLifecycle({
    ...yield* ledgerOptions((yield* Topics).topics),
    offsetsTopic: (yield* OffsetMapping).offsetsTopic,
    isLeader: (yield* Control).leadership.leads
  })
})

/** Builds the service after those before it, and keeps them available. */
const next =
  <I, S, E, R>(service: Context.Key<I, S>, make: Effect.Effect<S, E, R>) =>
  <Before, BeforeError, Needed>(before: Layer.Layer<Before, BeforeError, Needed>) =>
    Layer.provideMerge(Layer.effect(service, make), before)

/** Everything that a flow needs to count as started. */
export const startLayer = (config: ResolvedConfig, handle: FlowHandle) =>
  Layer.effect(Flow, makeFlow(config, handle)).pipe(
    next(Clusters, connect),
    next(Routing, buildRouting),
    next(FlowBinding, chooseBinding),
    next(Control, openControl),
    next(Monitor, makeMonitor),
    next(Topics, prepareTopics),
    next(Schemas, startSchemas)
  )

/** What the lanes need in addition. Built only once the flow has a topic. */
export const laneLayer = Layer.effect(OffsetMapping, openOffsetMap).pipe(
  next(Ledger, openLedger),
  next(GapCheck, makeGapCheck),
  next(Truncations, openTruncationWatch)
)
