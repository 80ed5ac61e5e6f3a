/** Finds a consumer group's source gaps without fetching. A lane that fetches gets OFFSET_OUT_OF_RANGE instead. */
import { Effect } from "effect"
import { readGroupProgress } from "../../admin/groupProgress.ts"
import { reachableEnds, reachableStarts } from "../../admin/listOffsets.ts"
import { between, size, subtract, union } from "../../util/offsetRanges.ts"
import { partitionNameOf } from "../../wire/partitionName.ts"
import { listSourcePartitions, type MirroredTopic } from "../topics/selectTopics.ts"
import type { ProgressTracker, SourceMonitor } from "./lag.ts"
import { isPurged } from "./purges.ts"

/** The partitions that will not be fetched: all in `check`, and those without records in `run --until-caught-up`. */
export type Unfetched = "all" | "emptied"

export const reportCommittedGaps = Effect.fnUntraced(function*(
  parts: SourceMonitor & Required<Pick<ProgressTracker, "doneIn" | "gapRules" | "mirroredBefore">>,
  topics: ReadonlyArray<MirroredTopic>,
  unfetched: Unfetched
) {
  const { cluster, doneIn, gapRules, groupId, mirroredBefore, onGap } = parts
  const watched = topics.filter(({ source }) => gapRules.isWatched(source))
  if (watched.length === 0) return
  const starts = (yield* reachableStarts(cluster, watched)).found
  const ends = unfetched === "all" ? null : (yield* reachableEnds(cluster, watched, parts.committed)).found
  const committed = yield* readGroupProgress("consumer", cluster, groupId, watched)
  for (const at of watched.flatMap(listSourcePartitions)) {
    const name = partitionNameOf(at)
    const [from = Infinity, to = 0] = [committed.get(name)?.position, starts.get(name)]
    const isFetched = ends !== null && (ends.get(name) ?? Infinity) > to
    if (from >= to || isFetched || (yield* isPurged(cluster, { ...at, to }))) continue
    const done = union(yield* doneIn(at), mirroredBefore(at))
    const lost = size(subtract(between(from, to), union(done, gapRules.listHarmless(at))))
    if (lost > 0) onGap({ ...at, from, to, atLeast: lost, atMost: lost }, to <= gapRules.findAcceptedEnd(at))
  }
})
