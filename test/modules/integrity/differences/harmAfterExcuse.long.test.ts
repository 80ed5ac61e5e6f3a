/** An ordinary act arms an excuse, and then a harm comes just after it. The service, `verify` and `promote` must all name the harm. */
import { assert, describe } from "@effect/vitest"
import { Clock, Effect } from "effect"
import { renderVerify } from "../../../../src/cli/verifyCommand.ts"
import { makeControlLog } from "../../../../src/flow/control/controlLog.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { listCodes, makeRecoveryWorld, watchVerdict, type World } from "../../commands/recoveryWorld.ts"
import { ExpiredEndsRecord } from "../../../../src/flow/state/upgrade.ts"

const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS
const FLOOR = "600000"
const WEEK = "604800000"

type Side = World["east"]

const retentionOf = ({ state }: Side) => state.settings.get("topic:logs")?.get("retention.ms")
const setRetention = (side: Side, value: string | number) =>
  side.configure("topic", "logs", { "retention.ms": `${value}` })

const writeOld = Effect.fnUntraced(function*(side: Side, letters: Iterable<string>, ageMs: number, size = 1) {
  const timestampMs = (yield* Clock.currentTimeMillis) - ageMs
  for (const letter of letters) side.append("logs", 0, [{ key: letter, value: letter.repeat(size), timestampMs }])
})

const emptyLog = (side: Side) => side.deleteRecords("logs", 0, side.log("logs", 0).endOffset)

/** "logs" has a, b and c on both clusters. */
const makeWorld = Effect.fnUntraced(function*(ageMs: number, settings = {}, configs = {}) {
  const world = yield* makeRecoveryWorld([], { "sync.topic.configs.interval.seconds": 20, ...settings })
  world.east.createTopic("logs", { settings: configs })
  yield* writeOld(world.east, "abc", ageMs)
  yield* world.catchUp
  const summarize = (code = 0) =>
    Effect.map(world.run("verify", code), ({ json }) => renderVerify(json, "brief").split("\n")[0])
  return { ...world, summarize }
})

const findCode = ({ findings }, code: string) => findings.find((one) => one.code === code)

describe("records with old timestamps that follow a purge", () => {
  itVirtual.each(["exactly-once", "at-least-once"])(
    "are reported and restored if the floor deletes them (%s)",
    (guarantee) =>
      Effect.gen(function*() {
        const world = yield* makeWorld(HOUR_MS, { "delivery.guarantee": guarantee })
        const { east, follow, run, until, west } = world
        const awaitVerdict = yield* watchVerdict(world)
        setRetention(east, 1000)
        yield* until(() => retentionOf(west) === FLOOR)
        emptyLog(east)
        setRetention(east, WEEK)
        yield* writeOld(east, "de", 2 * DAY_MS)
        yield* until(() => west.read("logs") === "abcde")
        assert.strictEqual(retentionOf(west), FLOOR)
        emptyLog(west)
        yield* until(() => retentionOf(west) === WEEK)

        const finding = findCode(yield* awaitVerdict(false), "copies-deleted")
        assert.strictEqual(finding.records, 2)
        assert.match(yield* world.summarize(1), /^NOT equal.* 2 lost/)
        assert.strictEqual((yield* run("promote", 1)).find("copies-deleted", "logs").records, 2)
        yield* follow(finding)
        yield* awaitVerdict(true)
        yield* run("promote")
        assert.strictEqual(west.read("logs"), "de")
      })
  )
})

describe("what release 0.9.0 has stored about a raised retention", () => {
  itVirtual(
    "is a warning up to the copy's log start offset at the upgrade, and hides no later loss",
    () =>
      Effect.gen(function*() {
        const world = yield* makeWorld(HOUR_MS)
        const { config, east, run, west } = world
        const target = yield* west.cluster("earlier")
        const log = yield* makeControlLog({ target, flow: config().flows[0].name, log: () => {} })
        yield* log.write([ExpiredEndsRecord.make(["logs", east.state.topics.get("logs").id], [3])])
        west.expireBefore("logs", "b")
        const awaitVerdict = yield* watchVerdict(world)
        assert.include(findCode(yield* awaitVerdict(true), "copy-starts-later"), { records: 1, severity: "warning" })
        west.expireBefore("logs", "c")
        assert.strictEqual(findCode(yield* awaitVerdict(false), "copies-deleted").records, 2)
        yield* run("promote", 1)
      })
  )
})

