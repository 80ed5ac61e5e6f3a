/**
 * Decides which configs of a target topic must change to match its source. Pure.
 *
 * As in MirrorMaker 2, read-only, sensitive and excluded (`config.properties.exclude`) configs are not copied, and a
 * config that the source topic does not override takes the target's default. Unlike MirrorMaker 2, only differences are
 * changed, configs that the operator has pinned keep their target value, and the source's cluster-wide defaults are not
 * frozen into the topic.
 *
 * Limits (topicLimits.ts) are the exception. They are compared by effective value, whatever sets it, and the target's is
 * never left stricter than the source's.
 */
import { MIN_ISR, SAFE_REPLICAS, safeMinIsr, UNCLEAN_ELECTION } from "../kafka/admin/createTopics.ts"
import { type ConfigValues, TOPIC_OVERRIDE, type DescribedConfig, valuesOf } from "../kafka/admin/describeConfigs.ts"
import { compilePatterns } from "../config/pattern.ts"
import type { ControlSettings } from "../config/controlSettings.ts"
import {
  DIFFERENCE_LIMIT,
  FUTURE_LIMIT,
  isTimestampLimit,
  PAST_LIMIT,
  UNLIMITED
} from "../kafka/admin/timestampLimits.ts"
import { CLEANUP_POLICY, isStricter, TOPIC_LIMITS } from "./topicLimits.ts"
import { chooseFloors, type FloorSettings, raiseToFloor } from "./retentionFloor.ts"

export const TIMESTAMP_TYPE = "message.timestamp.type"
export const APPEND_TIME = "LogAppendTime"
export const CREATE_TIME = "CreateTime"

/** `to` null: remove the override, so that the default applies. */
export interface ConfigChange {
  readonly name: string
  readonly from: string | null
  readonly to: string | null
}

export interface ConfigRules {
  /** Whether a config may be copied to this target topic. */
  readonly copies: (targetTopic: string, config: string) => boolean
  /** Whether the file neither syncs nor pins this target topic's timestamp type, and so leaves it to the flow (appendTime.ts). */
  readonly choosesTimestampType: (targetTopic: string) => boolean
  readonly defaultsFrom: "target" | "source"
  /** The lowest retention that a copy gets (retentionFloor.ts). */
  readonly floors: ConfigValues
}

export const makeConfigRules = (
  control: Pick<ControlSettings, "settingsExclude" | "settingsPinned" | "useDefaultsFrom"> & FloorSettings
): ConfigRules => {
  const excluded = compilePatterns(control.settingsExclude)
  const pins = [...control.settingsPinned].map(([topic, names]) => ({
    topic: compilePatterns([topic]),
    names: compilePatterns(names)
  }))
  const isPinned = (targetTopic: string, config: string): boolean =>
    pins.some(({ names, topic }) => topic?.test(targetTopic) === true && names?.test(config) === true)
  return {
    copies: (targetTopic, config) => excluded?.test(config) !== true && !isPinned(targetTopic, config),
    choosesTimestampType: (targetTopic) =>
      excluded?.test(TIMESTAMP_TYPE) === true && !isPinned(targetTopic, TIMESTAMP_TYPE),
    defaultsFrom: control.useDefaultsFrom,
    floors: chooseFloors(control)
  }
}

const isCopyable = (config: DescribedConfig): boolean => !config.readOnly && !config.isSensitive
export const isOverride = (config: DescribedConfig): boolean => config.configSource === TOPIC_OVERRIDE

/** A source topic's config. `isMinimum`: a limit that the target may exceed, such as the most generous of several sources'. */
type SourceConfig = DescribedConfig & { readonly isMinimum?: boolean }

/**
 * Whether this is a durability override that onceover sets when it creates a topic. Removing it would return the topic
 * to a weak cluster default.
 */
const protectsDurability = ({ name, value }: DescribedConfig): boolean =>
  name === UNCLEAN_ELECTION ? value === "false" : name === MIN_ISR && Number(value) === safeMinIsr(SAFE_REPLICAS)

const lift = (config: SourceConfig): SourceConfig => ({ ...config, value: "-1", isMinimum: true })

/**
 * The limits under which a topic keeps and accepts whatever one of these topics does.
 *
 * That is usually the most generous value. But under any size limit, a busy source would push out the records of a quiet one. And if
 * one source only compacts and another does not, the topic may neither compact nor expire its records.
 */
