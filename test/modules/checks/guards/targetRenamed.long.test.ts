/** A flow whose target topic names changed since its last run, on in-memory clusters. */
import { assert, describe } from "@effect/vitest"
import { Effect, Logger } from "effect"
import { heartbeatRecord } from "../../../../src/sync/mirrormaker/formats.ts"
import { alterGroupOffsets } from "../../../../src/kafka/admin/groups.ts"
import { startService } from "../../../../src/service/service.ts"
import { listOffsets } from "../../../../src/kafka/wire/messages/listOffsets.ts"
import { maskFile, type Plain } from "../../../kit/configFile.ts"
import { type FlowWorld, makeFlowWorld } from "../../service/flowWorld.ts"
import { removeTopic } from "../../service/removeTopic.ts"
import { unseen } from "../../mirror/unseen.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { listReasons } from "../../../kit/taskReasons.ts"

const ONCE = { untilCaughtUp: true }
const KEPT = { "replication.policy": "identity" }
const ABOUT = /target topic names have changed/

const checked = (world: FlowWorld, settings: Plain) =>
  Effect.map(
    world.check(settings),
    ({ flows: [flow] }) =>
      [...(flow?.problems ?? []), ...(flow?.warnings ?? [])].map(maskFile).filter((line) => ABOUT.test(line))
  )

/** The relevant log lines of one run until caught up. */
const ran = (world: FlowWorld, settings: Plain) =>
  Effect.gen(function*() {
    const before = world.lines.length
    yield* world.runAs(settings, ONCE)
    return world.lines.slice(before).map(maskFile).filter((line) => ABOUT.test(line) || line.startsWith("failed"))
  })

/** Asserts that neither `check` nor the run reports a rename. */
const silent = (world: FlowWorld, settings: Plain) =>
  Effect.gen(function*() {
    assert.deepStrictEqual(yield* checked(world, settings), [])
    assert.deepStrictEqual(yield* ran(world, settings), [])
    assert.deepStrictEqual(yield* checked(world, settings), [])
  })

describe("renamed target topics", () => {
  for (
    const [mode, guarantee] of [
      ["share", "exactly-once"],
      ["consumer", "exactly-once"],
      ["share", "at-least-once"],
      ["consumer", "at-least-once"]
    ] as const
  ) {
    itVirtual(
      `are reported as incomplete by check and fail each run until caught up (${mode}, ${guarantee})`,
      () =>
        Effect.gen(function*() {
          const world = yield* makeFlowWorld({ "group.protocol": mode, "delivery.guarantee": guarantee })
          for (const topic of ["orders", "payments", "empty"]) world.east.createTopic(topic, { partitions: 2 })
          world.append("orders", 0, "a", "b")
          world.append("payments", 1, "p")
          yield* silent(world, {})
          const [said, ...more] = yield* checked(world, KEPT)
          assert.deepStrictEqual(more, [])
          assert.match(
            said ?? "",
            /: orders \(east\.orders; now orders\), payments \(east\.payments; now payments\)\. /
          )
          assert.match(
            said ?? "",
            /run onceover replay .* orders --from earliest --yes && .* payments --from earliest --yes$/
          )

          world.append("orders", 0, "c")
          assert.deepStrictEqual(yield* ran(world, KEPT), [`Warn ${said}`, `failed: flow flow: ${said}`])
          assert.deepStrictEqual(world.values("orders"), ["c"])
          assert.deepStrictEqual(yield* checked(world, KEPT), [said], "also when it has run")
          assert.lengthOf(yield* ran(world, KEPT), 2)

          // With the old names, only the record mirrored in between is missing.
          const [back] = yield* checked(world, {})
          assert.match(back ?? "", /: orders \(orders; now east\.orders\)\. /)
          // The finding ends when the source deletes that record.
          world.east.deleteRecords("orders", 0, 3)
          yield* silent(world, {})
        })
    )
  }

  itVirtual(
    "appear in the status, and are completed by a flow with a new name and group",
    () =>
      Effect.gen(function*() {
        const world = yield* makeFlowWorld()
        world.east.createTopic("orders")
        world.append("orders", 0, "a")
        yield* world.runAs({}, ONCE)
        const inStatus = Effect.gen(function*() {
          const service = yield* startService({ ...(yield* world.config(KEPT)), http: null }, ONCE)
          yield* Effect.flip(service.ended)
          return (yield* service.status).flows[0]?.control.flatMap(listReasons) ?? []
        })
        assert.match((yield* Effect.provide(Effect.scoped(inStatus), Logger.layer([]))).join("\n"), ABOUT)
        yield* silent(world, { ...KEPT, name: "new", "group.id": "new" })
        assert.deepStrictEqual(world.values("orders"), ["a"])
      })
  )

  itVirtual("include names that a router changes, but not names that it keeps", () =>
    Effect.gen(function*() {
      const world = yield* makeFlowWorld()
      const route = (replacement: string): Plain => ({
        transforms: "route",
        "transforms.route.type": "RegexRouter",
        "transforms.route.regex": "east\\.(.*)",
        "transforms.route.replacement": replacement
      })
      world.east.createTopic("orders")
      world.append("orders", 0, "a")
      yield* silent(world, route("$1"))
      yield* silent(world, KEPT)
      assert.match((yield* checked(world, route("all.$1"))).join("\n"), /: orders \(orders; now all\.orders\)/)
    }))
})

