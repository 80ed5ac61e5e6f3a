/** The drill needs module hooks, which vitest's module runner does not call, so each test starts it as a process. */
import { assert } from "vitest"
import { runCli } from "../kit/cli.ts"
import { listScripts } from "./scripts.ts"

export const drill = (...args: ReadonlyArray<string | number>) =>
  runCli(args.map(String), { script: "scripts/drill.ts", timeoutMs: 1_190_000 })

export const assertPasses = async (summary: string, ...args: ReadonlyArray<string | number>): Promise<void> => {
  const { code, err, out } = await drill("--no-shrink", ...args)
  assert.strictEqual(code, 0, out + err)
  assert.include(out, `${summary}: 0 failed`)
}

/** All scripts would take CI too long, so each quarter has its own file. The release suite's three fall into different slices. */
export const assertQuarterPasses = (quarter: 1 | 2 | 3 | 4): Promise<void> => {
  const names = listScripts().filter((_, index) => index % 4 === quarter - 1)
  return assertPasses(`${names.length} scripts`, "--script", names.join(","))
}
