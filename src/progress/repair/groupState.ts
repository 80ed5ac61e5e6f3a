/** Reads the offsets that a flow's group has passed, and its members. */
import { Effect } from "effect"
import { readPassedOffsets } from "../../share/shareGroupState.ts"
import type { SourceRanges } from "../../txn/ledger/bypassPeriods.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { coordinatorOf, describeShareGroup, orNullIfMissing } from "../../kafka/admin/describeGroups.ts"
import { between, endOf, type RangeSet, union } from "../../util/offsetRanges.ts"
import { listReachableEndOffsets } from "../../kafka/admin/listOffsets.ts"
import { readGroupProgress } from "../../kafka/admin/groupProgress.ts"
import { type MirroredTopic, listSourcePartitions } from "../../topics/selectTopics.ts"
import { partitionNameOf, type SourcePartition } from "../../kafka/wire/partitionName.ts"
import type { SharedLedger } from "../../txn/ledger/sharedLedger.ts"
import type { ControlLog } from "../../flow/control/controlLog.ts"
import type { Log } from "../../util/log.ts"

export interface GroupOptions {
  readonly source: Cluster
  readonly groupId: string
  readonly mode: "share" | "consumer"
  readonly readCommitted: boolean
  readonly topics: () => ReadonlyArray<MirroredTopic>
}

export const countPartitions = ({ topics }: Pick<GroupOptions, "topics">): number =>
  topics().reduce((sum, { partitions }) => sum + partitions, 0)

/** What the steps before a flow's first lane need to know of the flow and its source group. */
export interface FlowGroup extends GroupOptions {
  readonly target: Cluster
  readonly flow: string
  /** auto.offset.reset */
  readonly offsetReset: string
  /** The first offset of a partition that the flow must mirror. Null if unknown. */
  readonly firstOffset: (at: SourcePartition) => number | null
  readonly controlLog: ControlLog
  readonly log: Log
}

export interface LedgerGroup extends FlowGroup {
  readonly ledger: SharedLedger
  /** The share group member ids of this process's lanes. */
  readonly ownMembers: () => ReadonlyArray<string>
  /** on.ledger.lost */
  readonly onLedgerLost: "fail" | "adopt"
  /** Reads the backlog. Null unless the flow has last run in share mode without the ledger. */
  readonly readBacklog?: Effect.Effect<((at: SourcePartition) => RangeSet) | null, WireError>
}

export interface PassedPartition extends SourceRanges {
  /** How many more offsets are passed than `ranges` lists; the source does not report which. Null if the number is unknown too. */
  readonly beyond: number | null
}

/** The upper limit of in-flight records in a share partition (group.share.max.partition.max.record.locks). */
const MAX_IN_FLIGHT = 10_000

const readShareProgress = Effect.fnUntraced(function*({ groupId, readCommitted, source, ...options }: GroupOptions) {
  const topics = options.topics()
  const { found, missing } = yield* listReachableEndOffsets(source, topics, { readCommitted })
  const passed = yield* readPassedOffsets(source, groupId, new Set(topics.map((t) => t.source)), found)
  // A partition that the group has started needs its end offset, or the result would be incomplete.
  for (const at of passed) {
    const unknown = missing.get(partitionNameOf(at))
    if (unknown !== undefined) return yield* Effect.fail(unknown)
  }
  return passed
})

/** In a consumer group, every record below the committed offset is mirrored. */
const readConsumerProgress = Effect.fnUntraced(function*(options: GroupOptions) {
  const topics = options.topics()
  const found = yield* readGroupProgress("consumer", options.source, options.groupId, topics)
  return topics.flatMap(listSourcePartitions).flatMap((at) => {
    const position = found.get(partitionNameOf(at))?.position ?? 0
    return position <= 0 ? [] : [{ ...at, ranges: between(0, position), beyond: 0 }]
  })
})

/** Reads the offsets that the group has certainly passed, which is a lower bound. */
export const readPassedPartitions = (
  options: GroupOptions
): Effect.Effect<ReadonlyArray<PassedPartition>, WireError> =>
  options.mode === "share" ? readShareProgress(options) : readConsumerProgress(options)

/** An upper bound: adds every offset that may be passed, up to the in-flight limit of a share partition. */
export const toUpperBound = (passed: ReadonlyArray<PassedPartition>): ReadonlyArray<SourceRanges> =>
  passed.map(({ beyond, ranges, ...at }) => {
    if (beyond === 0) return { ...at, ranges }
    const first = endOf(ranges)
    return { ...at, ranges: union(ranges, between(first, first + MAX_IN_FLIGHT)) }
  })

/** The member ids of a share group. Empty for a consumer group: its committed offsets already show what every member has mirrored. */
export const readMemberIds = (
  { groupId, mode, source }: Pick<GroupOptions, "source" | "groupId" | "mode">
): Effect.Effect<ReadonlyArray<string>, WireError> => {
  if (mode === "consumer") return Effect.succeed([])
  return Effect.map(
    source.retrying(orNullIfMissing(describeShareGroup(source, groupId)), { destination: coordinatorOf(groupId) }),
    (group) => group === null ? [] : group.members.map(({ memberId }) => memberId)
  )
}
