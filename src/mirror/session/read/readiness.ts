/** Runs the failover check once, for `check`, `plan` and `retire`. The flow need not be running. */
import { Effect } from "effect"
import type { ResolvedConfig, ResolvedFlow } from "../../../config/types.ts"
import type { FlowReader } from "../../tasks/failover/reader.ts"
import { judgeForFlow, makeReadinessCheck, passNoGroups, toUnchecked } from "../../tasks/failover/readiness.ts"
import { findIrreversible } from "../../tasks/failover/reversibility.ts"
import { observe } from "../../state/findings/observed.ts"
import type { JudgedFinding } from "../../state/findings/verdict.ts"
import { openFlow } from "../offsets/openFlow.ts"
import { openReader } from "../openReader.ts"
import { makeGroupPass } from "../../tasks/sync/groupPass.ts"
import { Unavailable } from "../../errors.ts"

export const readReadiness = Effect.fnUntraced(function*(reader: FlowReader) {
  const hasRun = (yield* reader.controlLog.read).size > 0
  if (!hasRun) return yield* makeReadinessCheck({ ...reader, passGroups: passNoGroups }, null)
  const opened = yield* observe(openFlow(reader.config, reader.flow))
  return yield* opened.isKnown
    ? makeReadinessCheck({ ...reader, passGroups: makeGroupPass(opened.value) }, opened.value.translator)
    : makeReadinessCheck({ ...reader, passGroups: () => Effect.fail(new Unavailable({ what: opened.reason })) }, null)
})

/** Also reports whether the flow could fail back. A failure is a finding too. */
export const readFindings = (config: ResolvedConfig, flow: ResolvedFlow): Effect.Effect<ReadonlyArray<JudgedFinding>> =>
  Effect.match(Effect.scoped(Effect.flatMap(openReader(config, flow), readReadiness)), {
    onSuccess: ({ findings }) => [...findings, ...judgeForFlow(flow, findIrreversible(flow))],
    onFailure: (error) => judgeForFlow(flow, [toUnchecked(flow, "whether the flow can fail over", error)])
  })
