/** Names each topic config and partition count that is not the same on both clusters. Pure. */
import { CONFIGS_TASK } from "../../flow/status/taskAges.ts"
import { isPlacedByKey } from "../../config/partitioning.ts"
import type { ResolvedFlow } from "../../config/types.ts"
import { listTopics, pluralize } from "../../util/plural.ts"
import { aboutFlow, aboutTopic, type Finding, makeFinding, type Remedy } from "../../flow/findings/finding.ts"
import { type ConfigPlan, HOLD_REASONS } from "../../sync/configs/configPlan.ts"
import { type ConfigPair, type HeldChange, isDurability } from "../../topics/configBaseline.ts"
import type { ConfigChange } from "../../topics/configs.ts"
import { isEquivalent, isTimestampLimit } from "../../kafka/admin/timestampLimits.ts"
import { deletesMore } from "../../topics/topicLimits.ts"
import type { ComparedTopic, ConfigComparison } from "./configs.ts"
import { makeAdminCommand, makeTopicConfigCommand } from "../../flow/findings/adminCommand.ts"

type Sides = ConfigComparison & { readonly flow: Pick<ResolvedFlow, "name" | "partitioning" | "source" | "target"> }

/** Either remedy gives both clusters the same value. */
const listRemedies = ({ addresses, flow }: Sides, topic: ComparedTopic, { from, name, to }: ConfigChange) => ({
  apply: {
    text: `To change it on "${flow.target}"`,
    command: makeTopicConfigCommand(addresses.target, topic.target, name, to)
  } satisfies Remedy,
  revert: {
    text: `To use the value of "${flow.target}" on both clusters`,
    command: makeTopicConfigCommand(addresses.source, topic.source, name, from)
  } satisfies Remedy
})

const describeValues = ({ flow }: Sides, name: string, pair: ConfigPair | undefined): string =>
  `${name} is ${pair?.source.value ?? "unset"} on "${flow.source}" and ${
    pair?.target.value ?? "unset"
  } on "${flow.target}"`

const reportHeld = (sides: Sides, topic: ComparedTopic, { pairs }: ConfigPlan, change: HeldChange): Finding => {
  const { cause, from, name, to } = change
  const { apply, revert } = listRemedies(sides, topic, change)
  // The standby of a reversed topic usually has records that the primary lacks, so the longer retention comes first.
  const conflictRemedies = deletesMore(name, to ?? pairs.get(name)?.source.value ?? null, from)
    ? [revert, { ...apply, text: `${apply.text}, which may delete records that only that cluster has` }]
    : [apply, revert]
  return makeFinding(
    cause === "deletes records" ? "config-deletes-records" : "config-conflict",
    aboutTopic(topic.source),
    `${topic.source}: ${describeValues(sides, name, pairs.get(name))}. It is not synced, because ${
      HOLD_REASONS[cause]
    }`,
    {
      remedies: cause === "deletes records"
        ? [revert, { ...apply, text: `If you do not need those records, then to change it on "${sides.flow.target}"` }]
        : conflictRemedies
    }
  )
}

/** Why the next sync will not make a planned change. */
const findObstacle = (sides: Sides, topic: ComparedTopic, change: ConfigChange): string | undefined =>
  sides.rejections.get(change) ?? (topic.isPaused ? "the topic is paused" : undefined)

/** The steps that revert those of a topic's destructive configs that no sync will revert. */
export const adviseOnDestructive = (sides: Sides, topic: ComparedTopic): ReadonlyArray<Remedy> => {
  if (!topic.plan.isKnown) return []
  const { changes, destructive, held } = topic.plan.value
  return [...held, ...changes.filter((change) => findObstacle(sides, topic, change) !== undefined)]
    .filter(({ from, name }) => destructive.includes(`${name}=${from}`))
    .map((change) => ({
      ...listRemedies(sides, topic, change).apply,
      text: `The flow does not revert ${change.name}. List it in topic.settings.pinned to keep it. Otherwise`
    }))
}

const reportPending = (sides: Sides, topic: ComparedTopic, { pairs }: ConfigPlan, change: ConfigChange): Finding => {
  const subject = aboutTopic(topic.source)
  const values = `${topic.source}: ${describeValues(sides, change.name, pairs.get(change.name))}`
  const obstacle = findObstacle(sides, topic, change)
  if (obstacle === undefined) {
    return makeFinding("config-pending", subject, `${values}. The next sync or a planned promote changes it`)
  }
  const { apply, revert } = listRemedies(sides, topic, change)
  const cause = sides.rejections.has(change) && { cause: { task: CONFIGS_TASK } }
  return makeFinding("config-not-synced", subject, `${values} (${obstacle})`, { remedies: [apply, revert], ...cause })
}

