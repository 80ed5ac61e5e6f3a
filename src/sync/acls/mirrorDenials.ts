/** Finds what a cluster denies to the mirror, and the DENYs that cause it. No ALLOW overrides a DENY, so the remedies differ. */
import { Effect } from "effect"
import { allows, readGroupOperations, readTopicOperations } from "../../kafka/admin/authorizedOperations.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import { BrokerError, type WireError } from "../../kafka/wire/errors.ts"
import {
  type Acl,
  ANY_PRINCIPAL,
  DESCRIBE,
  isDeny,
  isOneName,
  isOnTopics,
  isWildcard,
  type ResourcePattern,
  WILDCARD
} from "./acl.ts"
import { AclIndex, coversOperation } from "./authorizer.ts"

/** One of the mirror's clients, and its cluster's ACLs. */
export interface MirrorClient {
  readonly cluster: Cluster
  readonly acls: ReadonlyArray<Acl>
  /** Null if only the brokers know it. */
  readonly principal: string | null
  /** The principals that have a mirror's grants. If the client's principal is unknown, it may be any of them. */
  readonly mirrors: ReadonlySet<string>
}

/** What the mirror must be able to do with a topic or group, or with every name under a prefix. */
export interface MirrorNeed {
  readonly resource: ResourcePattern
  readonly operations: ReadonlyArray<number>
  /** Nothing else would show that an ALLOW is missing, so that is tested too. */
  readonly testsGrant?: boolean
}

/** `denies` is empty if an ALLOW is missing. */
export type DeniedNeed<Need extends MirrorNeed> = Need & { readonly denies: ReadonlyArray<Acl> }

/** It has every kind of character that a topic's name can have, so a pattern that matches it hardly leaves any name out. */
const SAMPLE_SUFFIX = "onceover-0_Any.name"
const MAX_TOPIC_LENGTH = 249
const CONCURRENT_GROUPS = 4

/** A name that the pattern matches, and that no narrower ACL is likely to match. */
export const toSampleName = (pattern: ResourcePattern): string => {
  if (isOneName(pattern)) return pattern.resourceName
  return `${isWildcard(pattern) ? "" : pattern.resourceName}${SAMPLE_SUFFIX}`.slice(0, MAX_TOPIC_LENGTH)
}

/** Brokers deny DESCRIBE whether or not a name exists, and report the other operations only if they allow that one. */
const selectRejected = Effect.fnUntraced(function*<Need extends MirrorNeed>(
  cluster: Cluster,
  needs: ReadonlyArray<Need>
): Effect.fn.Return<ReadonlyArray<Need>, WireError> {
  const { groups = [], topics = [] } = Object.groupBy(needs, (need) => isOnTopics(need.resource) ? "topics" : "groups")
  const lacksAny = ({ operations }: Need, reported: number | null): boolean =>
    reported === null || operations.some((operation) => !allows(reported, operation))
  const described = yield* readTopicOperations(cluster, [...new Set(topics.map((need) => toSampleName(need.resource)))])
  const byTopic = new Map(described.map(({ name, operations }) => [name, operations]))
  const isTopicRejected = (need: Need): boolean => {
    const reported = byTopic.get(toSampleName(need.resource))
    return reported !== undefined && lacksAny(need, reported)
  }
  const isGroupRejected = (need: Need) =>
    readGroupOperations(cluster, toSampleName(need.resource)).pipe(
      Effect.map((reported) => lacksAny(need, reported instanceof BrokerError ? null : reported)),
      Effect.catchTag("UnsupportedError", () => Effect.succeed(false))
    )
  return [
    ...topics.filter(isTopicRejected),
    ...yield* Effect.filter(groups, isGroupRejected, { concurrency: CONCURRENT_GROUPS })
  ]
})

/** The ACLs that may apply to the mirror. */
export const indexMirrorAcls = ({ acls, mirrors, principal }: Omit<MirrorClient, "cluster">): AclIndex => {
  const principals = new Set([ANY_PRINCIPAL, ...principal === null ? mirrors : [principal]])
  return new AclIndex(acls.filter((acl) => principals.has(acl.principal)))
}

export const listDeniesOf = (own: AclIndex, { operations, resource }: MirrorNeed): ReadonlyArray<Acl> =>
  own.listCovering(resource).filter((acl) => isDeny(acl) && operations.some((one) => coversOperation(acl, one)))

/**
 * A DENY that names the mirror's principal on every host counts as it is. The brokers decide the other cases, because the mirror
 * may be a super user, have another principal, or connect from another host. If the ACLs leave no doubt, no request is sent.
 */
export const findDeniedNeeds = Effect.fnUntraced(function*<Need extends MirrorNeed>(
  client: MirrorClient,
  needs: ReadonlyArray<Need>
): Effect.fn.Return<ReadonlyArray<DeniedNeed<Need>>, WireError> {
  const { cluster, principal } = client
  const own = indexMirrorAcls(client)
  const explain = (need: Need): DeniedNeed<Need> => ({ ...need, denies: listDeniesOf(own, need) })
  const classify = ({ denies, resource, testsGrant = false }: DeniedNeed<Need>) => {
    if (denies.some((deny) => deny.principal === principal && deny.host === WILDCARD)) return "denied"
    if (denies.length > 0) return "doubtful"
    const request = { ...resource, principal: principal ?? ANY_PRINCIPAL, host: WILDCARD, operation: DESCRIBE }
    return testsGrant && !own.allows(request) ? "doubtful" : "allowed"
  }
  const { denied = [], doubtful = [] } = Object.groupBy(needs.map(explain), classify)
  return [...denied, ...yield* selectRejected(cluster, doubtful)]
})
