import { assert, it } from "vitest"
import { PLAN_NEEDS } from "../../plan/scene.ts"
import { listNeeds, SITE_THEMES, THEMES } from "../themes.ts"
import { drawSite } from "./draw.ts"
import { listDrawnPairs, SUPPORTED_PAIRS } from "./pairs.ts"

/** onceover supports these, but no seed draws them. Do not add one without a reason in the code that avoids it. */
const GAPS = ["file mirrormaker with flows merged"]

it("the seeds draw every pair of values that exists and is not refused, apart from the known gaps", () =>
  assert.deepStrictEqual([...SUPPORTED_PAIRS.difference(listDrawnPairs([PLAN_NEEDS], 4000))], GAPS))

it.each([...Object.keys(THEMES), ...SITE_THEMES])("the table has a site for the theme %s", (name) => {
  assert.doesNotThrow(() => drawSite(1, listNeeds(name)))
})
