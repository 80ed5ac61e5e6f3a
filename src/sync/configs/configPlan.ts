/**
 * Compares the configs of mirrored topics, and plans the changes of the target. Changes nothing.
 *
 * Each config that differs ends up in one of these lists of its topic's plan, or in none if each cluster may keep its own value:
 *
 * - `changes`: the sync applies it. For example, a team has raised the source topic's retention.ms.
 * - `held`: the sync leaves it to the operator. For example, it would shorten the retention of records that only the target has.
 * - `floored`: the copy has a minimum retention in place of the source's tiny one, until a promotion (topics/retentionFloor.ts).
 *
 * Which list it is depends on the topic's `ConfigHistory`, which has both clusters' values after the last sync.
 */
import { Effect } from "effect"
import { readTopicDefaults } from "../../kafka/admin/createTopics.ts"
import {
  type ConfigValues,
  type DescribedConfig,
  describeTopicConfigs,
  type TopicConfigResult
} from "../../kafka/admin/describeConfigs.ts"
import { findTopics } from "../../kafka/admin/findTopics.ts"
import { listReachableStartOffsets } from "../../kafka/admin/listOffsets.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import { partitionName } from "../../kafka/wire/partitionName.ts"
import {
  type ConfigHistory,
  type ConfigPair,
  findDestructive,
  type HeldChange,
  isFirstSync,
  pairConfigs,
  selectChanges
} from "../../topics/configBaseline.ts"
import {
  type ConfigChange,
  type ConfigRules,
  diffConfigs,
  mergeConfigs,
  mergeWithTarget,
  needsDefaults
} from "../../topics/configs.ts"
import type { MergedTargets } from "../../topics/mergedTargets.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import { raiseToFloor } from "../../topics/retentionFloor.ts"
import { CLEANUP_POLICY, TOPIC_LIMITS } from "../../topics/topicLimits.ts"
import { aboutTopic, type Finding, makeFinding } from "../../flow/findings/finding.ts"

export interface ConfigPlanOptions {
  readonly source: Cluster
  readonly targetAdmin: Cluster
  readonly topics: () => ReadonlyArray<MirroredTopic>
  readonly rules: ConfigRules
  /** By target topic. Without one, the target follows the source. */
  readonly histories?: ReadonlyMap<string, ConfigHistory>
  /** The target topics that have further sources. Default: none. */
  readonly merged?: MergedTargets["roles"]
  /** For `check`: the configs of the source topics that the flow has yet to create itself. */
  readonly upcoming?: ReadonlyMap<string, TopicConfigResult>
}

export interface ConfigPlan {
  /** The target topic. */
  readonly topic: string
  /** By config name: its value on each cluster. */
  readonly pairs: ReadonlyMap<string, ConfigPair>
  readonly changes: ReadonlyArray<ConfigChange>
  readonly held: ReadonlyArray<HeldChange>
  /** Those target values of `changes` and `held`, as NAME=VALUE, that no sync has left there, and that may have deleted copies. */
  readonly destructive: ReadonlyArray<string>
  /** Each of these changes gives the copy the source's value. */
  readonly floored: ReadonlyArray<ConfigChange>
}

const listFloored = (topic: string, pairs: ConfigPlan["pairs"], rules: ConfigRules): ReadonlyArray<ConfigChange> =>
  [...pairs].map(([name, { source, target }]) => ({ name, from: target.value, to: source.value }))
    .filter(({ from, name, to }) => from !== to && from === raiseToFloor(rules.floors, name, to))
    .filter(({ name }) => rules.copies(topic, name))

/**
 * An operator may create the copy of a compacted topic with Kafka's defaults. Until the first sync it then has the policy "delete".
 * Unlike compaction, that removes records only from the start, so a log that starts at 0 has lost none.
 */
const clearUntouched = Effect.fnUntraced(
  function*({ histories, targetAdmin }: ConfigPlanOptions, plans: ReadonlyArray<ConfigPlan>) {
    const hasInitialPolicy = ({ destructive, pairs, topic }: ConfigPlan): boolean =>
      isFirstSync(histories?.get(topic)) && destructive.length > 0 &&
      pairs.get(CLEANUP_POLICY)?.target.value === "delete"
    const names = plans.filter(hasInitialPolicy).map(({ topic }) => topic)
    if (names.length === 0) return plans
    const copies = yield* findTopics(targetAdmin, names)
    const logs = [...copies.values()].map(({ name, partitions }) => ({ source: name, partitions: partitions.length }))
    const starts = (yield* listReachableStartOffsets(targetAdmin, logs)).found
    const startsAtZero = (topic: string): boolean =>
      copies.get(topic)?.partitions.every((_, index) => starts.get(partitionName(topic, index)) === 0) === true
    return plans.map((plan): ConfigPlan => startsAtZero(plan.topic) ? { ...plan, destructive: [] } : plan)
  }
)

