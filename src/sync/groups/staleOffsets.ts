/**
 * Finds the committed offsets that a group has reached in a source log before it was truncated. Such an offset shows which lost
 * records the group has read, and says nothing about the records that have replaced them.
 *
 * A consumer commits the leader epoch of its last record. If that epoch now ends before the offset, the consumer goes back to the
 * epoch's end (KIP-320). Without an epoch, an offset is known to be stale only while it is past the end of the log.
 */
import { Effect } from "effect"
import { findReplay } from "../../flow/state/replays.ts"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import { type EpochEnd, readEpochEnds } from "../../kafka/admin/epochEnds.ts"
import type { GroupPosition, Positions } from "../../kafka/admin/groupOffsets.ts"
import { listReachableHighWatermarks } from "../../kafka/admin/listOffsets.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { partitionNameOf } from "../../kafka/wire/partitionName.ts"
import { findReusedFrom, listStoredGaps, type StoredGap } from "../../flow/state/storedGaps.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import { type Observed, toKnown, toUnknown } from "../../flow/findings/observed.ts"

/** Returns a group's position in the present log: its offset or, if that is stale, where the log diverges from the one it has read. */
export type FindPosition = (at: GroupPosition) => Observed<number>

const UNCHECKED = "whether its offset precedes the truncation of the source's log could not be determined"
const READ_TIMEOUT = "5 seconds"

/** By partition name. Until the replay is ordered, the offset map still describes the lost log. */
const indexTruncations = (records: ControlRecords, topics: ReadonlyMap<string, MirroredTopic>) =>
  new Map(
    listStoredGaps(records)
      .filter((gap) => gap.kind === "truncated" && topics.get(gap.topic)?.sourceId === gap.topicId)
      .filter((gap) => findReplay(records, gap) !== null)
      .map((gap) => [partitionNameOf(gap), gap])
  )

const orEmpty = <A>(reading: Effect.Effect<ReadonlyMap<string, A>, WireError>) =>
  reading.pipe(Effect.timeout(READ_TIMEOUT), Effect.orElseSucceed((): ReadonlyMap<string, A> => new Map()))

/** By partition name and epoch, as `readEpochEnds` gives them. A request takes one epoch for each partition. */
const readCommittedEpochs = Effect.fnUntraced(function*(source: Cluster, offsets: ReadonlyArray<GroupPosition>) {
  const requested = new Map(
    offsets.flatMap(({ leaderEpoch: epoch, partition, topic }) =>
      epoch === undefined ? [] : [[`${partitionNameOf({ topic, partition })} ${epoch}`, { topic, partition, epoch }]]
    )
  )
  const byPartition = [...Map.groupBy(requested.values(), partitionNameOf).values()]
  const found = new Map<string, EpochEnd | null>()
  for (let n = 0; byPartition.some(({ length }) => n < length); n++) {
    const round = byPartition.flatMap((epochs) => epochs[n] ?? [])
    const ends = yield* orEmpty(readEpochEnds(source, round))
    for (const at of round) {
      const end = ends.get(partitionNameOf(at))
      if (end !== undefined) found.set(`${partitionNameOf(at)} ${at.epoch}`, end)
    }
  }
  return found
})

/** A new leader's high watermark can briefly be too low (KIP-207), so only the offsets that the lost log had reached count. */
const mayBePastEnd = ({ leaderEpoch, offset }: GroupPosition, { from, to }: StoredGap): boolean =>
  leaderEpoch === undefined && offset > from && offset <= to

/** Call it after reading the offsets. Sends no request unless one of them is in a log that was truncated. */
export const readDivergences = Effect.fnUntraced(function*(
  source: Cluster,
  records: ControlRecords,
  topics: ReadonlyMap<string, MirroredTopic>,
  sourceOffsets: ReadonlyMap<string, Positions>
): Effect.fn.Return<FindPosition> {
  const truncations = indexTruncations(records, topics)
  if (truncations.size === 0) return ({ offset }) => toKnown(offset)
  /** The partition's truncation, if the group's offset is past the first offset that the source has reused. */
  const findTruncation = (at: GroupPosition): StoredGap | undefined => {
    const gap = truncations.get(partitionNameOf(at))
    return gap !== undefined && at.offset > findReusedFrom(records, gap, 0) ? gap : undefined
  }
  const offsets = [...sourceOffsets.values().flatMap((positions) => positions.values().filter(findTruncation))]
  const epochEnds = yield* readCommittedEpochs(source, offsets)
  const withoutEpoch = offsets.filter((at) => {
    const gap = findTruncation(at)
    return gap !== undefined && mayBePastEnd(at, gap)
  })
  const logs = [...new Set(withoutEpoch.flatMap(({ topic }) => topics.get(topic) ?? []))]
  const ends = logs.length === 0
    ? new Map<string, number>()
    : yield* orEmpty(Effect.map(listReachableHighWatermarks(source, logs), ({ found }) => found))
  return (at) => {
    const gap = findTruncation(at)
    const name = partitionNameOf(at)
    if (gap === undefined) return toKnown(at.offset)
    if (at.leaderEpoch === undefined) {
      const end = ends.get(name)
      const isPastEnd = mayBePastEnd(at, gap) && end !== undefined && end < at.offset
      return toKnown(isPastEnd ? gap.from : at.offset)
    }
    const found = epochEnds.get(`${name} ${at.leaderEpoch}`)
    if (found === undefined) return toUnknown(UNCHECKED)
    return toKnown(found === null ? at.offset : Math.min(found.end, at.offset))
  }
})
