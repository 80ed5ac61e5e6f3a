/**
 * A Fetch below the end offset can return no batch and no error. Either compaction has removed the rest of the log, or
 * the broker could not read its remote storage in time (KIP-405), and the response does not show which. The topic's
 * configs do.
 */
import { Effect } from "effect"
import type { Cluster } from "../wire/cluster.ts"
import { BrokerError, type WireError } from "../wire/errors.ts"
import { REQUEST_TIMED_OUT } from "../wire/protocol/errorCodes.ts"
import { describeTopicConfigs, type TopicConfigResult, valuesOf } from "./describeConfigs.ts"
import { partitionName, type TopicPartition } from "../wire/partitionName.ts"

/** The topic configs that enable tiered storage. Apache Kafka does not tier compacted topics, but Confluent and Redpanda do. */
export const TIERING_CONFIGS = ["remote.storage.enable", "confluent.tier.enable", "redpanda.remote.read"]

/** A broker reads the wait for its share groups once, from its static configuration. */
export const SLOW_REMOTE_STORAGE =
  "remote storage is slow or throttled: raise remote.fetch.max.wait.ms on its brokers (for share mode, in server.properties, and restart them), or remote.log.manager.fetch.max.bytes.per.second"

export const hasTieredStorage = (described: TopicConfigResult | undefined): boolean =>
  described?.ok === true &&
  described.settings.some(({ name, value }) => TIERING_CONFIGS.includes(name) && value === "true")

export class EmptyFetch extends BrokerError {}

/** Succeeds if only compaction can explain an empty response at the offset. Otherwise fails with a retriable error. */
export const confirmCompacted = Effect.fnUntraced(function*(
  cluster: Cluster,
  { partition, topic }: TopicPartition,
  offset: number
): Effect.fn.Return<void, WireError> {
  const described = (yield* describeTopicConfigs(cluster, [topic])).get(topic)
  const configs = valuesOf(described?.ok === true ? described.settings : [])
  const isTiered = hasTieredStorage(described)
  if (!isTiered && configs.get("cleanup.policy")?.includes("compact") === true) return
  const remedy = isTiered
    ? `Its ${SLOW_REMOTE_STORAGE}`
    : described?.ok === false
    ? `Whether compaction removed the records could not be determined: ${described.reason}`
    : "The topic is not compacted: check the broker's log. If it was compacted earlier, the partition's next record ends this"
  const detail = `"${cluster.name}" returns no records at offset ${offset}, below the end offset. ${remedy}`
  const subject = partitionName(topic, partition)
  return yield* new EmptyFetch({ api: "Fetch", code: REQUEST_TIMED_OUT, subject, detail })
})
