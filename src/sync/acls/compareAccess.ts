/** Compares what principals may do on two clusters. All ACLs have the target's principals. Pure. */
import {
  type Acl,
  ALL,
  ANY_PRINCIPAL,
  DESCRIBE,
  DESCRIBE_CONFIGS,
  GROUP_RESOURCE,
  isAllow,
  isDeny,
  toLiteral,
  TOPIC_RESOURCE,
  TRANSACTIONAL_ID_RESOURCE
} from "./acl.ts"
import { AclIndex, listCoveredOperations } from "./authorizer.ts"
import { type AclCopy, findMissingDenies, isLimitedBy } from "./denies.ts"
import { copyUnchanged } from "./fullCopies.ts"
import { type AclRoute, copyToTopic } from "./topicCopies.ts"

/** An ALLOW of the source that has less effect on the target. */
export interface AccessGap {
  /** The ALLOW, on the target's resources. */
  readonly acl: Acl
  /** What only the source allows. */
  readonly operations: ReadonlyArray<number>
  /** The ACLs that close the gap without allowing more than the source. */
  readonly toAdd: ReadonlyArray<Acl>
  /** The target's DENYs that cause it. */
  readonly toRemove: ReadonlyArray<Acl>
}

export class AccessComparison {
  readonly #sourceAcls: ReadonlyArray<Acl>
  readonly #source: AclIndex
  readonly #sourceDenies: AclIndex
  readonly #target: AclIndex
  readonly #targetDenies: AclIndex
  readonly #onTopics: ReadonlyArray<AclCopy>
  readonly #users: ReadonlySet<string>
  readonly #monitors: ReadonlySet<string>

  constructor(source: ReadonlyArray<Acl>, target: ReadonlyArray<Acl>, topics: ReadonlyArray<AclRoute>) {
    this.#sourceAcls = source
    this.#source = new AclIndex(source)
    this.#sourceDenies = new AclIndex(source.filter(isDeny))
    this.#target = new AclIndex(target)
    this.#targetDenies = new AclIndex(target.filter(isDeny))
    this.#onTopics = topics.flatMap((route) =>
      this.#source.listCovering(toLiteral(TOPIC_RESOURCE, route.source)).filter(isAllow).map((acl) =>
        copyToTopic(acl, route)
      )
    )
    this.#users = new Set(this.#onTopics.map(({ acl }) => acl.principal))
    const grants = Map.groupBy(source.filter(isAllow), ({ principal }) => principal)
    const onlyDescribes = (acl: Acl): boolean => acl.operation === DESCRIBE || acl.operation === DESCRIBE_CONFIGS
    // A grant for every principal may be all that an application needs.
    const isSharedHarmless = grants.get(ANY_PRINCIPAL)?.every(onlyDescribes) ?? true
    this.#monitors = new Set(
      grants.keys().filter((one) => isSharedHarmless && one !== ANY_PRINCIPAL && grants.get(one)?.every(onlyDescribes))
    )
  }

  /** Whether the principal has an ALLOW on one of the topics. Other applications do not move with them. */
  usesTopics(principal: string): boolean {
    return principal === ANY_PRINCIPAL || this.#users.has(principal) || this.#users.has(ANY_PRINCIPAL)
  }

  /** Whether the principal may only describe, as a lag exporter does. No application fails for lack of such access. */
  isMonitor(principal: string): boolean {
    return this.#monitors.has(principal)
  }

  findGap(copy: AclCopy): AccessGap | null {
    const { acl, origin: { resourceName } } = copy
    const isUnlimited = !this.#targetDenies.listCovering(acl).some((deny) => isLimitedBy(acl, deny))
    if (isUnlimited && this.#target.allows(acl)) return null
    const covered = listCoveredOperations(acl)
    const lost = covered.filter((operation) =>
      !this.#target.allows({ ...acl, operation }) && this.#source.allows({ ...acl, resourceName, operation })
    )
    if (lost.length === 0) return null
    const isWhole = lost.length === covered.length || lost.includes(acl.operation)
    // An implied DESCRIBE is no loss if the source denies the operation itself.
    if (!isWhole && acl.operation !== ALL && lost[0] === DESCRIBE && !this.#target.allows(acl)) return null
    const denies = findMissingDenies(copy, this.#sourceDenies, this.#targetDenies)
      .flatMap(({ deny, parts }) => deny.principal === ANY_PRINCIPAL ? parts : [deny])
    const isGranted = lost.every((operation) => this.#target.listApplying({ ...acl, operation }).some(isAllow))
    return {
      acl,
      operations: isWhole ? [acl.operation] : lost,
      toAdd: isGranted ? [] : [...denies, acl],
      toRemove: lost.flatMap((operation) => this.#targetDenies.listApplying({ ...acl, operation }))
    }
  }

  /** The gaps on the topics, and on the groups and transactional ids of their principals. */
  listGaps(): ReadonlyArray<AccessGap> {
    const onClients = this.#sourceAcls.filter((acl) =>
      isAllow(acl) && [GROUP_RESOURCE, TRANSACTIONAL_ID_RESOURCE].includes(acl.resourceType) &&
      this.usesTopics(acl.principal)
    )
    return [...this.#onTopics, ...onClients.map(copyUnchanged)].flatMap((copy) => this.findGap(copy) ?? [])
  }
}
