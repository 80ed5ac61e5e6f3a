/**
 * Share group membership (ShareGroupHeartbeat, KIP-932). The member id is fixed for the consumer's lifetime. Heartbeat
 * responses carry the epoch and the assignment.
 *
 * A fenced member rejoins with epoch 0 and the same id. It keeps its acquired records: the partition leader tracks them by
 * member id and does not consult the coordinator.
 */
import { Effect, Result } from "effect"
import { BrokerError, isEncodingBug, type WireError } from "../kafka/wire/errors.ts"
import {
  ACL_PROPAGATION_MS,
  FULL_HEARTBEAT_INTERVAL_MS,
  QUICK_HEARTBEATS,
  nextHeartbeatDelayMs,
  resubscribeDelayMs,
  sameAssignment
} from "../kafka/wire/client/heartbeats.ts"
import { sameList } from "../util/sameList.ts"
import { shareGroupHeartbeat } from "../kafka/wire/messages/shareGroupHeartbeat.ts"
import type { ResponseOf } from "../kafka/wire/protocol/schema.ts"
import { nowMs } from "../kafka/wire/retry.ts"
import { backoffMs, type ShareConsumerState } from "./consumerState.ts"
import { NO_SHARE_GROUPS, ShareError } from "./errors.ts"
import { type ShareHeartbeatAction, classifyShareHeartbeatError } from "./errorActions.ts"
import * as Code from "../kafka/wire/protocol/errorCodes.ts"
import { formatMs } from "../util/text.ts"

type Heartbeat = ResponseOf<typeof shareGroupHeartbeat>

/** State between heartbeats. `sentTopics` avoids resending an unchanged subscription. */
export interface MembershipState {
  sentTopics: ReadonlyArray<string> | null
  /** When the next full heartbeat is due. */
  fullAtMs: number
  intervalMs: number
  failures: number
  /** Why the last heartbeat failed. Null if it succeeded. */
  lastError: WireError | null
  joins: number
  /** Remaining heartbeats to send at a shortened interval. */
  quickHeartbeats: number
  /** Consecutive authorization failures of the subscription, the time of the first, and when to resend it. */
  refusals: number
  refusedSinceMs: number
  resendAtMs: number
}
export const newMembership = (): MembershipState => ({
  sentTopics: null,
  fullAtMs: 0,
  intervalMs: 5000,
  failures: 0,
  lastError: null,
  joins: 0,
  quickHeartbeats: 0,
  refusals: 0,
  refusedSinceMs: 0,
  resendAtMs: Infinity
})

const HEARTBEAT_TIMEOUT_MS = 10_000
const LEAVE_EPOCH = -1
/** A warning is logged once this many heartbeats in a row have failed, or have had their subscription denied. */
const WARN_AFTER = 5

/** Heartbeats use their own connection, because a broker handles a connection's requests one at a time. */
const purposeOf = (core: ShareConsumerState): string => `member:${core.memberId}`

const send = (
  core: ShareConsumerState,
  epoch: number,
  topics: ReadonlyArray<string> | null,
  timeoutMs: number
): Effect.Effect<Heartbeat, WireError> =>
  core.cluster.request(
    { kind: "group", key: core.groupId },
    shareGroupHeartbeat,
    {
      groupId: core.groupId,
      memberId: core.memberId,
      memberEpoch: epoch,
      rackId: epoch === 0 ? core.rack : null,
      subscribedTopicNames: topics
    },
    { purpose: purposeOf(core), timeoutMs }
  )

/**
 * Handles TOPIC_AUTHORIZATION_FAILED. A member that has joined stays in the group with its previous subscription by omitting
 * the topics, and resends them later: a new ACL may reach the coordinator after other brokers. A join cannot omit them.
 */
const handleDenied = Effect.fnUntraced(function*(
  core: ShareConsumerState,
  state: MembershipState,
  topics: ReadonlyArray<string>,
  { errorCode, errorMessage }: Heartbeat
): Effect.fn.Return<void, ShareError> {
  const now = yield* nowMs
  if (state.refusals++ === 0) state.refusedSinceMs = now
  if (core.memberEpoch === 0) {
    if (now - state.refusedSinceMs > ACL_PROPAGATION_MS) return yield* toFatalError(core, errorCode, errorMessage)
    return
  }
  state.sentTopics = topics
  state.resendAtMs = now + resubscribeDelayMs(state.refusals)
  if (state.refusals < WARN_AFTER) return
  const { message } = errorOf(core, errorCode, errorMessage)
  yield* Effect.logWarning(`${message}; new topics wait until the coordinator allows all of them`)
})

