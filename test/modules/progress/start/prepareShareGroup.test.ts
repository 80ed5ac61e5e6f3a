/** Preparing a flow's share group before the first fetch, on the in-memory broker. */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Fiber } from "effect"
import { TestClock } from "effect/testing"
import { makeEmbedded } from "../../../kit/embedded/embedded.ts"
import { prepareShareGroup } from "../../../../src/progress/start/group/prepareShareGroup.ts"
import { GROUP_AUTHORIZATION_FAILED, INVALID_CONFIG, NONE } from "../../../../src/kafka/wire/protocol/errorCodes.ts"
import { makeFlowWorld } from "../../service/flowWorld.ts"
import { flowOf, loadFlow, type Plain } from "../../../kit/configFile.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"

/** The group's delivery count limit, as seen at a flow's first and second start. */
const limits = (flow: Plain) =>
  Effect.scoped(Effect.gen(function*() {
    const embedded = yield* makeEmbedded()
    const cluster = yield* embedded.cluster("flow")
    const resolved = flowOf(yield* loadFlow({ name: "f", "group.id": "g", ...flow }))
    const once = prepareShareGroup(cluster, resolved, [], true)
    const fiber = yield* Effect.forkChild(Effect.all([once, once]))
    for (let i = 0; i < 400 && fiber.pollUnsafe() === undefined; i++) yield* TestClock.adjust(50)
    return yield* Fiber.join(fiber)
  }))

describe("the delivery limit of the group", () => {
  it.effect("is the effective one even if it was set earlier, because a record released beyond it is archived", () =>
    Effect.gen(function*() {
      assert.deepStrictEqual(yield* limits({ "consumer.override.share.delivery.count.limit": "2" }), [2, 2])
    }))

  it.effect("is the highest that the brokers allow, at each start", () =>
    Effect.gen(function*() {
      assert.deepStrictEqual(yield* limits({}), [10, 10])
    }))
})

describe("an at-least-once flow whose source does not confirm share.auto.offset.reset", () => {
  const run = (alterConfigsCode: number, { allowsOffsets = true, reset = "earliest" } = {}) =>
    Effect.gen(function*() {
      const world = yield* makeFlowWorld({ "delivery.guarantee": "at-least-once", "auto.offset.reset": reset })
      world.east.createTopic("orders", { partitions: 2 })
      world.east.append("orders", 0, [{ value: "old", timestampMs: 1_000 }])
      world.append("orders", 0, "new")
      world.east.faults(({ apiName, request }) => {
        if (apiName === "AlterShareGroupOffsets" && !allowsOffsets) {
          return {
            kind: "answer",
            response: { errorCode: GROUP_AUTHORIZATION_FAILED, errorMessage: null, responses: [] }
          }
        }
        const [resource] = (request as { resources?: Array<{ resourceType: number }> }).resources ?? []
        if (resource?.resourceType !== 32) return null
        const result = { ...resource, errorMessage: null }
        const isolation = { name: "share.isolation.level", value: "read_committed", configSource: 8, synonyms: [] }
        const response = apiName === "DescribeConfigs"
          ? { results: [{ ...result, errorCode: NONE, configs: [isolation] }] }
          : { responses: [{ ...result, errorCode: alterConfigsCode }] }
        return { kind: "answer", response }
      })
      yield* world.runAs({}, { untilCaughtUp: true })
      return {
        mirrored: world.values("east.orders"),
        failures: world.lines.filter((line) => line.startsWith("failed"))
      }
    })

  itVirtual("mirrors the existing records if the broker rejects the config", () =>
    Effect.map(
      run(INVALID_CONFIG),
      (result) => assert.deepStrictEqual(result, { mirrored: ["new", "old"], failures: [] })
    ))

  itVirtual("starts at by_duration if the broker accepts the config and ignores it", () =>
    Effect.map(
      run(NONE, { reset: "by_duration:PT1H" }),
      (result) => assert.deepStrictEqual(result, { mirrored: ["new"], failures: [] })
    ))

  itVirtual("starts at a timestamp before the first record", () =>
    Effect.map(
      run(INVALID_CONFIG, { reset: "1970-01-01" }),
      (result) => assert.deepStrictEqual(result, { mirrored: ["new", "old"], failures: [] })
    ))

  itVirtual("refuses to start if it cannot set the start offsets either", () =>
    Effect.map(
      run(INVALID_CONFIG, { allowsOffsets: false }),
      ({ failures }) => assert.match(failures.join(), /could skip the records .* Grant ALTER_CONFIGS/)
    ))
})
