/** Warnings that `check`, the log and `/status` share, on in-memory clusters. */
import { assert, describe } from "@effect/vitest"
import { Effect, Logger } from "effect"
import { startService } from "../../../../src/service/service.ts"
import { makeFlowWorld } from "../../service/flowWorld.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { toAdviceStatus } from "../../../../src/flow/findings/remedy.ts"

const makeWorld = Effect.gen(function*() {
  const world = yield* makeFlowWorld()
  world.east.createTopic("events")
  world.east.createTopic("prices", { settings: { "cleanup.policy": "compact" } })
  world.east.createTopic("stock", { settings: { "cleanup.policy": "delete,compact" } })
  return world
})

const aboutOrder = (messages: ReadonlyArray<string> = []) => messages.filter((line) => line.includes("partition order"))

describe("a flow that does not keep partition order", () => {
  const settings = { ordering: "none" }
  itVirtual("gives the reason and names the compacted topics", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld
      const report = yield* world.check(settings)
      const expected = aboutOrder(report.flows[0]?.warnings)
      assert.isTrue(report.ok)
      assert.lengthOf(expected, 2)
      assert.match(expected[0] ?? "", /ordering: none/)
      assert.match(expected[1] ?? "", /compacted topics .*: prices, stock$/)

      const lines: Array<string> = []
      const logger = Logger.make<unknown, void>(({ message }) => void lines.push([message].flat().join(" ")))
      const config = { ...(yield* world.config(settings)), http: null }
      const status = yield* Effect.gen(function*() {
        const service = yield* startService(config, { untilCaughtUp: true })
        yield* service.ended
        return yield* service.status
      }).pipe(Effect.scoped, Effect.provide(Logger.layer([logger])))
      assert.deepStrictEqual(aboutOrder(lines), expected)
      const shown = status.flows[0]?.control.find(({ task }) => task === "ordering")?.reasonDetails
      const found = report.flows[0]?.runFindings.filter(({ code }) => code === "order-not-kept")
      assert.lengthOf(shown!, 2)
      assert.deepStrictEqual(shown, found?.map(toAdviceStatus))
    }))

  itVirtual("leaves out only the compacted topics, until the file accepts the risk", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld
      const weak = { "delivery.guarantee": "at-least-once" }
      for (const topic of ["events", "prices", "stock"]) world.east.append(topic, 0, [{ key: "k", value: "a" }])
      const report = yield* world.check(weak)
      assert.isFalse(report.ok)
      const stops = report.flows[0]?.runFindings.filter(({ outcome }) => outcome === "stops") ?? []
      assert.deepStrictEqual(stops.map(({ code, subject }) => `${code} ${subject.name}`), [
        "order-required prices",
        "order-required stock"
      ])
      yield* world.runAs(weak, { untilCaughtUp: true })
      assert.match(world.lines.at(-1) ?? "", /^failed: .*prices is compacted.*set ordering: none/s)
      assert.deepStrictEqual(["events", "prices", "stock"].map((name) => world.values(`east.${name}`)), [["a"], [], []])
      yield* world.runAs({ ...weak, ordering: "none" }, { untilCaughtUp: true })
      assert.deepStrictEqual(world.values("east.prices"), ["a"])
    }))

  itVirtual("stops mirroring a topic that becomes compacted", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld
      world.east.createTopic("clicks")
      yield* world.runAs({ "delivery.guarantee": "at-least-once" })
      world.append("events", 0, "a")
      yield* world.until("the first record", () => world.values("east.events").length === 1)
      world.east.configure("topic", "events", { "cleanup.policy": "compact" })
      yield* world.until("the report", () => world.lines.some((line) => line.includes("events is compacted")))
      yield* Effect.sleep("10 seconds")
      for (const topic of ["events", "clicks"]) world.east.append(topic, 0, [{ key: "k", value: "b" }])
      yield* Effect.sleep("10 seconds")
      assert.deepStrictEqual([world.values("east.events"), world.values("east.clicks")], [["a"], ["b"]])
    }))

  itVirtual("is neither the default nor consumer mode", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld
      for (const settings of [{}, { "group.protocol": "consumer", "delivery.guarantee": "at-least-once" }]) {
        const report = yield* world.check(settings)
        assert.isTrue(report.ok)
        assert.deepStrictEqual(aboutOrder(report.flows[0]?.warnings), [])
      }
    }))
})
