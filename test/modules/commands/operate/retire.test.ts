/** Which flow `retire` takes without `--flow`. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { readFileSync, writeFileSync } from "node:fs"
import { makeOperatedWorld, runWords, succeed } from "../operator.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"

describe("retire without --flow", () => {
  itVirtual("retires the file's only flow", () =>
    Effect.gen(function*() {
      const world = yield* makeOperatedWorld()
      yield* world.catchUp
      yield* succeed(world.toWords("retire --yes"))
      assert.isFalse(world.west.state.topics.has("__onceover_control_flow"))
    }))

  itVirtual("is a usage error if the file has another flow, even a disabled one", () =>
    Effect.gen(function*() {
      const { loaded: { path }, toWords } = yield* makeOperatedWorld()
      const file = JSON.parse(readFileSync(path, "utf8"))
      file.flows.push({ name: "old", source: "east", target: "west", enabled: false })
      writeFileSync(path, JSON.stringify(file))
      const { code, err } = yield* runWords(toWords("retire --yes"))
      assert.strictEqual(code, 2)
      assert.include(err, "Add --flow with one of: flow, old")
    }))
})
