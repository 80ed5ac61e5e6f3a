/** The applications' ACLs, and the oracle for access. It only asks each cluster's authorizer what a principal may do. */
import type { Side } from "../clusters.ts"
import type { Violation } from "../oracle/violation.ts"
import type { Settings } from "../setup.ts"
import type { Security } from "./security.ts"
import { managesAcls, type StoredSite } from "./table.ts"

export interface SiteTopic {
  /** The cluster on which its applications start. */
  readonly home: Side
  readonly name: string
  /** Its name on the other cluster. */
  readonly copy: string
  /** Another team uses the topic of that name, and decides who may read it. */
  readonly isForeign?: boolean
  /** A transform names the copy, so the flow copies no ACL to it. */
  readonly isRouted?: boolean
}

const WIDE_ACLS = ["cluster kafka-cluster", "group *", "topic *"].map((resource) => `ALLOW connect ALL ${resource}`)
const GROUP_ACL = "ALLOW billing READ group billing"
/** Only on a closed source of the site's own, because the first would close every topic of an open one. */
const INTERN_ACLS = ["ALLOW intern READ topic *", "DENY intern READ topic ord*"]

export const findOtherSide = (side: Side): Side => side === "east" ? "west" : "east"

export class Access {
  readonly #site: StoredSite
  readonly #security: Readonly<Record<Side, Security>>
  readonly #fail: (violation: Violation) => void
  readonly #topics = new Map<string, SiteTopic>()
  /** The principals that could never read a topic. */
  readonly #denied = new Map<SiteTopic, ReadonlyArray<string>>()
  /** The producers' principals. Only the last has its grants. */
  readonly #writers = ["shop"]
  /** The ACLs that the owners have granted on the other cluster by hand. */
  readonly #byHand = new Map<string, Side>()
  #hasGranted = false
  #flow: Settings = {}

  constructor(site: StoredSite, security: Readonly<Record<Side, Security>>, fail: (violation: Violation) => void) {
    this.#site = site
    this.#security = security
    this.#fail = fail
    for (const acl of this.#has("wide") ? WIDE_ACLS : []) {
      for (const cluster of Object.values(security)) cluster.grant(acl)
    }
  }

