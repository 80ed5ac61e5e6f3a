/** Builds a group's start offsets. The other files of this folder decide what they are. */
import type { GroupPosition } from "../../../kafka/admin/groupOffsets.ts"
import type { TopicLogs } from "../../../kafka/admin/listOffsets.ts"
import { partitionNames } from "../../../kafka/wire/partitionName.ts"

/**
 * Leaves a topic out if the offset of any partition is unknown (null or undefined): a group that knows some partitions starts
 * the others at their first record (KAFKA-20742).
 */
export const planPositions = <Topic extends TopicLogs>(
  topics: ReadonlyArray<Topic>,
  offsetOf: (name: string, partition: number, topic: Topic) => number | "unchanged" | null | undefined
): ReadonlyArray<GroupPosition> =>
  topics.flatMap((topic) => {
    const offsets = partitionNames(topic.source, topic.partitions).map((name, n) => offsetOf(name, n, topic) ?? null)
    return offsets.includes(null) ?
      [] :
      offsets.flatMap((offset, partition) =>
        typeof offset === "number" ? [{ topic: topic.source, partition, offset, metadata: "" }] : []
      )
  })
