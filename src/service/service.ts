/**
 * Supervises all flows of a configuration.
 *
 * - One flow's failure never stops another. A failed flow restarts with backoff, unless it needs an operator (flowSupervisor.ts).
 * - The service fails, with one line per flow, if no flow could start or all have failed permanently.
 * - Under `waitsForClusters`, a start that meets an outage does not count, and the flow shows its last known state meanwhile.
 * - A flow starts its reverse flow when it sees that a topic was reversed.
 * - A reload restarts only the flows that the new configuration affects (reload.ts), and those that have failed or in
 *   which a transform's failure blocks a partition.
 * - On interruption, open transactions get shutdown.timeout.ms to finish. Records still held after that are released.
 */
import { Clock, type Context, Deferred, Effect, Exit, Fiber, Scope } from "effect"
import { withRemedyPath } from "../config/noFile.ts"
import type { ResolvedConfig, ResolvedFlow } from "../config/types.ts"
import { makeFlowMetrics } from "../metrics/flowMetrics.ts"
import { History, recordHistory } from "../metrics/history.ts"
import { serveHttp } from "../metrics/http.ts"
import { exportMetrics, nameInstance } from "../metrics/otlp.ts"
import { findOwnUrl } from "../metrics/ownUrl.ts"
import { registerProcessMetrics } from "../metrics/processMetrics.ts"
import type { StatusInput } from "../metrics/status.ts"
import { listModules } from "../mirror/transforms/moduleVersions.ts"
import { unwrapThrown } from "../mirror/transforms/userErrors.ts"
import { VERSION } from "../version.ts"
import { checkTransforms } from "./brokenTransforms.ts"
import { CatchUp } from "./catchUp/catchUp.ts"
import { describeCaughtUp } from "./catchUp/leftOutRecords.ts"
import { type FlowFailure, type OpenError, ServiceError } from "../flow/errors.ts"
import { runFlow } from "./flow.ts"
import type { FlowHandle } from "./flowHandle.ts"
import { hasNoFlowStarted, type Supervised, superviseFlow, type Supervision } from "./flowSupervisor.ts"
import { showLastKnownState } from "./lastKnownState.ts"
import { releaseIdleMemory } from "./idleMemory.ts"
import {
  findStartupOnlyChanges,
  followFile,
  isFlowUnchanged,
  ReloadRejected,
  reportReload,
  requireModules
} from "./reload.ts"
import { FlowState } from "../flow/status/flowState.ts"
import { sampleFlows } from "../flow/status/statusDocument.ts"
import { checkConditions, reportStatus } from "./summary/report.ts"
import { inheritIdentities } from "../config/sameCluster.ts"
import { listDirections } from "../config/reverseFlow.ts"
import type { FlowError } from "./errors.ts"
import { shareControlTopics } from "../flow/control/otherControlTopics.ts"
import { shareListings } from "../topics/recentListings.ts"
import { makeStartSlots, OtherStarts } from "./startSlots.ts"

export interface ServiceOptions {
  /** Exit once every record that the source had at the start is mirrored and acknowledged. */
  readonly untilCaughtUp: boolean
  /** Keeps retrying, instead of failing, while a cluster cannot be reached at the start. */
  readonly waitsForClusters?: boolean
  /** A sentence that follows the reason, if an outage at the start fails the service. */
  readonly outageAdvice?: string
  /** Runs before each start of a flow. A failure is retried like a failure of the flow. */
  readonly before?: (flow: string) => Effect.Effect<void, OpenError>
  /** Runs only the given flows, also if topics were reversed. */
  readonly withoutReverseFlows?: boolean
  /** Waits for the next configuration, which then replaces the running one. Ignored under `untilCaughtUp`. */
  readonly nextConfig?: Effect.Effect<ResolvedConfig, ReloadRejected>
}

/** Runs a flow until it is stopped or fails. Tests pass their own. */
export type RunFlow = (
  config: ResolvedConfig,
  handle: FlowHandle
) => Effect.Effect<void, FlowError, Scope.Scope>

