/** A flow that was killed finds a restore although it has no copies to compare, and leaves a healthy log alone. */
import "../../../kit/virtualTime.ts"
import { assert, it } from "@effect/vitest"
import { Effect, Exit, Scope } from "effect"
import { provideTransforms } from "../../../../src/index.ts"
import { listStoredGaps } from "../../../../src/flow/state/storedGaps.ts"
import { listCodes, watchVerdict, type World } from "../../commands/recoveryWorld.ts"
import { backUp, inWorld, listReports, openControlLog, readCopy, saveKnownLogs } from "./truncationWorld.ts"
import { describeFinding } from "../../../../src/flow/findings/finding.ts"

const WITHOUT_MAP = { "offset.map.enabled": false, "sync.group.offsets.enabled": false, "failover.strict": false }
const CLICKS = 260

const runUntilKilled = Effect.fnUntraced(function*<A, E>(world: World, work: Effect.Effect<A, E>) {
  const scope = yield* Scope.fork(yield* Effect.scope)
  yield* Scope.provide(world.start, scope)
  const result = yield* work
  const forgetStop = yield* saveKnownLogs(world)
  yield* Scope.close(scope, Exit.void)
  yield* forgetStop
  return result
})

/** Starts the flow, and returns the finding that holds a partition. */
const awaitStall = Effect.fnUntraced(function*(world: World) {
  const awaitVerdict = yield* watchVerdict(world)
  const { findings } = yield* awaitVerdict(false, (flow) => listCodes(flow.failover).includes("partition-stalled"))
  return findings.find(({ code }) => code === "partition-stalled")!
})

it("a flow without an offset map logs that it can miss a restore", () =>
  inWorld(
    WITHOUT_MAP,
    Effect.fnUntraced(function*({ catchUp, log }) {
      yield* catchUp
      assert.match(log.join("\n"), /without an offset map.*"east" is restored from a backup/)
    })
  ))

it.each(["share", "consumer"])(
  "without an offset map, a log that has grown back keeps the flow from being ready until the advised replay (%s)",
  (protocol) =>
    inWorld(
      { "group.protocol": protocol, ...WITHOUT_MAP },
      Effect.fnUntraced(function*(world) {
        const restore = yield* runUntilKilled(world, backUp(world, true))
        restore("UVWXY")
        const [, command] = /run onceover (replay .*--yes)/.exec(describeFinding(yield* awaitStall(world)))!
        assert.strictEqual(readCopy(world), "abcdefghij")
        yield* world.follow({ remedies: [{ text: "", command: ["onceover", ...command!.split(" ")] }] })
        yield* world.until(() => readCopy(world).endsWith("Y"))
        assert.strictEqual(readCopy(world), "abcdefghijabcdefUVWXY")
      })
    )
)

it.each(["share", "consumer"])(
  "a doubt that holds new records ends --until-caught-up with the advised replay (%s)",
  (protocol) =>
    inWorld(
      { "group.protocol": protocol, ...WITHOUT_MAP },
      Effect.fnUntraced(function*(world) {
        const restore = yield* backUp(world, false)
        restore("UVWXY")
        const { message } = yield* Effect.flip(Effect.timeout(world.catchUp, "2 minutes"))
        assert.lengthOf(message.match(/orders-0: .*? wait for a replay.*? run onceover replay /g) ?? [], 1, message)
        assert.strictEqual(readCopy(world), "abcdefghij")
      })
    )
)

it("new records arrive although the flow has filtered out all the lost ones", () =>
  inWorld(
    {
      transforms: ["cut"],
      "transforms.cut.type": "Filter",
      "transforms.cut.predicate": "tombstones",
      predicates: ["tombstones"],
      "predicates.tombstones.type": "RecordIsTombstone"
    },
    Effect.fnUntraced(function*(world) {
      const { east } = world
      const backup = yield* runUntilKilled(
        world,
        Effect.gen(function*() {
          yield* world.until(() => readCopy(world) === "abcdef")
          const taken = east.backUp()
          for (const key of "ghij") east.append("orders", 0, [{ key, value: null }])
          return yield* Effect.as(Effect.sleep("15 seconds"), taken)
        })
      )
      east.restore(backup)
      east.write("orders", "UVWXY")
      yield* world.catchUp
      assert.strictEqual(readCopy(world), "abcdefUVWXY")
    })
  ))

