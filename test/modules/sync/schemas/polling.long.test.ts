/** What several processes of one flow send to the registries. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { framed, makeWorld, schema } from "./world.ts"

/** The brokers share this thread, so they could not respond while one of nine librdkafka members blocks it. */
const BROKERS = { kip848: true }

// Run together, these tests would keep their one thread so busy that the last one starves.
describe("three processes", () => {
  it.live.each(["preserve-ids", "translate-ids"])(
    "send at most two requests per second while idle with 100 subjects: %s",
    (mode) =>
      Effect.gen(function*() {
        const world = yield* makeWorld({ "schemas.mode": mode, "group.protocol": "consumer" }, BROKERS)
        world.east.createTopic("a")
        for (let n = 0; n < 100; n++) world.from.add(`a-shop.Type${n}`, schema(`Type${n}`), { id: 10 + n })
        for (const _ of [1, 2, 3]) yield* world.run
        const times = () => [...world.from.requests, ...world.to.requests].map(({ atMs }) => atMs).sort((a, b) => a - b)
        // Load can only widen the gaps. A process that polls in bursts never leaves twelve such gaps in a row.
        const isSpread = (last = times().slice(-14)) =>
          last.length === 14 && last.slice(2).every((atMs, n) => atMs - last[n]! >= 1_000)
        // The subjects are copied in real time, which takes minutes on a busy machine.
        yield* world.until("spread requests", () => world.to.subjects.size > 100 && isSpread(), 300_000)
        world.from.add("a-shop.Type77", schema("Evolved"), { id: 500 })
        yield* world.until("the new version", () => world.to.live("east.a-shop.Type77").length === 2)
      })
  )

  it.live(
    "all hold back a topic whose conflict only the leader has seen, and all resume",
    () =>
      Effect.gen(function*() {
        const flow = {
          "schemas.mode": "preserve-ids",
          "group.protocol": "consumer",
          "schemas.sync.interval.seconds": 1
        }
        const world = yield* makeWorld(flow, BROKERS)
        world.east.createTopic("a", { partitions: 3 })
        const writeAll = (id: number) => [0, 1, 2].map((n) => world.write("a", [{ value: framed(id) }], "none", n))
        writeAll(world.from.add("a-value", schema("Old"), { id: 10 }).id)
        for (const _ of [1, 2, 3]) yield* world.run
        yield* world.untilCount("east.a", 3)
        world.to.modes.set("east.a-value", "READONLY")
        const { id } = world.from.add("a-value", schema("New"))
        yield* world.untilLogged(/could not copy schemas: .*READONLY/)
        // The followers read the control topic more often than the leader sends this many requests.
        const { length } = world.from.requests
        yield* world.until("further passes", () => world.from.requests.length > length + 9)
        writeAll(id)
        for (const n of [0, 1, 2]) yield* world.untilLogged(new RegExp(`a-${n} .*its schemas could not be copied`))
        assert.lengthOf(world.records("east.a"), 3)
        world.to.modes.set("east.a-value", "IMPORT")
        yield* world.untilCount("east.a", 6)
      })
  )
})
