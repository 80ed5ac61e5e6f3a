/**
 * The interface to one Kafka cluster: metadata, API versions, features and requests. client/clusterClient.ts implements
 * it for real brokers; tests and simulations have their own implementations.
 *
 * Every implementation guarantees that `request` sends at most once (the caller retries, or uses `retrying`), that
 * requests with different `purpose`s never block each other, and that a request succeeds or fails within `timeoutMs`.
 */
import type { Effect } from "effect"
import type { RequestSize } from "./client/requestSize.ts"
import type { Quotas } from "./client/throttle.ts"
import type { WireError } from "./errors.ts"
import type { Api, ApiHead, Decoded, Encoded } from "./protocol/schema.ts"
import type { ClusterAddress } from "./clusterAddress.ts"

export interface BrokerNode {
  readonly id: number
  readonly host: string
  readonly port: number
  readonly rack: string | null
}

export interface PartitionMetadata {
  readonly partition: number
  /** -1 if the partition has no leader. */
  readonly leader: number
  readonly leaderEpoch: number
  readonly replicas: ReadonlyArray<number>
  readonly isr: ReadonlyArray<number>
}

export interface TopicMetadata {
  readonly name: string
  /** base64url, 22 characters; ZERO_UUID where the broker is older than topic ids (2.8). */
  readonly id: string
  readonly internal: boolean
  /** Ordered by partition number. */
  readonly partitions: ReadonlyArray<PartitionMetadata>
}

/** Which broker a request is for. */
export type Destination =
  | { readonly kind: "any" }
  | { readonly kind: "controller" }
  | { readonly kind: "broker"; readonly id: number }
  /** The coordinator of a group (also a share group). */
  | { readonly kind: "group"; readonly key: string }
  /** The coordinator of a transactional id. */
  | { readonly kind: "transaction"; readonly key: string }

export interface RequestOptions {
  /** Requests with different purposes use different connections. Default: "control". */
  readonly purpose?: string
  /** The total time allowed for the response. Default: request.timeout.ms. A long poll must add its own wait. */
  readonly timeoutMs?: number
  /** Bounds on the negotiated API version. */
  readonly maxVersion?: number
  readonly minVersion?: number
  /** Excludes throttle time (KIP-219) from the timeout. For callers that have nothing else to do meanwhile. */
  readonly waitsForQuota?: boolean
}

/**
 * - login: TLS or SASL fails, or there is no token or ticket.
 * - unreachable: the address cannot be resolved, or the connection is refused or closed.
 * - silent: connection attempts or requests get no response.
 */
export const BROKER_PROBLEM_CAUSES = ["login", "unreachable", "silent"] as const

/** Why a client cannot use a broker. */
export interface BrokerProblem {
  /** "host:port" */
  readonly address: string
  readonly cause: (typeof BROKER_PROBLEM_CAUSES)[number]
  /** Starts with the address that failed, which may be that of a token endpoint. */
  readonly message: string
}

/** What shows that two brokers are in one cluster. "topics" compares those too, for clusters that may share an id. */
export type AddressCheck = "id" | "topics"

