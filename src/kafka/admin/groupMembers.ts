/** Lists the members of classic, consumer and share groups, with at most three requests for each coordinator. */
import { Effect } from "effect"
import type { Cluster, Destination } from "../wire/cluster.ts"
import type { WireError } from "../wire/errors.ts"
import { consumerGroupDescribe } from "../wire/messages/consumerGroupDescribe.ts"
import { describeGroups } from "../wire/messages/describeGroups.ts"
import { shareGroupDescribe } from "../wire/messages/shareGroupDescribe.ts"
import { NONE } from "../wire/protocol/errorCodes.ts"
import type { Group } from "./groups.ts"

export interface GroupClient {
  readonly clientId: string
  readonly host: string
}

interface GroupDescription {
  readonly errorCode: number
  readonly groupId: string
  readonly groupState: string
  readonly members: ReadonlyArray<{ readonly clientId: string; readonly clientHost: string }>
}

type DescribeRequest = (
  cluster: Cluster,
  coordinator: Destination,
  groupIds: ReadonlyArray<string>
) => Effect.Effect<{ readonly groups: ReadonlyArray<GroupDescription> }, WireError>

/** Each describes the groups of one type, and reports the others as missing or dead. */
const REQUESTS: ReadonlyArray<DescribeRequest> = [
  (cluster, to, groups) => cluster.request(to, describeGroups, { groups }),
  (cluster, to, groupIds) =>
    cluster.request(to, consumerGroupDescribe, { groupIds, includeAuthorizedOperations: false }),
  (cluster, to, groupIds) => cluster.request(to, shareGroupDescribe, { groupIds, includeAuthorizedOperations: false })
]

/** Brokers print an address as Java does: "/10.0.0.7". */
const toClients = ({ members }: GroupDescription): ReadonlyArray<GroupClient> =>
  members.map(({ clientHost, clientId }) => ({ clientId, host: clientHost.replace(/^\//, "") }))

/** By group id. Omits a group whose members could not be determined, such as one of the Streams protocol (KIP-1071). */
export const listGroupMembers = Effect.fnUntraced(function*(
  cluster: Cluster,
  groups: ReadonlyArray<Group>
): Effect.fn.Return<ReadonlyMap<string, ReadonlyArray<GroupClient>>> {
  const members = new Map<string, ReadonlyArray<GroupClient>>()
  for (const { empty, id } of groups) if (empty === true) members.set(id, [])
  for (const [broker, coordinated] of Map.groupBy(groups, (group) => group.broker)) {
    for (const send of REQUESTS) {
      const remaining = coordinated.map(({ id }) => id).filter((id) => !members.has(id))
      if (remaining.length === 0) break
      const response = yield* Effect.orElseSucceed(send(cluster, { kind: "broker", id: broker }, remaining), () => null)
      for (const group of response?.groups ?? []) {
        if (group.errorCode === NONE && group.groupState !== "Dead") members.set(group.groupId, toClients(group))
      }
    }
  }
  return members
})
