/** The part of a snapshot that shows what the clusters deny to the mirror itself. */
import { Effect } from "effect"
import {
  type Acl,
  DESCRIBE,
  DESCRIBE_CONFIGS,
  GROUP_RESOURCE,
  PREFIXED,
  READ,
  type ResourcePattern,
  toLiteral,
  toOperation,
  TOPIC_RESOURCE,
  WRITE
} from "../../sync/acls/acl.ts"
import { fetchAcls } from "../../sync/acls/aclRequests.ts"
import { type DeniedNeed, findDeniedNeeds, type MirrorNeed } from "../../sync/acls/mirrorDenials.ts"
import { coversNames, toNamePatterns, toPrefix } from "../../sync/acls/namePatterns.ts"
import { type FlowSide, identifyMirror, type IdentityFacts, isUser } from "../../sync/acls/identity.ts"
import { listGrantedMirrors } from "../../sync/acls/resources.ts"
import { listUnseenPatterns } from "../../sync/acls/unseenTopics.ts"
import { findLogin } from "../../config/clients.ts"
import type { FlowClusters } from "../../flow/connect.ts"
import { aboutGroup, aboutTopic, type FindingSubject } from "../../flow/findings/finding.ts"
import { knownOr, type Observed } from "../../flow/findings/observed.ts"
import { orIfDenied } from "../../kafka/wire/denied.ts"
import type { AccessSnapshot, OnBothSides } from "./access.ts"
import type { RemedyContext } from "./aclRemedies.ts"
import type { GroupInventory } from "./groupInventory.ts"
import type { FailoverScope } from "./scope.ts"
import { type FlowTopic, toNames, type TopicInventory } from "./topicInventory.ts"

interface FlowNeed extends MirrorNeed {
  readonly side: FlowSide
  /** The topic or group, or null for names under which the source may hide topics. */
  readonly subject: FindingSubject | null
}

export type MirrorDenial = DeniedNeed<FlowNeed>

export interface MirrorDenials extends RemedyContext {
  readonly denials: ReadonlyArray<MirrorDenial>
}

/** The parts of the snapshot that are read first. */
interface SnapshotParts {
  readonly scope: FailoverScope
  readonly inventory: TopicInventory
  /** The topics that clients will use on the target. */
  readonly used: ReadonlyArray<FlowTopic>
  readonly groups: Observed<GroupInventory>
  readonly access: AccessSnapshot | null
}

/** Null if a cluster has no authorizer, or does not show its ACLs. */
type ListedAcls = ReadonlyArray<Acl> | null

const CREATE = toOperation("CREATE")

const requireOriginal = (topic: string): FlowNeed => ({
  side: "source",
  subject: aboutTopic(topic),
  resource: toLiteral(TOPIC_RESOURCE, topic),
  operations: [DESCRIBE, READ, DESCRIBE_CONFIGS]
})

const requireCopy = ({ source, target, targetPartitions }: FlowTopic): FlowNeed => ({
  side: "target",
  subject: aboutTopic(source),
  resource: toLiteral(TOPIC_RESOURCE, target),
  operations: [DESCRIBE, READ, WRITE, DESCRIBE_CONFIGS, ...targetPartitions === null ? [CREATE] : []]
})

const requireGroups = ({ groups, offsets }: Pick<GroupInventory, "groups" | "offsets">): ReadonlyArray<FlowNeed> => {
  const requireGroup = (side: FlowSide, id: string, operations: ReadonlyArray<number>): FlowNeed => (
    { side, subject: aboutGroup(id), resource: toLiteral(GROUP_RESOURCE, id), operations }
  )
  const hidden = groups.filter(({ exclusion, positions }) => exclusion === null && positions === null)
  const moving = new Set(offsets.map(({ group }) => group))
  return [
    ...hidden.map(({ id }) => requireGroup("source", id, [DESCRIBE])),
    ...[...moving].map((id) => requireGroup("target", id, [DESCRIBE, READ]))
  ]
}

