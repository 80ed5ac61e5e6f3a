/** Decides which ACLs the flow may create and delete on the target. Pure. */
import {
  type Acl,
  aclKey,
  ANY_PRINCIPAL,
  DESCRIBE,
  describePattern,
  CLUSTER_RESOURCE,
  GROUP_RESOURCE,
  isAllow,
  isDeny,
  isOneName,
  isOnTopics,
  isWildcard,
  PREFIXED,
  READ,
  type ResourcePattern,
  toLiteral,
  TOPIC_RESOURCE,
  TRANSACTIONAL_ID_RESOURCE,
  WRITE
} from "./acl.ts"
import { AclIndex, coversOperation, coversPattern, patternsOverlap } from "./authorizer.ts"
import type { CopyInputs } from "./copyInputs.ts"
import { isEnforceable, NO_RANGES } from "./dialect.ts"
import { expandToNames } from "./fullCopies.ts"
import { indexMovedReaders } from "./movedReaders.ts"
import { resemblesProtection } from "./openTarget.ts"

const allowsRecords = (acl: Acl): boolean => isAllow(acl) && (coversOperation(acl, READ) || coversOperation(acl, WRITE))

const isOnTopicPrefix = (acl: Acl): boolean => isOnTopics(acl) && acl.patternType === PREFIXED

/** `users`: by principal, a topic that it may use. */
const findUsedTopic = (users: ReadonlyMap<string, string>, { principal }: Acl): string | undefined =>
  principal === ANY_PRINCIPAL ? users.values().next().value : users.get(principal) ?? users.get(ANY_PRINCIPAL)

export class TargetRules {
  readonly #inputs: CopyInputs
  readonly #index: AclIndex
  readonly #present: ReadonlySet<string>
  readonly #mirrored: ReadonlySet<string>
  readonly #earlier: ReadonlySet<string>
  readonly #ownByName: ReadonlyMap<string, ReadonlyArray<ResourcePattern>>
  readonly #ownPrefixes: ReadonlyArray<ResourcePattern>
  readonly #handedOver: ReadonlyMap<string, ResourcePattern>
  readonly #primary: ReadonlyArray<ResourcePattern>
  /** The primary topics that the flow has never mirrored. */
  readonly #foreign: ReadonlySet<string>
  /** By principal: a promoted topic that it may use. Its applications may run on the target already. */
  readonly #moved: ReadonlyMap<string, string>
  /** By principal: a topic that it may read or write, and whose primary is the target. */
  readonly #resident: ReadonlyMap<string, string>
  /** The same for the topics that any flow has promoted. */
  readonly #promotedUsers: ReadonlyMap<string, string>
  /** The same for the topics that this flow has promoted. */
  readonly #handedOverUsers: ReadonlyMap<string, string>
  readonly #movedReaders: ReadonlyMap<string, string>
  /** Empty for a super user without ACLs, and if the principal is unknown. */
  readonly #mirrorGrants: ReadonlyArray<Acl>

