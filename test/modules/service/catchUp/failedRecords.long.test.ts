/** How a job ends if a transform fails on some of its records. */
import { assert } from "@effect/vitest"
import { Effect } from "effect"
import { executeCommand, type TransformRecord } from "../../../../src/index.ts"
import { TOPIC_AUTHORIZATION_FAILED } from "../../../../src/kafka/wire/protocol/errorCodes.ts"
import { rejectWrites } from "../../../kit/embedded/rejectWrites.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import {
  DEAD_LETTERS,
  makeOrdersWorld,
  mirror,
  numbers,
  PROVIDED,
  readTarget,
  readValues,
  withLookup
} from "../../mirror/transforms/world.ts"
import { makeFlowWorld } from "../flowWorld.ts"

const failOnBad = withLookup((record: TransformRecord) => String(record.value) === "bad" ? Effect.fail("no") : record)

itVirtual.each([
  { "group.protocol": "consumer" },
  { "group.protocol": "share" },
  { "group.protocol": "share", "tasks.max": 3 },
  { "group.protocol": "share", ordering: "none" },
  { "group.protocol": "share", "delivery.guarantee": "at-least-once" }
])(
  "a job mirrors the other partitions, and then fails with the blocked ones (%j)",
  (settings) =>
    Effect.gen(function*() {
      const world = yield* makeFlowWorld({ ...PROVIDED, ...settings })
      world.east.createTopic("orders", { partitions: 3 })
      world.append("orders", 0, "a", "bad", "b")
      world.append("orders", 1, "bad")
      for (const value of numbers(30)) world.append("orders", 2, ...numbers(20).map((n) => `${value}/${n}`))
      yield* Effect.timeout(failOnBad(mirror(world)), "10 minutes")
      const errors = world.lines.at(-1)?.split("\n").toSorted((a, b) =>
        Number(a.includes("s-1")) - Number(b.includes("s-1"))
      )
      assert.lengthOf(errors, 2)
      assert.match(errors[0], /orders-0 is not mirrored to its end: transform "lookup" failed .* offset 1: .*skip/)
      assert.match(errors[1], /orders-1 is not mirrored to its end: transform "lookup" failed .* offset 0: .*skip/)
      assert.strictEqual(String(readTarget(world, "east.orders")[0]?.value), "a")
      assert.notInclude(world.values("east.orders"), "bad")
      assert.lengthOf(readTarget(world, "east.orders", 2), 600)
    })
)

itVirtual(
  "a job in implicit mode ends, although its blocked partition holds up the others",
  () =>
    Effect.gen(function*() {
      const implicit = { "delivery.guarantee": "at-least-once", "share.acknowledgement.mode": "implicit" }
      const world = yield* makeFlowWorld({ ...PROVIDED, ...implicit, "group.protocol": "share" })
      world.east.createTopic("orders", { partitions: 2 })
      world.append("orders", 0, "bad")
      world.append("orders", 1, "a")
      yield* Effect.timeout(failOnBad(mirror(world)), "2 minutes")
      assert.match(world.lines.at(-1), /orders-0 is not mirrored to its end: transform "lookup" failed/)
    })
)

itVirtual(
  "a job ends if the mirror may not write its dead letters, and the next one writes them after the grant",
  () =>
    Effect.gen(function*() {
      const world = yield* makeOrdersWorld({ ...PROVIDED, ...DEAD_LETTERS })
      world.append("orders", 0, "a")
      yield* failOnBad(mirror(world))
      const grant = rejectWrites(world.west, "dead", TOPIC_AUTHORIZATION_FAILED)
      world.append("orders", 0, "bad", "b")
      yield* Effect.timeout(failOnBad(mirror(world)), "2 minutes")
      assert.match(world.lines.at(-1), /orders-0 is not mirrored to its end: .* Let the mirror write to dead/)
      grant()
      yield* failOnBad(mirror(world))
      assert.deepStrictEqual([readValues(world), readTarget(world, "dead").length], [["a", "b"], 1])
    })
)

const TOLERATED = [
  { settings: DEAD_LETTERS, fate: "sent to the dead-letter topic" },
  { settings: { "errors.tolerance": "all" }, fate: "skipped" }
]

itVirtual.each(TOLERATED)(
  "a job succeeds, and counts the records that were $fate",
  ({ fate, settings }) =>
    Effect.gen(function*() {
      const world = yield* makeOrdersWorld({ ...PROVIDED, ...settings })
      world.append("orders", 0, "bad", "a", "bad")
      yield* failOnBad(mirror(world))
      assert.match(
        world.lines.join("\n"),
        new RegExp(`^Info caught up: 2 records were ${fate}.*; every other record`, "m")
      )
      assert.match(world.lines.at(-1), /^Info .* mirrored 1 record, (sent|skipped) 2 /)
    })
)

itVirtual.each(TOLERATED)(
  "a job fails if a transform has never succeeded on one topic, whose records were $fate",
  ({ fate, settings }) =>
    Effect.gen(function*() {
      const world = yield* makeOrdersWorld({ ...PROVIDED, ...settings })
      world.east.createTopic("notes")
      world.append("orders", 0, "a", "bad")
      world.east.append("notes", 0, [{ value: "bad" }, { key: "deleted", value: null }, { value: "bad" }])
      yield* failOnBad(mirror(world))
      assert.deepStrictEqual(world.values("east.orders"), ["a"])
      assert.match(
        world.lines.at(-1),
        new RegExp(`^failed: flow flow: transform "lookup" has failed on notes, .*: 2 records were ${fate}[^\\n]*$`)
      )
    })
)

itVirtual(
  "the printed replay mirrors the dead letters of such a topic, once the transform is corrected",
  () =>
    Effect.gen(function*() {
      const world = yield* makeOrdersWorld({ ...PROVIDED, ...DEAD_LETTERS })
      world.append("orders", 0, "bad", "bad")
      yield* failOnBad(mirror(world))
      const [, command, options] = /run onceover (\w+) \S+ (.*)$/.exec(world.lines.at(-1)) ?? []
      yield* withLookup((record) => record)(executeCommand(yield* world.config({}), [command, ...options.split(" ")]))
      assert.deepStrictEqual(world.values("east.orders"), ["bad", "bad"])
    })
)

itVirtual(
  "a job succeeds if a transform has dropped the records on which it has not failed",
  () =>
    Effect.gen(function*() {
      const world = yield* makeOrdersWorld({ ...PROVIDED, ...DEAD_LETTERS })
      world.append("orders", 0, "a", "b")
      yield* withLookup(({ offset }) => offset === 0 ? null : Effect.fail("no"))(mirror(world))
      assert.notMatch(world.lines.at(-1), /^failed/)
    })
)
