/** Reads the offsets of consumer groups (classic and KIP-848) and share groups, singly or in batches. */
import { Effect } from "effect"
import type { Cluster } from "../wire/cluster.ts"
import { GROUP_ID_NOT_FOUND, NONE } from "../wire/protocol/errorCodes.ts"
import { BrokerError, type WireError } from "../wire/errors.ts"
import { describeShareGroupOffsets } from "../wire/messages/describeShareGroupOffsets.ts"
import { offsetFetch } from "../wire/messages/offsetFetch.ts"
import { partitionName, type SourcePartition, type TopicPartition } from "../wire/partitionName.ts"
import type { ResponseOf } from "../wire/protocol/schema.ts"
import { listRequested, type TopicLogs } from "./listOffsets.ts"
import { splitIntoChunks } from "./chunkRequests.ts"
import { describeNamedShareOffsets } from "./shareOffsetsRequest.ts"

export type GroupKind = "consumer" | "share"

/** Every record below a share group's start offset was acknowledged, archived after too many deliveries, or deleted. */
export interface ShareStartOffset extends SourcePartition {
  /**
   * A lower bound: Kafka 4.4.0 persists it only with the partition's next state change, so on an idle partition it stays
   * too low. -1 if nothing was delivered yet, or if the state is unavailable (share/shareGroupState.ts).
   */
  readonly startOffset: number
  readonly leaderEpoch: number
  /** The exact count of unprocessed records, including acquired ones. -1 if the broker does not report it (KIP-1226). */
  readonly lag: number
}

/** A group's offset in one partition. */
export interface GroupPosition extends TopicPartition {
  /** The committed offset. For a share group, the persisted start offset or `NOT_STARTED`. */
  readonly offset: number
  /** The commit metadata. */
  readonly metadata: string
  /** The leader epoch of the consumer's last record, if it has committed one. Kafka's tools and some clients do not. */
  readonly leaderEpoch?: number
  /** Share groups only: the coordinator's full response. */
  readonly share?: ShareStartOffset
}
export type Positions = ReadonlyMap<string, GroupPosition>

/** The share group is assigned the partition, but has not acknowledged, released or archived any record yet. */
export const NOT_STARTED = -1

/** The last OffsetFetch version that identifies topics by name. */
const LAST_NAMED_VERSION = 9
/** The first version that returns all of a group's topics. */
const ALL_TOPICS_VERSION = 2
/** The first version with `requireStable` (KIP-447, Kafka 2.5). The codec rejects the field in older ones. */
const REQUIRE_STABLE_VERSION = 7
/** The first version that accepts several groups (KIP-709). */
const BATCHED_VERSION = 8

export interface GroupOffsetsQuery {
  /** Default: every topic that the group knows. */
  readonly topics?: ReadonlyArray<TopicLogs>
  /** Waits for pending transactional commits. Without it an offset can be too low, but never too high. Default: true. */
  readonly requireStable?: boolean
  /**
   * Whether a partition error in this topic fails the read. If not, the partition is omitted. Default: true for consumer
   * groups, false for share groups.
   */
  readonly isRequired?: (topic: string) => boolean
}

type Fetched = ResponseOf<typeof offsetFetch> | ResponseOf<typeof offsetFetch>["groups"][number]
type Described = ResponseOf<typeof describeShareGroupOffsets>["groups"][number]
interface Outcome {
  readonly errorCode: number
  readonly errorMessage?: string | null
}

/** Applies the error policy to a group's part of a response. */
const toPositions = (
  api: string,
  groupId: string,
  group: Outcome,
  partitions: ReadonlyArray<readonly [Outcome, GroupPosition]>,
  isRequired: (topic: string) => boolean
): Positions | BrokerError => {
  const toError = ({ errorCode, errorMessage }: Outcome, subject: string) =>
    new BrokerError({ api, code: errorCode, subject, detail: errorMessage ?? null })
  const found = new Map<string, GroupPosition>()
  if (group.errorCode === GROUP_ID_NOT_FOUND) return found
  if (group.errorCode !== NONE) return toError(group, `group ${groupId}`)
  for (const [outcome, position] of partitions) {
    const name = partitionName(position.topic, position.partition)
    if (outcome.errorCode !== NONE) {
      if (isRequired(position.topic)) return toError(outcome, `group ${groupId}, ${name}`)
    } else if (position.offset >= 0 || position.share !== undefined) found.set(name, position)
  }
  return found
}

const parseConsumerOffsets = (groupId: string, group: Fetched, isRequired = (_topic: string) => true) => {
  const partitions = group.topics.flatMap(({ name: topic, partitions }) =>
    partitions.map((p) => {
      const { committedLeaderEpoch: leaderEpoch, committedOffset: offset, metadata, partitionIndex: partition } = p
      return [p, {
        topic,
        partition,
        offset,
        metadata: metadata ?? "",
        ...leaderEpoch >= 0 && { leaderEpoch }
      }] as const
    })
  )
  return toPositions(offsetFetch.name, groupId, group, partitions, isRequired)
}

const parseShareOffsets = (groupId: string, group: Described | undefined, isRequired = (_topic: string) => false) => {
  const partitions = (group?.topics ?? []).flatMap(({ partitions, topicId, topicName: topic }) =>
    partitions.map((p) => {
      const { lag, leaderEpoch, partitionIndex: partition, startOffset } = p
      const share = { topic, topicId, partition, startOffset, leaderEpoch, lag }
      return [p, { topic, partition, offset: Math.max(startOffset, NOT_STARTED), metadata: "", share }] as const
    })
  )
  return toPositions(describeShareGroupOffsets.name, groupId, group ?? { errorCode: NONE }, partitions, isRequired)
}

