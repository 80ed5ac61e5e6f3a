/** Which records `verify` requires on the target: all that the flow has processed, and no others. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { sharePartitionKey } from "../../../kit/embedded/model/shareGroup.ts"
import { newSharePartition } from "../../../kit/embedded/model/sharePartition.ts"
import { alterGroupOffsets } from "../../../../src/kafka/admin/groups.ts"
import type { VerifiedFlow } from "../../../../src/commands/verify/report.ts"
import { verifyService } from "../../../../src/commands/verify/verify.ts"
import { ledgerTopicName } from "../../../../src/txn/ledger/ledgerTopic.ts"
import type { Plain } from "../../../kit/configFile.ts"
import { withJumpingClock } from "../../../kit/jumpingClock.ts"
import { type FlowWorld, makeFlowWorld } from "../../service/flowWorld.ts"
import { removeTopic } from "../../service/removeTopic.ts"
import { unseen } from "../../mirror/unseen.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"

const caughtUp = { untilCaughtUp: true }
const ALL = { flow: null, topics: null, from: null, to: null, sample: null }
const LATEST = { "auto.offset.reset": "latest" }

/** Skips the wait for a stalled flow. */
const verified = (world: FlowWorld, flow: Plain = {}): Effect.Effect<VerifiedFlow> =>
  withJumpingClock(
    (jump) =>
      Effect.flatMap(world.config(flow), (config) =>
        verifyService(config, ALL, ({ waiting }) => {
          if (waiting?.startsWith("the mirror has") === true) jump(20_000)
        })),
    { passes: true }
  ).pipe(Effect.map(({ flows }) => flows[0] as VerifiedFlow))

const found = ({ equal, leftOut, partitions }: VerifiedFlow) => ({
  equal,
  leftOut,
  lost: partitions.flatMap(({ differences }) =>
    differences.filter(({ kind }) => kind === "lost").map(({ sourceOffset }) => sourceOffset)
  )
})

/** The target loses the batch that holds this value. */
const lose = (world: FlowWorld, value: string, partition = 0): void => {
  const log = world.west.log("east.orders", partition)
  const batch = log.batches.find(({ view }) => Buffer.from(view.bytes).includes(value))
  assert.isDefined(batch)
  world.west.punchHole("east.orders", partition, batch.base, batch.last)
}

/** Mirrors each value into its own batch on the target. */
const mirrorEach = (world: FlowWorld, flow: Plain, ...values: ReadonlyArray<string>) =>
  Effect.forEach(values, (value) =>
    Effect.suspend(() => {
      world.append("orders", 0, value)
      return world.runAs(flow, caughtUp)
    }))