/** A started service. It shuts down cleanly when its scope closes. */
export interface RunningService {
  /** The current /status document. Never blocks. */
  readonly status: Effect.Effect<StatusInput>
  /** Completes when the first flow runs, or waits for a cluster; fails with ServiceError when none could be started. */
  readonly started: Effect.Effect<void, ServiceError>
  /** Completes when every flow has stopped, or has caught up under `untilCaughtUp`. Fails if a flow failed permanently. */
  readonly ended: Effect.Effect<void, ServiceError>
}

interface StartedFlow extends Supervised {
  readonly fiber: Fiber.Fiber<void>
}

/** The current configuration and its enabled flows, in file order. */
interface Running {
  config: ResolvedConfig
  flows: ReadonlyArray<StartedFlow>
  /** The status page, once it is served. */
  url: string | null
}

/** Starts a flow while the service runs. A failed first start is then retried like any other failure. */
type StartFlow = (flow: ResolvedFlow) => Effect.Effect<StartedFlow>

const CONDITIONS_INTERVAL_MS = 5_000
/** Limits the wait for `OtherStarts`, because the retries of hundreds of offline sites can keep the queue long. */
const MAX_DEFERRAL_MS = 60_000

/** Runs every enabled flow until it is interrupted, or has caught up under `untilCaughtUp`. Fails if no flow can run. */
export const runService = (
  config: ResolvedConfig,
  options: ServiceOptions = { untilCaughtUp: false },
  run: RunFlow = runFlow
): Effect.Effect<void, ServiceError> =>
  Effect.scoped(Effect.flatMap(startService(config, options, run), (service) => service.ended))

/** Starts every enabled flow. Fails if none is enabled, or if the HTTP server or the metrics exporter cannot start. */
export const startService = Effect.fnUntraced(
  function*(
    given: ResolvedConfig,
    options: ServiceOptions = { untilCaughtUp: false },
    run: RunFlow = runFlow
  ): Effect.fn.Return<RunningService, ServiceError, Scope.Scope> {
    const config = withRemedyPath(given)
    const startedAtMs = yield* Clock.currentTimeMillis
    const enabled = config.flows.filter((flow) => flow.enabled)
    if (enabled.length === 0) return yield* new ServiceError({ lines: [`${config.path}: no flow is enabled`] })
    const running: Running = { config, flows: [], url: null }
    // The status is served before the first flows are launched. Only `running` keeps them after that, so that a reload frees them.
    let prepared: ReadonlyArray<Supervised> = []
    const all = (): ReadonlyArray<Supervised> => running.flows.length === 0 ? prepared : running.flows
    const handles = () => all().map(({ handle }) => handle)
    const { launch, noFlowStarted, prepare, start } = yield* makeLauncher(running, all, options, run)
    yield* registerProcessMetrics(VERSION)
    const collector = yield* toServiceError(exportMetrics(VERSION, nameInstance(config)))
    if (collector !== null) yield* Effect.logInfo(`exporting metrics to ${collector}`)
    prepared = yield* Effect.forEach(enabled, prepare)
    const status = yield* serveStatus(running, handles, startedAtMs)
    // The scope keeps this effect and its result, so neither may refer to the first flows.
    yield* Effect.acquireRelease(
      Effect.map(Effect.suspend(() => Effect.forEach(prepared, launch)), (flows) => {
        running.flows = flows
      }),
      () => stop(running.flows, running.config.shutdownTimeoutMs)
    )
    yield* Effect.forkScoped(
      releaseIdleMemory({ mirrored: () => handles().reduce((sum, { state }) => sum + state.mirrored, 0) })
    )
    // An effect would keep its arguments, but a fiber that has ended keeps only its result.
    const started = Fiber.join(yield* Effect.forkDetach(awaitFirstStarts(prepared)))
    prepared = []
    if (options.untilCaughtUp) return { status, started, ended: Effect.andThen(started, awaitAllCaughtUp(running)) }
    const reloads = yield* Effect.forkScoped(followReloads(running, options, start))
    const lastEnded = Effect.flatMap(Fiber.await(reloads), () => awaitAll(running.flows))
    const end = Effect.flatMap(
      Effect.raceFirst(lastEnded, Deferred.await(noFlowStarted)),
      () => failUnlessStopped(running.flows)
    )
    return { status, started, ended: Effect.andThen(started, end) }
  },
  shareControlTopics,
  shareListings
)

