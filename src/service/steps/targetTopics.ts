/** Has the target validate the plan for the flow's target topics, and finds those that the flow could not read or write. */
import { Effect } from "effect"
import { makeAdminCommand } from "../../flow/findings/adminCommand.ts"
import {
  aboutFlow,
  aboutTopic,
  type Finding,
  makeFinding,
  makeFindings,
  type Remedy
} from "../../flow/findings/finding.ts"
import { findUnreadableTopics, findUnwritableTopics } from "../../kafka/admin/authorizedOperations.ts"
import { onDemand } from "../../kafka/admin/changes.ts"
import { findUsableReplicas } from "../../kafka/admin/createTopics.ts"
import { planTopics, type RejectedConfig, validateTopicPlan } from "../../kafka/admin/topicPlan.ts"
import type { TopicMetadata } from "../../kafka/wire/cluster.ts"
import { classifyRejection } from "../../topics/rejectedTopics.ts"
import { isDenied } from "../../kafka/wire/denied.ts"
import type { BrokerError } from "../../kafka/wire/errors.ts"
import { partitionName } from "../../kafka/wire/partitionName.ts"
import { INVALID_REPLICATION_FACTOR, UNSUPPORTED_VERSION } from "../../kafka/wire/protocol/errorCodes.ts"
import { isRetriable } from "../../kafka/wire/retry.ts"
import { listOtherRoutes, listTargetNames } from "../../mirror/transforms/routed.ts"
import { sourcesByTarget } from "../../topics/destinations.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import { listTargetNeeds, makeCopyPlanner } from "../../topics/targetPlan.ts"
import { listTopics, pluralize } from "../../util/plural.ts"
import { dropFinalPeriod } from "../../util/text.ts"
import type { PreviewedFlow } from "./step.ts"

const INVALID_TOPIC = 17

const RENAME_OR_EXCLUDE: Remedy = {
  text: "Rename it on the target (topic.mapping, replication.policy or a transform), or exclude it (topics.exclude)"
}

const makeTopicsCommand = (
  { clusters }: PreviewedFlow,
  action: "alter" | "create",
  topic: string,
  partitions: number
) => makeAdminCommand("kafka-topics.sh", clusters.targetAdmin.address, { [action]: true, topic, partitions })

/** `setting` is the one that has the topic's replication factor. */
export const adviseOnCreation = Effect.fnUntraced(function*(
  previewed: PreviewedFlow,
  { code }: BrokerError,
  { name, partitions }: { readonly name: string; readonly partitions: number },
  setting: string
) {
  if (code === UNSUPPORTED_VERSION) {
    return [{ text: "To create the topic yourself", command: makeTopicsCommand(previewed, "create", name, partitions) }]
  }
  const replicas = code === INVALID_REPLICATION_FACTOR
    ? yield* findUsableReplicas(previewed.clusters.targetAdmin, name)
    : null
  return replicas === null ? [] : [{ text: `To fit the brokers that can take a replica, set ${setting}: ${replicas}` }]
})

const describeTooFew = ({ flow }: PreviewedFlow, route: MirroredTopic, existing: TopicMetadata): string =>
  `topic ${route.target} on "${flow.target}" has ${pluralize(existing.partitions.length, "partition")}, and ` +
  `${route.source} has ${route.partitions}, so the others would be blocked`

const reportNarrow = (previewed: PreviewedFlow, route: MirroredTopic, existing: TopicMetadata): Finding => {
  const message = `${describeTooFew(previewed, route, existing)}. Others use that topic, so the flow adds no partition`
  const grow = {
    text: "If its producers can accept that their keys move to other partitions",
    command: makeTopicsCommand(previewed, "alter", route.target, route.partitions)
  }
  return makeFinding("target-too-narrow", aboutTopic(route.source), message, { remedies: [RENAME_OR_EXCLUDE, grow] })
}

