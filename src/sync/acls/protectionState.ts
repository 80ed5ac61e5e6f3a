/** Reads what the protection of a flow's topics is planned from, and returns the plan (protectionPlan.ts). Changes nothing. */
import { Effect } from "effect"
import { isFailoverRuledOut } from "../../config/purpose.ts"
import { oppositeOf } from "../../config/reverseFlow.ts"
import type { ResolvedFlow } from "../../config/types.ts"
import { readStoredAcls } from "../../flow/state/acls.ts"
import { allows, readTopicOperations } from "../../kafka/admin/authorizedOperations.ts"
import { findTopics } from "../../kafka/admin/findTopics.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import { isDenied } from "../../kafka/wire/denied.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { isRetriable } from "../../kafka/wire/retry.ts"
import type { ConnectedFlow } from "../../topics/connectedFlow.ts"
import { readOtherFlows } from "../../topics/otherFlows.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import { type Acl, WRITE } from "./acl.ts"
import { fetchAcls, mayAlterAcls } from "./aclRequests.ts"
import { readDialect } from "./dialect.ts"
import { listRoutes } from "./guardedTopics.ts"
import { proveSourceOpen } from "./openSource.ts"
import { resemblesProtection } from "./openTarget.ts"
import { listOwnPrincipals } from "./identity.ts"
import {
  makeProtectedFilter,
  planProtection,
  type ProtectionChange,
  type ProtectionFacts,
  type ProtectionPlan
} from "./protectionPlan.ts"
import { mayBeOpenByDefault } from "./resources.ts"

export type ProtectedFlow = Pick<ConnectedFlow, "clusters" | "config" | "controlLog" | "flow">

export interface Protection extends ProtectionPlan {
  readonly facts: ProtectionFacts
  /** The target's ACLs could not be listed, so each topic counts as open. */
  readonly isAssumed: boolean
  /** Why none of the changes can be made, or null. */
  readonly obstacle: string | null
}

/** An operator who turns the ACL sync off manages the target's ACLs. One who only turns failovers off has not said so. */
const protectsTopics = (flow: ResolvedFlow): boolean => {
  const written = flow.reverses ?? flow
  return written.control.syncAcls || isFailoverRuledOut(written)
}

/** Null if the cluster has no ACLs. Hosted services without them reject the request in their own ways. */
const listAcls = (cluster: Cluster): Effect.Effect<ReadonlyArray<Acl> | "denied" | null, WireError> =>
  Effect.catchIf(
    fetchAcls(cluster),
    (error) => error._tag === "BrokerError" && !isRetriable(error),
    (error) => Effect.succeed(isDenied(error) ? "denied" as const : null)
  )

/** A topic that another flow has closed is missing from the result. */
const readTopicIds = (cluster: Cluster, names: ReadonlyArray<string>) =>
  Effect.map(findTopics(cluster, names), (found) => [...found.values()]).pipe(
    Effect.catchIf(isDenied, () => cluster.retrying(cluster.allTopics)),
    Effect.map((topics) => new Map(topics.map(({ id, name }) => [name, id])))
  )

/** Keeps a "join" only if the brokers deny the topic to one of the flow's clients. */
const confirmJoins = Effect.fnUntraced(
  function*({ clusters: { target, targetAdmin } }: ProtectedFlow, changes: ReadonlyArray<ProtectionChange>) {
    const names = changes.filter(({ kind }) => kind === "join").map(({ topic }) => topic.name)
    const found = [...yield* readTopicOperations(target, names), ...yield* readTopicOperations(targetAdmin, names)]
    const denied = new Set(found.filter(({ operations }) => !allows(operations ?? 0, WRITE)).map(({ name }) => name))
    return changes.filter(({ kind, topic }) => kind !== "join" || denied.has(topic.name))
  }
)

const readObstacle = Effect.fnUntraced(function*({ clusters: { targetAdmin }, flow }: ProtectedFlow) {
  if (flow.control.aclsDryRun) return "sync.topic.acls.dry.run is set"
  return (yield* mayAlterAcls(targetAdmin)) ? null : `${targetAdmin.principal} lacks ALTER on the cluster`
})

/** Why a change cannot even be tried, or null. */
export const findObstacle = ({ facts, obstacle }: Protection, { steps }: ProtectionChange): string | null => {
  if (steps !== null) return obstacle
  return facts.own === null
    ? `the mirror's principal is unknown. Set acls.principal of the cluster "${facts.flow.target}" to the name that its brokers have for the mirror`
    : "the principal of another flow that reads it is unknown"
}

/** Null if no topic can be exposed or closed. */
export const readProtection = Effect.fnUntraced(function*(
  connected: ProtectedFlow,
  topics: ReadonlyArray<MirroredTopic>,
  { isPartial = false } = {}
): Effect.fn.Return<Protection | null, WireError> {
  const { clusters, config, controlLog, flow } = connected
  const listed = protectsTopics(flow) && topics.length > 0 ? yield* listAcls(clusters.targetAdmin) : null
  if (listed === null) return null
  const isAssumed = listed === "denied"
  if (!(yield* mayBeOpenByDefault(clusters.targetAdmin, isAssumed ? null : listed))) return null
  const acls = yield* listAcls(clusters.source)
  if (acls === null) return null
  const source = acls === "denied" ? null : { acls, mayBeOpen: yield* mayBeOpenByDefault(clusters.source, acls) }
  const isProtected = makeProtectedFilter(source)
  const mayBeClosed = (!isAssumed && listed.some(resemblesProtection)) ||
    readStoredAcls(controlLog.cached()).listProtections().size > 0
  if (!mayBeClosed && !topics.some((topic) => isProtected(topic.source))) return null
  const records = isPartial ? controlLog.cached() : yield* controlLog.read
  const routes = listRoutes(flow, records, topics)
  const secured = routes.filter((route) => isProtected(route.source))
  const names = [...routes.map(({ target }) => target), ...flow.deadLetter === null ? [] : [flow.deadLetter.topic]]
  const alone: ProtectionFacts = {
    config,
    flow,
    records,
    topics,
    isPartial,
    source,
    isSourceProvenOpen: !isPartial && (yield* proveSourceOpen(clusters.source, source, records, routes)),
    target: isAssumed ? [] : listed,
    dialect: yield* readDialect(clusters.targetAdmin),
    own: listOwnPrincipals({ config, flow, records }),
    existing: yield* readTopicIds(clusters.target, names),
    others: null
  }
  // The other flows' control topics are read only if the plan depends on them.
  const draft = planProtection(alone)
  const needsOthers = (!isPartial && secured.some(({ isSynced, use }) => !isSynced || use !== undefined)) ||
    draft.changes.some(({ kind }) => kind === "reopen") || draft.remarks.some(({ kind }) => kind === "too wide")
  const except = [flow.name, oppositeOf(flow).name]
  const facts = needsOthers ? { ...alone, others: yield* readOtherFlows(clusters.target, { except }) } : alone
  const plan = needsOthers ? planProtection(facts) : draft
  const changes = yield* confirmJoins(connected, plan.changes)
  return {
    ...plan,
    changes,
    forgotten: isAssumed ? [] : plan.forgotten,
    facts,
    isAssumed,
    obstacle: changes.length === 0 ? null : yield* readObstacle(connected)
  }
})