describe("verify, when the ledger is ahead of the group,", () => {
  for (const protocol of ["share", "consumer"]) {
    itVirtual(`requires exactly the ledger's offsets under a new group.id (${protocol})`, () =>
      Effect.gen(function*() {
        const world = yield* makeFlowWorld({ "group.protocol": protocol })
        world.east.createTopic("orders")
        yield* mirrorEach(world, {}, "first", "second")
        world.append("orders", 0, "later")
        const newGroup = { "group.id": "new" }
        assert.deepStrictEqual(found(yield* verified(world, newGroup)), { equal: true, leftOut: 1, lost: [] })
        lose(world, "second")
        assert.deepStrictEqual(found(yield* verified(world, newGroup)), { equal: false, leftOut: 1, lost: [1] })
      }))
  }

  itVirtual("names the topics that the mirror has not finished, and no others", () =>
    Effect.gen(function*() {
      const world = yield* makeFlowWorld({ "group.protocol": "consumer" })
      for (const topic of ["orders", "payments"]) world.east.createTopic(topic, { partitions: 2 })
      yield* mirrorEach(world, {}, "first")
      for (const partition of [0, 1]) world.append("payments", partition, "later")
      assert.match((yield* verified(world)).notes.join(), /2 offsets before the end of the source \(payments\)/)
    }))

  itVirtual("does not count deleted source records as not mirrored yet", () =>
    Effect.gen(function*() {
      const world = yield* makeFlowWorld({ "group.protocol": "consumer" })
      world.east.createTopic("orders")
      world.append("orders", 0, "old", "older")
      world.east.deleteRecords("orders", 0, 2)
      yield* mirrorEach(world, {}, "first")
      const { partitions } = yield* verified(world, { "group.id": "new" })
      assert.strictEqual(partitions[0]?.explained.notYetMirrored, 0)
    }))

  itVirtual("finds a lost record in a partition where the group has no offset", () =>
    Effect.gen(function*() {
      const world = yield* makeFlowWorld()
      const { id } = world.east.createTopic("orders", { partitions: 2 })
      world.append("orders", 1, "other")
      yield* mirrorEach(world, {}, "first", "second")
      world.east.state.shareGroups.get("flow")?.partitions.delete(sharePartitionKey(id, 0))
      lose(world, "second")
      assert.deepStrictEqual(found(yield* verified(world)), { equal: false, leftOut: 0, lost: [1] })
    }))

  itVirtual("compares the last batch of a share group that has stopped", () =>
    Effect.gen(function*() {
      const world = yield* makeFlowWorld()
      const { id } = world.east.createTopic("orders")
      yield* mirrorEach(world, {}, "first", "second")
      world.append("orders", 0, "later")
      // Brokers report the start offset one batch late.
      world.east.state.shareGroups.get("flow")?.partitions.set(sharePartitionKey(id, 0), newSharePartition(2, 1))
      assert.deepStrictEqual(found(yield* verified(world)), { equal: true, leftOut: 1, lost: [] })
      lose(world, "second")
      assert.deepStrictEqual(found(yield* verified(world)), { equal: false, leftOut: 1, lost: [1] })
    }))

  itVirtual(
    "requires offsets that were acknowledged out of order, but not those between them",
    () =>
      Effect.gen(function*() {
        const world = yield* makeFlowWorld({ ordering: "none" })
        const { id } = world.east.createTopic("orders")
        yield* mirrorEach(world, {}, "first")
        const shared = world.east.state.shareGroups.get("flow")?.partitions
        world.append("orders", 0, "held")
        world.append("orders", 0, "third")
        // Another member holds one for longer than the test takes.
        const lock = { member: "other", deliveries: 1, durableDeliveries: 0, lockUntilMs: Infinity }
        const held = { ...lock, state: "acquired", batchEnd: 1, producerId: -1, onCommit: "acknowledged" } as const
        shared?.set(sharePartitionKey(id, 0), { ...newSharePartition(1, 1), cells: [held] })
        yield* Effect.scoped(Effect.gen(function*() {
          yield* world.run
          const isDone = () => world.east.sharePartition("flow", "orders", 0)?.records[1]?.state === "acknowledged"
          yield* world.until("the third is acknowledged", isDone)
        }))
        assert.deepStrictEqual(found(yield* verified(world)), { equal: true, leftOut: 1, lost: [] })
        lose(world, "third")
        assert.deepStrictEqual(found(yield* verified(world)), { equal: false, leftOut: 1, lost: [2] })
      })
  )
})

describe("verify, without group offsets or a ledger,", () => {
  itVirtual("requires everything, and notes that lost records may not be mirrored yet", () =>
    Effect.gen(function*() {
      const world = yield* makeFlowWorld()
      world.east.createTopic("orders")
      world.append("orders", 0, "first")
      const flow = yield* verified(world)
      assert.deepStrictEqual(found(flow), { equal: false, leftOut: 0, lost: [0] })
      assert.include(flow.notes.join(), "what is not mirrored yet counts as lost")
    }))
})

