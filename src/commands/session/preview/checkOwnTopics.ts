/** The changes of the topics that a flow keeps beside its copies: its internal topics, its dead-letter topic and those that it emits. */
import { Effect, Result } from "effect"
import type { InternalTopicPlan } from "../../../checks/guards/internalTopics.ts"
import { aboutFlow, type Finding, makeFinding } from "../../../flow/findings/finding.ts"
import { type Change, onDemand, type TopicCreation } from "../../../kafka/admin/changes.ts"
import { readTopicDefaults } from "../../../kafka/admin/createTopics.ts"
import { describeTopicConfigs, TOPIC_OVERRIDE } from "../../../kafka/admin/describeConfigs.ts"
import { findTopics } from "../../../kafka/admin/findTopics.ts"
import { findTopic, planInternalTopics } from "../../../kafka/admin/internalTopic.ts"
import { planTopics, type TopicPlanner, validateTopicPlan } from "../../../kafka/admin/topicPlan.ts"
import { orIfDenied } from "../../../kafka/wire/denied.ts"
import type { BrokerError, WireError } from "../../../kafka/wire/errors.ts"
import { isRetriable } from "../../../kafka/wire/retry.ts"
import { applyRouting } from "../../../mirror/transforms/routed.ts"
import { historyTopicName } from "../../../offsets/historyTopic.ts"
import { configsAtCreation, diffConfigs, makeConfigRules } from "../../../topics/configs.ts"
import type { ConnectedFlow } from "../../../topics/connectedFlow.ts"
import { makeDeadLetterPlanner } from "../../../topics/deadLetterTopic.ts"
import { listEmittedTopics, readEmittedConfigs } from "../../../topics/emittedTopics.ts"
import { HEARTBEATS } from "../../../flow/heartbeatTopics.ts"
import type { TopicMapping } from "../../../topics/readMapping.ts"
import type { MirroredTopic } from "../../../topics/selectTopics.ts"
import { ledgerTopicName } from "../../../txn/ledger/ledgerTopic.ts"
import { toConfigChange } from "./checkControl.ts"
import { adviseOnCreation, previewTargets } from "./checkTopics.ts"
import { dropFinalPeriod } from "../../../util/text.ts"

interface TopicPreview {
  readonly changes: ReadonlyArray<Change>
  readonly findings: ReadonlyArray<Finding>
}

export interface OwnTopicPreview extends TopicPreview {
  /** The source topics that the flow would first create, and then mirror. */
  readonly upcoming: ReadonlyArray<MirroredTopic>
}

const NOTHING: OwnTopicPreview = { changes: [], findings: [], upcoming: [] }

/** Few flows ever need the history topic, so it is not announced at every check. */
const listInternalChanges = (
  { flow }: ConnectedFlow,
  { corrections, creations }: InternalTopicPlan,
  binding: string | null
): ReadonlyArray<Change> => {
  const unused = [historyTopicName(flow.name), ...binding === "ledger" ? [] : [ledgerTopicName(flow.name)]]
  return [...corrections, ...creations.entries().flatMap(([name, change]) => unused.includes(name) ? [] : [change])]
}

/** `run` refuses to start if it cannot create the dead-letter topic, unless the error is retriable. */
const previewDeadLetterTopic = Effect.fnUntraced(function*(
  connected: ConnectedFlow,
  topics: ReadonlyArray<MirroredTopic>
): Effect.fn.Return<TopicPreview, WireError> {
  const { clusters: { targetAdmin }, flow } = connected
  if (flow.deadLetter === null) return NOTHING
  const { replicationFactor, topic: name } = flow.deadLetter
  const spec = { name, partitions: 1 }
  const validate = Effect.gen(function*() {
    const planner = makeDeadLetterPlanner(connected, () => topics)
    const plan = yield* planTopics(targetAdmin, [spec], yield* findTopics(targetAdmin, [name]), planner)
    return yield* validateTopicPlan(targetAdmin, plan, replicationFactor)
  })
  // A denied Metadata request must not abort the report, which names the missing ACLs.
  const { changes, errors } = yield* Effect.catchTag(
    validate,
    "BrokerError",
    (error: BrokerError) => Effect.succeed({ changes: new Map<string, Change>(), errors: new Map([[name, error]]) })
  )
  const error = errors.get(name)
  if (error === undefined || isRetriable(error)) return { changes: [...changes.values()], findings: [] }
  const message = `could not create the dead-letter topic ${name}: ${dropFinalPeriod(error.message)}`
  const remedies = yield* adviseOnCreation(connected, error, spec, "errors.deadletterqueue.topic.replication.factor")
  return { changes: [], findings: [makeFinding("topic-not-creatable", aboutFlow(flow.name), message, { remedies })] }
})

