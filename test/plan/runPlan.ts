/** The oracle needs the drill's module hooks, which vitest's module runner does not call, so each test starts it as a process. */
import { assert } from "vitest"
import { runCli } from "../kit/cli.ts"

export const runPlan = (...args: ReadonlyArray<string | number>) =>
  runCli(args.map(String), { script: "scripts/plan.ts", timeoutMs: 1_190_000 })

export const assertAgrees = async (summary: string, ...args: ReadonlyArray<string | number>): Promise<void> => {
  const { code, err, out } = await runPlan(...args)
  assert.strictEqual(code, 0, out + err)
  assert.include(out, `${summary}: 0 failed`)
}
