/** A lookup of 10 ms for each record of one large batch. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { setTimeout as sleep } from "node:timers/promises"
import { makeEmbedded } from "../../../kit/embedded/embedded.ts"
import { serve } from "../../../kit/embedded/server.ts"
import { makeFlowWorld, valuesOf } from "../../service/flowWorld.ts"
import { makeOrdersWorld, mirror, numbers, PROVIDED, readTarget, readValues, withLookup } from "./world.ts"

const SHARE = { "group.protocol": "share" }
const AT_LEAST_ONCE = { ...SHARE, "delivery.guarantee": "at-least-once" }

const makeLookup = (isSlow: (offset: number) => boolean = () => true, failsOnceAt?: number) => {
  const calls = { made: 0, running: 0, peak: 0 }
  const failing = new Set([failsOnceAt])
  const provide = withLookup(async (record) => {
    if (failing.delete(record.offset)) throw Object.assign(new Error("later"), { retriable: true })
    calls.made++
    calls.peak = Math.max(calls.peak, ++calls.running)
    if (isSlow(record.offset)) await sleep(10)
    calls.running--
    return record
  })
  return { calls, provide }
}

describe("a slow transform", () => {
  for (
    const [name, flow, failsOnceAt] of [
      ["consumer mode", {}],
      ["concurrent calls", { "transforms.lookup.concurrency": 2 }],
      ["after a retry", {}, 600],
      ["share mode", SHARE],
      ["implicit acknowledgements", { ...AT_LEAST_ONCE, "share.acknowledgement.mode": "implicit" }]
    ] as const
  ) {
    it.live(`commits steadily and at a shutdown, also if it was fast before (${name})`, () =>
      Effect.gen(function*() {
        const world = yield* makeOrdersWorld({ ...PROVIDED, ...flow })
        world.append("orders", 0, ...numbers(3_000))
        const { calls, provide } = makeLookup((offset) => offset >= 600, failsOnceAt)
        const isWritten = () => world.values("east.orders").length > 700
        yield* Effect.scoped(Effect.andThen(provide(world.run), world.until("some slow records", isWritten)))
        assert.isBelow(calls.made, 3_000)
        const after = makeLookup(() => false)
        yield* after.provide(mirror(world))
        assert.strictEqual(calls.made + after.calls.made, 3_000)
        assert.deepStrictEqual(readValues(world), numbers(3_000))
      }))
  }

  for (const mode of ["consumer", "share"]) {
    it.live(`keeps the order of several partitions around a retry (${mode})`, () =>
      Effect.gen(function*() {
        const world = yield* makeOrdersWorld({ ...PROVIDED, "group.protocol": mode, "tasks.max": 2 })
        world.east.createTopic("wide", { partitions: 3 })
        for (const partition of [0, 1, 2]) world.append("wide", partition, ...numbers(150))
        yield* makeLookup(() => true, 100).provide(mirror(world))
        for (const partition of [0, 1, 2]) {
          assert.deepStrictEqual(
            readTarget(world, "east.wide", partition).map(({ value }) => String(value)),
            numbers(150)
          )
        }
      }))
  }

  it.live(
    "is shared by the members of a share group, in order and without repeated calls",
    () =>
      Effect.gen(function*() {
        const world = yield* makeOrdersWorld({ ...PROVIDED, ...SHARE, "tasks.max": 4 })
        world.append("orders", 0, ...numbers(1_000))
        const { calls, provide } = makeLookup()
        yield* provide(mirror(world))
        assert.deepStrictEqual(readValues(world), numbers(1_000))
        assert.deepInclude(calls, { made: 1_000, peak: 4 })
      })
  )

  for (
    const [name, flow] of [["kip-1289", { ...SHARE, ordering: "none" }], ["at-least-once", AT_LEAST_ONCE]] as const
  ) {
    it.live(`is shared with ${name}`, () =>
      Effect.gen(function*() {
        const cluster = yield* makeEmbedded({ kip1289: true })
        const address = { "bootstrap.servers": (yield* serve(cluster)).bootstrap }
        const world = yield* makeFlowWorld(
          { ...PROVIDED, ...flow, topics: ["orders"], "tasks.max": 4 },
          { clusters: { east: address, west: address } }
        )
        cluster.createTopic("orders")
        cluster.append("orders", 0, numbers(600).map((value) => ({ value })))
        const { calls, provide } = makeLookup()
        yield* provide(mirror(world))
        assert.include(world.lines.find((line) => line.includes("effective guarantee")), name)
        assert.deepStrictEqual(valuesOf(cluster, "east.orders"), numbers(600).toSorted())
        assert.deepInclude(calls, { made: 600, peak: 4 })
      }))
  }
})
