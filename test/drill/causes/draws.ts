/** Draws a history of the theme `causes`. Seeds take the causes in turn, so as many seeds as the table has entries reach them all. */
import { Dice } from "../../simulation/dice.ts"
import { DAY_MS, type HealthyScene } from "../healthy/steps.ts"
import { drawSite, type Needs } from "../site/draw.ts"
import { insertSiteSteps, ORDINARY_CHANGES } from "../site/steps.ts"
import { type SiteValues, storeSite, toFlowSettings } from "../site/table.ts"
import { CAUSES as THEME, listNeeds, PLAIN_ACCESS } from "../themes.ts"
import type { CauseHistory, CauseStep } from "./run.ts"
import { CAUSE_NAMES, CAUSES } from "./table.ts"
import { ACCESS } from "./table/access.ts"

/** Nothing expires within a history. */
const STORAGE = { checkIntervalMs: DAY_MS, offsetsPerSegment: 1000 }

/** A site that agrees with what a cause's scene replaces. */
const toNeeds = (scene: Partial<HealthyScene>): Needs => ({
  only: {
    ..."naming" in scene && { names: [scene.naming === "prefix" ? "prefixed" : "identical"] },
    ..."transforms" in scene && { transform: ["none"] },
    ..."hasOtherFlow" in scene && { flows: [scene.hasOtherFlow ? "side-by-side" : "one"] },
    ...scene.settings?.["failover.enabled"] === false && { file: ["written"] }
  },
  always: ["share"]
})

const drawScene = (dice: Dice, site: SiteValues): HealthyScene => ({
  layout: "causes",
  site: storeSite(site),
  ...site.names === "prefixed" && { naming: "prefix" },
  settings: toFlowSettings(site),
  transforms: site.transform === "none" ? [] : ["site", dice.pick(["mask", "filter", "headers"] as const)],
  processes: dice.chance(0.3) ? 2 : 1,
  brokers: dice.chance(0.2) ? 3 : 1,
  hasOtherFlow: site.flows === "side-by-side",
  hasDefaultTimeouts: true,
  topics: [{ name: "orders", partitions: 2 }, { name: "payments", partitions: 1 }],
  storage: { east: STORAGE, west: STORAGE }
})

export const drawCause = (seed: number): CauseHistory => {
  const dice = new Dice(seed, "causes")
  const name = CAUSE_NAMES[(seed - 1) % CAUSE_NAMES.length]!
  const { scene: needed = {} } = CAUSES[name]!
  const isAboutAccess = name in ACCESS || needed.settings?.["sync.acls"] !== undefined
  const site = drawSite(seed, [...listNeeds(THEME), toNeeds(needed), isAboutAccess ? PLAIN_ACCESS : {}])
  const drawn = drawScene(dice, site)
  const cause: CauseStep = { do: "cause", name, watchMs: dice.pick([20_000, 100_000, 100_000, 220_000]) }
  return {
    about: THEME,
    seed,
    setup: { ...drawn, ...needed, settings: { ...drawn.settings, ...needed.settings } },
    steps: insertSiteSteps(seed, site, ORDINARY_CHANGES, [cause])
  }
}
