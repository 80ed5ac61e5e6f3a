/** Polls the applications' share groups for the lanes. Each process polls by itself, so that it knows before its first write. */
import { Deferred, Effect } from "effect"
import type { ProblemOwner } from "../flow/status/problems.ts"
import { runCheck } from "../flow/status/periodicCheck.ts"
import { type ClusterRole, ShareReaders } from "../sync/groups/shareReaders.ts"
import { Clusters, Control, Flow, Topics } from "./services.ts"
import { rest } from "../util/pace.ts"
import { aboutFlow, type Finding, makeFinding } from "../flow/findings/finding.ts"

const REFRESH_MS = 30_000
/** The interval of the report, and of the poll while a cluster's groups are unknown. */
const CHECK_MS = 5_000
/** A broker that does not respond delays the start of the lanes by this much at most. They then limit every record. */
const FIRST_RESULT_TIMEOUT_MS = 2_000

const OWNER: ProblemOwner = { name: "share groups", isTask: true }

const reportUnread = (flow: string, alias: string, reason: string): Finding => {
  const message =
    `could not read all share groups of "${alias}" (${reason}). Until it can, the flow mirrors more slowly, ` +
    "in batches and transactions that are small enough for a share group"
  return makeFinding("task-note", aboutFlow(flow), message, { id: alias, graceMs: 2 * CHECK_MS })
}

/** Polls until the scope closes. */
export const watchShareReaders = Effect.gen(function*() {
  const { config, flow, state } = yield* Flow
  const { controlLog, follower } = yield* Control
  const { topics } = yield* Topics
  const readers = new ShareReaders({
    config,
    flow,
    clusters: yield* Clusters,
    records: () => controlLog.cached(),
    commands: () => follower.commands,
    topics: () => topics.list
  })
  const watch = Effect.fnUntraced(function*(role: ClusterRole) {
    const tried = yield* Deferred.make<void>()
    yield* readers.refresh(role).pipe(
      Effect.andThen(Deferred.succeed(tried, undefined)),
      Effect.andThen(() => readers.unread.has(role) ? Effect.sleep(CHECK_MS) : rest(REFRESH_MS)),
      Effect.forever,
      Effect.forkScoped
    )
    return tried
  })
  const check = Effect.sync(() => {
    const backlogs = state.partitions.values().flatMap(({ lag, partition, position, topic }) =>
      lag === null || position === null ? [] : [{ topic, partition, position, end: position + lag }]
    )
    const unread = [...readers.unread].map(([role, reason]) => reportUnread(flow.name, flow[role], reason))
    // With an id, a group is logged once, although its message changes as each topic catches up.
    const slowing = readers.findSlowingGroups(backlogs).map((finding) => ({ ...finding, id: finding.subject.name }))
    return [...unread, ...slowing]
  })
  const firstTries = yield* Effect.forEach(readers.roles, watch)
  yield* Effect.forkScoped(runCheck(state, { owner: OWNER, check, wait: CHECK_MS }))
  const awaitFirstResult = Effect.forEach(firstTries, Deferred.await).pipe(
    Effect.timeoutOption(FIRST_RESULT_TIMEOUT_MS),
    Effect.asVoid
  )
  return { readers, awaitFirstResult }
})
