import { assert, it } from "vitest"
import { REFUSALS } from "../drill/site/combinations.ts"
import { CANARIES } from "./canaries.ts"
import { assertAgrees, runPlan } from "./runPlan.ts"

it.each([1, 2, 3])(
  "check refuses each combination that is listed as refused, on the sites of seed %i",
  (seed) => assertAgrees(`${Object.keys(REFUSALS).length} cases`, "--refusal", "all", "--seed", seed)
)

const OF_REFUSALS = Object.entries(CANARIES).filter(([, { scene }]) => scene in REFUSALS)

it.each(OF_REFUSALS)("the oracle detects the canary %s", async (name, { rule, scene }) => {
  const { err, out } = await runPlan("--canary", name)
  assert.include(out, `${scene} breaks "${rule}"`, out + err)
})
