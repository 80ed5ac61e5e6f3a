import { Effect } from "effect"
import type { Cluster, TopicMetadata } from "../wire/cluster.ts"
import { OperationFailed, type WireError } from "../wire/errors.ts"

/** Fresh metadata of those topics that exist, with retries. Sends no request for an empty list. */
export const findTopics = (
  cluster: Cluster,
  names: Iterable<string>
): Effect.Effect<ReadonlyMap<string, TopicMetadata>, WireError> => cluster.retrying(cluster.topics([...new Set(names)]))

/** Fails unless the cluster reports each topic as unknown. Only a request for one topic shows that it is denied. */
export const confirmDeleted = (cluster: Cluster, names: Iterable<string>): Effect.Effect<void, WireError> =>
  Effect.forEach(new Set(names), (name) =>
    Effect.filterOrFail(
      findTopics(cluster, [name]),
      (found) => found.size === 0,
      () => new OperationFailed("unreadable", `"${cluster.name}" has listed the topic ${name} only just now`)
    ), { discard: true })
