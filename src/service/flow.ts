/**
 * One run of a flow: it builds the services (layers.ts), and then runs the lanes (laneSupervisor.ts) beside the background tasks.
 * It ends when it is asked to stop, or fails; flowSupervisor.ts restarts it.
 */
import { Clock, Deferred, Effect } from "effect"
import { isRefilling } from "../checks/guards/refill.ts"
import { startOf } from "../config/flowStart.ts"
import type { ResolvedConfig } from "../config/types.ts"
import { TopicDeleted } from "../kafka/wire/errors.ts"
import { doneEnd } from "../txn/ledger/positions.ts"
import type { SharedLedger } from "../txn/ledger/sharedLedger.ts"
import type { CatchUp } from "./catchUp/catchUp.ts"
import { listProcesses, locateSelf } from "../flow/control/otherProcesses.ts"
import { refreshDone } from "../progress/gaps/doneOffsets.ts"
import { toDoneLookup } from "../progress/gaps/doneLookup.ts"
import { stopIfFatal } from "../progress/start/ledgerWatch.ts"
import { observeLag, type ProgressTracker } from "../progress/lag/lag.ts"
import { watchAndStoreLag } from "../progress/lag/lastKnownEnds.ts"
import { shareRefresh } from "../topics/sharedRefresh.ts"
import { listCurrentCuts } from "../flow/state/cuts.ts"
import { TOPIC_REFRESH } from "../topics/flowTopics.ts"
import { listFailedTopics } from "./catchUp/leftOutRecords.ts"
import { makeDeletedKeysStep } from "./deletedKeys.ts"
import type { FlowHandle } from "./flowHandle.ts"
import { followStoredGaps, makeGapBlocks } from "./gapCheck.ts"
import { watchGuarantee } from "./guarantee.ts"
import { superviseLanes } from "./laneSupervisor.ts"
import { makeReplayRestart, updateSubscriptions, watchTopicStates } from "./subscriptions.ts"
import { laneLayer, startLayer } from "./layers.ts"
import { runLeaderTasks } from "./leaderTasks.ts"
import { exchangeReports } from "./processReports.ts"
import { watchForReplacedClusters } from "./replacedClusters.ts"
import {
  Clusters,
  Control,
  Flow,
  FlowBinding,
  Ledger,
  Monitor,
  OffsetMapping,
  Topics,
  Truncations
} from "./services.ts"
import { awaitEqualEnds } from "../integrity/equal/equalFlow.ts"
import { offsetModeOf } from "../config/offsetMode.ts"
import type { FlowError } from "./errors.ts"
import { describeForLog } from "../flow/findings/finding.ts"
import { FLOW_ENDS } from "../flow/status/brokerProblems.ts"
import { runCheck } from "../flow/status/periodicCheck.ts"
import { makeHiddenTopicCheck, showHiddenTopics } from "./hiddenTopics.ts"
import { watchIdleness } from "./idleFlow.ts"
import { rest } from "../util/pace.ts"
import { firstOffsetToMirror } from "../flow/state/starts.ts"

/** The refresh interval while a target topic could not be created: a quota or a missing ACL may pass. */
const RETRY_MISSING_MS = 10_000
const POSITION_TIMEOUT_MS = 5_000
const LAST_CHECK_TIMEOUT_MS = 1_000
/** Each attempt selects the topics again, so only another deletion makes it fail. */
const MAX_DELETION_RETRIES = 5

/** The layers are local: otherwise Effect would share one instance of a layer between flows and between restarts. */
export const runFlow = (
  config: ResolvedConfig,
  handle: FlowHandle
): Effect.Effect<void, FlowError> =>
  retryAfterDeletion(
    Effect.provide(Effect.scoped(runStartedFlow), startLayer(config, handle), { local: true }),
    // The service restarts a flow that has been running, and resets its status.
    () => handle.state.state !== "running"
  ).pipe(Effect.mapError(stopIfFatal))

const startReports = Effect.gen(function*() {
  const run = yield* Flow
  const { controlLog, follower: { processId }, leadership, stepAside: { listOthers, mayHaveUnlisted } } = yield* Control
  const address = { instance: (yield* FlowBinding).instance, ...locateSelf(run.state) }
  yield* exchangeReports({ ...run, address, controlLog, leadership, listOthers, mayHaveUnlisted, processId })
})

const runStartedFlow = Effect.gen(function*() {
  const { catchUp, started, state, stopping } = yield* Flow
  yield* startReports
  const lastStep = yield* makeLastStep
  if (catchUp !== null) yield* catchUp.setGoal(yield* trackProgress(null), { ...yield* Topics, lastStep, stopping })
  state.setState("running", null, yield* Clock.currentTimeMillis)
  yield* Deferred.succeed(started, undefined)
  if ((yield* Topics).topics.list.length === 0) yield* Effect.raceFirst(awaitFirstTopic, showHiddenTopics)
  if (!stopping()) yield* Effect.provide(Effect.scoped(mirror), laneLayer, { local: true })
})

