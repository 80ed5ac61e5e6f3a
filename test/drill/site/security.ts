/** Gives an embedded cluster what the site says of it: its profiles, its authorizer, and the mirror's logins and grants. */
import { EmbeddedAcls, installAcls } from "../../kit/embedded/acls.ts"
import type { Embedded } from "../../kit/embedded/embedded.ts"
import { enforceAcls, loginAs } from "../../kit/embedded/enforceAcls.ts"
import { applyProfiles, type ServiceProfile } from "../../kit/embedded/serviceProfile.ts"
import type { Settings } from "../setup.ts"
import { PASSWORD } from "./leaks.ts"
import { IAM_LOGIN } from "./services.ts"
import type { StoredSite, Value } from "./table.ts"

interface Login {
  readonly user: string
  /** The name that ACLs must have for it. Absent if it needs none. */
  readonly principal?: string
}

/** The first login, and the one that replaces it. */
const LOGINS: Readonly<Record<Value<"login">, ReadonlyArray<Login>>> = {
  none: [],
  principal: [{ user: "mirror", principal: "mirror" }, { user: "mirror-2", principal: "mirror-2" }],
  "api-key": [{ user: "KEY1", principal: "sa-mirror" }, { user: "KEY2", principal: "sa-mirror" }],
  "super-user": [{ user: "admin" }, { user: "admin-2" }]
}

export const USERS = Object.values(LOGINS).flatMap((logins) => logins.map(({ user }) => user))
/** The drill's own clients are anonymous. */
export const SUPER_USERS = new Set(["ANONYMOUS", "IAM", ...LOGINS["super-user"].map(({ user }) => user)])
const EVERYTHING = ["cluster kafka-cluster", "group *", "topic *", "transactional-id *"]

export const countBrokers = (profiles: ReadonlyArray<ServiceProfile>, atLeast = 1): number =>
  Math.max(atLeast, ...profiles.map(({ brokers = 1 }) => brokers))

export class Security {
  /** Without an authorizer, no request reaches these. */
  readonly acls: EmbeddedAcls
  readonly hasAuthorizer: boolean
  /** The ACLs decide what the applications may do. */
  readonly decidesByAcls: boolean
  /** A profile has chosen its login and its authorizer. */
  readonly isService: boolean
  /** No Kafka client can change the ACLs. */
  readonly isReadOnly: boolean
  /** A login that is not rotated: that of a hosted service, or of IAM. */
  readonly #fixedLogin: Settings | undefined
  #logins: ReadonlyArray<Login> = []
  /** Every principal that the mirror has had. A frozen process may still use an earlier one. */
  readonly #principals = new Set<string>()
  /** The resources on which the mirror has ACLs. */
  readonly #granted = new Set<string>()

  /** Call it before a client connects. A profile that has a login or ACLs replaces the site's. */
  constructor(embedded: Embedded, site: StoredSite, isTarget: boolean, profiles: ReadonlyArray<ServiceProfile>) {
    const service = profiles.find(({ acls, login }) => acls !== undefined || login !== undefined)
    const isIam = service === undefined ? site.access === "iam" : service.acls?.exemptsLogin === true
    this.hasAuthorizer = service === undefined ? site.access !== "none" : service.acls !== undefined
    this.decidesByAcls = this.hasAuthorizer && !isIam
    this.isService = service !== undefined
    this.isReadOnly = service?.acls?.isReadOnly === true
    this.acls = this.hasAuthorizer ? installAcls(embedded) : new EmbeddedAcls(embedded.state)
    this.#fixedLogin = service === undefined && isIam ? IAM_LOGIN : service?.login
    if (service !== undefined) this.#principals.add(service.principal ?? "ANONYMOUS")
    else {
      this.acls.isOpenByDefault = isIam || site.access === "open" || (isTarget && site.access === "open-target")
      this.#logins = isIam ? [] : LOGINS[site.login]
      if (this.hasAuthorizer && site.login !== "none") this.#enforce(embedded)
    }
    applyProfiles(embedded, profiles, this.acls)
    this.#admitLogin()
    // The manual describes a move from a service on which the mirror's account has only wildcards.
    const named = this.isService && !isTarget ? [] : ["topic __onceover_*"]
    if (!this.acls.isOpenByDefault) this.grantMirror(...EVERYTHING, ...named)
  }

  #enforce(embedded: Embedded): void {
    const principals = Object.fromEntries(this.#logins.map(({ principal, user }) => [user, principal ?? user]))
    enforceAcls(embedded, this.acls, { principals, decide: (login) => SUPER_USERS.has(login) || undefined })
  }

  #admitLogin(): void {
    const principal = this.#logins[0]?.principal
    if (principal !== undefined) this.#principals.add(principal)
  }

  /** The mirror's client settings. Where it may have to close a topic, they state a principal that its login does not show. */
  get login(): Settings {
    const [current] = this.#logins
    if (current === undefined) return this.#fixedLogin ?? {}
    const { user, principal = user } = current
    return {
      ...loginAs(user),
      "sasl.password": PASSWORD,
      ...this.acls.isOpenByDefault && principal !== user && { "acls.principal": `User:${principal}` }
    }
  }

  /** Also restores the grants that it had. */
  grantMirror(...resources: ReadonlyArray<string>): void {
    for (const resource of resources) this.#granted.add(resource)
    for (const principal of this.decidesByAcls ? this.#principals : []) {
      this.acls.add(...this.#granted.values().map((resource) => `ALLOW ${principal} ALL ${resource}`))
    }
  }

  /** Adds an application's ACL. On an open cluster that closes its resource, so the administrator lets the mirror in again. */
  grant(acl: string): void {
    if (!this.hasAuthorizer) return
    this.acls.add(acl)
    if (this.acls.isOpenByDefault) this.grantMirror(acl.split(" ").slice(3).join(" "))
  }

  /** As the manual says, a new principal gets the mirror's ACLs, and on an open cluster those for the closed internal topics. */
  rotateLogin(): void {
    if (this.#logins.length < 2) return
    this.#logins = this.#logins.slice(1)
    this.#admitLogin()
    const internal = this.acls.list().map(({ resourceName }) => resourceName)
      .filter((name) => /^__onceover_(control|ledger|offsets|history)_/.test(name))
    this.grantMirror(...this.acls.isOpenByDefault ? internal.map((name) => `topic ${name}`) : [])
  }
}
