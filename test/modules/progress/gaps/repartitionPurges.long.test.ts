/** Kafka Streams deletes what it has consumed from its repartition topics. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { verifyService } from "../../../../src/commands/verify/verify.ts"
import { hasRead } from "../../service/worldGroups.ts"
import { makeLifecycleWorld } from "../../commands/lifecycleWorld.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"

const TOPIC = "tally-by-city-repartition"
const EVERYTHING = { flow: null, topics: null, from: null, to: null, sample: null }

describe.each(["share", "consumer"])("deleted records that were not mirrored, in %s mode", (mode) => {
  /** The flow has mirrored offsets 0 and 1, and the source has deleted 2 to 4. */
  const withGap = Effect.fnUntraced(function*(topic: string, group: string, committed: number) {
    const world = yield* makeLifecycleWorld({ "group.protocol": mode })
    world.east.createTopic(topic)
    world.append(topic, 0, "0", "1")
    yield* world.catchUp
    world.append(topic, 0, "2", "3", "4")
    world.append(topic, 0, "5", "6")
    yield* hasRead(world, group, topic, committed)
    world.east.deleteRecords(topic, 0, 5)
    return world
  })

  itVirtual("are no gap if their Streams application has consumed them", () =>
    Effect.gen(function*() {
      const world = yield* withGap(TOPIC, "tally", 6)
      assert.deepStrictEqual((yield* world.check({})).flows[0]!.problems, [])
      yield* world.catchUp
      assert.deepStrictEqual(world.values(TOPIC), ["0", "1", "5", "6"])
      assert.notMatch(world.lines.join("\n"), /deleted before|no longer has|^failed/m)
      const { ok, text } = yield* world.promote()
      assert.isTrue(ok, text)
      assert.deepStrictEqual(world.unread("tally", TOPIC), ["6"])
    }))

  itVirtual(
    "leave an application that has purged everything with nothing to read on the target",
    () =>
      Effect.gen(function*() {
        const world = yield* withGap(TOPIC, "tally", 7)
        world.east.deleteRecords(TOPIC, 0, 7)
        const { flows, ok, text } = yield* world.promote()
        assert.isTrue(ok, text)
        assert.isEmpty(world.unread("tally", TOPIC))
        // The target keeps the copies of the purged records, which only a new consumer would read.
        assert.lengthOf(flows[0]!.warnings, 1)
        assert.include(flows[0]!.warnings[0], `"west" still has 2 records of ${TOPIC}-0`)
      })
  )

  itVirtual.each(
    [
      ["their application has not consumed them", TOPIC, "tally", 4],
      ["only another group has consumed them", TOPIC, "audit", 6],
      ["the topic is no repartition topic", "tally-input", "tally", 6]
    ] as const
  )("block the partition if %s", ([_, topic, group, committed]) =>
    Effect.gen(function*() {
      const world = yield* withGap(topic, group, committed)
      assert.isFalse((yield* world.check({})).ok)
      yield* world.catchUp
      assert.match(world.lines.join("\n"), /^failed: .*deleted before/m)
    }))
})

describe("verify, where many records are equal", () => {
  const withEqualRecords = Effect.gen(function*() {
    const world = yield* makeLifecycleWorld()
    world.east.createTopic(TOPIC)
    for (let batch = 0; batch < 30; batch++) {
      const cities = Array.from({ length: 10 }, (_, n) => ["Oslo", "Lima", "Pune"][n % 3]!)
      world.east.append(TOPIC, 0, cities.map((key) => ({ key, value: "1", timestampMs: 5_000 })))
    }
    yield* world.catchUp
    const verify = Effect.map(
      verifyService(world.loaded, EVERYTHING, () => {}),
      ({ flows }) => flows[0]!.partitions.find(({ target }) => target.to > 100)!
    )
    return { ...world, verify }
  })

  itVirtual("finds the copy equal whichever side has deleted more", () =>
    Effect.gen(function*() {
      const world = yield* withEqualRecords
      for (const [side, before] of [["east", 121], ["west", 55], ["west", 203], ["east", 290]] as const) {
        world[side].deleteRecords(TOPIC, 0, before)
        const { equal, source, target } = yield* world.verify
        assert.isTrue(equal, `${side} starts at ${before}`)
        assert.isAbove(source.records, 0)
        assert.strictEqual(source.records, target.records)
      }
    }))

  itVirtual("still finds a duplicate after the purged records", () =>
    Effect.gen(function*() {
      const world = yield* withEqualRecords
      world.east.deleteRecords(TOPIC, 0, 121)
      world.west.append(TOPIC, 0, [{ key: "Oslo", value: "1", timestampMs: 5_000 }])
      assert.include(yield* world.verify, { equal: false, doubled: 1 })
    }))
})
