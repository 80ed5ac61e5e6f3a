/**
 * Plans which topics a flow closes on a target that is open by default (openTarget.ts), and which it opens again. `check` prints
 * the plan, and `run` applies it (protectTopics.ts). Pure.
 *
 * | the topic is | and                                                                  | change  |
 * | ------------ | -------------------------------------------------------------------- | ------- |
 * | open         | the source protects one of its source topics                         | close   |
 * | closed       | only mirrors have closed it, and this flow has no ACL there          | join    |
 * | closed       | the flow has closed it, and all that it has is open on the source    | reopen  |
 * | closed       | the flow has closed it, and its readers differ from the source's     | update  |
 */
import { controlTopicName } from "../../flow/control/controlLog.ts"
import { readStoredAcls } from "../../flow/state/acls.ts"
import {
  type Acl,
  aclKey,
  aclOfKey,
  isAllow,
  isOneName,
  omitAcls,
  toLiteral,
  TOPIC_RESOURCE,
  WILDCARD,
  WRITE
} from "./acl.ts"
import { type AclStep, omitEmptySteps } from "./aclPlan.ts"
import { copiesAll, listCopiedAcls } from "./aclState.ts"
import { AclIndex } from "./authorizer.ts"
import { CopyReaders } from "./copyReaders.ts"
import { type AclDialect, isEnforceable } from "./dialect.ts"
import { type GuardedTopic, listGuardedTopics, type TopicFacts } from "./guardedTopics.ts"
import { listOtherGrants } from "./mirrorGrants.ts"
import { type ClusterAccess, makeMirrorAcls, makeOpenFilter, resemblesProtection } from "./openTarget.ts"
import { listMirrorPrincipals } from "./identity.ts"
import { makePrincipalMapper, mapPrincipals } from "./principals.ts"
import { listGrantedMirrors } from "./resources.ts"
import { listBlocks } from "./writeBlocks.ts"

export interface ProtectionFacts extends TopicFacts {
  /** `topics` are only some of the flow's, so the readers of a topic cannot be determined. */
  readonly isPartial: boolean
  /** Null if the mirror may not list its ACLs. Every topic then counts as protected. */
  readonly source: ClusterAccess | null
  /** The source's topics without ACLs do not just look open (openSource.ts). */
  readonly isSourceProvenOpen: boolean
  readonly target: ReadonlyArray<Acl>
  readonly dialect: AclDialect
  /** The flow's principals on the target. Null if they are unknown. */
  readonly own: ReadonlyArray<string> | null
}

export interface ProtectionChange {
  readonly kind: "close" | "join" | "reopen" | "update"
  readonly topic: GuardedTopic
  /** In their order. Null if they cannot be planned, because a principal is unknown. */
  readonly steps: ReadonlyArray<AclStep> | null
}

/** Something that the flow leaves as it is. `acls` are those that an operator would remove. */
export interface ProtectionRemark {
  /**
   * - exposed: it stays open, because it may have users of its own.
   * - assumed: no application may read it, because the source's ACLs are unknown.
   * - stays closed: it looks open on the source, but the flow cannot be sure of that, or has no record of its ACLs.
   * - too wide: other flows of the file have ALL on it, which releases up to 0.12.0 gave them.
   */
  readonly kind: "exposed" | "assumed" | "stays closed" | "too wide"
  readonly topic: GuardedTopic
  readonly acls: ReadonlyArray<Acl>
}

export interface ProtectionPlan {
  readonly changes: ReadonlyArray<ProtectionChange>
  readonly remarks: ReadonlyArray<ProtectionRemark>
  /** Recorded ACLs that the target does not have, and will not get. */
  readonly forgotten: ReadonlyArray<Acl>
}

/** Returns a test for the source topics that are not open to everyone. */
export const makeProtectedFilter = (source: ClusterAccess | null): (topic: string) => boolean => {
  const isOpen = source === null ? () => false : makeOpenFilter(source)
  return (topic) => !isOpen(toLiteral(TOPIC_RESOURCE, topic))
}

const toKeys = (acls: ReadonlyArray<Acl>): ReadonlySet<string> => new Set(acls.map(aclKey))

class Planner {
  readonly #facts: ProtectionFacts
  readonly #target: AclIndex
  readonly #isProtected: (source: string) => boolean
  readonly #readers: CopyReaders | null
  /** The ACLs that the protection has created, by key. */
  readonly #recorded: ReadonlyMap<string, "mirror" | "reader">
  /** The keys of those that the ACL sync has created. */
  readonly #copies: ReadonlySet<string>
  readonly #blocks: ReadonlySet<string>
  /** The principals of the file's other flows on the target. */
  readonly #siblings: ReadonlySet<string>
  /** The principals that have ALL on the flow's control topic, and are not its own. */
  readonly #overgranted: ReadonlySet<string>