export interface Cluster {
  /** The alias from the configuration. */
  readonly name: string
  /** For messages: "User:mirror", or "the principal" if only the brokers know its name. */
  readonly principal: string
  /** The client logs in with MSK's IAM, so ACLs do not apply to it. */
  readonly usesIam: boolean
  /** For the commands in messages. */
  readonly address: ClusterAddress
  /** The throttling that the brokers have applied to this client. */
  readonly quotas: Quotas
  /** What this client has learned about the largest request that its brokers read. */
  readonly requestSize: RequestSize
  /** At most one for each broker. A problem is cleared once the broker works again or has left the cluster. */
  readonly problems: () => ReadonlyArray<BrokerProblem>
  /** The brokers that have failed or not responded for five seconds. That is sooner than `problems` calls a broker silent. */
  readonly listUnreached: () => ReadonlyArray<Omit<BrokerProblem, "message">>
  /** When this client last lost touch with the partition's leader, which may have restarted then. A wall-clock time, or 0. */
  readonly findInterruption: (topic: string, partition: number) => number
  /** When a broker last responded to a request, on the wall clock. Null if none has. */
  readonly findLastResponse: () => number | null
  /** Whether every broker responds within two seconds, besides the time of a login. The outcome also updates the two lists above. */
  readonly probeBrokers: Effect.Effect<boolean>
  /** How many brokers it knows of: those of the last metadata or, without any, the bootstrap servers. */
  readonly countBrokers: () => number
  readonly clusterId: Effect.Effect<string, WireError>
  /** The id of another cluster that now responds at this one's addresses, or null. Sends no request until one has responded. */
  readonly findOtherCluster: Effect.Effect<string | null>
  /**
   * Fails if an advertised address leads to another cluster, or if none responds. Otherwise describes the brokers that are
   * unreachable. Call it right after `clusterId`, because any other request may go to an advertised address.
   */
  readonly checkAddresses: (check: AddressCheck) => Effect.Effect<ReadonlyArray<string>, WireError>
  /**
   * Why a new client could not connect through bootstrap.servers, although this one reaches the cluster at the addresses that it has
   * learned. Null if it could, or if the cluster is down.
   */
  readonly checkBootstrap: Effect.Effect<string | null>
  /**
   * Drops the brokers that the others no longer list, and fails if no second broker responds. The client does that by itself within
   * seconds. Call it before an end offset is taken as proof that records are lost, or that none is.
   */
  readonly confirmBrokers: Effect.Effect<void, WireError>
  /**
   * The highest finalized level of each feature ("share.version" -> 2). Cached for metadata.max.age.ms, and after that until a
   * broker responds that knows them.
   */
  readonly features: Effect.Effect<ReadonlyMap<string, number>, WireError>
  /** Brokers with a problem come last. */
  readonly brokers: Effect.Effect<ReadonlyArray<BrokerNode>, WireError>
  /**
   * Sends one request without retries. Fails with UnsupportedError if client and broker have no version in common. The
   * caller must check the error codes in the response. `value` may be a function of the negotiated version.
   */
  readonly request: <Req, Res>(
    to: Destination,
    api: Api<Req, Res>,
    value: Encoded<Req> | ((version: number) => Encoded<Req>),
    options?: RequestOptions
  ) => Effect.Effect<Decoded<Res>, WireError>
  /** The version that `request` would use. Fails with UnsupportedError if there is none. */
  readonly negotiate: (to: Destination, api: ApiHead, options?: RequestOptions) => Effect.Effect<number, WireError>
  /**
   * Requests fresh metadata. Topics that do not exist or are not authorized are absent from the result, but the call
   * fails if the broker denies all of them, or has any other error for one. To get a topic's denial, request that topic alone.
   */
  readonly topics: (names: ReadonlyArray<string>) => Effect.Effect<ReadonlyMap<string, TopicMetadata>, WireError>
  readonly allTopics: Effect.Effect<ReadonlyArray<TopicMetadata>, WireError>
  /** A partition's leader, cached if possible. Retries for up to `default.api.timeout.ms` while there is no leader. */
  readonly leader: (topic: string, partition: number) => Effect.Effect<PartitionMetadata, WireError>
  /**
   * Like `topics`, but uses the cache for topics whose partitions all have leaders. Does not retry, so a leader may
   * be -1. A topic with any error is absent, so the result does not show that a topic is deleted.
   */
  readonly leaders: (names: ReadonlyArray<string>) => Effect.Effect<ReadonlyMap<string, TopicMetadata>, WireError>
  /** Looks a topic up by id in the cache, and requests metadata on a miss. */
  readonly topicById: (id: string) => Effect.Effect<TopicMetadata | null, WireError>
  /** Drops a topic's cached metadata, for example after NOT_LEADER_OR_FOLLOWER. */
  readonly invalidate: (topic: string) => Effect.Effect<void>
  /** Caches a leader hint from a response (KIP-951). Hints with an older epoch are ignored. */
  readonly learnLeader: (
    topic: string,
    partition: number,
    leader: { readonly id: number; readonly epoch: number },
    endpoint?: BrokerNode
  ) => Effect.Effect<void>
  /** Drops a cached coordinator, after NOT_COORDINATOR, COORDINATOR_NOT_AVAILABLE or a disconnect. */
  readonly invalidateCoordinator: (to: Destination) => Effect.Effect<void>
  /**
   * Retries an effect on retriable errors for up to `timeoutMs` (default: `default.api.timeout.ms`), refreshing metadata
   * or the coordinator as needed. Backoff is exponential with jitter, from `retry.backoff.ms` to `retry.backoff.max.ms`.
   */
  readonly retrying: <A, R>(
    effect: Effect.Effect<A, WireError, R>,
    options?: { readonly timeoutMs?: number; readonly destination?: Destination; readonly topic?: string }
  ) => Effect.Effect<A, WireError, R>
  /** Closes the connections of a purpose, for example when a lane stops. */
  readonly release: (purpose: string) => Effect.Effect<void>
}
