/** The configs that an internal topic needs. One list per topic serves to create it, to check it and to correct it. Pure. */
import type { ConfigValues, TopicConfig } from "./describeConfigs.ts"

export interface RequiredConfig extends TopicConfig {
  readonly value: string
  /** `all`: the topic's effective configs. */
  readonly isSatisfiedBy: (current: string, all: ConfigValues) => boolean
  /** What happens if the config is not satisfied. Null if it is only a preference. */
  readonly risk: string | null
  /** A preference that also replaces a value which an operator has set on the topic. */
  readonly isEnforced?: true
}

export const exactly = (name: string, value: string | number, risk: string | null = null): RequiredConfig => ({
  name,
  value: String(value),
  risk,
  isSatisfiedBy: (current) => current === String(value)
})

/** -1 means that there is no limit. */
export const atLeast = (name: string, value: number, risk: string | null = null): RequiredConfig => ({
  ...exactly(name, value, risk),
  isSatisfiedBy: (current) => current === "-1" || Number(current) >= value
})

export const enforce = (config: RequiredConfig): RequiredConfig => ({ ...config, isEnforced: true })

/** For a topic from which only onceover may delete records. `what`: the records, in the plural. */
export const keepUntilTrimmed = (what: string): ReadonlyArray<RequiredConfig> => [
  exactly("cleanup.policy", "delete", `compaction would remove ${what}`),
  exactly("retention.ms", -1, `retention would delete old ${what}`),
  exactly("retention.bytes", -1, `retention would delete ${what} as the log grows`)
]

/** For a topic that must keep the last record of each key. Unlimited retention does that too. */
export const keepLastValues = (risk: string): RequiredConfig => ({
  ...exactly("cleanup.policy", "compact", risk),
  isSatisfiedBy: (current, all) =>
    current === "compact" || (all.get("retention.ms") === "-1" && all.get("retention.bytes") === "-1")
})

/** The broker frees trimmed records by whole segments. */
export const SMALL_SEGMENTS = exactly("segment.bytes", 64 * 1024 * 1024)

/** The broker then ignores the client's timestamps, so it cannot reject a record because of clock skew. */
export const BROKER_TIMESTAMPS = exactly("message.timestamp.type", "LogAppendTime")
