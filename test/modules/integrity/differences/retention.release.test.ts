/** Teams purge topics, change their retentions and reuse their names, before and after a failover. */
import { assert, describe } from "@effect/vitest"
import { Clock, Effect } from "effect"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { listCodes, makeRecoveryWorld, watchVerdict, type World } from "../../commands/recoveryWorld.ts"

const FLOOR = "600000"
const HOUR = "3600000"
const WEEK = "604800000"
const ROUND_TRIP = ["promote", "reverse", "promote --to east", "reverse"]

type Side = World["east"]

const retentionOf = ({ state }: Side, name = "retention.ms") => state.settings.get("topic:logs")?.get(name)
const setRetention = (side: Side, value: string, name = "retention.ms") =>
  side.configure("topic", "logs", { [name]: value })

/** "logs" has a, b and c, which are three hours old, on both clusters, after the first `steps` commands of a round trip. */
const makeWorld = Effect.fnUntraced(function*(steps = 0) {
  const world = yield* makeRecoveryWorld([], { "sync.topic.configs.interval.seconds": 5 })
  const timestampMs = (yield* Clock.currentTimeMillis) - 3 * Number(HOUR)
  world.east.createTopic("logs")
  for (const value of "abc") world.east.append("logs", 0, [{ value, timestampMs }])
  yield* world.catchUp
  for (const line of ROUND_TRIP.slice(0, steps)) yield* world.run(line)
  const isOnWest = steps === 1 || steps === 2
  return {
    ...world,
    primary: isOnWest ? world.west : world.east,
    standby: isOnWest ? world.east : world.west,
    promote: `promote --to ${isOnWest ? "east" : "west"}`
  }
})

describe("a purge", () => {
  itVirtual.each([0, 2, 4])(
    "gives the copy only the floor, and needs no operator after %i commands",
    (steps) =>
      Effect.gen(function*() {
        const world = yield* makeWorld(steps)
        const { primary, standby } = world
        const awaitVerdict = yield* watchVerdict(world, primary === world.east ? 0 : 1)
        setRetention(primary, "1000")
        setRetention(primary, "0", "retention.bytes")
        yield* world.until(() => retentionOf(standby) !== undefined)
        assert.deepStrictEqual([retentionOf(standby), retentionOf(standby, "retention.bytes")], [FLOOR, "67108864"])
        yield* awaitVerdict(true, ({ failover }) => listCodes(failover).includes("config-differs"))
        primary.expireBefore("logs", "c")
        setRetention(primary, HOUR)
        setRetention(primary, "-1", "retention.bytes")
        yield* world.until(() => retentionOf(standby) === HOUR)
        assert.notInclude(listCodes(yield* world.run(world.promote)), "config-differs")
      })
  )

  itVirtual(
    "lets an abandoned group fail back, unless the standby has deleted more since",
    () =>
      Effect.gen(function*() {
        const { catchUp, east, run } = yield* makeWorld()
        yield* east.consumeThrough("abandoned", "logs", "a")
        east.write("logs", "de")
        yield* catchUp
        east.expireBefore("logs", "d")
        for (const line of ["promote", "reverse"]) yield* run(line)
        const warning = (yield* run("promote --to east --dry-run")).find("unread-deleted", "abandoned")
        assert.include(warning, { records: 2, severity: "warning" })
        east.expireBefore("logs", "e")
        assert.strictEqual((yield* run("promote --to east", 1)).find("unread-records", "abandoned").records, 1)
      })
  )

  const WAYS_TO_KEEP_LESS = {
    "the retention is pinned": ({ catchUp, configure }) =>
      Effect.andThen(configure({ "topic.settings.pinned": { logs: ["retention.ms"] } }), catchUp),
    "the topic is paused": ({ run }) => run("pause --topic logs")
  }
  itVirtual.each(Object.keys(WAYS_TO_KEEP_LESS))(
    "stays a warning for an abandoned group while a raised retention is not synced yet, unless %s",
    (way) =>
      Effect.gen(function*() {
        const world = yield* makeWorld()
        const { catchUp, east, run, west } = world
        yield* east.consumeThrough("abandoned", "logs", "a")
        east.write("logs", "de")
        yield* catchUp
        east.expireBefore("logs", "d")
        for (const line of ["promote", "reverse"]) yield* run(line)
        yield* catchUp
        setRetention(west, String(2 * Number(WEEK)))
        assert.strictEqual((yield* run("promote --to east --dry-run")).find("unread-deleted", "abandoned").records, 2)
        yield* WAYS_TO_KEEP_LESS[way](world)
        const stopped = yield* run("promote --to east --dry-run", 1)
        assert.strictEqual(stopped.find("unread-records", "abandoned").records, 2)
      })
  )

  itVirtual("explains the old records that only the copy has deleted", () =>
    Effect.gen(function*() {
      const { east, run, start, until, west } = yield* makeWorld()
      yield* start
      setRetention(east, "1000")
      yield* until(() => retentionOf(west) === FLOOR)
      west.expireBefore("logs", "c")
      setRetention(east, WEEK)
      yield* until(() => retentionOf(west) === WEEK)
      assert.include(listCodes(yield* run("promote")), "copy-starts-later")
    }))

  itVirtual(
    "does not explain the records that the floor has deleted after the purge had ended",
    () =>
      Effect.gen(function*() {
        const { catchUp, configure, east, run, start, until, west } = yield* makeWorld()
        setRetention(east, "1000")
        yield* Effect.scoped(Effect.andThen(start, until(() => retentionOf(west) === FLOOR)))
        setRetention(east, WEEK)
        east.write("logs", "def")
        yield* configure({ "sync.topic.configs.enabled": false })
        yield* catchUp
        yield* configure({ "sync.topic.configs.enabled": true })
        west.expireBefore("logs", "f")
        const refused = yield* run("promote", 1)
        assert.strictEqual(refused.find("copies-deleted", "logs").records, 2)
        assert.strictEqual(refused.find("copy-starts-later", "logs").records, 3)
      })
  )
})