/** Once the source has a heartbeat topic with these overrides, the next topic refresh may select it. */
const previewMirroredHeartbeats = Effect.fnUntraced(
  function*(connected: ConnectedFlow, mapping: TopicMapping, overrides: TopicCreation["configs"]) {
    const { clusters, flow, naming } = connected
    const verdict = naming.verdict(HEARTBEATS)
    if (!verdict.mirrored) return NOTHING
    const topic = applyRouting(flow, { source: HEARTBEATS, sourceId: "", partitions: 1, target: verdict.target })
    const values = { ...Object.fromEntries(yield* readTopicDefaults(clusters.source, [HEARTBEATS])), ...overrides }
    const configs = Object.entries(values).map(([name, value]) => (
      { name, value, readOnly: false, isSensitive: false, configSource: name in overrides ? TOPIC_OVERRIDE : 0 }
    ))
    const rules = makeConfigRules(flow.control)
    const planner: TopicPlanner = {
      role: "copy",
      configsOf: (names, defaults) =>
        Effect.succeed(new Map(names.map((name) => [name, configsAtCreation(configs, name, rules, defaults)])))
    }
    const onTarget = yield* findTopics(clusters.target, [topic.target])
    const planned = { ...mapping, topics: [topic], onTarget, otherTopics: mapping.topics.length }
    const { changes, findings } = yield* previewTargets(connected, planned, planner)
    const isSynced = flow.control.syncSettings && onTarget.has(topic.target)
    const copy = (yield* describeTopicConfigs(clusters.targetAdmin, isSynced ? [topic.target] : [])).get(topic.target)
    const differences = copy?.ok === true ? diffConfigs(configs, copy.settings, topic.target, rules) : []
    const synced = differences.map((change) => toConfigChange(flow.target, topic.target, change))
    return { changes: [...changes, ...synced].map(onDemand), findings, upcoming: [topic] }
  }
)

const previewEmittedTopics = Effect.fnUntraced(function*(connected: ConnectedFlow, mapping: TopicMapping) {
  const { clusters, flow } = connected
  const changes: Array<Change> = []
  const findings: Array<Finding> = []
  let mirrored = NOTHING
  for (const { end, name, replicas } of listEmittedTopics(flow)) {
    const admin = end === "source" ? clusters.source : clusters.targetAdmin
    // The check of the ACLs reports a topic that the mirror may not describe.
    if ((yield* orIfDenied(findTopic(admin, name), null)) !== undefined) continue
    const topic = { name, partitions: 1, configs: yield* readEmittedConfigs(admin, name) }
    const planned = (yield* planInternalTopics(admin, [topic], "emitted", replicas)).get(name)
    if (planned === undefined) continue
    if (Result.isFailure(planned)) {
      const message = `topic ${name} could not be created on "${admin.name}": ${planned.failure.message}`
      findings.push(makeFinding("topic-unavailable", aboutFlow(flow.name), dropFinalPeriod(message)))
      continue
    }
    const creation = planned.success
    changes.push(name === HEARTBEATS ? creation : onDemand(creation))
    if (name === HEARTBEATS && end === "source") {
      mirrored = yield* orIfDenied(previewMirroredHeartbeats(connected, mapping, creation.configs), NOTHING)
    }
  }
  return { ...mirrored, changes: [...changes, ...mirrored.changes], findings: [...findings, ...mirrored.findings] }
})

export const checkOwnTopics = Effect.fnUntraced(function*(
  connected: ConnectedFlow,
  mapping: TopicMapping,
  ownState: InternalTopicPlan,
  binding: string | null
): Effect.fn.Return<OwnTopicPreview, WireError> {
  const deadLetters = yield* previewDeadLetterTopic(connected, mapping.topics)
  const emitted = yield* previewEmittedTopics(connected, mapping)
  const others = [...listInternalChanges(connected, ownState, binding), ...emitted.changes]
  // A flow waits for its first topic before it stores or emits anything.
  const waits = (change: Change): boolean => mapping.topics.length === 0 && change.kind === "create-topic"
  return {
    changes: [...deadLetters.changes, ...others.map((change) => waits(change) ? onDemand(change) : change)],
    findings: [...deadLetters.findings, ...emitted.findings],
    upcoming: emitted.upcoming
  }
})
