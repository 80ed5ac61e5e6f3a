/** What teams do on purpose either leaves the flow ready, or raises one alarm that one printed step ends. */
import { Effect, Schedule } from "effect"
import { assert, describe, it } from "vitest"
import { groupFindings, mergeRemedies } from "../../../../../src/flow/findings/grouping.ts"
import { listAlternatives } from "../../../../../src/flow/findings/remedy.ts"
import { alterGroupOffsets } from "../../../../../src/kafka/admin/groups.ts"
import { inVirtualTime } from "../../../../kit/virtualTime.ts"
import { denyCommits } from "../../../service/worldGroups.ts"
import { listCodes, makeRecoveryWorld, watchVerdict } from "../../../commands/recoveryWorld.ts"

const test = (name: string, body) => it(name, () => inVirtualTime(Effect.gen(body)))

const ROUND_TRIP = ["promote", "reverse", "promote --to east", "reverse"]

const listOpen = ({ findings }) => findings.filter(({ severity }) => severity !== "note")

/** Asserts that there is one cause, and returns its one step for an operator who has meant it. */
const findIntendedStep = (report, code: string) => {
  const causes = groupFindings(listOpen(report))
  assert.deepStrictEqual(causes.map(([first]) => first.code), [code])
  const steps = listAlternatives(mergeRemedies(causes[0])).find(([{ text }]) => text.startsWith("If this was intended"))
  assert.lengthOf(steps, 1)
  return steps[0]
}

describe("an abandoned group whose unread records the standby has deleted first", () => {
  /** Records a to c are past the retention, and d and e are not. */
  const abandon = Effect.fnUntraced(function*() {
    const world = yield* makeRecoveryWorld(["logs"])
    world.east.configure("topic", "logs", { "retention.ms": "600000" })
    yield* world.east.consumeThrough("console", "logs", "a")
    yield* world.catchUp
    yield* Effect.sleep("11 minutes")
    world.east.write("logs", "de")
    yield* world.catchUp
    return world
  })

  test("stops neither readiness nor promote if they have expired on the primary too", function*() {
    const world = yield* abandon()
    world.west.expireBefore("logs", "d")
    const status = yield* (yield* watchVerdict(world))(true)
    assert.isEmpty(listOpen(status))
    assert.include(listCodes(yield* world.run("promote --wait")), "unread-expired")
    assert.strictEqual(world.west.unread("console", "logs"), "de")
  })

  test("is a problem for each record that has not expired, until the group is reset", function*() {
    const { east, run, west } = yield* abandon()
    west.expireBefore("logs", "e")
    assert.include((yield* run("promote", 1)).find("unread-records", "console"), { outcome: "stops", records: 1 })
    yield* east.consumeThrough("console", "logs", "d")
    yield* run("promote --allow copies-deleted")
  })

  test("is a problem if the records have no timestamps that show their age", function*() {
    const { catchUp, east, run, west } = yield* makeRecoveryWorld()
    east.createTopic("logs")
    east.configure("topic", "logs", { "retention.ms": "600000" })
    for (const value of "abc") east.append("logs", 0, [{ value, timestampMs: -1 }])
    yield* east.consumeThrough("console", "logs", "a")
    yield* catchUp
    west.expireBefore("logs", "c")
    assert.strictEqual((yield* run("promote", 1)).find("unread-records", "console").outcome, "stops")
  })
})

describe.each([["before", []], ["after", ROUND_TRIP]])(
  "%s a round trip, one printed step ends the alarm",
  (_, lines) => {
    const prepare = Effect.fnUntraced(function*() {
      const world = yield* makeRecoveryWorld(["logs"])
      world.east.grow("logs", 2)
      for (const topic of ["orders", "logs"]) {
        yield* world.east.consumeThrough("app", topic, "c")
        yield* world.east.consumeThrough("slow", topic, "a")
      }
      yield* world.catchUp
      for (const line of lines) yield* world.run(line)
      return world
    })

    test("of a topic that was recreated with fewer partitions and a shorter retention", function*() {
      const world = yield* prepare()
      const { east, run, west } = world
      const awaitVerdict = yield* watchVerdict(world)
      yield* awaitVerdict(true)
      east.remove("logs")
      east.write("logs", "xyz")
      east.configure("topic", "logs", { "retention.ms": "3600000" })
      yield* east.consumeThrough("slow", "logs", "x")
      const status = yield* awaitVerdict(false)
      const { text } = findIntendedStep(status, "deleted-records-kept")
      assert.deepStrictEqual(status.summary.causes.map(({ headline }) => headline), [
        `topic logs has been recreated on "east"`
      ])
      assert.strictEqual(west.read("logs"), "abcxyz")
      west.remove(/delete (\S+) on "west"/.exec(text)[1])
      assert.isEmpty(listOpen(yield* awaitVerdict(true)))
      yield* run("promote --to west")
      assert.deepStrictEqual([west.read("logs"), west.unread("slow", "logs")], ["xyz", "yz"])
    })

    test("of an excluded topic that two groups read", function*() {
      const world = yield* prepare()
      yield* world.configure({ "topics.exclude": ["logs"] })
      const status = yield* Effect.scoped(Effect.flatMap(watchVerdict(world), (awaitVerdict) => awaitVerdict(false)))
      const { text } = findIntendedStep(status, "group-split")
      yield* world.configure({ "failover.accept": /add (.*) to failover.accept/.exec(text)[1] })
      assert.isEmpty(listOpen(yield* (yield* watchVerdict(world))(true)))
      yield* world.run("promote --to west")
    })

    test("but a group that was reset raises none", function*() {
      const world = yield* prepare()
      const awaitVerdict = yield* watchVerdict(world)
      yield* awaitVerdict(true)
      yield* alterGroupOffsets(yield* world.east.cluster("team"), "app", "consumer", [{
        topic: "logs",
        partition: 0,
        offset: 0,
        metadata: ""
      }])
      yield* Effect.sleep("45 seconds")
      const status = yield* awaitVerdict(true)
      assert.deepStrictEqual([listOpen(status), status.summary.causes], [[], []])
      assert.strictEqual(world.west.unread("app", "logs"), "abc")
    })
  }
)

