/**
 * Starts the lanes of a flow (lanes.ts), and starts new ones whenever they have ended while the flow goes on. Lanes end for one of
 * four reasons:
 *
 * - An operator has paused or promoted a topic. The next lanes subscribe to the other topics.
 * - This process has stepped aside (stepAside.ts). The next lanes start when it returns.
 * - The share group has stuck partitions. Kafka resets only an empty group, so the reset precedes the next lanes.
 * - The flow is ending: it stops, has found a source gap, or must restart. No lanes follow.
 *
 * A lane that fails is not replaced. Its error fails the flow, which flowSupervisor.ts restarts.
 */
import { Deferred, Effect, Fiber } from "effect"
import { selectPermitted } from "../flow/state/flowCommands.ts"
import { poll } from "../kafka/wire/poll.ts"
import { toDoneLookup } from "../progress/gaps/doneLookup.ts"
import { StuckPartitions } from "../progress/lag/stuckPartitions.ts"
import { runLanes } from "./lanes.ts"
import { Control, Flow, FlowBinding, GapCheck, Ledger, Monitor, Topics } from "./services.ts"
import { assertNoNewReplay, type ListTopics, makeTopicLister } from "./subscriptions.ts"

/** How often a flow without lanes checks whether it is ending, or may start them. */
const IDLE_POLL_MS = 200

/** Ends when the flow is ending and every lane has finished its transactions. */
export const superviseLanes = Effect.gen(function*() {
  const { metrics, rebind, state, stopping } = yield* Flow
  const isFlowEnding = (): boolean => stopping() || Deferred.isDoneUnsafe(rebind)
  const supervisor: Supervisor = {
    isFlowEnding,
    listTopics: yield* makeTopicLister,
    stuck: yield* watchStuckPartitions
  }
  yield* prepareFirstStart
  while (yield* awaitPermissionToStart(supervisor)) {
    const next = decideAfterLanes(yield* runLanesOnce(supervisor))
    if (next === "end") return
    // This clears the problems of the lanes. The next lanes report them again if they persist.
    state.beginRun()
    metrics.partitionCount(0)
    if (next === "reset-and-restart" && supervisor.stuck !== null) yield* supervisor.stuck.reset(isFlowEnding)
  }
})

interface Supervisor {
  readonly isFlowEnding: () => boolean
  readonly listTopics: ListTopics
  /** Null in consumer mode. */
  readonly stuck: StuckPartitions | null
}

const watchStuckPartitions = Effect.gen(function*() {
  const monitor = yield* Monitor
  if (monitor.mode !== "share") return null
  const { follower } = yield* Control
  const { blocked, topics } = yield* Topics
  const { ledger } = yield* Ledger
  const stuck = new StuckPartitions({
    ...monitor,
    topics: () => selectPermitted(follower.commands, "records", topics.list),
    mayRedeliver: (yield* FlowBinding).candidate.name !== "kip-1289",
    doneIn: ledger === null ? undefined : toDoneLookup(ledger).doneIn
  })
  blocked.watchSource(stuck.whyStuck)
  if ((yield* Flow).flow.shareAcknowledgementMode === "implicit") blocked.expectHeldUpLanes()
  yield* Effect.forkChild(stuck.watch)
  return stuck
})

const prepareFirstStart = Effect.gen(function*() {
  const { follower } = yield* Control
  const { checkGaps } = yield* GapCheck
  yield* follower.refresh
  // If the check is quick, the lanes start without waiting for a poll. A slow one continues in the background.
  yield* Effect.timeoutOption(Effect.flatMap(Effect.forkChild(checkGaps), Fiber.join), IDLE_POLL_MS)
})

/** Waits until this process is at work, can read the commands and has a topic to read. Returns false if the flow ends first. */
const awaitPermissionToStart = Effect.fnUntraced(function*({ isFlowEnding, listTopics }: Supervisor) {
  const { follower, stepAside } = yield* Control
  const { repairs } = yield* Ledger
  if (stepAside.hasEndedLanes()) yield* awaitReturnToWork(isFlowEnding)
  yield* assertNoNewReplay
  if (repairs !== null) yield* repairs.reset((topic) => !follower.commands.may("records", topic))
  const hasTopics = yield* poll(Effect.sync(() => !follower.isUnreadable && listTopics().length > 0), {
    intervalMs: IDLE_POLL_MS,
    until: (isFound) => isFound || isFlowEnding()
  })
  const endsAside = stepAside.hasEndedLanes() && isFlowEnding()
  return hasTopics && !endsAside
})

const awaitReturnToWork = Effect.fnUntraced(function*(isFlowEnding: () => boolean) {
  const { follower, stepAside, takeOvers } = yield* Control
  const { ledger } = yield* Ledger
  yield* poll(Effect.void, { intervalMs: IDLE_POLL_MS, until: () => stepAside.mayResumeLanes() || isFlowEnding() })
  if (isFlowEnding()) return
  // The new lanes must not start with outdated commands, or while the previous lanes are still members of the group.
  yield* Effect.ignore(follower.refresh)
  if (ledger !== null) yield* takeOvers.takeOverFromPredecessors
})

/** Why the lanes have ended. Several reasons can hold at once. */
export interface LaneEndReasons {
  readonly isFlowEnding: boolean
  readonly isResetDue: boolean
  readonly wasTopicPaused: boolean
  readonly hasSteppedAside: boolean
}

/** Stepping aside interrupts the lanes. For the other reasons they first finish their transactions. */
const runLanesOnce = Effect.fnUntraced(function*({ isFlowEnding, listTopics, stuck }: Supervisor) {
  const { follower, stepAside } = yield* Control
  const isResetDue = (): boolean => stuck?.isDue === true
  const wasTopicPaused = yield* follower.untilPause((isTopicPaused) => {
    const stopping = (): boolean => isFlowEnding() || isTopicPaused() || isResetDue()
    return stepAside.untilAside(runLanes(listTopics, stopping))
  })
  return {
    isFlowEnding: isFlowEnding(),
    isResetDue: isResetDue(),
    wasTopicPaused,
    hasSteppedAside: stepAside.hasEndedLanes()
  } satisfies LaneEndReasons
})

export const decideAfterLanes = (reasons: LaneEndReasons): "end" | "restart" | "reset-and-restart" => {
  if (reasons.isFlowEnding) return "end"
  if (reasons.isResetDue) return "reset-and-restart"
  return reasons.wasTopicPaused || reasons.hasSteppedAside ? "restart" : "end"
}