/** The configs of a target topic, and those that all its source topics have in common. */
interface DescribedPair {
  readonly topic: string
  readonly onSource: ReadonlyArray<DescribedConfig>
  readonly onTarget: ReadonlyArray<DescribedConfig>
  /** The configs that the target topic follows. They differ from `onSource` if it has further sources. */
  readonly followed: ReadonlyArray<DescribedConfig>
}

/** A topic that either cluster lacks is in neither list. */
const describePairs = Effect.fnUntraced(
  function*({ merged, source, targetAdmin, topics, upcoming }: ConfigPlanOptions) {
    const routes = topics()
    const sources = yield* describeTopicConfigs(source, routes.map((route) => route.source))
    const targets = yield* describeTopicConfigs(targetAdmin, routes.map((route) => route.target))
    const described: Array<DescribedPair> = []
    const unreadable: Array<{ readonly topic: string; readonly reason: string }> = []
    for (const [topic, ofTopic] of Map.groupBy(routes, (route) => route.target)) {
      const ofSources = ofTopic.map((route) => upcoming?.get(route.source) ?? sources.get(route.source))
      const ofTarget = targets.get(topic)
      for (const result of [...ofSources, ofTarget]) {
        if (result?.ok === false && !result.gone) unreadable.push({ topic, reason: result.reason })
      }
      const read = ofSources.flatMap((result) => result?.ok === true ? [result.settings] : [])
      if (read.length < ofSources.length || ofTarget?.ok !== true) continue
      const role = merged?.get(topic)
      const onSource = mergeConfigs(read).common.filter(({ name }) => role !== "joined" || TOPIC_LIMITS.has(name))
      const onTarget = ofTarget.settings
      const followed = role === undefined ? onSource : mergeWithTarget(onSource, onTarget, role !== "unknown")
      described.push({ topic, onSource, onTarget, followed })
    }
    return { described, unreadable }
  }
)

/** `defaults` are the target cluster's topic configs, which apply once the sync removes an override. */
const planTopic = (
  { histories, merged, rules }: ConfigPlanOptions,
  { followed, onSource, onTarget, topic }: DescribedPair,
  defaults: ConfigValues | undefined
): ConfigPlan => {
  const pairs = pairConfigs(onSource, onTarget)
  const history = histories?.get(topic)
  const wanted = diffConfigs(followed, onTarget, topic, rules, defaults)
  const { changes, held } = selectChanges(wanted, pairs, history, defaults)
  const destructive = findDestructive([...changes, ...held], pairs, history)
  const floored = merged?.has(topic) === true ? [] : listFloored(topic, pairs, rules)
  return { topic, pairs, changes, held, destructive, floored }
}

/** `unreadable`: why configs could not be described, by target topic. */
export const planConfigs = Effect.fnUntraced(function*(options: ConfigPlanOptions) {
  const { described, unreadable } = yield* describePairs(options)
  const plans: Array<ConfigPlan> = []
  let defaults: ConfigValues | undefined
  for (const pair of described) {
    if (needsDefaults(pair.followed, pair.onTarget, pair.topic, options.rules)) {
      // A prefixed ACL that covers the topic covers this name too.
      defaults ??= yield* readTopicDefaults(options.targetAdmin, [`${pair.topic.slice(0, 230)}-onceover-defaults`])
    }
    plans.push(planTopic(options, pair, defaults))
  }
  // A failed lookup must not keep a copy at the wrong policy.
  return { plans: yield* Effect.orElseSucceed(clearUntouched(options, plans), () => plans), unreadable }
})

export const HOLD_REASONS: Readonly<Record<HeldChange["cause"], string>> = {
  "target changed": "it was changed on the target since the last sync",
  "origin unknown": "no earlier sync has stored which cluster changed it",
  "deletes records": "that could delete records that only the target has"
}

/** They have the code and the subject of the failover check's findings, so that the summary shows each once. */
export const describeHeldChanges = ({ held, topic }: ConfigPlan, sourceTopic = topic): ReadonlyArray<Finding> =>
  held.map(({ cause, from, name, to }) => {
    const code = cause === "deletes records" ? "config-deletes-records" : "config-conflict"
    const message =
      `topic ${topic}: ${name} is not changed from ${from ?? "(unset)"} to ${to ?? "the default"}, because ` +
      `${HOLD_REASONS[cause]}. Give it the same value on both clusters`
    return makeFinding(code, aboutTopic(sourceTopic), message, { id: name })
  })
