/**
 * Warns when a target topic would overwrite timestamps, or reject some that its source topic accepts, and the config sync does not
 * end that. Since Kafka 4.0 a topic rejects, by default, timestamps more than an hour in the future.
 */
import { Effect } from "effect"
import { isFailoverRuledOut } from "../../config/purpose.ts"
import { type ConfigValues, type TopicConfigResult, valuesOf } from "../../kafka/admin/describeConfigs.ts"
import { ADVISORY, type Guard } from "./guard.ts"
import { aboutFlow, type Finding, makeFinding } from "../../flow/findings/finding.ts"
import { planTargetConfigs } from "../../topics/targetPlan.ts"
import { makeBrokerConfigCommand, makeTopicConfigCommand, toClusterAddress } from "../../flow/findings/adminCommand.ts"
import type { ClusterAddress } from "../../kafka/wire/clusterAddress.ts"
import { LAST_REFRESH, makePermission } from "../../topics/permission.ts"
import { toSteps } from "../../flow/findings/remedy.ts"
import { listTopics } from "../../util/plural.ts"
import { isRerouted } from "../../mirror/transforms/routed.ts"
import { APPEND_TIME, CREATE_TIME, makeConfigRules, TIMESTAMP_TYPE } from "../../topics/configs.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import {
  findUnlimitedValue,
  FUTURE_LIMIT,
  isUnlimited,
  PAST_LIMIT,
  UNLIMITED
} from "../../kafka/admin/timestampLimits.ts"
import type { Facts } from "./facts.ts"
import { readHistory } from "../../flow/state/topicHistory.ts"
import { groupBy } from "../../util/groupBy.ts"

const LIMITS = [FUTURE_LIMIT, PAST_LIMIT] as const
const DEFAULT_FUTURE_LIMIT = "3600000"

/** `message` completes "topic NAME ...". */
type TimestampDifference = Pick<Finding, "code" | "message" | "remedies">

export const compareTimestampConfigs = (
  source: ConfigValues,
  target: ConfigValues,
  address: ClusterAddress,
  isSynced: (config: string) => boolean = () => false
): ReadonlyArray<TimestampDifference> => {
  // With LogAppendTime the broker ignores the limits.
  if (target.get(TIMESTAMP_TYPE) === APPEND_TIME) {
    return source.get(TIMESTAMP_TYPE) === APPEND_TIME ? [] : [{
      code: "timestamps-not-kept",
      message: `overwrites record timestamps: ${TIMESTAMP_TYPE} is ${APPEND_TIME}`,
      remedies: [{ text: "Set it to CreateTime to keep them" }]
    }]
  }
  return LIMITS.filter((name) => !isSynced(name)).flatMap((name): ReadonlyArray<TimestampDifference> => {
    const targetLimit = target.get(name)
    if (targetLimit === undefined || isUnlimited(targetLimit)) return []
    // A source before Kafka 3.6 has no such config.
    const sourceLimit = source.get(name) ?? UNLIMITED
    if (BigInt(sourceLimit) <= BigInt(targetLimit)) return []
    // Every mirror from Kafka 3 to Kafka 4 has these two values, so they are no sign that a producer writes such timestamps.
    const areDefaults = name === FUTURE_LIMIT && isUnlimited(sourceLimit) && targetLimit === DEFAULT_FUTURE_LIMIT
    const values = `${name} is ${targetLimit} on the target and ${source.get(name) ?? "unknown"} on the source`
    return [{
      code: areDefaults ? "timestamp-defaults-differ" : "timestamps-not-kept",
      message: `rejects timestamps that the source accepts: ${values}. Such a record blocks its partition`,
      remedies: [
        { text: "Raise this config on the target topic, because it is not synced" },
        {
          text: "To raise it for all topics that do not override it",
          command: makeBrokerConfigCommand(
            address,
            `log.${name}`,
            isUnlimited(sourceLimit) ? findUnlimitedValue(target) : sourceLimit
          )
        }
      ]
    }]
  })
}

