/** Partition order in share mode, on whole flows. Another member of the group takes records and never writes them. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { decodeRecords } from "../../../src/kafka/wire/batch/records.ts"
import { acknowledgeAll, acquire, member, prepare } from "../../kit/shareMember.ts"
import { type FlowWorld, makeFlowWorld } from "../service/flowWorld.ts"
import { itVirtual } from "../../kit/virtualTime.ts"

const COMMIT = 1

const values = (first: number, count: number) => Array.from({ length: count }, (_, n) => `v${first + n}`)

/** The values in a target topic, in log order, without those of aborted and open transactions. */
const written = ({ west }: FlowWorld, topic = "east.t"): ReadonlyArray<string> => {
  const views = (west.state.topics.get(topic)?.partitions[0]?.log.batches ?? []).map(({ view }) => view)
  return views.flatMap((view, n) => {
    const marker = views.slice(n).find(({ isControl, producerId }) => isControl && producerId === view.producerId)
    const isCommitted = marker !== undefined && decodeRecords(marker)[0]?.key?.readInt16BE(2) === COMMIT
    return view.isControl || !isCommitted ? [] : decodeRecords(view).map(({ value }) => String(value))
  })
}

const untilWritten = (world: FlowWorld, count: number) =>
  world.until(`${count} records on the target`, () => written(world).length >= count)

/** The flow has mirrored v0 and stopped. The other member holds v1 and v2, and v3 and v4 follow them. */
const withHeldRecords = (flow: Record<string, unknown> = {}) =>
  Effect.gen(function*() {
    const world = yield* makeFlowWorld({ "ledger.patience.ms": 1_000, ...flow })
    for (const topic of ["t", "u"]) world.east.createTopic(topic)
    world.append("t", 0, "v0")
    yield* world.runAs({}, { untilCaughtUp: true })
    world.append("t", 0, "v1", "v2")
    const cluster = yield* Effect.orDie(world.east.cluster("other"))
    yield* prepare(cluster, "flow")
    const other = yield* member(cluster, "flow", ["t"])
    const held = yield* acquire(other, 2)
    world.append("t", 0, "v3", "v4")
    return { held, other, world }
  })

/** Waits until the flow, which shares the partition with the other member, holds v3. */
const untilWaiting = (world: FlowWorld) =>
  world.until(
    "the flow to acquire v3",
    () =>
      world.east.sharePartition("flow", "t", 0)?.records.some(({ offset, state }) =>
        offset === 3 && state === "acquired"
      )
      === true
  )