  #has(application: "restricted" | "wide"): boolean {
    return this.#site.applications.includes(application)
  }

  get #writer(): string {
    return this.#writers.at(-1)!
  }

  #listGrants(topic: string): ReadonlyArray<string> {
    const grants = [`ALLOW ${this.#writer} WRITE topic ${topic}`, `ALLOW billing READ topic ${topic}`, GROUP_ACL]
    return this.#has("restricted") ? grants : []
  }

  #listWriters(): ReadonlyArray<string> {
    return [...this.#has("restricted") ? [this.#writer] : [], ...this.#has("wide") ? ["connect"] : []]
  }

  /** Call it before the topic gets records. */
  addTopic(topic: SiteTopic): void {
    const { home, name } = topic
    const cluster = this.#security[home]
    this.#topics.set(`${home} ${name}`, topic)
    const hasIntern = this.#has("restricted") && home === "east" && managesAcls(this.#site) &&
      topic.isRouted !== true && !cluster.acls.isOpenByDefault && !cluster.isService
    for (const acl of [...this.#listGrants(name), ...hasIntern ? INTERN_ACLS : []]) cluster.grant(acl)
    // On east, the intern's own ACL covers the copies of west's topics.
    const others = topic.isForeign === true ? [] : ["outsider", ...home === "east" ? ["intern"] : []]
    this.#denied.set(topic, others.filter((principal) => this.#allows(home, principal, "READ", name) === false))
  }

  /** Call it with the flow's settings, whenever the file is written. */
  noteFlow(flow: Settings): void {
    this.#flow = flow
  }

  get #syncsAcls(): boolean {
    return this.#flow["sync.topic.acls.enabled"] !== false && this.#flow["failover.enabled"] !== false
  }

  /** Whether the file has the flow copy the readers' ACLs, and both clusters allow that. */
  get copiesAcls(): boolean {
    const isUsable = ({ decidesByAcls, isReadOnly }: Security) => decidesByAcls && !isReadOnly
    return this.#syncsAcls && Object.values(this.#security).every(isUsable)
  }

  get copiesAll(): boolean {
    return this.copiesAcls && this.#flow["sync.acls"] === "all"
  }

  /** Nothing shows who the primary's clients are, and the standby needs ACLs for them. Only the operator can vouch for those. */
  areClientsUnknown(primary: Side): boolean {
    return !this.#security[primary].decidesByAcls && this.#security[findOtherSide(primary)].decidesByAcls
  }

  /** The cluster lets everyone write to the applications' topics, because they have no ACL. */
  hasOpenTopics(side: Side): boolean {
    const { acls, decidesByAcls } = this.#security[side]
    return !this.#has("restricted") && !this.#has("wide") && decidesByAcls && acls.isOpenByDefault
  }

  /** The owners grant on the other cluster what the file does not copy, as they must before a move. */
  grantUncopied(): void {
    this.#hasGranted = true
    // Where a group needs no ACL, no flow creates its first one, and nothing shows who uses it.
    const clusters = Object.values(this.#security)
    if (this.#has("restricted") && clusters.some(({ acls, decidesByAcls }) => !decidesByAcls || acls.isOpenByDefault)) {
      for (const cluster of clusters) cluster.grant("ALLOW billing READ group *")
    }
    for (const { copy, home, isRouted = false } of this.#topics.values()) {
      const side = findOtherSide(home)
      const isCopied = (acl: string): boolean =>
        !isRouted && (acl.includes("READ topic") ? this.copiesAcls : this.copiesAll)
      for (const acl of this.#listGrants(copy).filter((one) => !isCopied(one))) this.#byHand.set(acl, side)
    }
    for (const [acl, side] of this.#byHand) this.#security[side].grant(acl)
  }

  /** The producers get a new principal, and the old one loses its grants. */
  rotateGrant(): void {
    const revoked = `ALLOW ${this.#writer} `
    for (const { home, name } of this.#topics.values()) {
      this.#security[home].acls.remove(...this.#listGrants(name).filter((acl) => acl.startsWith(revoked)))
    }
    for (const [acl, side] of this.#byHand.entries().filter(([one]) => one.startsWith(revoked))) {
      this.#security[side].acls.remove(acl)
      this.#byHand.delete(acl)
    }
    this.#writers.push(`shop-${this.#writers.length + 1}`)
    for (const topic of this.#topics.values()) this.addTopic(topic)
    if (this.#hasGranted) this.grantUncopied()
  }

  /** Null if ACLs do not decide that. */
  #allows(side: Side, principal: string, operation: string, topic: string): boolean | null {
    const { acls, decidesByAcls } = this.#security[side]
    return decidesByAcls ? acls.allows(`${principal} ${operation} topic ${topic}`) : null
  }

  /** Holds at every moment: a copy that has records is no more readable than its source. */
  judgeCopies(hasRecords: (side: Side, topic: string) => boolean): void {
    // Such a file leaves the copies' access to the operator.
    if (this.#flow["sync.topic.acls.enabled"] === false) return
    for (const [{ copy, home }, denied] of this.#denied) {
      const side = findOtherSide(home)
      const reader = denied.find((principal) => hasRecords(side, copy) && this.#allows(side, principal, "READ", copy))
      if (reader === undefined) continue
      this.#fail({ invariant: 28, rule: "allowed what the source denies", detail: `${reader}: ${copy} on ${side}` })
    }
  }

  #findLockedOut(side: Side, topic: string): string | undefined {
    const readers = [...this.#has("restricted") ? ["billing"] : [], ...this.#has("wide") ? ["connect"] : []]
    return readers.find((principal) => this.#allows(side, principal, "READ", topic) === false) ??
      this.#listWriters().find((principal) => this.#allows(side, principal, "WRITE", topic) === false)
  }

  /** Holds until the first move: every application can use its topics. */
  judgeHome(): void {
    for (const { home, name } of this.#topics.values()) {
      const principal = this.#findLockedOut(home, name)
      if (principal === undefined) continue
      this.#fail({ invariant: 19, rule: "locked an application out", detail: `${principal}: ${name} on ${home}` })
    }
  }

  /**
   * Call it when a command has given a topic's applications this primary. After a planned promotion they can use it, and no longer
   * write to a read-only standby. Any other command cannot copy an ALLOW that the service had not, but must leave no write block.
   */
  judgeMove(topic: SiteTopic, primary: Side, command: string, isPlanned: boolean): void {
    const standby = findOtherSide(primary)
    const [used, left] = primary === topic.home ? [topic.name, topic.copy] : [topic.copy, topic.name]
    const fail = (rule: string, principal: string | undefined, where: string): void => {
      if (principal !== undefined) this.#fail({ invariant: 7, rule, detail: `${principal}: ${where}` })
    }
    const { acls } = this.#security[primary]
    const blocked = this.#listWriters().find((principal) => acls.has(`DENY ${principal} WRITE topic ${used}`))
    const lockedOut = isPlanned ? this.#findLockedOut(primary, used) : blocked
    fail(`${command} left an application locked out`, lockedOut, `${used} on ${primary}`)
    if (!isPlanned) return
    const revoked = this.#writers.slice(0, -1).find((principal) => this.#allows(primary, principal, "WRITE", used))
    fail("promote left a revoked grant", this.#has("restricted") ? revoked : undefined, `${used} on ${primary}`)
    if (this.#flow["standby.read.only"] !== true) return
    const writer = this.#listWriters().find((principal) => this.#allows(standby, principal, "WRITE", left))
    if (writer === undefined) return
    this.#fail({
      invariant: 36,
      rule: "promote left the old primary writable",
      detail: `${writer}: ${left} on ${standby}`
    })
  }
}
