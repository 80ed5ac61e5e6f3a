/**
 * Recognizes MirrorMaker 2's heartbeat topics, such as `heartbeats` and `east.heartbeats`, which many guards and checks leave out.
 * It goes by their names. An application may use such a name too, which only the topic's records show.
 */
import type { ResolvedFlow } from "../config/types.ts"

/** MirrorMaker 2's heartbeat topic, which it writes on both clusters of a flow. */
export const HEARTBEATS = "heartbeats"

/**
 * True for "heartbeats" with any prefixes. As in MirrorMaker 2 they need not be known aliases, because clients count hops
 * through clusters that the file does not name.
 */
export const isHeartbeats = (topic: string, separator: string): boolean =>
  topic === HEARTBEATS || topic.endsWith(`${separator}${HEARTBEATS}`)

/**
 * The topics that this process knows to be an application's despite their names (topics/applicationTopics.ts). The key is the flow's
 * `offsets` object. Modified copies of the flow share it, and the reverse flow uses it too, so they all agree on these topics.
 */
const applicationTopics = new WeakMap<ResolvedFlow["offsets"], Set<string>>()

const getApplicationTopics = (flow: ResolvedFlow): Set<string> => {
  const { offsets } = flow.reverses ?? flow
  return applicationTopics.getOrInsertComputed(offsets, () => new Set())
}

export const listApplicationTopics: (flow: ResolvedFlow) => ReadonlySet<string> = getApplicationTopics

export const learnApplicationTopics = (flow: ResolvedFlow, topics: ReadonlyArray<string>): void => {
  for (const topic of topics) getApplicationTopics(flow).add(topic)
}

/**
 * Judges a source topic by its name, unless it is known to be an application's, or is mapped to itself. For a reverse
 * flow, the copies of heartbeat topics count under whatever name `topic.mapping` has given them.
 */
export const isHeartbeatTopic = (flow: ResolvedFlow, topic: string): boolean => {
  const { replicationPolicySeparator: separator, reverses, topicMapping } = flow
  if (isHeartbeats(topic, separator)) return topicMapping.get(topic) !== topic && !getApplicationTopics(flow).has(topic)
  return reverses?.topicMapping.entries().some(([from, to]) => to === topic && isHeartbeats(from, separator)) === true
}

const mappedSources = new WeakMap<ResolvedFlow["topicMapping"], ReadonlyMap<string, string>>()

/** Whether a target topic, by its name before transforms, is the copy of a heartbeat topic. Those have a prefix under every policy. */
export const isHeartbeatCopy = (flow: ResolvedFlow, target: string): boolean => {
  const { replicationPolicySeparator: separator, source: alias, topicMapping } = flow
  const prefix = alias + separator
  const sources = mappedSources.getOrInsertComputed(
    topicMapping,
    () => new Map(topicMapping.entries().map(([from, to]) => [to, from]))
  )
  const source = sources.get(target) ?? (target.startsWith(prefix) ? target.slice(prefix.length) : null)
  return source !== null && isHeartbeatTopic(flow, source)
}
