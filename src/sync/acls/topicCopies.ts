/**
 * The ACLs that the default mode copies. As in MirrorMaker 2, these are the literal ACLs of mirrored topics, without ALLOW
 * WRITE and with ALLOW ALL as ALLOW READ. Unlike there, an ACL on `*` becomes one for each mirrored topic. Pure.
 */
import type { Naming } from "../../topics/naming.ts"
import {
  type Acl,
  ALL,
  isAllow,
  isOnTopics,
  isWildcard,
  LITERAL,
  moveAcl,
  PREFIXED,
  READ,
  toLiteral,
  TOPIC_RESOURCE,
  WRITE
} from "./acl.ts"
import type { AclCopy } from "./denies.ts"

export interface AclRoute {
  readonly source: string
  readonly target: string
  /** The flow has found the target topic unused, and has yet to write to it. */
  readonly isUnused?: boolean
}

export const copyToTopic = (acl: Acl, { source, target }: AclRoute): AclCopy => ({
  acl: moveAcl(acl, toLiteral(TOPIC_RESOURCE, target)),
  origin: toLiteral(TOPIC_RESOURCE, source)
})

/** Returns the route of a source topic, which need not exist yet. Empty if the flow would not mirror it. */
export const makeRouteFinder = (topics: ReadonlyArray<AclRoute>, naming: Pick<Naming, "verdict">) => {
  const bySource = Map.groupBy(topics, ({ source }) => source)
  return (source: string): ReadonlyArray<AclRoute> => {
    // The current mapping comes first: a recreated source topic may have a target name with a suffix.
    const current = bySource.get(source)
    if (current !== undefined) return current
    const verdict = naming.verdict(source)
    return verdict.mirrored ? [{ source, target: verdict.target }] : []
  }
}

const isCopied = (acl: Acl): boolean => isOnTopics(acl) && !(isAllow(acl) && acl.operation === WRITE)

const limitToRead = (acl: Acl): Acl => isAllow(acl) && acl.operation === ALL ? { ...acl, operation: READ } : acl

/**
 * Copies the source's prefixed ALLOWs as literal ones, but only to the `closed` topics: those on a target that is open by default, which
 * the mirror protects with an ACL. A topic's first ACL ends that default, and would lock out the readers that a prefix allows.
 */
export const listPrefixCopies = (source: ReadonlyArray<Acl>, closed: ReadonlyArray<AclRoute>): ReadonlyArray<AclCopy> =>
  source.filter((acl) => isCopied(acl) && isAllow(acl) && acl.patternType === PREFIXED).flatMap((acl) =>
    closed.filter((route) => route.source.startsWith(acl.resourceName)).map((route) =>
      copyToTopic(limitToRead(acl), route)
    )
  )

export const listTopicCopies = (
  source: ReadonlyArray<Acl>,
  topics: ReadonlyArray<AclRoute>,
  naming: Pick<Naming, "verdict">
): ReadonlyArray<AclCopy> => {
  const findRoutes = makeRouteFinder(topics, naming)
  return source.flatMap((acl) => {
    if (!isCopied(acl) || acl.patternType !== LITERAL) return []
    return (isWildcard(acl) ? topics : findRoutes(acl.resourceName)).map((route) =>
      copyToTopic(limitToRead(acl), route)
    )
  })
}
