/** Keeps a flow's lanes subscribed to exactly the topics that are not paused, and ends them for a replay. */
import { Deferred, Effect } from "effect"
import { sameList } from "../../util/sameList.ts"
import { listFirst } from "../../util/text.ts"
import { findNewReplays } from "../commands/startReplays.ts"
import { ReplayRequested } from "../errors.ts"
import { runLanes } from "./lanes.ts"
import { Control, Flow, Ledger, Topics } from "./services.ts"

/** How often a flow without lanes checks whether it is stopping or has a topic again. */
const IDLE_POLL_MS = 200
const MAX_LOGGED_TOPICS = 5

const unpausedTopics = Effect.gen(function*() {
  const { follower } = yield* Control
  const { topics } = yield* Topics
  return (): ReadonlyArray<string> => topics.names.filter((topic) => !follower.commands.isPaused(topic))
})

export const updateSubscriptions = Effect.gen(function*() {
  const currentTopics = yield* unpausedTopics
  for (const member of (yield* Flow).members) yield* member.subscribe(currentTopics())
})

/** Fails if this run of the flow does not follow a replay. A replay starts with the flow, while the group is empty. */
export const assertNoNewReplay = Effect.gen(function*() {
  const { recordsAtStart, topics } = yield* Topics
  const replayed = findNewReplays(recordsAtStart, (yield* Control).controlLog.cached(), topics.list)
  if (replayed.length === 0) return
  const what = `restarting the flow to replay ${listFirst(replayed, MAX_LOGGED_TOPICS, ", ")}`
  return yield* new ReplayRequested({ what })
})

/** Reports pauses and resumptions, and subscribes the running lanes to resumed topics. */
const watchPauses = Effect.gen(function*() {
  const { log, rebind, state } = yield* Flow
  const { follower } = yield* Control
  const { topics } = yield* Topics
  let before: ReadonlyArray<string> = []
  while (true) {
    // A topic that appears while the whole flow is paused is paused without a command.
    const changed = Effect.raceFirst(follower.changed.next, topics.changed.next)
    yield* Effect.catch(assertNoNewReplay, (restart) => Deferred.succeed(rebind, restart))
    const paused = topics.names.filter(follower.commands.isPaused)
    state.pausedTopics = paused
    if (!sameList(before, paused)) {
      const resumed = [...new Set(before).difference(new Set(paused))].filter((topic) =>
        topics.find(topic) !== undefined
      )
      const added = [...new Set(paused).difference(new Set(before))]
      if (added.length > 0) log("info", `paused until onceover resume: ${listFirst(added, MAX_LOGGED_TOPICS, ", ")}`)
      if (resumed.length > 0) {
        log("info", `resumed: ${listFirst(resumed, MAX_LOGGED_TOPICS, ", ")}`)
        yield* updateSubscriptions
      }
      before = paused
    }
    yield* changed
  }
})

const restartOnPause = Effect.gen(function*() {
  const { gap, metrics, rebind, state, stopping } = yield* Flow
  const { follower } = yield* Control
  const { topics } = yield* Topics
  const { repairs } = yield* Ledger
  const currentTopics = yield* unpausedTopics
  const isEnding = (): boolean => stopping() || Deferred.isDoneUnsafe(gap) || Deferred.isDoneUnsafe(rebind)
  yield* follower.refresh
  yield* assertNoNewReplay
  while (true) {
    yield* repairs?.reset((topic) => follower.commands.isPaused(topic)) ?? Effect.void
    while (currentTopics().length === 0 && topics.list.length > 0) {
      if (isEnding()) return
      yield* Effect.sleep(IDLE_POLL_MS)
    }
    const isPaused = yield* follower.untilPause((isOutdated) =>
      runLanes(currentTopics, () => isEnding() || isOutdated())
    )
    if (!isPaused || isEnding()) return
    // The next lanes report these again if they persist.
    state.beginRun()
    metrics.partitionCount(0)
  }
})

/** Ends when the flow is stopping and every lane has finished its transactions. */
export const runUnpausedLanes = Effect.raceFirst(restartOnPause, watchPauses)
