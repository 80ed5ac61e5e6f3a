/** Between the queue and a write, each offset becomes work, is acknowledged, or goes back into the queue. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { TestClock } from "effect/testing"
import { type LaneOptions, makeContext } from "../../../src/mirror/laneContext.ts"
import { prepareWork } from "../../../src/mirror/prepare.ts"
import { format } from "../../../src/util/offsetRanges.ts"
import { delivery, rec, storedBatch } from "./batches.ts"
import { makeWorld, type WorldOptions } from "./fakes.ts"

const deliveryOf = (offset: number) => delivery([[offset, offset]], [storedBatch([rec(offset)])])

const ROUTE_FIRST: WorldOptions["transforms"] = [{
  name: "route",
  apply: (record) => record.offset === 0 ? { ...record, topic: "routed" } : record
}]

describe.each(
  [
    { mode: "consumer", work: [], queued: ["0", "1"] },
    { mode: "share", work: ["1"], queued: ["0"] }
  ] as const
)("in $mode mode, the work is $work if offset 0", ({ mode, queued, work }) => {
  it.effect.each<[string, Partial<LaneOptions<never>>, Partial<WorldOptions>?, object?]>([
    [
      "is routed to a topic that the target lacks",
      { ensureOutput: (topic) => Effect.succeed(topic === "routed" ? "denied" : null) },
      { transforms: ROUTE_FIRST }
    ],
    ["is not admitted yet", { admit: ({ ranges }) => ranges[0].first === 0 ? { reason: "not yet" } : null }],
    [
      "is in another open transaction",
      {},
      {
        triage: (ranges) =>
          Effect.succeed(
            ranges[0].first === 0 ? { done: [], wait: ranges, ours: [] } : { done: [], wait: [], ours: ranges }
          )
      }
    ],
    ["has no readable batch", {}, {}, { batches: [], unreadable: "truncated" }]
  ])("%s", ([, parts, options, damage]) =>
    Effect.gen(function*() {
      const world = makeWorld({ mode, deliveries: [], ...options })
      const lane = yield* makeContext({ ...world.parts, ...parts })
      lane.queue.add({ ...deliveryOf(0), ...damage })
      lane.queue.add(deliveryOf(1))
      const take = Effect.map(lane.queue.take(false), ({ items }) => items)
      const prepared = yield* prepareWork(lane, yield* take)
      yield* TestClock.adjust(100)
      const listOffsets = (items) => items.map((item) => format(item.delivery.ranges))
      assert.deepStrictEqual(listOffsets(prepared), work)
      assert.deepStrictEqual(listOffsets([...yield* take, ...yield* take]), queued)
      assert.isEmpty(world.log)
    }))
})
