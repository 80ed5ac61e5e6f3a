/**
 * The target topics whose configs and ACLs a flow manages: those that it owns (flow/state/ownership.ts).
 *
 * Two kinds are managed only if the flow created them. One is a topic that other flows mirror back to the source
 * (topology.ts): otherwise a copy's short retention could delete records of the original. The other is a topic that a
 * transform routes to, which gets configs but no ACLs.
 */
import { Effect } from "effect"
import { findTopics } from "../kafka/admin/findTopics.ts"
import type { WireError } from "../kafka/wire/errors.ts"
import type { ConnectedFlow } from "./connectedFlow.ts"
import type { MirroredTopic } from "./selectTopics.ts"
import { listTopics } from "../util/plural.ts"
import type { Naming } from "./naming.ts"
import { findTwoWayTopics } from "./twoWayTopics.ts"
import { isRerouted, listOtherRoutes, routeName } from "../mirror/transforms/routed.ts"
import { LAST_REFRESH, makePermission, suitsUse } from "./permission.ts"

export interface ManagedTargets {
  readonly topics: ReadonlyArray<MirroredTopic>
  /** Routes of transforms to existing topics whose configs the flow manages; `target` is the routed name. */
  readonly routed: ReadonlyArray<MirroredTopic>
  /** Selects the managed topics by name, for topics that do not exist yet. */
  readonly naming: Pick<Naming, "verdict">
  /** Messages that list the unmanaged topics. `what` names what is not synced, such as "ACLs". */
  readonly describeUnmanaged: (what: string) => ReadonlyArray<string>
}

/** Selects the managed target topics among those that are being mirrored. */
export const findManagedTargets = Effect.fnUntraced(function*(
  { clusters, config, flow, naming, controlLog }: Omit<ConnectedFlow, "chain">,
  all: ReadonlyArray<MirroredTopic>
): Effect.fn.Return<ManagedTargets, WireError> {
  const isOwned = (topic: MirroredTopic): boolean => suitsUse("management", topic)
  const owned = all.filter(isOwned)
  const unownedNames = new Set(all.filter((topic) => !isOwned(topic)).map(({ target }) => target))
  const direct = owned.filter((topic) => !isRerouted(topic))

  // The two kinds that are managed only if the flow created them.
  const isTwoWay = yield* findTwoWayTopics(config, flow, clusters, direct)
  const twoWay = direct.filter(({ source }) => isTwoWay(source))
  const routes = [...owned.filter(isRerouted), ...listOtherRoutes(owned)]
  const namesToCheck = [...twoWay, ...routes].map((topic) => topic.target)
  const records = namesToCheck.length === 0 ? controlLog.cached() : yield* controlLog.read
  const onTarget = yield* findTopics(clusters.target, namesToCheck)
  const may = makePermission(records)
  const isManagedAsCreated = (route: MirroredTopic): boolean =>
    may("management", { ...route, needsCreation: true }, onTarget.get(route.target)?.id)

  const foreignTwoWay = new Set(twoWay.filter((topic) => onTarget.has(topic.target) && !isManagedAsCreated(topic)))
  const topics = direct.filter((topic) => !foreignTwoWay.has(topic))
  const managedNames = new Set(topics.map((topic) => topic.target))
  const unmanaged = [...foreignTwoWay, ...all.filter(({ use }) => use === "two-way")]
  return {
    topics,
    routed: routes.filter((route) =>
      onTarget.has(route.target) && (managedNames.has(route.target) || isManagedAsCreated(route))
    ),
    naming: {
      verdict: (topic) => {
        const verdict = naming.verdict(topic)
        if (!verdict.mirrored) return verdict
        const isManaged = routeName(flow, verdict.target) === verdict.target && !isTwoWay(topic) &&
          !unownedNames.has(verdict.target) &&
          may("management", { source: topic, target: verdict.target }, LAST_REFRESH)
        return isManaged
          ? verdict
          : { mirrored: false, loop: false, reason: "the flow does not manage its target topic" }
      }
    },
    describeUnmanaged: (what) =>
      unmanaged.length === 0 ? [] : [
        `${what} on "${flow.target}" are not synced for ${
          listTopics(unmanaged.map((topic) => topic.target))
        }: mirrored in both directions, and not created by this flow`
      ]
  }
})
