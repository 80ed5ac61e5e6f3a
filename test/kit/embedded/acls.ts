/** Gives an embedded cluster ACLs, SCRAM users and quotas. It stores and lists them. enforceAcls.ts enforces them. */
import {
  type Acl,
  aclKey,
  ALLOW,
  CLUSTER_RESOURCE,
  DENY,
  GROUP_RESOURCE,
  LITERAL,
  PREFIXED,
  toOperation,
  TOPIC_RESOURCE,
  TRANSACTIONAL_ID_RESOURCE
} from "../../../src/sync/acls/acl.ts"
import { AclIndex } from "../../../src/sync/acls/authorizer.ts"
import type { ClientQuota } from "../../../src/sync/acls/logins.ts"
import { createAcls } from "../../../src/kafka/wire/messages/createAcls.ts"
import { deleteAcls } from "../../../src/kafka/wire/messages/deleteAcls.ts"
import { describeAcls } from "../../../src/kafka/wire/messages/describeAcls.ts"
import { describeClientQuotas } from "../../../src/kafka/wire/messages/describeClientQuotas.ts"
import { describeConfigs } from "../../../src/kafka/wire/messages/describeConfigs.ts"
import { describeUserScramCredentials } from "../../../src/kafka/wire/messages/describeUserScramCredentials.ts"
import type { ResponseOf } from "../../../src/kafka/wire/protocol/schema.ts"
import type { Embedded } from "./embedded.ts"
import { describeConfigsHandler } from "./handlers/configs.ts"
import { handler } from "./handlers/handler.ts"
import { makeApiVersionsHandler } from "./handlers/apiVersions.ts"

export const RESOURCE_TYPES: Readonly<Record<string, number>> = {
  topic: TOPIC_RESOURCE,
  group: GROUP_RESOURCE,
  cluster: CLUSTER_RESOURCE,
  "transactional-id": TRANSACTIONAL_ID_RESOURCE
}

/** "ALLOW alice READ topic orders", optionally followed by a host. A name that ends with * is a prefix. */
export const parseAcl = (text: string): Acl => {
  const [permission, user, operation = "", type = "", name = "", host = "*"] = text.split(" ")
  const isPrefix = name !== "*" && name.endsWith("*")
  return {
    resourceType: RESOURCE_TYPES[type]!,
    resourceName: isPrefix ? name.slice(0, -1) : name,
    patternType: isPrefix ? PREFIXED : LITERAL,
    principal: `User:${user}`,
    host,
    operation: toOperation(operation),
    permissionType: permission === "ALLOW" ? ALLOW : DENY
  }
}

const METADATA_VERSIONS = { "3.9": 21, "4.4": 33 }
const OK = { errorCode: 0, errorMessage: null }
/** Brokers hide the value. */
const ALLOW_EVERYONE = {
  name: "allow.everyone.if.no.acl.found",
  value: null,
  readOnly: true,
  configSource: 4,
  isSensitive: true,
  synonyms: [],
  configType: 0,
  documentation: null
}
const SCRAM_SHA_512 = { mechanism: 2, iterations: 4096 }

export class EmbeddedAcls {
  readonly #state: Embedded["state"]
  #indexed: { readonly acls: ReadonlyArray<Acl>; readonly index: AclIndex } | undefined

  constructor(state: Embedded["state"]) {
    this.#state = state
  }

  hasBroker(address: string): boolean {
    return this.#state.brokers.values().some(({ host, port }) => `${host}:${port}` === address)
  }

  readonly stored = new Map<string, Acl>()
  readonly users = new Set<string>()
  readonly quotas: Array<ClientQuota> = []
  /** allow.everyone.if.no.acl.found */
  isOpenByDefault = false
  /** The brokers list that setting even if it is false. */
  isDefaultSet = false
  /** The error code of DescribeAcls. */
  listingError = 0
  /**
   * By principal, a second name, as a service account of Confluent Cloud has a number. Requests may use either. A listing has the second,
   * unless its filter is the first or UserV2:*.
   */
  readonly listedNames = new Map<string, string>()
  /** The error code for creating or deleting this ACL. Unless it is 0, nothing changes. */
  reject: (acl: Acl) => number = () => 0

  list(): ReadonlyArray<Acl> {
    return [...this.stored.values()]
  }

  add(...texts: ReadonlyArray<string>): void {
    for (const acl of texts.map(parseAcl)) this.stored.set(aclKey(acl), acl)
  }

