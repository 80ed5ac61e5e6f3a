/** When a run that ends when it has caught up stops waiting, and what it does before: in virtual time. */
import { assert, describe, it } from "@effect/vitest"
import { Clock, Effect, Fiber } from "effect"
import { TestClock } from "effect/testing"
import { makeEmbedded } from "../../../kit/embedded/embedded.ts"
import { alterGroupOffsets } from "../../../../src/kafka/admin/groups.ts"
import { awaitGoal, type GoalOptions, STALL_MS } from "../../../../src/service/catchUp/goal.ts"
import { observeLag, type ProgressTracker } from "../../../../src/progress/lag/lag.ts"
import { watchLag } from "../../../../src/progress/lag/lagWatch.ts"
import { FlowState } from "../../../../src/flow/status/flowState.ts"
import { makeFlowState } from "../../flow/status/flowStates.ts"

/** Two partitions with a record each, and a group that has read none. */
const makeWorld = Effect.gen(function*() {
  const east = yield* makeEmbedded()
  const { id } = east.createTopic("orders", { partitions: 2 })
  for (const partition of [0, 1]) east.append("orders", partition, [{ value: "a" }])
  const cluster = yield* east.cluster("test")
  const parts: ProgressTracker = {
    cluster,
    groupId: "group",
    mode: "consumer",
    committed: true,
    state: makeFlowState(),
    topics: () => [{ source: "orders", sourceId: id, target: "orders", partitions: 2 }],
    onLag: () => undefined,
    checkedPositions: new Map(),
    onGaps: () => Effect.void,
    doneEnd: () => 0,
    doneIn: () => Effect.succeed([]),
    log: () => undefined
  }
  const givenUp: Array<string> = []
  const cut: Array<string> = []
  const waits = (more: Partial<GoalOptions<never>>) =>
    Effect.forkChild(awaitGoal(parts, {
      goal: new Map([["orders-0", { end: 1, topicId: id }], ["orders-1", { end: 1, topicId: id }]]),
      byLedger: (_, found) => Effect.succeed(found),
      repaired: () => Effect.succeed([]),
      finish: Effect.void,
      abandonReason: () => null,
      hasOtherProcess: Effect.succeed(false),
      onAbandoned: (reason) => givenUp.push(reason),
      onTruncated: (reason) => cut.push(reason),
      ...more
    }))
  const mirrored = (partition: number, offset = 1) =>
    Effect.gen(function*() {
      const moving = yield* Effect.forkChild(
        alterGroupOffsets(cluster, "group", "consumer", [{ topic: "orders", partition, offset, metadata: "" }])
      )
      yield* TestClock.adjust("2 seconds")
      yield* Fiber.join(moving)
    })
  return { cut, east, givenUp, id, mirrored, parts, waits }
})

it.effect(
  "a run until caught up abandons partitions that do not advance only while another process runs",
  () =>
    Effect.gen(function*() {
      const { givenUp, mirrored, waits } = yield* makeWorld
      let hasOtherProcess = false
      const waiting = yield* waits({ hasOtherProcess: Effect.sync(() => hasOtherProcess) })
      yield* mirrored(0)
      yield* TestClock.adjust(STALL_MS + 1_000)
      assert.deepStrictEqual(givenUp, [])
      hasOtherProcess = true
      yield* TestClock.adjust(STALL_MS + 1_000)
      yield* Fiber.join(waiting)
      assert.lengthOf(givenUp, 1)
      assert.match(givenUp[0], /^orders-1 is not mirrored to its end: another process of the flow is running/)
    }).pipe(Effect.scoped)
)

it("what was acknowledged counts in the next run, but not for a topic that was recreated in between", () => {
  const state = new FlowState({
    name: "flow",
    source: "east",
    target: "west",
    mode: "share",
    lanes: 1,
    wanted: "exactly-once",
    wallMs: 0
  })
  const orders = (sourceId: string) => [{ source: "orders", sourceId }]
  state.updateTopicIds(orders("first-id"))
  state.partition("orders", 0, "east.orders")
  state.acknowledged("orders", 0, [{ first: 0, last: 9 }])
  state.beginRun()
  state.updateTopicIds(orders("first-id"))
  assert.strictEqual(state.acknowledgedFrom("orders-0", 0), 10)
  state.beginRun()
  state.updateTopicIds(orders("second-id"))
  assert.strictEqual(state.acknowledgedFrom("orders-0", 0), 0)
})

it.live("the lag of a topic that is deleted during the lag request is not reported", () =>
  Effect.gen(function*() {
    const { parts } = yield* makeWorld
    const told: Array<string> = []
    let isGone = false
    yield* observeLag({
      ...parts,
      topics: () => isGone ? [] : parts.topics(),
      onEnds: () => Effect.sync(() => void (isGone = true)),
      onLag: (topic) => void told.push(topic)
    })
    assert.isTrue(isGone)
    assert.deepStrictEqual([told, [...parts.state.partitions.keys()]], [[], []])
  }))

it.effect("polls a share group before its lag goes stale, although a topic has fewer partitions than the flow expects", () =>
  Effect.gen(function*() {
    const { parts } = yield* makeWorld
    const topics = () => parts.topics().map((topic) => ({ ...topic, partitions: 3 }))
    const observing = yield* Effect.forkChild(observeLag({ ...parts, topics, mode: "share" }))
    yield* TestClock.adjust("10 seconds")
    assert.isDefined(observing.pollUnsafe())
    yield* Fiber.join(observing)
    assert.deepStrictEqual([...parts.state.partitions.values()].map(({ lag }) => lag), [1, 1])
  }))