describe("verify, when auto.offset.reset is or was not earliest,", () => {
  const ROUTED = {
    transforms: ["route"],
    "transforms.route.type": "RegexRouter",
    "transforms.route.regex": "nothing",
    "transforms.route.replacement": "else"
  }
  for (const more of [{ "group.protocol": "share" }, { "group.protocol": "consumer" }, ROUTED]) {
    itVirtual(
      `requires everything from the flow's first offset, and nothing before it (${Object.values(more)[0]})`,
      () =>
        Effect.gen(function*() {
          const world = yield* makeFlowWorld(more)
          world.east.createTopic("orders", { partitions: 2 })
          world.append("orders", 0, "old", "older")
          world.append("orders", 1, "of a quiet partition")
          yield* world.runAs(LATEST, caughtUp)
          yield* mirrorEach(world, LATEST, "first", "second")
          for (const now of [{}, LATEST]) {
            assert.deepStrictEqual(found(yield* verified(world, now)), { equal: true, leftOut: 0, lost: [] })
          }
          lose(world, "first")
          for (const now of [{}, LATEST]) {
            assert.deepStrictEqual(found(yield* verified(world, now)), { equal: false, leftOut: 0, lost: [2] })
          }
        })
    )
  }

  for (const guarantee of ["exactly-once", "at-least-once"]) {
    itVirtual(
      `finds the loss of the first records of a flow that started at earliest (${guarantee})`,
      () =>
        Effect.gen(function*() {
          const world = yield* makeFlowWorld({ "group.protocol": "consumer", "delivery.guarantee": guarantee })
          world.east.createTopic("orders")
          yield* mirrorEach(world, {}, "first", "second")
          lose(world, "first")
          assert.deepStrictEqual(found(yield* verified(world, LATEST)), { equal: false, leftOut: 0, lost: [0] })
        })
    )
  }

  itVirtual(
    "does not require, without a ledger, records written between topic discovery and the group's first offset",
    () =>
      Effect.gen(function*() {
        const world = yield* makeFlowWorld({
          "group.protocol": "consumer",
          "delivery.guarantee": "at-least-once",
          ...LATEST
        })
        world.east.createTopic("orders")
        world.append("orders", 0, "old")
        yield* world.runAs({}, caughtUp)
        // As on a busy source, where the end moves on while the group is joined.
        world.append("orders", 0, "meanwhile")
        const begun = { topic: "orders", partition: 0, offset: 2, metadata: "" }
        yield* alterGroupOffsets(yield* world.east.cluster("admin"), "flow", "consumer", [begun])
        yield* mirrorEach(world, {}, "first")
        assert.deepStrictEqual(world.values("east.orders"), ["first"])
        assert.deepStrictEqual(found(yield* verified(world)), { equal: true, leftOut: 0, lost: [] })
      })
  )

  itVirtual("reports the records of a deleted target topic as lost", () =>
    Effect.gen(function*() {
      const world = yield* makeFlowWorld({ "group.protocol": "consumer", ...LATEST })
      world.east.createTopic("orders")
      world.append("orders", 0, "old")
      yield* world.runAs({}, caughtUp)
      yield* mirrorEach(world, {}, "first")
      yield* removeTopic(world.west, "east.orders")
      assert.deepStrictEqual(found(yield* verified(world)), { equal: false, leftOut: 0, lost: [1] })
    }))
})

itVirtual(
  "verify does not apply a deleted topic's ledger entries to the recreated topic",
  () =>
    Effect.gen(function*() {
      const world = yield* makeFlowWorld({ "group.protocol": "consumer", "on.topic.recreated": "new-topic" })
      world.east.createTopic("orders")
      yield* mirrorEach(world, {}, "a", "b", "c")
      yield* removeTopic(world.east, "orders")
      world.east.createTopic("orders")
      yield* mirrorEach(world, {}, "first")
      world.append("orders", 0, "later", "still later")
      assert.deepStrictEqual(found(yield* verified(world, { "group.id": "new" })), {
        equal: true,
        leftOut: 2,
        lost: []
      })
    })
)

