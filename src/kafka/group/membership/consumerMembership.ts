/**
 * Group membership with KIP-848 (group.protocol=consumer), without librdkafka, which saves 20 MB per member. The coordinator
 * computes assignments and returns them in heartbeat responses.
 *
 * The rules match the Java client's:
 * 1. A revoked partition is reported as owned until its revocation completes, so no other member gets it earlier.
 * 2. No partition is taken over while a heartbeat is in flight, because its response may revoke that partition.
 * 3. Every assignment is acknowledged, even if the owned partitions are unchanged, because the coordinator may wait for that.
 * 4. A fenced member has lost all its partitions and rejoins.
 */
import { Effect, FiberHandle, Option, Result } from "effect"
import type { Cluster } from "../../wire/cluster.ts"
import type { TopicPartition } from "../../wire/partitionName.ts"
import {
  COORDINATOR_LOAD_IN_PROGRESS,
  COORDINATOR_NOT_AVAILABLE,
  FENCED_MEMBER_EPOCH,
  NOT_COORDINATOR,
  REQUEST_TIMED_OUT,
  TOPIC_AUTHORIZATION_FAILED,
  UNKNOWN_SERVER_ERROR,
  UNRELEASED_INSTANCE_ID
} from "../../wire/protocol/errorCodes.ts"
import { type WireError, brokerError } from "../../wire/errors.ts"
import { explainDenial } from "../../wire/denied.ts"
import {
  ACL_PROPAGATION_MS,
  type Assignment,
  FULL_HEARTBEAT_INTERVAL_MS,
  type HeartbeatOptions,
  newMemberId,
  QUICK_HEARTBEATS,
  nextHeartbeatDelayMs,
  resubscribeDelayMs,
  sameAssignment
} from "../../wire/client/heartbeats.ts"
import { sameList } from "../../../util/sameList.ts"
import { consumerGroupHeartbeat } from "../../wire/messages/consumerGroupHeartbeat.ts"
import { backoffCeilingMs, MIN_BACKOFF_MS, nowMs, isRetriable } from "../../wire/retry.ts"
import type { ResponseOf } from "../../wire/protocol/schema.ts"
import { handlerDefectError, membershipError, type MembershipError } from "../errors.ts"
import { commitPositions, committedPositions, type MemberIdentity } from "./memberOffsets.ts"
import { finishRevoked, type MakeMembership, type MembershipHandlers, type MembershipOptions } from "./membership.ts"
import { toTopicPartitions } from "../position.ts"
import { Signal } from "../../../util/signal.ts"

// Maps ConsumerGroupHeartbeat error codes (KIP-848) to what the member does next.

/** Codes that mean a leave was not processed. */
const LEAVE_RETRY_CODES: ReadonlySet<number> = new Set([
  UNKNOWN_SERVER_ERROR,
  REQUEST_TIMED_OUT,
  COORDINATOR_LOAD_IN_PROGRESS,
  COORDINATOR_NOT_AVAILABLE,
  NOT_COORDINATOR
])
/** On a join, these codes may come from this member's own stale entry. */
const STALE_MEMBER_CODES: ReadonlySet<number> = new Set([FENCED_MEMBER_EPOCH, UNRELEASED_INSTANCE_ID])

export type HeartbeatAction = "ok" | "fenced" | "retry" | "fatal"
const classifyHeartbeatError = (code: number, joined: boolean): HeartbeatAction => {
  switch (code) {
    case 0:
      return "ok"
    case 25: // UNKNOWN_MEMBER_ID
    case 110: // FENCED_MEMBER_EPOCH
      return "fenced"
    case 69: // GROUP_ID_NOT_FOUND: deleted meanwhile, or of another type from the start
      return joined ? "fenced" : "fatal"
    case -1: // UNKNOWN_SERVER_ERROR
    case 7: // REQUEST_TIMED_OUT
    case 14: // COORDINATOR_LOAD_IN_PROGRESS
    case 15: // COORDINATOR_NOT_AVAILABLE
    case 16: // NOT_COORDINATOR
    // The ACL has not propagated yet, or was removed. In that case the next topic discovery drops the topic.
    case TOPIC_AUTHORIZATION_FAILED:
    // A dead process holds the instance id until its session times out.
    case UNRELEASED_INSTANCE_ID:
      return "retry"
    default:
      return "fatal"
  }
}

// A member's partition assignment (KIP-848).

/** Partitions as a heartbeat lists them. */
export const topicsOf = (entries: Iterable<{ readonly topicId: string; readonly partition: number }>) =>
  [...Map.groupBy(entries, ({ topicId }) => topicId)].map(([topicId, of]) => ({
    topicId,
    partitions: of.map(({ partition }) => partition)
  }))

