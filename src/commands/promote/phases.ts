/** Takes all flows of a command through its phases. No flow begins a phase unless every flow has passed the one before. */
import { Effect, Result } from "effect"
import { movesAnything } from "../../mirror/tasks/failover/snapshot.ts"
import { mustStop } from "../../mirror/state/findings/verdict.ts"
import { toFailures } from "../commandRun.ts"
import { openPromotions, type PromoteCommand } from "./open.ts"
import type { Phase, Promotion, PromotionOutcome } from "./promotion.ts"
import type { PromoteReport } from "./report.ts"
import { collectFindings, policyOf, summarizeFailure, summarizePromotion } from "./summary.ts"

/** Flows that are promoted at the same time. */
const CONCURRENCY = 4

interface PromotionProgress {
  readonly promotion: Promotion
  readonly outcome: PromotionOutcome
}

const runPhase = Effect.fnUntraced(function*(phase: Phase, { outcome, promotion }: PromotionProgress) {
  let current = outcome
  for (const stage of phase) {
    const result = yield* Effect.result(promotion.watch(stage(promotion, current)))
    const learned = Result.getOrElse(result, (error) => ({ findings: toFailures(promotion.flow, error) }))
    current = { ...current, ...learned, findings: [...current.findings, ...learned.findings ?? []] }
    if (Result.isFailure(result)) break
  }
  return { promotion, outcome: current } satisfies PromotionProgress
})

const isStopped = ({ outcome, promotion }: PromotionProgress): boolean =>
  mustStop(policyOf(promotion), collectFindings(promotion, outcome))

/** `isWaiting`: the phases wait for the clients, which all flows must do at once. */
export const runPhases = Effect.fnUntraced(
  function*(command: PromoteCommand, phases: ReadonlyArray<Phase>, { isWaiting = false } = {}) {
    const { dryRun, force } = command.request
    const { failures, promotions } = yield* openPromotions(command)
    const isRepeated = !promotions.some(({ atStart }) => movesAnything(atStart))
    let all = promotions.map((promotion): PromotionProgress => ({
      promotion,
      outcome: { topics: promotion.atStart, isRepeated, findings: [] }
    }))
    // Under --force, a flow that cannot be opened does not keep the others from their failover.
    const isBlocked = failures.length > 0 && !force && !dryRun
    const concurrency = isWaiting ? "unbounded" : CONCURRENCY
    for (const phase of phases) {
      if (isBlocked || all.some(isStopped)) break
      all = yield* Effect.forEach(all, (progress) => runPhase(phase, progress), { concurrency })
    }
    const flows = [
      ...all.map(({ outcome, promotion }) => summarizePromotion(promotion, outcome)),
      ...failures.map(({ error, flow }) => summarizeFailure(flow, error))
    ]
    const report: PromoteReport = { ok: flows.every(({ problems }) => problems.length === 0), force, dryRun, flows }
    return report
  },
  Effect.scoped
)
