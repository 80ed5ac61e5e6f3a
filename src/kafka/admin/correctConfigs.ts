/** Compares an internal topic's configs with those that it needs (requiredConfigs.ts), and corrects them. */
import { Effect } from "effect"
import type { Cluster } from "../wire/cluster.ts"
import { isDenied } from "../wire/denied.ts"
import type { WireError } from "../wire/errors.ts"
import { alterTopicConfigs } from "./alterConfigs.ts"
import { TOPIC_OVERRIDE, type TopicConfigResult, valuesOf } from "./describeConfigs.ts"
import type { RequiredConfig } from "./requiredConfigs.ts"

export interface UnmetConfig extends RequiredConfig {
  readonly topic: string
  /** Null if the broker does not report the config. */
  readonly current: string | null
}

export const isRisk = ({ risk }: RequiredConfig): boolean => risk !== null

export const groupByTopic = <T extends UnmetConfig>(configs: ReadonlyArray<T>) => [
  ...Map.groupBy(configs, ({ topic }) => topic)
]

/** A value on the topic itself is the operator's choice, which only a risk or an enforced preference overrules. */
export const listUnmetConfigs = (
  topic: string,
  needed: ReadonlyArray<RequiredConfig>,
  { settings }: Extract<TopicConfigResult, { ok: true }>
): ReadonlyArray<UnmetConfig> => {
  const values = valuesOf(settings)
  const chosen = new Set(settings.filter(({ configSource }) => configSource === TOPIC_OVERRIDE).map(({ name }) => name))
  return needed.flatMap((required) => {
    const current = values.get(required.name) ?? null
    if (current !== null && required.isSatisfiedBy(current, values)) return []
    const isOverruled = isRisk(required) || required.isEnforced === true
    return chosen.has(required.name) && !isOverruled ? [] : [{ ...required, topic, current }]
  })
}

/** Sets the configs in one request. Returns by topic why they were not set. */
const setConfigs = (admin: Cluster, configs: ReadonlyArray<UnmetConfig>, validateOnly: boolean) => {
  const updates = groupByTopic(configs).map(([topic, ofTopic]) => ({
    topic,
    changes: ofTopic.map(({ name, value }) => ({ name, to: value }))
  }))
  return alterTopicConfigs(admin, updates, validateOnly).pipe(
    // Brokers before Kafka 2.3 have no IncrementalAlterConfigs.
    Effect.catchTag(
      "UnsupportedError",
      (error) => Effect.succeed(new Map<string, WireError>(updates.map(({ topic }) => [topic, error])))
    )
  )
}

export interface ConfigCorrection {
  readonly corrected: ReadonlyArray<UnmetConfig>
  /** The risks that remain, each with the broker's reason. */
  readonly unsafe: ReadonlyArray<UnmetConfig & { readonly rejection: string; readonly isDenied: boolean }>
}

/**
 * The risks are set together, because they may be safe only together. Each preference gets its own request, because a broker's
 * policy rejects all of a topic's changes for one of them.
 */
export const correctConfigs = Effect.fnUntraced(function*(
  admin: Cluster,
  unmet: ReadonlyArray<UnmetConfig>,
  validateOnly: boolean
): Effect.fn.Return<ConfigCorrection, WireError> {
  const corrected: Array<UnmetConfig> = []
  const unsafe: Array<ConfigCorrection["unsafe"][number]> = []
  for (const configs of Map.groupBy(unmet, (config) => isRisk(config) ? null : config.name).values()) {
    const rejections = yield* setConfigs(admin, configs, validateOnly)
    for (const config of configs) {
      const rejection = rejections.get(config.topic)
      if (rejection === undefined) corrected.push(config)
      else if (isRisk(config)) unsafe.push({ ...config, rejection: rejection.message, isDenied: isDenied(rejection) })
    }
  }
  return { corrected, unsafe }
})
