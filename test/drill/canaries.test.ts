/** The release suite runs the canaries. A refactoring that leaves one without its code fails here first. */
import { assert, it } from "vitest"
import { BUDGET_PATCHES } from "./budgets.ts"
import { CANARIES } from "./canaries.ts"
import { readSource } from "./hooks.ts"
import { listScripts } from "./scripts.ts"

it.each(Object.entries(CANARIES))("the canary %s changes the source, and has its script", (_, canary) => {
  for (const patch of [canary, ...canary.more ?? []]) {
    const source = readSource(patch)
    assert.notStrictEqual(source.replace(patch.find, patch.replace), source)
  }
  assert.include(listScripts(), canary.script)
})

it("each budget has its constant, without which no history starts", () => {
  for (const patch of BUDGET_PATCHES) assert.doesNotThrow(() => readSource(patch))
})
