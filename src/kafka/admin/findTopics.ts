import type { Effect } from "effect"
import type { Cluster, TopicMetadata } from "../wire/cluster.ts"
import type { WireError } from "../wire/errors.ts"

/** Fresh metadata of those topics that exist, with retries. Sends no request for an empty list. */
export const findTopics = (
  cluster: Cluster,
  names: Iterable<string>
): Effect.Effect<ReadonlyMap<string, TopicMetadata>, WireError> => cluster.retrying(cluster.topics([...new Set(names)]))
