/** Polls the lag, and keeps its gauges true: a partition that the source has not reported lately has no lag gauge. */
import { Clock, Effect, Schedule } from "effect"
import type { FlowMetrics } from "../../metrics/flowMetrics.ts"
import type { EndOffsets } from "../../kafka/admin/endOffsets.ts"
import { skipAvoidedBrokers } from "../../kafka/wire/avoidedBrokers.ts"
import { partitionIndexes } from "../../kafka/wire/partitionName.ts"
import { nameBeforeRouting } from "../../mirror/transforms/routed.ts"
import { observeLag, type ProgressTracker } from "./lag.ts"
import { LagAges } from "./lagAge.ts"
import { aboutFlow, findCause, makeFinding } from "../../flow/findings/finding.ts"
import { runCheck } from "../../flow/status/periodicCheck.ts"
import { NOT_LOGGED, type ProblemOwner } from "../../flow/status/problems.ts"
import { CurrentPace } from "../../util/pace.ts"

export type LagMetrics = Pick<FlowMetrics, "forgetTopic" | "lagSeconds" | "secondsAtRisk" | "unknownLag">

const LAG_INTERVAL_MS = 5_000
/** Half the time after which a lag is stale. */
const IDLE_LAG_INTERVAL_MS = 10_000
/** Every so many polls include the partitions that are caught up, because an operator may have reset the flow's group. */
const POLLS_PER_FULL_POLL = 24

/**
 * Starts the clocks of each partition without waiting for a poll, so that one whose leader never responds grows stale too. A
 * partition that is promoted or caught up has nothing to advance, so it never counts as stalled.
 */
const trackPartitions = ({ state, topics }: ProgressTracker, wallMs: number): void => {
  for (const topic of topics()) {
    const { partitions, source } = topic
    for (const partition of partitionIndexes(partitions)) {
      const at = state.partition(source, partition, nameBeforeRouting(topic))
      at.polledAtMs ??= wallMs
      if (state.topicStates.get(source) === "promoted" || at.lagSeconds === 0) at.advancedAtMs = wallMs
    }
  }
}

/** Drops what is left of removed topics and partitions. Once is not enough, because a lane's last records of one bring it back. */
const forgetRemoved = ({ state, topics }: ProgressTracker, metrics: LagMetrics): void => {
  const counts = new Map(topics().map(({ partitions, source }) => [source, partitions]))
  const blocked = new Set(state.blocks.map(({ subject }) => subject?.name))
  for (const at of state.partitions.values()) {
    const count = counts.get(at.topic)
    if (count === undefined && !blocked.has(at.topic)) {
      state.forgetTopic(at.topic)
      metrics.forgetTopic(at.targetTopic)
    } else if (at.partition >= (count ?? Infinity) && state.findBlock(at) === undefined) state.forgetPartition(at)
  }
}

/** Owns the reasons why the last poll failed or missed a broker. The finding lag-unknown reports them once they matter. */
export const LAG_POLL: ProblemOwner = { name: "lag", isHidden: true, chooseLevel: NOT_LOGGED }

export const watchLag = (parts: ProgressTracker, metrics: LagMetrics): Effect.Effect<never> => {
  const { state } = parts
  const ages = new LagAges(parts, LAG_INTERVAL_MS)
  let seconds: ReadonlyMap<string, number> = new Map()

  const publish = Effect.map(Clock.currentTimeMillis, (wallMs) => {
    trackPartitions(parts, wallMs)
    forgetRemoved(parts, metrics)
    const stale = state.listStale(wallMs)
    const current = new Set(parts.topics().map(nameBeforeRouting))
    const known = current.difference(new Set(stale.map(({ targetTopic }) => targetTopic)))
    metrics.unknownLag(stale)
    metrics.lagSeconds(new Map(seconds.entries().filter(([topic]) => known.has(topic))))
    metrics.secondsAtRisk(state.secondsAtRisk(wallMs))
  })

  let polls = 0
  let ends: EndOffsets | null = null
  const poll = Effect.gen(function*() {
    const before = polls++ % POLLS_PER_FULL_POLL === 0 ? null : ends
    ends = null
    ends = yield* skipAvoidedBrokers(observeLag(parts, before))
    // A broker that is down comes first, because the others then respond with errors too.
    return [
      ...parts.cluster.problems().map(({ address, message }) => ({ message, cause: { broker: address } })),
      ...ends?.failure === undefined ? [] : [{ message: ends.failure.message, cause: findCause(ends.failure) }]
    ].map(({ cause, message }) => makeFinding("lag-unknown", aboutFlow(state.name), message, { cause }))
  })

  // A silent broker holds a request for much longer than the last result is valid.
  const publishMeanwhile = Effect.schedule(publish, Schedule.spaced(LAG_INTERVAL_MS))
  const check = Effect.raceFirst(poll, Effect.andThen(publishMeanwhile, Effect.never))
  // Also after a failure: the records that were waiting keep getting older.
  const wait = Effect.raceFirst(Effect.map(ages.update(), (ofTopics) => seconds = ofTopics), publishMeanwhile).pipe(
    Effect.andThen(publish),
    Effect.andThen(CurrentPace.use(({ isIdle }) => Effect.sleep(isIdle ? IDLE_LAG_INTERVAL_MS : LAG_INTERVAL_MS)))
  )
  return runCheck(state, { owner: LAG_POLL, failureCode: "lag-unknown", check, wait })
}
