/** The topics that a flow writes for MirrorMaker 2's clients: heartbeats, checkpoints and offset syncs. */
import { Effect } from "effect"
import type { ResolvedFlow } from "../config/types.ts"
import { readTopicDefaults } from "../kafka/admin/createTopics.ts"
import type { Cluster } from "../kafka/wire/cluster.ts"
import { checkpointsTopic, offsetSyncsTopic } from "./naming.ts"
import { HEARTBEATS } from "../flow/heartbeatTopics.ts"
import { listAnyTimestamp } from "../kafka/admin/timestampLimits.ts"
import { CLEANUP_POLICY } from "./topicLimits.ts"

export interface EmittedTopic {
  readonly end: "source" | "target"
  readonly name: string
  readonly replicas: number
}

/** Each is created with its first record. Only heartbeats are certain to have one. */
export const listEmittedTopics = ({ offsets, sourceAlias, targetAlias }: ResolvedFlow): ReadonlyArray<EmittedTopic> => {
  const topics: Array<EmittedTopic> = []
  if (offsets.checkpoints) {
    const name = checkpointsTopic(sourceAlias, offsets.internalSeparator)
    topics.push({ end: "target", name, replicas: offsets.checkpointsReplicas })
  }
  for (const [end, other] of [["source", targetAlias], ["target", sourceAlias]] as const) {
    if (offsets.heartbeats && [end, "both"].includes(offsets.heartbeatsAt)) {
      topics.push({ end, name: HEARTBEATS, replicas: offsets.heartbeatsReplicas })
    }
    if (offsets.offsetSyncs && offsets.offsetSyncsAt === end) {
      topics.push({
        end,
        name: offsetSyncsTopic(other, offsets.internalSeparator),
        replicas: offsets.offsetSyncsReplicas
      })
    }
  }
  return topics
}

/** The records have onceover's clock, which may differ from the broker's. */
export const readEmittedConfigs = (admin: Cluster, name: string) =>
  Effect.map(
    readTopicDefaults(admin, [name]),
    (defaults) => [{ name: CLEANUP_POLICY, value: "compact" }, ...listAnyTimestamp(defaults)]
  )