export interface ConsumerOptions extends HeartbeatOptions {
  readonly cluster: Cluster
  /** group.instance.id (KIP-345), unique in the group; null: a dynamic member. */
  readonly instanceId: string | null
  readonly rack: string | null
  /** group.remote.assignor; null: the coordinator's default. */
  readonly assignor: string | null
  /** How long the group waits for a revocation: max.poll.interval.ms. */
  readonly rebalanceTimeoutMs: number
  readonly retryBackoffMs: number
  readonly retryBackoffMaxMs: number
}

type Heartbeat = ResponseOf<typeof consumerGroupHeartbeat>

interface AssignedPartition extends TopicPartition {
  readonly topicId: string
}

const keyOf = (topicId: string, partition: number): string => `${topicId}:${partition}`

const HEARTBEAT_TIMEOUT_MS = 10_000
/** Retry delay for unknown topic ids. Metadata can lag behind the coordinator for a new topic. */
const RESOLVE_RETRY_MS = 250
/** Timeout for resolving topic names, so that unresponsive brokers cannot delay heartbeats until the session expires. */
const RESOLVE_TIMEOUT_MS = 5_000
const LEAVE_EPOCH = -1
/** A static member that comes back within the session timeout gets its partitions again. */
const STATIC_LEAVE_EPOCH = -2
/** A warning is logged after this many consecutive failures, and then once a minute. */
const WARN_AFTER = 5
const WARN_INTERVAL_MS = 60_000
/** A dead process keeps its instance id for the session timeout (45 s by default). One that keeps it longer is alive. */
const INSTANCE_RELEASE_MS = 60_000

class Member implements MemberIdentity {
  readonly cluster: Cluster
  readonly groupId: string
  readonly purpose: string
  readonly instanceId: string | null
  readonly config: ConsumerOptions
  readonly handlers: MembershipHandlers
  id: string
  epoch = 0
  memberships = 0
  /** True from the first join attempt until a leave is acknowledged. */
  mayBeInGroup = false
  /** Wakes the heartbeat loop. */
  readonly changed = new Signal()
  readonly epochChanged = new Signal()
  topics: ReadonlyArray<string> = []
  readonly owned = new Map<string, AssignedPartition>()
  /** The coordinator's latest assignment, or null before the first. */
  assignment: Assignment | null = null
  /** The last assignment that `owned` matched. Avoids comparing thousands of partitions on every heartbeat. */
  reconciled: Assignment | null = null
  /** The subscription that the coordinator has received, or null if it must be resent. */
  sentTopics: ReadonlyArray<string> | null = null
  /** When the next full heartbeat is due. */
  fullAtMs = 0
  /** Consecutive authorization failures of the subscription. */
  refusals = 0
  resendAtMs = Infinity
  mustSendOwned = true
  isFenced = false
  isRevoking = false
  failures = 0
  /** When the current run of failures began. */
  failingSinceMs = 0
  warnedAtMs = 0
  intervalMs = 5_000
  quickHeartbeats = 0

  constructor(groupId: string, id: string, config: ConsumerOptions, handlers: MembershipHandlers) {
    this.groupId = groupId
    this.id = id
    this.config = config
    this.cluster = config.cluster
    this.instanceId = config.instanceId
    this.handlers = handlers
    // Heartbeats use their own connection, because a broker handles a connection's requests one at a time.
    this.purpose = `member:${id}`
  }

  setEpoch(epoch: number): void {
    if (epoch === this.epoch) return
    if (epoch === 0) this.memberships++
    this.epoch = epoch
    this.epochChanged.notify()
  }
}

/** An empty subscription is never sent: the member leaves the group instead. */
const isSubscriptionSent = ({ sentTopics, topics }: Member): boolean =>
  topics.length === 0 || (sentTopics !== null && sameList(sentTopics, topics))

const send = (member: Member, epoch: number, timeoutMs = HEARTBEAT_TIMEOUT_MS): Effect.Effect<Heartbeat, WireError> => {
  const { config, topics } = member
  const isNew = epoch === 0 || (epoch > 0 && member.sentTopics === null)
  return member.cluster.request(
    { kind: "group", key: member.groupId },
    consumerGroupHeartbeat,
    {
      groupId: member.groupId,
      memberId: member.id,
      memberEpoch: epoch,
      instanceId: member.instanceId,
      rackId: isNew ? config.rack : null,
      rebalanceTimeoutMs: isNew ? config.rebalanceTimeoutMs : -1,
      subscribedTopicNames: epoch < 0 || isSubscriptionSent(member) ? null : topics,
      serverAssignor: isNew ? config.assignor : null,
      topicPartitions: epoch < 0 || !(isNew || member.mustSendOwned) ? null : topicsOf(member.owned.values())
    },
    { purpose: member.purpose, timeoutMs }
  )
}

