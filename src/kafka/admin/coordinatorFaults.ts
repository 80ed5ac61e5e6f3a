/**
 * Finds out why a cluster cannot run one of its coordinators. Each keeps its state in an internal topic, which the brokers create
 * at first use, by default with three replicas. If they cannot, a client only gets retriable errors, or no response at all.
 */
import { Effect } from "effect"
import type { Cluster, TopicMetadata } from "../wire/cluster.ts"
import { orIfDenied } from "../wire/denied.ts"
import { brokerError, type WireError } from "../wire/errors.ts"
import { describeShareGroupOffsets } from "../wire/messages/describeShareGroupOffsets.ts"
import { findCoordinator } from "../wire/messages/findCoordinator.ts"
import { produce } from "../wire/messages/produce.ts"
import { COORDINATOR_NOT_AVAILABLE, NONE, UNKNOWN_TOPIC_OR_PARTITION } from "../wire/protocol/errorCodes.ts"
import { ZERO_UUID } from "../wire/protocol/schema.ts"
import { isRetriable } from "../wire/retry.ts"
import { MIN_ISR } from "./createTopics.ts"
import { describeBrokerConfigs, describeTopicConfigs, valuesOf } from "./describeConfigs.ts"
import { findTopic } from "./internalTopic.ts"

/** Each coordinator's topic, and the broker configs with which it is created. */
export const COORDINATORS = {
  group: {
    topic: "__consumer_offsets",
    replicasConfig: "offsets.topic.replication.factor",
    minIsrConfig: MIN_ISR
  },
  transaction: {
    topic: "__transaction_state",
    replicasConfig: "transaction.state.log.replication.factor",
    minIsrConfig: "transaction.state.log.min.isr"
  },
  share: {
    topic: "__share_group_state",
    replicasConfig: "share.coordinator.state.topic.replication.factor",
    minIsrConfig: "share.coordinator.state.topic.min.isr"
  }
} as const

export type CoordinatorKind = keyof typeof COORDINATORS

/** The topic needs more replicas than there are brokers. */
export interface TooFewBrokers {
  readonly cause: "too-few-brokers"
  readonly brokers: number
  /** Null if the broker config cannot be read. */
  readonly replicas: number | null
}

/** The topic rejects every write, because it has fewer replicas than must be in sync. */
export interface TooFewReplicas {
  readonly cause: "too-few-replicas"
  readonly replicas: number
  readonly minIsr: number
  readonly topicExists: boolean
}

export type CoordinatorFault = TooFewBrokers | TooFewReplicas

export const DEFAULT_REPLICAS = 3
/** How long a coordinator gets to disprove the broker config, and how long it gets if its silence is the only evidence. */
const SHORT_PROBE_MS = 3_000
const LONG_PROBE_MS = 8_000
const PROBE_RETRIES = 3
/** How long the client tries to send the share coordinator's probe. default.api.timeout.ms could be shorter than one probe. */
const PROBE_DEADLINE_MS = 60_000
/** From Kafka 3.7, which added this version, a broker requires at most as many in-sync replicas as a partition has. */
const CAPPED_MIN_ISR_PRODUCE_VERSION = 10

const PROBE_PURPOSE = "share-coordinator-probe"

/**
 * Only brokers may look up a share coordinator, so this sends a request that the group coordinator must pass on to it. That
 * coordinator learns of a new topic later than the broker's metadata does. Until then it responds by itself, without an error
 * and without the topic's id, which says nothing about the share coordinator.
 */
const askShareCoordinator = Effect.fnUntraced(function*(
  cluster: Cluster,
  groupId: string,
  topicName: string,
  timeoutMs: number
) {
  const request = { groups: [{ groupId, topics: [{ topicName, partitions: [0] }] }] }
  const options = { purpose: PROBE_PURPOSE, timeoutMs }
  const [group] =
    (yield* cluster.request({ kind: "group", key: groupId }, describeShareGroupOffsets, request, options)).groups
  const [topic] = group?.topics ?? []
  const isTopicUnknown = topic?.topicId === ZERO_UUID && topic.partitions[0]?.errorCode === NONE
  const code = isTopicUnknown ? UNKNOWN_TOPIC_OR_PARTITION : group?.errorCode ?? NONE
  if (code !== NONE) return yield* brokerError(describeShareGroupOffsets.name, code, groupId)
})

