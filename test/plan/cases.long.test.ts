import { assert, it } from "vitest"
import { CANARIES } from "./canaries.ts"
import { CASES } from "./cases.ts"
import { assertAgrees, runPlan } from "./runPlan.ts"

it("run does what check has announced, in each case where it once did not", () =>
  assertAgrees(`${Object.keys(CASES).length} cases`, "--case", "all"))

it("run does what check has announced, from seed 4", () => assertAgrees("5 seeds from 4", "--seed", 4, "--count", 5))

const OF_CASES = Object.entries(CANARIES).filter(([, { scene }]) => scene in CASES)

it.each(OF_CASES)("the oracle detects the canary %s", async (name, { rule, scene }) => {
  const { code, err, out } = await runPlan("--canary", name)
  assert.strictEqual(code, 1, out + err)
  assert.include(out, `${scene} breaks "${rule}"`, err)
})
