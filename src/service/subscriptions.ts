/**
 * Determines which topics the lanes read, and adds new and resumed topics to the subscriptions of running lanes. A pause instead
 * ends the lanes (laneSupervisor.ts), and a replay restarts the flow.
 */
import { Clock, Deferred, Effect, FiberSet } from "effect"
import { type FlowCommands, readCommands, selectPermitted } from "../flow/state/flowCommands.ts"
import { listPausedReplays } from "../flow/state/replays.ts"
import { toTopicState } from "../flow/state/topicStates.ts"
import { RestartRequested } from "../flow/errors.ts"
import { TOPIC_STATES, type TopicState } from "../metrics/status.ts"
import { listSourcePartitions, type MirroredTopic } from "../topics/selectTopics.ts"
import { makeStoppedHeartbeatFilter } from "../topics/stoppedHeartbeats.ts"
import { subtract } from "../util/offsetRanges.ts"
import { listFirst } from "../util/text.ts"
import type { LaneSourceError } from "./laneSource.ts"
import { Control, Flow, GapCheck, Topics } from "./services.ts"
import { findNewReplays } from "./startReplays.ts"

const MAX_LOGGED_TOPICS = 5

/** Returns the source topics that the lanes may read now. */
export type ListTopics = () => ReadonlyArray<string>

/** The lanes may read a topic that is mirroring, was checked for a source gap, and does not wait for a replay. */
export const makeTopicLister = Effect.gen(function*() {
  const { controlLog, follower } = yield* Control
  const { recordsAtStart, topics } = yield* Topics
  const { isChecked } = yield* GapCheck
  const deferred = listPausedReplays(recordsAtStart, topics.list)
  const listTopics: ListTopics = () => {
    // The flow is about to restart for these, and the replay would duplicate what a lane wrote until then.
    const withheld = deferred.union(new Set(findNewReplays(recordsAtStart, controlLog.cached(), topics.list)))
    return topics.names.filter((topic) =>
      follower.commands.may("records", topic) && isChecked(topic) && !withheld.has(topic)
    )
  }
  return listTopics
})

export const updateSubscriptions = Effect.gen(function*() {
  const listTopics = yield* makeTopicLister
  yield* (yield* GapCheck).checkGaps
  for (const member of (yield* Flow).members) yield* member.subscribe(listTopics())
})

/** Requests a restart if a replay is due that this run has not begun. A replay starts with the flow, while the group is empty. */
export const assertNoNewReplay = Effect.gen(function*() {
  const { recordsAtStart, topics } = yield* Topics
  const records = (yield* Control).controlLog.cached()
  const commands = readCommands(records)
  const requested = findNewReplays(recordsAtStart, records, selectPermitted(commands, "replays", topics.list))
  const resumed = listPausedReplays(recordsAtStart, selectPermitted(commands, "records", topics.list))
  const replayed = [...new Set([...requested, ...resumed])]
  if (replayed.length === 0) return
  const what = `restarting the flow to replay ${listFirst(replayed, MAX_LOGGED_TOPICS, ", ")}`
  return yield* new RestartRequested({ what })
})

/** Returns an effect that requests the restart if a replay is due, and returns whether one is. */
export const makeReplayRestart = Effect.gen(function*() {
  const { rebind } = yield* Flow
  const services = yield* Effect.context<Topics | Control>()
  return assertNoNewReplay.pipe(
    Effect.as(false),
    Effect.catch((restart) => Effect.as(Deferred.succeed(rebind, restart), true)),
    Effect.provide(services)
  )
})

type StatesByTopic = ReadonlyMap<string, TopicState>

interface TopicStateChange {
  readonly entered: TopicState
  readonly names: ReadonlyArray<string>
}

/** A new topic counts as having been mirroring, so that it is not reported as resumed. */
export const listStateChanges = (before: StatesByTopic, now: StatesByTopic): ReadonlyArray<TopicStateChange> => {
  const changed = [...now.keys()].filter((topic) => now.get(topic) !== (before.get(topic) ?? "mirroring"))
  return TOPIC_STATES
    .map((entered) => ({ entered, names: changed.filter((topic) => now.get(topic) === entered) }))
    .filter(({ names }) => names.length > 0)
}

/** The partitions that `now` resumes, or in which it skips another record. */
const listContinued = (before: FlowCommands, now: FlowCommands, topics: ReadonlyArray<MirroredTopic>) =>
  topics.flatMap((topic) => {
    if (now.may("records", topic.source) && !before.may("records", topic.source)) return listSourcePartitions(topic)
    if (now.skipCount <= before.skipCount) return []
    return listSourcePartitions(topic).filter((at) => subtract(now.skippedIn(at), before.skippedIn(at)).length > 0)
  })

const STATE_TEXT: Readonly<Record<TopicState, string>> = {
  mirroring: "resumed",
  paused: "paused until onceover resume",
  promoted: "promoted, and no longer changed by this flow"
}

/** Reports each change of state, and subscribes the running lanes to resumed topics. Ends only by failing. */
export const watchTopicStates = Effect.gen(function*() {
  const { flow, log, metrics, state } = yield* Flow
  const restartForReplay = yield* makeReplayRestart
  const { controlLog, follower } = yield* Control
  const { topics } = yield* Topics
  const { checkGaps } = yield* GapCheck
  const updates = yield* FiberSet.make<void, LaneSourceError>()
  let before: StatesByTopic = new Map()
  let earlierCommands = follower.commands
  while (true) {
    // A topic that appears while the whole flow is paused is paused without a command.
    const nextChange = Effect.raceFirst(follower.changed.next, topics.changed.next)
    yield* restartForReplay
    const wallMs = yield* Clock.currentTimeMillis
    const { commands } = follower
    for (const at of listContinued(earlierCommands, commands, topics.list)) state.markContinued(at, wallMs)
    earlierCommands = commands
    // The list of topics loses these only at the next refresh.
    const isSetAside = makeStoppedHeartbeatFilter(flow, controlLog.cached())
    const reported = topics.names.filter((topic) => !isSetAside(topic))
    const now = new Map(reported.map((topic) => [topic, toTopicState(commands.stateOf(topic))]))
    state.topicStates = now
    state.isPausedByDefault = commands.defaultState === "paused"
    metrics.topicStates([...now].map(([topic, topicState]) => ({ topic: topics.targetOf(topic), state: topicState })))
    const changes = listStateChanges(before, now)
    for (const { entered, names } of changes) {
      log("info", `${STATE_TEXT[entered]}: ${listFirst(names, MAX_LOGGED_TOPICS, ", ")}`)
    }
    const isResumed = changes.some(({ entered }) => entered === "mirroring")
    // Both wait for the source, and the states must be reported also while it is down.
    yield* FiberSet.run(updates, isResumed ? updateSubscriptions : checkGaps)
    before = now
    yield* Effect.raceFirst(nextChange, FiberSet.join(updates))
  }
}).pipe(Effect.scoped)
