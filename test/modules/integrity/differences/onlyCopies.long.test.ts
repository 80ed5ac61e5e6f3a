/** While the standby has records that the primary lacks, neither the flow nor its advice deletes them. */
import { inVirtualTime } from "../../../kit/virtualTime.ts"
import { assert, describe, it } from "@effect/vitest"
import { Effect, type Scope } from "effect"
import { describeTopicConfigs, valuesOf } from "../../../../src/kafka/admin/describeConfigs.ts"
import { alterGroupOffsets } from "../../../../src/kafka/admin/groups.ts"
import { COORDINATOR_LOAD_IN_PROGRESS } from "../../../../src/kafka/wire/protocol/errorCodes.ts"
import { makeControlLog } from "../../../../src/flow/control/controlLog.ts"
import { OnlyCopyRecord } from "../../../../src/flow/state/topicRecords.ts"
import type { Plain } from "../../../kit/configFile.ts"
import { listCodes, makeRecoveryWorld, type World } from "../../commands/recoveryWorld.ts"
import { DivergedRecord } from "../../../../src/flow/state/equalLogs.ts"

const HOUR = "3600000"
const WEEK = "604800000"
/** The config sync then precedes the topic refresh. */
const EAGER_SYNC = { "sync.topic.configs.interval.seconds": 1, "refresh.topics.interval.seconds": 10 }
const EQUAL = { offsets: "equal", "group.protocol": "consumer", "on.source.gap": "fail" }

const test = <E>(body: (world: World) => Effect.Effect<void, E, Scope.Scope>, settings: Plain = {}) =>
  inVirtualTime(Effect.flatMap(makeRecoveryWorld(["logs"], { name: "standby", ...EAGER_SYNC, ...settings }), body))

const readConfig = Effect.fnUntraced(function*({ west }: World, name: string, topic = "orders") {
  const described = yield* describeTopicConfigs(yield* west.cluster("test"), [topic])
  return valuesOf(described.get(topic).settings).get(name)
})

const runFor = (world: World, seconds: number, meanwhile = () => {}) =>
  Effect.scoped(Effect.gen(function*() {
    yield* world.start
    yield* Effect.sleep("3 seconds")
    meanwhile()
    yield* Effect.sleep(seconds * 1_000)
  }))

const recreate = ({ east }: World, letters: string, settings: Record<string, string> = {}): void => {
  east.remove("orders")
  east.createTopic("orders", { settings })
  east.write("orders", letters)
}

const recreateAfterReversal = Effect.fnUntraced(function*(world: World) {
  yield* world.catchUp
  yield* world.run("promote")
  yield* world.run("reverse")
  recreate({ ...world, east: world.west }, "d", { "retention.ms": HOUR })
})

/** Returns a function that restores east from a backup, which has a shorter retention of "orders", and lacks d, e, f and "later". */
const backUp = ({ east }: World) => {
  east.configure("topic", "orders", { "retention.ms": HOUR })
  const backup = east.backUp()
  east.configure("topic", "orders", { "retention.ms": WEEK })
  east.write("orders", "def")
  east.write("later", "xyz")
  return () => east.restore(backup)
}

/** `grown`: the records that east gets afterwards. */
const restoreWhileStopped = Effect.fnUntraced(function*(world: World, grown = "") {
  const restore = backUp(world)
  yield* world.catchUp
  restore()
  yield* Effect.sleep("1 second")
  world.east.write("orders", grown)
})

const listAdvice = ({ findings }) => findings.flatMap(({ remedies }) => remedies.map(({ text }) => text)).join("\n")