describe("a purge", () => {
  itVirtual(
    "of a compacted topic has its keys compared, until their tombstones are written",
    () =>
      Effect.gen(function*() {
        const world = yield* makeWorld(HOUR_MS, {}, { "cleanup.policy": "compact" })
        const { east, follow, run } = world
        yield* run("verify --incremental")
        emptyLog(east)
        east.write("logs", "a")
        const awaitVerdict = yield* watchVerdict(world)
        assert.isDefined(findCode(yield* awaitVerdict(false), "keys-not-compared"))
        const refused = yield* run("promote --dry-run", 1)
        assert.notInclude(listCodes(refused), "differences")
        assert.include(yield* world.summarize(1), "2 stale keys")
        const finding = refused.find("deleted-keys", "logs")
        assert.strictEqual(finding.records, 2)
        yield* follow(finding)
        yield* awaitVerdict(true)

        east.deleteRecords("logs", 0, 4)
        yield* awaitVerdict(false)
        assert.strictEqual((yield* run("promote", 1)).find("deleted-keys", "logs").records, 1)
      })
  )

  itVirtual("of another topic is a warning, and is counted", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld(HOUR_MS)
      world.east.expireBefore("logs", "c")
      const awaitVerdict = yield* watchVerdict(world)
      assert.strictEqual(findCode(yield* awaitVerdict(true), "copy-starts-earlier").records, 2)
      assert.match(
        yield* world.summarize(),
        /^The compared records match\..*Left out: 2 records of logs that the source has deleted/
      )
      yield* world.run("verify --incremental")
      assert.include((yield* world.run("promote")).find("copy-starts-earlier", "logs"), {
        records: 2,
        severity: "warning"
      })
    }))
})

describe("expired records that only one cluster has deleted", () => {
  itVirtual.each(["east", "west"])("are only counted (%s)", (side) =>
    Effect.gen(function*() {
      const world = yield* makeWorld(8 * DAY_MS)
      assert.match(yield* world.summarize(), /^Equal\./)
      world[side].expireBefore("logs", "c")
      assert.include(yield* world.summarize(), "Left out: 2 records of logs that have expired")
      assert.notMatch(listCodes(yield* world.run("promote")).join(), /cop(y|ies)-/)
    }))

  itVirtual.each([1, 20_000])(
    "are recognised between the recent markers of a backlog (%i bytes)",
    (size) =>
      Effect.gen(function*() {
        const world = yield* makeWorld(8 * DAY_MS)
        const { catchUp, east, run } = world
        for (const letter of "defg") {
          yield* writeOld(east, letter, 8 * DAY_MS, size)
          yield* catchUp
        }
        east.write("logs", "h")
        east.expireBefore("logs", "h")
        assert.notInclude(listCodes(yield* run("promote")), "copy-starts-earlier")
        yield* run("reverse")
        assert.notInclude(listCodes(yield* run("promote --to east")), "copies-deleted")
      })
  )
})

describe("a standby that is meant to keep less", () => {
  const PINNED = { "topic.settings.pinned": { logs: ["retention\\.ms"] } }

  itVirtual("does not let a new group skip the history in a failback", () =>
    Effect.gen(function*() {
      const { east, run, west } = yield* makeWorld(3 * DAY_MS, PINNED)
      setRetention(east, DAY_MS)
      setRetention(west, 30 * DAY_MS)
      east.write("logs", "d")
      east.expireBefore("logs", "d")
      for (const line of ["promote", "reverse"]) yield* run(line)
      yield* west.consumeThrough("reporting", "logs", "a")
      const refused = yield* run("promote --to east", 1)
      assert.include(refused.find("unread-records", "reporting"), { records: 2, outcome: "stops" })
      assert.include(refused.find("copy-starts-later", "logs"), { records: 3, severity: "warning" })
    }))
})

describe("originals that the standby deletes after a reversal", () => {
  itVirtual("are lost, and a new copy brings them back", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld(HOUR_MS)
      const { east, run, until } = world
      for (const line of ["promote", "reverse"]) yield* run(line)
      east.expireBefore("logs", "c")
      const awaitVerdict = yield* watchVerdict(world, 1)
      assert.strictEqual(findCode(yield* awaitVerdict(false), "copies-deleted").records, 2)
      const { records, remedies } = (yield* run("promote --to east", 1)).find("copies-deleted", "logs")
      assert.strictEqual(records, 2)
      assert.isEmpty(remedies.filter(({ command }) => command?.includes("replay")))
      assert.include(remedies[0].text, `delete logs on "east"`)
      east.remove("logs")
      yield* until(() => east.read("logs") === "abc")
      yield* awaitVerdict(true)
      yield* run("promote --to east")
    }))
})
