/**
 * Lists and deletes groups of every type, and alters the offsets of empty ones. groupOffsets.ts reads their offsets.
 */
import { Effect } from "effect"
import { isAvoidedBroker } from "../wire/avoidedBrokers.ts"
import { commitPurposeOf } from "../wire/client/connectionKeys.ts"
import type { BrokerNode, Cluster } from "../wire/cluster.ts"
import {
  GROUP_ID_NOT_FOUND,
  ILLEGAL_GENERATION,
  NONE,
  NON_EMPTY_GROUP,
  REBALANCE_IN_PROGRESS,
  STALE_MEMBER_EPOCH,
  UNKNOWN_MEMBER_ID,
  TOPIC_AUTHORIZATION_FAILED
} from "../wire/protocol/errorCodes.ts"
import { type BrokerError, type WireError, brokerError } from "../wire/errors.ts"
import { explainDenial } from "../wire/denied.ts"
import { alterShareGroupOffsets } from "../wire/messages/alterShareGroupOffsets.ts"
import { deleteGroups } from "../wire/messages/deleteGroups.ts"
import { listGroups } from "../wire/messages/listGroups.ts"
import { offsetCommit } from "../wire/messages/offsetCommit.ts"
import { OFFSETS_PER_COMMIT, splitIntoChunks } from "./chunkRequests.ts"
import type { GroupKind, GroupPosition } from "./groupOffsets.ts"
import { partitionName, partitionNameOf } from "../wire/partitionName.ts"

export interface Group {
  readonly id: string
  /** Every type but a share group stores offsets as a consumer group does, Streams groups (KIP-1071) included. */
  readonly kind: GroupKind
  /** "consumer", "share", "streams", "connect" (workers), a client's own, or "" if the group never had members. */
  readonly protocolType: string
  /** The group uses the classic rebalance protocol, or has never had members. */
  readonly isClassic: boolean
  /** The group has no members. Null before Kafka 2.6, which does not list group states. */
  readonly empty: boolean | null
  /** The group's coordinator. */
  readonly broker: number
}

/** The last OffsetCommit version that identifies topics by name. */
const LAST_NAMED_VERSION = 9
/** The first ListGroups version with group types. */
const TYPES_VERSION = 5
const EMPTY_STATES = new Set(["Empty", "Dead"])

const listGroupsOf = Effect.fnUntraced(function*(cluster: Cluster, broker: number, type: "share" | undefined) {
  const response = yield* cluster.request(
    { kind: "broker", id: broker },
    listGroups,
    (version) => type === undefined || version < TYPES_VERSION ? {} : { typesFilter: [type] }
  )
  if (response.errorCode !== NONE) return yield* brokerError("ListGroups", response.errorCode, `broker ${broker}`)
  return response.groups.map(({ groupId: id, groupState, groupType, protocolType }): Group => ({
    id,
    kind: groupType.toLowerCase() === "share" ? "share" : "consumer",
    protocolType,
    isClassic: ["", "classic"].includes(groupType.toLowerCase()),
    empty: groupState === "" ? null : EMPTY_STATES.has(groupState),
    broker
  }))
})

export interface GroupListing {
  /** By id. */
  readonly groups: ReadonlyMap<string, Group>
  /** By broker id. Unless this is empty, a group that is not listed may still exist. */
  readonly unreachable: ReadonlyMap<number, WireError>
}

const listGroupsExcept = (cluster: Cluster, maySkip: (error: WireError) => boolean, type?: "share") =>
  cluster.retrying(Effect.gen(function*() {
    const unreachable = new Map<number, WireError>()
    const list = ({ id }: BrokerNode) =>
      Effect.catchIf(listGroupsOf(cluster, id, type), maySkip, (error) => {
        unreachable.set(id, error)
        return Effect.succeed([])
      })
    const found = yield* Effect.forEach(yield* cluster.brokers, list, { concurrency: "unbounded" })
    return { groups: new Map(found.flat().map((group) => [group.id, group])), unreachable }
  }))

/** All groups, by id. */
export const listAllGroups = (cluster: Cluster): Effect.Effect<ReadonlyMap<string, Group>, WireError> =>
  Effect.map(listGroupsExcept(cluster, () => false), ({ groups }) => groups)

/** The groups of all brokers but the avoided ones. A broker that knows group types lists only those of `type`. */
export const listReachableGroups = (cluster: Cluster, type?: "share"): Effect.Effect<GroupListing, WireError> =>
  listGroupsExcept(cluster, isAvoidedBroker, type)

const groupError = (api: string, code: number, groupId: string, detail: string | null = null): BrokerError =>
  brokerError(api, code, `group ${groupId}`, detail)

/** The error of each partition, by partition name. Null on success. */
export type AlterOffsetsResult = ReadonlyMap<string, BrokerError | null>

const byTopic = (offsets: ReadonlyArray<GroupPosition>): ReadonlyMap<string, ReadonlyArray<GroupPosition>> =>
  Map.groupBy(offsets, ({ topic }) => topic)

/**
 * Commits without a member id. The coordinator accepts that only for an empty group, so the offsets of a member that
 * has just joined are never overwritten.
 */
