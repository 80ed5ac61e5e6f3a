/** Sends every Fetch request, and handles what all fetchers have in common: topics without ids, and quotas. */
import { Effect } from "effect"
import type { Cluster, Destination, RequestOptions } from "../cluster.ts"
import { brokerError, type WireError } from "../errors.ts"
import { explainDenial } from "../denied.ts"
import { fetch } from "../messages/fetch.ts"
import { type RequestOf, type ResponseOf, ZERO_UUID } from "../protocol/schema.ts"
import { NONE, UNKNOWN_SERVER_ERROR } from "../protocol/errorCodes.ts"
import { monotonicMs } from "../retry.ts"
import { isTopicId } from "../topicId.ts"
import { partitionName, type SourcePartition } from "../partitionName.ts"

/** The newest version that names topics; later ones have their ids. */
const BY_NAME = 12

/**
 * A broker responds to a throttled Fetch without any partition. Outside a fetch session that would read as a missing
 * partition or as the end of the log, so the request is repeated after the throttle, with a smaller limit.
 *
 * Brokers may offer versions with topic ids while topics have none yet; those topics are fetched by name.
 * `hasIds`: whether all topics have one, including those of the session that the request does not name.
 */
export const sendFetch = Effect.fnUntraced(function*(
  cluster: Cluster,
  to: Destination,
  request: RequestOf<typeof fetch> & { readonly maxBytes: number },
  options: RequestOptions,
  hasIds = request.topics.every(({ topicId = ZERO_UUID }) => isTopicId(topicId))
): Effect.fn.Return<ResponseOf<typeof fetch>, WireError> {
  const { quotas } = cluster
  const broker = to.kind === "broker" ? to.id : -1
  const clock = yield* Effect.clockWith(Effect.succeed)
  const sendOptions = { ...options, waitsForQuota: true, ...(hasIds ? {} : { maxVersion: BY_NAME }) }
  while (true) {
    const maxBytes = quotas.fetchPace(broker).maxBytes(request.maxBytes, monotonicMs(clock))
    const response = yield* cluster.request(to, fetch, { ...request, maxBytes }, sendOptions)
    quotas.fetched(broker, maxBytes, response, clock)
    const isDiscarded = response.throttleTimeMs > 0 && response.errorCode === 0 && response.responses.length === 0
    if (!isDiscarded || request.sessionEpoch !== undefined) return response
  }
})

/** Fetches one partition, outside a fetch session. Fails on any error code. */
export const fetchOnePartition = Effect.fnUntraced(function*(
  cluster: Cluster,
  to: Destination,
  { partition, topic, topicId }: SourcePartition,
  fetchOffset: number,
  { maxBytes, maxWaitMs, readCommitted }: {
    readonly maxBytes: number
    readonly maxWaitMs: number
    readonly readCommitted?: boolean
  },
  options: RequestOptions
) {
  const response = yield* sendFetch(cluster, to, {
    maxWaitMs,
    minBytes: 1,
    maxBytes,
    isolationLevel: readCommitted === true ? 1 : 0,
    topics: [{ topic, topicId, partitions: [{ partition, fetchOffset, partitionMaxBytes: maxBytes }] }]
  }, options)
  const found = response.responses[0]?.partitions[0]
  const code = response.errorCode === NONE ? found?.errorCode ?? UNKNOWN_SERVER_ERROR : response.errorCode
  if (found !== undefined && code === NONE) return found
  return yield* explainDenial(cluster, brokerError(fetch.name, code, partitionName(topic, partition)))
})
