/** `offsets translate` with the source down: a job that starts at the result skips nothing that the target has. */
import { assert, describe } from "@effect/vitest"
import { Effect, Logger } from "effect"
import type { ResolvedConfig } from "../../../../../src/config/types.ts"
import { offsetsOf } from "../../../../../src/commands/offsets.ts"
import { reverseService } from "../../../../../src/commands/reverse/reverse.ts"
import { decodeRecords } from "../../../../../src/kafka/wire/batch/records.ts"
import type { Embedded } from "../../../../kit/embedded/embedded.ts"
import { makeLifecycleWorld } from "../../lifecycleWorld.ts"
import { itVirtual } from "../../../../kit/virtualTime.ts"

const AT_LEAST_ONCE = { "delivery.guarantee": "at-least-once" }

const recordsOf = (cluster: Embedded, topic = "orders") =>
  cluster.log(topic, 0).batches.filter(({ view }) => !view.isControl).flatMap(({ view }) => decodeRecords(view))

const offsetAfter = (cluster: Embedded, last: string): number =>
  recordsOf(cluster).find(({ value }) => String(value) === last)!.offset + 1

/** What jobs read on `to` if they were at these offsets. A result that is not exact ends in "?". */
const resume = (config: ResolvedConfig, to: Embedded, offsets: ReadonlyArray<number>, flow = "flow") => {
  const positions = offsets.map((offset) => ({ topic: "orders", partition: 0, offset }))
  return offsetsOf(config, { flow, question: { kind: "checkpoint", positions, reverse: false } }).pipe(
    Effect.map((rows) =>
      rows.map(({ exact, reason, targetOffset, targetTopic }) =>
        targetOffset === null ? reason : recordsOf(to, targetTopic).filter(({ offset }) => offset >= targetOffset)
          .map(({ value }) => String(value)).join("") + (exact ? "" : "?")
      )
    ),
    Effect.provide(Logger.layer([]))
  )
}

