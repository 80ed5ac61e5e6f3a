/** Identity flows in both directions, with an application on west that passes its input's headers on. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { verifyService } from "../../../../src/commands/verify/verify.ts"
import { decodeRecords, encodeBatch, type Rec } from "../../../../src/kafka/wire/batch/records.ts"
import type { Plain } from "../../../kit/configFile.ts"
import { appendBatch } from "../../../kit/embedded/model/partitionLog.ts"
import { makeFlowWorld, valuesOf } from "../flowWorld.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"

const ONCE = { untilCaughtUp: true }
/** The two directions run from separate files, so each appends to topics that the other uses. */
const IDENTITY = {
  "replication.policy": "identity",
  "group.protocol": "consumer",
  "on.target.in.use": "continue",
  topics: ["orders", "invoices"]
}
const THERE = { ...IDENTITY, name: "flow", "group.id": "flow", source: "east", target: "west" }
const BACK = { name: "back", "group.id": "back", source: "west", target: "east" }
const ALL = { flow: null, topics: null, from: null, to: null, sample: null }
const RELEASED_HEADER = { key: Buffer.from("onceover-provenance"), value: Buffer.from("east-cluster-0000000000") }

const toInvoice = (order: Rec): Rec => ({ ...order, value: Buffer.from(`invoice ${order.value}`) })

const mirrorOrders = Effect.fnUntraced(function*(settings: Plain = {}) {
  const world = yield* makeFlowWorld({ ...IDENTITY, ...settings })
  for (const topic of IDENTITY.topics) world.east.createTopic(topic)
  world.append("orders", 0, "a", "b")
  yield* world.runAs({}, ONCE)
  const logOf = (topic: string) => world.west.state.topics.get(topic)!.partitions[0]!.log
  return {
    ...world,
    orders: logOf("orders").batches.flatMap(({ view }) => view.isControl ? [] : decodeRecords(view)),
    produceOnWest: (topic: string, records: ReadonlyArray<Rec>, logAppendTime = false) => {
      const batch = encodeBatch(records.map((record, offset) => ({ ...record, offset })), { codec: "none" })
      appendBatch(logOf(topic), batch, { leaderEpoch: 0, nowMs: world.east.driver.nowMs(), logAppendTime })
    },
    verify: (there: Plain = THERE, ...others: ReadonlyArray<Plain>) =>
      Effect.flatMap(world.config(BACK, [there, ...others]), (config) => verifyService(config, ALL, () => undefined))
  }
})

describe("records that inherit the provenance header", () => {
  itVirtual("are mirrored once, from another topic and from the same one", () =>
    Effect.gen(function*() {
      const world = yield* mirrorOrders()
      world.produceOnWest("invoices", world.orders.map(toInvoice))
      world.produceOnWest("orders", world.orders.map((order) => ({ ...order, timestamp: order.timestamp + 1n })))
      assert.deepStrictEqual((yield* world.check(BACK)).flows[0]?.problems, [])
      yield* world.runAs(BACK, ONCE)
      yield* world.runAs({}, ONCE)
      for (const cluster of [world.east, world.west]) {
        assert.deepStrictEqual(valuesOf(cluster, "invoices"), ["invoice a", "invoice b"])
        assert.deepStrictEqual(valuesOf(cluster, "orders"), ["a", "a", "b", "b"])
      }
      const report = yield* world.verify()
      assert.isTrue(report.equal, JSON.stringify(report))
      assert.notMatch(world.lines.join("\n"), /endlessly|LogAppendTime/)
    }))

  itVirtual(
    "are logged if they may loop, or cannot be told from copies because of LogAppendTime",
    () =>
      Effect.gen(function*() {
        const world = yield* mirrorOrders()
        world.produceOnWest("invoices", world.orders)
        world.produceOnWest("orders", world.orders, true)
        yield* world.runAs(BACK, ONCE)
        assert.deepStrictEqual(valuesOf(world.east, "invoices"), ["a", "b"])
        for (const warning of [/^Warn .*forwards .* to invoices.*loop endlessly/, /^Warn orders has LogAppendTime/]) {
          assert.lengthOf(world.lines.filter((line) => warning.test(line)), 1)
        }
        const { flows: [back] } = yield* world.verify()
        assert.deepInclude(back?.partitions.find(({ targetTopic }) => targetTopic === "orders"), { ambiguous: 2 })
      })
  )

  itVirtual("are not confused with copies to which the flows have added a header", () =>
    Effect.gen(function*() {
      const insert = {
        transforms: ["via"],
        "transforms.via.type": "InsertHeader",
        "transforms.via.header": "via",
        "transforms.via.value.literal": "mirror"
      }
      const world = yield* mirrorOrders(insert)
      world.west.append("orders", 0, [{ value: "c" }])
      yield* world.runAs(BACK, ONCE)
      yield* world.runAs({}, ONCE)
      const report = yield* world.verify({ ...THERE, ...insert })
      assert.isTrue(report.equal, JSON.stringify(report))
      assert.notInclude(JSON.stringify(report), "ambiguous record")
    }))

  itVirtual("are reported by verify if the flow could not tell them from copies", () =>
    Effect.gen(function*() {
      const world = yield* mirrorOrders()
      const invoices = world.orders.map((order) => ({ ...toInvoice(order), headers: [RELEASED_HEADER] }))
      world.produceOnWest("invoices", invoices)
      world.produceOnWest("orders", world.orders.slice(0, 1))
      const [checked] = (yield* world.check(BACK)).flows
      assert.deepStrictEqual(checked?.problems, [])
      assert.match(checked?.warnings.join() ?? "", /invoices.*before 0\.4\.0/)
      yield* world.runAs(BACK, ONCE)

      const summarize = (...others: ReadonlyArray<Plain>) =>
        Effect.map(
          world.verify(...others),
          ({ flows }) =>
            flows[0]?.partitions.map(({ ambiguous, equal, targetTopic }) => [targetTopic, ambiguous, equal]).toSorted()
        )
      assert.deepStrictEqual(yield* summarize(), [["invoices", 2, false], ["orders", 1, false]])

      // A transform of the opposite flow would explain why east has no equal records.
      const masking = { ...THERE, transforms: ["m"], "transforms.m.type": "MaskJson", "transforms.m.fields": "card" }
      assert.deepStrictEqual(yield* summarize(masking), [["invoices", 2, true], ["orders", 1, true]])

      const unrelated = { ...masking, name: "cards", "group.id": "cards", topics: ["cards"] }
      assert.deepStrictEqual(yield* summarize(THERE, unrelated), [["invoices", 2, false], ["orders", 1, false]])

      // Retention explains nothing that is newer than what east still has.
      world.east.append("invoices", 0, [{ value: "expired", timestampMs: 1 }, { value: "kept", timestampMs: 2 }])
      world.east.deleteRecords("invoices", 0, 1)
      world.east.deleteRecords("orders", 0, 2)
      assert.deepStrictEqual(yield* summarize(), [["invoices", 2, false], ["orders", 3, true]])
    }))
})
