/** Lists the resources that ACLs can match, and determines which of them belong to the target. */
import { Effect, Result } from "effect"
import { allows, readGroupOperations, readTopicOperations } from "../../kafka/admin/authorizedOperations.ts"
import { requestConfigs } from "../../kafka/admin/describeConfigs.ts"
import { listAllGroups } from "../../kafka/admin/groups.ts"
import { compilePatterns } from "../../config/pattern.ts"
import { listDirections } from "../../config/reverseFlow.ts"
import type { ResolvedConfig, ResolvedFlow } from "../../config/types.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import { brokerError } from "../../kafka/wire/errors.ts"
import { listTransactions } from "../../kafka/wire/messages/listTransactions.ts"
import { NONE } from "../../kafka/wire/protocol/errorCodes.ts"
import {
  type Acl,
  ALL,
  ANY_PRINCIPAL,
  GROUP_RESOURCE,
  isAllow,
  PREFIXED,
  READ,
  type ResourcePattern,
  toLiteral,
  toOperation,
  TOPIC_RESOURCE,
  TRANSACTIONAL_ID_RESOURCE,
  WRITE
} from "./acl.ts"
import { coversOperation, coversPattern } from "./authorizer.ts"

const toPrefix = (resourceType: number, resourceName: string): ResourcePattern => ({
  resourceType,
  resourceName,
  patternType: PREFIXED
})

export const TRANSACTIONAL_ID_PREFIX = "onceover."

const INTERNAL_TOPICS = toPrefix(TOPIC_RESOURCE, "__onceover_")

/** onceover's own topics, groups and transactional ids, whether they exist yet or not. */
export const listInternalResources = ({ flows }: ResolvedConfig): ReadonlyArray<ResourcePattern> => [
  INTERNAL_TOPICS,
  toPrefix(GROUP_RESOURCE, "__onceover_"),
  toPrefix(GROUP_RESOURCE, "onceover-"),
  toPrefix(TRANSACTIONAL_ID_RESOURCE, TRANSACTIONAL_ID_PREFIX),
  ...flows.flatMap(listDirections).map(({ groupId }) => toLiteral(GROUP_RESOURCE, groupId))
]

/** The principals of all mirrors, also of other files. No application is granted more than DESCRIBE on a resource of onceover's. */
export const listGrantedMirrors = (config: ResolvedConfig, acls: ReadonlyArray<Acl>): ReadonlySet<string> => {
  const internal = listInternalResources(config)
  const isMirrorGrant = (acl: Acl): boolean =>
    isAllow(acl) && acl.principal !== ANY_PRINCIPAL && [READ, WRITE, ALL].includes(acl.operation) &&
    internal.some((own) => coversPattern(own, acl))
  return new Set(acls.filter(isMirrorGrant).map(({ principal }) => principal))
}

/** The only principals besides the file's that get no DENY: an ACL lets them write to onceover's own topics, and to no others. */
export const listWritingMirrors = (acls: ReadonlyArray<Acl>): ReadonlyArray<string> =>
  acls.filter((acl) => isAllow(acl) && coversOperation(acl, WRITE) && coversPattern(INTERNAL_TOPICS, acl))
    .map(({ principal }) => principal).filter((principal) => principal !== ANY_PRINCIPAL)

/** Null before Kafka 3.0. A broker lists an id until transactional.id.expiration.ms after its last use. */
export const listTransactionalIds = (cluster: Cluster) =>
  cluster.retrying(Effect.gen(function*() {
    const ids = new Set<string>()
    for (const { id } of yield* cluster.brokers) {
      const response = yield* cluster.request({ kind: "broker", id }, listTransactions, {
        stateFilters: [],
        producerIdFilters: []
      })
      if (response.errorCode !== NONE) return yield* brokerError("ListTransactions", response.errorCode, `broker ${id}`)
      for (const { transactionalId } of response.transactionStates) ids.add(transactionalId)
    }
    return ids
  })).pipe(Effect.catchTag("UnsupportedError", () => Effect.succeed(null)))

const listClientIds = (cluster: Cluster) =>
  Effect.all(
    {
      groups: Effect.map(listAllGroups(cluster), (groups) => new Set(groups.keys())),
      transactions: Effect.map(listTransactionalIds(cluster), (ids) => ids ?? new Set<string>())
    },
    { concurrency: "unbounded" }
  )

