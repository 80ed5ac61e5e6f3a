/** Two flows of separate files mirror in opposite directions, and neither file has the other's flow. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import type { Plain } from "../../kit/configFile.ts"
import { settingOf } from "../../kit/embedded/model/settings.ts"
import { makeWorkFolder } from "../../kit/paths.ts"
import { checkService } from "../../kit/reports.ts"
import { itVirtual } from "../../kit/virtualTime.ts"
import { makeRecoveryWorld, type World } from "../commands/recoveryWorld.ts"

const BOTH = {
  "on.target.in.use": "continue",
  "provenance.header.enabled": true,
  "sync.topic.configs.interval.seconds": 5
}
const FIRST = { ...BOTH, name: "first", "group.id": "first", source: "east", target: "west" }
const SECOND = { ...BOTH, name: "second", "group.id": "second", source: "west", target: "east" }
const PREFIXED = { "replication.policy": "default" }
const IDENTITY = { "replication.policy": "identity" }

const startAs = (world: World, flow: Plain) =>
  world.configure(flow).pipe(Effect.andThen(world.start), Effect.tap(() => Effect.sleep("10 seconds")))

describe("a topic that keeps its name", () => {
  /** West's topic was unused when the first flow saw it, so that flow owns it. */
  const makeWorld = Effect.gen(function*() {
    const world = yield* makeRecoveryWorld([], { topics: ["orders"] })
    world.west.createTopic("orders")
    yield* startAs(world, FIRST)
    return world
  })

  itVirtual(
    "gets neither the other cluster's configs, nor an offset that skips its own records",
    () =>
      Effect.gen(function*() {
        const world = yield* makeWorld
        const { east, run, until, west } = world
        yield* startAs(world, SECOND)
        yield* Effect.sleep("1 minute")
        west.configure("topic", "orders", { "retention.ms": "9000000000" })
        west.write("orders", "w")
        yield* until(() => east.read("orders") === "abcw")
        east.write("orders", "d")
        yield* until(() => west.read("orders") === "abcwd")
        yield* Effect.sleep("20 seconds")
        assert.strictEqual(west.unread("app", "orders"), "wd")
        assert.strictEqual(settingOf(west.state, "topic", "orders", "retention.ms"), "9000000000")
        yield* world.configure(FIRST)
        yield* run("verify")
      })
  )

  itVirtual("is synced again once the other flow is retired, as the warning advises", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld
      const { east, run, until, west } = world
      yield* Effect.scoped(startAs(world, { ...SECOND, "delivery.guarantee": "at-least-once" }))
      yield* world.configure({ ...FIRST, "delivery.guarantee": "exactly-once" })
      const { flows: [{ runFindings }] } = yield* run("check")
      const { remedies } = runFindings.find(({ code }) => code === "two-way-groups")
      assert.match(remedies.at(-1).text, /flow second .* retire/)
      yield* Effect.sleep("1 minute")
      yield* world.configure(SECOND)
      yield* run("retire --yes")
      east.write("orders", "d")
      yield* east.consumeThrough("app", "orders", "d")
      yield* until(() => west.read("orders") === "abcd" && west.unread("app", "orders") === "")
    }))
})

const route = (regex: string, replacement: string): Plain => ({
  transforms: "rename",
  "transforms.rename.type": "RegexRouter",
  "transforms.rename.regex": regex,
  "transforms.rename.replacement": replacement
})

const RENAMINGS = {
  "topic.mapping": [{ "topic.mapping": { a: "b" } }, { "topic.mapping": { b: "a" } }],
  RegexRouter: [route(".*a", "b"), route(".*b", "a")]
}

describe("a topic that each flow renames", () => {
  const makeWorld = Effect.tap(makeRecoveryWorld(), ({ east }) => Effect.sync(() => east.createTopic("a")))

  for (const [how, [there, back]] of Object.entries(RENAMINGS)) {
    itVirtual.each([PREFIXED, IDENTITY])(
      `is refused while a flow adds no header, and mirrored both ways after the remedy (${how}, second flow: %o)`,
      (policy) =>
        Effect.gen(function*() {
          const world = yield* makeWorld
          const { east, run, until, west } = world
          const [first, second] = [{ ...FIRST, ...there, topics: ["a"] }, { ...SECOND, ...back, topics: ["b"] }]
          yield* Effect.scoped(Effect.gen(function*() {
            yield* startAs(world, { ...first, ...PREFIXED })
            yield* world.configure({ ...second, ...policy })
            const { flows: [{ runFindings }] } = yield* run("check", 1)
            assert.include(JSON.stringify(runFindings.find(({ code }) => code === "loop-refused")), "policy: identity")
            assert.include((yield* Effect.flip(world.catchUp)).message, "renamed topic")
          }))
          yield* startAs(world, { ...first, ...IDENTITY })
          yield* startAs(world, { ...second, ...IDENTITY })
          east.write("a", "x")
          yield* until(() => west.read("b") === "x")
          west.write("b", "y")
          yield* Effect.sleep("20 seconds")
          assert.deepStrictEqual([east.read("a"), west.read("b")], ["xy", "xy"])
        })
    )
  }

  itVirtual("is refused without the header, although the flows have a transform", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld
      const [there, back] = RENAMINGS.RegexRouter
      const without = { "provenance.header.enabled": false }
      yield* startAs(world, { ...FIRST, ...there, ...without, topics: ["a"] })
      yield* world.configure({ ...SECOND, ...back, ...without, topics: ["b"] })
      assert.include((yield* Effect.flip(world.catchUp)).message, "endlessly")
    }))

  itVirtual("does not get a new name in each round", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld
      const { east, log, west } = world
      east.write("a", "x")
      const grow = (suffix: string) => ({ ...PREFIXED, ...route("\\w+\\.(.*)", `$1${suffix}`), topics: ["a.*"] })
      yield* startAs(world, { ...FIRST, ...grow("_w") })
      yield* startAs(world, { ...SECOND, ...grow("_e") })
      yield* Effect.sleep("1 minute")
      const names = [east, west].flatMap(({ state }) => [...state.topics.keys()].filter((name) => name.startsWith("a")))
      assert.sameMembers(names, ["a", "a_w", "a_w_e"])
      assert.include(log.join("\n"), "each round would create another topic")
    }))

  itVirtual("is reported if modules rename it", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld
      const { east, west } = world
      const folder = yield* Effect.acquireRelease(
        Effect.sync(() => makeWorkFolder("modules")),
        (path) => Effect.sync(() => rmSync(path, { recursive: true }))
      )
      // Each module forwards only one value, so that the test's loop ends.
      const rename = (value: string, topic: string): Plain => {
        const path = join(folder, `${topic}.mjs`)
        writeFileSync(
          path,
          `export default (record) => String(record.value) === "${value}" ? { ...record, topic: "${topic}" } : null`
        )
        return { ...PREFIXED, transforms: "rename", "transforms.rename.type": "module", "transforms.rename.path": path }
      }
      east.write("a", "x")
      yield* startAs(world, { ...FIRST, ...rename("x", "b"), topics: ["a"] })
      west.write("b", "y")
      yield* Effect.scoped(startAs(world, { ...SECOND, ...rename("y", "a"), topics: ["b"] }))
      assert.include(JSON.stringify(yield* checkService(world.config())), "would copy records endlessly")
    }))
})
