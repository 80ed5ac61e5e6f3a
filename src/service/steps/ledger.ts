/** A flow that runs without its ledger records that in it. One that uses the ledger opens it later, once it has a topic (layers.ts). */
import { Effect } from "effect"
import { findGapAmong } from "../../progress/gaps/logStartCheck.ts"
import { checkLedger } from "../../progress/start/checkLedger.ts"
import { beginWithoutLedger, type LedgerLifecycleOptions } from "../../progress/start/lifecycle.ts"
import type { FlowTopics } from "../../topics/flowTopics.ts"
import { Clusters, Control, Flow, FlowBinding, Monitor } from "../services.ts"
import type { FlowStep } from "./step.ts"

export const makeLedgerOptions = Effect.fnUntraced(function*(topics: FlowTopics) {
  const { flow, log, members, metrics } = yield* Flow
  const { controlLog } = yield* Control
  const { cluster, onGaps } = yield* Monitor
  return {
    flow,
    log,
    clusters: yield* Clusters,
    candidate: (yield* FlowBinding).candidate,
    controlLog,
    reportDeleted: (at, offsets) => Effect.flatMap(findGapAmong(cluster, controlLog.cached(), at, offsets), onGaps),
    topics: () => topics.list,
    ownMembers: () => [...members].flatMap((source) => source.member?.()?.memberId ?? []),
    onRepaired: metrics.recordsRepaired
  } satisfies LedgerLifecycleOptions
})

export const ledger: FlowStep = {
  plan: (previewed) => Effect.map(checkLedger(previewed), (findings) => ({ findings })),
  start: ({ topics }) => Effect.flatMap(makeLedgerOptions(topics), beginWithoutLedger)
}
