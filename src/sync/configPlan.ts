/** Compares the configs of mirrored topics, and plans the changes of the target. Changes nothing. */
import { Effect } from "effect"
import { readTopicDefaults } from "../kafka/admin/createTopics.ts"
import { type ConfigValues, describeTopicConfigs } from "../kafka/admin/describeConfigs.ts"
import { findTopics } from "../kafka/admin/findTopics.ts"
import { listReachableStartOffsets } from "../kafka/admin/listOffsets.ts"
import type { Cluster } from "../kafka/wire/cluster.ts"
import { partitionName } from "../kafka/wire/partitionName.ts"
import {
  type ConfigHistory,
  type ConfigPair,
  findDestructive,
  type HeldChange,
  pairConfigs,
  selectChanges
} from "../topics/configBaseline.ts"
import { type ConfigChange, type ConfigRules, diffConfigs, mergeConfigs, needsDefaults } from "../topics/configs.ts"
import type { MirroredTopic } from "../topics/selectTopics.ts"
import { raiseToFloor } from "../topics/retentionFloor.ts"
import { CLEANUP_POLICY } from "../topics/topicLimits.ts"
import { aboutTopic } from "../flow/findings/finding.ts"
import type { FlowProblem } from "../flow/status/problems.ts"

export interface ConfigPlanOptions {
  readonly source: Cluster
  readonly targetAdmin: Cluster
  readonly topics: () => ReadonlyArray<MirroredTopic>
  readonly rules: ConfigRules
  /** By target topic. Without one, the target follows the source. */
  readonly histories?: ReadonlyMap<string, ConfigHistory>
}

export interface ConfigPlan {
  /** The target topic. */
  readonly topic: string
  readonly pairs: ReadonlyMap<string, ConfigPair>
  readonly changes: ReadonlyArray<ConfigChange>
  readonly held: ReadonlyArray<HeldChange>
  /** The configs, as NAME=VALUE, that were set on the target and may have deleted copies. */
  readonly destructive: ReadonlyArray<string>
  /** The configs that the target has at the retention floor. Each change gives it the source's value, for a promotion. */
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
    const hasInitialPolicy = ({ destructive, pairs, topic }: ConfigPlan): boolean => {
      const history = histories?.get(topic)
      const isFirstSync = history?.turn === 0 && history.baseline === null
      return isFirstSync && destructive.length > 0 && pairs.get(CLEANUP_POLICY)?.target.value === "delete"
    }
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

/** A topic that either cluster lacks has no plan. `unreadable`: why configs could not be described, by target topic. */
export const planConfigs = Effect.fnUntraced(function*(options: ConfigPlanOptions) {
  const { histories, rules, targetAdmin } = options
  const topics = options.topics()
  const source = yield* describeTopicConfigs(options.source, topics.map((topic) => topic.source))
  const target = yield* describeTopicConfigs(targetAdmin, topics.map((topic) => topic.target))
  const plans: Array<ConfigPlan> = []
  const unreadable: Array<{ readonly topic: string; readonly reason: string }> = []
  let defaults: ConfigValues | undefined
  for (const [topic, routes] of Map.groupBy(topics, (route) => route.target)) {
    const from = routes.map((route) => source.get(route.source))
    const to = target.get(topic)
    for (const described of [...from, to]) {
      if (described?.ok === false && !described.gone) unreadable.push({ topic, reason: described.reason })
    }
    const sources = from.flatMap((described) => described?.ok === true ? [described.settings] : [])
    if (sources.length < from.length || to?.ok !== true) continue
    const { common } = mergeConfigs(sources)
    if (needsDefaults(common, to.settings, topic, rules)) {
      // A prefixed ACL that covers the topic covers this name too.
      defaults ??= yield* readTopicDefaults(targetAdmin, [`${topic.slice(0, 230)}-onceover-defaults`])
    }
    const wanted = diffConfigs(common, to.settings, topic, rules, defaults)
    const pairs = pairConfigs(common, to.settings)
    const history = histories?.get(topic)
    const { changes, held } = selectChanges(wanted, pairs, history, defaults)
    const destructive = findDestructive([...changes, ...held], pairs, history)
    plans.push({ topic, pairs, changes, held, destructive, floored: listFloored(topic, pairs, rules) })
  }
  // A failed lookup must not keep a copy at the wrong policy.
  return { plans: yield* Effect.orElseSucceed(clearUntouched(options, plans), () => plans), unreadable }
})

export const HOLD_REASONS: Readonly<Record<HeldChange["cause"], string>> = {
  "target changed": "it was changed on the standby since the last sync",
  "origin unknown": "no earlier sync has stored which cluster changed it",
  "deletes records": "that could delete records that only the standby has"
}

/** They have the code and the subject of the failover check's findings, so that the summary shows each once. */
export const describeHeldChanges = ({ held, topic }: ConfigPlan, sourceTopic = topic): ReadonlyArray<FlowProblem> =>
  held.map(({ cause, from, name, to }) => ({
    code: cause === "deletes records" ? "config-deletes-records" : "config-conflict",
    subject: aboutTopic(sourceTopic),
    id: name,
    message: `topic ${topic}: ${name} is not changed from ${from ?? "(unset)"} to ${to ?? "the default"}, because ` +
      `${HOLD_REASONS[cause]}. Give it the same value on both clusters`
  }))
