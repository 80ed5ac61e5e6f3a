/** A topic has LogAppendTime wherever its producers write, and its copies keep their timestamps. */
import { inVirtualTime } from "../../kit/virtualTime.ts"
import { assert, describe, it } from "vitest"
import { Effect } from "effect"
import { decodeRecords } from "../../../src/kafka/wire/batch/records.ts"
import { incrementalAlterConfigs } from "../../../src/kafka/wire/messages/incrementalAlterConfigs.ts"
import { TOPIC_AUTHORIZATION_FAILED } from "../../../src/kafka/wire/protocol/errorCodes.ts"
import { editResponses } from "../../kit/embedded/intercept.ts"
import { settingsOf } from "../../kit/embedded/model/settings.ts"
import { listCodes, makeRecoveryWorld, type World } from "../commands/recoveryWorld.ts"

const TYPE = "message.timestamp.type"

type Side = World["east"]

const typeOn = ({ state }: Side, topic = "orders") => settingsOf(state, "topic", topic).get(TYPE)

const timestampsOn = (side: Side) =>
  side.log("orders", 0).batches.filter(({ view }) => !view.isControl)
    .flatMap(({ view }) => decodeRecords(view)).map(({ timestamp }) => timestamp)

const makeWorld = Effect.fnUntraced(function*(settings = {}) {
  const world = yield* makeRecoveryWorld(["plain"], settings)
  world.east.configure("topic", "orders", { [TYPE]: "LogAppendTime" })
  yield* Effect.scoped(Effect.andThen(world.start, Effect.sleep("10 seconds")))
  return world
})

describe("LogAppendTime", () => {
  it("moves with the clients through a failover and a failback", () =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, east, run, west } = yield* makeWorld()
      assert.isEmpty(listCodes(yield* run("promote --dry-run")))
      assert.isUndefined(typeOn(west))
      yield* run("promote")
      assert.deepStrictEqual([typeOn(west), typeOn(west, "plain")], ["LogAppendTime", undefined])
      west.write("orders", "d")
      yield* run("reverse")
      yield* catchUp
      assert.strictEqual(east.read("orders"), "abcd")
      assert.deepStrictEqual([typeOn(east), timestampsOn(east)], ["CreateTime", timestampsOn(west)])
      yield* run("promote --to east")
      yield* run("reverse")
      assert.deepStrictEqual([typeOn(east), typeOn(west)], ["LogAppendTime", "CreateTime"])
    })))

  it("is set without the source, and a repeated command leaves a later change alone", () =>
    inVirtualTime(Effect.gen(function*() {
      const { east, run, west } = yield* makeWorld()
      east.stopBroker(1)
      yield* run("promote --force")
      assert.strictEqual(typeOn(west), "LogAppendTime")
      west.configure("topic", "orders", { [TYPE]: "CreateTime" })
      yield* run("promote --force")
      assert.strictEqual(typeOn(west), "CreateTime")
    })))

  it("is set by reverse if promote could not set it", () =>
    inVirtualTime(Effect.gen(function*() {
      const { east, run, west } = yield* makeWorld()
      let isRefused = true
      west.faults(({ apiName }) => isRefused && apiName === "IncrementalAlterConfigs" ? { kind: "refuse" } : null)
      yield* run("promote --force")
      assert.isUndefined(typeOn(west))
      assert.include((yield* run("reverse --dry-run", 1)).find("config-not-synced", "orders").message, TYPE)
      isRefused = false
      yield* run("reverse")
      assert.deepStrictEqual([typeOn(east), typeOn(west)], ["CreateTime", "LogAppendTime"])
    })))

  it("is taken back by resume", () =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, east, run, west } = yield* makeWorld()
      yield* run("promote")
      east.write("orders", "d")
      yield* run("resume")
      yield* catchUp
      assert.deepStrictEqual([typeOn(west), timestampsOn(west)], [undefined, timestampsOn(east)])
    })))

  it("is only reported if the file pins the config", () =>
    inVirtualTime(Effect.gen(function*() {
      const { run, west } = yield* makeWorld({ "topic.settings.pinned": { orders: [TYPE] } })
      assert.include((yield* run("promote")).find("config-differs", "orders").message, TYPE)
      assert.isUndefined(typeOn(west))
    })))

  it("stops a planned promotion before it changes anything if the target would reject it", () =>
    inVirtualTime(Effect.gen(function*() {
      const { run, west } = yield* makeWorld()
      editResponses(west, incrementalAlterConfigs, (response) => ({
        ...response,
        responses: response.responses.map((one) => ({ ...one, errorCode: TOPIC_AUTHORIZATION_FAILED }))
      }))
      const { find, flows } = yield* run("promote", 1)
      assert.include(find("config-not-synced", "orders").remedies[0].command, `${TYPE}=LogAppendTime`)
      assert.isFalse(flows[0].promoted)
    })))
})