const reportFloored = (sides: Sides, topic: ComparedTopic, { pairs }: ConfigPlan, change: ConfigChange): Finding => {
  const values = describeValues(sides, change.name, pairs.get(change.name))
  const message =
    `${topic.source}: ${values}, which is the least that a copy gets. A planned promote sets the lower value. ` +
    `After a forced one, set the retention that the topic needs on "${sides.flow.target}"`
  return makeFinding("config-differs", aboutTopic(topic.source), message)
}

/** The differences that no sync will remove. Replication throttles name the brokers of their own cluster. */
const listLasting = ({ changes, floored, held, pairs }: ConfigPlan) =>
  [...pairs].filter(([name, { source, target }]) =>
    !isEquivalent(name, source.value, target.value) && (target.value !== null || source.isOverride) &&
    !name.endsWith(".throttled.replicas") && ![...changes, ...held, ...floored].some((change) => change.name === name)
  )

/** Such a difference is the same for most topics, so it is reported once. */
const isClusterWide = ([name, { source, target }]: readonly [string, ConfigPair]): boolean =>
  !source.isOverride && (!target.isOverride || isDurability(name) || isTimestampLimit(name))

const findInConfigs = (sides: Sides, topic: ComparedTopic): ReadonlyArray<Finding> => {
  const subject = aboutTopic(topic.source)
  if (!topic.plan.isKnown) {
    const message = `the configs of ${topic.source} could not be compared: ${topic.plan.reason}`
    const remedies = [{ text: "Grant DESCRIBE_CONFIGS on the topic in both clusters" }]
    return [makeFinding("not-checked", subject, message, { remedies })]
  }
  const plan = topic.plan.value
  const lasting = listLasting(plan).filter((one) => !isClusterWide(one)).map((one) => describeValues(sides, ...one))
  const pending = plan.changes.filter(({ from, name }) => plan.pairs.get(name)?.source.value !== from)
  return [
    ...plan.held.map((change) => reportHeld(sides, topic, plan, change)),
    ...pending.map((change) => reportPending(sides, topic, plan, change)),
    ...plan.floored.map((change) => reportFloored(sides, topic, plan, change)),
    ...lasting.length === 0 ? [] : [
      makeFinding("config-differs", subject, `${topic.source}: ${lasting.join("; ")}. Each cluster keeps its own value`)
    ]
  ]
}

const findInPartitions = ({ addresses, flow }: Sides, topic: ComparedTopic): ReadonlyArray<Finding> => {
  const { growthError, partitions, source, target, targetPartitions } = topic
  if (partitions === targetPartitions || isPlacedByKey(flow)) return []
  const subject = aboutTopic(source)
  const counts = `${source} has ${
    pluralize(partitions, "partition")
  } on "${flow.source}" and ${targetPartitions} on "${flow.target}"`
  const message = `${counts}, so after a failover producers may send a key to another partition than before`
  if (targetPartitions > partitions) {
    const options = { alter: true, topic: source, partitions: targetPartitions }
    const remedies = [{
      text:
        `Kafka cannot remove partitions. If no application relies on a key's partition, to add them on "${flow.source}" too`,
      command: makeAdminCommand("kafka-topics.sh", addresses.source, options)
    }]
    return [makeFinding("partitions-differ", subject, message, { remedies, cause: { hasExtraPartitions: true } })]
  }
  if (growthError === null) {
    return [makeFinding("config-pending", subject, `${counts}. The next sync or a planned promote adds them`)]
  }
  const command = makeAdminCommand("kafka-topics.sh", addresses.target, { alter: true, topic: target, partitions })
  const remedies = [{ text: "To add the partitions", command }]
  return [makeFinding("partitions-differ", subject, `${message} (${growthError})`, { remedies })]
}

const findClusterWide = (sides: Sides): ReadonlyArray<Finding> => {
  const differences = sides.topics.flatMap(({ plan, source }) =>
    (plan.isKnown ? listLasting(plan.value) : []).filter(isClusterWide)
      .map((one) => ({ source, values: describeValues(sides, ...one) }))
  )
  return [...Map.groupBy(differences, ({ values }) => values)].map(([values, topics]) =>
    makeFinding(
      "config-differs",
      aboutFlow(sides.flow.name),
      `by default, ${values}. This affects ${listTopics(topics.map(({ source }) => source))}`
    )
  )
}

export const findConfigDifferences = (flow: Sides["flow"], comparison: ConfigComparison): ReadonlyArray<Finding> => {
  const sides = { ...comparison, flow }
  return [
    ...sides.topics.flatMap((topic) => [...findInConfigs(sides, topic), ...findInPartitions(sides, topic)]),
    ...findClusterWide(sides)
  ]
}
