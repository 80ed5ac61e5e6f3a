/** Takes the flows of `promote` or `reverse` through the command's phases. */
import { Effect, Result, type Scope } from "effect"
import { type CommandFailure, toFailures } from "./session/errors.ts"
import type { Finding } from "../flow/findings/finding.ts"
import { type FindingPolicy, mustStop } from "../flow/findings/policy.ts"
import { inSpan } from "../util/span.ts"
import type { WatchedRun } from "./commandRun.ts"

export interface StagedRun extends WatchedRun {
  readonly request: { readonly allow?: ReadonlyArray<string>; readonly force?: boolean }
  /** As in `FindingPolicy`. */
  readonly isAllowUseless?: boolean
}

export interface StagedOutcome {
  readonly findings: ReadonlyArray<Finding>
}

/** Returns what it has learned. Its findings are added to the earlier ones, and its other fields replace theirs. */
export type StageOf<Run, Outcome> = (
  run: Run,
  before: Outcome
) => Effect.Effect<Partial<Outcome>, CommandFailure, Scope.Scope>

/** Stages that run one after the other, whatever they find, until one fails. Each has a name for its span. */
export type PhaseOf<Run, Outcome> = ReadonlyArray<readonly [name: string, stage: StageOf<Run, Outcome>]>

export interface StagedFlow<Run, Outcome> {
  readonly run: Run
  readonly outcome: Outcome
}

export const policyOf = ({ flow, isAllowUseless = false, request }: StagedRun): FindingPolicy => ({
  isStrict: flow.control.isFailoverStrict,
  accepted: flow.control.acceptedFindings,
  allowed: request.allow ?? [],
  isAllowUseless,
  isForced: request.force ?? false
})

/** For a stage that returns nothing but findings. */
export const asFindings = <E, R>(find: Effect.Effect<ReadonlyArray<Finding>, E, R>) =>
  Effect.map(find, (findings): StagedOutcome => ({ findings }))

/** `collect` returns all findings of an outcome: those of its stages, and those that follow from its snapshot. */
export const makeRunner = <Run extends StagedRun, Outcome extends StagedOutcome>(
  collect: (run: Run, outcome: Outcome) => ReadonlyArray<Finding>
) => {
  type Staged = StagedFlow<Run, Outcome>

  const isStopped = ({ outcome, run }: Staged): boolean => mustStop(policyOf(run), collect(run, outcome))

  const runPhase = Effect.fnUntraced(function*(phase: PhaseOf<Run, Outcome>, { outcome, run }: Staged) {
    let current = outcome
    for (const [name, stage] of phase) {
      const trace = inSpan(`stage ${name}`, { "onceover.flow": run.flow.name })
      const result = yield* Effect.result(trace(run.watch(stage(run, current))))
      const learned = Result.getOrElse(result, (error) => ({ findings: toFailures(run.flow, error) }))
      current = { ...current, ...learned, findings: [...current.findings, ...learned.findings ?? []] }
      if (Result.isFailure(result)) break
    }
    return { run, outcome: current }
  })

  /** No flow begins a phase unless every flow has passed the one before. */
  const runPhases = Effect.fnUntraced(
    function*(
      flows: ReadonlyArray<Staged>,
      phases: ReadonlyArray<PhaseOf<Run, Outcome>>,
      concurrency: number | "unbounded" = 1
    ) {
      let all = flows
      for (const phase of phases) {
        all = yield* Effect.forEach(all, (flow) => runPhase(phase, flow), { concurrency })
        if (all.some(isStopped)) break
      }
      return all
    }
  )

  return { isStopped, runPhases }
}