/** Runs the lanes and the background tasks. Afterwards it fails with the restart that has ended them, if any. */
const mirror = Effect.gen(function*() {
  const { catchUp, rebind, stopping } = yield* Flow
  const ledger = yield* Ledger
  const truncations = yield* Truncations
  const tracker = yield* trackProgress(ledger.ledger)
  const progress: ProgressTracker = {
    ...tracker,
    readDone: ledger.ledger === null ? refreshDone(tracker, (yield* OffsetMapping).mapReader) : undefined,
    readArchived: ledger.repairs?.readArchived,
    onEnds: (ends) =>
      Effect.andThen(Effect.sync(() => truncations?.observe(ends)), tracker.onEnds?.(ends) ?? Effect.void)
  }
  const background = Effect.all([
    refreshTopics(progress),
    followStoredGaps,
    runLeaderTasks,
    watchForReplacedClusters,
    watchIdleness,
    watchAndStoreLag(progress, yield* Control, (yield* Flow).metrics),
    catchUp === null ? Effect.void : awaitCaughtUp(catchUp, progress),
    ledger.background
  ], { concurrency: "unbounded", discard: true })
  const lanes = Effect.raceFirst(superviseLanes, watchTopicStates)
  yield* Effect.raceFirst(lanes, Effect.raceFirst(background, awaitForcedEnd))
  // Without the ledger, the next start cannot find a gap that the group has skipped since the last lag check.
  if (progress.mode === "share" && ledger.ledger === null) {
    yield* Effect.ignore(Effect.timeout(observeLag(progress), LAST_CHECK_TIMEOUT_MS))
  }
  if (truncations !== null) yield* Effect.ignore(Effect.timeout(truncations.storeEnds, LAST_CHECK_TIMEOUT_MS))
  if (Deferred.isDoneUnsafe(rebind) && !stopping()) return yield* Effect.fail(yield* Deferred.await(rebind))
})

/** Repeats a step at once if one of its topics was deleted meanwhile. That is no failure of the flow. */
const retryAfterDeletion = <A, E, R>(step: Effect.Effect<A, E, R>, mayRetry = () => true): Effect.Effect<A, E, R> =>
  Effect.retry(step, {
    times: MAX_DELETION_RETRIES,
    while: (error: E) =>
      error instanceof TopicDeleted && mayRetry()
        ? Effect.as(
          Effect.logInfo(`topic ${error.subject} was deleted (${error.detail}); selecting the topics again`),
          true
        )
        : Effect.succeed(false)
  })

/**
 * Refreshes the topics at each interval, when a lane finds a recreated copy, and when `reverse` changes a topic's direction, which
 * changes `turns`. A failed refresh is reported, and retried at the next interval.
 */
const refreshTopics = Effect.fnUntraced(function*(progress: ProgressTracker) {
  const { config, flow, state } = yield* Flow
  const intervalMs = flow.refreshTopicsIntervalMs
  const { guards, refillGate: { needsRefresh }, topics } = yield* Topics
  const { controlLog, follower, leadership } = yield* Control
  // Problems, and the topics of a reversed flow, depend on more than the lists of topics.
  const isPlain = (): boolean =>
    follower.commands.turns === "" && topics.blocked.length + guards.listProblems(() => true).length === 0
  const connected = { clusters: yield* Clusters, config, controlLog, flow }
  const refresh = shareRefresh(connected, topics.refresh, { isPlain, leads: leadership.leads })
  // The first refresh may precede a change of direction.
  let directions = ""
  // A lane has found a recreated copy, and waits for a refresh.
  let isOverdue = false
  let hasChanged = false
  const check = Effect.gen(function*() {
    directions = follower.commands.turns
    isOverdue = needsRefresh.closeUnsafe() || isOverdue
    hasChanged = yield* retryAfterDeletion(isOverdue ? topics.refresh : refresh)
    isOverdue = false
  })
  // A lane that cannot subscribe fails the flow, so that step is not part of the check.
  const wait = Effect.gen(function*() {
    if (hasChanged) {
      hasChanged = false
      // A share group skips deleted offsets silently, so a new topic's position is noted before its first fetch.
      if (progress.mode === "share") yield* Effect.ignore(Effect.timeout(observeLag(progress), POSITION_TIMEOUT_MS))
      yield* updateSubscriptions
    }
    const isWaiting = topics.blocked.length > 0 || isOverdue || guards.listProblems(() => true).some(isRefilling)
    const due = isWaiting ? Effect.sleep(Math.min(intervalMs, RETRY_MISSING_MS)) : rest(intervalMs)
    yield* Effect.raceAllFirst([due, needsRefresh.await, follower.until(({ turns }) => turns !== directions)])
  })
  return yield* runCheck(state, {
    owner: TOPIC_REFRESH,
    failureCode: "flow-blocked",
    purpose: "refresh the topics",
    uses: FLOW_ENDS,
    check,
    wait,
    waitsFirst: true
  })
})