const isShareCoordinatorSilent = Effect.fnUntraced(function*(cluster: Cluster, groupId: string, timeoutMs: number) {
  const to = { kind: "group", key: groupId } as const
  // Each attempt chooses its topic, because the last one may have been deleted.
  const isUnanswered = Effect.flatMap(
    cluster.allTopics,
    ([topic]) =>
      askShareCoordinator(cluster, groupId, topic?.name ?? COORDINATORS.group.topic, timeoutMs).pipe(
        Effect.as(false),
        Effect.catchIf(
          (error) => error._tag === "ConnectionError" && error.kind === "timeout" && error.outcome === "unknown",
          () => Effect.succeed(true)
        )
      )
  )
  // A broker that is too busy to take the request has not shown that the coordinator works, so that is an error.
  return yield* cluster.retrying(isUnanswered, { destination: to, timeoutMs: PROBE_DEADLINE_MS }).pipe(
    Effect.catchIf((error) => !isRetriable(error), () => Effect.succeed(false)),
    Effect.ensuring(cluster.release(PROBE_PURPOSE))
  )
})

/** Makes the brokers create the coordinator's topic if they can, as any client's first request does. A denial proves nothing. */
const isSilent = Effect.fnUntraced(function*(cluster: Cluster, kind: CoordinatorKind, key: string, timeoutMs: number) {
  const to = { kind: kind === "share" ? "group" : kind, key } as const
  // A probe that got no response at all proves nothing: the link may be slow, or this process busy.
  const probe = Effect.retry(cluster.negotiate(to, findCoordinator, { timeoutMs }), {
    times: PROBE_RETRIES,
    while: (error) => error._tag === "ConnectionError" && error.kind === "timeout"
  })
  const isMissing = yield* Effect.match(probe, {
    onSuccess: () => false,
    onFailure: (error) => error._tag === "BrokerError" && error.code === COORDINATOR_NOT_AVAILABLE
  })
  return isMissing || (kind === "share" && (yield* isShareCoordinatorSilent(cluster, key, timeoutMs)))
})

const toCount = (value: string | undefined): number | null => /^\d+$/.test(value ?? "") ? Number(value) : null

const findTooFewReplicas = Effect.fnUntraced(function*(
  cluster: Cluster,
  replicas: number | null,
  readMinIsr: Effect.Effect<string | undefined, WireError>,
  topicExists: boolean
): Effect.fn.Return<TooFewReplicas | null, WireError> {
  const produceVersion = yield* cluster.retrying(cluster.negotiate({ kind: "any" }, produce)).pipe(
    Effect.catchTag("UnsupportedError", () => Effect.succeed(Infinity))
  )
  if (replicas === null || produceVersion >= CAPPED_MIN_ISR_PRODUCE_VERSION) return null
  const minIsr = toCount(yield* readMinIsr) ?? 1
  return minIsr > replicas ? { cause: "too-few-replicas", replicas, minIsr, topicExists } : null
})

const checkExistingTopic = (cluster: Cluster, { name, partitions }: TopicMetadata) => {
  const readMinIsr = Effect.suspend(() => describeTopicConfigs(cluster, [name], [MIN_ISR])).pipe(
    Effect.map((found) => found.get(name)),
    Effect.map((described) => described?.ok === true ? valuesOf(described.settings).get(MIN_ISR) : undefined)
  )
  return findTooFewReplicas(cluster, partitions[0]?.replicas.length ?? null, readMinIsr, true)
}

/**
 * Null if nothing shows that the coordinator cannot work. One that is down at the moment has no fault. `key` is a group id or a
 * transactional id that the principal may describe.
 */
export const findCoordinatorFault = Effect.fnUntraced(function*(
  cluster: Cluster,
  kind: CoordinatorKind,
  key: string
): Effect.fn.Return<CoordinatorFault | null, WireError> {
  const { minIsrConfig, replicasConfig, topic } = COORDINATORS[kind]
  const findVisibleTopic = orIfDenied(Effect.suspend(() => findTopic(cluster, topic)), undefined)
  const existing = yield* findVisibleTopic
  if (existing !== undefined) return yield* checkExistingTopic(cluster, existing)
  const configs = yield* describeBrokerConfigs(cluster, [replicasConfig, minIsrConfig])
  const replicas = toCount(configs?.get(replicasConfig))
  const brokers = (yield* cluster.retrying(cluster.brokers)).length
  if ((replicas ?? DEFAULT_REPLICAS) <= brokers) {
    return yield* findTooFewReplicas(cluster, replicas, Effect.succeed(configs?.get(minIsrConfig)), false)
  }
  // The count proves nothing by itself: KRaft also places replicas on brokers that are down, and an ACL may hide the topic.
  if (!(yield* isSilent(cluster, kind, key, replicas === null ? LONG_PROBE_MS : SHORT_PROBE_MS))) return null
  return (yield* findVisibleTopic) === undefined ? { cause: "too-few-brokers", brokers, replicas } : null
})
