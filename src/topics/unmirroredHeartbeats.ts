/**
 * Finds the heartbeat topics that a flow leaves out although its file selects them. Only a topic's records prove that it is one.
 *
 * - `offsets: equal` cannot mirror any, because they are compacted.
 * - A mirror with another separator has named the topic, as in `north_heartbeats`. The commands set heartbeat topics aside by their
 *   names, so they would wait for the end of this one, which never comes.
 */
import { Effect } from "effect"
import { offsetModeOf } from "../config/offsetMode.ts"
import type { ResolvedFlow } from "../config/types.ts"
import type { Cluster } from "../kafka/wire/cluster.ts"
import { findAnyMirrorsHeartbeats } from "./heartbeatContents.ts"
import { isHeartbeatTopic } from "../flow/heartbeatTopics.ts"
import type { MirroredTopic, TopicProblem } from "./selectTopics.ts"

const COMPACTED = "it holds a mirror's heartbeats, whose offsets a flow with offsets: equal cannot keep"
const OTHER_SEPARATOR =
  "it holds the heartbeats of a mirror that has another replication.policy.separator; name it in topic.mapping to mirror it anyway"

/** `isUnknown`: the flow has no state for the topic. Otherwise a failover must be able to move it and to bring it back. */
export const findUnmirroredHeartbeats = Effect.fnUntraced(function*(
  flow: ResolvedFlow,
  source: Cluster,
  topics: ReadonlyArray<MirroredTopic>,
  isUnknown: (topic: MirroredTopic) => boolean
): Effect.fn.Return<ReadonlyArray<TopicProblem>> {
  const { keepsOffsets } = offsetModeOf(flow)
  const candidates = topics
    .filter((topic) => keepsOffsets || (isUnknown(topic) && !isHeartbeatTopic(flow, topic.source)))
    .map((topic) => ({ name: topic.source, id: topic.sourceId }))
  const found = yield* findAnyMirrorsHeartbeats(flow, source, candidates)
  return [...found].map((topic) => ({ topic, reason: keepsOffsets ? COMPACTED : OTHER_SEPARATOR }))
})
