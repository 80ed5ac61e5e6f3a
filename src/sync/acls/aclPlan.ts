/** Plans every change to the target's ACLs: the copies and the write blocks. Pure. */
import { type FlowCommands, readCommands, readMovedGroups } from "../../flow/state/flowCommands.ts"
import type { ControlRecord, ControlRecords } from "../../flow/control/recordKind.ts"
import {
  type Acl,
  aclKey,
  aclOfKey,
  isAllow,
  isDeny,
  isOneName,
  isOnTopics,
  omitAcls,
  toLiteral,
  TOPIC_RESOURCE
} from "./acl.ts"
import {
  type AclContext,
  copiesAll,
  listClosedTopics,
  listCopiedAcls,
  type SourceAcls,
  type TargetAcls
} from "./aclState.ts"
import type { CopyInputs, MovedGroup } from "./copyInputs.ts"
import { type CopyPlan, NO_COPIES, planCopies } from "./copyPlan.ts"
import { selectRelevant } from "./dialect.ts"
import { isFresh } from "./guardedTopics.ts"
import { listOtherGrants } from "./mirrorGrants.ts"
import { listUnprotected, makeMirrorAcls, makeOpenFilter, toTargetPattern } from "./openTarget.ts"
import { listMirrorPrincipals, listOwnPrincipals } from "./identity.ts"
import { makePrincipalMapper, mapPrincipals } from "./principals.ts"
import { listInternalResources } from "./resources.ts"
import type { TargetActivity } from "./targetActivity.ts"
import type { AclRoute } from "./topicCopies.ts"
import { forgetBlock, listBlocks, planBlocks, type UnblockableTopic } from "./writeBlocks.ts"
import { AclIndex } from "./authorizer.ts"
import { findOriginals } from "./revokedCopies.ts"
import { indexOwnership } from "../../flow/state/ownership.ts"
import { makePermission } from "../../topics/permission.ts"
import { planAclCopy, planRevocation, readStoredAcls } from "../../flow/state/acls.ts"
import { listEverStoredTopics } from "../../flow/state/identities.ts"
import { listTargetPeriods } from "../../flow/state/routes.ts"

export interface AclFacts extends Pick<AclContext, "config" | "flow" | "naming" | "topics"> {
  readonly records: ControlRecords
  /** Null if the source has no authorizer, or was not read. */
  readonly source: SourceAcls | null
  /** The source may have allow.everyone.if.no.acl.found. */
  readonly maySourceBeOpen: boolean
  /** The source's topics without ACLs do not just look open (openSource.ts). */
  readonly isSourceProvenOpen?: boolean
  readonly target: TargetAcls
  readonly activity: TargetActivity
}

export interface AclStep {
  readonly action: "create" | "delete"
  /** On an open target, a "mirror" ACL closes a topic, and a "reader" ACL serves a copy that the ACL sync does not cover. */
  readonly role: "copy" | "block" | "mirror" | "reader"
  readonly acls: ReadonlyArray<Acl>
}

export const omitEmptySteps = (steps: ReadonlyArray<AclStep>) => steps.filter(({ acls }) => acls.length > 0)

export interface AclPlan {
  /** In this order, the target never allows more in between than before or after. */
  readonly steps: ReadonlyArray<AclStep>
  /** Tombstones to write after the steps. */
  readonly obsolete: ReadonlyArray<ControlRecord>
  readonly inputs: CopyInputs
  readonly copies: CopyPlan
  /** The target's ACLs after the steps, without blocks. */
  readonly planned: ReadonlyArray<Acl>
  readonly unblockable: ReadonlyArray<UnblockableTopic>
  readonly spared: ReadonlySet<string>
  /** The topics that the source protects, and whose copies may be open to everyone even after the steps. */
  readonly unprotected: ReadonlyArray<AclRoute>
}

