/**
 * A difference between two configs does not show which of them was changed. The baseline does: it has both clusters' values as the
 * last sync left them. It decides which changes follow a reversed topic, and reveals a change that was made on the target. Pure.
 *
 * Until a topic is reversed, the target follows the source. After that, `decideChange` applies a change that was made on the source,
 * and holds for the operator one that was made on the target or whose origin is unknown. A reverse flow leaves old differences
 * alone. In any turn, a change is held if it would delete records that only the target has.
 *
 * To stay small, `baseline.configs` omits a config for which both clusters had the same default. If such a config deletes records,
 * `baseline.defaults` has that default. An entry of null means that the earlier values are unknown.
 */
import { Schema } from "effect"
import { MIN_ISR, UNCLEAN_ELECTION } from "../kafka/admin/createTopics.ts"
import type { ConfigValues, DescribedConfig } from "../kafka/admin/describeConfigs.ts"
import { type ConfigChange, isOverride } from "./configs.ts"
import { CLEANUP_POLICY, deletesMore, isStricter, TOPIC_LIMITS } from "./topicLimits.ts"
import { type ControlRecord, type ControlRecords, defineKind, withTopic } from "../flow/control/recordKind.ts"
import { json, OnePart, Text } from "../flow/control/fields.ts"

const StoredConfig = Schema.Struct({ value: Schema.NullOr(Text), isOverride: Schema.Boolean })

/**
 * [target topic]: its configs on both clusters after the last sync of this `turn`. A config is absent if
 * both had the same default, and null if its values are unknown. `defaults` has those defaults for the configs that delete records,
 * unless an earlier release has stored the record.
 */
export const ConfigBaselineRecord = defineKind(
  "config-baseline",
  OnePart,
  json(Schema.Struct({
    turn: Schema.Number,
    configs: Schema.Record(Text, Schema.NullOr(Schema.Struct({ source: StoredConfig, target: StoredConfig }))),
    defaults: Schema.optionalKey(Schema.Record(Text, Schema.NullOr(Text)))
  })),
  withTopic("target topic", 0)
)

export type ConfigBaseline = NonNullable<ReturnType<typeof ConfigBaselineRecord.get>>

/** One config on both clusters. */
export type ConfigPair = NonNullable<ConfigBaseline["configs"][string]>
type ConfigState = ConfigPair["source"]

export const findConfigBaseline = (records: ControlRecords, target: string): ConfigBaseline | undefined =>
  ConfigBaselineRecord.get(records, [target])

export const planSyncedConfigs = (target: string, baseline: ConfigBaseline): ControlRecord =>
  ConfigBaselineRecord.make([target], baseline)

export interface ConfigHistory {
  /** How often the topic was reversed. */
  readonly turn: number
  /** The direction is the opposite of the file's. */
  readonly isReverseFlow: boolean
  /** Null if no sync has stored one, as under an earlier release. */
  readonly baseline: ConfigBaseline | null
  /** The target may have records that the source lacks (integrity/differences/onlyCopies.ts), or `reverse` has found some. */
  readonly isOnlyCopy: boolean
  /** The values in the flow's own requests that may have arrived after later ones (flow/control/unansweredRequests.ts). */
  readonly unanswered?: ReadonlyArray<Pick<ConfigChange, "name" | "to">>
}

/** Whether no sync has compared the topic yet, in either direction. */
export const isFirstSync = (history: ConfigHistory | undefined): boolean =>
  history?.turn === 0 && history.baseline === null

/** A change that waits for the operator. */
export interface HeldChange extends ConfigChange {
  readonly cause: "target changed" | "origin unknown" | "deletes records"
}

const toState = (config: DescribedConfig | undefined): ConfigState => ({
  value: config?.value ?? null,
  isOverride: config !== undefined && isOverride(config)
})

export const pairConfigs = (
  source: ReadonlyArray<DescribedConfig>,
  target: ReadonlyArray<DescribedConfig>
): ReadonlyMap<string, ConfigPair> => {
  const onTarget = new Map(target.map((config) => [config.name, config]))
  return new Map(
    source.filter(({ isSensitive }) => !isSensitive)
      .map((config) => [config.name, { source: toState(config), target: toState(onTarget.get(config.name)) }])
  )
}

/** The opposite direction's baseline, as this direction sees it. */
export const swapSides = ({ configs, ...rest }: ConfigBaseline): ConfigBaseline => ({
  ...rest,
  configs: Object.fromEntries(
    Object.entries(configs).map(([name, pair]) => [name, pair && { source: pair.target, target: pair.source }])
  )
})

const overrideOf = (state: ConfigState | undefined): string | null => state?.isOverride === true ? state.value : null

/** Returns a config's values at the last sync: null if they are unknown, and undefined if both clusters had the same default. */
const findEarlier = ({ baseline }: ConfigHistory, name: string) => baseline && baseline.configs[name]

const mayBeOwnValue = (history: ConfigHistory | undefined, name: string, target: ConfigState): boolean =>
  history?.unanswered?.some((sent) => sent.name === name && sent.to === overrideOf(target)) === true

type Origin = "source changed" | "target changed" | "unchanged" | "origin unknown"

/** Determines which cluster has changed a config that differs. Without earlier values, a harmless change counts as the source's. */
const findOrigin = (history: ConfigHistory, name: string, { source, target }: ConfigPair): Origin => {
  const earlier = findEarlier(history, name)
  if (earlier === null) {
    if (!source.isOverride && !target.isOverride) return "unchanged"
    const isHarmless = !target.isOverride || isStricter(name, target.value, source.value)
    return isHarmless ? "source changed" : "origin unknown"
  }
  if (overrideOf(earlier?.target) !== overrideOf(target)) {
    return mayBeOwnValue(history, name, target) ? "source changed" : "target changed"
  }
  const isSame = earlier?.source.value === source.value && earlier.source.isOverride === source.isOverride
  return isSame ? "unchanged" : "source changed"
}