const toNames = (groups: Iterable<string>, transactions: Iterable<string>): ReadonlyArray<ResourcePattern> => [
  ...Array.from(groups, (id) => toLiteral(GROUP_RESOURCE, id)),
  ...Array.from(transactions, (id) => toLiteral(TRANSACTIONAL_ID_RESOURCE, id))
]

/** The groups and transactional ids that move with the applications, and those that the target has for itself. */
export const readClientResources = Effect.fnUntraced(
  function*(config: ResolvedConfig, { offsets }: ResolvedFlow, source: Cluster, target: Cluster) {
    // The target is listed first, so that a group that is synced meanwhile is not taken for its own.
    const onTarget = yield* listClientIds(target)
    const onSource = yield* listClientIds(source)
    const [include, exclude] = [compilePatterns(offsets.groups), compilePatterns(offsets.groupsExclude)]
    const moving = new Set(onSource.groups.values().filter((id) => include?.test(id) && !exclude?.test(id)))
    const internal = listInternalResources(config)
    // A client may name itself "*", which as an ACL would match every name.
    const isCopyable = (name: ResourcePattern): boolean =>
      name.resourceName !== "" && !internal.some((own) => coversPattern(own, name) || coversPattern(name, own))
    return {
      sourceNames: toNames(moving, onSource.transactions).filter(isCopyable),
      targetNames: toNames(onTarget.groups.difference(moving), onTarget.transactions.difference(onSource.transactions))
        .filter(isCopyable)
    }
  }
)

const ALLOW_EVERYONE = "allow.everyone.if.no.acl.found"
const PROBE_GROUP = toLiteral(GROUP_RESOURCE, "~onceover-has-no-acl")
const PROBE_TOPIC = toLiteral(TOPIC_RESOURCE, "-onceover-has-no-acl")

/** Everyone may do anything with an open resource, whereas a mirror is hardly granted DELETE on every name. */
const allowsDelete = (operations: unknown): boolean =>
  typeof operations === "number" && allows(operations, toOperation("DELETE"))

/**
 * Whether the mirror may delete a topic that has no ACL of its own. If it may not, no topic is open to everyone: either the cluster
 * is closed by default, or an ACL for the name * covers them all.
 */
const mayDeleteAnyTopic = (cluster: Cluster) =>
  Effect.map(
    readTopicOperations(cluster, [PROBE_TOPIC.resourceName], { includesMissing: true }),
    (found) => found.every(({ operations }) => allowsDelete(operations))
  )

/**
 * Whether resources without ACLs may be open to everyone. Brokers hide the setting's value, so this asks what the mirror
 * may do with a group or topic that has no ACL. For a super user, only the setting's absence proves anything.
 * Without the list of `acls`, the answer holds only for topics. Under MSK's IAM, the setting has no effect.
 */
export const mayBeOpenByDefault = Effect.fnUntraced(function*(cluster: Cluster, acls: ReadonlyArray<Acl> | null) {
  if (cluster.usesIam) return false
  const configs = yield* cluster.retrying(Effect.gen(function*() {
    const id = (yield* cluster.brokers)[0]?.id ?? 0
    return yield* requestConfigs(
      cluster,
      { kind: "broker", id },
      { kind: "broker", name: `${id}`, keys: [ALLOW_EVERYONE] }
    )
  }))
  const isSet = Result.isSuccess(configs) &&
    configs.success.some(({ name, value }) => name === ALLOW_EVERYONE && value !== "false")
  if (Result.isSuccess(configs) && !isSet) return false
  if (acls === null) return yield* mayDeleteAnyTopic(cluster)
  const hasAcl = (probe: ResourcePattern): boolean => acls.some((acl) => coversPattern(acl, probe))
  if (hasAcl(PROBE_GROUP)) return hasAcl(PROBE_TOPIC) ? isSet : yield* mayDeleteAnyTopic(cluster)
  return yield* readGroupOperations(cluster, PROBE_GROUP.resourceName).pipe(
    Effect.map(allowsDelete),
    Effect.catchTag("UnsupportedError", () => Effect.succeed(isSet))
  )
})
