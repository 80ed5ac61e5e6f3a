/** Sends one request to each leader of some partitions, without retries. Never fails: the result lists unreachable partitions. */
import { Effect } from "effect"
import type { Cluster, Destination, RequestOptions } from "../../kafka/wire/cluster.ts"
import { UNKNOWN_SERVER_ERROR } from "../../kafka/wire/protocol/errorCodes.ts"
import type { ConnectionError, WireError } from "../../kafka/wire/errors.ts"
import { kafkaError } from "../../kafka/wire/protocol/kafkaErrors.ts"
import { queryLeader } from "../../kafka/admin/listOffsets.ts"
import {
  type PartitionErrorCode,
  type PartitionsByTopic,
  type PartitionsResponse,
  sendToLeaders
} from "../../kafka/admin/sendToLeaders.ts"
import { LATEST } from "../../kafka/wire/messages/listOffsets.ts"
import { partitionNameOf, type TopicPartition } from "../../kafka/wire/partitionName.ts"
import { formatMs } from "../../util/text.ts"

/** The default request timeout. Callers retry later. */
export const TIMEOUT_MS = 3_000

export interface RequestContext {
  readonly cluster: Cluster
  readonly purpose: string
  readonly timeoutMs?: number | undefined
}

export interface UnreachablePartitions<P> {
  /** Partitions to retry: they have no leader, or it did not respond or returned a retriable error. */
  readonly later: ReadonlyArray<P>
  /** Set if a broker did not respond at all. */
  readonly connectionError?: Pick<ConnectionError, "message" | "isAvoided"> | undefined
}

/** A partition is in neither list if its leader permanently rejects the request (a missing ACL, an older broker). */
export interface LeaderResults<P, A> extends UnreachablePartitions<P> {
  readonly found: ReadonlyArray<readonly [P, A]>
}

/** A request about partitions, and how to read each partition's part of the response. */
export interface LeaderRequest<R extends PartitionErrorCode, A> {
  readonly api: string
  readonly send: (
    cluster: Cluster,
    leader: Destination,
    led: PartitionsByTopic,
    options: RequestOptions
  ) => PartitionsResponse<R>
  readonly read: (part: R) => A
}

/**
 * The timeout excludes quota throttling: these requests share the producer's connection, whose next write would be throttled
 * too.
 */
export const requestOptions = ({ purpose, timeoutMs = TIMEOUT_MS }: RequestContext): RequestOptions => ({
  purpose,
  timeoutMs,
  waitsForQuota: true
})

/** UNKNOWN_SERVER_ERROR counts as retriable: it does not show that the request is denied or unsupported. */
const isRetriable = (code: number): boolean =>
  code === UNKNOWN_SERVER_ERROR || ["retriable", "refresh", "coordinator"].includes(kafkaError(code).class)

/** True if the broker did not execute the request and never will: a missing ACL, an older broker. */
export const isPermanentRejection = (error: WireError): boolean =>
  error._tag === "UnsupportedError" || (error._tag === "BrokerError" && !isRetriable(error.code))

/** Whether the request was sent and got no response, so the broker may yet execute it. */
export const mayStillArrive = (error: WireError): boolean =>
  error._tag === "ProtocolError" || (error._tag === "ConnectionError" && error.outcome !== "unsent")

const connectionErrorOf = (error: WireError): ConnectionError | undefined =>
  error._tag === "ConnectionError" ? error : undefined

/** If the Metadata request is rejected, retries topic by topic, so that one denied topic does not hide the others. */
const fetchLeaders = (cluster: Cluster, names: ReadonlyArray<string>): ReturnType<Cluster["leaders"]> =>
  Effect.catchTag(cluster.leaders(names), "BrokerError", () =>
    Effect.map(
      Effect.forEach(names.length > 1 ? names : [], (name) => fetchLeaders(cluster, [name])),
      (each) => new Map(each.flatMap((one) => [...one]))
    ))

/** Sends to all leaders concurrently. */
export const queryPartitions = Effect.fnUntraced(function*<P extends TopicPartition, R extends PartitionErrorCode, A>(
  context: RequestContext,
  { api, read, send }: LeaderRequest<R, A>,
  requested: ReadonlyArray<P>
): Effect.fn.Return<LeaderResults<P, A>> {
  if (requested.length === 0) return { found: [], later: [] }
  const { cluster, timeoutMs = TIMEOUT_MS } = context
  const partitions = new Map<string, Array<number>>()
  for (const [topic, list] of Map.groupBy(requested, (at) => at.topic)) {
    partitions.set(
      topic,
      list.map((at) => at.partition)
    )
  }
  const topics = yield* Effect.result(Effect.timeout(fetchLeaders(cluster, [...partitions.keys()]), timeoutMs))
  if (topics._tag === "Failure") {
    const { failure } = topics
    const connectionError = failure._tag === "TimeoutError"
      ? { message: `no response within ${formatMs(timeoutMs)}` }
      : connectionErrorOf(failure)
    return { found: [], later: requested, connectionError }
  }
  const remaining = new Map(requested.map((at) => [partitionNameOf(at), at]))
  const found: Array<readonly [P, A]> = []
  const request = (leader: Destination, led: PartitionsByTopic) => send(cluster, leader, led, requestOptions(context))
  const errors = yield* sendToLeaders(cluster, api, topics.success, partitions, request, (name, part) => {
    const at = remaining.get(name)
    if (at !== undefined) found.push([at, read(part)])
    remaining.delete(name)
  })
  for (const [name, error] of errors) {
    // A failed lookup of the leader's address says nothing about the request.
    if (isPermanentRejection(error) && (error._tag !== "BrokerError" || error.api === api)) remaining.delete(name)
  }
  const later = [...remaining.values()]
  for (const { topic } of later) yield* cluster.invalidate(topic)
  return { found, later, connectionError: errors.values().map(connectionErrorOf).find((error) => error !== undefined) }
})

const LIST_STABLE_OFFSETS: LeaderRequest<PartitionErrorCode & { readonly offset: number }, number> = {
  api: "ListOffsets",
  send: (cluster, leader, led, options) =>
    queryLeader(cluster, leader, led, { timestamp: LATEST, committed: true }, options),
  read: ({ offset }) => offset
}

/** Every transaction below the last stable offset has ended, with a marker that all in-sync replicas have. */
export const lastStableOffsets = <P extends TopicPartition>(
  context: RequestContext,
  requested: ReadonlyArray<P>
): Effect.Effect<LeaderResults<P, number>> => queryPartitions(context, LIST_STABLE_OFFSETS, requested)
