/** A log that has lost nothing is neither held nor replayed. */
import "../../../kit/virtualTime.ts"
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { provideTransforms } from "../../../../src/index.ts"
import { listStoredGaps, planGap } from "../../../../src/flow/state/storedGaps.ts"
import { type LostOffsets, SourceEpochRecord } from "../../../../src/integrity/truncation/knownLogs.ts"
import type { World } from "../../commands/recoveryWorld.ts"
import { electUncleanly, inWorld, listReports, openControlLog, readCopy } from "./truncationWorld.ts"

/** Stores a doubt as release 0.8.0 did. */
const storeDoubt = Effect.fnUntraced(function*(world: World, { from, to }: LostOffsets, hasBatch: boolean) {
  const controlLog = yield* openControlLog(world)
  const [key, value] = SourceEpochRecord.list(yield* controlLog.read).find(([[topic]]) => topic === "orders")!
  const { count: _count, ...lastBatch } = value.lastBatch!
  const at = { topic: "orders", topicId: key[1], partition: 0 }
  const report = { records: to - from, earlierRecords: 0, message: "", isAccepted: true, turn: 0, foundAtMs: 0 }
  yield* controlLog.write([
    SourceEpochRecord.make(key, {
      turn: 0,
      log: value.log,
      ...hasBatch && { lastBatch },
      doubt: { from, to, isTruncated: true }
    }),
    planGap({ ...at, ...report, kind: "truncated", from, to, generation: 0 })
  ])
  return { controlLog, key }
})

it("a purge between two requests of a check is no loss", () =>
  inWorld(
    {},
    Effect.fnUntraced(function*(world) {
      const { east } = world
      // Two batches with one timestamp, so that the check must fetch the second.
      east.write("orders", "gh")
      yield* world.catchUp
      east.faults(({ apiName, purpose }) => {
        if (apiName === "Fetch" && purpose.includes("truncation")) east.deleteRecords("orders", 0, 8)
        return null
      })
      east.write("orders", "i")
      yield* world.catchUp
      assert.strictEqual(east.log("orders", 0).startOffset, 8)
      assert.strictEqual(readCopy(world), "abcdefghi")
      assert.isEmpty(listReports(world))
    })
  ))

it.each(["close", "silence"] as const)("a log is not held if every lookup by timestamp is lost (%s)", (then) =>
  inWorld(
    {},
    Effect.fnUntraced(function*(world) {
      yield* world.catchUp
      let lookups = 0
      world.east.faults(({ apiName, request }) => {
        if (apiName !== "ListOffsets" || request.topics[0].partitions[0].timestamp <= 0) return null
        lookups++
        return { kind: "loseRequest", then }
      })
      world.east.write("orders", "g")
      yield* world.catchUp
      assert.isAbove(lookups, 1)
      assert.strictEqual(readCopy(world), "abcdefg")
    })
  ))

it.each([["its batch is intact", 0], ["it names no offset of a purged log", 6]])(
  "a doubt that release 0.8.0 has stored ends without a replay if %s",
  (_, from) =>
    inWorld(
      {},
      Effect.fnUntraced(function*(world) {
        yield* world.catchUp
        world.east.deleteRecords("orders", 0, from)
        const { controlLog, key } = yield* storeDoubt(world, { from, to: 6 }, true)
        world.east.write("orders", "g")
        yield* world.catchUp
        assert.strictEqual(readCopy(world), "abcdefg")
        const records = yield* controlLog.read
        assert.isUndefined(SourceEpochRecord.get(records, key)!.doubt)
        assert.isEmpty(listStoredGaps(records))
      })
    )
)

it.each(["share", "consumer"])(
  "the upgrade guide's narrow replay ends a false doubt that the source cannot refute, without duplicates (%s)",
  (protocol) =>
    inWorld(
      { "group.protocol": protocol },
      Effect.fnUntraced(function*(world) {
        yield* world.catchUp
        yield* storeDoubt(world, { from: 0, to: 7 }, false)
        world.east.write("orders", "gh")
        yield* world.start
        yield* world.until(() => listReports(world).length > 0)
        assert.strictEqual(readCopy(world), "abcdef")
        const { json } = yield* world.run("replay --topic orders --partition 0 --from 7", 1)
        const [, from] = /"from":(\d+)/.exec(JSON.stringify(json))!
        yield* world.run(`replay --topic orders --partition 0 --from ${from} --yes`)
        yield* world.until(() => readCopy(world).endsWith("h"))
        assert.strictEqual(readCopy(world), "abcdefgh")
      })
    )
)

it("an unclean election replays only the lost offsets, although a removed transform has changed every copy", () =>
  inWorld(
    { transforms: ["own"], "transforms.own.type": "provided" },
    Effect.fnUntraced(function*(world) {
      const transforms = provideTransforms({
        own: (record) => ({ ...record, value: Buffer.from("*"), timestamp: record.timestamp - 1_000 })
      })
      yield* Effect.provide(world.catchUp, transforms)
      yield* world.configure({ transforms: undefined, "transforms.own.type": undefined })
      electUncleanly(world, 3, "UVWX")
      yield* world.catchUp
      assert.strictEqual(readCopy(world), "******UVWX")
    })
  ))

it("a partition with waiting records does not wait for the checks of idle ones", () =>
  inWorld(
    {},
    Effect.fnUntraced(function*(world) {
      world.east.write("orders", "gh")
      yield* world.catchUp
      let withheld = 0
      world.east.faults(({ apiName, purpose }) => {
        if (apiName !== "Fetch" || !purpose.includes("truncation-idle")) return null
        withheld++
        return { kind: "delay", requestMs: 0, responseMs: 600_000 }
      })
      yield* world.start
      yield* world.until(() => withheld > 0)
      world.east.write("orders", "i")
      yield* world.until(() => readCopy(world) === "abcdefghi")
      assert.isEmpty(listReports(world))
    })
  ))
