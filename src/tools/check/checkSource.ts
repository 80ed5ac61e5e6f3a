/** Detects source gaps for `check` with the code that a starting flow uses, but on state that is then discarded. */
import { Deferred, Effect } from "effect"
import type { ResolvedFlow } from "../../config/types.ts"
import { readGroupProgress } from "../../admin/groupProgress.ts"
import { reachableStarts } from "../../admin/listOffsets.ts"
import type { GuardContext } from "../../mirror/guards/facts.ts"
import { watchSourceGaps } from "../../mirror/guards/sourceGap.ts"
import { isPurged } from "../../mirror/progress/purges.ts"
import { makeSourceMonitor } from "../../mirror/progress/sourceMonitor.ts"
import { TruncationWatch } from "../../mirror/progress/truncation.ts"
import { FlowState } from "../../mirror/status/flowState.ts"
import type { Log } from "../../util/log.ts"
import type { BindingName } from "../../txn/binding.ts"
import { between, size, subtract, union } from "../../util/offsetRanges.ts"
import type { Cluster } from "../../wire/cluster.ts"
import { partitionNames } from "../../wire/partitionName.ts"

/** `warn` receives the gaps that would not stop the flow. */
export const previewSourceGaps = (
  flow: ResolvedFlow,
  source: Cluster,
  binding: BindingName | null,
  warn: (message: string) => void
) =>
  Effect.map(Deferred.make<string>(), (gap) => {
    const mode = flow.groupProtocol.value
    const log: Log = (level, message) => level === "warn" ? warn(message) : undefined
    const state = new FlowState({ ...flow, mode, lanes: 0, wanted: flow.deliveryGuarantee, nowMs: 0 })
    const metrics = { sourceGap: () => undefined }
    const monitor = makeSourceMonitor({ flow, state, metrics, log, gap }, source, binding)
    const findGap = watchSourceGaps({ ...monitor, truncations: new TruncationWatch(source) }, gap)
    // A running consumer gets OFFSET_OUT_OF_RANGE at its first fetch. `check` does not fetch, so it compares offsets.
    const findConsumerGap: GuardContext["findSourceGap"] = Effect.fnUntraced(function*(topics, mirrored, unseen) {
      if (topics.length === 0) return null
      const logStarts = (yield* reachableStarts(source, topics)).found
      const committed = yield* readGroupProgress("consumer", source, flow.groupId, topics)
      const { findAcceptedEnd, isWatched, listHarmless } = mirrored.gapRules
      for (const { partitions, source: topic, sourceId: topicId } of topics.filter((one) => isWatched(one.source))) {
        for (const [partition, name] of partitionNames(topic, partitions).entries()) {
          const [from = Infinity, to = 0] = [committed.get(name)?.position, logStarts.get(name)]
          if (from >= to || (yield* isPurged(source, { topic, partition, to }))) continue
          const at = { topic, topicId, partition }
          const done = union(binding === "ledger" ? yield* mirrored.doneIn(at) : [], mirrored.mirroredBefore(at))
          const lost = size(subtract(between(from, to), union(done, listHarmless(at))))
          if (lost > 0) {
            monitor.onGap({ topic, partition, from, to, atLeast: lost, atMost: lost }, to <= findAcceptedEnd(at))
          }
        }
      }
      return yield* findGap(topics, mirrored, unseen)
    })
    return mode === "share" ? findGap : findConsumerGap
  })
