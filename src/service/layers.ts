/**
 * Builds a flow's services in order: connect, choose the binding, take the steps that prepare the clusters, open the ledger.
 *
 * `startLayer` and `laneLayer`, at the end, have the order. Each entry builds one service of services.ts from those before it.
 */
import { Clock, type Context, Deferred, Effect, Layer } from "effect"
import type { OnTransformCall } from "../mirror/transforms/calls.ts"
import { withKeyGuard } from "../mirror/transforms/resultGuards.ts"
import { hasPaths } from "../config/transforms.ts"
import type { ResolvedConfig } from "../config/types.ts"
import { BlockedPartitions } from "./catchUp/blockedPartitions.ts"
import { formatCommand } from "../flow/findings/commandText.ts"
import { CommandFollower } from "../flow/commands/follower.ts"
import { makeRandomId } from "../flow/commands/sender.ts"
import { routeName } from "../mirror/transforms/routed.ts"
import { namingOf } from "../topics/naming.ts"
import { connectFlow, describeSameCluster } from "../flow/connect.ts"
import { makeControlLog } from "../flow/control/controlLog.ts"
import { makeLeadership } from "../flow/control/leader.ts"
import { makeSettingsExchange } from "../flow/control/otherProcesses.ts"
import type { GuaranteeChanged, RestartRequested } from "../flow/errors.ts"
import { makeFirstAnnouncement, StepAside } from "./stepAside.ts"
import { TakeOvers } from "./takeOver.ts"
import { describeFinding } from "../flow/findings/finding.ts"
import { findUnsafeTopics } from "../checks/guards/unsafeTopics.ts"
import { makeKeyGate, planKeyMasks } from "../checks/guards/keyMaskSwitch.ts"
import { planFirstChecks } from "../sync/configs/tombstones.ts"
import { FlowGuards } from "../checks/guards/runner.ts"
import { watchSourceGaps } from "../checks/guards/sourceGap.ts"
import { openLedgerLifecycle } from "../progress/start/lifecycle.ts"
import { reportOpenTransactions } from "../progress/lag/openTransactions.ts"
import { makeSourceMonitor } from "../progress/gaps/sourceMonitor.ts"
import { reportLimits } from "../flow/status/brokerLimits.ts"
import { reportBrokerProblems } from "../flow/status/brokerProblems.ts"
import { makeLog } from "../util/log.ts"
import { summarizeGroups } from "../sync/groups/groupOffset.ts"
import { ownGroups } from "../sync/groups/internalGroups.ts"
import { FlowTopics, type FlowTopicsOptions } from "../topics/flowTopics.ts"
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
import { makeLedgerOptions } from "./steps/ledger.ts"
import { forgetTopic } from "./steps/replays.ts"
import type { StartResults } from "./steps/step.ts"
import { FLOW_STEPS } from "./steps/steps.ts"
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
  Topics,
  Truncations
} from "./services.ts"
import { hasSelection, listClosedTopics } from "../flow/state/directions.ts"
import { blockNewTopics } from "../sync/acls/changeBlocks.ts"
import { protectFoundTopics, protectNewTopics } from "../sync/acls/protectTopics.ts"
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

/** Takes the steps of steps/steps.ts. Nothing before them changes a cluster, except to store a source gap, or to forget an unused source. */
const takeSteps = Effect.gen(function*() {
  const { log } = yield* Flow
  const { follower } = yield* Control
  const { connected, guards, maskGate, topics } = yield* makeGuardedTopics
  const { clusters: { targetAdmin }, controlLog, flow } = connected
  const usesLedger = (yield* FlowBinding).candidate.name === "ledger"
  const outputs = new OutputTopics({ flow, topics, targetAdmin, beforeCreation: follower.afterFreeze, log })
  const selection = yield* topics.preview
  const results: StartResults = {
    guardRecords: [],
    deliveryLimit: Infinity,
    recordsAtStart: controlLog.cached(),
    schemas: null
  }
  const starting = { ...connected, log, usesLedger, selection, topics, guards, outputs, results }
  for (const { start } of FLOW_STEPS) if (start !== undefined) yield* start(starting)

  const { deliveryLimit, recordsAtStart, schemas } = results
  const blocked = yield* makeBlockedPartitions(topics)
  blocked.watchGaps((yield* makeGapBlocks).describe)
  blocked.watchTopics(maskGate.whyHeld)
  if (schemas !== null) blocked.watchTopics(schemas.whyFailing)
  const refillGate = new RefillGate({ flow, controlLog, topics, recordsAtStart })
  const whyOtherKeys = makeKeyGate({ flow, controlLog }, (source) => topics.find(source))
  const ensureOutput = blocked.watching((topic, source, partition) =>
    Effect.map(
      outputs.ensure(topic, source, partition),
      (problem) => problem ?? refillGate.whyClosed(topic) ?? whyOtherKeys(source)
    )
  )
  return {
    topics,
    guards,
    outputs,
    ensureOutput,
    maskGate,
    refillGate,
    blocked,
    deliveryLimit,
    recordsAtStart,
    schemas
  }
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
  return { connected, guards, maskGate, topics }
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
    ...yield* makeLedgerOptions((yield* Topics).topics),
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
    next(Topics, takeSteps)
  )

/** What the lanes need in addition. Built only once the flow has a topic. */
export const laneLayer = Layer.effect(OffsetMapping, openOffsetMap).pipe(
  next(Ledger, openLedger),
  next(GapCheck, makeGapCheck),
  next(Truncations, openTruncationWatch)
)