/** Sends one heartbeat and applies the response. Returns "ok" or the recovery action. Fails on a fatal error. */
export const heartbeat = Effect.fnUntraced(
  function*(
    core: ShareConsumerState,
    state: MembershipState
  ): Effect.fn.Return<Exclude<ShareHeartbeatAction, "fatal">, ShareError> {
    const epoch = core.memberEpoch
    const topics = core.subscription
    const now = yield* nowMs
    if (now >= state.resendAtMs) state.sentTopics = null
    const changed = epoch === 0 || state.sentTopics === null || !sameList(state.sentTopics, topics)
    const isFull = changed || now >= state.fullAtMs
    if (isFull) state.fullAtMs = now + FULL_HEARTBEAT_INTERVAL_MS
    const result = yield* Effect.result(send(core, epoch, isFull ? topics : null, HEARTBEAT_TIMEOUT_MS))
    if (Result.isFailure(result)) {
      const error = result.failure
      state.lastError = error
      // The subscription may not have arrived, so resend it.
      state.sentTopics = null
      if (error._tag === "UnsupportedError") {
        return yield* new ShareError({ reason: "unsupported", groupId: core.groupId, what: NO_SHARE_GROUPS })
      }
      if (isEncodingBug(error)) {
        return yield* new ShareError({ reason: "internal", groupId: core.groupId, what: error.message })
      }
      if (error._tag === "BrokerError") {
        const verdict = classifyShareHeartbeatError(error.code, epoch > 0)
        if (verdict === "fatal") return yield* toFatalError(core, error.code, error.detail)
      }
      yield* core.cluster.invalidateCoordinator({ kind: "group", key: core.groupId })
      return "coordinator"
    }
    const response = result.success
    const verdict = classifyShareHeartbeatError(response.errorCode, epoch > 0)
    state.lastError = verdict === "ok" ? null : errorOf(core, response.errorCode, response.errorMessage)
    switch (verdict) {
      case "ok":
        state.quickHeartbeats = changed ? QUICK_HEARTBEATS : Math.max(0, state.quickHeartbeats - 1)
        if (changed) {
          state.refusals = 0
          state.resendAtMs = Infinity
        }
        state.sentTopics = topics
        applyHeartbeat(core, state, response)
        return verdict
      case "rejoin":
        core.emit({ kind: "fenced", why: errorOf(core, response.errorCode, response.errorMessage).message })
        core.memberEpoch = 0
        state.sentTopics = null
        state.refusals = 0
        return verdict
      case "coordinator":
        state.sentTopics = null
        yield* core.cluster.invalidateCoordinator({ kind: "group", key: core.groupId })
        return verdict
      case "retry":
        state.sentTopics = null
        return verdict
      case "denied":
        yield* handleDenied(core, state, topics, response)
        return verdict
      case "fatal":
        return yield* toFatalError(core, response.errorCode, response.errorMessage)
    }
  }
)

const errorOf = (core: ShareConsumerState, code: number, detail: string | null): BrokerError =>
  new BrokerError({ api: "ShareGroupHeartbeat", code, subject: `group ${core.groupId}`, detail })

const toFatalError = (core: ShareConsumerState, code: number, detail: string | null): ShareError => {
  const error = errorOf(core, code, detail)
  const failed = (reason: ShareError["reason"], what: string) => new ShareError({ reason, groupId: core.groupId, what })
  switch (code) {
    case Code.UNSUPPORTED_VERSION:
      return failed("unsupported", NO_SHARE_GROUPS)
    case Code.GROUP_MAX_SIZE_REACHED:
      return failed(
        "full",
        "the group is full (group.share.max.size): lower tasks.max, stop other members, or raise the limit"
      )
    case Code.GROUP_AUTHORIZATION_FAILED:
      return failed("authorization", `${core.cluster.principal} may not READ the group on "${core.cluster.name}"`)
    case Code.TOPIC_AUTHORIZATION_FAILED:
      return failed(
        "authorization",
        `${core.cluster.principal} may not DESCRIBE one of the subscribed topics on "${core.cluster.name}"`
      )
    case Code.GROUP_ID_NOT_FOUND:
      return failed(
        "refused",
        `${detail ?? "the group id belongs to a group of another type"} Choose another group.id, or delete that group.`
      )
    default:
      return failed("refused", error.message)
  }
}

