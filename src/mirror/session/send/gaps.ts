/** The stage that checks the source for gaps, as a start of the flow does. */
import { Effect } from "effect"
import { assessGaps } from "../../tasks/failover/gapFindings.ts"
import { isComparable } from "../../tasks/failover/topicInventory.ts"
import { requireKnown } from "../../state/findings/observed.ts"
import { toUnchecked } from "../../tasks/failover/readiness.ts"
import { makeDoneLookup } from "../../guarantees/ledgerLifecycle/doneLookup.ts"
import { buildChain } from "../../records/transforms/build.ts"
import { makePreviewStore, makeSourceGapFinder } from "../read/gapPreview.ts"
import type { Stage } from "../../../commands/promote/promotion.ts"

/** The comparison covers only the records that the source still has, so it does not show a gap. */
export const checkGaps: Stage = Effect.fnUntraced(function*(promotion, { topics }) {
  const { flow, onWarning, reader, request, sender } = promotion
  if (!flow.enabled || topics.pending.length === 0) return {}
  const clusters = yield* requireKnown(reader.clusters)
  const before = new Map(yield* sender.read)
  const store = makePreviewStore(before)
  const lookup = yield* makeDoneLookup(clusters, flow.name, { isRequired: flow.deliveryGuarantee === "exactly-once" })
  const context = { ...lookup, chain: yield* buildChain(flow.transforms), clusters, flow }
  const findSourceGap = makeSourceGapFinder(flow, clusters.source, store, onWarning)
  const unchecked = yield* Effect.match(findSourceGap(context, topics.pending.filter(isComparable)), {
    onSuccess: () => [],
    onFailure: (error) => [toUnchecked(flow, "the source for deleted records", error)]
  })
  const records = store.cached()
  const found = [...records].filter(([key, value]) => before.get(key) !== value)
  if (found.length > 0 && !request.dryRun) yield* sender.write(found)
  return { findings: [...unchecked, ...assessGaps({ ...topics, records })] }
})
