import { assert, describe, it } from "@effect/vitest"
import { assertQuarterPasses, drill } from "./runDrill.ts"
import { listKnownFailures } from "./scripts.ts"

describe("the drill", () => {
  it("finds that the invariants hold in the first quarter of the scripts", () => assertQuarterPasses(1))

  it.each(listKnownFailures())("still finds the known failure $name, and no other", async ({ breaks, name, path }) => {
    const { err, out } = await drill("--script", path, "--no-shrink")
    const broken = out.split("\n").filter((line) => line.startsWith("invariant "))
    assert.deepStrictEqual(broken, [`${breaks}: ${name}`], out + err)
  })
})
