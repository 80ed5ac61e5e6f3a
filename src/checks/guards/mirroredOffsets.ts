/**
 * How far a flow has mirrored its source topics, according to its group and its ledger.
 * Source end offsets are read before the group's offsets, so that records appended in between do not count as processed.
 */
import { Effect } from "effect"
import { type Progress, readGroupProgress } from "../../kafka/admin/groupProgress.ts"
import { listReachableHighWatermarks } from "../../kafka/admin/listOffsets.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { partitionIndexes, partitionName } from "../../kafka/wire/partitionName.ts"
import { mirroredEndOffset, readFlowLedger } from "../../txn/ledger/readLedger.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import type { FlowEnds } from "./facts.ts"

/** For each partition of a topic, the first offset that is not processed. */
export type MirroredOffsets = (topic: MirroredTopic) => ReadonlyArray<number>

/** Whether the source still has a record below these offsets. `logStarts` is keyed by partition name. */
export const isRetained = (
  { source }: MirroredTopic,
  offsets: ReadonlyArray<number>,
  logStarts: ReadonlyMap<string, number>
): boolean => offsets.some((offset, partition) => offset > (logStarts.get(partitionName(source, partition)) ?? 0))

/**
 * Estimates how far the group has processed. A share group's start offset trails its progress, so end offset minus lag may be
 * closer.
 */
const estimateOffset = ({ lag, position }: Progress, end: number | undefined): number =>
  lag === null || end === undefined ? position : Math.max(position, end - lag)

/** `needsLedger` decides from the group's offsets whether to read the ledger too, which can take long. */
export const readMirroredOffsets = Effect.fnUntraced(function*(
  { clusters: { source, sourceId, target }, flow }: FlowEnds,
  topics: ReadonlyArray<MirroredTopic>,
  needsLedger: (groupOffsets: MirroredOffsets) => boolean
): Effect.fn.Return<MirroredOffsets, WireError> {
  // Read the end offsets before the group's lag. Otherwise a record appended in between would count as processed.
  const ends = (yield* listReachableHighWatermarks(source, topics)).found
  const progress = yield* readGroupProgress(flow.groupProtocol.value, source, flow.groupId, topics)
  const groupOffsets: MirroredOffsets = ({ partitions, source: name }) =>
    partitionIndexes(partitions).map((partition) => {
      const at = partitionName(name, partition)
      const known = progress.get(at)
      return known === undefined ? 0 : estimateOffset(known, ends.get(at))
    })
  if (!needsLedger(groupOffsets)) return groupOffsets
  const ledger = yield* readFlowLedger(target, flow.name)
  if (ledger.kind !== "read") return groupOffsets
  return (topic) =>
    groupOffsets(topic).map((offset, partition) => {
      const at = { topic: topic.source, topicId: topic.sourceId, partition }
      return Math.max(offset, mirroredEndOffset(ledger.state, sourceId, at))
    })
})
