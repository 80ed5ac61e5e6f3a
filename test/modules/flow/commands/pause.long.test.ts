/** `pause` and `resume` with running processes, on two in-memory clusters. */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Logger } from "effect"
import { connectTarget } from "../../../../src/flow/connect.ts"
import { makeLeadership } from "../../../../src/flow/control/leader.ts"
import { startService } from "../../../../src/service/service.ts"
import { setPaused } from "../../../../src/commands/operate/pause.ts"
import { type FlowWorld, makeFlowWorld } from "../../service/flowWorld.ts"

const command = (world: FlowWorld, name: "pause" | "resume", topics: ReadonlyArray<string> | null = null) =>
  Effect.flatMap(world.config({}), (config) => setPaused(config, name, { flow: null, topics }))

const mirrored = (world: FlowWorld, topic: string, count: number) =>
  world.until(`${count} records of ${topic}`, () => world.values(`east.${topic}`).length >= count)

describe.concurrent("pause and resume", () => {
  for (const protocol of ["share", "consumer"]) {
    it.live(`stop and continue one topic, and leave the other running (${protocol})`, () =>
      Effect.gen(function*() {
        const world = yield* makeFlowWorld({ "group.protocol": protocol })
        for (const topic of ["a", "b"]) {
          world.east.createTopic(topic, { partitions: 1 })
          world.append(topic, 0, "1")
        }
        const service = yield* startService({ ...yield* world.config({}), http: null }, { untilCaughtUp: false }).pipe(
          Effect.provide(Logger.layer([]))
        )
        yield* Effect.all([mirrored(world, "a", 1), mirrored(world, "b", 1)])

        const { flows: [paused] } = yield* command(world, "pause", ["a"])
        assert.deepStrictEqual([paused?.pausedTopics, paused?.processes.length], [["a"], 1])
        assert.deepInclude((yield* service.status).flows[0], {
          topics: [{ topic: "a", state: "paused" }, { topic: "b", state: "mirroring" }]
        })
        for (const topic of ["a", "b"]) world.append(topic, 0, "2")
        yield* mirrored(world, "b", 2)
        assert.deepStrictEqual(world.values("east.a"), ["1"])

        yield* command(world, "resume", ["a"])
        yield* mirrored(world, "a", 2)
        assert.deepStrictEqual([world.values("east.a"), world.values("east.b")], [["1", "2"], ["1", "2"]])
        assert.deepStrictEqual(
          (yield* service.status).flows[0]?.topics.filter(({ state }) => state !== "mirroring"),
          []
        )
      }))
  }

  it.live("work before the first start; a job does not wait for a paused flow", () =>
    Effect.gen(function*() {
      const world = yield* makeFlowWorld()
      world.east.createTopic("a", { partitions: 1 })
      world.append("a", 0, "1")
      assert.deepStrictEqual((yield* command(world, "pause")).flows[0]?.processes, [])
      yield* world.runAs({}, { untilCaughtUp: true })
      assert.match(
        world.lines.at(-1)!,
        /a-0 is not mirrored to its end: it is paused; run onceover resume .* --topic a/
      )
      assert.deepStrictEqual(world.values("east.a"), [])

      yield* world.run
      yield* command(world, "resume")
      yield* mirrored(world, "a", 1)
    }))

  it.live("refuse an unknown topic, and a flow with a process that announces no id", () =>
    Effect.gen(function*() {
      const world = yield* makeFlowWorld()
      world.east.createTopic("a", { partitions: 1 })
      assert.include((yield* Effect.flip(command(world, "pause", ["a", "typo"]))).message, `a topic "typo"`)

      const config = yield* world.config({})
      const { target } = yield* connectTarget(config, config.flows[0]!)
      const silent = yield* makeLeadership({ cluster: target, flow: "flow", log: () => {} })
      yield* world.until("the process has joined", silent.leads)
      assert.match((yield* Effect.flip(command(world, "pause"))).message, /announces no id.* as too large/)
      assert.isFalse(world.west.state.topics.has("__onceover_control_flow"))
    }))
})