  constructor(inputs: CopyInputs) {
    this.#inputs = inputs
    this.#index = new AclIndex(inputs.target)
    this.#present = new Set(inputs.target.map(aclKey))
    this.#mirrored = new Set([...inputs.topics, ...inputs.outlivingTopics].map(({ target }) => target))
    this.#earlier = new Set(inputs.earlierTopics.map(({ target }) => target))
    this.#ownByName = Map.groupBy(inputs.targetOwn.filter(isOneName), ({ resourceName }) => resourceName)
    this.#ownPrefixes = inputs.targetOwn.filter((pattern) => !isOneName(pattern))
    this.#handedOver = new Map(inputs.handedOver.map((name) => [name, toLiteral(TOPIC_RESOURCE, name)]))
    this.#primary = (inputs.full?.primaryTopics ?? []).map((name) => toLiteral(TOPIC_RESOURCE, name))
    this.#foreign = new Set(inputs.full?.primaryTopics).difference(this.#earlier)
    this.#moved = this.#indexUsers(inputs.handedOver, isAllow)
    const isApplication = (acl: Acl): boolean => allowsRecords(acl) && !inputs.mirror.includes(acl.principal)
    this.#resident = this.#indexUsers(inputs.full?.primaryTopics ?? [], isApplication)
    this.#promotedUsers = this.#indexUsers(inputs.full?.promotedTopics ?? [], isApplication)
    this.#handedOverUsers = this.#indexUsers(inputs.handedOver, isApplication)
    this.#movedReaders = indexMovedReaders(inputs, this.#index)
    this.#mirrorGrants = inputs.target.filter((acl) =>
      isAllow(acl) && inputs.mirror.includes(acl.principal) && !resemblesProtection(acl)
    )
  }

  #indexUsers(topics: ReadonlyArray<string>, isUse: (acl: Acl) => boolean): ReadonlyMap<string, string> {
    return new Map(topics.flatMap((name) => {
      const acls = this.#index.listCovering(toLiteral(TOPIC_RESOURCE, name))
      const isOpen = acls.length === 0 && this.#inputs.full !== null && this.#inputs.mayBeOpen
      const users = isOpen ? [ANY_PRINCIPAL] : acls.filter(isUse).map(({ principal }) => principal)
      return users.map((principal) => [principal, name] as const)
    }))
  }

  isPresent(acl: Acl): boolean {
    return this.#present.has(aclKey(acl))
  }

  /** Whether the ACL concerns applications that have moved, so that the source no longer decides about it. */
  isHandedOver(acl: Acl): boolean {
    if (!isOnTopics(acl)) return this.#moved.has(acl.principal)
    if (isOneName(acl)) return this.#handedOver.has(acl.resourceName)
    return this.#handedOver.values().some((topic) => coversPattern(acl, topic))
  }

  /** The same ACL on each topic that its prefix matches, and whose primary is the target. */
  listOnPrimaryTopics(acl: Acl): ReadonlyArray<Acl> {
    return isOnTopicPrefix(acl) ? expandToNames(acl, this.#primary) : []
  }

  #matchesStandby(acl: Acl): boolean {
    return isOnTopicPrefix(acl) && this.#mirrored.values().some((name) => name.startsWith(acl.resourceName))
  }

  #mayBeInUse(pattern: ResourcePattern): boolean {
    // Brokers do not show which producers depend on IDEMPOTENT_WRITE.
    if (pattern.resourceType === CLUSTER_RESOURCE) return true
    if (pattern.resourceType === TRANSACTIONAL_ID_RESOURCE && !this.#mayDescribe(pattern)) return true
    return this.#inputs.full?.clientsInUse.some((client) => patternsOverlap(pattern, client)) === true
  }

  /**
   * A topic whose clients on the target depend on this ACL. It is no evidence that a principal may use such a topic: the
   * topic or the group must have been promoted, or the group or transactional id must be in use.
   */
  findDependentTopic(acl: Acl): string | undefined {
    if (this.#movedReaders.has(aclKey(acl))) return this.#movedReaders.get(aclKey(acl))
    if (isOnTopics(acl) && isOneName(acl)) return this.#foreign.has(acl.resourceName) ? acl.resourceName : undefined
    if (isOnTopics(acl)) return this.#matchesStandby(acl) ? undefined : this.listOnPrimaryTopics(acl)[0]?.resourceName
    // Otherwise one promotion by any team would keep every ACL of User:*.
    const byName = acl.principal === ANY_PRINCIPAL ? undefined : this.#promotedUsers.get(acl.principal)
    const promoted = this.#moved.get(acl.principal) ?? findUsedTopic(this.#handedOverUsers, acl) ?? byName
    if (promoted !== undefined) return promoted
    const used = findUsedTopic(this.#resident, acl)
    return used !== undefined && this.#mayBeInUse(acl) ? used : undefined
  }

  /** Whether an operator deleted this copy while the target was the primary. */
  isWithdrawn(acl: Acl): boolean {
    const { copied, full } = this.#inputs
    const key = aclKey(acl)
    return full !== null && !this.#present.has(key) &&
      (full.withdrawn.has(key) || (copied.has(key) && this.isHandedOver(acl)))
  }

  /** Whether the flow keeps this copy in line with the source. A topic that is no longer mirrored keeps its ACLs. */
  isManaged(acl: Acl): boolean {
    const isOneTopic = isOnTopics(acl) && isOneName(acl)
    if (isOneTopic && this.#mirrored.has(acl.resourceName)) return true
    if (this.#inputs.full === null) return false
    if (isOneTopic) return !this.#earlier.has(acl.resourceName) && this.findOwn(acl) === undefined
    return !this.isHandedOver(acl) || this.#matchesStandby(acl)
  }

  /** A resource of the target that the pattern matches. */
  findOwn(pattern: ResourcePattern): ResourcePattern | undefined {
    const candidates = isOneName(pattern)
      ? [...this.#ownByName.get(pattern.resourceName) ?? [], ...this.#ownPrefixes]
      : this.#inputs.targetOwn
    return candidates.find((own) => patternsOverlap(own, pattern))
  }

  #mayDescribe(pattern: ResourcePattern): boolean {
    return this.#mirrorGrants.length === 0 ||
      this.#mirrorGrants.some((acl) => coversPattern(acl, pattern) && coversOperation(acl, DESCRIBE))
  }

  /** Brokers list only the topics and transactional ids that the mirror may describe. */
  #canList(pattern: ResourcePattern): boolean {
    return isOneName(pattern) || pattern.resourceType === GROUP_RESOURCE || this.#mayDescribe(pattern)
  }

  /** Why the ACL must not be created. Null if it may be, or is in effect already. */
  findObstacle(acl: Acl): string | null {
    if (!isEnforceable(acl, this.#inputs.dialect)) return NO_RANGES
    if (this.isPresent(acl)) return null
    if (this.isWithdrawn(acl)) return "its copy was deleted while the target was the primary"
    if (isWildcard(acl)) return "* also matches what belongs to the target"
    const own = this.findOwn(acl)
    if (own !== undefined) return `it matches ${describePattern(own)}, which belongs to the target`
    const dependent = isDeny(acl) ? this.findDependentTopic(acl) : undefined
    if (dependent !== undefined) return `it could lock out the clients of ${dependent} on the target`
    if (!this.#canList(acl)) {
      return "the mirror lacks DESCRIBE on that prefix on the target, so it cannot list what else matches"
    }
    const { full, mayBeOpen, own: principals } = this.#inputs
    // The default mode gives the mirror an ACL first, if it knows its principal.
    return (full !== null || principals === null) && mayBeOpen && this.#index.listCovering(acl).length === 0
      ? "the target sets allow.everyone.if.no.acl.found, and if that is true, a resource's first ACL locks out every other principal"
      : null
  }
}