describe("a retention below the floor", () => {
  itVirtual("moves with the clients, there and back", () =>
    Effect.gen(function*() {
      const { east, run, start, west } = yield* makeWorld()
      setRetention(east, "60000")
      yield* start
      const seen = []
      for (const line of ROUND_TRIP) {
        yield* run(line)
        yield* Effect.sleep("6 seconds")
        seen.push([retentionOf(east), retentionOf(west)])
      }
      assert.deepStrictEqual(seen, [["60000", "60000"], [FLOOR, "60000"], ["60000", "60000"], ["60000", FLOOR]])
    }))

  itVirtual("stays at the floor after a forced failover, which reports that", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld()
      setRetention(world.east, "1000")
      yield* (yield* watchVerdict(world))(true, ({ failover }) => listCodes(failover).includes("config-differs"))
      yield* Effect.sleep("15 seconds")
      assert.include((yield* world.run("promote --force")).find("config-differs", "logs").message, FLOOR)
      assert.strictEqual(retentionOf(world.west), FLOOR)
    }))
})

describe("a raised retention", () => {
  itVirtual("explains the copies that had expired, until the copy deletes more", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld()
      const { east, run, start, until, west } = world
      const sync = (value: string) => Effect.scoped(Effect.andThen(start, until(() => retentionOf(west) === value)))
      setRetention(east, HOUR)
      yield* sync(HOUR)
      east.write("logs", "de")
      west.expireBefore("logs", "c")
      setRetention(east, WEEK)
      yield* sync(WEEK)
      const awaitVerdict = yield* watchVerdict(world)
      yield* awaitVerdict(true, ({ failover }) => listCodes(failover).includes("copy-starts-later"))
      yield* run("promote --dry-run")
      west.expireBefore("logs", "e")
      assert.include((yield* awaitVerdict(false)).summary?.loss.verdict, "4 records of logs")
      assert.strictEqual((yield* run("promote", 1)).find("copies-deleted", "logs").records, 4)
    }))
})

