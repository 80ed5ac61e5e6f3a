/**
 * Checks a group's type before joining. Classic, consumer (KIP-848), share and streams groups share one namespace. Joining a
 * group of another type would be rejected or, worse, take over another application's offsets.
 */
import { Effect, Schema } from "effect"
import { DEAD, describeClassicGroup } from "../admin/describeGroups.ts"
import type { Cluster } from "../wire/cluster.ts"
import { type WireError, brokerError } from "../wire/errors.ts"
import { listGroups } from "../wire/messages/listGroups.ts"

/** Group types as Kafka names them. */
export type GroupType = "classic" | "consumer" | "share" | "streams"

/** The group.protocol with which a flow can use a group of each type. */
const PROTOCOLS: Readonly<Record<string, string>> = { classic: "consumer", consumer: "consumer", share: "share" }

export class GroupCollisionError extends Schema.TaggedError<GroupCollisionError>()("GroupCollisionError", {
  groupId: Schema.String,
  wanted: Schema.String,
  exists: Schema.String
}) {
  override get message(): string {
    const conflict =
      `a ${this.exists} group of this name exists on the source, but the flow needs a ${this.wanted} group`
    const otherId = `set another group.id (${this.groupId}-${this.wanted})`
    const protocol = PROTOCOLS[this.exists]
    if (protocol === undefined) {
      return `group.id ${this.groupId}: ${conflict}. It is another application's, so ${otherId}`
    }
    const example = protocol === "consumer" ? ", as after MirrorMaker 1" : ""
    return `group.id ${this.groupId}: ${conflict}. To continue from that group's offsets${example}, set group.protocol: ${protocol}. If you ${otherId} instead, the flow mirrors everything again from auto.offset.reset, unless it has already run exactly-once under its present name: then its ledger has the progress`
  }
}

export interface KnownGroup {
  readonly type: GroupType | "unknown"
  /** "Empty", "Stable", ... */
  readonly state: string
  /** "consumer" for consumers; "connect" and others for other users of the classic protocol. */
  readonly protocolType: string
}

/** First version of ListGroups that reports group types (Kafka 3.8). */
const LIST_GROUPS_WITH_TYPES = 5

/** Looks up the group on its coordinator. Returns null if it does not exist or the principal may not describe it. */
export const findGroup = (cluster: Cluster, groupId: string): Effect.Effect<KnownGroup | null, WireError> => {
  const to = { kind: "group", key: groupId } as const
  const subject = `group ${groupId}`
  const listed = Effect.gen(function*() {
    const response = yield* cluster.request(to, listGroups, {})
    if (response.errorCode !== 0) return yield* brokerError("ListGroups", response.errorCode, subject)
    const found = response.groups.find((g) => g.groupId === groupId)
    if (found === undefined) return null
    return { type: typeOf(found.groupType), state: found.groupState, protocolType: found.protocolType }
  })
  // A former coordinator returns no error for ListGroups. It only omits the group.
  const listedByCoordinator = Effect.flatMap(
    listed,
    (found) => found === null ? Effect.andThen(cluster.invalidateCoordinator(to), listed) : Effect.succeed(found)
  )
  // Brokers that do not report types have only classic groups, except for the KIP-848 preview in 3.7.
  const described = Effect.map(
    describeClassicGroup(cluster, groupId),
    ({ groupState: state, protocolType }) => state === DEAD ? null : { type: "classic", state, protocolType } as const
  )
  return cluster.retrying(
    Effect.flatMap(
      cluster.negotiate(to, listGroups),
      (version): Effect.Effect<KnownGroup | null, WireError> =>
        version >= LIST_GROUPS_WITH_TYPES ? listedByCoordinator : described
    ),
    { destination: to }
  )
}

export const isActive = (group: KnownGroup | null): group is KnownGroup =>
  group !== null && group.state !== "Empty" && group.state !== DEAD

/** Whether the group has members now. */
export const hasActiveMembers = (cluster: Cluster, groupId: string): Effect.Effect<boolean, WireError> =>
  Effect.map(findGroup(cluster, groupId), isActive)

const typeOf = (text: string): KnownGroup["type"] => {
  const lower = text.toLowerCase()
  return lower === "classic" || lower === "consumer" || lower === "share" || lower === "streams" ? lower : "unknown"
}

/**
 * Fails if a group of another type has this id. A classic group is compatible with a consumer group: the coordinator
 * converts between them (KIP-848) and keeps the offsets.
 */
export const assertGroupType = (
  cluster: Cluster,
  groupId: string,
  wanted: "share" | "consumer"
): Effect.Effect<void, GroupCollisionError | WireError> =>
  Effect.flatMap(findGroup(cluster, groupId), (found) => {
    if (found === null || found.type === "unknown" || found.type === wanted) return Effect.void
    const isOtherProtocol = found.type === "classic" && found.protocolType !== "" && found.protocolType !== "consumer"
    if (wanted === "consumer" && found.type === "classic" && !isOtherProtocol) return Effect.void
    const exists = isOtherProtocol ? `classic (${found.protocolType})` : found.type
    return Effect.fail(new GroupCollisionError({ groupId, wanted, exists }))
  })
