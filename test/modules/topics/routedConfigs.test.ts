/** The configs of topics that a transform names. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { fileURLToPath } from "node:url"
import { settingOf } from "../../kit/embedded/model/settings.ts"
import { type FlowWorld, makeFlowWorld } from "../service/flowWorld.ts"
import { itVirtual } from "../../kit/virtualTime.ts"

const COMPACTED = { "cleanup.policy": "compact", "retention.ms": "-1" }

const routing = (regex: string, replacement: string) => ({
  "sync.topic.configs.interval.seconds": 1,
  transforms: "route",
  "transforms.route.type": "RegexRouter",
  "transforms.route.regex": regex,
  "transforms.route.replacement": replacement
})
const configs = ({ west }: FlowWorld, topic: string, ...names: ReadonlyArray<string>) =>
  names.map((name) => settingOf(west.state, "topic", topic, name))

describe("a routed topic", () => {
  itVirtual("gets its source's configs and follows them, unless it existed before", () =>
    Effect.gen(function*() {
      const world = yield* makeFlowWorld(routing("east\\.(.*)", "$1"))
      const { east, west } = world
      west.createTopic("theirs", { settings: { "retention.ms": "7" } })
      for (const topic of ["users", "theirs"]) {
        east.createTopic(topic, { settings: COMPACTED })
        east.append(topic, 0, [{ key: "k", value: "a" }])
      }
      yield* world.runAs({ "sync.topic.configs.enabled": false }, { untilCaughtUp: true })
      assert.deepStrictEqual(configs(world, "users", "cleanup.policy", "retention.ms"), ["compact", "-1"])
      east.configure("topic", "users", { "retention.ms": "5000000" })
      yield* world.run
      yield* world.until("the change", () => configs(world, "users", "retention.ms")[0] === "5000000")
      assert.deepStrictEqual(configs(world, "theirs", "cleanup.policy", "retention.ms"), ["delete", "7"])
    }))

  itVirtual("of several sources gets only the configs that they agree on", () =>
    Effect.gen(function*() {
      const world = yield* makeFlowWorld(routing(".*", "all"))
      const { east, west } = world
      east.createTopic("a", { settings: { "retention.ms": "1000000", "segment.ms": "9000" } })
      east.createTopic("b", { settings: { "retention.ms": "2000000", "segment.ms": "9000" } })
      world.append("a", 0, "a")
      yield* world.run
      yield* world.until("the record", () => world.values("all").length === 1)
      assert.deepStrictEqual(configs(world, "all", "retention.ms", "segment.ms"), ["604800000", "9000"])
      west.configure("topic", "all", { "retention.ms": "3000000" })
      for (const topic of ["a", "b"]) east.configure("topic", topic, { "segment.ms": "8000" })
      yield* world.until("the common change", () => configs(world, "all", "segment.ms")[0] === "8000")
      assert.deepStrictEqual(configs(world, "all", "retention.ms"), ["3000000"])
    }))

  itVirtual("that a module names is created with its source's configs", () =>
    Effect.gen(function*() {
      const world = yield* makeFlowWorld({
        transforms: "away",
        "transforms.away.type": "module",
        "transforms.away.path": fileURLToPath(new URL("../../fixtures/sendsAway.ts", import.meta.url))
      })
      world.east.createTopic("orders", { settings: { "retention.ms": "-1" } })
      world.append("orders", 0, "a")
      yield* world.runAs({}, { untilCaughtUp: true })
      assert.deepStrictEqual(configs(world, "elsewhere", "retention.ms"), ["-1"])
    }))

  itVirtual("that a module names gets the longer retention of a later source", () =>
    Effect.gen(function*() {
      const world = yield* makeFlowWorld({
        "sync.topic.configs.interval.seconds": 1,
        transforms: "away",
        "transforms.away.type": "module",
        "transforms.away.path": fileURLToPath(new URL("../../fixtures/sendsAway.ts", import.meta.url))
      })
      yield* world.run
      for (const [topic, ms] of [["orders", "86400000"], ["old-orders", "-1"]] as const) {
        world.east.createTopic(topic, { settings: { "retention.ms": ms } })
        world.append(topic, 0, topic)
        yield* world.until("the record", () => world.values("elsewhere").includes(topic))
        yield* world.until("the retention", () => configs(world, "elsewhere", "retention.ms")[0] === ms)
      }
    }))
})