/** A flow starts in two steps: `prepare` creates its state and its metrics, and `launch` forks its supervisor. `start` does both. */
const makeLauncher = Effect.fnUntraced(function*(
  running: Running,
  all: () => ReadonlyArray<Supervised>,
  options: ServiceOptions,
  run: RunFlow
) {
  const { before = () => Effect.void } = options
  const slots = yield* makeStartSlots
  const runInSlot = Effect.fnUntraced(function*(handle: FlowHandle) {
    const { state } = handle
    state.url = running.url
    state.startSlotAtMs = null
    const [queuedFor] = yield* Effect.timed(slots.take(state.beganRunning.next))
    state.startSlotAtMs = yield* Clock.currentTimeMillis
    yield* before(handle.flow.name)
    // Each flow also sleeps for as long as it was queued, so that they do not all begin their deferred work at once.
    const otherStarts = Effect.andThen(slots.awaitQueued, Effect.sleep(queuedFor)).pipe(
      Effect.timeoutOption(MAX_DEFERRAL_MS),
      Effect.asVoid
    )
    return yield* Effect.provideService(run(followFile(() => running.config), handle), OtherStarts, otherStarts)
  })
  const supervision: Supervision = {
    ...options,
    all,
    run: runInSlot,
    showLastKnown: (handle, failure) => showLastKnownState(running.config, handle, failure)
  }
  // A flow that has waited for a cluster may be the last to fail its first start, while the others are still retrying.
  const noFlowStarted = yield* Deferred.make<void>()
  const noteEnd = Effect.suspend(() =>
    hasNoFlowStarted(all()) ? Deferred.succeed(noFlowStarted, undefined) : Effect.void
  )
  const launch = (one: Supervised): Effect.Effect<StartedFlow> =>
    Effect.map(
      Effect.forkDetach(Effect.tap(superviseFlow(one, supervision), () => noteEnd)),
      (fiber) => Object.assign(one, { fiber })
    )
  // Flows get their scopes from this one, so that it closes after they have stopped.
  const flowScope = yield* Scope.fork(yield* Effect.scope)
  const services = yield* Effect.context<never>()
  const prepare = (flow: ResolvedFlow): Effect.Effect<Supervised> =>
    Scope.provide(
      makeSupervised(running.config, flow, options, Effect.suspend(() => startReverseFlow(flow))),
      flowScope
    )
  const start: StartFlow = (flow) => Effect.flatMap(prepare(flow), (one) => launch({ ...one, startup: "passed" }))
  const startReverseFlow = (flow: ResolvedFlow): Effect.Effect<void> => {
    const [, reverse] = options.withoutReverseFlows === true ? [] : listDirections(flow)
    const isStopping = all().some(({ handle }) => handle.flow === flow && handle.stopping())
    const isRunning = all().some(({ handle }) => handle.flow.name === reverse?.name)
    if (reverse === undefined || isStopping || isRunning) return Effect.void
    // With the service's context: the calling flow's services end with its run.
    return Effect.map(start(reverse), (started) => void (running.flows = [...running.flows, started])).pipe(
      Effect.updateContext((_: Context.Context<never>) => services),
      Effect.uninterruptible
    )
  }
  return { launch, noFlowStarted, prepare, start }
})

const toServiceError = Effect.mapError(({ message }: Error) => new ServiceError({ lines: [message] }))

