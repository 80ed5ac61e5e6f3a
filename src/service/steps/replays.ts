/** Starts the replays that were ordered, by `replay` or for the refill of a deleted copy. */
import { Effect } from "effect"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import { readCommands, selectPermitted } from "../../flow/state/flowCommands.ts"
import { nameBeforeRouting, type RoutedTopic } from "../../mirror/transforms/routed.ts"
import type { GapMonitor } from "../../progress/gaps/sourceMonitor.ts"
import type { FlowTopics } from "../../topics/flowTopics.ts"
import type { FlowHandle } from "../flowHandle.ts"
import { Flow, FlowBinding, Monitor } from "../services.ts"
import { listTopicReplays, startReplays } from "../startReplays.ts"
import type { FlowStep } from "./step.ts"

/** Drops what this process knows of a topic's progress. */
export const forgetTopic = (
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

export const replays: FlowStep = {
  // `replay` has announced its own changes, and a guard reports a refill.
  plan: null,
  start: Effect.fnUntraced(function*({ clusters, config, controlLog, flow, log, results, topics }) {
    results.recordsAtStart = yield* startReplays({
      flow,
      clusters,
      controlLog,
      file: config.path,
      candidate: (yield* FlowBinding).candidate,
      topics: selectPermitted(readCommands(controlLog.cached()), "replays", topics.list),
      state: (yield* Flow).state,
      log
    })
    yield* forgetOutdatedProgress(topics, results.recordsAtStart)
  })
}
