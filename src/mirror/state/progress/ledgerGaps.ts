/**
 * Finds source gaps by comparing the ledger with the log start offsets. The broker moves a share group past a gap at the next
 * fetch, and the process may die before it has stored anything. A new group, as after a switch of mode, shows no gap either.
 */
import { Effect } from "effect"
import { readGroupProgress } from "../../../kafka/admin/groupProgress.ts"
import { startOf } from "../../../config/flowStart.ts"
import { offsetModeOf } from "../../../config/offsetMode.ts"
import type { ResolvedFlow } from "../../../config/types.ts"
import { between, endOf, intersect, type RangeSet, size, subtract, union } from "../../../util/offsetRanges.ts"
import type { Cluster } from "../../../kafka/wire/cluster.ts"
import type { WireError } from "../../../kafka/wire/errors.ts"
import { partitionNameOf, partitionNames, type SourcePartition } from "../../../kafka/wire/partitionName.ts"
import { findReplay, mirroredBefore } from "../commandRecords/replays.ts"
import type { ControlRecord, ControlRecords } from "../controlTopic/recordKind.ts"
import { LogStartsRecord } from "../topics/controlRecords.ts"
import { listSourcePartitions, type MirroredTopic } from "../topics/selectTopics.ts"
import { firstOffsetToMirror } from "../topics/topicIds.ts"
import { makeGapRules } from "./gapRules.ts"
import { isPurged } from "./purges.ts"
import { type FoundGap, toFoundGap } from "./sourceGaps.ts"
import { GapBaselineRecord } from "./storedGaps.ts"
import type { GapContext, LogStarts } from "./unseenGaps.ts"

const wantsLedger = (flow: ResolvedFlow): boolean =>
  flow.deliveryGuarantee === "exactly-once" && !offsetModeOf(flow).resumesFromTarget

/** The first offset to compare: 0 in a partition that was added later, and never one that unseenGaps.ts has accounted for. */
const readBaseline = (records: ControlRecords, { partition, topic, topicId }: SourcePartition): number | null => {
  const offsets = GapBaselineRecord.get(records, [topic, topicId])
  if (offsets === undefined || offsets[partition] === null) return null
  return Math.max(offsets[partition] ?? 0, LogStartsRecord.get(records, [topic, topicId])?.[partition] ?? 0)
}

/** The records for the topics that lack a baseline. Write them only after a share group's offsets were checked for gaps. */
export const planBaselines = (
  flow: ResolvedFlow,
  records: ControlRecords,
  topics: ReadonlyArray<MirroredTopic>,
  starts: LogStarts
): ReadonlyArray<ControlRecord> =>
  !wantsLedger(flow) ? [] : topics.flatMap(({ partitions, source, sourceId }) => {
    const stored = GapBaselineRecord.get(records, [source, sourceId])
    if (stored?.includes(null) === false) return []
    const offsets = partitionNames(source, partitions).map((name, n) => stored?.[n] ?? starts.get(name) ?? null)
    return [GapBaselineRecord.make([source, sourceId], offsets)]
  })

/** Returns the gap, if there is one, among the offsets that the ledger lacks. Its bounds are those of sourceGaps.ts. */
export const findGapAmong = (
  source: Cluster,
  records: ControlRecords,
  at: SourcePartition,
  { logStart, missing }: { readonly missing: RangeSet; readonly logStart: number },
  baseline = readBaseline(records, at)
): Effect.Effect<ReadonlyArray<FoundGap>, WireError> => {
  const deleted = intersect(missing, between(baseline ?? logStart, logStart))
  const accounted = union(makeGapRules(() => records).listAccounted(at), mirroredBefore(findReplay(records, at)))
  const lost = subtract(deleted, accounted)
  if (lost[0] === undefined) return Effect.succeed([])
  const to = endOf(lost)
  const bounds = { atLeast: to === logStart ? size(lost.slice(-1)) : 0, atMost: size(lost) }
  const gap = toFoundGap({ ...at, from: lost[0].first, to, ...bounds })
  return Effect.map(isPurged(source, gap), (isHarmless) => isHarmless ? [] : [gap])
}

/** The ledger must be read after `starts`. */
export const findLedgerGaps = Effect.fnUntraced(function*(
  { clusters: { source }, doneIn, flow, isLedgerComplete }: GapContext,
  records: ControlRecords,
  topics: ReadonlyArray<MirroredTopic>,
  starts: LogStarts
): Effect.fn.Return<ReadonlyArray<FoundGap>, WireError> {
  if (!wantsLedger(flow)) return []
  const mode = flow.groupProtocol.value
  const { isWatched } = makeGapRules(() => records)
  const progress = yield* Effect.cached(readGroupProgress(mode, source, flow.groupId, topics))
  const gaps: Array<FoundGap> = []
  for (const at of topics.filter((topic) => isWatched(topic.source)).flatMap(listSourcePartitions)) {
    const logStart = starts.get(partitionNameOf(at)) ?? 0
    const baseline = readBaseline(records, at)
    const accounted = baseline ?? LogStartsRecord.get(records, [at.topic, at.topicId])?.[at.partition] ?? Infinity
    // A replay reports what has expired when it starts.
    if (logStart <= accounted || findReplay(records, at)?.start === null) continue
    // A consumer finds the gap when it fetches. Without a baseline, the group may have passed it under an earlier release.
    if ((mode === "consumer" || baseline === null) && (yield* progress).has(partitionNameOf(at))) continue
    if (!(yield* isLedgerComplete)) return []
    const done = yield* doneIn(at)
    // unseenGaps.ts covers a partition that the flow has not read.
    if (done.length === 0 && !(yield* progress).has(partitionNameOf(at))) continue
    const first = firstOffsetToMirror(records, startOf(flow, at.topic), at) ?? done[0]?.first ?? logStart
    const missing = subtract(between(first, logStart), done)
    // An earlier release has passed every gap that precedes a mirrored offset.
    const from = baseline ?? Math.max(accounted, endOf(done))
    gaps.push(...yield* findGapAmong(source, records, at, { missing, logStart }, from))
  }
  return gaps
})
