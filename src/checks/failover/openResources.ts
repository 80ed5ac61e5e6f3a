/**
 * No list of ACLs shows who uses a topic or group that is open to everyone on the source. The target's ACLs still show whether any
 * application could do there what some application does on the source. Pure.
 */
import {
  type Acl,
  ANY_PRINCIPAL,
  GROUP_RESOURCE,
  isAllow,
  isOnTopics,
  isWildcard,
  READ,
  type ResourcePattern,
  toLiteral,
  TOPIC_RESOURCE,
  WRITE
} from "../../sync/acls/acl.ts"
import { AclIndex } from "../../sync/acls/authorizer.ts"
import { type ClusterAccess, makeOpenFilter, toTargetPattern } from "../../sync/acls/openTarget.ts"
import type { AclRoute } from "../../sync/acls/topicCopies.ts"
import type { ResolvedFlow } from "../../config/types.ts"
import { aboutFlow, type Finding, makeFinding } from "../../flow/findings/finding.ts"
import { listFirst } from "../../util/text.ts"

/** A group that moves, and the source topics in which it has offsets. */
export interface ReadingGroup {
  readonly id: string
  readonly topics: ReadonlySet<string>
}

export interface OpenResourceFacts {
  readonly flow: ResolvedFlow
  readonly topics: ReadonlyArray<AclRoute>
  readonly groups: ReadonlyArray<ReadingGroup>
  readonly source: ClusterAccess
  /** As after a failover, so without write blocks. */
  readonly target: ClusterAccess
  /** The target's principals that are no applications. */
  readonly mirrors: ReadonlySet<string>
}

const LISTED_NAMES = 10

/** An ALLOW on every topic for one principal is usually an administrator's, and shows nothing about the applications. */
const isAdministrative = (acl: Acl): boolean =>
  isAllow(acl) && isOnTopics(acl) && isWildcard(acl) && acl.principal !== ANY_PRINCIPAL

/** Returns a test of whether one application, from one host, may do an operation on all of some resources. */
const makeAccessTest = ({ mirrors, target }: OpenResourceFacts) => {
  const isOpen = makeOpenFilter(target)
  const index = new AclIndex(target.acls.filter((acl) => !isAdministrative(acl) && !mirrors.has(acl.principal)))
  return (operation: number, resources: ReadonlyArray<ResourcePattern>): boolean => {
    const closed = resources.filter((resource) => !isOpen(resource))
    const clients = closed.flatMap((resource) => index.listCovering(resource)).filter(isAllow)
    return closed.length === 0 ||
      clients.some(({ host, principal }) =>
        closed.every((resource) => index.allows({ ...resource, principal, host, operation }))
      )
  }
}

export const findOpenResources = (facts: OpenResourceFacts): ReadonlyArray<Finding> => {
  const { flow, groups, source, target, topics } = facts
  const [isOpenOnSource, isOpenOnTarget] = [makeOpenFilter(source), makeOpenFilter(target)]
  const isAllowed = makeAccessTest(facts)
  const needsNewGrant = (original: ResourcePattern, copy: ResourcePattern): boolean =>
    isOpenOnSource(original) && !isOpenOnTarget(copy)
  const open = topics.filter((route) => needsNewGrant(toLiteral(TOPIC_RESOURCE, route.source), toTargetPattern(route)))
  const openNames = new Set(open.map((route) => route.source))
  const copies = new Map(topics.map((route) => [route.source, toTargetPattern(route)]))
  const lockedGroups = groups.flatMap(({ id, topics: read }) => {
    const group = toLiteral(GROUP_RESOURCE, id)
    const names = [...read].filter((name) => copies.has(name))
    const isAffected = names.some((name) => openNames.has(name) || needsNewGrant(group, group))
    const isLocked = isAffected && !isAllowed(READ, [group, ...names.flatMap((name) => copies.get(name) ?? [])])
    return isLocked ? [`${id} (${listFirst(names)})`] : []
  })
  const { granted = [], unwritable = [] } = Object.groupBy(
    open,
    (route) => isAllowed(WRITE, [toTargetPattern(route)]) ? "granted" : "unwritable"
  )

  const report = (
    code: Finding["code"],
    names: ReadonlyArray<string>,
    describe: (list: string) => string,
    text: string
  ) =>
    names.length === 0 ? [] : [
      makeFinding(code, aboutFlow(flow.name), describe(listFirst(names, LISTED_NAMES)), { remedies: [{ text }] })
    ]
  const reason = `they may need no ACL on "${flow.source}"`
  return [
    ...report(
      "not-checked",
      unwritable.map((route) => route.source),
      (list) =>
        `could not check the clients of ${list}: ${reason}, and no application may write there on "${flow.target}"`,
      "Grant their producers WRITE there, by topic name or prefix, and remove any DENY of it"
    ),
    ...report(
      "not-checked",
      lockedGroups,
      (list) =>
        `could not check the members of the groups ${list}: ${reason}, and no application may read as one of those groups on "${flow.target}"`,
      "Grant them READ there on their group, and on their topics by name or prefix, and remove any DENY of it"
    ),
    ...report(
      "clients-unknown",
      granted.map((route) => route.source),
      (list) => `could not check the clients of ${list}: ${reason}, but "${flow.target}" has an authorizer`,
      "Make sure that the ACLs there cover them all"
    )
  ]
}
