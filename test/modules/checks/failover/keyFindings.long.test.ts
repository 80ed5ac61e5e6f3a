/** Deleted keys through a failover and back. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { isOperateOk, renderOperate } from "../../commands/operate.ts"
import { TOPIC_AUTHORIZATION_FAILED } from "../../../../src/kafka/wire/protocol/errorCodes.ts"
import type { Plain } from "../../../kit/configFile.ts"
import type { Embedded } from "../../../kit/embedded/embedded.ts"
import { valuesOf } from "../../service/flowWorld.ts"
import { assertNotStopped, assertStoppedBy, runRemedy } from "../../commands/commandLine.ts"
import { makeStrictWorld } from "./strictWorld.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"

const YEAR = "31536000000"

describe("a key whose tombstone was cleaned before it was mirrored", () => {
  const makeCompactedWorld = Effect.fnUntraced(function*(flow: Plain = {}, value = "old") {
    const world = yield* makeStrictWorld(flow)
    world.east.createTopic("users", { settings: { "cleanup.policy": "compact", "delete.retention.ms": "1" } })
    world.east.append("users", 0, [{ key: "bob", value }])
    yield* world.catchUp
    return world
  })

  const deleteAndClean = (cluster: Embedded, value = "new"): void => {
    const tombstone = cluster.append("users", 0, [{ key: "bob", value: null }])
    cluster.append("users", 0, [{ key: "ada", value }])
    cluster.punchHole("users", 0, 0, tombstone)
  }

  itVirtual(
    "stops a late reverse although delete.retention.ms was raised since, until it is deleted again",
    () =>
      Effect.gen(function*() {
        const world = yield* makeCompactedWorld()
        assertNotStopped(yield* world.promote())
        deleteAndClean(world.west)
        world.west.configure("topic", "users", { "delete.retention.ms": YEAR })
        world.east.append("users", 0, [{ key: "cy", value: "stranded" }])
        const [finding] = assertStoppedBy(yield* world.reverse, "deleted-keys users")
        assert.strictEqual(finding!.records, 1)
        assert.include(renderOperate(yield* runRemedy(world, finding!)), "users-0: bob\nWrote 1 tombstone")
        assertNotStopped(yield* world.reverse)
        assertNotStopped(yield* world.promote({ to: "east" }))
        assert.deepStrictEqual(valuesOf(world.east, "users"), ["new", "null", "old", "stranded"])
      })
  )

  itVirtual(
    "is found without READ on another flow's control topic, but is deleted only with it",
    () =>
      Effect.gen(function*() {
        const world = yield* makeCompactedWorld()
        const { id } = world.west.createTopic("__onceover_control_other")
        world.west.append("__onceover_control_other", 0, [{ key: "key", value: "value" }])
        deleteAndClean(world.east)
        yield* world.catchUp
        world.west.faults(({ apiName, request }) =>
          apiName === "Fetch" && request.topics[0]?.topicId === id
            ? { kind: "answer", response: { errorCode: TOPIC_AUTHORIZATION_FAILED, responses: [] } }
            : null
        )
        const readRisks = Effect.map(world.readFindings, (all) => all.filter(({ code }) => code.includes("keys")))
        yield* runRemedy(world, (yield* readRisks)[0]!)
        const [deleted] = yield* readRisks
        assert.strictEqual(deleted?.code, "deleted-keys")
        assert.include((yield* Effect.flip(runRemedy(world, deleted!))).message, "__onceover_control_other")
        assert.notInclude(valuesOf(world.east, "users"), "null")
        world.west.faults(() => null)
        assert.isTrue(isOperateOk(yield* runRemedy(world, deleted!)))
      })
  )

  itVirtual("is a risk after an outage, and is not deleted while a producer runs", () =>
    Effect.gen(function*() {
      const world = yield* makeCompactedWorld()
      const readRisks = Effect.map(world.readFindings, (all) => all.filter(({ code }) => code.includes("keys")))
      deleteAndClean(world.east)
      yield* world.catchUp
      const [doubt] = yield* readRisks
      assert.strictEqual(doubt?.code, "keys-not-compared")
      assert.isFalse(isOperateOk(yield* runRemedy(world, doubt!)))
      const [deleted] = yield* readRisks
      assert.strictEqual(deleted?.code, "deleted-keys")

      const produce = Effect.sync(() => world.east.append("users", 0, [{ key: "ada", value: "new" }]))
      const producer = Effect.forever(Effect.delay(produce, 200))
      const refusal = yield* Effect.raceFirst(Effect.flip(runRemedy(world, deleted!)), producer)
      assert.include(refusal.message, "Stop its producers")
      assert.notInclude(valuesOf(world.east, "users"), "null")

      assert.isTrue(isOperateOk(yield* runRemedy(world, deleted!)))
      assertNotStopped(yield* world.promote())
      assert.include(valuesOf(world.west, "users"), "null")
    }))

  describe("in a flow with a transform", () => {
    const USER = "{\"id\":1,\"email\":\"a@example.com\"}"
    const withTransform = (parameters: Plain): Plain => ({
      topics: ["users"],
      partitioning: "source",
      transforms: ["one"],
      ...Object.fromEntries(Object.entries(parameters).map(([name, value]) => [`transforms.one.${name}`, value]))
    })
    const loseTombstone = Effect.fnUntraced(function*(parameters: Plain) {
      const world = yield* makeCompactedWorld(withTransform(parameters), USER)
      deleteAndClean(world.east, USER)
      yield* world.catchUp
      const readRisks = Effect.map(world.readFindings, (all) => all.filter(({ code }) => code.includes("keys")))
      return { readRisks, world }
    })

    const KEEPING_KEYS = [
      { type: "InsertHeader", header: "site", "value.literal": "east" },
      { type: "MaskJson", fields: "email" },
      { type: "Mask", keep: "id", key: "keep" }
    ]
    for (const parameters of KEEPING_KEYS) {
      itVirtual(`is found and deleted if ${parameters.type} keeps the keys`, () =>
        Effect.gen(function*() {
          const { readRisks, world } = yield* loseTombstone(parameters)
          const [doubt] = yield* readRisks
          assert.strictEqual(doubt?.code, "keys-not-compared")
          yield* runRemedy(world, doubt!)
          const [deleted] = yield* readRisks
          assert.include(renderOperate(yield* runRemedy(world, deleted!)), "users-0: bob\nWrote 1 tombstone")
          yield* world.catchUp
          assert.include(valuesOf(world.west, "users"), "null")
        }))
    }
  })
})
