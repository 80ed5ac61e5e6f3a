/**
 * Finds the ACLs that a flow's features need and its principals lack. Changes nothing. Brokers report the authorized
 * operations on topics and groups (KIP-430) and on the cluster (KIP-700). A transactional id has to be probed.
 *
 * If a broker is too old to report them (before 2.3; for the cluster, before 2.8), the operations count as allowed.
 */
import { Effect, Result } from "effect"
import { findUncreatableTopics } from "../../kafka/admin/createTopics.ts"
import { GROUP_RESOURCE, requestConfigs } from "../../kafka/admin/describeConfigs.ts"
import { findTopics } from "../../kafka/admin/findTopics.ts"
import { listFirst } from "../../util/text.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import { isDenied, orIfDenied } from "../../kafka/wire/denied.ts"
import { NONE, TRANSACTIONAL_ID_AUTHORIZATION_FAILED } from "../../kafka/wire/protocol/errorCodes.ts"
import { BrokerError, type WireError } from "../../kafka/wire/errors.ts"
import { describeCluster } from "../../kafka/wire/messages/describeCluster.ts"
import { endTxn } from "../../kafka/wire/messages/endTxn.ts"
import { incrementalAlterConfigs } from "../../kafka/wire/messages/incrementalAlterConfigs.ts"
import { initProducerId } from "../../kafka/wire/messages/initProducerId.ts"
import { kafkaError } from "../../kafka/wire/protocol/kafkaErrors.ts"
import type { CommandWords } from "../../flow/findings/commandText.ts"
import { OPERATIONS } from "./acl.ts"
import { allows, readGroupOperations, readTopicOperations } from "../../kafka/admin/authorizedOperations.ts"

/** Concurrent DescribeGroups requests. */
const CONCURRENCY = 4

export interface MissingAcl {
  /** The feature that needs it: "settings", "acls", ... */
  readonly feature: string
  /** "User:mirror", or "the principal" if only the broker knows it. */
  readonly principal: string
  /** The cluster's alias. */
  readonly cluster: string
  /** "ALTER_CONFIGS" */
  readonly operation: string
  readonly resource: "TOPIC" | "GROUP" | "CLUSTER" | "TRANSACTIONAL_ID"
  /** Resource names. The cluster's is "kafka-cluster". */
  readonly names: ReadonlyArray<string>
  /** The commands that remove the DENYs which override any grant of it. Absent if there is none, or the ACLs cannot be listed. */
  readonly removals?: ReadonlyArray<CommandWords>
}

export type RequiredAcl = Pick<MissingAcl, "feature" | "operation">

type Needs = ReadonlyArray<RequiredAcl>

/** The cluster to check, and the principal that connects to it. */
export interface AclSubject {
  readonly cluster: Cluster
  readonly principal: string
}

export const CLUSTER_NAME = "kafka-cluster"

const toMissing = (
  { cluster, principal }: AclSubject,
  { feature, operation }: RequiredAcl,
  resource: MissingAcl["resource"],
  names: ReadonlyArray<string>
): ReadonlyArray<MissingAcl> => {
  const sorted = [...new Set(names)].toSorted()
  return names.length === 0 ? [] : [{ feature, principal, cluster: cluster.name, operation, resource, names: sorted }]
}

const includes = (operations: number, { operation }: RequiredAcl): boolean =>
  allows(operations, OPERATIONS.indexOf(operation))

const unlessUnsupported = (check: Effect.Effect<ReadonlyArray<MissingAcl>, WireError>) =>
  Effect.catchTag(check, "UnsupportedError", () => Effect.succeed([]))

/** Skips topics that do not exist. A topic that the principal may not describe lacks every operation. */
export const missingOnTopics = Effect.fnUntraced(
  function*(subject: AclSubject, topics: ReadonlyArray<string>, needs: Needs) {
    const found = yield* readTopicOperations(subject.cluster, needs.length === 0 ? [] : topics)
    return needs.flatMap((need) => {
      const denied = found.filter(({ operations }) => !includes(operations ?? 0, need))
      return toMissing(subject, need, "TOPIC", denied.map(({ name }) => name))
    })
  }
)

/**
 * Whether an operation that a broker does not list for a group is denied. Older brokers never list the operations on
 * group configs, even for a super user, so those are probed with requests that change nothing.
 */
const isDeniedOnGroup = (cluster: Cluster, group: string, operation: string): Effect.Effect<boolean, WireError> => {
  if (!operation.endsWith("_CONFIGS")) return Effect.succeed(true)
  const resource = { resourceType: GROUP_RESOURCE, resourceName: group }
  const probe = operation === "DESCRIBE_CONFIGS"
    ? requestConfigs(cluster, { kind: "any" }, { kind: "group", name: group })
      .pipe(Effect.map((configs) => Result.isSuccess(configs) ? NONE : configs.failure.code))
    : cluster.request({ kind: "any" }, incrementalAlterConfigs, {
      resources: [{ ...resource, configs: [] }],
      validateOnly: true
    })
      .pipe(Effect.map(({ responses }) => responses[0]?.errorCode))
  return Effect.map(cluster.retrying(probe), (code = NONE) => kafkaError(code).class === "authorization")
}

