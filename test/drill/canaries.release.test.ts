/** The drill must notice each bug that canaries.ts plants. */
import { assert, describe, it } from "@effect/vitest"
import { CANARIES } from "./canaries.ts"
import { isSwitchable } from "./hooks.ts"
import { drill } from "./runDrill.ts"

describe("the drill", () => {
  let together: ReturnType<typeof drill> | undefined

  it.each(Object.entries(CANARIES))("detects a mirror that %s", async (name, canary) => {
    const isShared = isSwitchable(canary)
    const { err, out } = await (isShared
      ? together ??= drill("--canary", "all")
      : drill("--canary", name, "--script", canary.script, "--no-shrink"))
    assert.include(out, `${isShared ? name : canary.script} breaks invariant ${canary.invariant}:`, out + err)
  })

  it("shrinks a failing history to the same transcript every time", async () => {
    const name = "commits-early-offsets"
    const transcript = async (...flags: ReadonlyArray<string>) => {
      const { out } = await drill("--canary", name, "--script", CANARIES[name]!.script, ...flags)
      // The last line has the duration.
      return out.trimEnd().split("\n").slice(0, -1)
    }
    const [first, second, whole] = await Promise.all([transcript(), transcript(), transcript("--no-shrink")])
    assert.deepStrictEqual(first, second)
    assert.isBelow(first.length, whole.length)
    assert.match(first.join("\n"), /onceover promote[^]*!! invariant 2/)
  })
})
