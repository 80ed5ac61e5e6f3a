/**
 * Reads the evidence that applications on the target depend on an ACL that is not on one topic. Flows that write to one target
 * share its ACLs, and the first to copy one has its record, so the other flows' promotions count too.
 *
 * They depend on an ACL that covers a promoted topic or another team's topic, or a group or transactional id that such a topic's
 * applications use. Unless a flow has promoted the application's topics, the ACL of its group or transactional id stays only while that is
 * in use on the target. A group needs members, or offsets in a topic that is no standby. A transactional id is in use while the brokers
 * list it, which by default is for seven idle days.
 */
import { Effect } from "effect"
import { fetchOffsetsOfGroups } from "../../kafka/admin/groupOffsets.ts"
import { listAllGroups } from "../../kafka/admin/groups.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import {
  type Acl,
  aclKey,
  GROUP_RESOURCE,
  isDeny,
  isOneName,
  isOnTopics,
  omitAcls,
  type ResourcePattern,
  toLiteral,
  TRANSACTIONAL_ID_RESOURCE,
  WILDCARD
} from "./acl.ts"
import { type AclContext, copiesAll, listCopiedAcls, type SourceAcls, type TargetAcls } from "./aclState.ts"
import { AclIndex } from "./authorizer.ts"
import { expandToNames } from "./fullCopies.ts"
import { listMirrorPrincipals } from "./identity.ts"
import { makePrincipalMapper, mapPrincipals } from "./principals.ts"
import { listTransactionalIds } from "./resources.ts"
import { failIfUnavailable, readOtherFlows } from "../../topics/otherFlows.ts"
import { LAST_REFRESH, makePermission } from "../../topics/permission.ts"
import { listEverStoredTopics } from "../../flow/state/identities.ts"

/** A group or transactional id of the target. */
export interface TargetClient {
  readonly name: ResourcePattern
  /** The topics in which a group without members has offsets. Null if the client is active, or that is unknown. */
  readonly idleIn: ReadonlyArray<string> | null
}

export interface TargetActivity {
  /** The target topics that are another flow's standby. A denied control topic adds none. */
  readonly standby: ReadonlySet<string>
  /** The target topics that another flow has promoted. */
  readonly promoted: ReadonlySet<string>
  readonly clients: ReadonlyArray<TargetClient>
}

export const NO_ACTIVITY: TargetActivity = { standby: new Set(), promoted: new Set(), clients: [] }

const readOtherStandbys = Effect.fnUntraced(function*(target: Cluster, flow: string) {
  const [standby, promoted] = [new Set<string>(), new Set<string>()]
  const { flows } = yield* Effect.flatMap(readOtherFlows(target, { except: [flow] }), failIfUnavailable)
  for (const { records } of flows) {
    const may = makePermission(records)
    for (const { source, target } of listEverStoredTopics(records)) {
      if (target === null || !may("management", { source, target }, LAST_REFRESH)) continue
      const topics = may("acls", { source, target }, LAST_REFRESH) ? standby : promoted
      topics.add(target)
    }
  }
  return { standby: standby.difference(promoted), promoted }
})

/** Only the groups that one of the ACLs matches. */
const readGroups = Effect.fnUntraced(function*(target: Cluster, acls: AclIndex) {
  const groups = [...(yield* listAllGroups(target)).values()]
    .filter(({ id }) => acls.listCovering(toLiteral(GROUP_RESOURCE, id)).length > 0)
  const offsets = yield* fetchOffsetsOfGroups(target, groups.filter(({ empty }) => empty === true), false)
  return groups.map(({ id }): TargetClient => {
    const found = offsets.get(id)
    const idleIn = found === undefined || found instanceof Error ? null : [...found.values()].map(({ topic }) => topic)
    return { name: toLiteral(GROUP_RESOURCE, id), idleIn }
  })
})

/** If the brokers cannot list them, any id may be in use. */
const readTransactionalIds = (target: Cluster) =>
  Effect.map(
    listTransactionalIds(target),
    (ids) =>
      [...ids ?? [WILDCARD]].map((id): TargetClient => ({
        name: toLiteral(TRANSACTIONAL_ID_RESOURCE, id),
        idleIn: null
      }))
  )

/** The changes that could cost an application on the target its access: revoked copies, and new DENYs on clients. */
const listRiskyAcls = (
  originals: ReadonlyArray<Acl>,
  copied: ReadonlyArray<Acl>,
  { acls, sourceNames }: TargetAcls
): ReadonlyArray<Acl> => {
  const onClients = originals.filter((acl) => !isOnTopics(acl))
  const expanded = onClients.flatMap((acl) => isOneName(acl) ? [] : expandToNames(acl, sourceNames))
  const present = new Set(acls.map(aclKey))
  const shared = copied.filter((acl) => present.has(aclKey(acl)) && !(isOnTopics(acl) && isOneName(acl)))
  return [...omitAcls(shared, [...originals, ...expanded]), ...omitAcls(onClients.filter(isDeny), acls)]
}

/** Sends no request unless the next pass could make such a change. */
export const readTargetActivity = Effect.fnUntraced(function*(
  { clusters: { targetAdmin }, config, controlLog, flow }: Omit<AclContext, "naming" | "topics">,
  source: SourceAcls | null,
  target: TargetAcls
) {
  if (source === null || !copiesAll(flow)) return NO_ACTIVITY
  const facts = { config, flow, records: yield* controlLog.read, opposite: source.opposite }
  const mirror = listMirrorPrincipals(facts, "source")
  const applications = source.acls.filter(({ principal }) => !mirror.includes(principal))
  const risky = listRiskyAcls(
    mapPrincipals(makePrincipalMapper(facts), applications),
    listCopiedAcls(facts.records),
    target
  )
  if (risky.length === 0) return NO_ACTIVITY
  const groups = yield* readGroups(targetAdmin, new AclIndex(risky))
  const clients = [...groups, ...yield* readTransactionalIds(targetAdmin)]
  return { ...yield* readOtherStandbys(targetAdmin, flow.name), clients } satisfies TargetActivity
})
