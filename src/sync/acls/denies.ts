/** Plans the target's DENYs, so that no copied ALLOW allows what the source denies. Pure. */
import {
  type Acl,
  aclKey,
  ALL,
  ANY_PRINCIPAL,
  describeAcl,
  isDeny,
  isOneName,
  isOnTopics,
  moveAcl,
  READ,
  type ResourcePattern,
  toOperation
} from "./acl.ts"
import { AclIndex, coversOperation, coversPattern, listCoveredOperations } from "./authorizer.ts"
import { intersectHosts } from "./hosts.ts"

export interface AclCopy {
  /** The ACL on the target. */
  readonly acl: Acl
  /** The same resources, as the source names them. */
  readonly origin: ResourcePattern
}

/** A DENY of the source that limits an ALLOW, and that the target lacks. */
export interface MissingDeny {
  readonly original: Acl
  /** The DENY on those resources of the target that the ALLOW matches too. */
  readonly deny: Acl
  /** What the ALLOW would wrongly allow: one DENY for each operation. */
  readonly parts: ReadonlyArray<Acl>
}

const intersectPrincipals = (denied: string, allowed: string): string | null =>
  denied === ANY_PRINCIPAL ? allowed : allowed === ANY_PRINCIPAL || allowed === denied ? denied : null

/** Whether the DENY takes anything from the ALLOW, on the resources that both match. */
export const isLimitedBy = (allow: Acl, deny: Acl): boolean =>
  intersectPrincipals(deny.principal, allow.principal) !== null &&
  intersectHosts(deny.host, allow.host) !== null &&
  listCoveredOperations(allow).some((operation) => coversOperation(deny, operation))

/** Both indexes hold only DENYs, with the target's principals. */
export const findMissingDenies = (
  { acl, origin }: AclCopy,
  source: AclIndex,
  target: AclIndex
): ReadonlyArray<MissingDeny> =>
  source.listOverlapping(origin).flatMap((original) => {
    const principal = intersectPrincipals(original.principal, acl.principal)
    const host = intersectHosts(original.host, acl.host)
    if (principal === null || host === null) return []
    const deny = isOneName(acl) || coversPattern(original, acl) ? moveAcl(original, acl) : original
    const parts = listCoveredOperations(acl)
      .filter((operation) => coversOperation(original, operation))
      .map((operation) => ({ ...deny, principal, host, operation }))
      .filter((part) => target.listApplying(part).length === 0)
    return parts.length === 0 ? [] : [{ original, deny, parts }]
  })

/** The operations that the mirror needs on its target topics. */
const NEEDED: ReadonlySet<number> = new Set(
  ["ALL", "WRITE", "CREATE", "ALTER", "DESCRIBE", "DESCRIBE_CONFIGS", "ALTER_CONFIGS"].map(toOperation)
)

export interface DenyInputs {
  readonly source: ReadonlyArray<Acl>
  /** The target's ACLs that this flow never deletes. */
  readonly permanent: ReadonlyArray<Acl>
  /** The mirror's principals on the target. The probe rules every other one out before its DENY is created. */
  readonly mirror: ReadonlyArray<string>
  readonly mayCreate: (deny: Acl) => boolean
}

export class DenyPlan {
  readonly #inputs: DenyInputs
  readonly #source: AclIndex
  readonly #target: AclIndex
  /** By `aclKey`. */
  readonly wanted = new Map<string, Acl>()
  /** One message for each DENY that was skipped or narrowed to avoid locking the mirror out. */
  readonly notes = new Set<string>()

  constructor(inputs: DenyInputs) {
    this.#inputs = inputs
    this.#source = new AclIndex(inputs.source.filter(isDeny))
    this.#target = new AclIndex(inputs.permanent.filter(isDeny))
  }

  #namesMirror({ principal }: Acl): boolean {
    return principal === ANY_PRINCIPAL || this.#inputs.mirror.includes(principal)
  }

  #locksMirrorOut(deny: Acl): boolean {
    return this.#namesMirror(deny) && (!isOnTopics(deny) || NEEDED.has(deny.operation))
  }

  #isPossible(deny: Acl): boolean {
    return !this.#locksMirrorOut(deny) && this.#inputs.mayCreate(deny)
  }

  #add(deny: Acl): void {
    if (!this.#isPossible(deny) || this.wanted.has(aclKey(deny))) return
    this.wanted.set(aclKey(deny), deny)
    this.#target.add(deny)
  }

  /** Copies a DENY, as far as the mirror keeps its own access. */
  copy(deny: Acl): void {
    if (!this.#locksMirrorOut(deny)) return this.#add(deny)
    const isNarrowed = deny.operation === ALL && isOnTopics(deny)
    const outcome = isNarrowed ? "copied as DENY READ" : "not copied"
    this.notes.add(`${describeAcl(deny)} would lock the mirror out: it is ${outcome}`)
    if (isNarrowed) this.#add({ ...deny, operation: READ })
  }

  listMissing(allow: AclCopy): ReadonlyArray<MissingDeny> {
    return findMissingDenies(allow, this.#source, this.#target)
  }

  /** A DENY that limits the ALLOW and that the target cannot get. */
  findImpossible(allow: AclCopy): MissingDeny | undefined {
    return this.listMissing(allow).find(({ deny, parts }) =>
      !this.#inputs.mayCreate(deny) || !parts.every((part) => this.#isPossible(part))
    )
  }

  /** Adds the DENYs that limit the ALLOW, as far as that is possible. */
  limit(allow: AclCopy): void {
    for (const { deny, parts } of this.listMissing(allow)) {
      if (!this.#inputs.mayCreate(deny)) continue
      const isWhole = this.#isPossible(deny) && !this.#namesMirror(deny)
      for (const one of isWhole ? [deny] : parts) this.#add(one)
    }
  }
}
