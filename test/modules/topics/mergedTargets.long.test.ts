/** A target topic with several sources keeps records as long as any of them does. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import type { Plain } from "../../kit/configFile.ts"
import { denyTopics } from "../../kit/embedded/denyTopics.ts"
import { settingOf } from "../../kit/embedded/model/settings.ts"
import { itVirtual } from "../../kit/virtualTime.ts"
import { type FlowWorld, makeFlowWorld } from "../service/flowWorld.ts"
import { removeTopic } from "../service/removeTopic.ts"

const [DAY, MONTH, YEAR] = ["86400000", "2592000000", "31536000000"]
const ROUTED = {
  "sync.topic.configs.interval.seconds": 1,
  transforms: "route",
  "transforms.route.type": "RegexRouter",
  "transforms.route.regex": ".*",
  "transforms.route.replacement": "all"
}
const SECOND = { name: "second", source: "east", target: "west", topics: ["b"], "group.id": "second", ...ROUTED }

const configs = ({ west }: FlowWorld, ...names: ReadonlyArray<string>) =>
  names.map((name) => settingOf(west.state, "topic", "all", name))

const makeWorld = Effect.fnUntraced(function*(a: Record<string, string>, b: Record<string, string>) {
  const world = yield* makeFlowWorld({ ...ROUTED, topics: ["a"] })
  for (const [topic, settings] of Object.entries({ a, b })) {
    world.east.createTopic(topic, { settings })
    world.east.append(topic, 0, [{ key: topic, value: topic }])
  }
  /** Purges `a`. A config that is no limit changes with it, and shows that the sync has seen that. */
  const purge = Effect.suspend(() => {
    world.east.configure("topic", "a", { "retention.ms": "1000", "segment.ms": "7000" })
    return world.until("the sync", () => configs(world, "segment.ms")[0] === "7000")
  })
  const mirror = (flow: Plain = {}) => world.runAs(flow, { untilCaughtUp: true })
  return { world, mirror, purge }
})

describe("a topic that two flows write", () => {
  itVirtual.each(["one file", "two files"])(
    "follows the longer retention, and no purge (%s)",
    (files) =>
      Effect.gen(function*() {
        const { mirror, purge, world } = yield* makeWorld({ "retention.ms": DAY }, { "retention.ms": MONTH })
        yield* mirror()
        assert.deepStrictEqual(configs(world, "retention.ms"), [DAY])
        if (files === "one file") yield* world.runAs({}, { others: [SECOND] })
        else yield* Effect.andThen(world.run, world.runAs({ ...SECOND, "on.target.in.use": "continue" }))
        yield* world.until("the longer retention", () => configs(world, "retention.ms")[0] === MONTH)
        yield* purge
        assert.deepStrictEqual(configs(world, "retention.ms"), [MONTH])
        world.east.configure("topic", "b", { "retention.ms": YEAR, "segment.ms": "1" })
        yield* world.until("the later raise", () => configs(world, "retention.ms")[0] === YEAR)
        assert.deepStrictEqual(configs(world, "segment.ms"), ["7000"])
        assert.isEmpty(world.lines.filter((line) => line.endsWith("to 600000")))
      })
  )

  itVirtual("keeps that retention when the other flow is gone", () =>
    Effect.gen(function*() {
      const { mirror, purge, world } = yield* makeWorld({ "retention.ms": MONTH }, { "retention.ms": MONTH })
      yield* mirror()
      yield* world.runAs({}, { untilCaughtUp: true, others: [SECOND] })
      yield* mirror()
      yield* removeTopic(world.west, "__onceover_control_second")
      yield* world.run
      yield* purge
      assert.deepStrictEqual(configs(world, "retention.ms"), [MONTH])
    }))

  itVirtual(
    "keeps its limits while the other flows' control topics are denied",
    () =>
      Effect.gen(function*() {
        const { mirror, purge, world } = yield* makeWorld(
          { "retention.ms": MONTH, "retention.bytes": "1000000000" },
          {}
        )
        const denied = denyTopics(world.west)
        yield* mirror()
        denied.add("__onceover_control_any-other-flow")
        yield* world.run
        yield* purge
        assert.deepStrictEqual(configs(world, "retention.ms", "retention.bytes"), [MONTH, "1000000000"])
        denied.clear()
        yield* world.until("the lower retention", () => configs(world, "retention.ms")[0] === "600000")
      })
  )

  itVirtual("neither compacts nor expires records if only one source is compacted", () =>
    Effect.gen(function*() {
      const { mirror, world } = yield* makeWorld({ "cleanup.policy": "compact" }, { "retention.ms": DAY })
      yield* mirror()
      yield* world.runAs({}, { others: [SECOND] })
      yield* world.until("the policy", () => configs(world, "cleanup.policy", "retention.ms").join() === "delete,-1")
    }))

  itVirtual("is left alone if no flow has created it", () =>
    Effect.gen(function*() {
      const { world } = yield* makeWorld({ "retention.ms": MONTH }, { "retention.ms": MONTH })
      world.west.createTopic("all", { settings: { "retention.ms": DAY } })
      for (let run = 0; run < 2; run++) yield* world.runAs({}, { untilCaughtUp: true, others: [SECOND] })
      assert.deepStrictEqual([world.values("all"), configs(world, "retention.ms")], [["a", "b"], [DAY]])
    }))
})

