/** The drill needs module hooks, which vitest's module runner does not call, so each test starts it as a process. */
import { assert, describe, it } from "@effect/vitest"
import { runCli } from "../kit/cli.ts"
import { CANARIES } from "./canaries.ts"
import { listKnownFailures, listScripts } from "./scripts.ts"

const drill = (...args: ReadonlyArray<string | number>) =>
  runCli(args.map(String), { script: "scripts/drill.ts", timeoutMs: 230_000 })

const assertPasses = async (summary: string, ...args: ReadonlyArray<string | number>): Promise<void> => {
  const { code, err, out } = await drill("--no-shrink", ...args)
  assert.strictEqual(code, 0, out + err)
  assert.include(out, `${summary}: 0 failed`)
}

describe("the drill", () => {
  it.each([1, 6, 11, 16, 21, 26, 31, 36, 41])(
    "finds that the invariants hold from seed %i",
    (seed) => assertPasses(`5 seeds from ${seed}`, "--seed", seed, "--count", 5)
  )

  it.each([0, 1, 2])("finds that the invariants hold in part %i of the scripted histories", (part) => {
    const names = listScripts().filter((_, index) => index % 3 === part)
    return assertPasses(`${names.length} scripts`, "--script", names.join(","))
  })

  it.each(listKnownFailures())("still finds the known failure $name, and no other", async ({ breaks, name, path }) => {
    const { err, out } = await drill("--script", path, "--no-shrink")
    const broken = out.split("\n").filter((line) => line.startsWith("invariant "))
    assert.deepStrictEqual(broken, [`${breaks}: ${name}`], out + err)
  })

  it.each(Object.entries(CANARIES))("detects a mirror that %s", async (name, { invariant, script }) => {
    const { code, err, out } = await drill("--canary", name, "--script", script, "--no-shrink")
    assert.strictEqual(code, 1, out + err)
    assert.include(out, `breaks invariant ${invariant}:`, err)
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
