/** The drill must notice each bug that canaries.ts plants. */
import { assert, describe, it } from "@effect/vitest"
import { CANARIES } from "./canaries.ts"
import { listSwitchable } from "./command.ts"
import { drill } from "./runDrill.ts"

/** On a busy machine, a single process would time out before it had run all switchable canaries. */
const PROCESSES = 8

const switchable = listSwitchable()
const batches = Array.from({ length: PROCESSES }, (_, n) => switchable.filter((_, index) => index % PROCESSES === n))
const others = Object.entries(CANARIES).filter(([name]) => !switchable.includes(name))

describe("the drill", () => {
  for (const batch of batches) {
    let together: ReturnType<typeof drill> | undefined

    it.each(batch)("detects a mirror that %s", async (name) => {
      const { err, out } = await (together ??= drill("--canary", batch.join(",")))
      assert.include(out, `${name} breaks invariant ${CANARIES[name]!.invariant}:`, out + err)
    })
  }

  it.each(others)("detects a mirror that %s", async (name, { invariant, script }) => {
    const { err, out } = await drill("--canary", name, "--script", script, "--no-shrink")
    assert.include(out, `${script} breaks invariant ${invariant}:`, out + err)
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