/** Keeps the flows' conditions current, and starts the HTTP server if one is configured. Returns how to get the status. */
const serveStatus = Effect.fnUntraced(
  function*(running: Running, handles: () => ReadonlyArray<FlowHandle>, startedAtMs: number) {
    const { http } = running.config
    const report = (wallMs: number) =>
      reportStatus(handles(), { config: running.config, version: VERSION, startedAtMs, wallMs })
    const status = Effect.map(Clock.currentTimeMillis, report)
    const check = Effect.map(Clock.currentTimeMillis, (wallMs) => {
      const all = handles()
      checkTransforms(all, running.config.path)
      for (const handle of all) checkConditions(handle, all, running.config, wallMs)
    })
    yield* Effect.forkScoped(Effect.forever(Effect.delay(check, CONDITIONS_INTERVAL_MS)))
    if (http !== null) {
      const history = new History()
      yield* Effect.forkScoped(recordHistory(history, (wallMs) => sampleFlows(handles(), wallMs)))
      const served = yield* toServiceError(serveHttp({ ...http, status, history: () => history.document() }))
      running.url = findOwnUrl(served)
      yield* Effect.logInfo(`status at ${served.url}/`)
    }
    return status
  }
)

const makeSupervised = Effect.fnUntraced(function*(
  config: ResolvedConfig,
  flow: ResolvedFlow,
  options: ServiceOptions,
  startReverseFlow: Effect.Effect<void>
): Effect.fn.Return<Supervised, never, Scope.Scope> {
  const mode = flow.groupProtocol.value
  const state = new FlowState({
    name: flow.name,
    source: flow.source,
    target: flow.target,
    mode,
    lanes: flow.tasksMax,
    wanted: flow.deliveryGuarantee,
    wallMs: yield* Clock.currentTimeMillis
  })
  const scope = yield* Scope.fork(yield* Effect.scope)
  const metrics = yield* Scope.provide(makeFlowMetrics(flow.name, mode, state, config.metricsLevel), scope)
  metrics.aliases(flow.source, flow.target)
  let stopping = false
  const handle: FlowHandle = {
    flow,
    state,
    metrics,
    stopping: () => stopping,
    catchUp: options.untilCaughtUp ? new CatchUp() : null,
    checksFailover: !options.untilCaughtUp,
    started: yield* Deferred.make<void>(),
    ledgerMemory: { topicId: null, uncorrected: new Map() },
    startReverseFlow
  }
  const firstStart = yield* Deferred.make<string | null>()
  return { handle, firstStart, startup: "pending", lastFailure: null, scope, requestStop: () => void (stopping = true) }
})

const makeServiceError = (lines: ReadonlyArray<string>, failed: ReadonlyArray<Supervised>): ServiceError =>
  new ServiceError({ lines, failures: failed.flatMap(({ lastFailure }) => lastFailure ?? []) })

const listFailedRecords = ({ handle: { flow, state } }: Supervised): ReadonlyArray<FlowFailure> =>
  Array.from(state.failedRecords, ([{ partition, topic }, { error, offset }]) => (
    { flow: flow.name, cause: unwrapThrown(error), topic, partition, offset }
  ))

const failIfAny = (
  lines: ReadonlyArray<string>,
  failed: ReadonlyArray<Supervised> = []
): Effect.Effect<void, ServiceError> => lines.length === 0 ? Effect.void : Effect.fail(makeServiceError(lines, failed))

const describeFailure = ({ flow }: FlowHandle, reason: string | null): string =>
  `flow ${flow.name}: ${reason ?? "ended"}`

/** Fails if no flow could start. The cause is then usually the configuration or the network, so retrying would hide it. */
const awaitFirstStarts = Effect.fnUntraced(function*(all: ReadonlyArray<Supervised>) {
  const reasons = yield* Effect.forEach(all, ({ firstStart }) => Deferred.await(firstStart))
  if (reasons.includes(null)) return
  yield* failIfAny(all.map(({ handle }, n) => describeFailure(handle, reasons[n] ?? null)), all)
})

