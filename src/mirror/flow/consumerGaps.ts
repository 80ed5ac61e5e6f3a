/** Consumer mode: takes a position that the source no longer has to the gap policy. */
import { Effect } from "effect"
import type { GapError } from "../../kafka/group/errors.ts"
import { firstUncovered, type RangeSet } from "../../util/offsetRanges.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { partitionNameOf, type SourcePartition } from "../../kafka/wire/partitionName.ts"
import { describeNotReplayed } from "../state/commandRecords/replays.ts"
import { isPurged } from "../state/progress/purges.ts"
import type { GapMonitor } from "../state/progress/sourceMonitor.ts"

/** Returns the offset after the first deleted offsets that need no report, or `gap.from` if there are none. */
const skipHarmless = Effect.fnUntraced(function*(monitor: GapMonitor, at: SourcePartition, { from, to }: GapError) {
  if (yield* isPurged(monitor.cluster, { ...at, to })) return to
  const skip = (offsets: RangeSet): number => Math.min(firstUncovered(offsets, from), to)
  const accountedEnd = skip(monitor.gapRules.listAccounted(at))
  if (accountedEnd > from) return accountedEnd
  const mirroredEnd = skip(monitor.mirroredBefore(at))
  if (mirroredEnd > from) monitor.log("warn", describeNotReplayed(partitionNameOf(at), from, mirroredEnd))
  return mirroredEnd
})

/** Returns the offset at which the consumer resumes, or null if the flow stops. */
export const resolveConsumerGap = Effect.fnUntraced(function*(
  monitor: GapMonitor,
  topicId: string,
  gap: GapError
): Effect.fn.Return<number | null, WireError> {
  const { count: records, from, kind, message, partition, to, topic } = gap
  const at = { topic, topicId, partition }
  const next = kind === "expired" ? yield* skipHarmless(monitor, at, gap) : from
  if (next > from) return next
  const range = kind === "expired"
    ? { kind: "deleted" as const, from, to }
    : { kind: "rewound" as const, from: to, to: from }
  yield* monitor.policy.report([{ ...at, ...range, records, message, isAccepted: false }])
  return (yield* monitor.policy.stopReason) === null ? to : null
})
