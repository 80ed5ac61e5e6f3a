import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { type ConfigValues, valuesOf } from "../../../../src/kafka/admin/describeConfigs.ts"
import { compareTimestampConfigs } from "../../../../src/checks/guards/timestampLimits.ts"
import { makeFlowWorld } from "../../service/flowWorld.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"

const HOUR = "3600000"
const NONE = "9223372036854775807"
const settings = (after: string | null, before: string | null, type = "CreateTime") =>
  valuesOf([
    ["message.timestamp.type", type],
    ["message.timestamp.after.max.ms", after],
    ["message.timestamp.before.max.ms", before]
  ].map(([name, value]) => ({ name: name as string, value: value as string | null })))

const WEST = { alias: "west", bootstrap: "west:9092", isPlaintext: true }
const compare = (source: ConfigValues, target: ConfigValues) =>
  compareTimestampConfigs(source, target, WEST).map(({ message }) => message)

describe("timestamp configs of a target topic", () => {
  it.each([
    [NONE, HOUR, "timestamp-defaults-differ"],
    [null, HOUR, "timestamp-defaults-differ"],
    ["7200000", HOUR, "timestamps-not-kept"],
    [NONE, "1000", "timestamps-not-kept"]
  ])("are only a note if both limits are Kafka's defaults (%s, %s)", (source, target, expected) => {
    const found = compareTimestampConfigs(settings(source, NONE), settings(target, NONE), WEST)
    assert.deepStrictEqual(found.map(({ code }) => code), [expected])
  })

  it("cause a warning if a limit is stricter than on the source", () => {
    const differences = compare(settings(NONE, NONE), settings(HOUR, NONE))
    assert.lengthOf(differences, 1)
    assert.match(
      differences[0] ?? "",
      /^rejects .*after\.max\.ms is 3600000 on the target and 9223372036854775807 on the source/
    )
    assert.lengthOf(compare(settings(null, null), settings(HOUR, HOUR)), 2)
  })

  it("cause no warning if the limits are at least as wide, or absent", () => {
    assert.deepStrictEqual(compare(settings(HOUR, NONE), settings(HOUR, NONE)), [])
    assert.deepStrictEqual(compare(settings(HOUR, HOUR), settings(NONE, NONE)), [])
    assert.deepStrictEqual(compare(settings(null, null), settings(NONE, NONE)), [])
    assert.deepStrictEqual(compare(settings(NONE, NONE), settings(null, null)), [])
  })

  it("cause a warning if only the target uses LogAppendTime", () => {
    const own = settings(HOUR, HOUR, "LogAppendTime")
    assert.match(compare(settings(NONE, NONE), own).join(), /^overwrites record timestamps/)
    assert.deepStrictEqual(compare(settings(NONE, NONE, "LogAppendTime"), own), [])
  })
})

itVirtual(
  "check predicts the note for a topic that the flow has yet to create without the limit",
  () =>
    Effect.gen(function*() {
      const world = yield* makeFlowWorld({ "config.properties.exclude": ["message.timestamp.*"] })
      world.east.configure("broker", "", { "message.timestamp.after.max.ms": NONE })
      world.east.createTopic("orders")
      const predict = (flow = {}) =>
        Effect.map(
          world.check(flow),
          ({ flows }) => flows[0]!.warnings.filter((line) => line.includes("rejects timestamps"))
        )
      assert.isEmpty(yield* predict({ "config.properties.exclude": ["min.insync.replicas"] }))
      const predicted = yield* predict()
      assert.lengthOf(predicted, 1)
      yield* world.runAs({}, { untilCaughtUp: true })
      assert.include(world.lines, `Info ${predicted[0]}`)

      const [, name = "", value = ""] = /--add-config log\.(\S+)=(\d+)$/.exec(predicted[0] ?? "") ?? []
      world.west.configure("broker", "", { [name]: value })
      assert.isEmpty(yield* predict())
    })
)