describe("a lowered retention", () => {
  itVirtual.each([1, 3])("is synced if it precedes a reverse, after %i commands", (steps) =>
    Effect.gen(function*() {
      const { primary, run, standby, start, until } = yield* makeWorld(steps)
      primary.write("logs", "d")
      setRetention(primary, HOUR)
      assert.notInclude(listCodes(yield* run("reverse")), "config-deletes-records")
      yield* start
      yield* until(() => retentionOf(standby) === HOUR)
    }))

  const assertHeldOnEast = Effect.fnUntraced(function*({ east, run, west }: World) {
    setRetention(west, HOUR)
    assert.include(listCodes(yield* run("promote --to east", 1)), "config-deletes-records")
    assert.isUndefined(retentionOf(east))
  })

  itVirtual(
    "is held for stranded records, also a round trip later, until they have expired",
    () =>
      Effect.gen(function*() {
        const world = yield* makeWorld(1)
        const { east, run, west } = world
        east.write("logs", "s")
        west.write("logs", "d")
        for (
          const line of ["reverse --stranded leave", "promote --to east", "reverse", "promote --to west", "reverse"]
        ) {
          yield* run(line)
        }
        yield* assertHeldOnEast(world)
        east.expireBefore("logs", "d")
        yield* run("promote --to east")
        assert.strictEqual(retentionOf(east), HOUR)
      })
  )

  itVirtual("is held for the records from before the flow's start", () =>
    Effect.gen(function*() {
      const world = yield* makeRecoveryWorld(["logs"], { "auto.offset.reset": "latest" })
      yield* world.catchUp
      world.east.write("logs", "d")
      const awaitVerdict = yield* watchVerdict(world)
      yield* awaitVerdict(true, ({ failover }) => listCodes(failover).includes("copy-starts-later"))
      for (const line of ["promote", "reverse"]) yield* world.run(line)
      yield* assertHeldOnEast(world)
    }))

  itVirtual("is held for the records whose copies were deleted before a forced failover", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld()
      world.west.expireBefore("logs", "c")
      for (const line of ["promote --force", "reverse"]) yield* world.run(line)
      yield* assertHeldOnEast(world)
    }))

  itVirtual(
    "is synced although the new primary has expired more records than the old one",
    () =>
      Effect.gen(function*() {
        const { east, run, west } = yield* makeWorld()
        setRetention(east, "7200000")
        west.expireBefore("logs", "c")
        for (const line of ["promote", "reverse"]) yield* run(line)
        setRetention(west, HOUR)
        yield* run("promote --to east")
        assert.strictEqual(retentionOf(east), HOUR)
      })
  )
})

describe("the name of a topic that was deleted before a round trip", () => {
  itVirtual("can be reused with one printed step", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld()
      const { east, run, west } = world
      east.remove("logs")
      for (const line of ROUND_TRIP) yield* run(line)
      east.write("logs", "xy")
      const awaitVerdict = yield* watchVerdict(world)
      const { findings, summary } = yield* awaitVerdict(
        false,
        ({ failover }) => listCodes(failover).includes("topic-on-both-sides")
      )
      assert.strictEqual(summary?.loss.verdict, "all records of logs")
      const { remedies } = findings.find(({ code }) => code === "topic-on-both-sides")!
      assert.deepStrictEqual(remedies.map(({ command }) => command?.join(" ")), [
        undefined,
        `kafka-topics.sh --bootstrap-server ${west.bootstrap} --delete --topic logs`
      ])
      assert.lengthOf(summary!.causes, 1, JSON.stringify(summary))
      assert.include(JSON.stringify(summary!.causes[0]!.remedyLines), "--delete --topic logs")
      west.remove("logs")
      yield* awaitVerdict(true, () => west.read("logs") === "xy")
    }))
})