describe("ordering: partition", () => {
  itVirtual(
    "fetches records that their holder does not write, before the later ones",
    () =>
      Effect.scoped(Effect.gen(function*() {
        const { world } = yield* withHeldRecords()
        yield* world.run
        yield* untilWritten(world, 5)
        assert.deepStrictEqual(written(world), values(0, 5))
        yield* world.until(
          "the log line",
          () => world.lines.some((line) => /t-0: fetched by offset and mirrored 2 records /.test(line))
        )
      }))
  )

  itVirtual(
    "waits on one delivery, and mirrors other partitions meanwhile",
    () =>
      Effect.scoped(Effect.gen(function*() {
        const { held, other, world } = yield* withHeldRecords({ "ledger.patience.ms": 600_000 })
        yield* world.run
        yield* untilWaiting(world)
        world.append("u", 0, "other")
        yield* world.until("the other topic", () => world.values("east.u").length === 1)
        assert.deepStrictEqual(written(world), ["v0"])
        const deliveries = world.east.sharePartition("flow", "t", 0)?.records.map((record) => record.deliveries)
        assert.deepStrictEqual(deliveries, [1, 1, 1, 1])
        yield* acknowledgeAll(other, held, "release")
        yield* untilWritten(world, 5)
        assert.deepStrictEqual(written(world), values(0, 5))
      }))
  )

  itVirtual("holds in every lane of a process", () =>
    Effect.scoped(Effect.gen(function*() {
      const { held, other, world } = yield* withHeldRecords({ "ledger.patience.ms": 600_000, "tasks.max": 3 })
      const records = () => world.east.sharePartition("flow", "t", 0)?.records ?? []
      const holders = () => new Set(records().map(({ member }) => member).filter((id) => id !== ""))
      yield* world.run
      let count = 5
      // The other member and all three lanes.
      yield* world.until("every lane to hold a record", () => {
        if (holders().size === 4) return true
        world.append("t", 0, `v${count++}`)
        return false
      })
      yield* acknowledgeAll(other, held, "release")
      yield* untilWritten(world, count)
      assert.deepStrictEqual(written(world), values(0, count))
    })))

  itVirtual(
    "fetches the missing records when waiting ranges hold all of the partition's locks",
    () =>
      Effect.scoped(Effect.gen(function*() {
        const { held, other, world } = yield* withHeldRecords()
        world.east.configure("group", "flow", { "share.partition.max.record.locks": "100" })
        for (const value of values(5, 145)) world.append("t", 0, value)
        const records = () => world.east.sharePartition("flow", "t", 0)?.records ?? []
        const limited = { "consumer.override.share.partition.max.record.locks": 100 }
        yield* Effect.scoped(Effect.andThen(
          world.runAs({ ...limited, "ledger.patience.ms": 600_000 }),
          world.until(
            "all locks to be taken",
            () => records().filter(({ state }) => state === "acquired").length === 100
          )
        ))
        assert.deepStrictEqual(written(world), ["v0"])
        yield* world.runAs(limited)
        yield* untilWritten(world, 101)
        assert.deepStrictEqual(written(world), values(0, 101))
        yield* acknowledgeAll(other, held, "release")
        yield* untilWritten(world, 150)
        assert.deepStrictEqual(written(world), values(0, 150))
      }))
  )

  itVirtual(
    "holds across dead-lettered and filtered records, in missing and in waiting ranges",
    () =>
      Effect.scoped(Effect.gen(function*() {
        const { world } = yield* withHeldRecords({
          "sync.topic.configs.enabled": false,
          "on.record.refused": "deadletter",
          "errors.deadletterqueue.topic.name": "dead",
          "errors.deadletterqueue.topic.replication.factor": 1,
          transforms: ["drop"],
          "transforms.drop.type": "Filter",
          "transforms.drop.predicate": "tombstones",
          predicates: ["tombstones"],
          "predicates.tombstones.type": "RecordIsTombstone"
        })
        world.west.configure("topic", "east.t", { "max.message.bytes": "1000" })
        const [a, b] = ["a".repeat(2_000), "b".repeat(2_000)]
        const append = (...all: ReadonlyArray<string | null>) =>
          world.east.append("t", 0, all.map((value) => ({ value })))
        append(a, "v5", null)
        yield* acquire(yield* member(yield* Effect.orDie(world.east.cluster("third")), "flow", ["t"]), 5)
        append(null)
        append("v6", b, "v7", null)
        yield* world.run
        yield* untilWritten(world, 8)
        append("v8")
        yield* untilWritten(world, 9)
        assert.deepStrictEqual(written(world), values(0, 9))
        assert.deepStrictEqual(written(world, "dead"), [a, b])
      }))
  )

  itVirtual.each(["held", "archived"] as const)(
    "fills a hole of an unordered run before it writes on (%s)",
    (hole) =>
      Effect.scoped(Effect.gen(function*() {
        const { held, other, world } = yield* withHeldRecords()
        yield* Effect.scoped(Effect.andThen(world.runAs({ ordering: "none" }), untilWritten(world, 3)))
        if (hole === "archived") yield* acknowledgeAll(other, held, "reject")
        world.append("t", 0, "v5")
        yield* world.run
        yield* untilWritten(world, 6)
        assert.deepStrictEqual(written(world), ["v0", "v3", "v4", "v1", "v2", "v5"])
      }))
  )

  itVirtual("goes on when retention has deleted the missing records", () =>
    Effect.scoped(Effect.gen(function*() {
      const { world } = yield* withHeldRecords({ "on.source.gap": "continue" })
      world.east.deleteRecords("t", 0, 3)
      yield* world.run
      yield* untilWritten(world, 3)
      assert.deepStrictEqual(written(world), ["v0", "v3", "v4"])
    })))

  itVirtual(
    "knows where a partition starts under by_duration before any record is mirrored",
    () =>
      Effect.scoped(Effect.gen(function*() {
        const world = yield* makeFlowWorld({ "ledger.patience.ms": 1_000, "auto.offset.reset": "by_duration:PT1H" })
        world.east.createTopic("t")
        world.east.append("t", 0, [{ value: "old", timestampMs: 1 }])
        yield* Effect.scoped(Effect.andThen(
          world.run,
          world.until("the group to begin", () => world.east.sharePartition("flow", "t", 0) !== null)
        ))
        world.append("t", 0, "v0", "v1")
        yield* acquire(yield* member(yield* Effect.orDie(world.east.cluster("other")), "flow", ["t"]), 2)
        world.append("t", 0, "v2")
        yield* world.run
        yield* untilWritten(world, 3)
        assert.deepStrictEqual(written(world), values(0, 3))
      }))
  )

  itVirtual(
    "holds a partition at a record that the target rejects, and then goes on in order",
    () =>
      Effect.scoped(Effect.gen(function*() {
        const world = yield* makeFlowWorld({ "sync.topic.configs.enabled": false })
        world.east.createTopic("t")
        world.west.createTopic("east.t", { settings: { "max.message.bytes": "1000" } })
        const large = "x".repeat(2_000)
        world.append("t", 0, large)
        yield* world.run
        yield* world.until("the block", () => world.lines.some((line) => line.includes("t-0 is blocked")))
        world.append("t", 0, "v1")
        world.west.configure("topic", "east.t", { "max.message.bytes": "100000" })
        yield* untilWritten(world, 2)
        assert.deepStrictEqual(written(world), [large, "v1"])
      }))
  )

  itVirtual.each(["earliest", "latest", "by_duration:PT1H"])(
    "does not wait for deleted or compacted offsets, or for those before its start (%s)",
    (reset) =>
      Effect.scoped(Effect.gen(function*() {
        const world = yield* makeFlowWorld({ "ledger.patience.ms": 600_000, "auto.offset.reset": reset })
        world.east.createTopic("t")
        for (const value of ["deleted", "old"]) world.east.append("t", 0, [{ value, timestampMs: 1 }])
        world.east.deleteRecords("t", 0, 1)
        yield* world.run
        yield* world.until("the group to begin", () => world.east.sharePartition("flow", "t", 0) !== null)
        for (const value of ["v0", "compacted", "v1"]) world.append("t", 0, value)
        world.east.punchHole("t", 0, 3, 3)
        const expected = [...(reset === "earliest" ? ["old"] : []), "v0", "v1"]
        yield* untilWritten(world, expected.length)
        assert.deepStrictEqual(written(world), expected)
      }))
  )
})

itVirtual("ordering: none writes what it acquires at once", () =>
  Effect.scoped(Effect.gen(function*() {
    const { world } = yield* withHeldRecords({ ordering: "none" })
    yield* world.run
    yield* untilWritten(world, 3)
    assert.deepStrictEqual(written(world), ["v0", "v3", "v4"])
  })))
