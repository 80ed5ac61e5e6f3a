/**
 * Detects target topics that other flows also write to from a different source topic, as in a hub that aggregates several
 * clusters. A flow cannot translate a consumer's offset in the other flows' records.
 *
 * Each flow, of whichever file, stores its route to a target topic before its first record (otherFlows.ts). So check this after all
 * other reads from the target: a flow that has no route by then writes only at later offsets.
 *
 * The file only stands in for a control topic that is denied. A disabled flow counts: it may have run before, or run in another process.
 */
import { Effect, Result } from "effect"
import { mayReroute } from "../config/transforms.ts"
import { isCertainlySameCluster, isSameCluster, mayBeSameCluster } from "../config/sameCluster.ts"
import type { ResolvedConfig, ResolvedFlow } from "../config/types.ts"
import type { FlowClusters } from "../flow/connect.ts"
import { readControlTopic } from "../flow/control/otherControlTopics.ts"
import type { ControlRecords } from "../flow/control/recordKind.ts"
import { findPassedOver } from "../flow/state/cuts.ts"
import { isOpenedTarget } from "../flow/state/directions.ts"
import type { Cluster, TopicMetadata } from "../kafka/wire/cluster.ts"
import type { WireError } from "../kafka/wire/errors.ts"
import { nowMs } from "../kafka/wire/retry.ts"
import { isTopicId, wasRecreated } from "../kafka/wire/topicId.ts"
import {
  failIfUnavailable,
  findUnavailable,
  type OtherFlows,
  type OtherRoute,
  readOtherFlows,
  readRecentFlows
} from "./otherFlows.ts"
import { mayWriteTo, namesSourceOf } from "./topology.ts"

/**
 * Whether another flow writes a different source topic to `target`. `sourceId` is the id of the topic that this flow
 * mirrors there. Null: only the target's log can show whether it has another flow's records (offsets/searches.ts). That flow
 * has stopped mirroring to the topic, or its control topic cannot be read.
 */
export type IsSharedTarget = (target: string, sourceId: string) => boolean | null
/** Reads the other flows' control topics. The returned test is valid only for the target topics passed in. */
export type FindSharedTargets = (topics: ReadonlyMap<string, TopicMetadata>) => Effect.Effect<IsSharedTarget, WireError>

/** How long a topic refresh may take. */
const REFRESH_MS = 60_000

/** Neither a router's pattern nor a module can be inverted, so only the control records show where such a flow writes. */
const mayWrite = (config: ResolvedConfig, other: ResolvedFlow, target: string): boolean =>
  other.transforms.some(mayReroute) || mayWriteTo(config, other, target)

/** By target topic, for the `siblings` whose control topics are denied: true if the file names the topic, and null if it may. */
const judgeDeniedFlows = Effect.fnUntraced(function*(
  config: ResolvedConfig,
  flow: ResolvedFlow,
  target: Cluster,
  { names, others, siblings }: {
    readonly names: ReadonlyArray<string>
    readonly others: OtherFlows
    readonly siblings: ReadonlyArray<ResolvedFlow>
  }
) {
  const verdicts = new Map<string, true | null>()
  const wasRead = new Set(others.flows.map(({ name }) => name))
  for (const other of siblings.filter(({ name }) => !wasRead.has(name))) {
    // The other flow may have another target. A denied read would prove nothing, because a broker also denies a missing topic.
    if (!isSameCluster(config, other.target, flow.target)) {
      yield* failIfUnavailable({ unread: others.unread.filter(({ name }) => name === other.name) })
      continue
    }
    // A listing leaves out a topic that the principal may not describe.
    const read = yield* readControlTopic(target, other.name)
    if (Result.isSuccess(read) && read.success.size === 0) continue
    if (Result.isFailure(read)) yield* failIfUnavailable({ unread: [read.failure] })
    // A flow whose control topic exists has run, so it writes the topics that it names. A pattern proves nothing.
    const hasRun = Result.isFailure(read) && read.failure.cause === "denied" &&
      !isCertainlySameCluster(config, other.source, flow.source)
    for (const name of names.filter((one) => mayWrite(config, other, one))) {
      if (hasRun && namesSourceOf(config, other, name)) verdicts.set(name, true)
      else verdicts.getOrInsert(name, null)
    }
  }
  return verdicts
})