/** Drops all partitions after the member was fenced. */
const loseAll = Effect.fnUntraced(function*(member: Member, revoking: FiberHandle.FiberHandle): Effect.fn.Return<void> {
  yield* FiberHandle.clear(revoking)
  member.isRevoking = false
  const lost = [...member.owned.values()]
  member.owned.clear()
  member.assignment = null
  member.isFenced = false
  if (lost.length > 0) yield* member.handlers.lost(toTopicPartitions(lost))
})

const revoke = (
  member: Member,
  options: MembershipOptions,
  entries: ReadonlyArray<readonly [string, AssignedPartition]>
): Effect.Effect<void> =>
  finishRevoked(options, member.handlers, toTopicPartitions(entries.map(([, entry]) => entry))).pipe(
    Effect.andThen(Effect.sync(() => {
      for (const [key] of entries) member.owned.delete(key)
      member.isRevoking = false
      member.mustSendOwned = true
      member.changed.notify()
    })),
    Effect.catchDefect((defect) => member.handlers.failed(handlerDefectError(member.groupId, defect)))
  )

/** Resolves topic ids to names. Omits partitions whose topic cannot be resolved in time; the next round retries them. */
const resolveTopicNames = Effect.fnUntraced(function*(
  member: Member,
  entries: ReadonlyArray<Omit<AssignedPartition, "topic">>
): Effect.fn.Return<ReadonlyArray<AssignedPartition>> {
  const ids = new Set(entries.map(({ topicId }) => topicId))
  const names = new Map<string, string>()
  const resolve = Effect.gen(function*() {
    // One Metadata request fills the cache for all topics.
    if (ids.size > 1) yield* Effect.ignore(member.cluster.leaders(member.topics))
    for (const id of ids) {
      const found = yield* Effect.result(member.cluster.topicById(id))
      if (Result.isSuccess(found) && found.success !== null) names.set(id, found.success.name)
    }
  })
  yield* Effect.timeoutOption(resolve, RESOLVE_TIMEOUT_MS)
  return entries.flatMap((entry) => {
    const topic = names.get(entry.topicId)
    return topic === undefined ? [] : [{ ...entry, topic }]
  })
})

/** Moves the owned partitions toward the assignment. Returns true if some cannot be taken over yet. */
const reconcile = Effect.fnUntraced(function*(
  member: Member,
  options: MembershipOptions,
  revoking: FiberHandle.FiberHandle
): Effect.fn.Return<boolean> {
  const { assignment, owned } = member
  if (member.isRevoking || assignment === null) return false
  if (member.reconciled === assignment && member.topics.length > 0) return false
  member.reconciled = null
  const listed = new Map<string, Omit<AssignedPartition, "topic">>()
  if (member.topics.length > 0) {
    for (const [topicId, partitions] of assignment) {
      for (const partition of partitions) listed.set(keyOf(topicId, partition), { topicId, partition })
    }
  }
  const surplus = [...owned].filter(([key]) => !listed.has(key))
  if (surplus.length > 0) {
    member.isRevoking = true
    yield* FiberHandle.run(revoking, revoke(member, options, surplus))
    return false
  }
  const fresh = [...listed].filter(([key]) => !owned.has(key)).map(([, entry]) => entry)
  if (fresh.length === 0) {
    if (member.topics.length > 0) member.reconciled = assignment
    return false
  }
  // A lost heartbeat response may have revoked these partitions.
  if (member.failures > 0) return true
  const taken = yield* resolveTopicNames(member, fresh)
  if (taken.length > 0) {
    for (const entry of taken) owned.set(keyOf(entry.topicId, entry.partition), entry)
    member.mustSendOwned = true
    yield* member.handlers.assigned(toTopicPartitions(taken))
  }
  return taken.length < fresh.length
})

const apply = (member: Member, response: Heartbeat): void => {
  member.id = response.memberId ?? member.id
  member.intervalMs = Math.max(100, response.heartbeatIntervalMs)
  member.setEpoch(response.memberEpoch)
  if (response.assignment === null) return
  // The response to a full heartbeat includes the assignment even if it is unchanged.
  const assignment = new Map(response.assignment.topicPartitions.map((topic) => [topic.topicId, topic.partitions]))
  if (member.assignment !== null && sameAssignment(member.assignment, assignment)) return
  member.assignment = assignment
  member.mustSendOwned = true
  member.changed.notify()
}

