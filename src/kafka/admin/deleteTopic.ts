import { Effect } from "effect"
import type { Cluster, TopicMetadata } from "../wire/cluster.ts"
import { brokerError, type WireError } from "../wire/errors.ts"
import { explainDenial } from "../wire/denied.ts"
import { deleteTopics } from "../wire/messages/deleteTopics.ts"
import { NONE, UNKNOWN_TOPIC_ID, UNKNOWN_TOPIC_OR_PARTITION } from "../wire/protocol/errorCodes.ts"
import { ZERO_UUID } from "../wire/protocol/schema.ts"
import { isTopicId } from "../wire/topicId.ts"

const TIMEOUT_MS = 30_000

/**
 * Returns null, or the reason why the topic was not deleted. The request has the topic's id if the cluster has ids, so that a late
 * one cannot delete a new topic of the same name.
 */
export const deleteTopic = (
  cluster: Cluster,
  { id, name }: Pick<TopicMetadata, "id" | "name">
): Effect.Effect<string | null, WireError> =>
  cluster.retrying(
    Effect.gen(function*() {
      const response = yield* cluster.request(
        { kind: "controller" },
        deleteTopics,
        (version) =>
          version >= 6
            ? {
              topics: [isTopicId(id) ? { name: null, topicId: id } : { name, topicId: ZERO_UUID }],
              timeoutMs: TIMEOUT_MS
            }
            : { topicNames: [name], timeoutMs: TIMEOUT_MS },
        { timeoutMs: 2 * TIMEOUT_MS }
      )
      const found = response.responses[0]
      const code = found?.errorCode ?? NONE
      if (code === NONE || code === UNKNOWN_TOPIC_OR_PARTITION || code === UNKNOWN_TOPIC_ID) return null
      const detail = found?.errorMessage ?? null
      const error = explainDenial(cluster, brokerError("DeleteTopics", code, `topic ${name}`, detail))
      return error.class === "retriable" || error.class === "refresh" ? yield* error : error.message
    }),
    { destination: { kind: "controller" } }
  )
