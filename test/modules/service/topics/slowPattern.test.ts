/** A pattern that backtracks heavily does not block a running flow. */
import { assert } from "@effect/vitest"
import { Effect } from "effect"
import { makeFlowWorld } from "../flowWorld.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"

const worldWith = (pattern: string) =>
  Effect.tap(makeFlowWorld({ topics: [pattern] }), (world) =>
    Effect.sync(() => {
      for (const topic of ["orders-prod", `${"a".repeat(60)}-staging`]) world.east.createTopic(topic, { partitions: 1 })
      world.append("orders-prod", 0, "one")
    }))

itVirtual(
  "mirrors the topics that a pattern with nested repetition matches",
  () =>
    Effect.scoped(Effect.gen(function*() {
      const world = yield* worldWith("([a-z]+[.-]?)+-prod")
      yield* world.runAs({}, { untilCaughtUp: true })
      assert.deepStrictEqual(world.values("east.orders-prod"), ["one"])
    }))
)

itVirtual("logs the pattern that exceeds the time limit", () =>
  Effect.scoped(Effect.gen(function*() {
    const world = yield* worldWith("(?!tmp)([a-z]+[.-]?)+-prod")
    yield* world.run
    yield* world.until("the error", () => world.lines.some((line) => /-prod" took more than 250 ms/.test(line)))
  })))