const widenLimits = (
  topics: ReadonlyArray<ReadonlyArray<DescribedConfig>>,
  liftsSize = true
): ReadonlyArray<SourceConfig> => {
  const byName = Map.groupBy(topics.flat().filter(({ name }) => TOPIC_LIMITS.has(name)), ({ name }) => name)
  const findWidest = (name: string) =>
    byName.get(name)?.find(({ value }, _, all) => !all.some((other) => isStricter(name, value, other.value)))
  const keepsAll = byName.has(CLEANUP_POLICY) && findWidest(CLEANUP_POLICY) === undefined
  return [...byName].flatMap(([name, [first]]): ReadonlyArray<SourceConfig> => {
    if (first === undefined) return []
    if ((name === "retention.bytes" && liftsSize) || (name === "retention.ms" && keepsAll)) return [lift(first)]
    return [{ ...findWidest(name) ?? { ...first, value: "delete" }, isMinimum: true }]
  })
}

/**
 * Merges the configs of source topics that share a target topic. Returns the configs on which they agree, the limits that suit
 * them all, and the names of the configs on which they differ.
 */
export const mergeConfigs = (
  sources: ReadonlyArray<ReadonlyArray<DescribedConfig>>
): { readonly common: ReadonlyArray<SourceConfig>; readonly conflicting: ReadonlyArray<string> } => {
  const limits = new Map((sources.length > 1 ? widenLimits(sources) : []).map((limit) => [limit.name, limit]))
  const common: Array<SourceConfig> = []
  const conflicting: Array<string> = []
  for (const [name, all] of Map.groupBy(sources.flat(), (config) => config.name)) {
    const config = all.reduce((first, other) => isOverride(first) ? first : other)
    const limit = limits.get(name)
    const isAgreed = all.length === sources.length && all.every(({ value }) => value === config.value)
    if (!isAgreed) conflicting.push(name)
    if (isAgreed && (limit === undefined || limit.value === config.value)) common.push(config)
    else if (limit !== undefined) common.push(limit)
  }
  return { common, conflicting }
}

/**
 * For a target topic with further sources (mergedTargets.ts). Its present limits cover those, so it counts as one more source.
 * It keeps a size limit unless such a source is known to exist.
 */
export const mergeWithTarget = (
  source: ReadonlyArray<SourceConfig>,
  target: ReadonlyArray<DescribedConfig>,
  isKnown: boolean
): ReadonlyArray<SourceConfig> => [
  ...source.filter(({ name }) => !TOPIC_LIMITS.has(name)),
  ...widenLimits([source, target], isKnown)
]

/** Whether the target takes the source's value as it is. */
const isDictated = (config: SourceConfig, rules: ConfigRules): boolean =>
  config.isMinimum !== true && (isOverride(config) || rules.defaultsFrom === "source")

const NOT_AN_OVERRIDE = { readOnly: false, isSensitive: false, configSource: 0, isMinimum: true }

/**
 * The timestamp limits under which a copy accepts what its source has accepted, by the names of every Kafka version. A record
 * reaches the copy an unknown time after the source, so no limit on its age will do.
 */
const listTimestampLimits = (source: ReadonlyArray<SourceConfig>): ReadonlyArray<SourceConfig> => {
  if (source.length === 0) return []
  const values = valuesOf(source)
  const future = values.get(FUTURE_LIMIT) ?? values.get(DIFFERENCE_LIMIT) ?? UNLIMITED
  return Object.entries({ [FUTURE_LIMIT]: future, [PAST_LIMIT]: UNLIMITED, [DIFFERENCE_LIMIT]: UNLIMITED })
    .map(([name, value]) => ({ ...NOT_AN_OVERRIDE, name, value }))
}

/** The source's configs, with the values that a copy needs. */
const listWanted = (source: ReadonlyArray<SourceConfig>, { floors }: ConfigRules): ReadonlyArray<SourceConfig> => [
  ...source.filter(({ name }) => !isTimestampLimit(name))
    .map((config) => ({ ...config, value: raiseToFloor(floors, config.name, config.value) })),
  ...listTimestampLimits(source)
]

