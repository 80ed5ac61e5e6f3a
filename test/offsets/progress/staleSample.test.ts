import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { TruncationWatch } from "../../../src/offsets/progress/truncation.ts"
import { makeEmbedded } from "../../kit/embedded/embedded.ts"

it.live.each(
  [
    ["is no truncation if a slow poll has delivered it late", 2, []],
    ["is a truncation if the log still ends there", 1, [{ topic: "orders", partition: 0, at: 1, before: 2 }]]
  ] as const
)("a high watermark below the previous one %s", ([, logEnd, truncations]) =>
  Effect.gen(function*() {
    const east = yield* makeEmbedded()
    const { id: topicId } = east.createTopic("orders")
    for (let n = 0; n < logEnd; n++) east.append("orders", 0, [{ value: "a" }])
    const watch = new TruncationWatch(yield* east.cluster("test"))
    const check = (highWatermark: number) =>
      watch.check([{ topic: "orders", topicId, partition: 0, leaderEpoch: 0, highWatermark }])
    assert.isEmpty(yield* check(2))
    assert.deepStrictEqual(yield* check(1), truncations)
  }))
