/**
 * Puts the stages of a promotion in order. A plan's type lists the facts that its stages have learned so far, so a stage that
 * comes before one that it needs is a type error.
 *
 * The order also holds at run time: a stage that fails ends its phase, and its finding stops the command (commands/runner.ts).
 */
import type { FactName, PromotionPhase, Stage } from "./promotion.ts"

/** Stages by name, in the order in which they run. */
type NamedStages<One> = Readonly<Record<string, One>>

export interface StagePlan<Known extends FactName> {
  readonly phases: ReadonlyArray<PromotionPhase>
  /** Adds stages to the current phase. */
  readonly run: (stages: NamedStages<Stage<Known>>) => StagePlan<Known>
  /** Adds a stage whose facts the later stages may need. */
  readonly learn: <Learned extends FactName>(stage: NamedStages<Stage<Known, Learned>>) => StagePlan<Known | Learned>
  /** Begins a phase, which runs only if no flow has a finding that stops the command. */
  readonly nextPhase: () => StagePlan<Known>
  /** Joins the phases, so that every stage runs whatever the earlier ones have found. */
  readonly inOnePhase: () => StagePlan<Known>
}

const makePlan = <Known extends FactName>(
  earlier: ReadonlyArray<PromotionPhase>,
  current: PromotionPhase
): StagePlan<Known> => {
  // The runner's type has every fact as optional, but the earlier stages have returned those in `Known`.
  const add = (
    stages: NamedStages<unknown>
  ): PromotionPhase => [...current, ...Object.entries(stages) as PromotionPhase]
  return {
    phases: [...earlier, current],
    run: (stages) => makePlan(earlier, add(stages)),
    learn: (stage) => makePlan(earlier, add(stage)),
    nextPhase: () => makePlan([...earlier, current], []),
    inOnePhase: () => makePlan([], [...earlier, current].flat())
  }
}

export const EMPTY_PLAN: StagePlan<never> = makePlan([], [])
