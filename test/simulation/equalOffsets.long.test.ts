import { assert, describe, it } from "@effect/vitest"
import * as scripts from "./equalOffsets.ts"
import { importWithCanary } from "./mutations.ts"
import { type EqualPlan, makePlan, type Plan } from "./plan.ts"
import { report } from "./report.ts"
import * as simulation from "./simulation.ts"

const binding = "equal-offsets"
const PLAIN: EqualPlan = { starts: [0], hasOldRecords: false, foreignWrites: 0, mayShift: false }

const simulationWith = (canary: string) =>
  importWithCanary<typeof simulation>(canary, new URL("./simulation.ts", import.meta.url))

describe("with equal offsets, every record has its source offset or its partition is reported", () => {
  it.each(
    [
      ["E1", "takes a foreign record for its own", "foreignWhileIdle", {}, /shifted|has no committed output/],
      ["E1b", "writes without reading the end after an idle period", "foreignWhileIdle", {}, /shifted/],
      ["E2", "pipelines without producer state", "secondBatchRejected", { hasOldRecords: true }, /shifted/],
      ["E3", "ignores where a batch has landed", "foreignDuringWrite", { mayShift: true }, /has no committed output/]
    ] as const
  )("%s: a script exposes a lane that %s", async (canary, _, name, equal, expected) => {
    const calm = makePlan({ seed: 1, mode: "consumer", binding, calm: true })
    const plan: Plan = { ...calm, workers: [1], partitions: 1, records: 0, gatherMs: 0, equal: { ...PLAIN, ...equal } }
    const { [name]: script } = { ...scripts }
    const right = await simulation.simulate(plan, { script })
    assert.isNull(right.problem, report(right, 100).join("\n"))
    const { problem } = await (await simulationWith(canary)).simulate(plan, { script })
    assert.match(problem ?? "nothing was found", expected)
  })

  it("E2b: random faults expose processes that do not share their producer id", async () => {
    const { simulate } = await simulationWith("E2b")
    for (let seed = 1; seed <= 100; seed++) {
      const { problem } = await simulate({
        ...makePlan({ seed, mode: "consumer", binding }),
        equal: PLAIN,
        livenessMs: 30_000
      })
      if (problem !== null) return assert.match(problem, /shifted|no committed output/)
    }
    assert.fail("no seed finds it")
  })
})
