/** Tells apart two clusters that have the same id, as all do that run with the default id of a container image. */
import { Effect } from "effect"
import type { Cluster } from "../wire/cluster.ts"
import { metadata } from "../wire/messages/metadata.ts"
import { UNKNOWN_TOPIC_OR_PARTITION } from "../wire/protocol/errorCodes.ts"
import { showHostPort } from "../wire/settings.ts"
import { wasRecreated } from "../wire/topicId.ts"

export const SET_CLUSTER_ID =
  "Give each cluster its own id: generate one with kafka-storage.sh random-uuid, and create the cluster with it (CLUSTER_ID in the apache/kafka image, otherwise kafka-storage.sh format --cluster-id). A new id needs empty storage, so choose a cluster whose data you do not need"

export const CONSUMER_OFFSETS = "__consumer_offsets"

const SAMPLED_TOPICS = 100
/** Brokers learn of a new topic one by one. */
const PROPAGATION_MS = 500

/** Topics of `one` that `other` lacks. A topic that the principal may not describe there proves nothing. */
const listLacking = Effect.fnUntraced(function*(one: Cluster, other: Cluster) {
  const sample = (yield* one.retrying(one.allTopics)).slice(0, SAMPLED_TOPICS)
  const request = { topics: sample.map(({ name }) => ({ name })), allowAutoTopicCreation: false }
  const { topics } = yield* other.retrying(other.request({ kind: "any" }, metadata, request, { minVersion: 4 }))
  return sample.filter(({ id, name }) => {
    const found = topics.find((topic) => topic.name === name)
    return found?.errorCode === UNKNOWN_TOPIC_OR_PARTITION ||
      (found?.errorCode === 0 && wasRecreated(id, found.topicId))
  }).map(({ name }) => name)
})

/** True only with proof. Different addresses are none, because they may be two listeners of one cluster. */
export const areDifferentClusters = Effect.fnUntraced(function*(a: Cluster, b: Cluster) {
  const addresses = new Set((yield* a.brokers).map(showHostPort))
  if ((yield* b.brokers).some((node) => addresses.has(showHostPort(node)))) return false
  const compare = Effect.map(Effect.all([listLacking(a, b), listLacking(b, a)]), (names) => new Set(names.flat()))
  const lacking = yield* compare
  return lacking.size > 0 && !lacking.isDisjointFrom(yield* Effect.delay(compare, PROPAGATION_MS))
})