/** The copies that have LogAppendTime as their sources do, although no `promote` has set it and the file does not ask for it. */
const findBothAppending = (
  { config, controlLog, flow, topics }: Facts,
  sourceConfigs: ReadonlyMap<string, TopicConfigResult>,
  targetConfigs: ReadonlyMap<string, ConfigValues>
): ReadonlyArray<Finding> => {
  const may = makePermission(controlLog.cached())
  const { choosesTimestampType } = makeConfigRules(flow.control)
  const names = topics.filter((topic) => {
    const source = sourceConfigs.get(topic.source)
    const types = [source?.ok === true ? valuesOf(source.settings) : undefined, targetConfigs.get(topic.target)]
    return types.every((values) => values?.get(TIMESTAMP_TYPE) === APPEND_TIME) &&
      may("configs", topic, LAST_REFRESH) &&
      choosesTimestampType(topic.target)
  }).map(({ target }) => target)
  // `reverse` sets the config itself.
  if (names.length === 0 || flow.opensTopics !== undefined) return []
  const address = toClusterAddress(config, flow.target)
  const goal = `To keep the timestamps${isFailoverRuledOut(flow) ? "" : ` until promote sets ${APPEND_TIME} again`}`
  const commands = [...new Set(names)].map((name) => makeTopicConfigCommand(address, name, TIMESTAMP_TYPE, CREATE_TIME))
  const message = `"${flow.target}" overwrites the timestamps of the copies in ${
    listTopics(names)
  }: ${TIMESTAMP_TYPE} is ${APPEND_TIME} there too`
  const remedies = [...toSteps(goal, commands), {
    text: `To accept that, list ${TIMESTAMP_TYPE} in topic.settings.pinned`
  }]
  return [makeFinding("timestamps-not-kept", aboutFlow(flow.name), message, { remedies })]
}

/** Returns whether the config sync raises a limit of a topic's copy. A reverse flow leaves old differences alone. */
const makeSyncFilter = ({ controlLog, flow }: Facts) => {
  const records = controlLog.cached()
  const [may, rules] = [makePermission(records), makeConfigRules(flow.control)]
  return (topic: MirroredTopic, config: string): boolean =>
    flow.control.syncSettings && flow.reverses === undefined && rules.copies(topic.target, config) &&
    may("configs", topic, LAST_REFRESH) &&
    (!isRerouted(topic) || readHistory(records).targetName(topic.target).createdId !== undefined)
}

/** One finding per difference, also for topics that are not created yet. Topics whose configs may not be described are skipped. */
export const timestampLimits: Guard = {
  ...ADVISORY,
  task: "timestamps",
  subject: "the timestamp limits of the target topics",
  run: Effect.fnUntraced(function*(facts) {
    const sourceConfigs = yield* facts.sourceConfigs
    const targetConfigs = yield* planTargetConfigs(facts, facts.topics, yield* facts.targetConfigs)
    const address = toClusterAddress(facts.config, facts.flow.target)
    const isSynced = makeSyncFilter(facts)
    const differences = facts.topics.flatMap((topic) => {
      const source = sourceConfigs.get(topic.source)
      const target = targetConfigs.get(topic.target)
      if (source?.ok !== true || target === undefined) return []
      const found = compareTimestampConfigs(valuesOf(source.settings), target, address, (name) => isSynced(topic, name))
      return found.map((one) => ({ ...one, name: topic.target }))
    })
    const findings = groupBy(differences, ({ message }) => message).map(([first, ...more]) => {
      const message = `topic ${first.name}${more.length === 0 ? "" : ` (and ${more.length} more)`} ${first.message}`
      return makeFinding(first.code, aboutFlow(facts.flow.name), message, { remedies: first.remedies })
    })
    return { findings: [...findings, ...findBothAppending(facts, sourceConfigs, targetConfigs)] }
  })
}
