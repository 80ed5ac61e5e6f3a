/** The steps of the theme `regions`, and how a seed draws them. */
import { Dice } from "../../simulation/dice.ts"
import { type Budgets, drawBudgets } from "../budgets.ts"
import { type Side, SIDES } from "../clusters.ts"
import type { Script } from "../history.ts"
import { drawSite, simplifySite } from "../site/draw.ts"
import { type StoredSite, storeSite } from "../site/table.ts"
import { listNeeds, REGIONS } from "../themes.ts"

export interface RegionScene {
  readonly layout: "regions"
  readonly site?: Partial<StoredSite>
  readonly files: 1 | 2
  readonly mode: "share" | "consumer"
  /** For each file. */
  readonly processes: number
  readonly brokers?: number
  readonly budgets?: Budgets
}

/** `group` and `process` are indexes, which wrap around. An absent field is 0 or false. */
export type RegionStep =
  | { readonly do: "wait"; readonly ms: number }
  /** From now on, only these regions produce. */
  | { readonly do: "traffic"; readonly sides: ReadonlyArray<Side> }
  /** A producer's transaction, which stays open for `ms`. */
  | { readonly do: "transact"; readonly side: Side; readonly ms: number; readonly commits?: boolean }
  /** Up to `count` records of each partition, or all of them. */
  | { readonly do: "consume"; readonly group?: number; readonly count?: number }
  /** The operator sets the group back by this many records of each partition, at its home. */
  | { readonly do: "reset"; readonly group?: number; readonly count: number }
  /** `promote --group` to the other region. The first attempt is killed at this request, if it gets that far. */
  | { readonly do: "move"; readonly group?: number; readonly killedAt?: number }
  | { readonly do: "kill" | "stop"; readonly process?: number }
  | { readonly do: "start" }
  /** The mirror cannot reach the region until the next `heal`. */
  | { readonly do: "down"; readonly side: Side }
  /** The region fails, and the operator runs `promote --force`. */
  | { readonly do: "lose"; readonly side: Side }
  /** Every region and process returns, and the operator runs `resume` for a region that was lost. */
  | { readonly do: "heal" }

export type RegionHistory = Script<RegionScene, RegionStep>

const drawSteps = (dice: Dice): ReadonlyArray<RegionStep> => {
  const [group, process, side] = [dice.int(0, 5), dice.int(0, 3), dice.pick(SIDES)]
  const wait: RegionStep = { do: "wait", ms: dice.pick([100, 700, 2500, 6000]) }
  const consume: RegionStep = { do: "consume", group, count: dice.pick([0, 0, 2, 7]) }
  const move: RegionStep = { do: "move", group, killedAt: dice.chance(0.25) ? dice.int(20, 400) : 0 }
  const reset: RegionStep = { do: "reset", group, count: dice.int(1, 12) }
  return dice.pick<ReadonlyArray<RegionStep>>([
    [consume, wait],
    [consume, wait],
    [consume, move],
    [consume, move, wait, consume],
    [move, move],
    [reset, wait],
    [consume, wait, reset, move],
    [{ do: "traffic", sides: SIDES.filter(() => dice.chance(0.7)) }, wait],
    [{ do: "transact", side, ms: dice.pick([50, 4000]), commits: dice.chance(0.5) }, wait],
    [{ do: dice.pick(["kill", "kill", "stop"] as const), process }, wait, consume, wait],
    [{ do: "kill", process }, { do: "start" }],
    [{ do: "down", side }, consume, wait, { do: "heal" }],
    [consume, { do: "lose", side }, consume, wait],
    [move, { do: "lose", side }, consume, { do: "heal" }, wait],
    [{ do: "heal" }, wait]
  ])
}

export const drawRegions = (seed: number): RegionHistory => {
  const dice = new Dice(seed, "history")
  const site = drawSite(seed, listNeeds(REGIONS))
  const setup: RegionScene = {
    layout: "regions",
    site: storeSite(site),
    files: site.flows === "two-files" ? 2 : 1,
    mode: site.mode === "share" ? "share" : "consumer",
    processes: dice.chance(0.3) ? 2 : 1,
    brokers: dice.chance(0.3) ? 2 : 1,
    ...dice.chance(0.4) && { budgets: drawBudgets(dice) }
  }
  return { about: REGIONS, seed, setup, steps: Array.from({ length: dice.int(4, 7) }, () => drawSteps(dice)).flat() }
}

export const simplifyRegionScene = (scene: RegionScene): ReadonlyArray<RegionScene> => [
  ...scene.processes > 1 ? [{ ...scene, processes: 1 }] : [],
  ...(scene.brokers ?? 1) > 1 ? [{ ...scene, brokers: 1 }] : [],
  ...Object.keys(scene.budgets ?? {}).length > 0 ? [{ ...scene, budgets: {} }] : [],
  ...simplifySite(scene)
]
