/** Draws a history of the theme `causes`. Seeds take the causes in turn, so as many seeds as the table has entries reach them all. */
import { Dice } from "../../simulation/dice.ts"
import { DAY_MS, type HealthyScene } from "../healthy/steps.ts"
import type { CauseHistory } from "./run.ts"
import { CAUSE_NAMES, CAUSES } from "./table.ts"

/** Nothing expires within a history. */
const STORAGE = { checkIntervalMs: DAY_MS, offsetsPerSegment: 1000 }

const drawScene = (dice: Dice): HealthyScene => ({
  layout: "causes",
  ...dice.chance(0.2) && { naming: "prefix" },
  settings: dice.chance(0.4) ? { "group.protocol": "consumer" } : {},
  transforms: dice.chance(0.3) ? [dice.pick(["mask", "filter", "headers"] as const)] : [],
  processes: dice.chance(0.3) ? 2 : 1,
  brokers: dice.chance(0.2) ? 3 : 1,
  hasOtherFlow: dice.chance(0.25),
  hasDefaultTimeouts: true,
  topics: [{ name: "orders", partitions: 2 }, { name: "payments", partitions: 1 }],
  storage: { east: STORAGE, west: STORAGE }
})

export const drawCause = (seed: number): CauseHistory => {
  const dice = new Dice(seed, "causes")
  const name = CAUSE_NAMES[(seed - 1) % CAUSE_NAMES.length]!
  const [drawn, needed] = [drawScene(dice), CAUSES[name]!.scene]
  const scene = { ...drawn, ...needed, settings: { ...drawn.settings, ...needed?.settings } }
  // A file from `init` is for a failover, which needs the topics' names.
  const init = scene.naming === undefined && dice.chance(0.5) && { init: dice.pick(["migration", "recovery"] as const) }
  return {
    about: "causes",
    seed,
    setup: { ...scene, ...init },
    steps: [{ do: "cause", name, watchMs: dice.pick([20_000, 100_000, 100_000, 220_000]) }]
  }
}
