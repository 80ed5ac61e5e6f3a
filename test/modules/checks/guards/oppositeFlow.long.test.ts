/** Two flows of separate files mirror the same topics in opposite directions. */
import { inVirtualTime } from "../../../kit/virtualTime.ts"
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { makeRecoveryWorld, type World } from "../../commands/recoveryWorld.ts"
import type { Plain } from "../../../kit/configFile.ts"

const HEADER = "provenance.header.enabled"
const SHARED = { topics: ["shared.*"], "on.target.in.use": "continue" }
const FIRST = { ...SHARED, name: "first", "group.id": "first", source: "east", target: "west" }
const SECOND = { ...SHARED, name: "second", "group.id": "second", source: "west", target: "east" }

const makeWorld = Effect.tap(makeRecoveryWorld(), ({ east }) => Effect.sync(() => east.createTopic("shared")))

const startAs = (world: World, flow: Plain, hasHeader: boolean) =>
  world.configure({ ...flow, [HEADER]: hasHeader }).pipe(
    Effect.andThen(world.start),
    Effect.tap(() => Effect.sleep("10 seconds"))
  )

const assertRefused = Effect.fnUntraced(function*(world: World, flow: Plain, hasHeader: boolean) {
  yield* world.configure({ ...flow, [HEADER]: hasHeader })
  const { flows: [{ runFindings }] } = yield* world.run("check", 1)
  assert.include(runFindings.map(({ code }) => code), "loop-refused")
  assert.include((yield* Effect.flip(world.catchUp)).message, "endlessly")
})

/** Writes a record on east, and waits for longer than a loop would need to bring it back. */
const assertCopiedOnce = Effect.fnUntraced(function*({ east, until, west }: World, topic: string) {
  east.write(topic, "x")
  yield* until(() => west.read(topic) !== "")
  yield* Effect.sleep("20 seconds")
  assert.deepStrictEqual([east.read(topic), west.read(topic)], ["x", "x"])
})

const UNSOUND = [[false, true], [true, false], [false, false]] as const

it.each(UNSOUND)(
  "the second flow is refused on an empty topic, whether the first runs or not (headers: %s, %s)",
  (first, second) =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeWorld
      yield* Effect.scoped(Effect.andThen(startAs(world, FIRST, first), assertRefused(world, SECOND, second)))
      yield* Effect.sleep("1 minute")
      yield* assertRefused(world, SECOND, second)
      yield* startAs(world, FIRST, first)
      yield* assertCopiedOnce(world, "shared")
    }))
)

it.each(UNSOUND)(
  "a topic that is created later is mirrored one way, and costs the other topics nothing (headers: %s, %s)",
  (first, second) =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeRecoveryWorld()
      const { east, until, west } = world
      const back = { ...SECOND, topics: ["shared.*", "local"] }
      west.write("local", "a")
      yield* startAs(world, { ...FIRST, topics: ["shared.*", "orders"] }, first)
      yield* Effect.scoped(Effect.gen(function*() {
        const { status } = yield* startAs(world, back, second)
        east.createTopic("shared")
        yield* Effect.sleep("20 seconds")
        assert.include(JSON.stringify((yield* status).flows[0]!.summary), "endlessly")
        yield* assertCopiedOnce(world, "shared")
      }))
      west.write("local", "b")
      yield* world.start
      yield* until(() => east.read("local") === "ab")
      assert.strictEqual(east.read("shared"), "x")
    }))
)

it("two flows of one file that start together on a topic of both clusters copy no record back", () =>
  inVirtualTime(Effect.gen(function*() {
    const world = yield* makeWorld
    const { east, log, west } = world
    west.createTopic("shared")
    yield* world.configure(FIRST)
    yield* world.addOppositeFlow
    yield* Effect.ignore(world.start)
    east.write("shared", "x")
    west.write("shared", "y")
    yield* Effect.sleep("30 seconds")
    for (const cluster of [east, west]) assert.match(cluster.read("shared"), /^(x|y|xy|yx)$/)
    assert.include(log.join(), "together they would copy records endlessly")
  })))

it("flows that both have the header mirror both ways, until one is restarted without it", () =>
  inVirtualTime(Effect.gen(function*() {
    const world = yield* makeWorld
    const { east, until, west } = world
    yield* Effect.scoped(startAs(world, FIRST, true))
    yield* startAs(world, SECOND, true)
    yield* Effect.scoped(Effect.gen(function*() {
      yield* startAs(world, FIRST, true)
      yield* assertCopiedOnce(world, "shared")
      west.write("shared", "y")
      yield* until(() => east.read("shared") === "xy")
    }))
    yield* assertRefused(world, FIRST, false)
  })))

it.each(["deselected", "promoted", "retired"])(
  "a topic may be mirrored back once the first flow has it %s",
  (how) =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeWorld
      yield* Effect.scoped(startAs(world, FIRST, false))
      yield* Effect.sleep("1 minute")
      if (how === "deselected") yield* startAs(world, { ...FIRST, topics: ["orders"] }, false)
      else yield* world.run(how === "promoted" ? "promote" : "retire --yes")
      yield* startAs(world, SECOND, false)
      world.west.write("shared", "y")
      yield* world.until(() => world.east.read("shared") === "y")
    }))
)

it("a flow that mirrors back the topic of a stopped flow starts although that flow's group cannot be described", () =>
  inVirtualTime(Effect.gen(function*() {
    const world = yield* makeWorld
    yield* Effect.scoped(startAs(world, FIRST, false))
    yield* Effect.sleep("1 minute")
    yield* Effect.scoped(startAs(world, { ...SECOND, "on.already.mirrored": "continue" }, false))
    world.west.faults(({ apiName, request }) =>
      apiName === "DescribeGroups" && JSON.stringify(request).includes("first")
        ? { kind: "loseRequest", then: "silence" }
        : null
    )
    yield* startAs(world, SECOND, false)
    world.west.write("shared", "y")
    yield* world.until(() => world.east.read("shared") === "y")
  })))

it("a promoted flow that is resumed while a second flow mirrors back starts no lasting loop", () =>
  inVirtualTime(Effect.gen(function*() {
    const world = yield* makeWorld
    yield* startAs(world, FIRST, false)
    yield* world.run("promote")
    yield* startAs(world, SECOND, false)
    yield* world.configure(FIRST)
    yield* world.run("resume --topic shared")
    yield* Effect.sleep("10 seconds")
    world.east.write("shared", "x")
    yield* Effect.sleep("30 seconds")
    assert.strictEqual(world.east.read("shared"), "x")
  })))
