/**
 * Describes groups. Each type of group has its own request, which reports the groups of the other types as missing or dead.
 *
 * A group that could not be described is never returned as one without members. The functions for a single group fail instead. They
 * send one request to its coordinator, and leave the retries to the caller.
 */
import { Effect } from "effect"
import type { Cluster, Destination, RequestOptions } from "../wire/cluster.ts"
import { brokerError, type WireError } from "../wire/errors.ts"
import { consumerGroupDescribe } from "../wire/messages/consumerGroupDescribe.ts"
import { describeGroups } from "../wire/messages/describeGroups.ts"
import { shareGroupDescribe } from "../wire/messages/shareGroupDescribe.ts"
import { GROUP_ID_NOT_FOUND, NONE, UNKNOWN_SERVER_ERROR } from "../wire/protocol/errorCodes.ts"

/** What the descriptions of all types have. */
export interface GroupDescription {
  readonly errorCode: number
  readonly errorMessage: string | null
  readonly groupId: string
  readonly groupState: string
  readonly members: ReadonlyArray<{ readonly clientId: string; readonly clientHost: string }>
}

/** The state of a group that does not exist. */
export const DEAD = "Dead"
/** Up to this version, DescribeGroups describes a missing group as dead. Later versions return only an error. */
export const LAST_VERSION_WITH_DEAD_GROUPS = 5

export const coordinatorOf = (groupId: string): Destination => ({ kind: "group", key: groupId })

/** Brokers print an address as Java does: "/10.0.0.7". */
export const hostOf = ({ clientHost }: GroupDescription["members"][number]): string => clientHost.replace(/^\//, "")

const requireGroup = <A extends GroupDescription>(
  api: string,
  groupId: string,
  request: Effect.Effect<{ readonly groups: ReadonlyArray<A> }, WireError>
): Effect.Effect<A, WireError> =>
  Effect.flatMap(request, ({ groups: [group] }) => {
    if (group?.errorCode === NONE) return Effect.succeed(group)
    const detail = group === undefined ? "the response has no result for the group" : group.errorMessage
    return Effect.fail(brokerError(api, group?.errorCode ?? UNKNOWN_SERVER_ERROR, `group ${groupId}`, detail))
  })

const toRequest = (groupIds: ReadonlyArray<string>) => ({ groupIds, includeAuthorizedOperations: false })

interface ClassicOptions extends RequestOptions {
  readonly includeAuthorizedOperations?: boolean
}

export const describeClassicGroup = (
  cluster: Cluster,
  groupId: string,
  { includeAuthorizedOperations = false, ...options }: ClassicOptions = {}
) => {
  const request = { groups: [groupId], includeAuthorizedOperations }
  return requireGroup(
    describeGroups.name,
    groupId,
    cluster.request(coordinatorOf(groupId), describeGroups, request, options)
  )
}

/** For a group of the consumer rebalance protocol (KIP-848). */
export const describeConsumerGroup = (cluster: Cluster, groupId: string) =>
  requireGroup(
    consumerGroupDescribe.name,
    groupId,
    cluster.request(coordinatorOf(groupId), consumerGroupDescribe, toRequest([groupId]))
  )

export const describeShareGroup = (cluster: Cluster, groupId: string) =>
  requireGroup(
    shareGroupDescribe.name,
    groupId,
    cluster.request(coordinatorOf(groupId), shareGroupDescribe, toRequest([groupId]))
  )

/** Returns null if the coordinator reports that it has no group of this id and type. */
export const orNullIfMissing = <A>(described: Effect.Effect<A, WireError>): Effect.Effect<A | null, WireError> =>
  Effect.catchTag(
    described,
    "BrokerError",
    (error) => error.code === GROUP_ID_NOT_FOUND ? Effect.succeed(null) : Effect.fail(error)
  )

type DescribeRequest = (
  cluster: Cluster,
  coordinator: Destination,
  groupIds: ReadonlyArray<string>
) => Effect.Effect<{ readonly groups: ReadonlyArray<GroupDescription> }, WireError>

const REQUESTS: ReadonlyArray<DescribeRequest> = [
  (cluster, to, groups) => cluster.request(to, describeGroups, { groups }),
  (cluster, to, groupIds) => cluster.request(to, consumerGroupDescribe, toRequest(groupIds)),
  (cluster, to, groupIds) => cluster.request(to, shareGroupDescribe, toRequest(groupIds))
]

/** Describes groups of any type that one broker coordinates, with at most three requests. Omits those that remain unknown. */
export const describeCoordinatedGroups = Effect.fnUntraced(function*(
  cluster: Cluster,
  broker: number,
  groupIds: ReadonlyArray<string>
): Effect.fn.Return<ReadonlyMap<string, GroupDescription>> {
  const found = new Map<string, GroupDescription>()
  for (const send of REQUESTS) {
    const remaining = groupIds.filter((id) => !found.has(id))
    if (remaining.length === 0) break
    const response = yield* Effect.orElseSucceed(send(cluster, { kind: "broker", id: broker }, remaining), () => null)
    for (const group of response?.groups ?? []) {
      if (group.errorCode === NONE && group.groupState !== DEAD) found.set(group.groupId, group)
    }
  }
  return found
})
