/**
 * Offset sync for share groups with share.auto.offset.reset=latest, in partitions where they have acknowledged nothing.
 * A flow runs between two in-memory clusters.
 */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { offsetsOf } from "../../../../src/commands/offsets.ts"
import { fetchStartedOffsets } from "../../../../src/kafka/admin/groupOffsets.ts"
import { alterGroupOffsets } from "../../../../src/kafka/admin/groups.ts"
import { makeShareConsumer } from "../../../../src/share/consumer.ts"
import { describeShareGroupOffsets } from "../../../../src/kafka/wire/messages/describeShareGroupOffsets.ts"
import { type FlowWorld, makeFlowWorld } from "../../service/flowWorld.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"

const LIMITS = { maxWaitMs: 100, maxBytes: 1_000_000, maxRecords: 100 }

/** Produces old records to both partitions of a topic. */
const filled = Effect.gen(function*() {
  const world = yield* makeFlowWorld({ "group.protocol": "consumer", groups: ["app"] })
  world.east.createTopic("orders", { partitions: 2 })
  for (const partition of [0, 1]) world.append("orders", partition, "old", "older")
  return world
})

/** A member of `app` that has fetched from both partitions and acknowledges the records of the first. */
const working = (world: FlowWorld) =>
  Effect.gen(function*() {
    const cluster = yield* Effect.orDie(world.east.cluster("app"))
    const consumer = yield* makeShareConsumer({ cluster, groupId: "app", topics: ["orders"], mode: "explicit" })
    const begun = (partition: number) => world.east.sharePartition("app", "orders", partition) !== null
    while (!begun(0) || !begun(1)) yield* consumer.poll(LIMITS)
    world.append("orders", 0, "new")
    let got = yield* consumer.poll(LIMITS)
    while (got.length === 0) got = yield* consumer.poll(LIMITS)
    for (const one of got) {
      yield* consumer.acknowledge(one, one.ranges.map(({ first, last }) => ({ first, last, type: "accept" })))
    }
  })

const onWest = (world: FlowWorld) =>
  Effect.gen(function*() {
    const cluster = yield* Effect.orDie(world.west.cluster("admin"))
    const found = yield* Effect.orDie(fetchStartedOffsets(cluster, "app", "share"))
    return [0, 1].map((partition) => found.get(`east.orders-${partition}`)?.offset ?? null)
  })

const translated = (world: FlowWorld) =>
  Effect.map(
    Effect.flatMap(
      world.config({}),
      (config) =>
        offsetsOf(config, { flow: null, question: { kind: "group", group: "app", reverse: false, commit: true } })
    ),
    (rows) => rows.map(({ reason, state }) => `${state} ${reason ?? ""}`.trim())
  )

/** The end offset of a partition's records on the target. */
const end = (world: FlowWorld, partition: number): number => world.west.log("east.orders", partition).endOffset

describe("a share group that has acknowledged nothing in a partition", () => {
  itVirtual(
    "starts after the records that existed when it had no members, and does not skip later ones",
    () =>
      Effect.gen(function*() {
        const world = yield* filled
        yield* Effect.scoped(working(world))
        yield* world.runAs({}, { untilCaughtUp: true })
        const first = [end(world, 0), end(world, 1)]
        assert.deepStrictEqual(yield* onWest(world), first)
        world.append("orders", 1, "while nobody reads")
        yield* world.runAs({}, { untilCaughtUp: true })
        assert.isAbove(end(world, 1), first[1] as number)
        assert.deepStrictEqual(yield* translated(world), ["synced", "synced"])
        assert.deepStrictEqual(yield* onWest(world), first)
      })
  )

  itVirtual(
    "gets no offset there while it has members, since one may have acquired a record",
    () =>
      Effect.scoped(Effect.gen(function*() {
        const world = yield* filled
        yield* working(world)
        yield* world.runAs({}, { untilCaughtUp: true })
        assert.deepStrictEqual(yield* onWest(world), [end(world, 0), null])
        assert.match((yield* translated(world))[1] ?? "", /^unbegun it has acknowledged nothing in this partition yet/)
      }))
  )

  itVirtual("is not rewound on the target while its state there is unreadable", () =>
    Effect.gen(function*() {
      const world = yield* filled
      yield* Effect.scoped(working(world))
      world.append("orders", 0, "read on the target only")
      yield* world.runAs({}, { untilCaughtUp: true })
      const offset = end(world, 0)
      const move = { topic: "east.orders", partition: 0, offset, metadata: "" }
      yield* Effect.scoped(
        Effect.flatMap(world.west.cluster("app"), (cluster) => alterGroupOffsets(cluster, "app", "share", [move]))
      )
      let answers = 0
      world.west.faults(({ apiKey }) => {
        if (apiKey !== describeShareGroupOffsets.key || ++answers > 3) return null
        const partitions = [0, 1].map((partitionIndex) => ({
          partitionIndex,
          startOffset: -1,
          leaderEpoch: 0,
          lag: -1,
          errorCode: 0
        }))
        const topicId = world.west.state.topics.get("east.orders")?.id
        const topics = [{ topicName: "east.orders", topicId, partitions }]
        return { kind: "answer", response: { groups: [{ groupId: "app", topics }] } }
      })
      assert.deepStrictEqual(yield* translated(world), ["ahead its offset on the target would skip 1 record", "synced"])
      assert.strictEqual((yield* onWest(world))[0], offset)
    }))

  itVirtual("gets no offset until the mirror has reached its start offset", () =>
    Effect.gen(function*() {
      const world = yield* filled
      yield* world.runAs({}, { untilCaughtUp: true })
      yield* Effect.scoped(working(world))
      world.append("orders", 1, "not mirrored yet")
      assert.deepStrictEqual(
        (yield* translated(world))[1],
        "unbegun the mirror has not reached the group's start offset yet"
      )
      yield* world.runAs({}, { untilCaughtUp: true })
      assert.deepStrictEqual(yield* onWest(world), [end(world, 0), end(world, 1)])
    }))
})
