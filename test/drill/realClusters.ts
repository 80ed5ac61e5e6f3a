/** The stage for `--kafka=real`: Kafka's own brokers, with the versions, the authorizer and the logins of a site. */
import { Effect, Semaphore } from "effect"
import { makeBrokerPool } from "../../src/kafka/wire/client/brokerPool.ts"
import { createAcls } from "../../src/kafka/wire/messages/createAcls.ts"
import { deleteAcls } from "../../src/kafka/wire/messages/deleteAcls.ts"
import { describeAcls } from "../../src/kafka/wire/messages/describeAcls.ts"
import { type Acl, aclKey } from "../../src/sync/acls/acl.ts"
import { authorizer } from "../kit/acls.ts"
import { makeEmbedded } from "../kit/embedded/embedded.ts"
import { cluster, type ClusterOptions, type KafkaCluster } from "../kit/kafka.ts"
import { awaitApplied } from "../kit/metadataLog.ts"
import { versions } from "../kit/paths.ts"
import { connect } from "./client.ts"
import type { Clusters, Side, Stage } from "./clusters.ts"
import { PASSWORD } from "./site/leaks.ts"
import { Security, SUPER_USERS, USERS } from "./site/security.ts"
import { readSite, type StoredSite } from "./site/table.ts"

const ANY_BROKER = { kind: "any" } as const
/** In a filter, 1 matches any value. */
const EVERY_ACL = {
  resourceTypeFilter: 1,
  resourceNameFilter: null,
  patternTypeFilter: 1,
  principalFilter: null,
  hostFilter: null,
  operation: 1,
  permissionType: 1
}

const toFilter = ({ host, operation, patternType, permissionType, principal, resourceName, resourceType }: Acl) => ({
  resourceTypeFilter: resourceType,
  resourceNameFilter: resourceName,
  patternTypeFilter: patternType,
  principalFilter: principal,
  hostFilter: host,
  operation,
  permissionType
})

const subtract = (acls: ReadonlyMap<string, Acl>, others: ReadonlyMap<string, Acl>): ReadonlyArray<Acl> =>
  [...acls].filter(([key]) => !others.has(key)).map(([, acl]) => acl)

/**
 * The site's steps and oracles use the ACLs in `stored`, as on an embedded cluster. Returns an effect that sends their changes to the
 * brokers, and then takes over those that onceover has made there.
 */
const makeAclExchange = Effect.fnUntraced(function*(kafka: KafkaCluster, stored: Map<string, Acl>) {
  const admin = yield* connect(kafka.name, kafka.bootstrap, makeBrokerPool)
  let known = new Map<string, Acl>()
  const send = Effect.gen(function*() {
    const [added, removed] = [subtract(stored, known), subtract(known, stored)]
    known = new Map(stored)
    if (added.length + removed.length === 0) return
    const creations = added.map((acl) => ({ ...acl, resourcePatternType: acl.patternType }))
    yield* admin.request(ANY_BROKER, createAcls, { creations })
    yield* admin.request(ANY_BROKER, deleteAcls, { filters: removed.map(toFilter) })
    yield* awaitApplied(admin)
  })
  const receive = Effect.map(admin.request(ANY_BROKER, describeAcls, EVERY_ACL), ({ resources }) => {
    const all = resources.flatMap(({ acls, ...resource }) => acls.map((entry): Acl => ({ ...resource, ...entry })))
    const listed = new Map(all.map((acl) => [aclKey(acl), acl]))
    for (const acl of subtract(listed, known)) stored.set(aclKey(acl), acl)
    for (const acl of subtract(known, listed)) stored.delete(aclKey(acl))
    known = listed
  })
  return Semaphore.makeUnsafe(1).withPermit(Effect.orDie(Effect.andThen(send, receive)))
})

const toBrokerOptions = ({ acls, hasAuthorizer }: Security): Partial<ClusterOptions> => {
  const passwords = USERS.map((user) => `user_${user}="${PASSWORD}"`).join(" ")
  return {
    listeners: [{ name: "SASL", protocol: "SASL_PLAINTEXT" }],
    properties: {
      "listener.name.sasl.sasl.enabled.mechanisms": "PLAIN",
      "listener.name.sasl.plain.sasl.jaas.config":
        `org.apache.kafka.common.security.plain.PlainLoginModule required ${passwords};`,
      ...hasAuthorizer && { ...authorizer, "super.users": [...SUPER_USERS].map((user) => `User:${user}`).join(";") },
      ...acls.isOpenByDefault && { "allow.everyone.if.no.acl.found": "true" }
    }
  }
}

const startSide = Effect.fnUntraced(function*(side: Side, site: StoredSite) {
  // No client reaches this embedded cluster. It only gives the site's ACLs and logins a home.
  const security = new Security(yield* makeEmbedded(), site, side === "west", [])
  const isOld = (side === "east" ? site.source : site.target) === "kafka-3"
  const kafka = yield* cluster({ name: side, ...isOld && { version: versions.kafkaOld }, ...toBrokerOptions(security) })
  return {
    kafka,
    security,
    bootstrap: site.login === "none" ? kafka.bootstrap : kafka.listeners["SASL"]!,
    exchangeAcls: security.hasAuthorizer ? yield* makeAclExchange(kafka, security.acls.stored) : Effect.void
  }
})

const startClusters = Effect.fnUntraced(function*(site: StoredSite) {
  const [east, west] = yield* Effect.all([startSide("east", site), startSide("west", site)], { concurrency: 2 })
  return {
    bootstrap: { east: east.bootstrap, west: west.bootstrap },
    bootstrapWithoutLogin: { east: east.kafka.bootstrap, west: west.kafka.bootstrap },
    security: { east: east.security, west: west.security },
    exchangeAcls: Effect.andThen(east.exchangeAcls, west.exchangeAcls),
    isReal: true,
    openPool: () => makeBrokerPool
  } satisfies Clusters
})

/** Each history has its own clusters, because an ACL on every topic would reach the others. */
export const realStage: Stage = (options, work) =>
  Effect.runPromise(Effect.scoped(Effect.flatMap(startClusters(readSite(options)), work)))