describe("a topic that one flow writes from two sources", () => {
  itVirtual(
    "has no size limit, under which one source would push out the other's records",
    () =>
      Effect.gen(function*() {
        const limited = { "retention.bytes": "1000000000" }
        const { mirror, world } = yield* makeWorld(limited, limited)
        yield* mirror({ topics: ["a", "b"] })
        assert.deepStrictEqual(configs(world, "retention.bytes"), ["-1"])
      })
  )

  itVirtual(
    "is reported if only their size limits its sources, until the remedy is followed",
    () =>
      Effect.gen(function*() {
        const limited = { "retention.bytes": "1000000000", "retention.ms": "-1" }
        const { mirror, world } = yield* makeWorld(limited, limited)
        const both = { topics: ["a", "b"] }
        const findWarning = (flow: Plain) =>
          Effect.map(
            world.check(flow),
            ({ flows }) => flows[0].runFindings.find(({ code }) => code === "copy-unlimited")
          )
        assert.isUndefined(yield* findWarning({}))
        assert.include((yield* findWarning(both)).remedies.at(-1).command, "retention.bytes=2000000000")
        yield* mirror(both)
        assert.include(world.lines.join("\n"), "grows without limit")
        const pinned = { ...both, "topic.settings.pinned": { all: ["retention.bytes"] } }
        world.west.configure("topic", "all", { "retention.bytes": "2000000000" })
        yield* mirror(pinned)
        assert.deepStrictEqual(configs(world, "retention.bytes"), ["2000000000"])
        assert.isUndefined(yield* findWarning(pinned))
      })
  )

  itVirtual("keeps the retention of a source that is no longer mirrored", () =>
    Effect.gen(function*() {
      const { mirror, purge, world } = yield* makeWorld({ "retention.ms": DAY }, { "retention.ms": MONTH })
      yield* mirror({ topics: ["a", "b"] })
      yield* world.run
      yield* purge
      assert.deepStrictEqual(configs(world, "retention.ms"), [MONTH])
    }))
})

itVirtual(
  "a dead-letter topic that the flow has created follows the longest retention of its sources",
  () =>
    Effect.gen(function*() {
      const { world } = yield* makeWorld({ "retention.ms": DAY }, { "retention.ms": MONTH })
      const retention = () =>
        world.west.state.topics.has("dead") && settingOf(world.west.state, "topic", "dead", "retention.ms")
      yield* world.runAs({
        topics: ["a", "b"],
        "on.record.refused": "deadletter",
        "errors.deadletterqueue.topic.name": "dead"
      })
      yield* world.until("the longer retention", () => retention() === MONTH)
      world.east.configure("topic", "a", { "cleanup.policy": "compact" })
      yield* world.until("no limit", () => retention() === "-1")
    })
)
