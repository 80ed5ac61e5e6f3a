/** Two in-memory clusters that mirror topics of the same name to a third. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { decodeRecords } from "../../../src/kafka/wire/batch/records.ts"
import { TOPIC_AUTHORIZATION_FAILED } from "../../../src/kafka/wire/protocol/errorCodes.ts"
import { checkService } from "../../../src/commands/check/check.ts"
import { offsetsOf } from "../../../src/commands/offsets.ts"
import { promoteService } from "../../../src/commands/promote/promote.ts"
import { makeEmbedded } from "../../kit/embedded/embedded.ts"
import { serve } from "../../kit/embedded/server.ts"
import type { Plain } from "../../kit/configFile.ts"
import { type FlowWorld, makeFlowWorld } from "../service/flowWorld.ts"
import { removeTopic } from "../service/removeTopic.ts"
import { hasRead, onTarget } from "../service/worldGroups.ts"
import { itVirtual } from "../../kit/virtualTime.ts"

/** `orders` of east and of north share one topic on west. `daily` of east has its own. */
const makeHub = Effect.gen(function*() {
  const north = yield* makeEmbedded({ clusterId: "north-cluster-000000000" })
  const { bootstrap } = yield* Effect.orDie(serve(north))
  const kept = { "replication.policy": "identity", "group.protocol": "consumer" }
  const world = yield* makeFlowWorld(kept, { clusters: { north: { "bootstrap.servers": bootstrap } } })
  const other = { name: "other", source: "north", target: "west", topics: [".*"], "group.id": "other", ...kept }
  const mirrored = (flow: Plain = {}, more: Plain = {}) =>
    world.runAs(flow, {
      untilCaughtUp: true,
      others: [{ ...other, "tasks.max": 1, "replication.factor": 1, ...more }]
    })
  for (const topic of ["orders", "daily"]) {
    world.east.createTopic(topic)
    world.append(topic, 0, "a", "b")
  }
  north.createTopic("orders")
  north.append("orders", 0, [{ value: "c" }, { value: "d" }])
  yield* mirrored()
  assert.deepStrictEqual(world.values("orders"), ["a", "b", "c", "d"])
  yield* hasRead(world, "billing", "orders", 2)
  return { mirrored, north, other, world }
})

const denyOtherControlTopic = ({ west }: FlowWorld): void => {
  const { id } = west.state.topics.get("__onceover_control_other")!
  west.faults(({ apiName, request }) =>
    apiName === "Fetch" && request.topics[0]?.topicId === id
      ? { kind: "answer", response: { errorCode: TOPIC_AUTHORIZATION_FAILED, responses: [] } }
      : null
  )
}

const listUnread = (world: FlowWorld, group: string, topic: string): Array<string> =>
  world.west.state.topics.get(topic)!.partitions[0]!.log.batches.filter(({ view }) => !view.isControl)
    .flatMap(({ view }) => decodeRecords(view))
    .filter(({ offset }) => offset >= (onTarget(world, group, topic) ?? 0))
    .map(({ value }) => String(value))

