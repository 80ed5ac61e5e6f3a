/** The stage that applies on.source.gap to the partitions from which the flow has mirrored nothing. */
import { Effect } from "effect"
import { CommandError } from "../../mirror/commands/sender.ts"
import { isComparable } from "../../mirror/failover/topicInventory.ts"
import { requireKnown } from "../../mirror/findings/observed.ts"
import { makeDoneLookup } from "../../mirror/ledger/doneLookup.ts"
import { describeGap } from "../../mirror/progress/sourceGaps.ts"
import { findUnseenGaps, NO_GAPS } from "../../mirror/progress/unseenGaps.ts"
import { buildChain } from "../../mirror/transforms/build.ts"
import type { Stage } from "./promotion.ts"

/** A gap that has emptied its partition leaves no backlog, so the comparison does not show it. */
export const checkGaps: Stage = Effect.fnUntraced(function*(promotion, { topics: { pending } }) {
  const { flow, onWarning, reader, request, sender } = promotion
  if (request.dryRun || !flow.enabled || pending.length === 0) return {}
  const clusters = yield* requireKnown(reader.clusters)
  const doneIn = yield* makeDoneLookup(clusters, flow.name, { isRequired: false })
  const context = { chain: yield* buildChain(flow.transforms), clusters, doneIn, flow }
  // The comparison reports a topic that it cannot read.
  const { gaps, records } = yield* Effect.orElseSucceed(
    findUnseenGaps(context, yield* sender.read, pending.filter(isComparable)),
    () => NO_GAPS
  )
  const fatal = gaps.find(({ atLeast, isAccepted }) => flow.onSourceGap === "fail" && atLeast > 0 && !isAccepted)
  if (fatal !== undefined) {
    return yield* new CommandError({ what: `${describeGap(fatal)}. To accept the loss, set on.source.gap: continue` })
  }
  for (const gap of gaps) onWarning(describeGap(gap))
  if (gaps.length > 0) yield* sender.write(records)
  return {}
})
