/** A source that is restored from a backup reuses offsets and leader epochs. Its new records arrive, and a healthy log is left alone. */
import "../../../kit/virtualTime.ts"
import { assert, describe, it } from "@effect/vitest"
import { Effect, type Scope } from "effect"
import type { Plain } from "../../../kit/configFile.ts"
import { listCodes, watchVerdict, type World } from "../../commands/recoveryWorld.ts"
import { backUp, forgetProgress, inWorld, listReports, readCopy } from "./truncationWorld.ts"
import { describeFinding } from "../../../../src/flow/findings/finding.ts"

describe.each(["share", "consumer"])("in %s mode", (protocol) => {
  const test = <E>(body: (world: World) => Effect.Effect<void, E, Scope.Scope>, more: Plain = {}) =>
    inWorld({ "group.protocol": protocol, ...more }, body)
  const withoutMap = { "offset.map.enabled": false, "sync.group.offsets.enabled": false }

  it.each(["ghij", ""])(
    "a running flow follows leader epochs that go back (lost: \"%s\")",
    (lost) =>
      test(Effect.fnUntraced(function*(world) {
        const { east } = world
        yield* world.start
        yield* world.until(() => readCopy(world) === "abcdef")
        const backup = east.backUp()
        for (let n = 0; n < 3; n++) east.moveLeader("orders", 0)
        east.write("orders", lost)
        yield* Effect.sleep("12 seconds")
        east.restore(backup)
        east.write("orders", "UVWXYZ")
        yield* world.until(() => readCopy(world).endsWith("Z"))
        assert.strictEqual(readCopy(world), `abcdef${lost}UVWXYZ`)
        if (lost === "") assert.isEmpty(listReports(world))
      }))
  )

  it("an election after the restore does not hide the records before it", () =>
    test(Effect.fnUntraced(function*(world) {
      const restore = yield* backUp(world, false)
      restore("UV")
      world.east.moveLeader("orders", 0)
      world.east.write("orders", "WXYZ")
      yield* world.catchUp
      assert.strictEqual(readCopy(world), "abcdefghijUVWXYZ")
    })))

  it("the same backup can be restored twice, under two processes", () =>
    test(Effect.fnUntraced(function*(world) {
      yield* Effect.all([world.start, world.start])
      const restore = yield* backUp(world, true)
      for (const letters of ["UVWX", "1234"]) {
        restore(letters)
        yield* world.until(() => readCopy(world).endsWith(letters))
      }
      assert.strictEqual(readCopy(world), "abcdefghijUVWX1234")
    })))

  it("a group that was restored with the log resumes at its next new record", () =>
    test(Effect.fnUntraced(function*(world) {
      const restore = yield* backUp(world, false)
      yield* world.east.consumeThrough("app", "orders", "j")
      yield* world.catchUp
      restore("UVW")
      yield* world.east.consumeThrough("app", "orders", "V")
      yield* world.run("promote")
      assert.strictEqual(world.west.unread("app", "orders"), "W")
    })))

  it("a skip of a lost record does not apply to the record that replaces it", () =>
    test(Effect.fnUntraced(function*(world) {
      yield* world.catchUp
      const backup = world.east.backUp()
      world.east.write("orders", "gh")
      for (const offset of [6, 7]) yield* world.run(`skip --topic orders --partition 0 --offset ${offset}`)
      yield* world.catchUp
      world.east.restore(backup)
      world.east.write("orders", "UVW")
      yield* world.catchUp
      assert.strictEqual(readCopy(world), "abcdefUVW")
    })))

  it.each(["UV", "UVWXY"])(
    "without an offset map, a restored log that has %s keeps the flow from being ready until the advised replay",
    (grown) =>
      test(
        Effect.fnUntraced(function*(world) {
          const restore = yield* backUp(world, false)
          restore(grown)
          const findStall = Effect.gen(function*() {
            const awaitVerdict = yield* watchVerdict(world)
            const { findings } = yield* awaitVerdict(
              false,
              (flow) => listCodes(flow.failover).includes("partition-stalled")
            )
            return describeFinding(findings.find(({ code }) => code === "partition-stalled")!)
          })
          assert.match(yield* Effect.scoped(findStall), /could not be determined.*has no offset map/)
          world.east.write("orders", "123")
          const [, command] = /run onceover (replay .*--yes)/.exec(yield* findStall)!
          assert.strictEqual(readCopy(world), "abcdefghij")
          yield* world.follow({ remedies: [{ text: "", command: ["onceover", ...command!.split(" ")] }] })
          yield* world.until(() => readCopy(world).endsWith("3"))
          assert.strictEqual(readCopy(world), `abcdefghijabcdef${grown}123`)
        }),
        withoutMap
      )
  )

  it.each([{}, withoutMap])(
    "an epoch that compaction and a reassignment have removed is no truncation (%o)",
    (more) =>
      test(
        Effect.fnUntraced(function*(world) {
          const { east } = world
          yield* world.catchUp
          east.moveLeader("orders", 0)
          east.write("orders", "gh")
          yield* world.catchUp
          east.moveLeader("orders", 0)
          east.write("orders", "hg")
          east.compact("orders", 0)
          east.reassign("orders", 0)
          yield* world.catchUp
          assert.strictEqual(readCopy(world), "abcdefghhg")
          assert.isEmpty(listReports(world))
        }),
        more
      )
  )
})

it.each([[true, "UVWXY"], [false, "UVWXY"], [false, ""]])(
  "with offsets: equal, a restored log blocks its partition (running: %s, new records: \"%s\")",
  (isRunning, grown) =>
    inWorld(
      { "group.protocol": "consumer", offsets: "equal" },
      Effect.fnUntraced(function*(world) {
        const running = isRunning ? yield* watchVerdict(world) : null
        const restore = yield* backUp(world, isRunning)
        restore(grown)
        const awaitVerdict = running ?? (yield* watchVerdict(world))
        yield* awaitVerdict(false, (flow) => JSON.stringify(flow).includes("the source's log was truncated"))
        assert.strictEqual(readCopy(world), "abcdefghij")
      })
    )
)

it("a healthy flow of 300 partitions fetches no record to check them after a start, a lost connection or a kill", () =>
  inWorld(
    { "group.protocol": "consumer", topics: ["clicks"] },
    Effect.fnUntraced(function*(world) {
      const { east, west } = world
      east.createTopic("clicks", { partitions: 300 })
      const writeAll = () =>
        east.state.topics.get("clicks")!.partitions.forEach(({ index }) =>
          east.append("clicks", index, [{ value: "a" }])
        )
      writeAll()
      yield* world.catchUp
      const counts = { east: 0, west: 0 }
      east.faults(({ purpose }) => (counts.east += Number(purpose.includes("truncation")), null))
      west.faults(({ purpose }) => (counts.west += Number(purpose.includes("truncation")), null))
      const countFetches = Effect.map(Effect.sleep("12 seconds"), () => {
        const counted = { ...counts }
        Object.assign(counts, { east: 0, west: 0 })
        return counted
      })
      const measured = yield* Effect.scoped(Effect.gen(function*() {
        yield* world.start
        const afterStop = yield* countFetches
        writeAll()
        const running = yield* countFetches
        east.backUp()
        return { afterStop, running, reconnected: yield* countFetches }
      }))
      yield* forgetProgress(world)
      yield* world.start
      const none = { east: 0, west: 0 }
      assert.deepStrictEqual(
        { ...measured, afterKill: yield* countFetches },
        { afterStop: none, running: none, reconnected: none, afterKill: none }
      )
      assert.isEmpty(listReports(world))
    })
  ))
