/** Draws a seed's history, runs it, and shrinks one that fails. */
import { Effect } from "effect"
import { Dice } from "../simulation/dice.ts"
import { runSteps } from "./actions.ts"
import { drawCause } from "./causes/draws.ts"
import { type CauseHistory, runCauses } from "./causes/run.ts"
import type { Stage } from "./clusters.ts"
import { DRAWS, drawSteps } from "./draws.ts"
import { applyFirstFile } from "./firstFile.ts"
import { drawHealthy, simplifyHealthyScene } from "./healthy/draws.ts"
import { type HealthyHistory, runHealthy } from "./healthy/run.ts"
import { drawInjured } from "./injured/draws.ts"
import { type InjuredHistory, runInjured } from "./injured/run.ts"
import { addMask, judgeSecrecy } from "./masks.ts"
import { drawNeighbors, simplifyScene } from "./neighbors/draws.ts"
import { type NeighborHistory, runNeighbors } from "./neighbors/run.ts"
import type { Violation } from "./oracle/violation.ts"
import { recover } from "./recovery.ts"
import { drawMinimalFile, drawOldClusters, drawSetup, isReversible, type Setup, simplifySetup } from "./setup.ts"
import { ACCEPTED } from "./standby/acceptance.ts"
import { simplifyStep, type Step } from "./steps.ts"
import { BOTH_SITES, CAUSES, FAILBACK, GRANTS, HEALTHY, INJURED, NEIGHBORS, THEMES } from "./themes.ts"
import type { Line } from "./transcript.ts"
import { drawUnchangingModule } from "./unchangingModule.ts"
import { World } from "./world.ts"

export interface Script<S, T> {
  /** What a script shows, or the theme of a drawn history. */
  readonly about: string
  /** Decides the network's delays and the processes' random choices. */
  readonly seed: number
  readonly setup: S
  readonly steps: ReadonlyArray<T>
}

type FlowHistory = Script<Setup, Step>
export type History = FlowHistory | NeighborHistory | HealthyHistory | InjuredHistory | CauseHistory

const hasNeighbors = (history: History): history is NeighborHistory => history.setup.layout === "neighbors"
const isHealthy = (history: History): history is HealthyHistory => history.setup.layout === "healthy"
const isInjured = (history: History): history is InjuredHistory => history.setup.layout === "injured"
const hasCause = (history: History): history is CauseHistory => history.setup.layout === "causes"

export interface Result {
  readonly violations: ReadonlyArray<Violation>
  readonly lines: ReadonlyArray<Line>
}

/** The kinds of step that every history has, beside those of its theme. */
const COMMON = ["wait", "produce", "produce", "consume", "consume"]

/** Topics with records and offsets, and then the service. */
const drawPrologue = (dice: Dice, { layout }: Setup): ReadonlyArray<Step> => {
  const count = dice.int(3, 12)
  const fill = (topic: number): Step => {
    const reads = [0, 1, 2].map(() => dice.pick([0, 2, "all", "all"] as const))
    return { do: "fill", topic, count, reads }
  }
  const launch: Step = { do: "launch", awaitsStart: dice.chance(0.9) }
  return [fill(0), ...dice.chance(layout === "one-flow" ? 0.7 : 0.95) ? [fill(1)] : [], launch]
}

/** With dice of their own, these settings change no other draw. */
const drawLaterSettings = (seed: number, { settings }: Setup): Setup["settings"] => {
  const dice = new Dice(seed, "settings")
  const accepting = { ...settings, ...dice.chance(0.3) && ACCEPTED }
  return "transforms" in settings && dice.chance(0.6) ? addMask(dice, accepting) : accepting
}

