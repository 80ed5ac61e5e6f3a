/**
 * The work that one process does for the whole flow, while it is the leader.
 *
 * It syncs configs, ACLs, deletions and group offsets, tracks the tombstones of compacted topics, and checks whether the flow could
 * fail over. With the ledger, it also takes over from dead processes, and ends their hanging transactions. Every process runs this
 * file: `whileLeading` starts a task when the process becomes the leader, and interrupts it when that ends.
 */
import { Effect, Fiber } from "effect"
import { isCollecting } from "../config/purpose.ts"
import { type ControlTask, runTasks } from "../flow/control/tasks.ts"
import { runCheck } from "../flow/status/periodicCheck.ts"
import { watchHangingTransactions } from "./hangingTransactions.ts"
import { listOtherRoutes } from "../mirror/transforms/routed.ts"
import { makeTombstoneWatch } from "../sync/configs/tombstones.ts"
import { watchClients } from "./clientWatch.ts"
import { watchReadiness } from "./readinessTask.ts"
import { Clusters, Control, Flow, Ledger, OffsetMapping, Routing, Topics, Truncations } from "./services.ts"
import { OtherStarts } from "./startSlots.ts"
import { makeProtectionCheck } from "./steps/protection.ts"
import { FLOW_STEPS } from "./steps/steps.ts"
import { CONTROL_TOPIC } from "../checks/failover/readiness/serviceFindings.ts"
import { makeEqualLogCheck } from "../integrity/equal/sourceHistory.ts"
import { toSelectIntact } from "../integrity/truncation/intactLogs.ts"
import { aboutFlow, makeFinding } from "../flow/findings/finding.ts"

const CONTROL_TOPIC_CHECK_MS = 5_000

/** Keeps a control topic that the target rejects in the status and the metrics of each process that it affects. */
const checkControlTopic = Effect.gen(function*() {
  const reason = (yield* Control).controlLog.problem()
  const message = `commands such as pause and skip cannot reach the flow: ${reason}`
  const flow = aboutFlow((yield* Flow).flow.name)
  return reason === null ? [] : [makeFinding("control-topic-unusable", flow, message, { cause: { cluster: "target" } })]
})

/**
 * Returns the wait that precedes the syncs of configs, ACLs and deletions, and the check of the copies. A standby depends on that work, so
 * only a flow with `failover.enabled: false` waits.
 */
const deferToOtherStarts = Effect.gen(function*() {
  const { catchUp, flow } = yield* Flow
  if (!isCollecting(flow) || catchUp !== null) return Effect.void
  return Fiber.join(yield* Effect.forkChild(yield* OtherStarts))
})

export const runLeaderTasks = Effect.gen(function*() {
  const run = yield* Flow
  const { flow, log, metrics, state } = run
  const clusters = yield* Clusters
  const { chain, naming } = yield* Routing
  const { controlLog, follower, leadership, takeOvers } = yield* Control
  const { topics } = yield* Topics
  const { tasks } = yield* OffsetMapping
  const { ledger, repairs } = yield* Ledger
  const otherStarts = yield* deferToOtherStarts
  const runAll = (all: ReadonlyArray<ControlTask>): Effect.Effect<never> =>
    runTasks(all, { state, changed: topics.changed, onPass: metrics.controlChanges })
  const selectIntact = toSelectIntact((yield* Truncations)?.findIntact ?? makeEqualLogCheck(clusters, controlLog.read))
  const leading = { ...run, clusters, chain, naming, controlLog, follower, selectIntact, topics }
  const syncTasks = FLOW_STEPS.flatMap(({ makeTask }) => makeTask?.(leading) ?? [])
  const clearGroupMetrics = Effect.sync(() => metrics.groups([]))
  // Of the topics that a transform chooses per record, only those that this process has written are known.
  const written = (): ReadonlyMap<string, number> =>
    new Map([
      ...listOtherRoutes(topics.list).map(({ partitions, target }) => [target, partitions] as const),
      ...topics.targets.known
    ])
  yield* Effect.all([
    syncTasks.length === 0 ? Effect.void : leadership.whileLeading(Effect.andThen(otherStarts, runAll(syncTasks))),
    tasks.length === 0 ? Effect.void : leadership.whileLeading(Effect.ensuring(runAll(tasks), clearGroupMetrics)),
    leadership.whileLeading(runCheck(state, makeTombstoneWatch({ ...run, clusters, controlLog }, () => topics.list))),
    leadership.whileLeading(runCheck(state, makeProtectionCheck(leading))),
    watchReadiness(otherStarts),
    watchClients,
    runCheck(state, { owner: CONTROL_TOPIC, check: checkControlTopic, wait: CONTROL_TOPIC_CHECK_MS }),
    repairs === null ? Effect.void : runCheck(state, repairs.makeReport(state)),
    ledger === null
      ? Effect.void
      : leadership.whileLeading(takeOvers.takeOverFromDeparted(() => ledger.reader.state().bypass !== null)),
    ledger === null
      ? Effect.void
      : leadership.whileLeading(watchHangingTransactions({ ...clusters, flow: flow.name, ledger, written, log, state }))
  ], { concurrency: "unbounded", discard: true })
})
