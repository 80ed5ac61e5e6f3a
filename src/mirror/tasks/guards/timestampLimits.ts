/**
 * Warns when a target topic would overwrite or reject timestamps that its source topic accepts. Since Kafka 4.0 a topic
 * rejects, by default, timestamps more than an hour in the future.
 */
import { Effect } from "effect"
import { type ConfigValues, valuesOf } from "../../../kafka/admin/describeConfigs.ts"
import { ADVISORY, type Guard, warnings } from "./guard.ts"
import { predictTargetConfigs } from "../../state/topics/predictConfigs.ts"

const TYPE = "message.timestamp.type"
const LIMITS = ["message.timestamp.after.max.ms", "message.timestamp.before.max.ms"] as const
const UNLIMITED = "9223372036854775807"

/** Each result completes the message "topic NAME ...". */
export const compareTimestampConfigs = (source: ConfigValues, target: ConfigValues): ReadonlyArray<string> => {
  // With LogAppendTime the broker ignores the limits.
  if (target.get(TYPE) === "LogAppendTime") {
    return source.get(TYPE) === "LogAppendTime"
      ? []
      : [`overwrites record timestamps: ${TYPE} is LogAppendTime. Set it to CreateTime to keep them`]
  }
  return LIMITS.flatMap((name) => {
    const targetLimit = target.get(name)
    if (targetLimit === undefined || Number(targetLimit) >= Number.MAX_SAFE_INTEGER) return []
    // A source before Kafka 3.6 has no such config.
    const sourceLimit = source.get(name)
    return sourceLimit !== undefined && BigInt(sourceLimit) <= BigInt(targetLimit) ? [] : [
      `rejects timestamps that the source accepts: ${name} is ${targetLimit} on the target and ${
        sourceLimit ?? "unknown"
      } on the source. Such a record blocks its partition. This config is not synced; raise it on the target topic, or for all topics that do not override it with: kafka-configs.sh --bootstrap-server ADDRESS --alter --entity-type brokers --entity-default --add-config log.${name}=${
        sourceLimit ?? UNLIMITED
      }`
    ]
  })
}

/** One warning per difference, also for topics that are not created yet. Topics whose configs may not be described are skipped. */
export const timestampLimits: Guard = {
  ...ADVISORY,
  task: "timestamps",
  subject: "the timestamp limits of the target topics",
  run: Effect.fnUntraced(function*(facts) {
    const sourceConfigs = yield* facts.sourceConfigs
    const described = { source: sourceConfigs, target: yield* facts.targetConfigs }
    const targetConfigs = yield* predictTargetConfigs(facts.clusters.targetAdmin, facts.flow, facts.topics, described)
    const differences = facts.topics.flatMap((topic) => {
      const [source, target] = [sourceConfigs.get(topic.source), targetConfigs.get(topic.target)]
      return source?.ok === true && target !== undefined
        ? compareTimestampConfigs(valuesOf(source.settings), target).map((text) => ({ text, name: topic.target }))
        : []
    })
    return warnings(
      [...Map.groupBy(differences, ({ text }) => text)].map(([text, [first, ...more]]) =>
        `topic ${first?.name}${more.length === 0 ? "" : ` (and ${more.length} more)`} ${text}`
      )
    )
  })
}
