/** Lists, creates and deletes a cluster's ACLs. */
import { Effect } from "effect"
import { allows } from "../../kafka/admin/authorizedOperations.ts"
import { requestInParts, splitIntoChunks, watchResponse } from "../../kafka/admin/chunkRequests.ts"
import { plainError } from "../../util/plainError.ts"
import type { Cluster, Destination } from "../../kafka/wire/cluster.ts"
import { explainDenial } from "../../kafka/wire/denied.ts"
import { BrokerError, brokerError, type WireError } from "../../kafka/wire/errors.ts"
import { createAcls } from "../../kafka/wire/messages/createAcls.ts"
import { deleteAcls } from "../../kafka/wire/messages/deleteAcls.ts"
import { describeAcls } from "../../kafka/wire/messages/describeAcls.ts"
import { describeCluster } from "../../kafka/wire/messages/describeCluster.ts"
import { NONE, SECURITY_DISABLED, UNKNOWN_SERVER_ERROR } from "../../kafka/wire/protocol/errorCodes.ts"
import { type Acl, aclKey, describeAcl, toOperation } from "./acl.ts"
import { markInert } from "./dialect.ts"
import { poll } from "../../kafka/wire/poll.ts"
import { isRetriable } from "../../kafka/wire/retry.ts"

/** A change of ACLs failed, or did not take effect in time. */
export class AclError extends plainError("AclError") {}

const ANY = 1
/** A controller writes at most 10,000 records for one request. */
const ACLS_PER_REQUEST = 1_000
const POLL_MS = 50
const PROPAGATION_TIMEOUT_MS = 30_000

const requestAcls = Effect.fnUntraced(
  function*(cluster: Cluster, to: Destination, principalFilter: string | null = null) {
    const response = yield* cluster.request(to, describeAcls, {
      resourceTypeFilter: ANY,
      resourceNameFilter: null,
      patternTypeFilter: ANY,
      principalFilter,
      hostFilter: null,
      operation: ANY,
      permissionType: ANY
    })
    if (response.errorCode === SECURITY_DISABLED) return null
    if (response.errorCode !== NONE) {
      return yield* brokerError("DescribeAcls", response.errorCode, `cluster "${cluster.name}"`, response.errorMessage)
    }
    return response.resources.flatMap(({ acls, patternType, resourceName, resourceType }) =>
      acls.map((acl): Acl => ({ resourceType, resourceName, patternType, ...acl }))
    )
  }
)

/** Null if the cluster has no authorizer or no ACL API. Fails with BrokerError if access is denied. */
export const fetchAcls = (cluster: Cluster): Effect.Effect<ReadonlyArray<Acl> | null, WireError> =>
  cluster.retrying(requestAcls(cluster, { kind: "any" })).pipe(
    Effect.flatMap((acls) => acls === null ? Effect.succeed(null) : markInert(cluster, acls)),
    Effect.catchTag("UnsupportedError", () => Effect.succeed(null))
  )

const describeAccess = (acls: ReadonlyArray<Acl>): string =>
  acls.map((acl) => aclKey({ ...acl, principal: "" })).toSorted().join()

/**
 * A cluster may list a principal under an alias, as Confluent Cloud lists a service account under a number. For each of `names` that
 * `listed` lacks, this requests its ACLs by name, and takes a listed principal with the same ACLs as its alias. Returns the names by alias.
 */
export const findAliases = Effect.fnUntraced(
  function*(cluster: Cluster, listed: ReadonlyArray<Acl>, names: Set<string>) {
    const byPrincipal = Map.groupBy(listed, ({ principal }) => principal)
    const aliases = new Map<string, string>()
    for (const name of names.difference(byPrincipal)) {
      const acls = (yield* cluster.retrying(requestAcls(cluster, { kind: "any" }, name))) ?? []
      if (acls.length === 0) continue
      const access = describeAccess(acls)
      const [alias] =
        byPrincipal.entries().find(([other, its]) =>
          its.length === acls.length && !names.has(other) && !aliases.has(other) && describeAccess(its) === access
        ) ?? []
      if (alias === undefined) {
        return yield* new AclError({ what: `the ACLs of ${name} changed while they were listed` })
      }
      aliases.set(alias, name)
    }
    return aliases
  }
)

