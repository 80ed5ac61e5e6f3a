/** Reads how far a flow's group has come, for a caller that waits until it has passed an offset. */
import { Effect } from "effect"
import { readEndOffsets } from "../../kafka/admin/endOffsets.ts"
import { type ProgressMap, readGroupProgress } from "../../kafka/admin/groupProgress.ts"
import { listReachableEndOffsets } from "../../kafka/admin/listOffsets.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { topicIn } from "../../kafka/wire/partitionName.ts"
import type { RangeSet } from "../../util/offsetRanges.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import { accountFor } from "../../flow/account.ts"
import type { SourceMonitor } from "../gaps/sourceMonitor.ts"

/** A share group's start offset is stale, so its position also follows from its lag, and from what is `acknowledged`. */
export const readPositions = Effect.fnUntraced(function*(
  { cluster, committed, groupId, mode }: Pick<SourceMonitor, "cluster" | "committed" | "groupId" | "mode">,
  topics: ReadonlyArray<MirroredTopic>,
  acknowledged?: (name: string) => RangeSet
): Effect.fn.Return<ProgressMap, WireError> {
  if (mode !== "share") return yield* readGroupProgress(mode, cluster, groupId, topics)
  const { high, stable } = yield* readEndOffsets(cluster, topics, { readCommitted: committed })
  const progress = yield* readGroupProgress(mode, cluster, groupId, topics)
  // If a transaction has ended meanwhile, the lag no longer includes all the records that it held back.
  const open = new Set(stable.entries().filter(([name, end]) => high.get(name) !== end).map(([name]) => topicIn(name)))
  const withOpen = topics.filter(({ source }) => open.has(source))
  const stableNow = withOpen.length === 0
    ? stable
    : (yield* listReachableEndOffsets(cluster, withOpen, { readCommitted: committed })).found
  return new Map(
    progress.entries().map(([name, { lag, position }]) => {
      const end = stable.get(name) ?? position
      const highWatermark = high.get(name)
      const isLagValid = highWatermark === end || (highWatermark !== undefined && stableNow.get(name) === end)
      const shareLag = isLagValid ? lag : null
      const account = accountFor({ position, logStart: 0, end, highWatermark, shareLag, done: acknowledged?.(name) })
      return [name, { position: account.position, lag }]
    })
  )
})
