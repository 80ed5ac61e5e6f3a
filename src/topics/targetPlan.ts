/**
 * Decides which target topics a flow creates or grows, and how. The topic refresh, the lanes and `check` all use these functions.
 * Changes nothing.
 */
import { Effect } from "effect"
import { isPlacedByKey } from "../config/partitioning.ts"
import type { ResolvedFlow } from "../config/types.ts"
import type { ControlRecords } from "../flow/control/recordKind.ts"
import { readTopicDefaults, type TopicSpec } from "../kafka/admin/createTopics.ts"
import { describeTopicConfigs, type TopicConfigResult, valuesOf } from "../kafka/admin/describeConfigs.ts"
import type { TopicPlanner } from "../kafka/admin/topicPlan.ts"
import type { TopicMetadata } from "../kafka/wire/cluster.ts"
import { listOtherRoutes } from "../mirror/transforms/routed.ts"
import type { TargetClaims } from "./claimTargets.ts"
import { configsAtCreation, makeConfigRules, mergeConfigs } from "./configs.ts"
import type { ConnectedFlow } from "./connectedFlow.ts"
import { listTopicSpecs, sourcesByTarget } from "./destinations.ts"
import { LAST_REFRESH, makePermission, type Permission, suitsUse } from "./permission.ts"
import { countNeededPartitions } from "./placement.ts"
import type { MirroredTopic } from "./selectTopics.ts"
import { findUnreadableSources } from "./unreadableSources.ts"

type ExistingTargets = ReadonlyMap<string, TopicMetadata>

/** The routes whose target topic is missing, or has too few partitions. Keys can be placed in any number of them. */
export const listUnfit = (flow: ResolvedFlow, routes: ReadonlyArray<MirroredTopic>, onTarget: ExistingTargets) =>
  routes.filter(({ partitions, target }) =>
    (onTarget.get(target)?.partitions.length ?? 0) < (isPlacedByKey(flow) ? 1 : partitions)
  )

const toSpecs = (flow: ResolvedFlow, records: ControlRecords, unfit: ReadonlyArray<MirroredTopic>) =>
  listTopicSpecs(unfit.map((route) => ({ ...route, partitions: countNeededPartitions(flow, records, route, 0) })))

/** What the topic refresh creates or grows for these routes. */
export const listDueSpecs = (
  flow: ResolvedFlow,
  records: ControlRecords,
  may: Permission,
  unfit: ReadonlyArray<MirroredTopic>
): ReadonlyArray<TopicSpec> => toSpecs(flow, records, unfit.filter((route) => may("partitions", route, LAST_REFRESH)))

export interface TargetNeeds {
  /** The topic refresh creates or grows these. */
  readonly due: ReadonlyArray<TopicSpec>
  /** A lane does that once it has a record for one. */
  readonly onDemand: ReadonlyArray<TopicSpec>
  /** Others use these routes' target topics, so the flow adds no partition. The source partitions without one are blocked. */
  readonly narrow: ReadonlyArray<MirroredTopic>
}

export const listTargetNeeds = (
  { flow }: Pick<ConnectedFlow, "flow">,
  records: ControlRecords,
  { claims, onTarget, topics }: {
    readonly claims: TargetClaims
    readonly onTarget: ExistingTargets
    readonly topics: ReadonlyArray<MirroredTopic>
  }
): TargetNeeds => {
  // `reverse` checks a direction before it opens that.
  const may = makePermission(records, flow.opensTopics === undefined ? undefined : { may: () => true })
  const due = listDueSpecs(flow, records, may, listUnfit(flow, topics, onTarget))
  const dueNames = new Set(due.map(({ name }) => name))
  // A lane goes by who uses the one topic that it writes to.
  const uses = new Map(claims.appended.map(({ ownership, target }) => [target, ownership.use]))
  const rest = listUnfit(flow, [...topics, ...listOtherRoutes(topics)], onTarget)
    .filter((route) => !dueNames.has(route.target) && may("records", route, LAST_REFRESH))
  const { growable = [], narrow = [] } = Object.groupBy(
    rest,
    ({ target }) => suitsUse("partitions", { use: uses.get(target) ?? "owned" }) ? "growable" : "narrow"
  )
  return { due, onDemand: toSpecs(flow, records, growable), narrow }
}

/**
 * A new target topic gets the configs that its source topics agree on. `onUnread` is called for one whose source topic's configs
 * could not be read. `upcoming` has the configs of source topics that the flow has yet to create itself.
 */
export const makeCopyPlanner = (
  { clusters, flow }: Pick<ConnectedFlow, "clusters" | "flow">,
  sourcesOf: (target: string) => ReadonlyArray<string>,
  onUnread: (target: string, reason: string) => void,
  upcoming: ReadonlyMap<string, TopicConfigResult> = new Map()
): TopicPlanner => ({
  role: "copy",
  configsOf: Effect.fnUntraced(function*(targets, defaults) {
    const rules = makeConfigRules(flow.control)
    const described = yield* describeTopicConfigs(clusters.source, targets.flatMap(sourcesOf))
    return new Map(targets.map((target) => {
      const sources = sourcesOf(target).flatMap((name) => {
        const found = upcoming.get(name) ?? described.get(name)
        if (found?.ok === true) return [found.settings]
        if (found?.gone !== false) return []
        onUnread(target, found.reason)
        // Its configs are unknown, so none is common to all sources.
        return [[]]
      })
      return [target, configsAtCreation(mergeConfigs(sources).common, target, rules, defaults)]
    }))
  }),
  findVetoes: (targets) =>
    findUnreadableSources(
      { clusters, flow },
      targets.flatMap((target) => sourcesOf(target).map((source) => ({ source, target })))
        .filter(({ source }) => !upcoming.has(source))
    )
})

/** The configs that each target topic has, or will be created with. `described` has those that exist. Omits the unreadable ones. */
export const planTargetConfigs = Effect.fnUntraced(function*(
  connected: Pick<ConnectedFlow, "clusters" | "flow">,
  topics: ReadonlyArray<MirroredTopic>,
  described: ReadonlyMap<string, TopicConfigResult>
) {
  const configs = new Map([...described].flatMap(([name, found]) => found.ok ? [[name, valuesOf(found.settings)]] : []))
  const missing = [...new Set(topics.map(({ target }) => target))].filter((name) => {
    const found = described.get(name)
    return found === undefined || (!found.ok && found.gone)
  })
  if (missing.length === 0) return configs
  const sources = sourcesByTarget(topics)
  const planner = makeCopyPlanner(connected, (target) => sources.get(target) ?? [], () => {})
  const defaults = yield* readTopicDefaults(connected.clusters.targetAdmin, missing)
  for (const [name, overrides] of yield* planner.configsOf(missing, defaults)) {
    configs.set(name, new Map([...defaults, ...valuesOf(overrides)]))
  }
  return configs
})