const requireUnseen = (
  { config, flow }: RemedyContext,
  acls: ListedAcls,
  known: ReadonlySet<string>
): ReadonlyArray<FlowNeed> =>
  listUnseenPatterns(config, flow, acls ?? [], known).map((resource) => (
    { side: "source", subject: null, resource, operations: [DESCRIBE], testsGrant: true }
  ))

const findDenials = Effect.fnUntraced(function*(
  { config, flow, records }: IdentityFacts,
  clusters: FlowClusters,
  listed: OnBothSides<ListedAcls>,
  needs: ReadonlyArray<FlowNeed>
) {
  const findOn = (side: FlowSide) => {
    const acls = listed[side]
    if (acls === null) return Effect.succeed([])
    const login = findLogin(config, flow, side === "source" ? "reader" : "writer")
    const principal = identifyMirror(records, side, login).names.find(isUser) ?? null
    const client = { cluster: clusters[side], acls, principal, mirrors: listGrantedMirrors(config, acls) }
    return findDeniedNeeds(client, needs.filter((need) => need.side === side))
  }
  const denials: ReadonlyArray<MirrorDenial> = [...yield* findOn("source"), ...yield* findOn("target")]
  return { config, flow, denials } satisfies MirrorDenials
})

const listAcls = (cluster: FlowClusters["source"]) => orIfDenied(fetchAcls(cluster), null)

/** The check of the applications' access has listed the ACLs, or reports why it could not. It skips a flow that sees no topic. */
const recallAcls = (clusters: FlowClusters, access: AccessSnapshot | null) => {
  if (access === null) return Effect.all({ source: listAcls(clusters.source), target: listAcls(clusters.targetAdmin) })
  const { facts, source } = knownOr(access.acls, { facts: null, source: null })
  return Effect.succeed({ source: source?.acls ?? null, target: facts?.target.acls ?? null })
}

const mayBeInScope = (
  { groups, topicPattern, topics }: FailoverScope,
  { patternType, resourceName }: ResourcePattern
): boolean => {
  // A group that moves may read any topic.
  if (topics === null || groups.size > 0) return true
  const unseen = resourceName === "*" ? toPrefix("") : { name: resourceName, isPrefix: patternType === PREFIXED }
  return topicPattern !== undefined &&
    toNamePatterns(topicPattern).some((named) => coversNames(named, unseen) || coversNames(unseen, named))
}

/** Returns null if no client would move. */
export const readDenials = Effect.fnUntraced(function*(
  context: RemedyContext,
  clusters: FlowClusters,
  { access, groups, inventory, scope, used }: SnapshotParts
) {
  if (used.length === 0) return null
  const acls = yield* recallAcls(clusters, access)
  const topics = used.filter(({ onSource }) => onSource !== "deleted")
  const known = new Set([...toNames(inventory.topics), ...inventory.others.map(({ name }) => name)])
  return yield* findDenials({ ...context, records: access?.records ?? new Map() }, clusters, acls, [
    ...toNames(topics).map(requireOriginal),
    ...topics.map(requireCopy),
    ...requireGroups(knownOr(groups, { groups: [], offsets: [] })),
    ...requireUnseen(context, acls.source, known).filter(({ resource }) => mayBeInScope(scope, resource))
  ])
})

/** For a command that takes no snapshot. With the topics that the source has `listed`, it also looks for unseen ones. */
export const readSourceDenials = Effect.fnUntraced(function*(
  context: RemedyContext,
  clusters: FlowClusters,
  hidden: ReadonlyArray<string>,
  listed: ReadonlySet<string> | null
) {
  const source = hidden.length === 0 && listed === null ? null : yield* listAcls(clusters.source)
  return yield* findDenials({ ...context, records: new Map() }, clusters, { source, target: null }, [
    ...hidden.map(requireOriginal),
    ...listed === null ? [] : requireUnseen(context, source, listed.union(new Set(hidden)))
  ])
})
