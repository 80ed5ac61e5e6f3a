/** Reads the topic configs and partition counts of both clusters, and applies the changes that a failover must not leave. */
import { Effect, Schedule } from "effect"
import { isPlacedByKey } from "../../config/partitioning.ts"
import { validatePartitions } from "../../kafka/admin/createTopics.ts"
import { ensureTopics } from "../../kafka/admin/topicPlan.ts"
import { findTopics } from "../../kafka/admin/findTopics.ts"
import { readCommands } from "../../flow/state/flowCommands.ts"
import { type LifecycleState, permits } from "../../flow/state/topicStates.ts"
import type { FlowClusters } from "../../flow/connect.ts"
import { openReadOnlyControlLog } from "../../flow/control/controlLog.ts"
import { type Observed, toKnown, toUnknown } from "../../flow/findings/observed.ts"
import { readConfigHistories } from "../../sync/configs/configHistory.ts"
import { type ConfigPlan, planConfigs } from "../../sync/configs/configPlan.ts"
import {
  type ConfigRejections,
  type ConfigSyncOptions,
  sendConfigChanges,
  syncTopicConfigs
} from "../../sync/configs/configSync.ts"
import { makeAppendTimeRule } from "../../topics/appendTime.ts"
import { makeConfigRules, TIMESTAMP_TYPE } from "../../topics/configs.ts"
import { findManagedTargets } from "../../topics/managedTargets.ts"
import { findMergedTargets } from "../../topics/mergedTargets.ts"
import { namingOf } from "../../topics/naming.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import { listTopicSpecs } from "../../topics/destinations.ts"
import type { SnapshotContext } from "./context.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import type { CommandError } from "../../flow/commands/sender.ts"
import { toClusterAddress } from "../../flow/findings/adminCommand.ts"
import type { ClusterAddress } from "../../kafka/wire/clusterAddress.ts"
import { suitsUse } from "../../topics/permission.ts"

type ConfigContext = Pick<SnapshotContext, "config" | "flow" | "records" | "topics">

export interface ComparedTopic extends MirroredTopic {
  readonly isPaused: boolean
  readonly targetPartitions: number
  /** Why the target would not add the partitions that it lacks. */
  readonly growthError: string | null
  /** It has no changes if the flow does not sync the topic's configs. */
  readonly plan: Observed<ConfigPlan>
}

export interface ConfigComparison {
  /** The topics that both clusters have. Promoted ones are left out: they belong to the target's clients. */
  readonly topics: ReadonlyArray<ComparedTopic>
  /** The planned changes that the target would not accept. */
  readonly rejections: ConfigRejections
  /** For Kafka's own tools. */
  readonly addresses: Readonly<Record<"source" | "target", ClusterAddress>>
}

/** Brokers learn of a config change a moment after the controller has accepted it. */
const PROPAGATION = Schedule.spaced("100 millis").pipe(Schedule.upTo({ duration: 5_000 }))

const listTooSmall = (
  { flow }: ConfigContext,
  topics: ReadonlyArray<MirroredTopic & Pick<ComparedTopic, "targetPartitions">>
) =>
  isPlacedByKey(flow) ? [] : listTopicSpecs(
    topics.filter((topic) => topic.targetPartitions < topic.partitions && suitsUse("partitions", topic))
  )

