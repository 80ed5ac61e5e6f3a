/** Lag in seconds against the in-memory broker, and the recent rate. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { LagAges } from "../../../../src/progress/lag/lagAge.ts"
import { FlowState } from "../../../../src/flow/status/flowState.ts"
import { RecentRate } from "../../../../src/flow/status/recentRate.ts"
import { fetch } from "../../../../src/kafka/wire/messages/fetch.ts"
import { makeEmbedded } from "../../../kit/embedded/embedded.ts"

const HOUR_MS = 3_600_000

/** One partition with three records that are 3, 2 and 1 hours old. */
const makeWorld = Effect.gen(function*() {
  const east = yield* makeEmbedded()
  const { id } = east.createTopic("orders")
  for (const hours of [3, 2, 1]) east.append("orders", 0, [{ value: "a", timestampMs: Date.now() - hours * HOUR_MS }])
  let fetches = 0
  east.faults(({ apiKey }) => {
    if (apiKey === fetch.key) fetches++
    return null
  })
  const state = new FlowState({ name: "f", source: "a", target: "b", mode: "share", lanes: 1, wanted: "", wallMs: 0 })
  const at = state.partition("orders", 0, "east.orders")
  const topics = () => [{ source: "orders", sourceId: id, target: "east.orders", partitions: 1 }]
  const ages = new LagAges({ cluster: yield* east.cluster("test"), committed: true, state, topics }, 5_000)
  const poll = (position: number, end: number) => {
    Object.assign(at, { position, end, lag: end - position })
    return Effect.map(ages.update(), (seconds) => seconds.get("east.orders") ?? NaN)
  }
  return { at, east, poll, fetches: () => fetches }
})

describe("lag in seconds", () => {
  it.live("is the age of the record at which a partition is stalled, which is fetched once", () =>
    Effect.gen(function*() {
      const { fetches, poll } = yield* makeWorld
      yield* poll(1, 3)
      for (let n = 0; n < 3; n++) assert.closeTo(yield* poll(1, 3), 7_200, 300)
      assert.strictEqual(fetches(), 1)
      assert.closeTo(yield* poll(2, 3), 3_600, 300)
      assert.strictEqual(yield* poll(3, 3), 0)
    }))

  it.live("grows while a record with a future timestamp waits", () =>
    Effect.gen(function*() {
      const { east, poll } = yield* makeWorld
      east.append("orders", 0, [{ value: "a", timestampMs: Date.now() + HOUR_MS / 2 }])
      yield* poll(3, 4)
      assert.isAbove(yield* poll(3, 4), 0)
    }))

  it.live("needs no fetch while the flow keeps up or advances through a backlog", () =>
    Effect.gen(function*() {
      const { at, fetches, poll } = yield* makeWorld
      at.latencySeconds = 0.2
      for (const position of [0, 10, 20]) assert.strictEqual(yield* poll(position, position + 5), 0.2)
      Object.assign(at, { mirrored: 1, mirroredTimestampMs: Date.now() - HOUR_MS })
      assert.closeTo(yield* poll(21, 30), 3_600, 300)
      assert.strictEqual(fetches(), 0)
    }))
})

it("the rate is right when it is first read, and falls to 0 on an idle partition", () => {
  for (const seconds of [2, 7, 61]) {
    const rate = new RecentRate()
    for (let ms = 1_000; ms < 1_000 + seconds * 1_000; ms += 100) rate.add(10, ms)
    assert.closeTo(rate.perSecond(1_000 + seconds * 1_000, 1_000), 100, 1)
    assert.strictEqual(rate.perSecond(12_000 + seconds * 1_000, 1_000), 0)
  }
})