describe("a stall that the file accepts", () => {
  test("does not make a flow ready before its first check", function*() {
    const world = yield* makeRecoveryWorld(["logs"], { "failover.accept": ["group-not-ready:app"] })
    yield* world.catchUp
    yield* world.east.consumeThrough("app", "orders", "a")
    world.west.write("logs", "x")
    const { status } = yield* world.start
    const readVerdict = Effect.map(status, ({ flows }) => flows[0]?.failover)
    yield* Effect.repeat(readVerdict, { until: Boolean, schedule: Schedule.spaced("1 second") })
    assert.isFalse((yield* readVerdict).ready)
  })

  test("leaves a flow ready although the group is never synced", function*() {
    const accepted = ["sync-stalled:app", "group-not-movable:app"]
    const world = yield* makeRecoveryWorld([], { "failover.accept": accepted })
    world.west.faults(denyCommits)
    assert.include(listCodes(yield* (yield* watchVerdict(world))(true)), "sync-stalled")
  })
})

test("the target blocks the flow only if it is down for longer than a broker's restart", function*() {
  const world = yield* makeRecoveryWorld()
  const { east, until, west } = world
  const { status } = yield* world.start
  const readFlow = Effect.map(status, ({ flows }) => flows[0])
  yield* until(() => west.read("orders") === "abc")
  west.stopBroker(1)
  east.write("orders", "d")
  const reasons = new Set()
  for (let tenths = 0; tenths < 100; tenths++) {
    if (tenths === 30) west.startBroker(1)
    reasons.add((yield* readFlow).reason)
    yield* Effect.sleep(100)
  }
  assert.deepStrictEqual([[...reasons], west.read("orders")], [[null], "abcd"])
  west.stopBroker(1)
  east.write("orders", "e")
  yield* Effect.sleep("8 seconds")
  assert.strictEqual((yield* readFlow).state, "blocked")
})

test("a deleted group is a warning, which one printed step ends", function*() {
  const { catchUp, east, run, west } = yield* makeRecoveryWorld()
  yield* catchUp
  east.state.groups.delete("app")
  const { command } = findIntendedStep(yield* run("promote --dry-run"), "group-only-on-target")
  assert.include(command.join(" "), `${west.bootstrap} --delete-offsets --group app --topic orders`)
  west.state.groups.get("app").offsets.clear()
  assert.isEmpty(listOpen(yield* run("check")))
})

test("what a recreated topic does to a group counts again once its old records are accepted", function*() {
  const { catchUp, configure, east, run } = yield* makeRecoveryWorld(["logs"])
  yield* east.consumeThrough("app", "logs", "a")
  yield* catchUp
  east.remove("logs")
  east.write("logs", "xy")
  yield* east.consumeThrough("app", "logs", "x")
  yield* catchUp
  yield* configure({ "failover.accept": ["deleted-records-kept:logs"] })
  assert.strictEqual((yield* run("check")).find("unread-before-start", "app").outcome, "stops")
})

test("a forced failover after a round trip warns only of the outage", function*() {
  const { east, run, start } = yield* makeRecoveryWorld(["logs"], {}, 3)
  yield* start
  yield* Effect.sleep("20 seconds")
  for (const line of ROUND_TRIP) yield* run(line)
  yield* Effect.sleep("20 seconds")
  for (const broker of [1, 2, 3]) east.stopBroker(broker)
  yield* Effect.sleep("5 minutes")
  for (
    const line of ["promote --to west --force --dry-run", "promote --to west --force", "promote --to west --force"]
  ) {
    const codes = listOpen(yield* run(line)).map(({ code }) => code)
    assert.deepStrictEqual(new Set(codes), new Set(["lag-unknown", "source-not-read"]))
  }
})