/** Whether the config depends on the cluster's brokers, and not on the topic's applications. */
export const isDurability = (name: string): boolean => name === MIN_ISR || name === UNCLEAN_ELECTION

export type ChangeDecision =
  | { readonly kind: "apply" | "omit" }
  | { readonly kind: "hold"; readonly cause: HeldChange["cause"] }

/** Decides on one result of `diffConfigs`. `defaults`: the target cluster's. */
export const decideChange = (
  { from, name, to }: ConfigChange,
  pair: ConfigPair | undefined,
  history: ConfigHistory,
  defaults: ConfigValues
): ChangeDecision => {
  if (history.turn > 0) {
    if (pair === undefined) return { kind: "omit" }
    // Where both clusters agree, only the retention floor is due.
    if (pair.source.value === from) return { kind: deletesMore(name, from, to) ? "apply" : "omit" }
    const origin = findOrigin(history, name, pair)
    if (history.isReverseFlow && (origin === "unchanged" || isDurability(name))) return { kind: "omit" }
    if (origin === "target changed" || origin === "origin unknown") return { kind: "hold", cause: origin }
  }
  const deletes = deletesMore(name, to ?? defaults.get(name) ?? pair?.source.value ?? null, from)
  return deletes && history.isOnlyCopy ? { kind: "hold", cause: "deletes records" } : { kind: "apply" }
}

/** Splits the result of `diffConfigs`. A change that is in neither list is not wanted. `defaults`: the target cluster's. */
export const selectChanges = (
  wanted: ReadonlyArray<ConfigChange>,
  pairs: ReadonlyMap<string, ConfigPair>,
  history: ConfigHistory | undefined,
  defaults: ConfigValues = new Map()
): { readonly changes: ReadonlyArray<ConfigChange>; readonly held: ReadonlyArray<HeldChange> } => {
  if (history === undefined) return { changes: wanted, held: [] }
  const changes: Array<ConfigChange> = []
  const held: Array<HeldChange> = []
  for (const change of wanted) {
    const decision = decideChange(change, pairs.get(change.name), history, defaults)
    if (decision.kind === "apply") changes.push(change)
    if (decision.kind === "hold") held.push({ ...change, cause: decision.cause })
  }
  return { changes, held }
}

/**
 * Whether the difference began on the target. That includes the flow's own late request, whose value deletes records like any
 * other. Without a baseline, the source's owner has usually just raised a retention.
 */
const mayHaveChangedOnTarget = (history: ConfigHistory | undefined, name: string, { source, target }: ConfigPair) => {
  const earlier = history === undefined ? null : findEarlier(history, name)
  // An only copy may have the policy of a deleted source topic. Advice to revert that would delete its records.
  if (earlier === null) return name === CLEANUP_POLICY && !(history?.turn === 0 && history.isOnlyCopy)
  const before = earlier === undefined ? history?.baseline?.defaults?.[name] : earlier.target.value
  return before === undefined ? target.isOverride || !source.isOverride : before !== target.value
}

/** The values that `changes` undo, as NAME=VALUE, if they were set on the target and could delete records that the source keeps. */
export const findDestructive = (
  changes: ReadonlyArray<ConfigChange>,
  pairs: ReadonlyMap<string, ConfigPair>,
  history: ConfigHistory | undefined
): ReadonlyArray<string> =>
  changes.filter(({ from, name }) => {
    const pair = pairs.get(name)
    return pair !== undefined && deletesMore(name, from, pair.source.value) &&
      mayHaveChangedOnTarget(history, name, pair)
  }).map(({ from, name }) => `${name}=${from}`)

/** The sync never lowers such a limit, so it plans no change. The increase is due on the other cluster after the next `reverse`. */
const wasRaisedOnTarget = (history: ConfigHistory, name: string, pair: ConfigPair): boolean =>
  TOPIC_LIMITS.get(name)?.kind === "acceptance" && isStricter(name, pair.source.value, pair.target.value) &&
  findOrigin(history, name, pair) === "target changed"

/**
 * The baseline after a sync. A change that is still `open` keeps its earlier values, so that the next sync finds it again. Until a
 * topic is reversed, only a destructive config needs that.
 */
export const advanceBaseline = (
  history: ConfigHistory,
  pairs: ReadonlyMap<string, ConfigPair>,
  applied: ReadonlyArray<ConfigChange>,
  open: ReadonlyArray<ConfigChange>
): ConfigBaseline => {
  const keepsEarlier = (name: string, pair: ConfigPair): boolean => {
    const changes = open.filter((change) => change.name === name)
    return history.turn > 0
      ? changes.length > 0 || wasRaisedOnTarget(history, name, pair)
      : findDestructive(changes, pairs, history).length > 0
  }
  const advance = (name: string, { source, target: before }: ConfigPair): ConfigPair | undefined => {
    const to = applied.find((change) => change.name === name)?.to
    const target = to === undefined ? before : { value: to ?? source.value, isOverride: to !== null }
    return source.isOverride || target.isOverride || source.value !== target.value ? { source, target } : undefined
  }
  const configs: Record<string, ConfigPair | null> = {}
  const defaults: Record<string, string | null> = {}
  for (const [name, pair] of pairs) {
    const isKept = keepsEarlier(name, pair)
    const next = isKept ? findEarlier(history, name) : advance(name, pair)
    const common = isKept ? history.baseline?.defaults?.[name] : pair.source.value
    if (next !== undefined) configs[name] = next
    else if (common !== undefined && TOPIC_LIMITS.get(name)?.kind === "retention") defaults[name] = common
  }
  return { turn: history.turn, configs, defaults }
}
