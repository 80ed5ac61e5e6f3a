/** What the setting `partitioning` means for a flow's target topics. Pure. */
import { isPlacedByKey } from "../config/partitioning.ts"
import { isUserCode } from "../config/transforms.ts"
import type { ResolvedFlow } from "../config/types.ts"
import type { ControlRecord, ControlRecords } from "../flow/control/recordKind.ts"
import { findLastPartitionCount, planPartitioning } from "../flow/state/placement.ts"
import { partitionIndexes } from "../kafka/wire/partitionName.ts"
import { listOtherRoutes } from "../mirror/transforms/routed.ts"
import { listFurtherRoutes } from "./namedRoutes.ts"
import type { MirroredTopic } from "./selectTopics.ts"

/**
 * The partitions that a target topic must have. `existing` is 0 if it is missing. A topic whose records are placed by key keeps its
 * count, also when it is recreated, because another one would move its keys.
 */
export const countNeededPartitions = (
  flow: ResolvedFlow,
  records: ControlRecords,
  { partitions, target }: Pick<MirroredTopic, "partitions" | "target">,
  existing: number
): number => {
  if (!isPlacedByKey(flow)) return partitions
  return existing > 0 ? existing : findLastPartitionCount(records, target) ?? partitions
}

/** The target partitions that may have copies of a source partition's records. */
export const listCopyPartitions = (flow: ResolvedFlow, partition: number, targetCount: number): ReadonlyArray<number> =>
  isPlacedByKey(flow) ? partitionIndexes(targetCount) : [partition]

/** Lists each topic once for each target topic in which the flow places its records. */
export const listPlacedRoutes = (
  flow: ResolvedFlow,
  records: ControlRecords,
  topics: ReadonlyArray<MirroredTopic>
): ReadonlyArray<MirroredTopic> => [
  ...topics,
  ...flow.transforms.some(isUserCode) ? listFurtherRoutes(records, topics) : listOtherRoutes(topics)
]

/** Stores the flow's partitioning for these topics. That must precede their routes, or a restart would take it for a change. */
export const planPlacements = (
  flow: ResolvedFlow,
  records: ControlRecords,
  topics: ReadonlyArray<MirroredTopic>
): ReadonlyArray<ControlRecord> =>
  listPlacedRoutes(flow, records, topics)
    .flatMap(({ target }) => planPartitioning(records, target, flow.partitioning ?? "source"))
