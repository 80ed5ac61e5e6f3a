/** Tests of the simulation itself: runs are deterministic, planned faults occur, and at-least-once mode loses nothing. */
import { assert, describe, it } from "@effect/vitest"
import { makePlan, type Mode } from "./plan.ts"
import { replayCommand, report } from "./report.ts"
import { runSeeds } from "./runSeeds.ts"
import { simulate } from "./simulation.ts"

const MODES: ReadonlyArray<Mode> = ["share", "consumer", "kip-1289"]

describe("a run", () => {
  it.each(MODES)("is the same for the same seed, event by event (%s)", async (mode) => {
    const [first, second] = [await simulate(makePlan({ seed: 7, mode })), await simulate(makePlan({ seed: 7, mode }))]
    assert.isAbove(first.history.length, 50)
    assert.deepStrictEqual(second.history.last(10_000), first.history.last(10_000))
    assert.deepStrictEqual([second.steps, second.requests], [first.steps, first.requests])
  })

  it("differs for a different seed", async () => {
    const [first, second] = [
      await simulate(makePlan({ seed: 7, mode: "share" })),
      await simulate(makePlan({ seed: 8, mode: "share" }))
    ]
    assert.notDeepEqual(second.history.last(10_000), first.history.last(10_000))
  })

  it("includes every kind of fault across several seeds", async () => {
    const lines: Array<string> = []
    const look = async (seed: number, mode: Mode) => {
      lines.push(...(await simulate(makePlan({ seed, mode }))).history.last(20_000))
    }
    for (let seed = 1; seed <= 8; seed++) for (const mode of MODES) await look(seed, mode)
    // Archived records are rarer, so more seeds are needed.
    for (let seed = 60; seed <= 95 && !lines.some((line) => line.includes("has repaired")); seed++) {
      if (makePlan({ seed, mode: "share" }).deliveryLimit !== null) await look(seed, "share")
    }
    const kinds = [
      "is killed",
      "SIGSTOP",
      "SIGCONT",
      "is fenced",
      "is led by broker",
      "a coordinator moves",
      "markers take up to",
      "does not reach the source",
      "does not reach the target",
      "loses its connections to the source",
      "the request is lost",
      "the answer is lost",
      "lost for the client, arrives",
      "stops",
      "is without KIP-1289",
      "has repaired",
      "done", // duplicates prevented
      "transaction aborted",
      "pruned the ledger",
      "is assigned",
      "not heard of any more"
    ]
    const isMissing = (kind: string) => !lines.some((line) => line.includes(kind))
    for (let seed = 9; seed <= 30 && kinds.some(isMissing); seed++) for (const mode of MODES) await look(seed, mode)
    for (const kind of kinds) assert.isTrue(lines.some((line) => line.includes(kind)), `never happened: ${kind}`)
  })

  it("that fails reports its seed, its history and the command that reproduces it", async () => {
    const plan = { ...makePlan({ seed: 3, mode: "share", calm: true }), livenessMs: 1 }
    // No worker runs until the fault phase ends, and then no time is left.
    const result = await simulate(plan, {
      script: ({ loop, workers }) => workers.forEach((worker) => loop.after(1, () => worker.crash()))
    })
    const text = report(result, 40).join("\n")
    assert.include(text, "seed 3")
    assert.include(text, replayCommand(plan))
    assert.include(text, "have no committed output")
    assert.include(text, "is killed")
  })
})

describe("at-least-once mode loses nothing under the same faults", () => {
  it("in share mode", () => runSeeds("share", 1, 20, { binding: "at-least-once" }))
  it("in consumer mode", () => runSeeds("consumer", 1, 10, { binding: "at-least-once" }))
})
