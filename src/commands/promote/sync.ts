/** The stages that bring the target's topic configs up to date, and compare the keys of compacted topics. */
import { Effect } from "effect"
import { applyPendingConfigs } from "../../mirror/tasks/failover/configs.ts"
import { isComparable } from "../../mirror/tasks/failover/topicInventory.ts"
import { requireKnown } from "../../mirror/state/findings/observed.ts"
import { compareDoubtfulKeys } from "../../mirror/session/keys/compareKeys.ts"
import type { Stage } from "./promotion.ts"

/** Precedes the drain, because the last records may need a raised limit. The snapshot reports what is left. */
export const syncConfigs: Stage = Effect.fnUntraced(function*(promotion, { topics: { pending } }) {
  const { config, flow, onStep, reader, request, sender } = promotion
  if (request.dryRun || !flow.enabled || pending.length === 0) return {}
  const context = { config, flow, records: yield* sender.read, topics: pending.filter(isComparable) }
  const clusters = yield* requireKnown(reader.clusters)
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