export const drawHistory = (seed: number, chosenTheme?: string): History => {
  if (chosenTheme === NEIGHBORS) return drawNeighbors(seed)
  if (chosenTheme === HEALTHY) return drawHealthy(seed)
  if (chosenTheme === INJURED) return drawInjured(seed)
  if (chosenTheme === CAUSES) return drawCause(seed)
  const dice = new Dice(seed, "history")
  const themes = Object.entries(THEMES)
  const drawTheme = () => {
    if (new Dice(seed, "both sites").chance(0.08)) return BOTH_SITES
    if (new Dice(seed, "grants").chance(0.04)) return GRANTS
    if (new Dice(seed, "failback").chance(0.03)) return FAILBACK
    return dice.pick(themes.flatMap(([name, { weight }]) => Array<string>(weight).fill(name)))
  }
  const theme = chosenTheme ?? drawTheme()
  const setup = drawSetup(dice, THEMES[theme]!)
  const own = THEMES[theme]!.steps?.split(" ") ??
    [...Object.keys(DRAWS).filter(() => dice.chance(1 / 3)), "wake", "start"]
  const drawFrom = (entries: ReadonlyArray<string>) =>
    dice.pick(entries).split("+").flatMap((kind) => drawSteps(dice, kind))
  const drawStep = () => drawFrom(dice.chance(0.62) ? own : COMMON)
  const { endings, openings } = THEMES[theme]!
  // With dice of their own, the flag, the clusters' age and the minimal file change no other draw.
  const varied = drawOldClusters(new Dice(seed, "old clusters"), {
    ...setup,
    settings: drawLaterSettings(seed, setup),
    waitsForClusters: new Dice(seed, "waits").chance(0.4)
  })
  const final = drawMinimalFile(new Dice(seed, "minimal"), varied, THEMES[theme]!)
  const isPossible = (entry: string) => isReversible(final) || !entry.split("+").includes("reverse")
  const steps = [
    ...drawPrologue(dice, setup),
    ...openings === undefined ? [] : drawFrom(openings.split(" ").filter(isPossible)),
    ...Array.from({ length: dice.int(...THEMES[theme]!.length ?? [14, 30]) }, drawStep).flat(),
    ...endings === undefined ? [] : drawFrom(endings.split(" "))
  ]
  return { about: theme, seed, setup: drawUnchangingModule(new Dice(seed, "module"), final, steps), steps }
}

const runFlowHistory = ({ seed, setup, steps }: FlowHistory, stage: Stage, rule: string): Promise<Result> =>
  stage({ ...setup, seed }, (clusters) =>
    Effect.gen(function*() {
      const world = yield* World.open(setup, clusters)
      yield* Effect.gen(function*() {
        for (const client of Object.values(world.clients)) {
          for (const { kind, name } of world.groups) if (kind === "share") yield* client.startAtEarliest(name)
        }
        if (setup.usesInit) yield* applyFirstFile(world)
        for (const step of steps) {
          yield* runSteps(world, [step])
          if (world.violations.has(rule)) return
        }
        yield* recover(world)
        judgeSecrecy(world)
      }).pipe(
        Effect.catchDefect((defect) =>
          Effect.sync(() =>
            world.fail({ invariant: 6, rule: "the drill failed", detail: `${(defect as Error).stack}` })
          )
        )
      )
      for (const process of world.processes) {
        process.signal("SIGKILL")
      }
      return { violations: [...world.violations.values()], lines: world.lines }
    }))

/** With `rule`, the run ends at the first step that breaks it. */
export const runHistory = (history: History, stage: Stage, rule = ""): Promise<Result> => {
  if (isHealthy(history)) return runHealthy(history, stage)
  if (isInjured(history)) return runInjured(history, stage)
  if (hasCause(history)) return runCauses(history, stage)
  return hasNeighbors(history) ? runNeighbors(history, stage) : runFlowHistory(history, stage, rule)
}

const shrinkScript = async <S, T>(
  script: Script<S, T>,
  fails: (script: Script<S, T>) => Promise<boolean>,
  listSimplerSetups: (setup: S) => ReadonlyArray<S>,
  toSimplerStep: (step: T) => T = (step) => step
): Promise<Script<S, T>> => {
  let best = script
  const attempt = async (change: Partial<Script<S, T>>): Promise<boolean> => {
    const isFailing = await fails({ ...best, ...change })
    if (isFailing) best = { ...best, ...change }
    return isFailing
  }
  for (const size of [6, 3, 1]) {
    for (let end = best.steps.length; end > 0; end -= size) {
      await attempt({ steps: best.steps.toSpliced(Math.max(0, end - size), Math.min(size, end)) })
    }
  }
  for (const [index, step] of best.steps.entries()) {
    const simpler = toSimplerStep(step)
    if (simpler !== step) await attempt({ steps: best.steps.with(index, simpler) })
  }
  for (let index = 0; index < listSimplerSetups(best.setup).length;) {
    if (!await attempt({ setup: listSimplerSetups(best.setup)[index]! })) index++
  }
  return best
}

/** Removes steps, complications and settings for as long as the history still breaks the rule. */
export const shrink = (history: History, rule: string, stage: Stage): Promise<History> => {
  const fails = async (smaller: History): Promise<boolean> =>
    (await runHistory(smaller, stage, rule)).violations.some((violation) => violation.rule === rule)
  if (isHealthy(history)) return shrinkScript(history, fails, simplifyHealthyScene)
  if (isInjured(history)) return shrinkScript(history, fails, simplifyHealthyScene)
  // It has one step, and a simpler scene may lack what its cause needs.
  if (hasCause(history)) return Promise.resolve(history)
  return hasNeighbors(history)
    ? shrinkScript(history, fails, simplifyScene)
    : shrinkScript(history, fails, simplifySetup, simplifyStep)
}
