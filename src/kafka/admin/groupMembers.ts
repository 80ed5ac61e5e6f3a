/** Lists the members of classic, consumer and share groups, with at most three requests for each coordinator. */
import { Effect } from "effect"
import type { Cluster } from "../wire/cluster.ts"
import { describeCoordinatedGroups, type GroupDescription, hostOf } from "./describeGroups.ts"
import type { Group } from "./groups.ts"

export interface GroupClient {
  readonly clientId: string
  readonly host: string
}

const toClients = ({ members }: GroupDescription): ReadonlyArray<GroupClient> =>
  members.map((member) => ({ clientId: member.clientId, host: hostOf(member) }))

/** By group id. Omits a group whose members could not be determined, such as one of the Streams protocol (KIP-1071). */
export const listGroupMembers = Effect.fnUntraced(function*(
  cluster: Cluster,
  groups: ReadonlyArray<Group>
): Effect.fn.Return<ReadonlyMap<string, ReadonlyArray<GroupClient>>> {
  const members = new Map<string, ReadonlyArray<GroupClient>>()
  for (const { empty, id } of groups) if (empty === true) members.set(id, [])
  for (const [broker, coordinated] of Map.groupBy(groups, (group) => group.broker)) {
    const ids = coordinated.map(({ id }) => id).filter((id) => !members.has(id))
    for (const [id, group] of yield* describeCoordinatedGroups(cluster, broker, ids)) members.set(id, toClients(group))
  }
  return members
})
