/**
 * Removes another client's member from its group, with the requests that the member would send when it closes. They need only READ
 * on the group. A member that is still alive is fenced, and joins again.
 */
import { Effect } from "effect"
import type { Cluster } from "../wire/cluster.ts"
import { brokerError, type WireError } from "../wire/errors.ts"
import { consumerGroupHeartbeat } from "../wire/messages/consumerGroupHeartbeat.ts"
import { leaveGroup } from "../wire/messages/leaveGroup.ts"
import { shareAcknowledge } from "../wire/messages/shareAcknowledge.ts"
import { shareGroupHeartbeat } from "../wire/messages/shareGroupHeartbeat.ts"
import { GROUP_ID_NOT_FOUND, NONE, UNKNOWN_MEMBER_ID } from "../wire/protocol/errorCodes.ts"
import { coordinatorOf, describeClassicGroup, orNullIfMissing } from "./describeGroups.ts"

export interface RemovableMember {
  readonly protocol: "share" | "consumer" | "classic"
  readonly groupId: string
  /** The id that the member chose for itself. */
  readonly memberId: string
}

/** Under the classic protocol the coordinator chooses the member id, so a member can be found only by its client.id. */
export const toClassicClientId = (memberId: string): string => `onceover-${memberId}`

/** As a member epoch it leaves the group, and as a session epoch it closes the session. */
const FINAL_EPOCH = -1
const NO_LONGER_A_MEMBER: ReadonlySet<number> = new Set([NONE, UNKNOWN_MEMBER_ID, GROUP_ID_NOT_FOUND])
/** A broker may have been lost with the member's machine. Its record locks are then lost too. */
const CLOSE_TIMEOUT_MS = 1_000

const checkResponse = (
  api: string,
  groupId: string,
  { errorCode, errorMessage }: { readonly errorCode: number; readonly errorMessage?: string | null }
): Effect.Effect<void, WireError> =>
  NO_LONGER_A_MEMBER.has(errorCode) ? Effect.void : brokerError(api, errorCode, `group ${groupId}`, errorMessage)

/** Releases the member's record locks, which outlast its membership. A broker without such a session returns an error code. */
const closeShareSessions = (cluster: Cluster, { groupId, memberId }: RemovableMember) => {
  const request = { groupId, memberId, shareSessionEpoch: FINAL_EPOCH, topics: [] }
  const close = ({ id }: { readonly id: number }) =>
    Effect.ignore(Effect.timeout(cluster.request({ kind: "broker", id }, shareAcknowledge, request), CLOSE_TIMEOUT_MS))
  return Effect.flatMap(cluster.brokers, (brokers) => Effect.forEach(brokers, close, { concurrency: "unbounded" }))
}

const sendFinalHeartbeat = Effect.fnUntraced(function*(cluster: Cluster, member: RemovableMember) {
  const { groupId, memberId, protocol } = member
  if (protocol === "share") yield* closeShareSessions(cluster, member)
  const api = protocol === "share" ? shareGroupHeartbeat : consumerGroupHeartbeat
  const response = yield* cluster.request(coordinatorOf(groupId), api, { groupId, memberId, memberEpoch: FINAL_EPOCH })
  yield* checkResponse(api.name, groupId, response)
})

const leaveClassicGroup = Effect.fnUntraced(function*(cluster: Cluster, member: RemovableMember) {
  const { groupId } = member
  const group = yield* orNullIfMissing(describeClassicGroup(cluster, groupId))
  if (group === null) return
  for (const { memberId } of group.members.filter(({ clientId }) => clientId === toClassicClientId(member.memberId))) {
    const response = yield* cluster.request(
      coordinatorOf(groupId),
      leaveGroup,
      (version) => ({ groupId, ...(version < 3 ? { memberId } : { members: [{ memberId }] }) })
    )
    for (const result of [response, ...response.members]) yield* checkResponse(leaveGroup.name, groupId, result)
  }
})

export const removeMember = (cluster: Cluster, member: RemovableMember): Effect.Effect<void, WireError> => {
  const remove = member.protocol === "classic" ? leaveClassicGroup : sendFinalHeartbeat
  return cluster.retrying(remove(cluster, member), { destination: coordinatorOf(member.groupId) })
}