const backoffOf = ({ config }: Member, failures: number): number =>
  Math.max(MIN_BACKOFF_MS, backoffCeilingMs(failures, config.retryBackoffMs, config.retryBackoffMaxMs))

/** Records a failed heartbeat and returns the backoff in milliseconds. */
const recordFailure = Effect.fnUntraced(function*(member: Member, error: MembershipError): Effect.fn.Return<number> {
  member.sentTopics = null
  member.mustSendOwned = true
  const now = yield* nowMs
  if (member.failures++ === 0) member.failingSinceMs = now
  yield* Effect.logDebug(error.message)
  if (
    member.failures === WARN_AFTER || (member.failures > WARN_AFTER && now - member.warnedAtMs >= WARN_INTERVAL_MS)
  ) {
    member.warnedAtMs = now
    yield* Effect.logWarning(`${error.message}; the member keeps retrying`)
  }
  yield* member.cluster.invalidateCoordinator({ kind: "group", key: member.groupId })
  return backoffOf(member, member.failures)
})

/** Leaves the group if the member may be in it. Returns false if the coordinator did not acknowledge that. */
const leave = (member: Member, timeoutMs: number): Effect.Effect<boolean> =>
  Effect.suspend(() => {
    if (!member.mayBeInGroup) return Effect.succeed(true)
    member.setEpoch(0)
    member.assignment = null
    member.sentTopics = null
    const sendLeave: Effect.Effect<boolean, WireError> = Effect.gen(function*() {
      while (true) {
        const epoch = member.instanceId === null ? LEAVE_EPOCH : STATIC_LEAVE_EPOCH
        const { errorCode } = yield* send(member, epoch, timeoutMs)
        // An unknown member or group also means that the member is gone.
        if (!LEAVE_RETRY_CODES.has(errorCode)) return true
        yield* member.cluster.invalidateCoordinator({ kind: "group", key: member.groupId })
        yield* Effect.sleep(backoffOf(member, 0))
      }
    })
    return sendLeave.pipe(
      Effect.retry({ times: 2, while: isRetriable }),
      Effect.timeoutOption(timeoutMs),
      Effect.map(Option.isSome),
      Effect.orElseSucceed(() => false),
      Effect.tap((hasLeft) => Effect.sync(() => void (member.mayBeInGroup = !hasLeft)))
    )
  })

/**
 * Keeps the member in the group after TOPIC_AUTHORIZATION_FAILED by omitting the subscription from heartbeats. It is resent
 * later: a new ACL may reach the coordinator after other brokers, and topic discovery soon drops a topic whose ACL was removed.
 */
const deferSubscription = Effect.fnUntraced(function*(
  member: Member,
  topics: ReadonlyArray<string>,
  error: MembershipError
): Effect.fn.Return<void> {
  member.sentTopics = topics
  member.resendAtMs = (yield* nowMs) + resubscribeDelayMs(++member.refusals)
  if (member.refusals < WARN_AFTER) return
  yield* Effect.logWarning(`${error.message}; new topics wait until the coordinator allows all of them`)
})

