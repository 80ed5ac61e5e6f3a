/** Derives the target's topic ACLs from the source's. No ACL that it plans allows what the source denies. Pure. */
import { type Acl, aclKey, aclOfKey, describeAcl, isAllow, isDeny, PREFIXED } from "../access/acl.ts"
import { DenyPlan } from "../access/denies.ts"
import { type AclRoute, copyToTopic, listTopicCopies } from "../access/topicCopies.ts"
import type { Naming } from "../topics/naming.ts"

export { describeAcl }

export interface AclInputs {
  /** All topic ACLs of the source. */
  readonly source: ReadonlyArray<Acl>
  /** All topic ACLs of the target. */
  readonly target: ReadonlyArray<Acl>
  readonly naming: Pick<Naming, "verdict">
  /** The currently mirrored topics. An ACL on `*` expands to these. */
  readonly topics: ReadonlyArray<{ readonly source: string; readonly target: string }>
  /** Every topic that the flow has ever mirrored. */
  readonly earlierTopics: ReadonlyArray<AclRoute>
  /** The mirror's principal on the target. null if only the brokers know it (mTLS, OAuth): any DENY may then apply to it. */
  readonly principal: string | null
  /** Keys of the ACLs that this flow has copied. */
  readonly copied: ReadonlySet<string>
}

export interface AclPlan {
  /** ACLs to create on the target. Every DENY comes before every ALLOW, so that access is never too wide meanwhile. */
  readonly missing: ReadonlyArray<Acl>
  /**
   * ACLs that this flow copied, that the target still has and the source does not; every ALLOW before every DENY.
   * Topics that are not currently mirrored (excluded, paused or renamed) keep their ACLs.
   */
  readonly revoked: ReadonlyArray<Acl>
  /** Keys of copied ACLs that neither cluster has any more. */
  readonly forgotten: ReadonlyArray<string>
  /** One message per ACL that was skipped or narrowed to avoid locking the mirror out. */
  readonly notes: ReadonlyArray<string>
}

/** Plans the ACLs to create and, in strict mode, to delete. `revoked` only has ACLs that this flow created. */
export const planAcls = (inputs: AclInputs): AclPlan => {
  const { copied, earlierTopics, naming, principal, source, target, topics } = inputs
  const present = new Set(target.map(aclKey))
  const mirrored = new Set(topics.map((topic) => topic.target))
  const permanent = target.filter((acl) => !copied.has(aclKey(acl)) || !mirrored.has(acl.resourceName))
  const denies = new DenyPlan({
    source,
    permanent,
    mirror: principal === null ? null : [principal],
    mayCreate: () => true
  })
  const copies = listTopicCopies(source, topics, naming)
  for (const { acl } of copies) if (isDeny(acl)) denies.copy(acl)

  const notes = new Set(denies.notes)
  const allows = new Map<string, Acl>()
  for (const copy of copies.filter(({ acl }) => isAllow(acl))) {
    const impossible = present.has(aclKey(copy.acl)) ? undefined : denies.findImpossible(copy)
    if (impossible === undefined) {
      denies.limit(copy)
      allows.set(aclKey(copy.acl), copy.acl)
    } else {notes.add(
        `${describeAcl(copy.acl)} is not copied: the target cannot get ${describeAcl(impossible.original)}`
      )}
  }

  const routes = new Map([...earlierTopics, ...topics].map((route) => [route.target, route]))
  for (const acl of target.filter((one) => isAllow(one) && copied.has(aclKey(one)))) {
    const route = routes.get(acl.resourceName)
    if (route === undefined) continue
    const copy = copyToTopic(acl, route)
    if (mirrored.has(route.target)) denies.limit(copy)
    for (const { original } of denies.listMissing(copy)) {
      if (!mirrored.has(route.target) && original.patternType !== PREFIXED) continue
      notes.add(`${describeAcl(acl)} allows what the source denies with ${describeAcl(original)}`)
    }
  }

  const wanted = new Map([...denies.wanted, ...allows])
  const unwanted = [...copied].filter((key) => !wanted.has(key))
  const revoked = unwanted.filter((key) => present.has(key)).flatMap((key) => aclOfKey(key) ?? [])
    .filter((acl) => mirrored.has(acl.resourceName))
  return {
    missing: [...wanted].filter(([key]) => !present.has(key)).map(([, acl]) => acl),
    revoked: [...revoked.filter(isAllow), ...revoked.filter(isDeny)],
    forgotten: unwanted.filter((key) => !present.has(key)),
    notes: [...notes]
  }
}
