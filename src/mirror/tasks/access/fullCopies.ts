/** The ACLs that `sync.acls: all` copies. Pure. */
import {
  type Acl,
  aclKey,
  ALL,
  CLUSTER_RESOURCE,
  IDEMPOTENT_WRITE,
  isOneName,
  isOnTopics,
  listOperations,
  moveAcl,
  type ResourcePattern,
  toLiteral,
  TOPIC_RESOURCE
} from "./acl.ts"
import { coversPattern } from "./authorizer.ts"
import type { CopyInputs, FullScope } from "./copyInputs.ts"
import type { AclCopy } from "./denies.ts"
import { copyToTopic, makeRouteFinder } from "./topicCopies.ts"

export const copyUnchanged = (acl: Acl): AclCopy => ({ acl, origin: acl })

/** Returns the literal copies of a prefix or `*`: one for each name that exists now. */
export const makeExpander = ({ full, topics }: CopyInputs) => {
  const routes = topics.map((route) => ({ route, name: toLiteral(TOPIC_RESOURCE, route.source) }))
  return (acl: Acl): ReadonlyArray<AclCopy> =>
    isOnTopics(acl)
      ? routes.filter(({ name }) => coversPattern(acl, name)).map(({ route }) => copyToTopic(acl, route))
      : (full?.sourceNames ?? []).filter((name) => coversPattern(acl, name)).map((name) =>
        copyUnchanged(moveAcl(acl, name))
      )
}

/** The source's ACLs, without the mirror's own and without those whose originals are on the target. */
export const listApplicationAcls = ({ copied, mirror, source }: CopyInputs, full: FullScope): ReadonlyArray<Acl> => {
  const own = new Set([...full.sourceMirror, ...mirror ?? []])
  const inherited = full.inherited.difference(copied)
  return source.filter((acl) => !own.has(acl.principal) && !inherited.has(aclKey(acl)))
}

/** Prefixes and `*` are returned as they are. The plan expands those that cannot stay. */
export const listFullCopies = (inputs: CopyInputs, full: FullScope): ReadonlyArray<AclCopy> => {
  const { copied, naming, topics } = inputs
  const findRoutes = makeRouteFinder(topics, naming)
  const names = topics.map(({ source }) => toLiteral(TOPIC_RESOURCE, source))
  const mayMatchMirrored = (pattern: ResourcePattern): boolean =>
    names.some((name) => coversPattern(pattern, name)) || findRoutes(`${pattern.resourceName}0`).length > 0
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
