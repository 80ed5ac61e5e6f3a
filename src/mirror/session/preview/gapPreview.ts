/** Detects source gaps for `check` and `promote`, with the code and the policy of a starting flow. */
import { Deferred, Effect } from "effect"
import { offsetModeOf } from "../../../config/offsetMode.ts"
import type { ResolvedFlow } from "../../../config/types.ts"
import { readGroupProgress } from "../../../kafka/admin/groupProgress.ts"
import { reachableStarts } from "../../../kafka/admin/listOffsets.ts"
import type { ControlRecords } from "../../state/controlTopic/recordKind.ts"
import type { GuardContext } from "../../tasks/guards/facts.ts"
import { watchSourceGaps } from "../../tasks/guards/sourceGap.ts"
import type { GapStore } from "../../state/progress/gapPolicy.ts"
import { isPurged } from "../../state/progress/purges.ts"
import { type FoundGap, toFoundGap } from "../../state/progress/sourceGaps.ts"
import { type GapMonitor, makeSourceMonitor } from "../../state/progress/sourceMonitor.ts"
import type { GapContext } from "../../state/progress/unseenGaps.ts"
import { FlowState } from "../../status/flowState.ts"
import { listSourcePartitions, type MirroredTopic } from "../../state/topics/selectTopics.ts"
import type { Log } from "../../../util/log.ts"
import { between, size, subtract, union } from "../../../util/offsetRanges.ts"
import type { Cluster } from "../../../kafka/wire/cluster.ts"
import { partitionNameOf } from "../../../kafka/wire/partitionName.ts"

/** Keeps what is written in memory. */
export const makePreviewStore = (stored: ControlRecords): GapStore => {
  const records = new Map(stored)
  return {
    cached: () => records,
    read: Effect.succeed(records),
    write: (entries) =>
      Effect.sync(() => {
        for (const [key, value] of entries) {
          if (value === null) records.delete(key)
          else records.set(key, value)
        }
      })
  }
}

/** A running consumer gets OFFSET_OUT_OF_RANGE at its first fetch. A command does not fetch, so it compares offsets. */
const reportConsumerGaps = Effect.fnUntraced(function*(
  { cluster, gapRules, groupId, mirroredBefore, policy }: GapMonitor,
  { doneIn }: GapContext,
  topics: ReadonlyArray<MirroredTopic>
) {
  const logStarts = (yield* reachableStarts(cluster, topics)).found
  const committed = yield* readGroupProgress("consumer", cluster, groupId, topics)
  const gaps: Array<FoundGap> = []
  for (const at of topics.filter(({ source }) => gapRules.isWatched(source)).flatMap(listSourcePartitions)) {
    const name = partitionNameOf(at)
    const [position = Infinity, to = 0] = [committed.get(name)?.position, logStarts.get(name)]
    if (position >= to || (yield* isPurged(cluster, { ...at, to }))) continue
    const done = union(yield* doneIn(at), mirroredBefore(at))
    const lost = subtract(between(position, to), union(done, gapRules.listAccounted(at)))
    if (lost[0] === undefined) continue
    gaps.push(toFoundGap({ ...at, from: lost[0].first, to, atLeast: size(lost), atMost: size(lost) }))
  }
  yield* policy.report(gaps)
})

/** `warn` receives the gaps that would not stop the flow. */
export const makeSourceGapFinder = (
  flow: ResolvedFlow,
  source: Cluster,
  store: GapStore,
  warn: (message: string) => void
): GuardContext["findSourceGap"] =>
  Effect.fnUntraced(function*(context, topics) {
    const mode = flow.groupProtocol.value
    const log: Log = (level, message) => level === "warn" ? warn(message) : undefined
    const state = new FlowState({ ...flow, mode, lanes: 0, wanted: flow.deliveryGuarantee, nowMs: 0 })
    const run = { flow, state, log, metrics: { sourceGap: () => undefined }, gap: yield* Deferred.make<string>() }
    const monitor = makeSourceMonitor(run, source, null, store)
    const resumesFromGroup = mode === "consumer" && !offsetModeOf(flow).resumesFromTarget
    if (resumesFromGroup && topics.length > 0) yield* reportConsumerGaps(monitor, context, topics)
    return yield* watchSourceGaps(monitor)(context, topics)
  })
