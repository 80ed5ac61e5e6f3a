/** Records that wait on the source are reported with their true cause, and with a remedy that keeps them. */
import { inVirtualTime } from "../../../../kit/virtualTime.ts"
import { assert, describe, it } from "@effect/vitest"
import { Clock, Effect } from "effect"
import { makeTransactionalProducer } from "../../../../../src/txn/producer/transactionalProducer.ts"
import { encodeBatch } from "../../../../kit/batches.ts"
import { listCodes, makeRecoveryWorld, watchVerdict, type World } from "../../../commands/recoveryWorld.ts"

const OLD_LIMIT = "message.timestamp.before.max.ms"

/** Blocks orders-0 at offset 3, with ten records that are too old for the target. */
const writeOldRecords = Effect.fnUntraced(function*({ east, west }: World) {
  west.configure("topic", "orders", { [OLD_LIMIT]: "60000" })
  const timestampMs = (yield* Clock.currentTimeMillis) - 3_600_000
  for (const value of "defghijklm") east.append("orders", 0, [{ key: value, value, timestampMs }])
})

/** Opens a transaction at offset 3, in front of two acknowledged records. */
const hangTransaction = Effect.fnUntraced(function*({ east }: World) {
  const cluster = yield* east.cluster("app")
  const settings = { transactionTimeoutMs: 600_000 }
  const producer = yield* makeTransactionalProducer({ cluster, transactionalId: "loader", purpose: "app", settings })
  const timestamp = BigInt(yield* Clock.currentTimeMillis)
  const bytes = encodeBatch([{ offset: 0, timestamp, key: null, value: null, headers: [] }], { codec: "none" })
  yield* producer.begin
  yield* producer.produce([{ topic: "orders", partition: 0, bytes }])
  east.write("orders", "de")
  return producer
})

describe.each(["share", "consumer"])("in %s mode", (protocol) => {
  const startStandby = Effect.fnUntraced(function*() {
    const world = yield* makeRecoveryWorld([], {
      "group.protocol": protocol,
      "on.source.gap": "continue",
      "topic.settings.pinned": { orders: [OLD_LIMIT] }
    })
    const awaitVerdict = yield* watchVerdict(world)
    yield* awaitVerdict(true)
    return { ...world, awaitVerdict }
  })

  it("a blocked partition stays not ready while the source deletes its records, and the gap is reported", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* startStandby()
      yield* writeOldRecords(world)
      yield* world.awaitVerdict(false)
      world.east.deleteRecords("orders", 0, 6)
      for (let seconds = 0; seconds < 30; seconds++) {
        const beforeMs = yield* Clock.currentTimeMillis
        yield* world.awaitVerdict(false)
        assert.strictEqual(yield* Clock.currentTimeMillis, beforeMs, "the flow was ready meanwhile")
        yield* Effect.sleep("1 second")
      }
      assert.lengthOf(world.log.filter((line) => line.includes("no longer has offsets 3 to 5")), 1)
    })))

  it("a partition stays ready if its records are deleted as soon as the flow has fetched them, as Kafka Streams does", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* startStandby()
      for (let end = 3; end < 2_000; end++) {
        world.east.write("orders", "x")
        world.east.deleteRecords("orders", 0, end)
        yield* Effect.sleep(50)
      }
      assert.isEmpty(world.log.filter((line) => line.includes("has mirrored none of the waiting records")))
    })))

  it("raising a timestamp limit is the first next step, and mirrors every record", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* startStandby()
      yield* writeOldRecords(world)
      const { summary } = yield* world.awaitVerdict(true, ({ state }) => state === "blocked")
      const [first] = summary!.nextSteps
      assert.include(first!.text, `Option 1: Raise ${OLD_LIMIT} of orders`)
      world.west.configure("topic", "orders", { [OLD_LIMIT]: /\d{10,}/.exec(first!.text)![0] })
      yield* world.until(() => world.west.read("orders") === "abcdefghijklm")
    })))

  it.for([["15 seconds", true], ["15 seconds", false], ["75 seconds", true]] as const)(
    "promote --force names a transaction that has hung for %s (the source is lost: %s)",
    ([age, isLost]) =>
      inVirtualTime(Effect.gen(function*() {
        const world = yield* startStandby()
        yield* hangTransaction(world)
        yield* Effect.sleep(age)
        if (isLost) {
          world.east.stopBroker(1)
          const flow = yield* world.awaitVerdict(false, ({ failover }) => listCodes(failover).includes("lag-unknown"))
          if (age === "75 seconds") assert.include(JSON.stringify(flow.findings), "loader")
        }
        const { findings } = yield* world.run("promote --force")
        const [named, ...others] = findings.filter(({ code }) => code === "partition-stalled")
        assert.match(named!.message, /^orders-0: .*"loader" that starts at offset 3 .* 3 offsets/)
        assert.isEmpty(others)
      }))
  )

  it("promote --force does not name a transaction that has ended", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* startStandby()
      const { commit } = yield* hangTransaction(world)
      yield* Effect.delay(commit, "15 seconds")
      yield* Effect.sleep("6 seconds")
      assert.notInclude(listCodes(yield* world.run("promote --force")), "partition-stalled")
    })))
})
