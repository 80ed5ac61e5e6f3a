/**
 * Keeps /status and the metrics informative while a flow cannot start because one of its clusters is down. That is when an operator
 * has to decide on a failover, but none of the flow's tasks runs to report anything.
 *
 * So flowSupervisor.ts starts this task, which follows the flow's control topic on the target. It publishes what is stored there: the state
 * of each topic, the last known lag, and the last verdict on whether the flow could fail over. It also starts the reverse flow, once
 * a control topic shows that `reverse` has handed topics to it.
 *
 * The task only reads. It joins no group, so a command such as `promote` does not wait for this process.
 */
import { Clock, Effect } from "effect"
import { listDirections } from "../config/reverseFlow.ts"
import type { ResolvedConfig, ResolvedFlow } from "../config/types.ts"
import { poll } from "../kafka/wire/poll.ts"
import type { FailoverStatus } from "../metrics/failoverStatus.ts"
import { connectTarget } from "../flow/connect.ts"
import { ClusterUnusable, RequirementsUnmet } from "../flow/errors.ts"
import { hasSelection, listClosedTopics } from "../flow/state/directions.ts"
import { readCommands } from "../flow/state/flowCommands.ts"
import { toTopicState } from "../flow/state/topicStates.ts"
import { openReadOnlyControlLog } from "../flow/control/controlLog.ts"
import type { ControlRecords } from "../flow/control/recordKind.ts"
import { makeFileFilter } from "../topics/naming.ts"
import { makeStoppedHeartbeatFilter } from "../topics/stoppedHeartbeats.ts"
import { listNamedTopics } from "../topics/storedTopics.ts"
import { toFailoverStatus } from "../checks/failover/readiness/readinessVerdict.ts"
import { judgeWhileWaiting, listStoredLags } from "../checks/failover/readiness/waitingVerdict.ts"
import type { FlowHandle } from "./flowHandle.ts"
import { listStoredTopics } from "../flow/state/identities.ts"

const POLL_MS = 2_000
const RECONNECT_MS = 5_000
/** A read of the control topic that takes longer than this is reported as a problem, but is not cancelled. */
const SILENT_MS = 20_000
const START_POLL_MS = 500

interface ControlListener {
  readonly onRead: (records: ControlRecords) => Effect.Effect<void>
  readonly onProblem: (problem: string) => Effect.Effect<void>
}

/** Polls a flow's control topic until interrupted. After a failure, it reports the problem and connects again. */
const followControlTopic = (
  config: ResolvedConfig,
  flow: ResolvedFlow,
  { onProblem, onRead }: ControlListener
): Effect.Effect<never> => {
  const silence = `"${flow.target}" has not served the flow's control topic for over ${SILENT_MS / 1000} s`
  const reportSilence = Effect.sleep(SILENT_MS).pipe(
    Effect.flatMap(() => onProblem(silence)),
    Effect.andThen(Effect.never)
  )
  const follow = Effect.gen(function*() {
    const { target } = yield* connectTarget(config, flow)
    const controlLog = yield* openReadOnlyControlLog(target, flow.name)
    while (true) {
      const records = yield* Effect.raceFirst(controlLog.poll, reportSilence)
      yield* onRead(records)
      yield* Effect.sleep(POLL_MS)
    }
  })
  return Effect.scoped(follow).pipe(
    Effect.catch(({ message }) => onProblem(message)),
    Effect.andThen(Effect.sleep(RECONNECT_MS)),
    Effect.forever
  )
}

/**
 * Starts the reverse flow if its own control topic, which is on this flow's source, shows that it has topics. After `reverse`,
 * applications use this flow's target. If that cluster is down, this flow's control topic cannot be read, and it is the
 * reverse flow that has to fail over.
 */
const startReverseFlowIfUsed = (
  config: ResolvedConfig,
  { flow, startReverseFlow }: FlowHandle
): Effect.Effect<never> => {
  const [, reverse] = listDirections(flow)
  return reverse === undefined ? Effect.never : followControlTopic(config, reverse, {
    onRead: (records) =>
      hasSelection(reverse, records) || listStoredTopics(reverse, records).length > 0 ? startReverseFlow : Effect.void,
    onProblem: () => Effect.void
  })
}

/** Ends once the flow is no longer retrying. `failure` returns the error of its last start. */
export const showLastKnownState = Effect.fnUntraced(
  function*(config: ResolvedConfig, handle: FlowHandle, failure: () => unknown) {
    if (!handle.checksFailover) return
    const { flow, metrics, startReverseFlow, state } = handle
    // Brokers that fail a requirement are not down, so the advice for an outage would mislead.
    const isWaiting = (): boolean => state.state === "retrying" && !(failure() instanceof RequirementsUnmet)
    const isInFile = makeFileFilter(config, flow)
    let records: ControlRecords = new Map()
    let published: FailoverStatus | null = null

    /** Which cluster the last start failed on: "source" or "target". Null if it failed for another reason. */
    const findFailedEnd = () => {
      const error = failure()
      return error instanceof ClusterUnusable ? error.end : null
    }
    const publish = (status: FailoverStatus | null): void => {
      published = status
      state.setFailover(status)
      metrics.failover(status, !flow.isFailoverEnabled)
    }
    const updateTopicStates = (): void => {
      const { stateOf } = readCommands(records)
      const isSetAside = makeStoppedHeartbeatFilter(flow, records)
      const topics = listNamedTopics(config, flow, records).filter(({ source }) =>
        isInFile(source) && !isSetAside(source)
      )
      state.topicStates = new Map(topics.map(({ source }) => [source, toTopicState(stateOf(source))]))
      metrics.topicStates(topics.map(({ source, target }) => ({ topic: target, state: toTopicState(stateOf(source)) })))
    }
    const show = (controlProblem: string | null): Effect.Effect<void> =>
      Effect.map(Clock.currentTimeMillis, (wallMs) => {
        if (!isWaiting()) return
        if (controlProblem === null) updateTopicStates()
        state.storedLags = listStoredLags({ records, topicStates: state.topicStates })
        const verdict = judgeWhileWaiting({
          file: config.path,
          flow,
          records,
          topicStates: state.topicStates,
          reason: state.reason ?? "the flow is not running",
          failedEnd: findFailedEnd(),
          controlProblem
        }, wallMs)
        publish(verdict && toFailoverStatus(verdict, wallMs))
      })
    const onRead = (read: ControlRecords): Effect.Effect<void> => {
      records = read
      const isReversed = listClosedTopics(read).length > 0 || !hasSelection(flow, read)
      return Effect.andThen(show(null), isReversed ? startReverseFlow : Effect.void)
    }
    const until = (condition: () => boolean) =>
      poll(Effect.sync(condition), { intervalMs: START_POLL_MS, until: (isMet) => isMet })

    yield* Effect.raceAllFirst([
      followControlTopic(config, flow, { onRead, onProblem: show }),
      // If the source has failed, the reverse flow's control topic cannot be read either.
      Effect.andThen(until(() => findFailedEnd() === "target"), startReverseFlowIfUsed(config, handle)),
      until(() => !isWaiting())
    ])
    state.storedLags = []
    // The running flow may have published its own verdict already.
    if (state.failover === published) publish(null)
  }
)