describe("a source topic that is recreated with other configs", () => {
  it("leaves a compacted copy compacted, until the operator decides", () =>
    test(Effect.fnUntraced(function*(world) {
      const { east, run, west } = world
      east.configure("topic", "orders", { "cleanup.policy": "compact" })
      yield* runFor(world, 25, () => recreate(world, "d"))
      assert.deepStrictEqual([west.read("orders"), yield* readConfig(world, "cleanup.policy")], ["abcd", "compact"])
      const [keep, drop] = (yield* run("check")).find("config-deletes-records", "orders").remedies
      assert.includeMembers([...keep.command], [east.bootstrap, "cleanup.policy=compact"])
      assert.includeMembers([...drop.command], [west.bootstrap, "--delete-config"])
      yield* run("promote --dry-run", 1)
      east.configure("topic", "orders", { "cleanup.policy": "compact" })
      assert.notInclude(listCodes(yield* run("check")), "config-deletes-records")
    })))

  it("gets its shorter retention once the old records have expired, and every other config at once", () =>
    test(Effect.fnUntraced(function*(world) {
      yield* world.catchUp
      recreate(world, "de", { "retention.ms": HOUR, "segment.ms": HOUR })
      yield* runFor(world, 2)
      assert.deepStrictEqual(
        [yield* readConfig(world, "retention.ms"), yield* readConfig(world, "segment.ms")],
        [WEEK, HOUR]
      )
      yield* runFor(world, 2, () => world.west.expireBefore("orders", "d"))
      assert.strictEqual(yield* readConfig(world, "retention.ms"), HOUR)
    })))

  it("is held too if an earlier release has seen the recreation, also by a promote", () =>
    test(Effect.fnUntraced(function*(world) {
      yield* world.catchUp
      recreate(world, "d")
      yield* world.catchUp
      const log = yield* makeControlLog({ target: yield* world.west.cluster("old"), flow: "standby", log: () => {} })
      yield* log.write([OnlyCopyRecord.tombstone(["orders"])])
      world.east.configure("topic", "orders", { "retention.ms": HOUR })
      ;(yield* world.run("promote", 1)).find("config-deletes-records", "orders")
      yield* runFor(world, 2)
      assert.strictEqual(yield* readConfig(world, "retention.ms"), WEEK)
    })))

  it("is held by a promote that sees it before the flow does", () =>
    test(Effect.fnUntraced(function*(world) {
      yield* world.catchUp
      recreate(world, "d", { "retention.ms": HOUR })
      yield* world.run("promote", 1)
      assert.strictEqual(yield* readConfig(world, "retention.ms"), WEEK)
    })))

  it("is held in a reversed flow, even before that has run", () =>
    test(Effect.fnUntraced(function*(world) {
      const { east } = world
      yield* recreateAfterReversal(world)
      yield* runFor(world, 2)
      assert.deepStrictEqual(
        [east.read("orders"), yield* readConfig({ ...world, west: east }, "retention.ms")],
        ["abcd", WEEK]
      )
    })))

  it("is not advised first in a reversed flow whose operator has raised the copy's retention", () =>
    test(Effect.fnUntraced(function*(world) {
      const { east, run, west } = world
      yield* recreateAfterReversal(world)
      east.configure("topic", "orders", { "retention.ms": "-1" })
      yield* runFor(world, 2)
      const [keep] = (yield* run("promote --to east --dry-run", 1)).find("config-conflict", "orders").remedies
      assert.includeMembers([...keep.command], [west.bootstrap, "retention.ms=-1"])
    })))

  it("gets no advice to delete its damaged copy, except as a later option if that was intended", () =>
    test(Effect.fnUntraced(function*(world) {
      yield* world.catchUp
      recreate(world, "d")
      yield* world.catchUp
      for (const topic of ["orders", "logs"]) world.west.write(topic, "x")
      const refused = yield* world.run("promote", 1)
      const advice = listAdvice(refused)
      const { text: ifIntended } = refused.find("deleted-records-kept", "orders").remedies[1]
      assert.match(ifIntended, /^If this was intended/)
      assert.include(advice, "delete logs on")
      assert.notInclude(advice.replace(ifIntended, ""), "delete orders on")
    })))

  it("keeps its copy when it is deleted again, although deletions are synced", () =>
    test(
      Effect.fnUntraced(function*(world) {
        world.east.createTopic("__consumer_offsets")
        yield* world.catchUp
        recreate(world, "d")
        yield* runFor(world, 40, () => ["orders", "logs"].forEach(world.east.remove))
        assert.deepStrictEqual([world.west.read("orders"), world.west.has("logs")], ["abcd", false])
      }),
      { "sync.topic.deletes": true }
    ))
})