/** Whether `resume --pass-over` or `reverse` has accepted the records that the topic had then. */
const wasGiven = (records: ControlRecords, topic: TopicMetadata): boolean =>
  findPassedOver(records, topic).length > 0 || isOpenedTarget(records, topic.id)

/** `getRecords` returns the flow's own control records. */
export const watchOtherWriters = (
  config: ResolvedConfig,
  flow: ResolvedFlow,
  { sourceId: sourceCluster, target }: Pick<FlowClusters, "sourceId" | "target">,
  getRecords: () => ControlRecords
): FindSharedTargets => {
  /** The current id of each target topic, and when it last changed. */
  const ids = new Map<string, { readonly id: string; readonly sinceMs: number }>()
  const graceMs = 2 * Math.max(...[flow, ...config.flows].map((one) => one.refreshTopicsIntervalMs)) + REFRESH_MS
  const prefix = flow.sourceAlias + flow.replicationPolicySeparator
  const hasPrefix = (name: string): boolean => flow.replicationPolicy === "default" && name.startsWith(prefix)
  return Effect.fnUntraced(function*(topics) {
    const atMs = yield* nowMs
    for (const [name, { id }] of topics) {
      const before = ids.get(name)
      if (before === undefined) ids.set(name, { id, sinceMs: -Infinity })
      else if (wasRecreated(before.id, id)) ids.set(name, { id, sinceMs: atMs })
    }
    const names = [...topics.keys()]
    // A flow with another alias for the target has its control topic there too.
    const siblings = config.flows.filter((other) =>
      other.name !== flow.name && mayBeSameCluster(config, other.target, flow.target) &&
      names.some((name) => mayWrite(config, other, name))
    )
    // Each read lists all topics of the target. A name with the source's prefix hardly gets a second writer, so it is not worth that.
    const isContested = siblings.length > 0 || !names.every(hasPrefix)
    const others = yield* isContested ? readOtherFlows(target, { except: [flow.name] }) : readRecentFlows(target)
    const denied = yield* judgeDeniedFlows(config, flow, target, { names, others, siblings })
    const hasUnavailable = findUnavailable(others) !== undefined
    const records = getRecords()

    /** A running flow stores a recreated target topic's new id at its next topic refresh. Until then, its old route counts. */
    const isCurrent = (route: OtherRoute, { id, name }: TopicMetadata): boolean =>
      !wasRecreated(route.targetId, id) || atMs - (ids.get(name)?.sinceMs ?? -Infinity) <= graceMs
    /** An earlier release has not stored its source cluster, so only a topic id can show that it is the same. */
    const hasSameSource = (route: OtherRoute, ownId: string): boolean =>
      (route.sourceCluster === undefined ? isTopicId(ownId) : route.sourceCluster === sourceCluster) &&
      !wasRecreated(route.sourceId, ownId)
    const judge: IsSharedTarget = (name, ownId) => {
      const topic = topics.get(name)
      if (topic === undefined) return false
      const routes = others.routes.get(name)?.filter((route) => route.flow !== flow.name && isCurrent(route, topic)) ??
        []
      // A flow with this one's source topic is its predecessor. That may also have mirrored earlier topics of the same name.
      const same = routes.filter((route) => hasSameSource(route, ownId))
      const foreign = routes.filter((route) =>
        !same.some((one) => one.flow === route.flow && one.source === route.source)
      )
      if (denied.get(name) === true || foreign.some(({ isOpen }) => isOpen)) return true
      const mayHaveRecords = foreign.length > 0 && !wasGiven(records, topic)
      return mayHaveRecords || denied.has(name) || (hasUnavailable && !hasPrefix(name)) ? null : false
    }
    // Group sync asks once for each offset of each group.
    const verdicts = new Map<string, boolean | null>()
    return (name, ownId) => verdicts.getOrInsertComputed(`${ownId} ${name}`, () => judge(name, ownId))
  })
}