const awaitAll = (all: ReadonlyArray<StartedFlow>): Effect.Effect<void> =>
  Effect.forEach(all, ({ fiber }) => Fiber.await(fiber), { concurrency: "unbounded", discard: true })

const failUnlessStopped = (all: ReadonlyArray<StartedFlow>): Effect.Effect<void, ServiceError> => {
  const failed = all.filter(({ handle }) => handle.state.state !== "stopped")
  return failIfAny(failed.map(({ handle }) => describeFailure(handle, handle.state.reason)), failed)
}

/** Returns what the flow could not mirror. Fails if it ends first. */
const awaitCaughtUp = Effect.fnUntraced(function*(started: StartedFlow, running: Running) {
  const { fiber, handle } = started
  const { catchUp, flow, state } = handle
  if (catchUp === null) return []
  const describeEnd = () => describeFailure(handle, state.reason ?? "ended before it had caught up")
  const listFailed = () =>
    running.flows.filter((one) => one.handle.state.state === "failed" || (one === started && state.state !== "stopped"))
  const ended = Effect.flatMap(Fiber.await(fiber), () => Effect.fail(makeServiceError([describeEnd()], listFailed())))
  const missed = yield* Effect.raceFirst(Deferred.await(catchUp.result), ended)
  yield* Effect.annotateLogs(Effect.logInfo(describeCaughtUp(state, missed.length === 0)), { flow: flow.name })
  return missed.map((message) => describeFailure(handle, message))
})

/** Completes when every flow has caught up. Fails if a flow failed permanently or could not mirror everything. */
const awaitAllCaughtUp = Effect.fnUntraced(function*(running: Running) {
  const awaitEach = (all: ReadonlyArray<StartedFlow>) =>
    Effect.forEach(all, (one) => awaitCaughtUp(one, running), { concurrency: "unbounded" })
  const first = running.flows
  // A flow has started its reverse flow by the time it has caught up.
  const lines = [...yield* awaitEach(first), ...yield* awaitEach(running.flows.slice(first.length))].flat()
  if (lines.length > 0) return yield* new ServiceError({ lines, failures: running.flows.flatMap(listFailedRecords) })
})

/** Stops in two steps: open transactions may finish, then the flows are interrupted. */
const stop = Effect.fnUntraced(function*(all: ReadonlyArray<StartedFlow>, timeoutMs: number): Effect.fn.Return<void> {
  for (const { requestStop } of all) requestStop()
  const now = yield* Clock.currentTimeMillis
  if (all.some(({ handle }) => handle.state.state === "running")) {
    yield* Effect.logInfo(`stopping: waiting up to ${timeoutMs} ms for open transactions to finish`)
  }
  // A flow that is still connecting, or waits for a restart, has nothing to finish.
  const idle = all.filter(({ handle: { state } }) => state.state !== "running" && state.state !== "stopping")
  yield* Fiber.interruptAll(idle.map(({ fiber }) => fiber))
  for (const { handle: { state } } of all) {
    if (state.state !== "stopped" && state.state !== "failed") state.setState("stopping", null, now)
  }
  yield* Effect.timeoutOrElse(awaitAll(all), {
    duration: timeoutMs,
    orElse: () =>
      Effect.logWarning(
        `not finished within shutdown.timeout.ms (${timeoutMs}); uncommitted records will be read again`
      )
  })
  yield* Fiber.interruptAll(all.map(({ fiber }) => fiber))
})