itVirtual(
  "an accepted rename is only logged, and fails the run again when it is no longer accepted",
  () =>
    Effect.gen(function*() {
      const world = yield* makeFlowWorld()
      world.east.createTopic("orders")
      world.append("orders", 0, "a")
      yield* silent(world, {})
      const [problem] = yield* checked(world, KEPT)
      assert.match(problem ?? "", /on\.target\.renamed: continue/)
      const accepted = { ...KEPT, "on.target.renamed": "continue" }
      for (const value of ["b", "c"]) {
        world.append("orders", 0, value)
        assert.deepStrictEqual(yield* checked(world, accepted), [])
        const [said, ...more] = yield* ran(world, accepted)
        assert.match(said ?? "", /^Info .*: orders \(east\.orders; now orders\)\. on\.target\.renamed accepts it$/)
        assert.deepStrictEqual(more, [])
      }
      assert.deepStrictEqual(world.values("orders"), ["b", "c"])
      assert.deepStrictEqual(yield* ran(world, KEPT), [`Warn ${problem}`, `failed: flow flow: ${problem}`])
    })
)

const NO_LEADER = {
  throttleTimeMs: 0,
  topics: [{
    name: "east.orders",
    partitions: [{ partitionIndex: 0, errorCode: 5, timestamp: -1, offset: -1, leaderEpoch: -1 }]
  }]
}

itVirtual(
  "an old topic that the principal may not describe counts as non-empty, and the flow starts",
  () =>
    Effect.gen(function*() {
      const world = yield* makeFlowWorld()
      world.east.createTopic("orders")
      world.append("orders", 0, "a")
      yield* silent(world, {})
      world.west.faults(unseen(world.west, "east.orders"))
      const [said] = yield* checked(world, KEPT)
      assert.match(said ?? "", /: orders \(east\.orders; now orders\)/)
      world.append("orders", 0, "b")
      assert.deepStrictEqual(yield* ran(world, KEPT), [`Warn ${said}`, `failed: flow flow: ${said}`])
      assert.deepStrictEqual(world.values("orders"), ["b"])
    })
)

itVirtual(
  "a flow starts if the old topic's end offset is unavailable, but a run until caught up fails",
  () =>
    Effect.gen(function*() {
      const world = yield* makeFlowWorld()
      world.east.createTopic("orders")
      world.append("orders", 0, "a")
      yield* silent(world, {})
      world.west.faults(({ apiKey, request }) => {
        const about = apiKey === listOffsets.key && JSON.stringify(request).includes("\"east.orders\"")
        return about ? { kind: "answer", response: NO_LEADER } : null
      })
      world.append("orders", 0, "b")
      const [warned, failed, ...more] = yield* ran(world, KEPT)
      assert.match(warned ?? "", /^Warn .* could not check whether .*LEADER_NOT_AVAILABLE/)
      assert.match(failed ?? "", /^failed: flow flow: .* could not check whether .*on\.target\.renamed: continue/)
      assert.deepStrictEqual(more, [])
      assert.deepStrictEqual(world.values("orders"), ["b"])
      assert.lengthOf(yield* ran(world, { ...KEPT, "on.target.renamed": "continue" }), 0)
      world.west.faults(() => null)
      assert.match((yield* checked(world, KEPT)).join(), /: orders \(east\.orders; now orders\)/)
    })
)

