/** The stages that bring the target's topic configs up to date, and compare the keys of compacted topics. */
import { Effect } from "effect"
import { CommandError } from "../../mirror/commands/sender.ts"
import { applyPendingConfigs } from "../../mirror/failover/configs.ts"
import { isComparable } from "../../mirror/failover/topicInventory.ts"
import { requireKnown } from "../../mirror/findings/observed.ts"
import { describeGap } from "../../mirror/progress/sourceGaps.ts"
import { findUnseenGaps } from "../../mirror/progress/unseenGaps.ts"
import { buildChain } from "../../mirror/transforms/build.ts"
import { compareDoubtfulKeys } from "../keys/compareKeys.ts"
import type { Stage } from "./promotion.ts"

/** Precedes the drain, because the last records may need a raised limit. The snapshot reports what is left. */
export const syncConfigs: Stage = Effect.fnUntraced(function*(promotion, { topics: { pending } }) {
  const { config, flow, onStep, reader, request, sender } = promotion
  if (request.dryRun || !flow.enabled || pending.length === 0) return {}
  const context = { config, flow, records: yield* sender.read, topics: pending.filter(isComparable) }
  const clusters = yield* requireKnown(reader.clusters)
  // Once the target has the new partitions, the flow can no longer find their gaps.
  const chain = yield* buildChain(flow.transforms)
  const gaps = yield* findUnseenGaps({ chain, clusters, flow }, context.records, context.topics)
  const fatal = gaps.find(({ isAccepted }) => flow.onSourceGap === "fail" && !isAccepted)
  if (fatal !== undefined) {
    return yield* new CommandError({ what: `${describeGap(fatal)}. To accept the loss, set on.source.gap: continue` })
  }
  for (const gap of gaps) promotion.onWarning(describeGap(gap))
  yield* applyPendingConfigs(context, clusters, { store: sender.write, onChange: onStep })
  return {}
})

export const findDeletedKeys: Stage = Effect.fnUntraced(function*(promotion, { topics }) {
  const { reader, request, sender } = promotion
  if (topics.pending.length === 0) return {}
  const parts = { ...promotion, clusters: yield* requireKnown(reader.clusters) }
  const { checks, findings } = yield* compareDoubtfulKeys(
    parts,
    yield* sender.read,
    topics.pending.filter(isComparable)
  )
  if (!request.dryRun && checks.length > 0) yield* sender.write(checks)
  return { findings, topics: { ...topics, scope: { ...topics.scope, areKeysCompared: true } } }
})