/** Returns a test for the source topics whose standby is the target. After a whole `promote`, no new topic is one. */
export const makeStandbyFilter = ({ defaultState, may, namedTopics }: FlowCommands) => {
  const isTargetPrimary = defaultState !== "mirroring" && namedTopics.values().some((topic) => !may("acls", topic))
  return (topic: string): boolean => may("acls", topic) && (namedTopics.has(topic) || !isTargetPrimary)
}

/** The routes that the control topic knows. Unlike the flow's list of topics, they outlast their source topics. */
const listEarlierRoutes = (records: ControlRecords): ReadonlyArray<AclRoute> => [
  ...listTargetPeriods(records).flatMap(({ periods, source }) => periods.map(({ target }) => ({ source, target }))),
  ...listEverStoredTopics(records).flatMap(({ source, target }) => target === null ? [] : [{ source, target }])
]

const toTargetNames = (routes: ReadonlyArray<Pick<AclRoute, "target">>) => new Set(routes.map(({ target }) => target))

const classifyTopics = (facts: AclFacts) => {
  const { flow, naming, records, target, topics } = facts
  const commands = readCommands(records)
  const may = makePermission(records, commands)
  const isReplaced = (route: AclRoute): boolean =>
    target.topics.has(route.target) && !may("management", route, target.topics.get(route.target))
  const isSynced = copiesAll(flow) ? makeStandbyFilter(commands) : (topic: string) => commands.may("acls", topic)
  const listed = new Set(topics.map(({ source }) => source))
  const isOfDeletedTopic = (route: AclRoute): boolean =>
    !listed.has(route.source) && isSynced(route.source) && naming.verdict(route.source).mirrored &&
    !isReplaced(route)
  const { earlier = [], ofDeleted = [] } = Object.groupBy(
    listEarlierRoutes(records),
    (route) => isOfDeletedTopic(route) ? "ofDeleted" : "earlier"
  )
  const known = [...earlier, ...topics]
  const synced = topics.filter((route) => isSynced(route.source) && !isReplaced(route))
  const ownTopics = new Set(target.topics.keys()).difference(toTargetNames([...synced, ...ofDeleted]))
  // A source without any of the topics may have been rebuilt, and has then revoked nothing.
  const outliving = copiesAll(flow) || synced.length === 0
    ? []
    : ofDeleted.filter((one) => target.topics.has(one.target))
  return {
    topics: synced,
    outlivingTopics: outliving,
    earlierTopics: known,
    handedOver: [...ownTopics.intersection(toTargetNames(known.filter(({ source }) => !isSynced(source))))],
    ownTopics: [...ownTopics]
  }
}

const findEvidence = (
  { clients, promoted, standby }: TargetActivity,
  ownTopics: ReadonlyArray<string>,
  handedOver: ReadonlyArray<string>
) => {
  const own = ownTopics.filter((name) => !standby.has(name) && !name.startsWith("__"))
  const primary = new Set([...handedOver, ...own])
  const inUse = clients.filter(({ idleIn }) => idleIn === null || idleIn.some((topic) => primary.has(topic)))
  return {
    primaryTopics: [...primary],
    promotedTopics: [...handedOver, ...primary.intersection(promoted)],
    clientsInUse: inUse.map(({ name }) => name)
  }
}

const listMovedGroups = (records: ControlRecords, topics: ReadonlyArray<AclRoute>): ReadonlyArray<MovedGroup> =>
  [...readMovedGroups(records)].map(([id, read]) => (
    { id, topics: topics.filter(({ source }) => read.has(source)).map(({ target }) => target) }
  ))