describe("no rename is reported", () => {
  itVirtual(
    "for topics that were empty, or whose records the source has deleted",
    () =>
      Effect.gen(function*() {
        const world = yield* makeFlowWorld()
        world.east.createTopic("empty")
        world.east.createTopic("dropped")
        world.append("dropped", 0, "a", "b")
        yield* silent(world, {})
        world.east.deleteRecords("dropped", 0, 2)
        yield* silent(world, KEPT)
        world.append("empty", 0, "first")
        yield* silent(world, KEPT)
        assert.deepStrictEqual(world.values("empty"), ["first"])
      })
  )

  itVirtual("for topics that a transform had filtered out", () =>
    Effect.gen(function*() {
      const world = yield* makeFlowWorld()
      world.east.createTopic("orders")
      world.append("orders", 0, "a")
      yield* silent(world, {
        transforms: "none",
        "transforms.none.type": "Filter",
        "transforms.none.predicate": "all",
        predicates: "all",
        "predicates.all.type": "TopicNameMatches",
        "predicates.all.pattern": ".*"
      })
      assert.deepStrictEqual(world.values("east.orders"), [])
      yield* silent(world, KEPT)
    }))

  itVirtual("if a new group without a ledger reads everything again", () =>
    Effect.gen(function*() {
      const world = yield* makeFlowWorld({ "delivery.guarantee": "at-least-once", "group.protocol": "consumer" })
      world.east.createTopic("orders")
      world.append("orders", 0, "a")
      yield* silent(world, {})
      world.append("orders", 0, "b")
      assert.lengthOf(yield* ran(world, KEPT), 2)
      yield* removeTopic(world.west, "orders")
      yield* silent(world, { ...KEPT, "group.id": "again" })
      assert.deepStrictEqual(world.values("orders"), ["a", "b"])
    }))

  itVirtual("for names that were restored before any record arrived", () =>
    Effect.gen(function*() {
      const world = yield* makeFlowWorld()
      world.east.createTopic("orders")
      world.append("orders", 0, "a")
      yield* silent(world, {})
      assert.lengthOf(yield* ran(world, KEPT), 2)
      yield* silent(world, {})
    }))

  itVirtual(
    "for heartbeats, or for a deleted or recreated target topic",
    () =>
      Effect.gen(function*() {
        const world = yield* makeFlowWorld()
        for (const topic of ["orders", "gone"]) {
          world.east.createTopic(topic)
          world.append(topic, 0, "a")
        }
        world.east.createTopic("heartbeats")
        world.east.append("heartbeats", 0, [heartbeatRecord("north", "east", 1)])
        yield* silent(world, {})
        yield* removeTopic(world.west, "east.orders")
        world.west.createTopic("east.orders")
        yield* removeTopic(world.west, "east.gone")
        assert.notMatch((yield* ran(world, {})).join(), ABOUT)
        yield* silent(world, { ...KEPT, topics: ["heartbeats"] })
      })
  )

  for (const mode of ["share", "consumer"] as const) {
    itVirtual(`for a group with imported offsets, as after MirrorMaker 2 (${mode})`, () =>
      Effect.gen(function*() {
        const world = yield* makeFlowWorld({ "group.protocol": mode })
        world.east.createTopic("orders")
        const [a, b] = ["a", "b"].map((value) => ({ value, timestampMs: 1_000 }))
        world.east.append("orders", 0, [a!, b!])
        const source = yield* world.east.cluster("admin")
        yield* alterGroupOffsets(source, "flow", mode, [{ topic: "orders", partition: 0, offset: 1, metadata: "" }])
        world.west.createTopic("east.orders")
        world.west.append("east.orders", 0, [a!])
        yield* silent(world, {})
        assert.deepStrictEqual(world.values("east.orders"), ["a", "b"])
      }))
  }
})
