import { assert, describe, it } from "@effect/vitest"
import { Effect, Latch } from "effect"
import type { FlowWorld } from "../../service/flowWorld.ts"
import { makeOrdersWorld, mirror, numbers, PROVIDED, readTarget, readValues, withLookup } from "./world.ts"

const SHARE = { "group.protocol": "share" }
const NO_TIMEOUT = { ...PROVIDED, "transforms.lookup.timeout.ms": 600_000 }

const readWide = (world: FlowWorld, partition: number) =>
  readTarget(world, "east.wide", partition).map(({ value }) => String(value))

describe.concurrent("a call that hangs", () => {
  for (
    const [name, flow, failsFirst] of [
      ["consumer mode", {}, false],
      ["in a retry", {}, true],
      ["share mode", SHARE, false],
      ["in every slot", { ...SHARE, "transforms.lookup.concurrency": 4 }, false],
      ["at-least-once", { ...SHARE, "delivery.guarantee": "at-least-once" }, false]
    ] as const
  ) {
    it.live(`holds up only the later records of its partition (${name})`, () =>
      Effect.gen(function*() {
        const world = yield* makeOrdersWorld({ ...NO_TIMEOUT, ...flow })
        world.east.createTopic("wide", { partitions: 2 })
        world.append("wide", 0, ...numbers(10))
        const service = yield* Latch.make(false)
        const failing = new Set(failsFirst ? [3] : [])
        let calls = 0
        yield* world.run.pipe(withLookup((record) => {
          if (failing.delete(record.offset)) throw Object.assign(new Error("later"), { retriable: true })
          calls++
          return record.partition === 0 && record.offset >= 3 ? Effect.as(service.await, record) : record
        }))
        const untilWritten = (count: number) =>
          world.until(`${count} records`, () => calls > 3 && world.values("east.wide").length === count)
        yield* untilWritten(3)
        world.append("wide", 0, "10")
        world.append("wide", 1, ...numbers(100))
        yield* untilWritten(103)
        yield* service.open
        yield* untilWritten(111)
        const written = [readWide(world, 0), readWide(world, 1)]
        // Without the ledger, a share group keeps no order, so the delivery with record 10 may be written first.
        if (name === "at-least-once") { for (const values of written) values.sort((a, b) => a - b) }
        assert.deepStrictEqual([...written, calls], [numbers(11), numbers(100), 111])
      }))
  }

  it.live("leaves the rest of `concurrency` to other partitions", () =>
    Effect.gen(function*() {
      const world = yield* makeOrdersWorld({ ...NO_TIMEOUT, "transforms.lookup.concurrency": 4 })
      world.east.createTopic("wide", { partitions: 4 })
      for (const partition of [0, 1, 2, 3]) world.append("wide", partition, String(partition))
      const all = yield* Latch.make(false)
      let calls = 0
      yield* mirror(world).pipe(withLookup((record) => Effect.as(++calls === 4 ? all.open : all.await, record)))
      assert.deepStrictEqual(world.values("east.wide"), numbers(4))
    }))

  it.live("is not taken over by another member after ledger.patience.ms", () =>
    Effect.gen(function*() {
      const world = yield* makeOrdersWorld({ ...PROVIDED, ...SHARE, "tasks.max": 2, "ledger.patience.ms": 1_000 })
      world.append("orders", 0, ...numbers(100))
      let calls = 0
      yield* mirror(world).pipe(withLookup((record) => {
        calls++
        return record.offset === 5 ? Effect.as(Effect.sleep("4 seconds"), record) : record
      }))
      assert.deepStrictEqual([readValues(world), calls], [numbers(100), 100])
    }))
})