const toCopyInputs = (facts: AclFacts, blocks: ReadonlyArray<Acl>): CopyInputs => {
  const { config, flow, naming, records, source, target, activity } = facts
  const { ownTopics, ...topics } = classifyTopics(facts)
  const mapping = makePrincipalMapper(facts)
  const stored = readStoredAcls(records)
  const copied = stored.listEverCopied()
  return {
    ...topics,
    naming,
    source: mapPrincipals(mapping, selectRelevant(source?.acls ?? [], target.dialect)),
    // A block that is also the copy of a DENY counts as the copy.
    target: omitAcls(target.acls, blocks.filter((block) => !copied.has(aclKey(block)))),
    targetOwn: [
      ...listInternalResources(config),
      ...ownTopics.map((name) => toLiteral(TOPIC_RESOURCE, name)),
      ...target.targetNames
    ],
    mirror: listMirrorPrincipals(facts, "target"),
    own: listOwnPrincipals(facts),
    closed: listClosedTopics(records),
    copied,
    movedGroups: listMovedGroups(records, topics.topics),
    mayBeOpen: target.mayBeOpen,
    dialect: target.dialect,
    isRevoking: flow.control.aclsStrict || copiesAll(flow),
    full: !copiesAll(flow) ? null : {
      sourceNames: target.sourceNames,
      sourceMirror: listMirrorPrincipals({ ...facts, opposite: source?.opposite }, "source").map((name) =>
        mapping(name) ?? name
      ),
      inherited: new Set(mapPrincipals(mapping, source?.inherited ?? []).map(aclKey)),
      withdrawn: stored.listRevoked(),
      ...findEvidence(activity, ownTopics, topics.handedOver)
    }
  }
}

const planTargetBlocks = (
  facts: AclFacts,
  topics: ReadonlyArray<AclRoute>,
  acls: ReadonlyArray<Acl>,
  recorded: ReadonlyArray<Acl>
) => {
  const { flow, records, target } = facts
  const isStandby = makeStandbyFilter(readCommands(records))
  const { isLeftWritable } = readStoredAcls(records)
  const standby = topics.filter((route) => isStandby(route.source) && !isLeftWritable(route.target))
  const names = new Set(standby.map((route) => route.target))
  const wanted = flow.control.isStandbyReadOnly ? standby : []
  const plan = planBlocks({ ...facts, side: "target", acls, topics: wanted, mayBeOpen: target.mayBeOpen })
  const effective = omitAcls(recorded, omitAcls(recorded, target.acls))
  const stale = omitAcls(recorded, plan.blocks).filter(({ resourceName }) => names.has(resourceName))
  return { ...plan, missing: omitAcls(plan.blocks, effective), stale }
}

/** The keys of deleted copies that the operator has restored, or whose originals are gone too. */
const listResolved = ({ full, source, target }: CopyInputs): ReadonlyArray<string> => {
  if (full === null || full.withdrawn.size === 0) return []
  const [originals, present] = [new AclIndex(source), new Set(target.map(aclKey))]
  return [...full.withdrawn].filter((key) => {
    const acl = aclOfKey(key)
    return acl === null || present.has(key) || findOriginals(originals, acl).length === 0
  })
}

/** `acls`: the target's. */
export const findUnprotectedCopies = (
  { maySourceBeOpen, source, target }: AclFacts,
  acls: ReadonlyArray<Acl>,
  topics: ReadonlyArray<AclRoute>
): ReadonlyArray<AclRoute> =>
  source === null ? [] : listUnprotected({ ...source, mayBeOpen: maySourceBeOpen }, { ...target, acls }, topics)

/** Closes a copy that only mirrors have used, or that has lost the ACLs that it had. Any other may have its own users. */
const planClosing = (facts: AclFacts, { own, topics }: CopyInputs): ReadonlyArray<Acl> => {
  const { records, target } = facts
  if (own === null || !target.mayBeOpen) return []
  const hadAcls = new Set(listCopiedAcls(records).filter(isOnTopics).map(({ resourceName }) => resourceName))
  const findOwnership = indexOwnership(records)
  const closable = topics.filter(({ isUnused = false, target: name }) => {
    const id = target.topics.get(name)
    return id === undefined || isUnused || hadAcls.has(name) || isFresh(findOwnership({ name, id }))
  })
  const due = findUnprotectedCopies(facts, target.acls, closable)
    .filter((route) => listOtherGrants(facts, route.target) !== null)
  return makeMirrorAcls(own, due.map(toTargetPattern))
}

