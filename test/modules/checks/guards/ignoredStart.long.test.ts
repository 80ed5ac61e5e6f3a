/** The first copy is too slow, and the operator wants to mirror only new records. */
import { inVirtualTime } from "../../../kit/virtualTime.ts"
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { listCodes, makeRecoveryWorld, watchVerdict, type World } from "../../commands/recoveryWorld.ts"

const LATEST = { "auto.offset.reset": "latest" }

const isWarned = ({ run }: World) =>
  Effect.map(run("check"), ({ flows }) => flows[0].runFindings.some(({ code }) => code === "start-ignored"))

it.each(["share", "consumer"])(
  "check says that a new %s group does not skip the backlog, and its advice does",
  (mode) =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeRecoveryWorld([], { "group.protocol": mode })
      const { catchUp, configure, east, until, west } = world
      yield* catchUp
      east.write("orders", "de")
      yield* east.consumeThrough("app", "orders", "e")
      yield* configure({ ...LATEST, "group.id": "second" })
      assert.isTrue(yield* isWarned(world))

      yield* configure({ name: "second" })
      assert.isFalse(yield* isWarned(world))
      const awaitVerdict = yield* watchVerdict(world)
      yield* awaitVerdict(true)
      east.write("orders", "fg")
      yield* east.consumeThrough("app", "orders", "f")
      yield* until(() => west.read("orders") === "abcfg" && west.unread("app", "orders") === "g")
      assert.isFalse(yield* isWarned(world))
      assert.notInclude(world.log.join(), "duplicated")
      assert.strictEqual((yield* world.run("promote --dry-run", 1)).find("differences", "orders").records, 2)
      yield* world.run("promote --dry-run --allow differences")

      west.write("orders", "x")
      const { findings } = yield* awaitVerdict(false)
      assert.deepStrictEqual(listCodes({ findings }), ["records-on-standby"])
      assert.strictEqual(findings[0]!.records, 1)
    }))
)

it("a flow that has always started at the latest offsets is not warned", () =>
  inVirtualTime(Effect.gen(function*() {
    const world = yield* makeRecoveryWorld([], LATEST)
    yield* world.catchUp
    world.east.write("orders", "d")
    yield* world.catchUp
    assert.isFalse(yield* isWarned(world))
    assert.notInclude(world.log.join(), "do not apply")
  })))

it("a second flow that starts at the latest offsets is warned of duplicates while the first runs", () =>
  inVirtualTime(Effect.gen(function*() {
    const { configure, run, start, until, west } = yield* makeRecoveryWorld()
    yield* start
    yield* until(() => west.read("orders") === "abc")
    yield* configure({ ...LATEST, name: "second", "group.id": "second" })
    assert.include((yield* run("check")).flows[0].runFindings.map(({ code }) => code), "duplicates-possible")
  })))