/** Finds the ACLs that the principal lacks on groups. The groups may be of any type, and need not exist. */
export const missingOnGroups = Effect.fnUntraced(
  function*(subject: AclSubject, groups: ReadonlyArray<string>, needs: Needs) {
    const findDenied = Effect.fnUntraced(function*(group: string) {
      const operations = yield* readGroupOperations(subject.cluster, group)
      const unlisted = needs.filter((need) => operations instanceof BrokerError || !includes(operations, need))
      return yield* Effect.filter(unlisted, ({ operation }) => isDeniedOnGroup(subject.cluster, group, operation))
    })
    if (needs.length === 0) return []
    const denied = yield* Effect.forEach(groups, findDenied, { concurrency: CONCURRENCY })
    return needs.flatMap((need) =>
      toMissing(subject, need, "GROUP", groups.filter((_, n) => denied[n]?.includes(need)))
    )
  },
  unlessUnsupported
)

/**
 * Probes WRITE on a transactional id with an EndTxn for a producer that does not exist. The coordinator checks the ACL
 * first, and rejects the request either way.
 */
export const missingOnTransactions = Effect.fnUntraced(
  function*(subject: AclSubject, transactionalId: string, shown: string, feature: string) {
    const { cluster } = subject
    const to = { kind: "transaction", key: transactionalId } as const
    const request = Effect.gen(function*() {
      const { errorCode } = yield* cluster.request(to, endTxn, {
        transactionalId,
        producerId: Number.MAX_SAFE_INTEGER,
        producerEpoch: 0,
        committed: false
      })
      const error = new BrokerError({ api: "EndTxn", code: errorCode, subject: transactionalId, detail: null })
      return error.class === "coordinator" ? yield* error : errorCode
    })
    const code = yield* cluster.retrying(request, { destination: to }).pipe(
      Effect.catchTag("BrokerError", (error) => Effect.succeed(error.code))
    )
    if (code !== TRANSACTIONAL_ID_AUTHORIZATION_FAILED) return []
    return toMissing(subject, { feature, operation: "WRITE" }, "TRANSACTIONAL_ID", [shown])
  },
  unlessUnsupported
)

/**
 * Probes whether the principal gets a producer id, which every write needs. Brokers before 2.8 require IDEMPOTENT_WRITE
 * for it, and do not report the authorized operations on the cluster. The id is never used.
 */
export const missingToProduce = Effect.fnUntraced(function*(subject: AclSubject, feature: string) {
  const { cluster } = subject
  const request = { transactionalId: null, transactionTimeoutMs: 60_000 }
  const { errorCode } = yield* cluster.retrying(cluster.request({ kind: "any" }, initProducerId, request))
  if (kafkaError(errorCode).class !== "authorization") return []
  return toMissing(subject, { feature, operation: "IDEMPOTENT_WRITE" }, "CLUSTER", [CLUSTER_NAME])
}, unlessUnsupported)

/** Checks CREATE for an internal topic that does not exist yet. */
export const missingToCreate = Effect.fnUntraced(function*(subject: AclSubject, topic: string, feature: string) {
  // A topic that the principal may not describe may exist. The CreateTopics check below covers that case.
  if ((yield* orIfDenied(findTopics(subject.cluster, [topic]), null))?.has(topic) === true) return []
  const rejected = yield* findUncreatableTopics(subject.cluster, [{ name: topic, partitions: 1 }], -1)
  return isDenied(rejected.get(topic)) ? toMissing(subject, { feature, operation: "CREATE" }, "TOPIC", [topic]) : []
})

export const missingOnCluster = Effect.fnUntraced(function*(subject: AclSubject, needs: Needs) {
  if (needs.length === 0) return []
  const { cluster } = subject
  const request = cluster.request({ kind: "any" }, describeCluster, { includeClusterAuthorizedOperations: true })
  const { clusterAuthorizedOperations: operations, errorCode } = yield* cluster.retrying(request)
  const denied = needs.filter((need) => errorCode === NONE && !includes(operations, need))
  return denied.flatMap((need) => toMissing(subject, need, "CLUSTER", [CLUSTER_NAME]))
}, unlessUnsupported)

export const describeMissingAcl = ({ cluster, feature, names, operation, principal, resource }: MissingAcl): string =>
  `${principal} lacks ${operation} on ${resource} ${listFirst(names)} of "${cluster}": ${feature}`