describe("translating while the source is down", () => {
  itVirtual.each([
    {},
    { "group.protocol": "consumer" },
    { "delivery.guarantee": "at-least-once" },
    { "group.protocol": "consumer", "delivery.guarantee": "at-least-once", "replication.policy": "default" }
  ])("is exact, also for a job that has read more than was mirrored (%o)", (flow) =>
    Effect.gen(function*() {
      const world = yield* makeLifecycleWorld(flow)
      yield* world.catchUp
      world.append("orders", 0, "d")
      yield* world.catchUp
      world.append("orders", 0, "e")
      world.east.stopBroker(1)
      assert.isTrue((yield* world.promote({ force: true })).ok)
      world.west.append("replication.policy" in flow ? "east.orders" : "orders", 0, [{ value: "W" }])
      assert.deepStrictEqual(yield* resume(world.loaded, world.west, [0, 2, 3, 4, 5]), ["abcdW", "cdW", "dW", "W", "W"])
    }))

  itVirtual("does not wait for a source that accepts connections and never responds", () =>
    Effect.gen(function*() {
      const world = yield* makeLifecycleWorld()
      yield* world.catchUp
      world.east.freezeBroker(1)
      assert.deepStrictEqual(yield* resume(world.loaded, world.west, [1]), ["bc"])
    }))

  itVirtual(
    "stays before a copy whose map record an at-least-once share flow never wrote",
    () =>
      Effect.gen(function*() {
        const world = yield* makeLifecycleWorld({
          "delivery.guarantee": "at-least-once",
          "replication.policy": "default"
        })
        yield* world.catchUp
        // A killed lane wrote "f" before another mirrored "d" and "e".
        world.west.append("east.orders", 0, [{ value: "f" }])
        world.append("orders", 0, "d", "e")
        yield* world.catchUp
        world.append("orders", 0, "f")
        world.east.stopBroker(1)
        assert.deepStrictEqual(yield* resume(world.loaded, world.west, [2, 4, 5]), ["cfde", "fde?", "fde?"])
      })
  )

  itVirtual.each([
    [{}, {}],
    [{ "replication.policy": "default" }, {}],
    [{ "replication.policy": "default" }, { "group.protocol": "consumer", "group.id": "later" }],
    [{ "replication.policy": "default" }, { ...AT_LEAST_ONCE, "group.protocol": "consumer", "group.id": "later" }]
  ])(
    "stays before such a copy after the flow's settings have changed (%o, %o)",
    ([always, later]) =>
      Effect.gen(function*() {
        const world = yield* makeLifecycleWorld({ ...always, ...later, "on.already.mirrored": "continue" })
        const topic = "replication.policy" in always ? "east.orders" : "orders"
        const before = { ...AT_LEAST_ONCE, "group.protocol": "share", "group.id": "earlier" }
        const runBefore = world.runAs("group.id" in later ? before : AT_LEAST_ONCE, { untilCaughtUp: true })
        yield* runBefore
        // A killed lane wrote "z", and the source fails before it is redelivered. Many gaps follow its copy.
        world.west.append(topic, 0, [{ value: "z" }])
        const written = [..."defghijklmnopqrstuvw"]
        for (const value of written) {
          world.append("orders", 0, value)
          yield* runBefore
          const offset = world.west.append(topic, 0, [{ value: "-" }])
          world.west.punchHole(topic, 0, offset, offset)
        }
        world.append("orders", 0, "z")
        let hasFetched = false
        world.east.faults(({ apiName }) => {
          if (apiName !== "Fetch" && apiName !== "ShareFetch") return null
          hasFetched = true
          return { kind: "refuse" }
        })
        yield* Effect.scoped(Effect.andThen(world.run, world.until("a fetch", () => hasFetched)))
        const read = resume(world.loaded, world.west, [1, 3 + written.length])
        const expected = [`bcz${written.join("")}`, `z${written.join("")}?`]
        assert.deepStrictEqual(yield* read, expected)
        world.east.stopBroker(1)
        assert.deepStrictEqual(yield* read, expected)
      })
  )

  itVirtual("is exact again once exactly-once has mirrored the records of that period", () =>
    Effect.gen(function*() {
      const world = yield* makeLifecycleWorld({ "replication.policy": "default" })
      const runBefore = world.runAs(AT_LEAST_ONCE, { untilCaughtUp: true })
      yield* runBefore
      world.west.append("east.orders", 0, [{ value: "f" }])
      world.append("orders", 0, "d", "e")
      yield* runBefore
      world.append("orders", 0, "f")
      // Exactly-once first runs without "orders", so "f" is not redelivered yet.
      world.east.createTopic("other")
      world.append("other", 0, "x")
      yield* world.runAs({ topics: ["other"] }, { untilCaughtUp: true })
      assert.deepStrictEqual(yield* resume(world.loaded, world.west, [1, 5]), ["bcfde", "fde?"])
      yield* world.catchUp
      assert.deepStrictEqual(yield* resume(world.loaded, world.west, [5, 6]), ["f", ""])
      world.east.stopBroker(1)
      assert.deepStrictEqual(yield* resume(world.loaded, world.west, [5, 6]), ["f", ""])
    }))

  itVirtual(
    "stays before a recent unmapped record under exactly-once, however many gaps precede it",
    () =>
      Effect.gen(function*() {
        const world = yield* makeLifecycleWorld({ "group.protocol": "consumer" })
        const written = [..."defghijklmnopqrstuvw"]
        for (const value of written) {
          world.append("orders", 0, value)
          yield* world.catchUp
          // Offsets without records, as an aborted transaction leaves.
          const first = world.west.append("orders", 0, [{ value: "-" }, { value: "-" }])
          world.west.punchHole("orders", 0, first, first + 1)
        }
        world.west.append("orders", 0, [{ value: "X" }])
        world.append("orders", 0, "y", "z")
        yield* world.catchUp
        world.east.stopBroker(1)
        assert.deepStrictEqual(yield* resume(world.loaded, world.west, [4 + written.length]), ["Xyz?"])
      })
  )

  itVirtual("stays before a gap that it cannot fetch", () =>
    Effect.gen(function*() {
      const world = yield* makeLifecycleWorld()
      yield* world.catchUp
      world.west.append("orders", 0, [{ value: "X" }])
      world.append("orders", 0, "d", "e")
      yield* world.catchUp
      world.east.stopBroker(1)
      // Only the search for records fetches so little.
      world.west.faults(({ apiName, request }) =>
        apiName === "Fetch" && (request as { maxBytes: number }).maxBytes <= 16 * 1024 ? { kind: "refuse" } : null
      )
      assert.deepStrictEqual(yield* resume(world.loaded, world.west, [4]), ["Xde?"])
    }))

  itVirtual(
    "stays before originals whose copies only the lost cluster's offset map lists",
    () =>
      Effect.gen(function*() {
        const world = yield* makeLifecycleWorld()
        const reverse = reverseService(world.loaded, { flow: null, topics: null, stranded: null, dryRun: false })
        yield* world.catchUp
        yield* world.promote()
        world.produceOnTarget("d", "e")
        yield* reverse
        assert.isTrue((yield* world.promote({ to: "east" })).ok)
        world.append("orders", 0, "f", "g")
        yield* reverse
        yield* world.catchUp
        const offsets = ["d", "f"].map((last) => offsetAfter(world.east, last))
        assert.deepStrictEqual(yield* resume(world.loaded, world.west, offsets), ["efg", "g"])
        world.east.stopBroker(1)
        assert.deepStrictEqual(yield* resume(world.loaded, world.west, offsets), ["abcdefg?", "g"])
      }).pipe(Effect.provide(Logger.layer([])))
  )

  itVirtual("stays before the originals if the file has source and target swapped", () =>
    Effect.gen(function*() {
      const world = yield* makeLifecycleWorld()
      yield* world.catchUp
      yield* world.promote()
      world.produceOnTarget("d", "e")
      const swapped = { name: "back", source: "west", target: "east", "group.id": "back" }
      yield* world.runAs(swapped, { untilCaughtUp: true })
      const config = yield* world.config(swapped)
      world.west.stopBroker(1)
      assert.deepStrictEqual(yield* resume(config, world.east, [1], "back"), ["abcde?"])
    }))

  itVirtual("finds the direction of a reversed topic while its source never responds", () =>
    Effect.gen(function*() {
      const world = yield* makeLifecycleWorld()
      yield* world.catchUp
      yield* world.promote()
      world.produceOnTarget("d", "e")
      yield* reverseService(world.loaded, { flow: null, topics: null, stranded: null, dryRun: false })
      yield* world.catchUp
      world.west.freezeBroker(1)
      assert.deepStrictEqual(yield* resume(world.loaded, world.east, [offsetAfter(world.west, "d")]), ["e"])
    }).pipe(Effect.provide(Logger.layer([]))))

  itVirtual("reports unread records that precede the flow's start", () =>
    Effect.gen(function*() {
      const world = yield* makeLifecycleWorld({ "auto.offset.reset": "latest" })
      yield* world.catchUp
      world.append("orders", 0, "d")
      yield* world.catchUp
      assert.deepStrictEqual(yield* resume(world.loaded, world.west, [1, 3]), ["d?", "d"])
      world.east.stopBroker(1)
      assert.deepStrictEqual(yield* resume(world.loaded, world.west, [1, 3]), ["d?", "d"])
    }))
})