describe("a deleted topic whose copy is kept, although deletions are synced", () => {
  /** No topic survives, so nothing rules out a rebuilt source. */
  const keepCopy = Effect.fnUntraced(function*(world: World) {
    world.east.write("orders", "de")
    yield* world.catchUp
    yield* runFor(world, 30, () => ["orders", "logs"].forEach(world.east.remove))
    assert.match(world.log.join("\n"), /orders is kept because/)
  })

  it("is known to have a successor, so that no group is moved past its records", () =>
    test(
      Effect.fnUntraced(function*(world) {
        yield* keepCopy(world)
        const unread = world.west.unread("app", "orders")
        assert.include(unread, "de")
        world.east.write("orders", "fg")
        const position = { topic: "orders", partition: 0, offset: 1, metadata: "" }
        yield* alterGroupOffsets(yield* world.east.cluster("test"), "app", "consumer", [position])
        yield* runFor(world, 30)
        assert.strictEqual(world.west.unread("app", "orders"), `${unread}fg`)
        ;(yield* world.run("promote --dry-run", 1)).find("deleted-records-kept", "orders")
      }),
      { "sync.topic.deletes": true }
    ))

  it("gets no records of its successor under on.topic.recreated: pause", () =>
    test(
      Effect.fnUntraced(function*(world) {
        yield* keepCopy(world)
        world.east.write("orders", "fg")
        yield* runFor(world, 5)
        assert.strictEqual(world.west.read("orders"), "abcde")
      }),
      { "sync.topic.deletes": true, "on.topic.recreated": "pause" }
    ))

  it("is not deleted once the reason to keep it has ended", () =>
    test(
      Effect.fnUntraced(function*(world) {
        yield* keepCopy(world)
        world.east.write("later", "xyz")
        yield* runFor(world, 30)
        assert.strictEqual(world.west.read("orders"), "abcde")
        const log = yield* makeControlLog({ target: yield* world.west.cluster("t"), flow: "standby", log: () => {} })
        const stored = [...yield* log.read].filter(([key]) => key.startsWith(`["topic","orders",`))
        assert.deepStrictEqual(stored.map(([, value]) => value), [
          `{"suffix":"","cluster":"${world.east.state.clusterId}","isKept":true}`
        ])
      }),
      { "sync.topic.deletes": true }
    ))
})

describe("a source that is restored from a backup", () => {
  it("neither shortens the copy's retention, nor deletes the copy of a later topic", () =>
    test(
      Effect.fnUntraced(function*(world) {
        yield* runFor(world, 60, backUp(world))
        assert.deepStrictEqual([yield* readConfig(world, "retention.ms"), world.west.read("later")], [WEEK, "xyz"])
        ;(yield* world.run("check")).find("config-deletes-records", "orders")
      }),
      { "sync.topic.deletes": true }
    ))
})

describe.each([["translated", {}], ["equal", EQUAL]])(
  "a source that is restored while the flow is stopped (%s offsets)",
  (_, mode) => {
    it.each(["", "wxyz"])(
      "does not get its shorter retention to the copy through promote, unlike an intact topic (new records: '%s')",
      (grown) =>
        test(
          Effect.fnUntraced(function*(world) {
            yield* restoreWhileStopped(world, grown)
            world.east.configure("topic", "logs", { "retention.ms": HOUR })
            yield* world.run("promote", 1)
            assert.strictEqual(yield* readConfig(world, "retention.ms"), WEEK)
            assert.strictEqual(yield* readConfig(world, "retention.ms", "logs"), HOUR)
          }),
          mode
        )
    )
  }
)