  constructor(facts: ProtectionFacts) {
    const { config, flow, own, records, source, target } = facts
    this.#facts = facts
    this.#target = new AclIndex(target)
    this.#isProtected = makeProtectedFilter(source)
    const mirrors = listGrantedMirrors(config, source?.acls ?? []).union(new Set(listMirrorPrincipals(facts, "source")))
    const ofApplications = source?.acls.filter((acl) => acl.isInert !== true && !mirrors.has(acl.principal))
    this.#readers = ofApplications ? new CopyReaders(mapPrincipals(makePrincipalMapper(facts), ofApplications)) : null
    this.#recorded = readStoredAcls(records).listProtections()
    this.#copies = toKeys(listCopiedAcls(records))
    this.#blocks = toKeys(listBlocks(records, "target"))
    this.#siblings = new Set(listMirrorPrincipals(facts, "target")).difference(new Set(own))
    this.#overgranted = new Set(
      this.#listClosingBy(this.#siblings, controlTopicName(flow.name)).map((acl) => acl.principal)
    )
  }

  #list(topic: string): ReadonlyArray<Acl> {
    return this.#target.listCovering(toLiteral(TOPIC_RESOURCE, topic))
  }

  #listClosingBy(principals: Pick<ReadonlySet<string>, "has">, topic: string): ReadonlyArray<Acl> {
    return this.#list(topic).filter((acl) => isAllow(acl) && resemblesProtection(acl) && principals.has(acl.principal))
  }

  #isOwnAcl(acl: Acl): boolean {
    return [this.#recorded, this.#copies, this.#blocks].some((keys) => keys.has(aclKey(acl)))
  }

  /** The record counts for whichever login the flow had then. Releases up to 0.12.0 kept none. */
  #isClosedByFlow({ name, state }: GuardedTopic): boolean {
    const isRecorded = this.#list(name).some((acl) => this.#recorded.get(aclKey(acl)) === "mirror")
    return state !== "foreign" && (isRecorded || this.#listClosingBy(new Set(this.#facts.own), name).length > 0)
  }

  /** The readers that the topic lacks, and the recorded ones that the source no longer allows. */
  #compareReaders(topic: GuardedTopic): Record<"missing" | "revoked", ReadonlyArray<Acl>> {
    const [readers, acls] = [this.#readers, this.#list(topic.name)]
    if (readers === null || this.#facts.isPartial || topic.role !== "copy" || topic.isSynced) {
      return { missing: [], revoked: [] }
    }
    const secured = topic.sources.filter(this.#isProtected)
    const allowed = readers.listCandidates(topic.name, secured).filter((acl) =>
      isEnforceable(acl, this.#facts.dialect) && !this.#facts.own?.includes(acl.principal) &&
      readers.isAllowed(acl, [...secured, ...topic.formerSources])
    )
    const missing = omitAcls(allowed, acls)
    const recorded = acls.filter((acl) => this.#recorded.get(aclKey(acl)) === "reader")
    // Another flow's source has readers of its own, which are unknown here.
    return {
      missing: missing.length > 0 && topic.sharing === "alone" ? missing : [],
      revoked: recorded.filter((acl) => topic.sharing === "shared" || !readers.isAllowed(acl, secured))
    }
  }

  #planGrants(topic: GuardedTopic, closes: boolean): ProtectionChange["steps"] {
    const { own } = this.#facts
    const others = listOtherGrants(this.#facts, topic.name)
    if (closes && (own === null || others === null)) return null
    const { missing, revoked } = this.#compareReaders(topic)
    const lacking = omitAcls(others ?? [], this.#list(topic.name))
    return omitEmptySteps([
      {
        action: "create",
        role: "mirror",
        acls: closes ? makeMirrorAcls(own ?? [], [toLiteral(TOPIC_RESOURCE, topic.name)]) : []
      },
      { action: "create", role: "mirror", acls: lacking },
      { action: "create", role: "reader", acls: omitAcls(missing, others ?? []) },
      { action: "delete", role: "reader", acls: revoked }
    ])
  }

  /** The ACL sync closes a copy that is in use itself, so that its readers' ACLs follow at once (aclPlan.ts). */
  #planClosing(topic: GuardedTopic): ProtectionChange | null {
    const { isSynced, sources, state } = topic
    const isDue = sources.some(this.#isProtected) && (state === "new" || (state === "own" && !isSynced))
    return isDue ? { kind: "close", topic, steps: this.#planGrants(topic, true) } : null
  }

  /** The caller confirms that the brokers deny the topic to the flow, which may be a super user. */
  #planJoining(topic: GuardedTopic): ProtectionChange | null {
    const pattern = toLiteral(TOPIC_RESOURCE, topic.name)
    const lacking = (this.#facts.own ?? []).filter((principal) =>
      !this.#target.listApplying({ ...pattern, principal, host: WILDCARD, operation: WRITE }).some(isAllow)
    )
    if (lacking.length === 0) return null
    const isClosedByMirrors = this.#isClosedByFlow(topic) ||
      this.#listClosingBy(this.#siblings, topic.name).length > 0 ||
      this.#list(topic.name).every((acl) => isOneName(acl) && this.#isOwnAcl(acl))
    const step: AclStep = { action: "create", role: "mirror", acls: makeMirrorAcls(lacking, [pattern]) }
    return isClosedByMirrors ? { kind: "join", topic, steps: [step] } : null
  }

  /** A deleted source topic has no ACLs either, but its records must stay protected. */
  #looksOpenOnSource({ formerSources, sources }: GuardedTopic): boolean {
    return formerSources.length === 0 && !sources.some(this.#isProtected)
  }

  /** The mirror's ACLs go last, because any other would lock it out. */
  #planReopening(topic: GuardedTopic): ProtectionChange | null {
    const { flow, isSourceProvenOpen } = this.#facts
    const acls = this.#list(topic.name)
    const select = (keys: Pick<ReadonlySet<string>, "has">) => acls.filter((acl) => keys.has(aclKey(acl)))
    const [recorded, copies] = [select(this.#recorded), select(this.#copies)]
    const isRevoking = flow.control.syncAcls && (flow.control.aclsStrict || copiesAll(flow))
    const isRemovable = recorded.length > 0 && acls.every((acl) => isOneName(acl) && this.#isOwnAcl(acl)) &&
      (isRevoking || copies.length === 0)
    if (!isRemovable || !isSourceProvenOpen || !this.#looksOpenOnSource(topic) || topic.sharing !== "alone") {
      return null
    }
    const { mirror = [], reader = [] } = Object.groupBy(recorded, (acl) => this.#recorded.get(aclKey(acl)) ?? "mirror")
    const steps = omitEmptySteps([
      { action: "delete", role: "copy", acls: copies },
      { action: "delete", role: "block", acls: omitAcls(select(this.#blocks), copies) },
      { action: "delete", role: "reader", acls: reader },
      { action: "delete", role: "mirror", acls: mirror }
    ])
    return { kind: "reopen", topic, steps }
  }

  #planUpdate(topic: GuardedTopic): ProtectionChange | null {
    const steps = this.#isClosedByFlow(topic) ? this.#planGrants(topic, false) ?? [] : []
    return steps.length === 0 ? null : { kind: "update", topic, steps }
  }

  planChanges(topic: GuardedTopic): ReadonlyArray<ProtectionChange | null> {
    if (this.#list(topic.name).length === 0) return [this.#planClosing(topic)]
    if (this.#facts.isPartial) return [this.#planJoining(topic)]
    const reopening = this.#planReopening(topic)
    return reopening === null ? [this.#planJoining(topic), this.#planUpdate(topic)] : [reopening]
  }

  /** About a topic that is not opened again. */
  findRemark(topic: GuardedTopic): ProtectionRemark | null {
    const { own, source } = this.#facts
    const { name, role, sources, state } = topic
    const acls = this.#list(name)
    if (acls.length === 0) {
      const isExposed = role === "dead-letter" && state === "foreign" && sources.some(this.#isProtected)
      return isExposed ? { kind: "exposed", topic, acls } : null
    }
    if (!this.#isClosedByFlow(topic)) return null
    const surplus = this.#listClosingBy(this.#overgranted, name)
    if (surplus.length > 0 && topic.sharing !== "shared") return { kind: "too wide", topic, acls: surplus }
    const hasOnlyMirrors = acls.every((acl) =>
      isOneName(acl) && (own?.includes(acl.principal) === true || this.#siblings.has(acl.principal))
    )
    if (role !== "copy" || !hasOnlyMirrors) return null
    if (source === null) return { kind: "assumed", topic, acls }
    return this.#looksOpenOnSource(topic) ? { kind: "stays closed", topic, acls } : null
  }

  /** Only on a topic that stays open. On any other, another process may be creating the ACL now. */
  listForgotten(open: ReadonlySet<string>): ReadonlyArray<Acl> {
    return [...this.#recorded.keys()].flatMap((key) => aclOfKey(key) ?? [])
      .filter(({ resourceName }) => open.has(resourceName) && this.#list(resourceName).length === 0)
  }
}

export const planProtection = (facts: ProtectionFacts): ProtectionPlan => {
  const planner = new Planner(facts)
  const topics = listGuardedTopics(facts)
  const changes = topics.flatMap((topic) => planner.planChanges(topic)).filter((change) => change !== null)
  const changed = new Set(changes.filter(({ kind }) => kind !== "update").map(({ topic }) => topic))
  const unchanged = topics.filter((topic) => !changed.has(topic))
  return {
    changes,
    remarks: unchanged.flatMap((topic) => planner.findRemark(topic) ?? []),
    forgotten: planner.listForgotten(new Set(unchanged.map(({ name }) => name)))
  }
}