/** Stops the flows that were removed or changed, have failed or wait at a failed record, and then starts those that are not running. */
const reload = Effect.fnUntraced(
  function*(running: Running, next: ResolvedConfig, start: StartFlow) {
    const { config, flows } = running
    const enabled = next.flows.filter((flow) => flow.enabled)
    if (enabled.length === 0) return yield* new ReloadRejected({ what: `${next.path}: no flow is enabled` })
    yield* requireModules(config, next)
    reportReload(flows.map(({ handle }) => handle), next.path, [])
    inheritIdentities(config, next)
    // A reverse flow stops and starts with its flow.
    const needsRestart = ({ handle: { flow, state } }: StartedFlow): boolean =>
      state.state === "failed" || state.failedRecords.size > 0 ||
      (flow.reverses === undefined && !isFlowUnchanged(config, next, flow.name, state.listSourceTopics()))
    const changed = new Set(flows.filter(needsRestart).map(({ handle: { flow } }) => (flow.reverses ?? flow).name))
    const outdated = flows.filter(({ handle: { flow } }) => changed.has((flow.reverses ?? flow).name))
    const kept = new Map(flows.filter((one) => !outdated.includes(one)).map((one) => [one.handle.flow.name, one]))
    // The service counts as started from now on, so a flow whose first start fails goes on retrying even if it is the only one left.
    for (const one of kept.values()) one.startup = "passed"
    for (const { firstStart } of flows) yield* Deferred.succeed(firstStart, null)
    yield* stop(outdated, config.shutdownTimeoutMs)
    // Uninterruptible, so that a shutdown finds every flow that was started.
    yield* Effect.uninterruptible(Effect.gen(function*() {
      for (const { handle, scope } of outdated) {
        yield* Scope.close(scope, Exit.void)
        handle.metrics.remove()
      }
      running.config = next
      running.flows = running.flows.filter((one) => !outdated.includes(one))
      const listed = yield* Effect.forEach(enabled, (flow) => {
        const known = kept.get(flow.name)
        return known === undefined ? start(flow) : Effect.succeed(known)
      })
      running.flows = [...listed, ...running.flows.filter(({ handle }) => handle.flow.reverses !== undefined)]
    }))
    const stopped = new Set(outdated.map(({ handle }) => handle.flow.name))
    const started = new Set(enabled.map(({ name }) => name).filter((name) => !kept.has(name)))
    const changes = Object.entries({
      restarted: started.intersection(stopped),
      started: started.difference(stopped),
      stopped: stopped.difference(started)
    }).flatMap(([verb, names]) => names.size === 0 ? [] : [`${verb} ${[...names].join(", ")}`])
    yield* Effect.logInfo(`reloaded ${next.path}: ${changes.length === 0 ? "no flow has changed" : changes.join("; ")}`)
    if (enabled.some((flow) => listModules(flow).length > 0)) {
      yield* Effect.logInfo("a reload loads an edited module, but only a restart loads the files that a module imports")
    }
  }
)

/** Includes the reverse flows that start meanwhile. */
const awaitLast = (running: Running): Effect.Effect<void> =>
  Effect.suspend(() => {
    const { flows } = running
    return Effect.flatMap(awaitAll(flows), () => running.flows === flows ? Effect.void : awaitLast(running))
  })

const rejectReload = Effect.fnUntraced(function*({ config, flows }: Running, { message }: ReloadRejected) {
  const reasons = message.split("\n")
  reportReload(flows.map(({ handle }) => handle), config.path, reasons)
  for (const reason of reasons) yield* Effect.logError(reason)
  yield* Effect.logError(`could not reload ${config.path}; the previous configuration keeps running`)
})

/** Applies each new configuration until every flow has ended. */
const followReloads = Effect.fnUntraced(function*(running: Running, options: ServiceOptions, start: StartFlow) {
  const initial = running.config
  const nextResult = Effect.result(options.nextConfig ?? Effect.never)
  const apply = Effect.fnUntraced(function*(next: ResolvedConfig) {
    for (const key of findStartupOnlyChanges(initial, next)) {
      yield* Effect.logWarning(
        `${next.path}: the settings under ${key} have changed; restart the process to apply them`
      )
    }
    yield* reload(running, next, start)
  })
  while (true) {
    const loaded = yield* Effect.raceFirst(Effect.as(awaitLast(running), null), nextResult)
    if (loaded === null) return
    yield* Effect.fromResult(loaded).pipe(
      Effect.flatMap(apply),
      Effect.catch((rejection) => rejectReload(running, rejection))
    )
  }
})