const reportErrors = Effect.fnUntraced(function*(
  previewed: PreviewedFlow,
  topics: ReadonlyArray<MirroredTopic>,
  onTarget: ReadonlyMap<string, TopicMetadata>,
  errors: ReadonlyMap<string, BrokerError>
) {
  const { flow, mapping } = previewed
  const failed = [...topics, ...listOtherRoutes(topics)].filter(({ target }) => errors.has(target))
  const failedSources = new Set(failed.map(({ source }) => source))
  const areAllFailed = mapping.topics.every(({ source }) => failedSources.has(source))
  const findings: Array<Finding> = []
  let replicaAdvice: ReadonlyArray<Remedy> | undefined
  for (const route of failed) {
    const { partitions, source, target } = route
    const [error, existing] = [errors.get(target), onTarget.get(target)]
    if (error === undefined) continue
    const advise = adviseOnCreation(previewed, error, { name: target, partitions }, "replication.factor")
    const code = classifyRejection(error, { areAllFailed, exists: existing !== undefined })
    const report = (message: string, remedies: ReadonlyArray<Remedy>) =>
      findings.push(makeFinding(code, aboutTopic(source), message, { remedies }))
    const reason = dropFinalPeriod(error.message)
    const isLasting = !isRetriable(error) && !isDenied(error)
    if (existing !== undefined) {
      const message = `topic ${target} could not be grown to ${partitions} partitions on "${flow.target}": ${reason}`
      const grow = { text: "To add them yourself", command: makeTopicsCommand(previewed, "alter", target, partitions) }
      report(message, isLasting ? [grow, RENAME_OR_EXCLUDE] : [])
    } else if (error.code === INVALID_TOPIC) {
      const detail = dropFinalPeriod(error.detail ?? reason)
      const message =
        `topic ${source} would not be mirrored: "${flow.target}" rejects the topic name ${target}: ${detail}`
      report(message, [RENAME_OR_EXCLUDE])
    } else {
      // The usable brokers are the same for all topics.
      const remedies = error.code === INVALID_REPLICATION_FACTOR ? replicaAdvice ??= yield* advise : yield* advise
      const message = `topic ${target} could not be created on "${flow.target}": ${reason}`
      report(message, remedies.length === 0 && isLasting ? [RENAME_OR_EXCLUDE] : remedies)
    }
  }
  return findings
})

/** One finding for each config, because a policy usually rejects it for all topics. */
const reportRejectedConfigs = ({ flow }: PreviewedFlow, rejected: ReadonlyArray<RejectedConfig>) =>
  [...Map.groupBy(rejected, ({ config }) => config)].map(([config, same]) => {
    const message = `${listTopics(same.map(({ topic }) => topic))} would be created without ${config}, ` +
      `because "${flow.target}" rejects that config: ${dropFinalPeriod(same[0]?.reason ?? "")}`
    return makeFinding("config-left-out", aboutFlow(flow.name), message)
  })

/** Reports partitions without a leader, on which the flow would stall. */
const reportLeaderless = (alias: string, topics: Iterable<TopicMetadata>): ReadonlyArray<string> =>
  [...topics].flatMap(({ name, partitions }) => {
    const without = partitions.filter(({ leader }) => leader < 0).map(({ partition }) => partitionName(name, partition))
    return without.length === 0
      ? []
      : [`"${alias}" has no leader for ${without.join(", ")}; the flow would wait for one`]
  })

const findUnavailable = Effect.fnUntraced(
  function*({ clusters: { source, target }, flow, mapping: { all, onTarget, topics } }: PreviewedFlow) {
    const written = [...new Set(topics.flatMap(listTargetNames))].flatMap((name) => onTarget.get(name) ?? [])
    const deniedReads = yield* findUnreadableTopics(source, topics.map((topic) => topic.source))
    const deniedWrites = yield* findUnwritableTopics(target, written.map(({ name }) => name))
    const mirrored = new Set(topics.map((topic) => topic.source))
    return makeFindings("topic-unavailable", aboutFlow(flow.name), [
      ...deniedReads.map((topic) =>
        `topic ${topic} could not be read: ${source.principal} has no READ ACL on "${flow.source}"`
      ),
      ...deniedWrites.map((topic) =>
        `topic ${topic} could not be written: ${target.principal} has no WRITE ACL on "${flow.target}"`
      ),
      ...reportLeaderless(flow.source, all.filter(({ name }) => mirrored.has(name))),
      ...reportLeaderless(flow.target, written)
    ])
  }
)

/** The target topics that the flow would create or grow, at its start or once it needs them. */
export const planTargetTopics = Effect.fnUntraced(function*(previewed: PreviewedFlow) {
  const { clusters: { targetAdmin }, controlLog, flow, mapping, upcoming } = previewed
  const topics = [...mapping.topics, ...upcoming.topics]
  const onTarget = new Map([...mapping.onTarget, ...upcoming.onTarget])
  const needs = listTargetNeeds(previewed, controlLog.cached(), { claims: mapping.claims, onTarget, topics })
  const sources = sourcesByTarget(topics)
  // The other checks report source configs that cannot be read.
  const planner = makeCopyPlanner(previewed, (target) => sources.get(target) ?? [], () => {}, upcoming.configs)
  const plan = yield* planTopics(targetAdmin, [...needs.due, ...needs.onDemand], onTarget, planner)
  const { changes, errors, rejected } = yield* validateTopicPlan(targetAdmin, plan, flow.replicationFactor)
  const atStart = new Set(needs.due.map(({ name }) => name)).intersection(sourcesByTarget(mapping.topics))
  return {
    changes: [...changes].map(([topic, change]) => atStart.has(topic) ? change : onDemand(change)),
    findings: [
      ...needs.narrow.flatMap((route) => {
        const existing = onTarget.get(route.target)
        return existing === undefined ? [] : [reportNarrow(previewed, route, existing)]
      }),
      ...yield* reportErrors(previewed, topics, onTarget, errors),
      ...reportRejectedConfigs(previewed, rejected),
      ...yield* findUnavailable(previewed)
    ]
  }
})