/** Returns a group's offsets, including `NOT_STARTED` entries. A group that does not exist has none. */
export const readGroupOffsets = (
  cluster: Cluster,
  groupId: string,
  kind: GroupKind,
  { isRequired, requireStable = true, topics: only }: GroupOffsetsQuery = {}
): Effect.Effect<Positions, WireError> => {
  const to = { kind: "group", key: groupId } as const
  const read = Effect.gen(function*() {
    if (kind === "share") {
      const response = yield* only === undefined
        ? cluster.request(to, describeShareGroupOffsets, { groups: [{ groupId, topics: null }] })
        : describeNamedShareOffsets(cluster, groupId, only)
      return parseShareOffsets(groupId, response.groups[0], isRequired)
    }
    const topics = only?.map((t) => ({ name: t.source, partitionIndexes: listRequested(t) })) ?? null
    const versions = { maxVersion: LAST_NAMED_VERSION, minVersion: topics === null ? ALL_TOPICS_VERSION : 1 }
    const response = yield* cluster.request(to, offsetFetch, (version) =>
      version < BATCHED_VERSION
        ? { groupId, topics, requireStable: requireStable && version >= REQUIRE_STABLE_VERSION }
        : { groups: [{ groupId, topics }], requireStable }, versions)
    return parseConsumerOffsets(groupId, response.groups[0] ?? response, isRequired)
  })
  return cluster.retrying(
    Effect.flatMap(read, (found) => found instanceof BrokerError ? Effect.fail(found) : Effect.succeed(found)),
    { destination: to }
  )
}

/** Returns the start offset of every partition that a share group knows. Only an error in `requiredTopics` fails it. */
export const shareStartOffsets = (
  cluster: Cluster,
  groupId: string,
  requiredTopics: ReadonlySet<string> = new Set()
): Effect.Effect<ReadonlyArray<ShareStartOffset>, WireError> =>
  Effect.map(
    readGroupOffsets(cluster, groupId, "share", { isRequired: (topic) => requiredTopics.has(topic) }),
    (found) => [...found.values()].flatMap(({ share }) => share ?? [])
  )

/** Returns a group's offsets without `NOT_STARTED` entries. A group that does not exist has none. */
export const fetchStartedOffsets = (
  cluster: Cluster,
  groupId: string,
  kind: GroupKind
): Effect.Effect<Positions, WireError> =>
  Effect.map(
    readGroupOffsets(cluster, groupId, kind),
    (found) => new Map([...found].filter(([, { offset }]) => offset !== NOT_STARTED))
  )

/** A group and its last known coordinator (null if unknown). */
export interface GroupRef {
  readonly id: string
  readonly kind: GroupKind
  readonly broker: number | null
}

const GROUPS_PER_REQUEST = 100
/** Concurrent requests. */
const CONCURRENCY = 16

/** Fetches the offsets of several groups from one coordinator. Groups with an error are omitted. */
const fetchBatch = Effect.fnUntraced(function*(
  cluster: Cluster,
  broker: number,
  { kind, requireStable }: { readonly kind: GroupKind; readonly requireStable: boolean },
  ids: ReadonlyArray<string>
): Effect.fn.Return<ReadonlyMap<string, Positions>, WireError> {
  const to = { kind: "broker", id: broker } as const
  const groups = ids.map((groupId) => ({ groupId, topics: null }))
  const results: ReadonlyArray<readonly [string, Positions | BrokerError]> = kind === "share"
    ? (yield* cluster.request(to, describeShareGroupOffsets, { groups })).groups
      .map((group) => [group.groupId, parseShareOffsets(group.groupId, group)])
    : (yield* cluster.request(
      to,
      offsetFetch,
      { groups, requireStable },
      { maxVersion: LAST_NAMED_VERSION, minVersion: BATCHED_VERSION }
    )).groups.map((group) => [group.groupId, parseConsumerOffsets(group.groupId, group)])
  return new Map(results.flatMap(([id, found]) => found instanceof BrokerError ? [] : [[id, found] as const]))
})

/**
 * Returns each group's offsets (including `NOT_STARTED` entries) or its error, and never fails. Groups are batched by
 * coordinator. Those that a batch does not resolve (coordinator moved, old broker, missing ACL) are fetched one by one.
 * For `requireStable`, see `GroupOffsetsQuery`.
 */
export const fetchOffsetsOfGroups = Effect.fnUntraced(function*(
  cluster: Cluster,
  groups: ReadonlyArray<GroupRef>,
  requireStable = true
): Effect.fn.Return<ReadonlyMap<string, Positions | WireError>> {
  const found = new Map<string, Positions | WireError>()
  const known = groups.filter(({ broker }) => broker !== null)
  const batches = [...Map.groupBy(known, ({ broker, kind }) => `${broker} ${kind}`).values()]
    .flatMap((same) => splitIntoChunks(same, () => 1, GROUPS_PER_REQUEST))
  yield* Effect.forEach(batches, (batch) => {
    const { broker, kind } = batch[0] as GroupRef
    const ids = batch.map(({ id }) => id)
    return Effect.ignore(
      Effect.map(fetchBatch(cluster, broker as number, { kind, requireStable }, ids), (results) => {
        for (const [id, positions] of results) found.set(id, positions)
      })
    )
  }, { concurrency: CONCURRENCY, discard: true })
  yield* Effect.forEach(
    groups.filter(({ id }) => !found.has(id)),
    ({ id, kind }) =>
      Effect.match(readGroupOffsets(cluster, id, kind, { requireStable }), {
        onSuccess: (positions) => void found.set(id, positions),
        onFailure: (error) => void found.set(id, error)
      }),
    { concurrency: CONCURRENCY, discard: true }
  )
  return found
})
