/** Confirms that topics do not exist. A topic that an ACL hides does not count. */
import { Effect } from "effect"
import type { Cluster } from "../wire/cluster.ts"
import type { WireError } from "../wire/errors.ts"
import { metadata } from "../wire/messages/metadata.ts"
import { UNKNOWN_TOPIC_OR_PARTITION } from "../wire/protocol/errorCodes.ts"

/**
 * The topics that the cluster reports as unknown. Ignores a response from another cluster, since the addresses may have been
 * repointed. Also ignores a response that lists no brokers: a ZooKeeper-mode broker that has just started knows no
 * brokers and no topics. Sends no request for an empty list.
 */
export const findUnknownTopics = Effect.fnUntraced(function*(
  cluster: Cluster,
  clusterId: string,
  names: Iterable<string>
): Effect.fn.Return<ReadonlySet<string>, WireError> {
  const request = { topics: [...new Set(names)].map((name) => ({ name })), allowAutoTopicCreation: false }
  if (request.topics.length === 0) return new Set()
  const response = yield* cluster.retrying(cluster.request({ kind: "any" }, metadata, request, { minVersion: 4 }))
  const topics = response.brokers.length === 0 || response.clusterId !== clusterId ? [] : response.topics
  return new Set(topics.flatMap(({ errorCode, name }) => errorCode === UNKNOWN_TOPIC_OR_PARTITION ? name ?? [] : []))
})
