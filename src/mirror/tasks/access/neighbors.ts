/**
 * Flows that write to one target share its ACLs, and the first to copy one has its record. So before a flow revokes a copy that
 * is not on one of its topics, it checks whether applications have moved to the target with another flow.
 */
import { Effect } from "effect"
import { readCommands } from "../../state/commandRecords/flowCommands.ts"
import { readAllControlLogs } from "../../state/controlTopic/allControlLogs.ts"
import { listEverStoredTopics } from "../../state/topics/storedTopics.ts"
import { type Acl, isAllow, isOneName, isOnTopics, omitAcls } from "./acl.ts"
import { type AclContext, copiesAll, listCopiedAcls } from "./aclState.ts"
import { getPrincipalMapping, mapPrincipals } from "./principals.ts"

/** The target topics of other flows. */
export interface NeighborTopics {
  readonly standby: ReadonlySet<string>
  readonly promoted: ReadonlySet<string>
}

export const NO_NEIGHBORS: NeighborTopics = { standby: new Set(), promoted: new Set() }

/** Reads the other flows' control topics only if the source's ACLs lack a copy that may be shared. */
export const readNeighborTopics = Effect.fnUntraced(
  function*({ clusters, controlLog, flow }: AclContext, source: ReadonlyArray<Acl>) {
    const copied = copiesAll(flow) ? listCopiedAcls(yield* controlLog.read) : []
    const shared = copied.filter((acl) => isAllow(acl) && !(isOnTopics(acl) && isOneName(acl)))
    if (omitAcls(shared, mapPrincipals(getPrincipalMapping(flow), source)).length === 0) return NO_NEIGHBORS
    const topics = { standby: new Set<string>(), promoted: new Set<string>() }
    for (const { records } of yield* readAllControlLogs(clusters.targetAdmin, [flow.name])) {
      const { may } = readCommands(records)
      for (const { source: topic, target } of listEverStoredTopics(records)) {
        if (target !== null) topics[may("acls", topic) ? "standby" : "promoted"].add(target)
      }
    }
    return topics
  }
)