describe("with equal offsets", () => {
  const SYNCED_DELETES = { ...EQUAL, "sync.topic.deletes": true, "refresh.topics.interval.seconds": 1 }

  it.each(["", "wxyz"])(
    "a restore leaves the copies' retention and a later topic, also once the blocked topic is excluded (new records: '%s')",
    (grown) =>
      test(
        Effect.fnUntraced(function*(world) {
          world.east.createTopic("__consumer_offsets")
          yield* restoreWhileStopped(world, grown)
          world.east.configure("topic", "logs", { "retention.ms": HOUR })
          yield* runFor(world, 10)
          assert.strictEqual(yield* readConfig(world, "retention.ms"), WEEK)
          assert.strictEqual(yield* readConfig(world, "retention.ms", "logs"), HOUR)
          assert.match(world.log.join("\n"), /only copy of those records. To keep it, add orders to topics.exclude/)
          assert.notInclude(listAdvice(yield* world.run("promote --dry-run", 1)), "delete orders on")
          // The operator takes longer than the day for which a truncation holds every deletion.
          const log = yield* makeControlLog({ target: yield* world.west.cluster("t"), flow: "standby", log: () => {} })
          yield* log.write(
            DivergedRecord.list(yield* log.read).map(([key, value]) =>
              DivergedRecord.make(key, { ...value, truncatedAtMs: (value.truncatedAtMs ?? 0) - 25 * Number(HOUR) })
            )
          )
          yield* world.configure({ "topics.exclude": ["orders"] })
          yield* runFor(world, 5, () => world.east.remove("logs"))
          const { west } = world
          assert.deepStrictEqual([west.read("orders"), west.read("later"), west.has("logs")], ["abcdef", "xyz", false])
        }),
        SYNCED_DELETES
      )
  )

  it("a restore leaves a later topic before any lane has compared the logs", () =>
    test(
      Effect.fnUntraced(function*(world) {
        yield* restoreWhileStopped(world, "wxyz")
        world.east.faults(({ apiName }) =>
          apiName === "ConsumerGroupHeartbeat"
            ? { kind: "answer", response: { errorCode: COORDINATOR_LOAD_IN_PROGRESS } }
            : null
        )
        yield* runFor(world, 10)
        assert.strictEqual(world.west.read("later"), "xyz")
      }),
      SYNCED_DELETES
    ))

  it("each block of a copy with records that the source lacks says so, and first advises to keep it", () =>
    test(
      Effect.fnUntraced(function*(world) {
        yield* world.catchUp
        world.west.write("logs", "x")
        world.east.write("orders", "de")
        world.east.expireBefore("orders", "e")
        yield* runFor(world, 5)
        for (const topic of ["orders", "logs"]) {
          const line = world.log.find((one) => one.includes(`${topic}-0 is blocked`))
          assert.match(
            line ?? world.log.join("\n"),
            /only copy of .* To keep it, add \w+ to topics.exclude\. To start over/
          )
        }
      }),
      EQUAL
    ))
})

describe("records that clients have written on the standby", () => {
  it("keep the retention that they had there, after resume --pass-over", () =>
    test(Effect.fnUntraced(function*(world) {
      for (const topic of ["orders", "logs"]) world.east.configure("topic", topic, { "retention.ms": HOUR })
      yield* world.catchUp
      yield* world.run("promote")
      for (const topic of ["orders", "logs"]) world.west.configure("topic", topic, { "retention.ms": WEEK })
      world.west.write("orders", "x")
      yield* world.run("resume --pass-over")
      yield* runFor(world, 2)
      assert.strictEqual(yield* readConfig(world, "retention.ms"), WEEK)
      assert.strictEqual(yield* readConfig(world, "retention.ms", "logs"), HOUR)
    })))
})

describe("a topic that the operator has given to the flow", () => {
  it("keeps its retention while it has its earlier records", () =>
    test(Effect.fnUntraced(function*(world) {
      world.west.write("orders", "xy")
      world.east.configure("topic", "orders", { "retention.ms": HOUR })
      yield* runFor(world, 1)
      yield* world.run("resume --topic orders --pass-over")
      yield* runFor(world, 2)
      assert.deepStrictEqual([world.west.read("orders"), yield* readConfig(world, "retention.ms")], ["xyabc", WEEK])
    })))
})

describe("an ordinary copy", () => {
  it("gets the retention that its owner lowers, without a warning, also if the source has expired more", () =>
    test(Effect.fnUntraced(function*(world) {
      const tenMinutes = "600000"
      yield* Effect.sleep("11 minutes")
      yield* runFor(world, 2, () => {
        world.east.configure("topic", "orders", { "retention.ms": tenMinutes })
        world.east.expireBefore("orders", "c")
      })
      assert.strictEqual(yield* readConfig(world, "retention.ms"), tenMinutes)
      assert.isEmpty((yield* world.run("promote")).findings.filter(({ severity }) => severity !== "note"))
    })))

  it("follows a source topic that was recreated before its first record", () =>
    test(Effect.fnUntraced(function*(world) {
      recreate(world, "")
      yield* runFor(world, 25, () => recreate(world, "de", { "cleanup.policy": "compact" }))
      assert.deepStrictEqual([world.west.read("orders"), yield* readConfig(world, "cleanup.policy")], ["de", "compact"])
    })))
})
