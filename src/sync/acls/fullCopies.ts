/** The ACLs that `sync.acls: all` copies. Pure. */
import {
  type Acl,
  aclKey,
  ALL,
  ANY_PRINCIPAL,
  CLUSTER_RESOURCE,
  IDEMPOTENT_WRITE,
  isAllow,
  isOneName,
  isOnTopics,
  listOperations,
  moveAcl,
  type ResourcePattern,
  toLiteral,
  TOPIC_RESOURCE
} from "./acl.ts"
import { AclIndex, coversPattern } from "./authorizer.ts"
import type { CopyInputs, FullScope } from "./copyInputs.ts"
import type { AclCopy } from "./denies.ts"
import { copyToTopic, makeRouteFinder } from "./topicCopies.ts"

export const copyUnchanged = (acl: Acl): AclCopy => ({ acl, origin: acl })

export const expandToNames = (acl: Acl, names: ReadonlyArray<ResourcePattern>): ReadonlyArray<Acl> =>
  names.filter((name) => coversPattern(acl, name)).map((name) => moveAcl(acl, name))

/** Returns the literal copies of a prefix or `*`: one for each name that exists now. */
export const makeExpander = ({ full, topics }: CopyInputs) => {
  const routes = topics.map((route) => ({ route, name: toLiteral(TOPIC_RESOURCE, route.source) }))
  return (acl: Acl): ReadonlyArray<AclCopy> =>
    isOnTopics(acl)
      ? routes.filter(({ name }) => coversPattern(acl, name)).map(({ route }) => copyToTopic(acl, route))
      : expandToNames(acl, full?.sourceNames ?? []).map(copyUnchanged)
}

/** The source's ACLs, without the mirror's own and without those whose originals are on the target. */
export const listApplicationAcls = ({ copied, mirror, source }: CopyInputs, full: FullScope): ReadonlyArray<Acl> => {
  const own = new Set([...full.sourceMirror, ...mirror])
  const inherited = full.inherited.difference(copied)
  return source.filter((acl) => !own.has(acl.principal) && !inherited.has(aclKey(acl)))
}

/** A character that is legal in a topic name, and that the common patterns `.*`, `\w+` and `[0-9]+` all match. */
const SAMPLE_SUFFIX = "0"

const listPossibleCopies = (inputs: CopyInputs, full: FullScope): ReadonlyArray<AclCopy> => {
  const { copied, naming, topics } = inputs
  const findRoutes = makeRouteFinder(topics, naming)
  const names = topics.map(({ source }) => toLiteral(TOPIC_RESOURCE, source))
  // A prefix may be granted before its first topic exists. The flow's selection can only be asked about whole names, so one
  // sample name with that prefix represents the future topics. A selection that misses the sample delays the copy until a topic exists.
  const coversFutureTopic = (prefix: string): boolean => findRoutes(prefix + SAMPLE_SUFFIX).length > 0
  const mayMatchMirrored = (pattern: ResourcePattern): boolean =>
    names.some((name) => coversPattern(pattern, name)) || coversFutureTopic(pattern.resourceName)
  return listApplicationAcls(inputs, full).flatMap((acl) => {
    if (acl.resourceType === CLUSTER_RESOURCE) {
      const isCopied = acl.operation === ALL || acl.operation === IDEMPOTENT_WRITE
      return isCopied ? [copyUnchanged({ ...acl, operation: IDEMPOTENT_WRITE })] : []
    }
    if (!isOnTopics(acl)) return listOperations(acl.resourceType).length > 0 ? [copyUnchanged(acl)] : []
    if (isOneName(acl)) return findRoutes(acl.resourceName).map((route) => copyToTopic(acl, route))
    return copied.has(aclKey(acl)) || mayMatchMirrored(acl) ? [copyUnchanged(acl)] : []
  })
}

/** Returns a test for the ACLs that match a topic whose primary is the target, and none of the flow's standby topics. */
const makeForeignFilter = ({ topics }: CopyInputs, { primaryTopics }: FullScope) => {
  const [primary, standby] = [new Set(primaryTopics), new Set(topics.map(({ target }) => target))]
  const matchesOne = (acl: Acl, names: ReadonlySet<string>): boolean =>
    isOneName(acl)
      ? names.has(acl.resourceName)
      : names.values().some((name) => coversPattern(acl, toLiteral(TOPIC_RESOURCE, name)))
  return (acl: Acl): boolean => matchesOne(acl, primary) && !matchesOne(acl, standby)
}

/**
 * Returns a test for the principals that may use one of the flow's topics. A topic without ACLs may be open to everyone. A source
 * topic that only shares its name with a live topic on the target does not count, or its clients would get the live topic's groups.
 */
const makeUserFilter = (inputs: CopyInputs, full: FullScope, copies: ReadonlyArray<AclCopy>) => {
  const { source, topics } = inputs
  const isForeign = makeForeignFilter(inputs, full)
  const grants = copies.filter(({ acl }) => isOnTopics(acl) && isAllow(acl) && !isForeign(acl))
  const users = new Set(grants.map(({ acl }) => acl.principal))
  const index = new AclIndex(source)
  const isOpen = users.has(ANY_PRINCIPAL) ||
    topics.some((route) => index.listCovering(toLiteral(TOPIC_RESOURCE, route.source)).length === 0)
  return (principal: string): boolean => isOpen || principal === ANY_PRINCIPAL || users.has(principal)
}

/**
 * Prefixes and `*` are returned as they are. The plan expands those that cannot stay. Other principals than those of the flow's
 * topics get no new copies, but keep those that they have for as long as the source has the originals.
 */
export const listFullCopies = (inputs: CopyInputs, full: FullScope): ReadonlyArray<AclCopy> => {
  const copies = listPossibleCopies(inputs, full)
  const usesTopics = makeUserFilter(inputs, full, copies)
  const expand = makeExpander(inputs)
  const existing = inputs.copied.intersection(new Set(inputs.target.map(aclKey)))
  return copies.flatMap((copy) => {
    if (isOnTopics(copy.acl) || usesTopics(copy.acl.principal)) return [copy]
    return [copy, ...isOneName(copy.acl) ? [] : expand(copy.acl)].filter(({ acl }) => existing.has(aclKey(acl)))
  })
}