/** The configs that a target topic is created with. `defaults`: the target cluster's, as far as they are known. */
export const configsAtCreation = (
  source: ReadonlyArray<SourceConfig>,
  targetTopic: string,
  rules: ConfigRules,
  defaults: ConfigValues = new Map()
): ReadonlyArray<{ readonly name: string; readonly value: string | null }> => {
  const copied = listWanted(source, rules)
    .filter((config) => isCopyable(config) && rules.copies(targetTopic, config.name))
    .filter((config) => {
      const { name, value } = config
      if (isTimestampLimit(name) && defaults.size > 0 && !defaults.has(name)) return false
      return isDictated(config, rules) ||
        isStricter(name, defaults.get(name) ?? TOPIC_LIMITS.get(name)?.stock ?? null, value)
    })
    .map(({ name, value }) => ({ name, value }))
  const wouldOverwrite = defaults.get(TIMESTAMP_TYPE) === APPEND_TIME && rules.choosesTimestampType(targetTopic)
  return wouldOverwrite ? [...copied, { name: TIMESTAMP_TYPE, value: CREATE_TIME }] : copied
}

/** "copy": set the source's value. "reset": remove the target's override. */
type ConfigAction = "keep" | "copy" | "reset"

/** `now` is the target's config. */
const chooseAction = (
  config: SourceConfig,
  now: DescribedConfig,
  rules: ConfigRules,
  defaults: ConfigValues
): ConfigAction => {
  const { name, value } = config
  const kind = TOPIC_LIMITS.get(name)?.kind
  const isTooStrict = isStricter(name, now.value, value)
  // The operator may have raised the limit for a record that the source accepted earlier, or that the flow enlarges.
  if (kind === "acceptance" && isOverride(now) && !isTooStrict) return "keep"
  // Disabling tiered storage can delete the segments that are only remote.
  if (name === "remote.storage.enable" && now.value === "true") return "keep"
  if (isDictated(config, rules)) return value === null || value === now.value ? "keep" : "copy"
  if (!isOverride(now) || config.isMinimum === true) return isTooStrict ? "copy" : "keep"
  if (kind === undefined) return protectsDurability(now) ? "keep" : "reset"
  if (value === now.value) return "keep"
  const fallback = defaults.get(name)
  if (fallback === undefined) return isTooStrict ? "copy" : "keep"
  return isStricter(name, fallback, value) ? "copy" : "reset"
}

/**
 * The changes that an existing target topic needs. `defaults`: the target cluster's. The override of a limit is
 * removed only if its default is known.
 */
export const diffConfigs = (
  source: ReadonlyArray<SourceConfig>,
  target: ReadonlyArray<DescribedConfig>,
  targetTopic: string,
  rules: ConfigRules,
  defaults: ConfigValues = new Map()
): ReadonlyArray<ConfigChange> => {
  const targetConfigs = new Map(target.map((config) => [config.name, config]))
  const changes = listWanted(source, rules).flatMap((config): ReadonlyArray<ConfigChange> => {
    const { name, value } = config
    if (!isCopyable(config) || !rules.copies(targetTopic, name)) return []
    const now = targetConfigs.get(name)
    // A config that the target does not know is still sent, so that the broker's error reports it.
    if (now === undefined) return isOverride(config) && value !== null ? [{ name, from: null, to: value }] : []
    const action = chooseAction(config, now, rules, defaults)
    return action === "keep" ? [] : [{ name, from: now.value, to: action === "copy" ? value : null }]
  })
  // An override is the choice of `promote` or of the operator.
  const type = targetConfigs.get(TIMESTAMP_TYPE)
  const overwrites = type?.value === APPEND_TIME && !isOverride(type) && rules.choosesTimestampType(targetTopic)
  return overwrites ? [...changes, { name: TIMESTAMP_TYPE, from: APPEND_TIME, to: CREATE_TIME }] : changes
}

/** Whether a limit's override is due for removal, so that the changes depend on the target cluster's defaults. */
export const needsDefaults = (
  source: ReadonlyArray<SourceConfig>,
  target: ReadonlyArray<DescribedConfig>,
  targetTopic: string,
  rules: ConfigRules
): boolean =>
  diffConfigs(source, target, targetTopic, rules, valuesOf(listWanted(source, rules)))
    .some(({ name, to }) => to === null && TOPIC_LIMITS.has(name))

export const describeConfigChange = (topic: string, { from, name, to }: ConfigChange): string =>
  to === null
    ? `topic ${topic}: reset ${name} from ${from ?? "(unset)"} to the target's default`
    : `topic ${topic}: changed ${name} from ${from ?? "(unset)"} to ${to}`