/** Spends the budget on "clicks", takes a backup, mirrors one more record of each partition, and kills the flow. */
const killLargeFlow = Effect.fnUntraced(function*(world: World) {
  const { east, west } = world
  east.createTopic("clicks", { partitions: CLICKS })
  const indexes = Array.from({ length: CLICKS }, (_, n) => n)
  const writeAll = (value: string) => indexes.forEach((n) => east.append("clicks", n, [{ value }]))
  const countCopies = () =>
    west.has("clicks")
      ? indexes.flatMap((n) => west.log("clicks", n).batches).filter(({ view }) => !view.isControl)
        .reduce((sum, { view }) => sum + view.recordCount, 0)
      : 0
  const countStored = () => west.read("__onceover_control_standby").split("lastBatch").length - 1
  writeAll("a")
  const killed = yield* runUntilKilled(
    world,
    Effect.gen(function*() {
      yield* world.until(() => countCopies() === CLICKS)
      yield* Effect.sleep("6 seconds")
      const backup = east.backUp()
      yield* Effect.sleep("12 seconds")
      const before = countStored()
      writeAll("b")
      yield* Effect.sleep("36 seconds")
      assert.strictEqual(countCopies(), 2 * CLICKS)
      return { backup, stored: countStored() - before }
    })
  )
  return { ...killed, writeAll, countCopies }
})

it("one stored batch reveals a restore in all the partitions whose batches the budget has left out", () =>
  inWorld(
    { "group.protocol": "consumer", ...WITHOUT_MAP },
    Effect.fnUntraced(function*(world) {
      const { backup, countCopies, writeAll } = yield* killLargeFlow(world)
      world.east.restore(backup)
      for (const value of "XY") writeAll(value)
      world.east.write("orders", "g")
      yield* awaitStall(world)
      yield* world.until(() => readCopy(world) === "abcdefg")
      const held = listStoredGaps(yield* (yield* openControlLog(world)).read)
      assert.deepStrictEqual(held.map(({ topic }) => topic), Array(CLICKS).fill("clicks"))
      assert.strictEqual(countCopies(), 2 * CLICKS)
      yield* world.run("replay --topic clicks --from 1 --yes")
      yield* world.until(() => countCopies() >= 4 * CLICKS)
    })
  ))

it("a healthy flow stores one batch for hundreds of partitions, and after a kill is ready and replays nothing", () =>
  inWorld(
    { "group.protocol": "consumer", ...WITHOUT_MAP },
    Effect.fnUntraced(function*(world) {
      const { countCopies, stored, writeAll } = yield* killLargeFlow(world)
      assert.strictEqual(stored, 1)
      writeAll("c")
      const awaitVerdict = yield* watchVerdict(world)
      yield* world.until(() => countCopies() >= 3 * CLICKS)
      yield* awaitVerdict(true)
      assert.strictEqual(countCopies(), 3 * CLICKS)
      assert.isEmpty(listReports(world))
    })
  ))

it("the copies of a transform that was removed after a kill put nothing in doubt", () =>
  inWorld(
    { transforms: ["own"], "transforms.own.type": "provided" },
    Effect.fnUntraced(function*(world) {
      const transforms = provideTransforms({
        own: (record) => ({ ...record, value: Buffer.from("*"), timestamp: record.timestamp - 1_000 })
      })
      yield* Effect.provide(world.catchUp, transforms)
      const forgetRun = yield* saveKnownLogs(world)
      world.east.write("orders", "gh")
      yield* Effect.provide(world.catchUp, transforms)
      yield* forgetRun
      yield* world.configure({ transforms: undefined, "transforms.own.type": undefined })
      world.east.write("orders", "i")
      yield* world.catchUp
      assert.strictEqual(readCopy(world), "********i")
      assert.isEmpty(listReports(world))
    })
  ))

it.each(["share", "consumer"])(
  "the copies of a transform that was removed after a clean stop put nothing in doubt (%s)",
  (protocol) =>
    inWorld(
      {
        "group.protocol": protocol,
        transforms: ["own"],
        "transforms.own.type": "provided",
        "delivery.guarantee": "at-least-once"
      },
      Effect.fnUntraced(function*(world) {
        const transforms = provideTransforms({
          own: (record) => ({ ...record, value: Buffer.from("*"), timestamp: record.timestamp - 1_000 })
        })
        yield* Effect.provide(world.catchUp, transforms)
        yield* world.configure({ transforms: undefined, "transforms.own.type": undefined })
        world.east.write("orders", "g")
        yield* world.catchUp
        assert.strictEqual(readCopy(world), "******g")
        assert.isEmpty(listReports(world))
      })
    )
)

it("a doubt ends the accepted gap at the reused offsets, so that the deletion of their new records is reported", () =>
  inWorld(
    { "group.protocol": "consumer", "on.source.gap": "continue", ...WITHOUT_MAP },
    Effect.fnUntraced(function*(world) {
      const { east } = world
      const controlLog = yield* openControlLog(world)
      const readGapEnd = Effect.map(
        controlLog.read,
        (records) => listStoredGaps(records).find(({ kind }) => kind === "deleted")?.to
      )
      yield* world.catchUp
      const backup = east.backUp()
      east.write("orders", "ghij")
      east.expireBefore("orders", "j")
      yield* world.catchUp
      assert.strictEqual(yield* readGapEnd, 9)
      east.restore(backup)
      east.write("orders", "UVWXY")
      yield* awaitStall(world)
      assert.strictEqual(yield* readGapEnd, 0)
    })
  ))