itVirtual("verify notes that the ledger cannot be read", () =>
  Effect.gen(function*() {
    const world = yield* makeFlowWorld({ "group.protocol": "consumer" })
    world.east.createTopic("orders")
    yield* mirrorEach(world, {}, "a")
    assert.deepStrictEqual((yield* verified(world)).notes, [])
    world.west.faults(unseen(world.west, ledgerTopicName("flow")))
    assert.match((yield* verified(world)).notes.join("\n"), /ledger, if it has one, cannot be read/)
  }))

describe("verify does not wait for a share group in a partition without records to mirror", () => {
  itVirtual.each([
    { why: "retention has emptied it", flow: {}, logStart: 2 },
    { why: "the flow started at its end", flow: LATEST, logStart: 0 }
  ])("because $why", ({ flow, logStart }) =>
    Effect.gen(function*() {
      const world = yield* makeFlowWorld({ "group.protocol": "share", ...flow })
      world.east.createTopic("orders", { partitions: 2 })
      world.append("orders", 1, "x", "y")
      world.east.deleteRecords("orders", 1, logStart)
      yield* mirrorEach(world, {}, "a", "b")
      // A real broker reports no start offset before the first acknowledgement.
      const key = sharePartitionKey(world.east.state.topics.get("orders")!.id, 1)
      world.east.state.shareGroups.get("flow")!.partitions.delete(key)
      const { flows } = yield* verifyService(yield* world.config({}), ALL, ({ waiting }) => assert.notExists(waiting))
      assert.deepStrictEqual(flows[0]!.partitions.map(({ backlog, equal }) => [equal, backlog]), [[true, 0], [true, 0]])
    }))
})

describe.each([
  { "group.protocol": "consumer" },
  { "group.protocol": "share" },
  { "group.protocol": "consumer", "delivery.guarantee": "at-least-once" },
  { "group.protocol": "consumer", ...LATEST }
])("verify, for a flow with %j that has taken over an application's group,", (settings) => {
  /** The application has read the first three records. The flow needs on.target.recreated only for its first start. */
  const takeOver = Effect.gen(function*() {
    const world = yield* makeFlowWorld(settings)
    world.east.createTopic("orders")
    world.append("orders", 0, "read-0", "read-1", "read-2")
    const at = { topic: "orders", partition: 0, offset: 3, metadata: "" }
    yield* alterGroupOffsets(yield* world.east.cluster("app"), "flow", settings["group.protocol"], [at])
    yield* mirrorEach(world, { "on.target.recreated": "continue" }, "fourth")
    yield* mirrorEach(world, {}, "fifth")
    assert.deepStrictEqual(world.values("east.orders"), ["fifth", "fourth"])
    return world
  })

  itVirtual(
    "begins at the group's offset, and finds the loss of the first record from there",
    () =>
      Effect.gen(function*() {
        const world = yield* takeOver
        assert.deepInclude(found(yield* verified(world)), { equal: true, lost: [] })
        lose(world, "fourth")
        assert.deepInclude(found(yield* verified(world)), { equal: false, lost: [3] })
      })
  )
})

itVirtual(
  "verify calls the records lost that a new flow's group has passed, unless the operator has accepted that",
  () =>
    Effect.gen(function*() {
      const world = yield* makeFlowWorld({ "group.protocol": "consumer", topics: ["other"] })
      for (const topic of ["orders", "other"]) world.east.createTopic(topic)
      world.append("orders", 0, "passed", "second")
      yield* world.runAs({}, caughtUp)
      const at = { topic: "orders", partition: 0, offset: 1, metadata: "" }
      yield* alterGroupOffsets(yield* world.east.cluster("app"), "flow", "consumer", [at])
      const both = { topics: ["orders", "other"], "delivery.guarantee": "at-least-once" }
      yield* world.runAs(both, caughtUp)
      assert.deepInclude(found(yield* verified(world, both)), { equal: false, lost: [0] })
    })
)
