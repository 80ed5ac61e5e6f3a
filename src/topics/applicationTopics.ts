/**
 * Recognizes the applications' topics that are named like heartbeat topics, so that the flow treats them like any other (naming.ts).
 *
 * A topic is an application's if it has other records than heartbeats, or is empty and not compacted as a heartbeat topic is. The
 * result is stored, because it decides the copy's name under the identity policy. For the same reason, a topic that has a prefixed
 * copy there already keeps it, and a finding says how to change that (checks/failover/heartbeatTopics.ts).
 */
import { Effect } from "effect"
import { compilePatterns } from "../config/pattern.ts"
import type { ControlRecord } from "../flow/control/recordKind.ts"
import { describeTopicConfigs, valuesOf } from "../kafka/admin/describeConfigs.ts"
import type { Cluster, TopicMetadata } from "../kafka/wire/cluster.ts"
import type { WireError } from "../kafka/wire/errors.ts"
import type { ConnectedFlow } from "./connectedFlow.ts"
import { readHeartbeatContents } from "./heartbeatContents.ts"
import { recallApplicationTopics } from "./naming.ts"
import { HEARTBEATS, isHeartbeatTopic, learnApplicationTopics, listApplicationTopics } from "../flow/heartbeatTopics.ts"
import { planRecognition, readIdentities } from "../flow/state/identities.ts"

type Lookup = Pick<ConnectedFlow, "clusters" | "controlLog" | "flow" | "naming">

const omitPrefixed = Effect.fnUntraced(
  function*({ clusters: { target }, controlLog, flow, naming }: Lookup, topics: ReadonlyArray<TopicMetadata>) {
    if (flow.replicationPolicy !== "identity") return topics
    const stored = readIdentities(controlLog.cached())
    const unseen = topics.filter(({ name }) => !stored.has(name))
    if (unseen.length === 0) return unseen
    const onTarget = new Set((yield* target.retrying(target.allTopics)).map(({ name }) => name))
    return unseen.filter(({ name }) => !onTarget.has(naming.targetName(name)))
  }
)

const selectUncompacted = (source: Cluster, names: ReadonlyArray<string>) =>
  Effect.map(describeTopicConfigs(source, names, ["cleanup.policy"]), (described) =>
    names.filter((name) => {
      const configs = described.get(name)
      return configs?.ok === true && valuesOf(configs.settings).get("cleanup.policy") === "delete"
    }))

/** `all` are the source's topics. Returns the control records that are not stored yet. */
export const recognizeApplicationTopics = Effect.fnUntraced(function*(
  lookup: Lookup,
  all: ReadonlyArray<TopicMetadata>
): Effect.fn.Return<ReadonlyArray<ControlRecord>, WireError> {
  const { clusters: { source }, controlLog, flow, naming } = lookup
  recallApplicationTopics(flow, controlLog.cached())
  // heartbeats.replication.enabled selects a topic only as long as it counts as a heartbeat topic.
  const isSelected = (name: string): boolean =>
    naming.verdict(name).mirrored && !naming.maps(name) && compilePatterns(flow.topics)?.test(name) === true &&
    compilePatterns(flow.topicsExclude)?.test(name) !== true
  // The flow's own heartbeats would land among the application's records.
  const isWritten = (name: string): boolean => flow.offsets.heartbeats && name === HEARTBEATS
  const named = all.filter(({ name }) => isHeartbeatTopic(flow, name) && isSelected(name) && !isWritten(name))
  if (named.length > 0) {
    const contents = yield* readHeartbeatContents(source, yield* omitPrefixed(lookup, named))
    const listWith = (wanted: string) => [...contents.keys().filter((name) => contents.get(name) === wanted)]
    learnApplicationTopics(flow, [...listWith("other"), ...yield* selectUncompacted(source, listWith("empty"))])
  }
  const known = listApplicationTopics(flow)
  return planRecognition(controlLog.cached(), all.map(({ name }) => name).filter((name) => known.has(name)))
})
