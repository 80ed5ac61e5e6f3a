/** An offline source partition is reported, and the other partitions are still mirrored. */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Fiber } from "effect"
import { makeEmbedded } from "../../../kit/embedded/embedded.ts"
import { listHighWatermarks, listReachableHighWatermarks } from "../../../../src/kafka/admin/listOffsets.ts"
import type { MirroredTopic } from "../../../../src/topics/selectTopics.ts"
import { takeGoal } from "../../../../src/service/catchUp/goal.ts"
import { observeLag, type ProgressTracker } from "../../../../src/progress/lag/lag.ts"
import { FlowState } from "../../../../src/flow/status/flowState.ts"
import { makeFlowWorld } from "../flowWorld.ts"

/** orders-0 on broker 1 with 3 records, orders-1 on broker 2 with 2. */
const makeWorld = Effect.gen(function*() {
  const east = yield* makeEmbedded({ brokers: 2 })
  const { id } = east.createTopic("orders", { partitions: 2, replication: 1 })
  east.append("orders", 0, [{ value: "a" }, { value: "b" }, { value: "c" }])
  east.append("orders", 1, [{ value: "d" }, { value: "e" }])
  const cluster = yield* east.cluster("test", { "default.api.timeout.ms": "2000", "request.timeout.ms": "1000" })
  const topics: ReadonlyArray<MirroredTopic> = [{ source: "orders", sourceId: id, target: "orders", partitions: 2 }]
  const lags: Array<string> = []
  const said: Array<string> = []
  const parts: ProgressTracker = {
    cluster,
    groupId: "group",
    mode: "share",
    committed: true,
    state: new FlowState({
      name: "flow",
      source: "east",
      target: "west",
      mode: "share",
      lanes: 1,
      wanted: "exactly-once",
      wallMs: 0
    }),
    topics: () => topics,
    onLag: (topic, partition, lag) => lags.push(`${topic}-${partition}: ${lag}`),
    checkedPositions: new Map(),
    onGaps: (gaps) => Effect.sync(() => assert.isEmpty(gaps)),
    doneEnd: () => 0,
    doneIn: () => Effect.succeed([]),
    log: (level, message) => said.push(`${level} ${message}`)
  }
  return { east, cluster, topics, parts, lags, said }
})

describe("a source partition without a leader", () => {
  it.live("reports no lag, while the other partitions do", () =>
    Effect.gen(function*() {
      const { east, lags, parts } = yield* makeWorld
      east.stopBroker(2)
      yield* observeLag(parts)
      assert.deepStrictEqual(lags, ["orders-0: 3"])
      east.startBroker(2)
      yield* observeLag(parts)
      assert.deepStrictEqual(lags, ["orders-0: 3", "orders-0: 3", "orders-1: 2"])
    }))

  it.live("is part of the catch-up goal without an end offset, and is reported", () =>
    Effect.gen(function*() {
      const { east, parts, said } = yield* makeWorld
      east.stopBroker(2)
      const goal = [...yield* takeGoal(parts)].map(([name, { end }]) => [name, end])
      assert.deepStrictEqual(goal, [["orders-0", 3], ["orders-1", null]])
      assert.strictEqual(said.length, 1)
      assert.match(said[0] ?? "", /^warn could not get the end offset of orders-1.*LEADER_NOT_AVAILABLE/)
    }))

  it.live("fails a call that needs all offsets; a moved leader is found by both kinds of call", () =>
    Effect.gen(function*() {
      const { cluster, east, topics } = yield* makeWorld
      yield* listHighWatermarks(cluster, topics)
      east.moveLeader("orders", 1, 1)
      assert.deepStrictEqual([...(yield* listReachableHighWatermarks(cluster, topics)).found.values()].toSorted(), [
        2,
        3
      ])
      east.stopBroker(1)
      east.stopBroker(2)
      east.startBroker(2)
      const { found, missing } = yield* listReachableHighWatermarks(cluster, topics)
      assert.deepStrictEqual([[...found.keys()], [...missing.keys()]], [["orders-1"], ["orders-0"]])
      const error = yield* Effect.flip(listHighWatermarks(cluster, topics))
      assert.match(error.message, /orders-0.*LEADER_NOT_AVAILABLE/)
    }))

  for (const mode of ["share", "consumer"]) {
    it.live(
      `does not block other partitions, and --until-caught-up waits for it (${mode})`,
      () =>
        Effect.gen(function*() {
          const world = yield* makeFlowWorld({ "group.protocol": mode }, {}, { brokers: 2 })
          world.east.createTopic("orders", { partitions: 2, replication: 1 })
          world.append("orders", 0, "a", "b", "c")
          world.append("orders", 1, "d", "e")
          world.east.stopBroker(2)
          const run = yield* Effect.forkScoped(world.runAs({}, { untilCaughtUp: true }))
          yield* world.until("the other partition is mirrored", () => world.values("east.orders").length === 3)
          yield* world.until(
            "the one without a leader is named",
            () => world.lines.some((line) => line.startsWith("Warn") && line.includes("orders-1"))
          )
          assert.isUndefined(run.pollUnsafe())
          world.east.startBroker(2)
          yield* Fiber.join(run)
          assert.deepStrictEqual(world.values("east.orders"), ["a", "b", "c", "d", "e"])
        })
    )
  }
})