describe("a group whose target topic another flow also writes to", () => {
  itVirtual(
    "gets no offset, which could skip the other cluster's unread records, and the reason is logged",
    () =>
      Effect.gen(function*() {
        const { mirrored, world } = yield* makeHub
        yield* hasRead(world, "reports", "daily", 1)
        yield* mirrored()
        assert.isNull(onTarget(world, "billing", "orders"))
        assert.strictEqual(onTarget(world, "reports", "daily"), 1, "that topic has one writer")
        const reason = "group billing has no translated offset: another flow writes to the same"
        assert.isTrue(world.lines.some((line) => line.includes(reason)), world.lines.join("\n"))
      })
  )

  itVirtual(
    "gets none without READ on that flow's control topic if the file names the topic, and other topics' groups go on",
    () =>
      Effect.gen(function*() {
        const { mirrored, world } = yield* makeHub
        denyOtherControlTopic(world)
        yield* hasRead(world, "reports", "daily", 1)
        yield* mirrored({}, { topics: ["orders", "d.*"], enabled: false })
        assert.isNull(onTarget(world, "billing", "orders"))
        assert.strictEqual(onTarget(world, "reports", "daily"), 1)
      })
  )

  for (const guarantee of ["exactly-once", "at-least-once"]) {
    itVirtual(
      `is held before that flow's records without READ if only a pattern matches, and other topics stay exact (${guarantee})`,
      () =>
        Effect.gen(function*() {
          const { mirrored, other, world } = yield* makeHub
          denyOtherControlTopic(world)
          const flow = { "delivery.guarantee": guarantee }
          for (const value of ["e", "f"]) {
            for (const topic of ["orders", "daily"]) world.append(topic, 0, value)
            yield* mirrored(flow, { enabled: false })
          }
          yield* hasRead(world, "billing", "orders", 4)
          yield* hasRead(world, "reports", "daily", 4)
          yield* mirrored(flow, { enabled: false })
          assert.includeMembers(listUnread(world, "billing", "orders"), ["c", "d"])
          assert.isNumber(onTarget(world, "billing", "orders"))
          assert.isEmpty(listUnread(world, "reports", "daily"))
          const config = yield* world.config(flow, [{ ...other, enabled: false }])
          const question = { kind: "group", group: "billing", reverse: false, commit: false } as const
          const grant = /another flow may have written. Grant READ on __onceover_control_\*/
          assert.match(JSON.stringify(yield* offsetsOf(config, { flow: "flow", question })), grant)
          const report = yield* promoteService(config, { flow: "flow", topics: null, force: false, dryRun: true })
          assert.match(JSON.stringify(report), grant)
          // Only under exactly-once does the failover check search for foreign records.
          const checked = JSON.stringify(yield* checkService(config, { checksFailover: true }))
          assert.strictEqual(
            /may have written them. To determine that, grant READ/.test(checked),
            guarantee === "exactly-once"
          )
        })
    )
  }

  itVirtual("gets none if that flow is in another file", () =>
    Effect.gen(function*() {
      const { world } = yield* makeHub
      world.append("orders", 0, "e")
      yield* hasRead(world, "billing", "orders", 3)
      yield* hasRead(world, "reports", "daily", 1)
      yield* world.runAs({}, { untilCaughtUp: true })
      assert.isNull(onTarget(world, "billing", "orders"))
      assert.strictEqual(onTarget(world, "reports", "daily"), 1)
    }))

  itVirtual(
    "skips none of the records of another file's flow that joins while the flow runs",
    () =>
      Effect.gen(function*() {
        const { north, other, world } = yield* makeHub
        world.east.createTopic("fees")
        world.append("fees", 0, "a")
        yield* hasRead(world, "clerks", "fees", 1)
        yield* world.run
        yield* world.until("the offset", () => onTarget(world, "clerks", "fees") !== null)
        north.createTopic("fees")
        north.append("fees", 0, [{ value: "n" }])
        const joining = { ...other, name: "late", "group.id": "late", topics: ["fees"], "on.target.in.use": "continue" }
        yield* world.runAs(joining, { untilCaughtUp: true })
        world.append("fees", 0, "b")
        yield* hasRead(world, "clerks", "fees", 2)
        yield* Effect.sleep("90 seconds")
        assert.deepStrictEqual(world.values("fees"), ["a", "b", "n"])
        assert.include(listUnread(world, "clerks", "fees"), "n")
      })
  )

  itVirtual(
    "is held before the records of another file's flow that has excluded the topic since",
    () =>
      Effect.gen(function*() {
        const { other, world } = yield* makeHub
        yield* world.runAs({ ...other, topics: ["daily"] }, { untilCaughtUp: true })
        world.append("orders", 0, "e")
        yield* hasRead(world, "billing", "orders", 3)
        yield* world.runAs({}, { untilCaughtUp: true })
        assert.isNumber(onTarget(world, "billing", "orders"))
        assert.includeMembers(listUnread(world, "billing", "orders"), ["c", "d"])
      })
  )

  itVirtual(
    "gets an offset once the other flow excludes that topic",
    () =>
      Effect.gen(function*() {
        const { mirrored, world } = yield* makeHub
        yield* mirrored({}, { topics: ["daily"] })
        assert.isNumber(onTarget(world, "billing", "orders"))
      })
  )

  itVirtual(
    "gets an offset once the target topic is recreated and the other cluster no longer has the topic",
    () =>
      Effect.gen(function*() {
        const { mirrored, north, world } = yield* makeHub
        yield* removeTopic(north, "orders")
        yield* removeTopic(world.west, "orders")
        const more = Array.from({ length: 20 }, (_, n) => `new ${n}`)
        world.append("orders", 0, ...more)
        yield* mirrored({ "on.target.recreated": "continue" })
        assert.strictEqual(world.values("orders").length, more.length)
        yield* hasRead(world, "billing", "orders", 2 + more.length)
        yield* mirrored({ "on.target.recreated": "continue" })
        assert.isNumber(onTarget(world, "billing", "orders"))
      })
  )
})
