/** Two regions that share a topic's name, with a share group, a missing ACL, or an earlier failover. */
import { assert } from "@effect/vitest"
import { Effect } from "effect"
import { fetchStartedOffsets } from "../../../../../src/kafka/admin/groupOffsets.ts"
import { alterGroupOffsets } from "../../../../../src/kafka/admin/groups.ts"
import { historyTopicName } from "../../../../../src/offsets/historyTopic.ts"
import { denyTopics } from "../../../../kit/embedded/denyTopics.ts"
import { itVirtual } from "../../../../kit/virtualTime.ts"
import { makeRegionWorld, PARTITIONS, TOPIC } from "./regionWorld.ts"

itVirtual("a share group moves there and back without a skip", () =>
  Effect.gen(function*() {
    const world = yield* makeRegionWorld({ mode: "share" })
    const { east, west } = world
    east.produce(3)
    west.produce(2)
    yield* world.start
    yield* world.settle
    const [onEast, onWest] = [yield* east.embedded.cluster("queue"), yield* west.embedded.cluster("queue")]
    const startAt = (cluster, offset: number) =>
      alterGroupOffsets(
        cluster,
        "queue",
        "share",
        PARTITIONS.map((partition) => ({ topic: TOPIC, partition, offset, metadata: "" }))
      )
    const readStarts = (cluster) =>
      Effect.map(
        fetchStartedOffsets(cluster, "queue", "share"),
        (found) => [...found.values()].map(({ offset }) => offset)
      )
    // It has read east's records, and the first of west's.
    yield* Effect.andThen(startAt(onEast, 4), world.settle)
    assert.strictEqual(yield* world.move("queue", "west"), 6)
    assert.deepStrictEqual(yield* readStarts(onWest), [1, 1])
    // It has read west's records, and the first of east's.
    yield* Effect.andThen(startAt(onWest, 3), world.settle)
    assert.deepStrictEqual(yield* readStarts(onWest), [3, 3])
    yield* world.move("queue", "east")
    assert.deepStrictEqual(yield* readStarts(onEast), [1, 1])
  }))

itVirtual(
  "a group that has just moved to a region that fails continues in the other one",
  () =>
    Effect.gen(function*() {
      const world = yield* makeRegionWorld({ files: 2 })
      const { east, west } = world
      west.produce(4)
      yield* world.startFrom("west")
      // The flow from east is stopped, so it does not learn of the move.
      yield* Effect.scoped(
        Effect.andThen(world.startFrom("east"), Effect.andThen(west.consume("ledger", 1), world.settle))
      )
      yield* world.move("ledger", "east")
      yield* world.run("east", "promote --to west --force")
      yield* west.consume("ledger", 2)
      yield* world.run("east", "resume")
      yield* Effect.andThen(world.startFrom("east"), Effect.sleep("30 seconds"))
      assert.deepStrictEqual(west.offsets("ledger"), [3, 3])
      assert.deepStrictEqual(east.unread("ledger"), west.unread("ledger"))
    })
)

itVirtual(
  "the failback with a second flow moves a group that was promoted before that flow existed",
  () =>
    Effect.gen(function*() {
      const world = yield* makeRegionWorld({ files: 2 })
      const { east, west } = world
      east.produce(3)
      yield* world.startFrom("east")
      yield* Effect.andThen(east.consume("ledger", 1), world.settle)
      yield* world.run("east", "promote --to west")
      const later = west.produce(2)
      yield* west.consume("ledger", 2)
      yield* Effect.andThen(world.startFrom("west"), world.settle)
      yield* Effect.andThen(world.run("east", "resume --pass-over"), Effect.sleep("20 seconds"))
      assert.sameMembers(west.unread("ledger"), later)
      yield* world.run("west", "promote --to east")
      assert.sameMembers(east.unread("ledger"), later)
    })
)

itVirtual(
  "nothing is committed while the other flow's history is denied, and check names the ACL",
  () =>
    Effect.gen(function*() {
      const world = yield* makeRegionWorld({ files: 2 })
      const { east, west } = world
      west.produce(2)
      yield* Effect.andThen(world.start, world.settle)
      const denied = denyTopics(east.embedded).add(historyTopicName("from-west"))
      yield* Effect.andThen(east.consume("ledger", 1), world.settle)
      assert.deepStrictEqual(west.offsets("ledger"), [undefined, undefined])
      const { flows: [{ runFindings }] } = yield* world.run("east", "check")
      assert.include(
        runFindings.find(({ code }) => code === "two-way-groups").message,
        "READ __onceover_history_from-west"
      )
      denied.clear()
      yield* world.until(() => String(west.offsets("ledger")) === "1,1")
    })
)
