/** One of two brokers stops responding, and its connections stay open. */
import { inVirtualTime } from "../../../kit/virtualTime.ts"
import { assert, it } from "@effect/vitest"
import { Effect, Metric } from "effect"
import { makeRecoveryWorld } from "../../commands/recoveryWorld.ts"

const SILENT = 2

const countSilent = (cluster: string) =>
  Effect.map(
    Metric.snapshot,
    (all) =>
      all.find(({ attributes, id }) =>
        id === "onceover_broker_problems" && attributes.cluster === cluster && attributes.cause === "silent"
      ).state.value
  )

const listDown = Effect.map(
  Metric.snapshot,
  (all) =>
    all.filter(({ id, state }) => id === "onceover_cluster_down" && state.value === 1)
      .map(({ attributes }) => `${attributes.role} ${attributes.cluster}`)
)

/** The broker leads only the topic "far", and coordinates only the group "remote". */
const makeWorld = Effect.fnUntraced(function*(side: "east" | "west", settings) {
  const world = yield* makeRecoveryWorld(["far"], settings, 2)
  const { east, west } = world
  yield* east.consumeThrough("remote", "orders", "c")
  yield* east.consumeThrough("app", "far", "c")
  const cluster = world[side]
  cluster.state.movedCoordinators.get = (key) => key === "group:remote" ? SILENT : 1
  yield* world.start
  yield* world.until(() => west.read("far") === "abc" && west.unread("remote", "orders") === "")
  for (const [name, { partitions }] of cluster.state.topics) {
    partitions.forEach((_, partition) => cluster.moveLeader(name, partition, name === "far" ? SILENT : 1))
  }
  yield* Effect.sleep("10 seconds")
  const setSilent = (isSilent: boolean) =>
    cluster.faults(({ brokerId, client }) =>
      isSilent && brokerId === SILENT && client !== "app"
        ? { kind: "loseRequest", then: "silence" }
        : { kind: "delay", requestMs: 2, responseMs: 0 }
    )
  return { ...world, setSilent }
})

it.each([["east", "share"], ["east", "consumer"], ["west", "share"], ["west", "consumer"]] as const)(
  "the rest goes on while a broker of %s is silent, and everything heals, in %s mode",
  (side, mode) =>
    inVirtualTime(Effect.gen(function*() {
      const { east, log, setSilent, until, west } = yield* makeWorld(side, { "group.protocol": mode })
      setSilent(true)
      for (const topic of ["orders", "far"]) east.write(topic, "d")
      yield* east.consumeThrough("remote", "orders", "d")
      yield* east.consumeThrough("app", "far", "d")
      yield* Effect.sleep("1 minute")
      // The clock is virtual, so the length of a round does not depend on the machine.
      for (const letter of "efghijklmn") {
        east.write("orders", letter)
        yield* east.consumeThrough("app", "orders", letter)
        yield* Effect.sleep("6 seconds")
        assert.include(west.read("orders"), letter, log.join("\n"))
        assert.strictEqual(west.unread("app", "orders"), "", `${letter}\n${log.join("\n")}`)
      }
      assert.strictEqual(yield* countSilent(side), 1)
      assert.deepStrictEqual(yield* listDown, [])
      assert.match(log.join("\n"), /group remote cannot be synced.*:9002: the broker does not respond/)
      assert.notInclude(log.join("\n"), "no broker leads it")

      setSilent(false)
      yield* until(() => west.read("far") === "abcd" && west.unread("app", "far") === "")
      yield* until(() => west.unread("remote", "orders") === "efghijklmn")
      assert.strictEqual(yield* countSilent(side), 0)
    }))
)

it.each([["east", "source east"], ["west", "target west"]] as const)(
  "%s is reported as down for as long as all its brokers are silent, even those that the flow does not use",
  (side, expected) =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeRecoveryWorld([], {}, 6)
      yield* world.start
      yield* world.until(() => world.west.read("orders") === "abc")
      world[side].faults(() => ({ kind: "loseRequest", then: "silence" }))
      yield* Effect.sleep("1 minute")
      for (let scrape = 0; scrape < 20; scrape++) {
        assert.deepStrictEqual(yield* listDown, [expected], `scrape ${scrape}`)
        yield* Effect.sleep("15 seconds")
      }
      world[side].faults(() => ({ kind: "delay", requestMs: 2, responseMs: 0 }))
      yield* Effect.sleep("90 seconds")
      assert.deepStrictEqual(yield* listDown, [])
    }))
)