/** Sends one heartbeat. Returns the delay until the next, or Infinity if none is needed until something changes. */
const heartbeat = Effect.fnUntraced(function*(member: Member): Effect.fn.Return<number, MembershipError> {
  if (member.topics.length === 0 && member.owned.size === 0) {
    return (yield* leave(member, HEARTBEAT_TIMEOUT_MS)) ? Infinity : backoffOf(member, 20)
  }
  const { epoch, topics } = member
  const now = yield* nowMs
  if (now >= member.resendAtMs) member.sentTopics = null
  const hasChanges = epoch === 0 || member.mustSendOwned || !isSubscriptionSent(member)
  // The periodic full heartbeat is not a change, so no quick heartbeats follow it.
  if (now >= member.fullAtMs) member.sentTopics = null
  if (member.sentTopics === null) member.fullAtMs = now + FULL_HEARTBEAT_INTERVAL_MS
  const sendsSubscription = !isSubscriptionSent(member)
  member.mayBeInGroup = true
  const sent = send(member, epoch)
  // Changes made while this heartbeat is in flight go into the next one.
  member.mustSendOwned = false
  const result = yield* Effect.result(sent)
  if (Result.isFailure(result)) {
    const error = membershipError(member.groupId, "heartbeat", result.failure)
    return error.retriable ? yield* recordFailure(member, error) : yield* error
  }
  const response = result.success
  const toError = () => {
    const error = explainDenial(
      member.cluster,
      brokerError(consumerGroupHeartbeat.name, response.errorCode, "", response.errorMessage)
    )
    return membershipError(member.groupId, "heartbeat", error)
  }
  // A lost response can leave a stale entry for this member, which would block the join until its session expires.
  if (epoch === 0 && STALE_MEMBER_CODES.has(response.errorCode)) yield* leave(member, HEARTBEAT_TIMEOUT_MS)
  switch (classifyHeartbeatError(response.errorCode, epoch > 0)) {
    case "ok":
      if (member.failures >= WARN_AFTER) {
        yield* Effect.logInfo(`group ${member.groupId}: heartbeats succeed again`)
      }
      member.failures = 0
      member.quickHeartbeats = hasChanges ? QUICK_HEARTBEATS : Math.max(0, member.quickHeartbeats - 1)
      if (sendsSubscription) {
        member.sentTopics = topics
        member.refusals = 0
        member.resendAtMs = Infinity
      }
      apply(member, response)
      return nextHeartbeatDelayMs(member.quickHeartbeats, member.intervalMs)
    case "fenced": {
      const waitMs = yield* recordFailure(member, toError())
      member.setEpoch(0)
      member.isFenced = true
      // Rejoin immediately the first time. Repeated fencing (two members with one id) backs off.
      return member.failures === 1 ? 0 : waitMs
    }
    case "retry": {
      const waitMs = yield* recordFailure(member, toError())
      const isDenied = response.errorCode === TOPIC_AUTHORIZATION_FAILED
      if (isDenied && epoch > 0) yield* deferSubscription(member, topics, toError())
      else if (isDenied || response.errorCode === UNRELEASED_INSTANCE_ID) {
        const graceMs = isDenied ? ACL_PROPAGATION_MS : INSTANCE_RELEASE_MS
        if ((yield* nowMs) - member.failingSinceMs > graceMs) return yield* toError()
      }
      return waitMs
    }
    case "fatal":
      return yield* toError()
  }
})

/** Runs the heartbeat loop until interrupted. Fatal errors go to the `failed` handler. */
const keepMembership = (
  member: Member,
  options: MembershipOptions,
  revoking: FiberHandle.FiberHandle
): Effect.Effect<never> =>
  Effect.gen(function*() {
    while (true) {
      const changed = member.changed.next
      if (member.isFenced) {
        yield* loseAll(member, revoking)
        if (member.config.mayRejoin?.() === false) return yield* Effect.never
      }
      const isWaiting = yield* reconcile(member, options, revoking)
      const untilNext = yield* heartbeat(member)
      const waitMs = isWaiting && member.failures === 0 ? Math.min(untilNext, RESOLVE_RETRY_MS) : untilNext
      yield* waitMs === Infinity ? changed : Effect.asVoid(Effect.timeoutOption(changed, Math.max(1, waitMs)))
    }
  }).pipe(
    Effect.catchTag("MembershipError", (error) => Effect.andThen(member.handlers.failed(error), Effect.never))
  )

/**
 * Joins with the first `subscribe`. Leaves the group when the scope closes.
 * @see KIP-848, KIP-1082 (member ids), KIP-345 (static members)
 */
export const consumerMembership = (config: ConsumerOptions): MakeMembership =>
  Effect.fnUntraced(function*(options, handlers) {
    const member = new Member(options.groupId, config.memberId ?? (yield* newMemberId), config, handlers)
    yield* Effect.addFinalizer(() =>
      Effect.gen(function*() {
        if (!(yield* leave(member, options.closeTimeoutMs))) {
          yield* Effect.logWarning(
            `group ${member.groupId}: could not notify the coordinator that this member is leaving; its partitions are reassigned after the session timeout`
          )
        }
        yield* config.cluster.release(member.purpose)
      })
    )
    const revoking = yield* FiberHandle.make()
    const work = keepMembership(member, options, revoking)
    // Report defects to the consumer, which would otherwise hang.
    yield* Effect.forkScoped(
      Effect.catchDefect(work, (defect) => handlers.failed(handlerDefectError(options.groupId, defect)))
    )
    if (config.groupChanged !== undefined) {
      yield* Effect.forkScoped(config.groupChanged.forEach(() => {
        member.quickHeartbeats = QUICK_HEARTBEATS
        member.changed.notify()
      }))
    }
    return {
      subscribe: (topics) =>
        Effect.sync(() => {
          member.topics = topics
          member.changed.notify()
        }),
      commit: (positions, timeoutMs) => commitPositions(member, positions, timeoutMs),
      committed: (partitions, timeoutMs) => committedPositions(member, partitions, timeoutMs)
    }
  })