/** True also if the brokers are too old to report it. */
export const mayAlterAcls = (cluster: Cluster): Effect.Effect<boolean, WireError> =>
  cluster.retrying(cluster.request({ kind: "any" }, describeCluster, { includeClusterAuthorizedOperations: true }))
    .pipe(
      Effect.map((response) => allows(response.clusterAuthorizedOperations, toOperation("ALTER"))),
      Effect.catchTag("UnsupportedError", () => Effect.succeed(true))
    )

type AclResults = Effect.Effect<ReadonlyArray<{ errorCode: number; errorMessage: string | null }>, WireError>

const REQUESTS = {
  CreateAcls: (cluster: Cluster, acls: ReadonlyArray<Acl>): AclResults =>
    cluster.request({ kind: "any" }, createAcls, {
      creations: acls.map(({ patternType, ...acl }) => ({ ...acl, resourcePatternType: patternType }))
    }).pipe(Effect.map(({ results }) => results)),
  DeleteAcls: (cluster: Cluster, acls: ReadonlyArray<Acl>): AclResults =>
    cluster.request({ kind: "any" }, deleteAcls, {
      filters: acls.map((acl) => ({
        resourceTypeFilter: acl.resourceType,
        resourceNameFilter: acl.resourceName,
        patternTypeFilter: acl.patternType,
        principalFilter: acl.principal,
        hostFilter: acl.host,
        operation: acl.operation,
        permissionType: acl.permissionType
      }))
    }).pipe(
      Effect.map(({ filterResults }) =>
        filterResults.map((result) => result.matchingAcls.find(({ errorCode }) => errorCode !== NONE) ?? result)
      )
    )
}

/** Whether the ACL was definitely not changed. A request that timed out may still take effect. */
export const isRejected = (error: BrokerError): boolean => !isRetriable(error) && error.code !== UNKNOWN_SERVER_ERROR

/** Returns the error of each ACL that failed. */
export const changeAcls = Effect.fnUntraced(
  function*(
    cluster: Cluster,
    api: keyof typeof REQUESTS,
    acls: ReadonlyArray<Acl>,
    onUnanswered: () => void = () => {}
  ) {
    const errors = new Map<Acl, BrokerError>()
    const send = (part: ReadonlyArray<Acl>) => watchResponse(REQUESTS[api](cluster, part), onUnanswered)
    for (const chunk of splitIntoChunks(acls, () => 1, ACLS_PER_REQUEST)) {
      const results = yield* cluster.retrying(requestInParts(chunk, send))
      for (const [n, acl] of chunk.entries()) {
        const { errorCode: code = UNKNOWN_SERVER_ERROR, errorMessage: detail = null } = results[n] ?? {}
        if (code === NONE) continue
        const subject = `"${describeAcl(acl)}" on "${cluster.name}"`
        errors.set(acl, explainDenial(cluster, new BrokerError({ api, code, subject, detail })))
      }
    }
    return errors
  }
)

export interface ChangedAcls {
  readonly created: ReadonlyArray<Acl>
  readonly deleted: ReadonlyArray<Acl>
}

/** Waits until every broker enforces the changes. The controller responds before the brokers have them. */
export const awaitAcls = Effect.fnUntraced(
  function*(cluster: Cluster, changed: ChangedAcls, toKey: typeof aclKey = aclKey) {
    const [wanted, unwanted] = [new Set(changed.created.map(toKey)), new Set(changed.deleted.map(toKey))]
    if (wanted.size + unwanted.size === 0) return
    const isBehind = ({ id }: { readonly id: number }) =>
      Effect.map(requestAcls(cluster, { kind: "broker", id }), (acls) => {
        const listed = new Set(acls?.map(toKey))
        return !wanted.isSubsetOf(listed) || !unwanted.isDisjointFrom(listed)
      })
    const listBehind = Effect.flatMap(
      cluster.brokers,
      (all) => Effect.filter(all, isBehind, { concurrency: "unbounded" })
    )
    const [behind] = yield* poll(cluster.retrying(listBehind), {
      intervalMs: POLL_MS,
      timeoutMs: PROPAGATION_TIMEOUT_MS,
      until: (brokers) => brokers.length === 0
    })
    if (behind === undefined) return
    const what =
      `broker ${behind.id} of "${cluster.name}" has not applied the changed ACLs. Check that broker, and run the command again`
    return yield* new AclError({ what })
  }
)
