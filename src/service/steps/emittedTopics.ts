/**
 * The topics that a flow writes for MirrorMaker 2's clients: heartbeats, checkpoints and offset syncs. The tasks of offsetTasks.ts
 * create each with its first record.
 */
import { Effect, Result } from "effect"
import { aboutFlow, type Finding, makeFinding } from "../../flow/findings/finding.ts"
import { HEARTBEATS } from "../../flow/heartbeatTopics.ts"
import { type Change, onDemand } from "../../kafka/admin/changes.ts"
import { readTopicDefaults } from "../../kafka/admin/createTopics.ts"
import { TOPIC_OVERRIDE } from "../../kafka/admin/describeConfigs.ts"
import { findTopics } from "../../kafka/admin/findTopics.ts"
import { findTopic, planInternalTopics } from "../../kafka/admin/internalTopic.ts"
import { orIfDenied } from "../../kafka/wire/denied.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { applyRouting } from "../../mirror/transforms/routed.ts"
import type { ConnectedFlow } from "../../topics/connectedFlow.ts"
import { type EmittedTopic, listEmittedTopics, readEmittedConfigs } from "../../topics/emittedTopics.ts"
import type { TopicMapping } from "../../topics/readMapping.ts"
import { dropFinalPeriod } from "../../util/text.ts"
import type { FlowStep, UpcomingTopics } from "./step.ts"

/** The topic's creation, or why the cluster rejects it. Undefined if it exists. */
const planCreation = Effect.fnUntraced(function*({ clusters }: ConnectedFlow, { end, name, replicas }: EmittedTopic) {
  const admin = end === "source" ? clusters.source : clusters.targetAdmin
  // The check of the ACLs reports a topic that the mirror may not describe.
  if ((yield* orIfDenied(findTopic(admin, name), null)) !== undefined) return undefined
  const topic = { name, partitions: 1, configs: yield* readEmittedConfigs(admin, name) }
  return (yield* planInternalTopics(admin, [topic], "emitted", replicas)).get(name)
})

const NO_TOPICS: UpcomingTopics = { topics: [], configs: new Map(), onTarget: new Map() }

/** Once the flow has created the heartbeat topic on its source, the next topic refresh may select it. */
export const findUpcomingTopics = Effect.fnUntraced(
  function*(connected: ConnectedFlow): Effect.fn.Return<UpcomingTopics, WireError> {
    const { clusters, flow, naming } = connected
    const emitted = listEmittedTopics(flow).find(({ end, name }) => end === "source" && name === HEARTBEATS)
    const verdict = naming.verdict(HEARTBEATS)
    if (emitted === undefined || !verdict.mirrored) return NO_TOPICS
    const creation = yield* planCreation(connected, emitted)
    if (creation === undefined || Result.isFailure(creation)) return NO_TOPICS
    const overrides = creation.success.configs
    const defaults = Object.fromEntries(yield* readTopicDefaults(clusters.source, [HEARTBEATS]))
    const settings = Object.entries({ ...defaults, ...overrides }).map(([name, value]) => (
      { name, value, readOnly: false, isSensitive: false, configSource: name in overrides ? TOPIC_OVERRIDE : 0 }
    ))
    const topic = applyRouting(flow, { source: HEARTBEATS, sourceId: "", partitions: 1, target: verdict.target })
    return {
      topics: [topic],
      configs: new Map([[HEARTBEATS, { ok: true, settings }]]),
      onTarget: yield* findTopics(clusters.target, [topic.target])
    }
  },
  (found) => orIfDenied(found, NO_TOPICS)
)

/** A flow waits for its first topic before it stores or emits anything. */
export const deferWithoutTopics = ({ topics }: TopicMapping, creations: ReadonlyArray<Change>): ReadonlyArray<Change> =>
  topics.length === 0 ? creations.map(onDemand) : creations

export const emittedTopics: FlowStep = {
  plan: Effect.fnUntraced(function*(previewed) {
    const { flow, mapping } = previewed
    const creations: Array<Change> = []
    const findings: Array<Finding> = []
    for (const topic of listEmittedTopics(flow)) {
      const planned = yield* planCreation(previewed, topic)
      if (planned === undefined) continue
      if (Result.isFailure(planned)) {
        const message = `topic ${topic.name} could not be created on "${flow[topic.end]}": ${planned.failure.message}`
        findings.push(makeFinding("topic-unavailable", aboutFlow(flow.name), dropFinalPeriod(message)))
      } else {
        // Only heartbeats are certain to have a record.
        creations.push(topic.name === HEARTBEATS ? planned.success : onDemand(planned.success))
      }
    }
    return { changes: deferWithoutTopics(mapping, creations), findings }
  })
}
