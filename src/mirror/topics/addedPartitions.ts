/** Finds the records that the source has deleted in partitions which were added while no process ran. No group offset shows those. */
import { Effect } from "effect"
import { findTopics } from "../../admin/findTopics.ts"
import { reachableStarts } from "../../admin/listOffsets.ts"
import { pluralize } from "../../util/plural.ts"
import { partitionNames } from "../../wire/partitionName.ts"
import { isRerouted } from "../transforms/routed.ts"
import type { ConnectedFlow } from "./connectedFlow.ts"
import type { MirroredTopic } from "./selectTopics.ts"

const describeLoss = (name: string, logStart: number): ReadonlyArray<string> => {
  if (logStart === 0) return []
  const deleted = `${name} was added on the source, which no longer has its offsets 0 to ${logStart - 1}`
  const records = `up to ${pluralize(logStart, "record")}`
  return [`${deleted}. They were deleted before the flow had read them, so ${records} may be missing on the target`]
}

/** `topics` were mirrored before. Call it before their target topics get the new partitions. */
export const findLossesInAddedPartitions = Effect.fnUntraced(
  function*(
    { chain, clusters: { source, target } }: Pick<ConnectedFlow, "chain" | "clusters">,
    topics: ReadonlyArray<MirroredTopic>
  ) {
    if (topics.length === 0) return []
    const onTarget = yield* findTopics(target, topics.map((topic) => topic.target))
    const countOnTarget = (topic: MirroredTopic): number => onTarget.get(topic.target)?.partitions.length ?? Infinity
    const grown = topics.filter((topic) => topic.partitions > countOnTarget(topic) && !isRerouted(chain, topic))
    if (grown.length === 0) return []
    const { found: starts } = yield* reachableStarts(source, grown)
    return grown.flatMap((topic) => partitionNames(topic.source, topic.partitions).slice(countOnTarget(topic)))
      .flatMap((name) => describeLoss(name, starts.get(name) ?? 0))
  },
  // The refresh reports a topic that it cannot describe.
  Effect.orElseSucceed((): ReadonlyArray<string> => [])
)
