/** Runs seeds as tests. A failure's message is the full report, including the command that reproduces it. */
import { assert, it } from "@effect/vitest"
import { type BindingKind, makePlan, type Mode } from "./plan.ts"
import { report } from "./report.ts"
import { simulate } from "./simulation.ts"

const HISTORY_LINES = 80

/** Throws with the report of the first seed that fails. */
export const runSeeds = async (mode: Mode, from: number, count: number, binding?: BindingKind): Promise<void> => {
  for (let seed = from; seed < from + count; seed++) {
    const result = await simulate(makePlan({ seed, mode, ...(binding === undefined ? {} : { binding }) }))
    if (result.problem !== null) assert.fail(report(result, HISTORY_LINES).join("\n"))
  }
}

const CLAIMS: ReadonlyArray<readonly [claim: string, Mode, BindingKind?]> = [
  ["share mode mirrors every record exactly once", "share"],
  ["consumer mode mirrors every record exactly once and in order", "consumer"],
  ["KIP-1289 mirrors every record exactly once", "kip-1289"],
  ["with equal offsets, every record has its source offset or its partition is reported", "consumer", "equal-offsets"]
]

/** The seeds per test, few enough to keep each test short on a busy machine. */
const CHUNK = 15

/** Tests each mode and binding with `count` seeds. */
export const testSeeds = (first: number, count: number): void => {
  for (const [claim, mode, binding] of CLAIMS) {
    for (let from = first; from < first + count; from += CHUNK) {
      const size = Math.min(CHUNK, first + count - from)
      it(`${claim}, under ${size} seeds of faults from ${from}`, () => runSeeds(mode, from, size, binding))
    }
  }
}
