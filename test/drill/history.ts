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
import { drawNeighbors, simplifyScene } from "./neighbors/draws.ts"
import { type NeighborHistory, runNeighbors } from "./neighbors/run.ts"
import type { Violation } from "./oracle/violation.ts"
import { recover } from "./recovery.ts"
import { runRegions } from "./regions/run.ts"
import { drawRegions, type RegionHistory, simplifyRegionScene } from "./regions/steps.ts"
import { drawSetup, isReversible, type Setup, simplifySetup } from "./setup.ts"
import { drawSite, type Needs } from "./site/draw.ts"
import { insertSiteSteps, SITE_CHANGES } from "./site/steps.ts"
import { findPurpose, readSite } from "./site/table.ts"
import { judgeDeletedKeys } from "./siteChanges.ts"
import { simplifyStep, type Step } from "./steps.ts"
import { CAUSES, HEALTHY, INJURED, listNeeds, NEIGHBORS, REGIONS, THEMES } from "./themes.ts"
import type { Line } from "./transcript.ts"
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
export type History = FlowHistory | NeighborHistory | HealthyHistory | InjuredHistory | CauseHistory | RegionHistory

const hasNeighbors = (history: History): history is NeighborHistory => history.setup.layout === "neighbors"
const isHealthy = (history: History): history is HealthyHistory => history.setup.layout === "healthy"
const isInjured = (history: History): history is InjuredHistory => history.setup.layout === "injured"
const hasRegions = (history: History): history is RegionHistory => history.setup.layout === "regions"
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

/** An API key needs a service's principal builder, and IAM its authorizer. */
export const ON_REAL_BROKERS: Needs = {
  only: {
    access: ["none", "closed", "open", "open-target"],
    login: ["none", "principal", "super-user"],
    target: ["kafka-4", "kafka-3"]
  }
}

const drawFlowHistory = (seed: number, chosenTheme: string | undefined, ofStage: Needs): FlowHistory => {
  const dice = new Dice(seed, "history")
  const name = chosenTheme ??
    dice.pick(Object.entries(THEMES).flatMap(([key, { weight }]) => Array<string>(weight).fill(key)))
  const theme = THEMES[name]!
  const site = drawSite(seed, [...listNeeds(name), ofStage])
  const setup = drawSetup(dice, site, theme)
  const own = theme.steps?.split(" ") ?? [...Object.keys(DRAWS).filter(() => dice.chance(1 / 3)), "wake", "start"]
  const isPossible = (entry: string) => isReversible(setup) || !entry.split("+").includes("reverse")
  const drawFrom = (entries: ReadonlyArray<string> | undefined) =>
    entries === undefined
      ? []
      : dice.pick(entries.filter(isPossible)).split("+").flatMap((kind) => drawSteps(dice, kind))
  const drawStep = () => drawFrom(dice.chance(0.62) ? own : COMMON)
  const prologue = drawPrologue(dice, setup)
  const middle = [
    ...drawFrom(theme.openings?.split(" ")),
    ...Array.from({ length: dice.int(...theme.length ?? [14, 30]) }, drawStep).flat()
  ]
  const changed = insertSiteSteps(seed, site, SITE_CHANGES, middle)
  return { about: name, seed, setup, steps: [...prologue, ...changed, ...drawFrom(theme.endings?.split(" "))] }
}

/** `ofStage` is what the clusters allow. */
export const drawHistory = (seed: number, theme?: string, ofStage: Needs = {}): History => {
  if (theme === NEIGHBORS) return drawNeighbors(seed)
  if (theme === REGIONS) return drawRegions(seed)
  if (theme === HEALTHY) return drawHealthy(seed)
  if (theme === INJURED) return drawInjured(seed)
  return theme === CAUSES ? drawCause(seed) : drawFlowHistory(seed, theme, ofStage)
}

const runFlowHistory = ({ seed, setup, steps }: FlowHistory, stage: Stage, rule: string): Promise<Result> =>
  stage({ ...setup, seed }, (clusters) =>
    Effect.gen(function*() {
      const world = yield* World.open(setup, seed, clusters)
      yield* Effect.gen(function*() {
        for (const client of Object.values(world.clients)) {
          for (const { kind, name } of world.groups) if (kind === "share") yield* client.startAtEarliest(name)
        }
        const purpose = findPurpose(readSite(setup))
        if (purpose !== undefined) yield* applyFirstFile(world, purpose)
        world.site.open()
        for (const step of steps) {
          yield* runSteps(world, [step])
          if (world.violations.has(rule) || world.isRetired) return
        }
        yield* recover(world)
        yield* judgeDeletedKeys(world)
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

const runOnce = (history: History, stage: Stage, rule: string): Promise<Result> => {
  if (hasRegions(history)) return runRegions(history, stage)
  if (isHealthy(history)) return runHealthy(history, stage)
  if (isInjured(history)) return runInjured(history, stage)
  if (hasCause(history)) return runCauses(history, stage)
  return hasNeighbors(history) ? runNeighbors(history, stage) : runFlowHistory(history, stage, rule)
}

const LOST_GUARD = "a rule holds only without the module"

/**
 * With `rule`, the run ends at the first step that breaks it. Invariant 32 is broken if a history fails with the site's module,
 * which changes nothing, and passes without it.
 */
export const runHistory = async (history: History, stage: Stage, rule = ""): Promise<Result> => {
  const result = await runOnce(history, stage, rule)
  const [first] = result.violations
  const site = readSite(history.setup)
  if (first === undefined || site.transform !== "module" || !["", LOST_GUARD].includes(rule)) return result
  const plain = { ...history, setup: { ...history.setup, site: { ...site, transform: "none" } } } as History
  if ((await runOnce(plain, stage, "")).violations.length > 0) return result
  return { ...result, violations: [...result.violations, { invariant: 32, rule: LOST_GUARD, detail: first.rule }] }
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
  if (hasRegions(history)) return shrinkScript(history, fails, simplifyRegionScene)
  if (isHealthy(history)) return shrinkScript(history, fails, simplifyHealthyScene)
  if (isInjured(history)) return shrinkScript(history, fails, simplifyHealthyScene)
  // It has one step, and a simpler scene may lack what its cause needs.
  if (hasCause(history)) return Promise.resolve(history)
  return hasNeighbors(history)
    ? shrinkScript(history, fails, simplifyScene)
    : shrinkScript(history, fails, simplifySetup, simplifyStep)
}
