import { assert, it } from "@effect/vitest"
import { makePlan } from "./plan.ts"
import { report } from "./report.ts"
import { lateAcknowledgements } from "./scenarios.ts"
import { simulate } from "./simulation.ts"

it("a delayed acknowledgement never joins a later transaction", async () => {
  for (let seed = 1; seed <= 10; seed++) {
    const plan = makePlan({ seed, mode: "kip-1289", calm: true })
    const result = await simulate(plan, { script: lateAcknowledgements })
    assert.isNull(result.problem, report(result, 60).join("\n"))
  }
})
