import { assert } from "@effect/vitest"
import { Effect } from "effect"
import { FAILURE_LINES } from "../../../../src/util/logLimit.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { DEAD_LETTERS, makeOrdersWorld, mirror, numbers, PROVIDED, withLookup } from "./world.ts"

const COUNT = 500

for (const [fate, settings] of [["skipped", { "errors.tolerance": "all" }], ["dead-lettered", DEAD_LETTERS]] as const) {
  itVirtual(
    `a flood of records that are ${fate} has a stack formatted only for the lines that are logged`,
    () =>
      Effect.gen(function*() {
        const world = yield* makeOrdersWorld({ ...PROVIDED, ...settings })
        world.append("orders", 0, ...numbers(COUNT))
        let calls = 0
        let stacks = 0
        const fail = () => {
          throw Object.defineProperty(new Error(`invalid ${calls++}`), "stack", { get: () => `stack ${stacks++}` })
        }
        yield* mirror(world).pipe(withLookup(fail))
        assert.strictEqual(calls, COUNT)
        assert.isAtMost(stacks, FAILURE_LINES.lines)
        assert.isAbove(stacks, 0)
      })
  )
}