const alterConsumerOffsets = Effect.fnUntraced(
  function*(cluster: Cluster, groupId: string, offsets: ReadonlyArray<GroupPosition>) {
    const response = yield* cluster.request(
      { kind: "group", key: groupId },
      offsetCommit,
      {
        groupId,
        memberId: "",
        topics: [...byTopic(offsets)].map(([name, partitions]) => ({
          name,
          partitions: partitions.map((position) => ({
            partitionIndex: position.partition,
            committedOffset: position.offset,
            committedMetadata: position.metadata
          }))
        }))
      },
      { maxVersion: LAST_NAMED_VERSION, purpose: commitPurposeOf(groupId) }
    )
    const results = new Map<string, BrokerError | null>()
    for (const topic of response.topics) {
      for (const { errorCode, partitionIndex } of topic.partitions) {
        const subject = `group ${groupId}${errorCode === TOPIC_AUTHORIZATION_FAILED ? `, topic ${topic.name}` : ""}`
        const error = errorCode === NONE
          ? null
          : explainDenial(cluster, brokerError("OffsetCommit", errorCode, subject))
        if (error?.class === "coordinator" || error?.class === "retriable") return yield* error
        results.set(partitionName(topic.name, partitionIndex), error)
      }
    }
    return results
  }
)

const alterShareOffsets = Effect.fnUntraced(
  function*(cluster: Cluster, groupId: string, offsets: ReadonlyArray<GroupPosition>) {
    const response = yield* cluster.request(
      { kind: "group", key: groupId },
      alterShareGroupOffsets,
      {
        groupId,
        topics: [...byTopic(offsets)].map(([topicName, partitions]) => ({
          topicName,
          partitions: partitions.map(({ offset, partition }) => ({ partitionIndex: partition, startOffset: offset }))
        }))
      },
      { purpose: commitPurposeOf(groupId) }
    )
    const toError = ({ errorCode, errorMessage }: Pick<typeof response, "errorCode" | "errorMessage">) =>
      errorCode === NONE
        ? null
        : explainDenial(cluster, groupError("AlterShareGroupOffsets", errorCode, groupId, errorMessage))
    const topLevelError = toError(response)
    if (topLevelError?.class === "coordinator" || topLevelError?.class === "retriable") return yield* topLevelError
    const results = new Map(offsets.map((position) => [partitionNameOf(position), topLevelError]))
    for (const { partitions, topicName } of response.responses) {
      for (const p of partitions) {
        if (p.errorCode !== NONE) results.set(partitionName(topicName, p.partitionIndex), toError(p))
      }
    }
    return results
  }
)

/**
 * Keeps a topic's partitions in one request if they fit. A member may join between two requests, and a share group
 * that knows only some partitions of a topic starts the others at their first record.
 */
const chunkByTopic = (offsets: ReadonlyArray<GroupPosition>): ReadonlyArray<ReadonlyArray<GroupPosition>> =>
  splitIntoChunks([...byTopic(offsets).values()], ({ length }) => length, OFFSETS_PER_COMMIT)
    .flatMap((topics) => splitIntoChunks(topics.flat(), () => 1, OFFSETS_PER_COMMIT))

/**
 * Alters the offsets of an empty group. Brokers reject the request if the group has members.
 * `onFailedAttempt` runs also if a retry succeeds. The coordinator may still carry such an attempt out, after later requests.
 */
export const alterGroupOffsets = (
  cluster: Cluster,
  groupId: string,
  kind: GroupKind,
  offsets: ReadonlyArray<GroupPosition>,
  onFailedAttempt: () => void = () => {}
): Effect.Effect<AlterOffsetsResult, WireError> => {
  const alter = kind === "share" ? alterShareOffsets : alterConsumerOffsets
  const attempt = (some: ReadonlyArray<GroupPosition>) =>
    Effect.onError(alter(cluster, groupId, some), () => Effect.sync(onFailedAttempt))
  const destination = { kind: "group", key: groupId } as const
  return Effect.forEach(
    chunkByTopic(offsets),
    (some) => cluster.retrying(attempt(some), { destination })
  )
    .pipe(Effect.map((results) => new Map(results.flatMap((some) => [...some]))))
}

/** Deletes an empty group and its offsets. Succeeds if the group does not exist. */
export const deleteGroup = (cluster: Cluster, groupId: string): Effect.Effect<void, WireError> =>
  cluster.retrying(
    Effect.gen(function*() {
      const response = yield* cluster.request({ kind: "group", key: groupId }, deleteGroups, { groupsNames: [groupId] })
      const code = response.results[0]?.errorCode ?? NONE
      if (code !== NONE && code !== GROUP_ID_NOT_FOUND) return yield* groupError("DeleteGroups", code, groupId)
    }),
    { destination: { kind: "group", key: groupId } }
  )

const ACTIVE_GROUP_ERRORS: ReadonlySet<number> = new Set([
  UNKNOWN_MEMBER_ID,
  ILLEGAL_GENERATION,
  REBALANCE_IN_PROGRESS,
  NON_EMPTY_GROUP,
  STALE_MEMBER_EPOCH
])

/** Whether the broker rejected new offsets because the group has members. */
export const isGroupActiveError = (error: BrokerError): boolean => ACTIVE_GROUP_ERRORS.has(error.code)
