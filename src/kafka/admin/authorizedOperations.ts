/**
 * Checks a principal's permissions without changing anything: brokers report the authorized operations of a group or
 * topic (KIP-430).
 *
 * Brokers before 2.3 do not report them. Everything then counts as allowed, and a missing ACL shows at first use.
 */
import { Effect } from "effect"
import type { Cluster } from "../wire/cluster.ts"
import { isDenied } from "../wire/denied.ts"
import { NONE, TOPIC_AUTHORIZATION_FAILED } from "../wire/protocol/errorCodes.ts"
import { BrokerError, type WireError } from "../wire/errors.ts"
import { describeCluster } from "../wire/messages/describeCluster.ts"
import { metadata } from "../wire/messages/metadata.ts"
import { coordinatorOf, describeClassicGroup, LAST_VERSION_WITH_DEAD_GROUPS } from "./describeGroups.ts"

/** Kafka's AclOperation codes: the bit of each in a set of operations. */
export const READ = 3
const WRITE = 4
export const DESCRIBE = 8
/** The operations were not requested or not reported. */
const UNKNOWN = -2_147_483_648

export const allows = (operations: number, operation: number): boolean =>
  operations === UNKNOWN || ((operations >> operation) & 1) === 1

/** The authorized operations on a group of any type, which need not exist, or the error that denies DESCRIBE. */
export const readGroupOperations = (
  cluster: Cluster,
  groupId: string
): Effect.Effect<number | BrokerError, WireError> => {
  const options = { includeAuthorizedOperations: true, minVersion: 3, maxVersion: LAST_VERSION_WITH_DEAD_GROUPS }
  return cluster.retrying(describeClassicGroup(cluster, groupId, options), { destination: coordinatorOf(groupId) })
    .pipe(
      Effect.map(({ authorizedOperations }) => authorizedOperations),
      Effect.catchTag("BrokerError", (error) => isDenied(error) ? Effect.succeed(error) : Effect.fail(error))
    )
}

/** Without DESCRIBE on the cluster, ListGroups returns only the groups that the principal may describe. */
export const mayDescribeCluster = (cluster: Cluster): Effect.Effect<boolean, WireError> => {
  const request = { includeClusterAuthorizedOperations: true }
  // Before Kafka 2.8, Metadata reports the operations.
  const fromMetadata = cluster.request(
    { kind: "any" },
    metadata,
    { ...request, topics: [] },
    { minVersion: 8, maxVersion: 10 }
  )
  return cluster.retrying(cluster.request({ kind: "any" }, describeCluster, request)).pipe(
    Effect.catchTag("UnsupportedError", () => cluster.retrying(fromMetadata)),
    Effect.map(({ clusterAuthorizedOperations }) => allows(clusterAuthorizedOperations, DESCRIBE)),
    Effect.catchTag("UnsupportedError", () => Effect.succeed(true))
  )
}

/** Why the principal may not READ the group, or null. */
export const checkGroupRead = (source: Cluster, groupId: string): Effect.Effect<string | null, WireError> =>
  readGroupOperations(source, groupId).pipe(
    Effect.map((found) => {
      const denied = `group ${groupId}: ${source.principal} may not READ the group on "${source.name}"`
      return found instanceof BrokerError ? `${denied}: ${found.message}` : allows(found, READ) ? null : denied
    }),
    Effect.catchTag("UnsupportedError", () => Effect.succeed(null))
  )

/** The authorized operations on each topic, or null if DESCRIBE is denied. By default, it omits topics that do not exist. */
export const readTopicOperations = (
  cluster: Cluster,
  names: ReadonlyArray<string>,
  { includesMissing = false } = {}
): Effect.Effect<ReadonlyArray<{ readonly name: string; readonly operations: number | null }>, WireError> => {
  if (names.length === 0) return Effect.succeed([])
  const describe = cluster.request(
    { kind: "any" },
    metadata,
    { topics: names.map((name) => ({ name })), allowAutoTopicCreation: false, includeTopicAuthorizedOperations: true },
    { minVersion: 8 }
  )
  return cluster.retrying(describe).pipe(
    Effect.map((response) =>
      response.topics.flatMap(({ errorCode, name, topicAuthorizedOperations }) =>
        name === null || (errorCode !== NONE && errorCode !== TOPIC_AUTHORIZATION_FAILED && !includesMissing)
          ? []
          : [{ name, operations: errorCode === TOPIC_AUTHORIZATION_FAILED ? null : topicAuthorizedOperations }]
      )
    ),
    Effect.catchTag("UnsupportedError", () => Effect.succeed([]))
  )
}

/** The names that the principal may not describe. Brokers deny a name whether or not a topic has it. */
export const findHiddenTopics = (
  cluster: Cluster,
  names: ReadonlyArray<string>
): Effect.Effect<ReadonlySet<string>, WireError> => {
  const request = { topics: names.map((name) => ({ name })), allowAutoTopicCreation: false }
  return Effect.map(
    cluster.retrying(cluster.request({ kind: "any" }, metadata, request, { minVersion: 4 })),
    ({ topics }) =>
      new Set(topics.flatMap(({ errorCode, name }) => errorCode === TOPIC_AUTHORIZATION_FAILED ? name ?? [] : []))
  )
}

/** Finds the existing topics that the principal may describe, but on which the operation is denied. */
const findDenied = (operation: number) => (cluster: Cluster, names: ReadonlyArray<string>) =>
  Effect.map(
    readTopicOperations(cluster, names),
    (found): ReadonlyArray<string> =>
      found.flatMap(({ name, operations }) => allows(operations ?? UNKNOWN, operation) ? [] : [name])
  )

export const findUnreadableTopics = findDenied(READ)
export const findUnwritableTopics = findDenied(WRITE)