  remove(...texts: ReadonlyArray<string>): void {
    for (const acl of texts.map(parseAcl)) this.stored.delete(aclKey(acl))
  }

  has(text: string): boolean {
    return this.stored.has(aclKey(parseAcl(text)))
  }

  /** Sets metadata.version, which decides what an ACL means. Call it before a client connects. */
  setKafkaVersion(version: keyof typeof METADATA_VERSIONS): void {
    this.#state.features.set("metadata.version", { min: 7, max: 33, level: METADATA_VERSIONS[version] })
  }

  /** Before Kafka 4.4, a host that is a range matches no client. */
  index(): AclIndex {
    const hasRanges = this.#state.features.get("metadata.version")!.level >= METADATA_VERSIONS["4.4"]
    const acls = this.list().map((acl): Acl => hasRanges || !acl.host.includes("/") ? acl : { ...acl, isInert: true })
    // An enforcing cluster needs the index several times for each request.
    if (this.#indexed?.acls.length !== acls.length || this.#indexed.acls.some((acl, n) => acl !== acls[n])) {
      this.#indexed = { acls, index: new AclIndex(acls) }
    }
    return this.#indexed.index
  }

  /** "alice READ topic orders", optionally followed by the client's address. */
  allows(request: string): boolean {
    return this.index().allows(parseAcl(`ALLOW ${request}`), this.isOpenByDefault)
  }

  #toStoredName(name: string): string {
    return this.listedNames.entries().find(([, listed]) => listed === name)?.[0] ?? name
  }

  describe(filter: string | null): ReadonlyArray<Acl> {
    if (filter === "UserV2:*") return this.listedNames.size === 0 ? [] : this.list()
    return this.list().filter(({ principal }) => filter === null || principal === this.#toStoredName(filter))
      .map((acl) => ({ ...acl, principal: filter ?? this.listedNames.get(acl.principal) ?? acl.principal }))
  }

  change(action: "add" | "remove", requested: Acl) {
    const acl = { ...requested, principal: this.#toStoredName(requested.principal) }
    const errorCode = this.reject(acl)
    if (errorCode === 0 && action === "add") this.stored.set(aclKey(acl), acl)
    if (errorCode === 0 && action === "remove") this.stored.delete(aclKey(acl))
    return { ...OK, errorCode }
  }
}

/** Call it before a client connects. Listings filter only by principal, and deletions must name an ACL exactly. */
export const installAcls = ({ driver: { engine }, state }: Embedded): EmbeddedAcls => {
  const acls = new EmbeddedAcls(state)
  const handlers = [
    makeApiVersionsHandler(() => [...engine.handlers]),
    handler(describeConfigs, (call) => {
      const [resource] = call.request.resources
      if (!(acls.isOpenByDefault || acls.isDefaultSet) || resource?.configurationKeys?.[0] !== ALLOW_EVERYONE.name) {
        return describeConfigsHandler.handle(call) as ResponseOf<typeof describeConfigs>
      }
      return { results: [{ ...OK, ...resource, configs: [ALLOW_EVERYONE] }] }
    }),
    handler(describeAcls, ({ request }) => ({
      ...OK,
      errorCode: acls.listingError,
      resources: acls.listingError === 0
        ? acls.describe(request.principalFilter).map((acl) => ({ ...acl, acls: [acl] }))
        : []
    })),
    handler(createAcls, ({ request }) => ({
      results: request.creations.map(({ resourcePatternType, ...acl }) =>
        acls.change("add", { ...acl, patternType: resourcePatternType })
      )
    })),
    handler(deleteAcls, ({ request }) => ({
      filterResults: request.filters.map((filter) => ({
        matchingAcls: [],
        ...acls.change("remove", {
          resourceType: filter.resourceTypeFilter,
          resourceName: filter.resourceNameFilter!,
          patternType: filter.patternTypeFilter,
          principal: filter.principalFilter!,
          host: filter.hostFilter!,
          operation: filter.operation,
          permissionType: filter.permissionType
        })
      }))
    })),
    handler(describeUserScramCredentials, () => ({
      ...OK,
      results: [...acls.users].map((user) => ({ ...OK, user, credentialInfos: [SCRAM_SHA_512] }))
    })),
    handler(describeClientQuotas, () => ({ ...OK, entries: acls.quotas }))
  ]
  for (const one of handlers) engine.setHandler(one)
  return acls
}