/**
 * Once the source has no ACL for a topic, it is open to everyone. Its readers keep their ALLOWs on the closed copy until the flow
 * opens that too (protectionPlan.ts).
 */
const keepUntilReopened = (
  { isSourceProvenOpen, maySourceBeOpen, records, source }: AclFacts,
  topics: ReadonlyArray<AclRoute>,
  copies: CopyPlan
): CopyPlan => {
  if (source === null || isSourceProvenOpen !== true) return copies
  const isOpen = makeOpenFilter({ acls: source.acls, mayBeOpen: maySourceBeOpen })
  const closed = listClosedTopics(records)
  const { open = [], secured = [] } = Object.groupBy(
    topics,
    (route) => isOpen(toLiteral(TOPIC_RESOURCE, route.source)) ? "open" : "secured"
  )
  const names = toTargetNames(open).difference(toTargetNames(secured)).intersection(closed)
  const isKept = (acl: Acl): boolean => isAllow(acl) && isOnTopics(acl) && isOneName(acl) && names.has(acl.resourceName)
  return { ...copies, revoked: copies.revoked.filter((acl) => !isKept(acl)) }
}

export const planAcls = (facts: AclFacts): AclPlan => {
  const recorded = listBlocks(facts.records, "target")
  const inputs = toCopyInputs(facts, recorded)
  const protection = planClosing(facts, inputs)
  const copies = facts.source !== null && facts.flow.control.syncAcls
    ? keepUntilReopened(facts, inputs.topics, planCopies({ ...inputs, target: [...inputs.target, ...protection] }))
    : NO_COPIES
  const closed = [...protection, ...copies.missing].filter(makeOpenFilter(facts.target))
  const mirrorAcls = makeMirrorAcls(inputs.own ?? [], closed)
  const otherGrants = [...new Set(closed.filter(isOnTopics).map(({ resourceName }) => resourceName))]
    .flatMap((topic) => listOtherGrants(facts, topic) ?? [])
  const planned = [...omitAcls(inputs.target, copies.revoked), ...mirrorAcls, ...otherGrants, ...copies.missing]
  const { blocks, missing, spared, stale, unblockable } = planTargetBlocks(facts, inputs.topics, planned, recorded)
  // A DENY that turns from a copy into a block, or back, only gets the other record.
  const revoked = omitAcls(copies.revoked, blocks)
  const lifted = omitAcls(stale, planned)
  const steps: ReadonlyArray<AclStep> = [
    { action: "create", role: "mirror", acls: mirrorAcls },
    { action: "create", role: "mirror", acls: otherGrants },
    { action: "create", role: "block", acls: missing },
    { action: "create", role: "copy", acls: copies.missing.filter(isDeny) },
    { action: "create", role: "copy", acls: copies.missing.filter(isAllow) },
    { action: "delete", role: "copy", acls: revoked.filter(isAllow) },
    { action: "delete", role: "copy", acls: revoked.filter(isDeny) },
    { action: "delete", role: "block", acls: lifted }
  ]
  const obsolete = [
    ...[...copies.forgotten, ...omitAcls(copies.revoked, revoked).map(aclKey)].map((key) =>
      planAclCopy(key, "forgotten")
    ),
    ...omitAcls(stale, lifted).map((block) => forgetBlock("target", block)),
    ...(facts.source === null ? [] : listResolved(inputs)).map((key) => planRevocation(key, "resolved"))
  ]
  const unprotected = findUnprotectedCopies(facts, planned, facts.topics)
  return { steps: omitEmptySteps(steps), obsolete, inputs, copies, planned, unblockable, spared, unprotected }
}
