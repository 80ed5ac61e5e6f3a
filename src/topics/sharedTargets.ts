/**
 * Detects target topics that other flows of the same configuration file also write to from a different source topic, as
 * in a hub that aggregates several clusters. A flow cannot translate a consumer's offset in the other flows' records.
 *
 * Matching names are not enough, since the other source may have no such topic. Each flow writes a control record for a
 * target topic before its first record (flow/state/routes.ts). So check this after all other reads from the target: a flow that has
 * no control record by then writes only at later offsets.
 *
 * Flows of other configuration files are not detected. A disabled flow counts: it may have run before, or run in
 * another process.
 */
import { Effect, Result } from "effect"
import { isRouter } from "../config/transforms.ts"
import { isCertainlySameCluster, isSameCluster, mayBeSameCluster } from "../config/sameCluster.ts"
import type { ResolvedConfig, ResolvedFlow } from "../config/types.ts"
import type { Cluster, TopicMetadata } from "../kafka/wire/cluster.ts"
import type { WireError } from "../kafka/wire/errors.ts"
import { nowMs } from "../kafka/wire/retry.ts"
import { wasRecreated } from "../kafka/wire/topicId.ts"
import { listStoredRoutes } from "../flow/state/routes.ts"
import { mayWriteTo, namesSourceOf } from "./topology.ts"
import { readControlTopic } from "../flow/control/otherControlTopics.ts"
import { failIfUnavailable } from "./otherFlows.ts"

/**
 * Whether another flow writes a different source topic to `target`. `sourceId` is the id of the topic that this flow
 * mirrors there. Null: the other flow's settings allow that, and the principal may not read its control topic.
 */
export type IsSharedTarget = (target: string, sourceId: string) => boolean | null
/** Reads the other flows' control topics. The returned test is valid only for the target topics passed in. */
export type FindSharedTargets = (topics: ReadonlyMap<string, TopicMetadata>) => Effect.Effect<IsSharedTarget, WireError>

/** How long a topic refresh may take. */
const REFRESH_MS = 60_000

export const watchOtherWriters = (config: ResolvedConfig, flow: ResolvedFlow, target: Cluster): FindSharedTargets => {
  /** The current id of each target topic, and when it last changed. */
  const ids = new Map<string, { readonly id: string; readonly sinceMs: number }>()
  return Effect.fnUntraced(function*(topics) {
    const others = config.flows.filter((other) => other.name !== flow.name)
    const writers = new Map<string, Array<{ readonly sourceId: string; readonly cluster: string }>>()
    // For flows whose control topics cannot be read: the topics that they name in the file, and those that they only may write.
    const declared = new Set<string>()
    const unknown = new Set<string>()
    const atMs = yield* nowMs
    for (const [name, { id }] of topics) {
      const before = ids.get(name)
      if (before === undefined) ids.set(name, { id, sinceMs: -Infinity })
      else if (wasRecreated(before.id, id)) ids.set(name, { id, sinceMs: atMs })
    }
    // A flow with another alias for the target has its control topic there too.
    for (const other of others.filter((one) => mayBeSameCluster(config, one.target, flow.target))) {
      // A router's pattern cannot be inverted, so only the control records show where such a flow writes.
      const mayWrite = (name: string): boolean => other.transforms.some(isRouter) || mayWriteTo(config, other, name)
      if (!topics.keys().some(mayWrite)) continue
      const read = yield* readControlTopic(target, other.name)
      if (Result.isFailure(read)) {
        yield* failIfUnavailable({ unread: [read.failure] })
        // A broker also denies a topic that does not exist.
        if (!isSameCluster(config, other.target, flow.target)) continue
        // A flow whose control topic exists has run, so it writes the topics that it names. A pattern proves nothing, and a
        // denial may last, so group sync then checks the target's records instead (offsets/searches.ts).
        const hasRun = read.failure.cause === "denied" && !isCertainlySameCluster(config, other.source, flow.source)
        for (const name of topics.keys().filter(mayWrite)) {
          if (hasRun && namesSourceOf(config, other, name)) declared.add(name)
          else unknown.add(name)
        }
        continue
      }
      for (const { sourceId, target: name, targetId } of listStoredRoutes(read.success, ["target", "routed"])) {
        const current = topics.get(name)
        if (current === undefined || !mayWrite(name)) continue
        // A running flow records a recreated target topic's new id at its next topic refresh. Until then, its route
        // to the old id still counts as writing to the topic.
        const ageMs = atMs - (ids.get(name)?.sinceMs ?? -Infinity)
        if (ageMs > 2 * other.refreshTopicsIntervalMs + REFRESH_MS && wasRecreated(targetId, current.id)) continue
        writers.set(name, [...writers.get(name) ?? [], { sourceId, cluster: other.source }])
      }
    }
    return (name: string, ownId: string) => {
      const hasOtherSource = writers.get(name)?.some(({ cluster, sourceId }) =>
        !isCertainlySameCluster(config, cluster, flow.source) || wasRecreated(sourceId, ownId)
      )
      if (declared.has(name) || hasOtherSource === true) return true
      return unknown.has(name) ? null : false
    }
  })
}
