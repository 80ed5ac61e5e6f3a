import { assert, describe, it } from "@effect/vitest"
import type { TopicState } from "../../../../src/metrics/status.ts"
import { listStateChanges } from "../../../../src/service/subscriptions.ts"

type States = Record<string, TopicState>

describe("listStateChanges", () => {
  it.each<[string, States, States, ReturnType<typeof listStateChanges>]>([
    ["a new topic is not resumed", {}, { a: "mirroring" }, []],
    ["a new topic can be paused", {}, { a: "paused" }, [{ entered: "paused", names: ["a"] }]],
    ["a state is reported once", { a: "paused" }, { a: "paused" }, []],
    ["a deleted topic is not resumed", { a: "paused" }, {}, []],
    [
      "topics are grouped by their new state",
      { a: "paused", b: "paused", c: "promoted" },
      { a: "mirroring", b: "promoted", c: "mirroring" },
      [{ entered: "mirroring", names: ["a", "c"] }, { entered: "promoted", names: ["b"] }]
    ]
  ])("%s", (_, before, now, expected) => {
    assert.deepStrictEqual(listStateChanges(new Map(Object.entries(before)), new Map(Object.entries(now))), expected)
  })
})