describe("a run until caught up", () => {
  it.effect("gives a partition up only when all others are through: its topic may come meanwhile, and then nothing is missing", () =>
    Effect.gen(function*() {
      const { givenUp, mirrored, waits } = yield* makeWorld
      let refused = true
      const run = yield* waits({
        abandonReason: (name) => refused && name === "orders-0" ? `${name} has no topic` : null
      })
      yield* TestClock.adjust("5 minutes")
      assert.deepStrictEqual(givenUp, [])
      refused = false
      yield* mirrored(0)
      yield* mirrored(1)
      yield* Fiber.join(run)
      assert.deepStrictEqual(givenUp, [])
    }))

  it.effect("ends when nothing but what is given up is left", () =>
    Effect.gen(function*() {
      const { givenUp, mirrored, waits } = yield* makeWorld
      const run = yield* waits({ abandonReason: (name) => name === "orders-0" ? `${name} has no topic` : null })
      yield* mirrored(1)
      yield* Fiber.join(run)
      assert.deepStrictEqual(givenUp, ["orders-0 has no topic"])
    }))

  it.effect("ends, and says so, where a log that was truncated since can never reach the goal", () =>
    Effect.gen(function*() {
      const { cut, id, mirrored, waits } = yield* makeWorld
      const run = yield* waits({
        goal: new Map([["orders-0", { end: 5, topicId: id }], ["orders-1", { end: 1, topicId: id }]])
      })
      yield* mirrored(0)
      yield* mirrored(1)
      assert.isUndefined(run.pollUnsafe())
      yield* TestClock.adjust("1 minute")
      assert.isDefined(run.pollUnsafe())
      assert.lengthOf(cut, 1)
      assert.match(cut[0] ?? "", /^orders-0: the source's log was truncated from offset 5 to 1/)
    }))

  it.effect("reports a record that the ledger cannot repair only once", () =>
    Effect.gen(function*() {
      const { givenUp, mirrored, waits } = yield* makeWorld
      const refused = (name: string) => `${name} has a record that the target refuses`
      const run = yield* waits({
        abandonReason: (name) => name === "orders-0" ? refused(name) : null,
        repaired: (abandonReason) => Effect.succeed([abandonReason("orders-0", 0) ?? "nothing"])
      })
      yield* mirrored(1)
      yield* Fiber.join(run)
      assert.deepStrictEqual(givenUp, [refused("orders-0")])
    }))

  it.effect("brings the groups' offsets over at its end, also when the ledger waits for what was given up", () =>
    Effect.gen(function*() {
      const { givenUp, waits } = yield* makeWorld
      let settledMs = 0
      const run = yield* waits({
        abandonReason: (name) => `${name} has no topic`,
        repaired: () => Effect.never,
        finish: Effect.andThen(
          Effect.sleep("8 seconds"),
          Effect.map(Clock.currentTimeMillis, (now) => {
            settledMs = now
          })
        )
      })
      yield* TestClock.adjust("1 minute")
      assert.isDefined(run.pollUnsafe())
      assert.lengthOf(givenUp, 2)
      assert.isAbove(settledMs, 0)
    }))
})

describe("a partition that is caught up", () => {
  it.effect("is in one request of a poll until it gets a record, and a reset of the group is still noticed", () =>
    Effect.gen(function*() {
      const { east, mirrored, parts } = yield* makeWorld
      for (const partition of [0, 1]) yield* mirrored(partition)
      const requested: Array<string> = []
      const request: typeof parts.cluster.request = (to, api, value, options) => {
        requested.push(api.name)
        return parts.cluster.request(to, api, value, options)
      }
      const updated = new Set<number>()
      const tracker: ProgressTracker = {
        ...parts,
        cluster: { ...parts.cluster, request },
        onLag: (_, partition) => updated.add(partition)
      }
      const metrics = { forgetTopic: () => {}, lagSeconds: () => {}, secondsAtRisk: () => {}, unknownLag: () => {} }
      const listLags = () => [...parts.state.partitions.values()].map(({ lag }) => lag)
      yield* Effect.forkChild(watchLag(tracker, metrics))
      yield* TestClock.adjust("2 seconds")
      requested.length = 0
      updated.clear()
      yield* TestClock.adjust("30 seconds")
      assert.deepStrictEqual(requested, Array(6).fill("ListOffsets"))
      assert.strictEqual(parts.state.secondsAtRisk(yield* Clock.currentTimeMillis), 0)

      east.append("orders", 1, [{ value: "b" }])
      yield* TestClock.adjust("5 seconds")
      assert.deepStrictEqual([listLags(), [...updated]], [[0, 1], [1]])

      yield* mirrored(0, 0)
      yield* TestClock.adjust("2 minutes")
      assert.deepStrictEqual(listLags(), [1, 1])
    }))
})

it.effect("a partition that a recreated topic no longer has does not keep the data at risk unknown", () =>
  Effect.gen(function*() {
    const { mirrored, parts } = yield* makeWorld
    for (const partition of [0, 1]) yield* mirrored(partition)
    parts.state.partition("orders", 2, "orders")
    const metrics = { forgetTopic: () => {}, lagSeconds: () => {}, secondsAtRisk: () => {}, unknownLag: () => {} }
    yield* Effect.forkChild(watchLag(parts, metrics))
    yield* TestClock.adjust("10 seconds")
    assert.strictEqual(parts.state.secondsAtRisk(yield* Clock.currentTimeMillis), 0)
  }))