const applyHeartbeat = (core: ShareConsumerState, state: MembershipState, response: Heartbeat): void => {
  const isJoin = core.memberEpoch === 0
  if (isJoin && response.memberEpoch > 0) {
    core.emit({ kind: "joined", epoch: response.memberEpoch, again: state.joins++ > 0 })
  }
  core.memberEpoch = response.memberEpoch
  // An interval of zero would cause a busy loop.
  state.intervalMs = Math.max(100, response.heartbeatIntervalMs)
  if (response.assignment === null) return
  const topics = response.assignment.topicPartitions
  const assignment = new Map(topics.map(({ partitions, topicId }) => [topicId, partitions]))
  if (!isJoin && sameAssignment(core.assignment, assignment)) return
  core.assignment = assignment
  core.emit({ kind: "assigned", partitions: topics.reduce((sum, { partitions }) => sum + partitions.length, 0) })
  core.routing.openUnsafe()
}

/** The delay before the next heartbeat, given the result of the last one. */
export const heartbeatPauseMs = (
  core: ShareConsumerState,
  state: MembershipState,
  verdict: Exclude<ShareHeartbeatAction, "fatal">
): number => {
  if (verdict === "ok") {
    state.failures = 0
    return nextHeartbeatDelayMs(state.quickHeartbeats, state.intervalMs)
  }
  state.failures++
  // Rejoin immediately the first time. Repeated fencing (two members with one id) backs off.
  if (verdict === "rejoin" && state.failures === 1) return 0
  return backoffMs(core.options, state.failures)
}

/** Sends heartbeats until interrupted, and immediately when the subscription changes. A fatal error fails the consumer. */
export const runHeartbeats = Effect.fnUntraced(
  function*(
    core: ShareConsumerState,
    state: MembershipState,
    firstPauseMs: number,
    mayRejoin: () => boolean = () => true
  ) {
    let pauseMs = firstPauseMs
    while (true) {
      yield* core.heartbeatNow.await.pipe(Effect.timeoutOption(Math.max(1, pauseMs)))
      core.heartbeatNow.closeUnsafe()
      const verdict = yield* Effect.result(heartbeat(core, state))
      if (Result.isFailure(verdict)) return core.fail(verdict.failure)
      if (verdict.success === "rejoin" && !mayRejoin()) return
      const wasFailing = state.failures >= WARN_AFTER
      pauseMs = heartbeatPauseMs(core, state, verdict.success)
      if (state.failures === WARN_AFTER) {
        yield* Effect.logWarning(`${state.lastError?.message}; the member of group ${core.groupId} keeps retrying`)
      } else if (wasFailing && state.failures === 0) {
        yield* Effect.logInfo(`group ${core.groupId}: heartbeats succeed again`)
      }
    }
  }
)

/** Joins the group. Retries retriable errors, such as a loading coordinator, for up to `timeoutMs`. */
export const join = Effect.fnUntraced(
  function*(core: ShareConsumerState, state: MembershipState, timeoutMs: number): Effect.fn.Return<void, ShareError> {
    const until = (yield* nowMs) + timeoutMs
    while (true) {
      const verdict = yield* heartbeat(core, state)
      if (verdict === "ok") return
      const pauseMs = heartbeatPauseMs(core, state, verdict)
      if ((yield* nowMs) + pauseMs > until) {
        const cause = state.lastError === null ? "" : `: ${state.lastError.message}`
        return yield* new ShareError({
          reason: "refused",
          groupId: core.groupId,
          what: `the group's coordinator did not let the member join within ${formatMs(timeoutMs)}${cause}`
        })
      }
      yield* Effect.sleep(pauseMs)
    }
  }
)

/** Leaves the group, so that its partitions move at once instead of after the session timeout. */
export const leave = (core: ShareConsumerState): Effect.Effect<void> =>
  Effect.suspend(() =>
    core.memberEpoch === 0
      ? Effect.void
      : send(core, LEAVE_EPOCH, null, core.options.closeTimeoutMs).pipe(Effect.ignore)
  ).pipe(Effect.ensuring(core.cluster.release(purposeOf(core))))
