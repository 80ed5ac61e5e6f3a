/** A one-way migration whose file also has the reverse flow, disabled. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { findTwoWayTopics } from "../../../src/topics/twoWayTopics.ts"
import { controlTopicName } from "../../../src/flow/control/controlLog.ts"
import { checkService } from "../../../src/commands/check/check.ts"
import { type FlowWorld, makeFlowWorld, valuesOf } from "../service/flowWorld.ts"
import { removeTopic } from "../service/removeTopic.ts"
import { hasRead, onTarget } from "../service/worldGroups.ts"
import { itVirtual } from "../../kit/virtualTime.ts"

const IDENTITY = { "replication.policy": "identity", "group.protocol": "consumer" }
const REVERSE = { name: "back", source: "west", target: "east", "group.id": "back", ...IDENTITY }
const DISABLED = [{ ...REVERSE, enabled: false }]

const mirror = (world: FlowWorld) => world.runAs({}, { untilCaughtUp: true, others: DISABLED })
const checkReportsTwoWay = (world: FlowWorld) =>
  Effect.map(
    Effect.flatMap(world.config({}, DISABLED), checkService),
    (report) => JSON.stringify(report).includes("mirrored both ways: orders")
  )

const migrate = Effect.gen(function*() {
  const world = yield* makeFlowWorld(IDENTITY)
  world.east.createTopic("orders")
  world.append("orders", 0, "a", "b")
  yield* mirror(world)
  return world
})

/** Runs the reverse flow as another file would, under another name. */
const mirrorBack = (world: FlowWorld) =>
  world.runAs(
    { enabled: false },
    { untilCaughtUp: true, others: [{ ...REVERSE, name: "elsewhere", "delivery.guarantee": "at-least-once" }] }
  )

const assertNotSynced = (world: FlowWorld) =>
  Effect.gen(function*() {
    yield* hasRead(world, "billing", "orders", 1)
    yield* mirror(world)
    assert.isNull(onTarget(world, "billing", "orders"))
    assert.isTrue(yield* checkReportsTwoWay(world))
  })

describe("a disabled reverse flow", () => {
  itVirtual("does not stop group offset sync if it has never run", () =>
    Effect.gen(function*() {
      const world = yield* migrate
      yield* hasRead(world, "billing", "orders", 1)
      yield* mirror(world)
      assert.strictEqual(onTarget(world, "billing", "orders"), 1)
      assert.isFalse(yield* checkReportsTwoWay(world))
    }))

  itVirtual("counts as having run while a partition cannot be sampled", () =>
    Effect.gen(function*() {
      const world = yield* makeFlowWorld(IDENTITY)
      world.east.createTopic("orders")
      const config = yield* world.config({}, [{ ...REVERSE, enabled: false }])
      const clusters = { source: yield* world.east.cluster("sampler"), targetId: world.west.state.clusterId }
      const sourceId = world.east.state.topics.get("orders")!.id
      const isTwoWay = Effect.map(
        findTwoWayTopics(config, config.flows[0]!, clusters, [{
          source: "orders",
          sourceId,
          target: "orders",
          partitions: 1
        }]),
        (test) => test("orders")
      )
      const partitions = [{ partitionIndex: 0, errorCode: 5, timestamp: -1, offset: -1, leaderEpoch: -1 }]
      const response = { throttleTimeMs: 0, topics: [{ name: "orders", partitions }] }
      world.east.faults(({ apiName }) => apiName === "ListOffsets" ? { kind: "answer", response } : null)
      assert.isTrue(yield* isTwoWay)
      world.east.faults(() => null)
      assert.isFalse(yield* isTwoWay)
    }))

  itVirtual("stops it if a control topic on the source names the topic", () =>
    Effect.gen(function*() {
      const world = yield* migrate
      yield* mirrorBack(world)
      assert.deepStrictEqual(valuesOf(world.east, "orders"), ["a", "b"])
      yield* assertNotSynced(world)
    }))

  itVirtual("stops it if records on the source came through the target", () =>
    Effect.gen(function*() {
      const world = yield* migrate
      world.west.append("orders", 0, [{ value: "c" }])
      yield* mirrorBack(world)
      assert.deepStrictEqual(valuesOf(world.east, "orders"), ["a", "b", "c"])
      yield* removeTopic(world.east, controlTopicName("elsewhere"))
      yield* assertNotSynced(world)
    }))
})