/** A member cannot join a group without a topic. */
const awaitFirstTopic = Effect.gen(function*() {
  const { catchUp, flow, stopping } = yield* Flow
  const { blocked, topics } = yield* Topics
  if (topics.list.length + topics.blocked.length === 0 && (yield* Control).follower.commands.turns === "") {
    yield* Effect.logInfo(`no topic that the mirror may describe on "${flow.source}" matches yet; waiting for one`)
  }
  while (topics.list.length === 0 && !stopping()) {
    yield* Effect.sleep(Math.min(1_000, flow.refreshTopicsIntervalMs))
    yield* topics.refresh
    if (catchUp !== null) yield* catchUp.endIfUnreachable(blocked)
  }
})

const trackProgress = Effect.fnUntraced(function*(ledger: SharedLedger | null) {
  const { flow, metrics } = yield* Flow
  const { topics } = yield* Topics
  const { controlLog, follower } = yield* Control
  return {
    ...yield* Monitor,
    topics: () => topics.list,
    onLag: (topic, partition, lag) => metrics.lag(topics.targetOf(topic), partition, lag),
    firstOffset: (at) =>
      follower.commands.may("records", at.topic)
        ? firstOffsetToMirror(controlLog.cached(), startOf(flow, at.topic), at)
        : null,
    listCuts: () => listCurrentCuts(controlLog.cached()),
    fetchesGaps: (topic) =>
      flow.groupProtocol.value === "consumer" && !offsetModeOf(flow).resumesFromTarget &&
      follower.commands.may("records", topic),
    commitIntervalMs: flow.offsetCommitIntervalMs,
    doneEnd: (at) => ledger === null ? 0 : doneEnd(ledger, at),
    doneIn: toDoneLookup(ledger).doneIn
  } satisfies ProgressTracker
})

/** The last step of `--until-caught-up`, which returns what the run has missed outside its partitions. */
const makeLastStep = Effect.gen(function*() {
  const describeHidden = Effect.match(yield* makeHiddenTopicCheck, {
    onSuccess: (hidden) => hidden.map(describeForLog),
    onFailure: ({ message }) => [`could not list the source's topics: ${message}`]
  })
  const finishSchemas = (yield* Topics).schemas?.finish ?? Effect.succeed([])
  return Effect.zipWith(finishSchemas, describeHidden, (ofSchemas, ofTopics) => [...ofSchemas, ...ofTopics])
})

const awaitCaughtUp = Effect.fnUntraced(function*(catchUp: CatchUp, progress: ProgressTracker) {
  const { config, flow, state } = yield* Flow
  const { controlLog, leadership } = yield* Control
  const { read } = controlLog
  const clusters = yield* Clusters
  const ledger = yield* Ledger
  const checkLogs = (yield* Truncations)?.finish ?? Effect.succeed([])
  // A partition that has no record after its gap looks caught up.
  const listGaps = Effect.sync((yield* makeGapBlocks).describeAll)
  const listFailed = listFailedTopics({ clusters, config, controlLog, flow }, state, (yield* Topics).topics)
  yield* catchUp.awaitGoal(progress, {
    ...yield* Topics,
    lastStep: Effect.map(
      Effect.all([checkLogs, yield* makeLastStep, listGaps, yield* makeDeletedKeysStep, listFailed]),
      (missed) => missed.flat()
    ),
    byLedger: ledger.progress,
    repaired: offsetModeOf(flow).resumesFromTarget ?
      (abandonReason) =>
        awaitEqualEnds(clusters, { groupId: flow.groupId, read, topics: progress.topics() }, abandonReason) :
      ledger.awaitRepairs,
    finish: (yield* OffsetMapping).finalSync(leadership),
    hasOtherProcess: Effect.match(listProcesses(clusters.target, flow.name), {
      onSuccess: (processes) => (processes?.length ?? 0) > 1,
      onFailure: () => false
    }),
    acceptsGaps: flow.onSourceGap !== "fail",
    restartForReplay: yield* makeReplayRestart
  })
})

/** Completes when the flow must end, after the lanes have had shutdown.timeout.ms to finish. */
const awaitForcedEnd = Effect.gen(function*() {
  const run = yield* Flow
  const { awaitRestart } = yield* OffsetMapping
  yield* Effect.raceAllFirst([
    Deferred.await(run.rebind),
    watchGuarantee({ ...run, clusters: yield* Clusters, chosen: yield* FlowBinding }),
    Effect.flatMap(awaitRestart, (found) => Deferred.succeed(run.rebind, found))
  ])
  yield* Effect.sleep(run.flow.shutdownTimeoutMs)
})