const prepareSync = Effect.fnUntraced(function*(context: ConfigContext, clusters: FlowClusters) {
  const { config, flow, records } = context
  const commands = readCommands(records)
  const stateOf = ({ source }: MirroredTopic): LifecycleState =>
    flow.opensTopics?.includes(source) === true ? "mirroring" : commands.stateOf(source)
  const active = context.topics.filter((topic) => ["mirroring", "paused"].includes(stateOf(topic)))
  const controlLog = yield* openReadOnlyControlLog(clusters.target, flow.name)
  const naming = namingOf(config, flow, clusters)
  const managed = yield* findManagedTargets({ clusters, config, controlLog, flow, naming }, active)
  const routes = [...new Set([...active, ...managed.routed])]
  const onTarget = yield* findTopics(clusters.target, routes.map(({ target }) => target))
  const synced = new Set(flow.control.syncSettings ? [...managed.topics, ...managed.routed] : [])
  const topics = routes.flatMap((topic) => {
    const targetPartitions = onTarget.get(topic.target)?.partitions.length
    if (targetPartitions === undefined) return []
    return [{ ...topic, targetPartitions, isSynced: synced.has(topic), isPaused: !permits(stateOf(topic), "configs") }]
  })
  const histories = yield* readConfigHistories(flow, clusters, records, topics)
  const { roles: merged } = yield* findMergedTargets(flow.name, clusters.target, records, {
    managed: topics.filter(({ isPaused, isSynced }) => isSynced && !isPaused)
  })
  return { topics, options: { ...clusters, histories, merged, records, rules: makeConfigRules(flow.control) } }
}, Effect.scoped)

/** Changes nothing. */
export const readConfigs = Effect.fnUntraced(function*(context: ConfigContext, clusters: FlowClusters) {
  const { options, topics } = yield* prepareSync(context, clusters)
  const found = yield* planConfigs({ ...options, topics: () => topics })
  const synced = new Set(topics.flatMap(({ isSynced, target }) => isSynced ? [target] : []))
  const needsAppendTime = makeAppendTimeRule(context.flow.control)
  const plans = found.plans.map((plan): ConfigPlan => {
    if (!synced.has(plan.topic)) return { ...plan, changes: [], held: [], destructive: [], floored: [] }
    // The applications will find no difference, because promote sets that config.
    return needsAppendTime(plan.topic, plan.pairs.get(TIMESTAMP_TYPE))
      ? { ...plan, pairs: new Map([...plan.pairs].filter(([name]) => name !== TIMESTAMP_TYPE)) }
      : plan
  })
  const { rejections } = yield* sendConfigChanges(clusters.targetAdmin, plans, { validateOnly: true })
  const growthErrors = yield* validatePartitions(clusters.targetAdmin, listTooSmall(context, topics))
  const explainGrowth = (topic: (typeof topics)[number]): string | null =>
    topic.targetPartitions < topic.partitions && !suitsUse("partitions", topic)
      ? "others use the topic, so the flow does not add partitions to it"
      : growthErrors.get(topic.target)?.message ?? null
  const byTarget = new Map<string, Observed<ConfigPlan>>([
    ...plans.map((plan) => [plan.topic, toKnown(plan)] as const),
    ...found.unreadable.map(({ reason, topic }) => [topic, toUnknown(reason)] as const)
  ])
  return {
    topics: topics.flatMap((topic) => {
      const plan = byTarget.get(topic.target)
      return plan === undefined
        ? []
        : [{ ...topic, plan, growthError: explainGrowth(topic) }]
    }),
    rejections,
    addresses: {
      source: toClusterAddress(context.config, context.flow.source),
      target: toClusterAddress(context.config, context.flow.target)
    }
  } satisfies ConfigComparison
})

/** Does what the flow's next sync would do, and returns once the target shows it. `readConfigs` finds what is left. */
export const applyPendingConfigs = Effect.fnUntraced(function*(
  context: ConfigContext,
  clusters: FlowClusters,
  actions: Pick<ConfigSyncOptions<WireError | CommandError>, "onChange" | "selectIntact" | "store">
) {
  const { options, topics } = yield* prepareSync(context, clusters)
  const small = listTooSmall(context, topics)
  if (small.length > 0) yield* ensureTopics(clusters.targetAdmin, small, context.flow.replicationFactor)
  const sync = { ...options, topics: () => topics.filter(({ isPaused, isSynced }) => isSynced && !isPaused) }
  yield* Effect.repeat(syncTopicConfigs({ ...sync, ...actions, flow: context.flow.name, withCommands: null }), {
    while: ({ changed }) => changed > 0,
    schedule: PROPAGATION
  })
})
