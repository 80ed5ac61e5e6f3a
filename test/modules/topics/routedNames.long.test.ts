/** With a RegexRouter, guards and reports use the topics that receive the records. */
import { assert, describe } from "@effect/vitest"
import { Effect, Logger } from "effect"
import { fileURLToPath } from "node:url"
import { renderCheck } from "../../../src/cli/checkCommand.ts"
import { planGrants } from "../../../src/commands/check/printAcls.ts"
import { startService } from "../../../src/service/service.ts"
import { loopsBack } from "../../../src/topics/topology.ts"
import type { Plain } from "../../kit/configFile.ts"
import { makeLifecycleWorld } from "../commands/lifecycleWorld.ts"
import { type FlowWorld, makeFlowWorld } from "../service/flowWorld.ts"
import { makeAccessWorld } from "../sync/acls/accessWorld.ts"
import { hasRead, onTarget } from "../service/worldGroups.ts"
import { removeTopic } from "../service/removeTopic.ts"
import { itVirtual } from "../../kit/virtualTime.ts"
import { promoteService } from "../../kit/reports.ts"

const route = (regex: string, replacement: string): Plain => ({
  transforms: "route",
  "transforms.route.type": "RegexRouter",
  "transforms.route.regex": regex,
  "transforms.route.replacement": replacement
})

/** It also matches its own result, so a name that is routed twice shows. */
const SUFFIXED = route("(.*)", "$1-dr")
/** Its code keeps every topic but "orders". */
const WITH_CODE: Plain = {
  transforms: "route,own",
  "transforms.own.type": "module",
  "transforms.own.path": fileURLToPath(new URL("../../fixtures/sendsAway.ts", import.meta.url))
}
const QUIET = Effect.provide(Logger.layer([]))

/** Group "app" has read one of three records of "orders", and waits in the empty topic "refunds". */
const makeWorld = Effect.fnUntraced(function*(flow: Plain) {
  const world = yield* makeLifecycleWorld({ "replication.policy": "default", "group.protocol": "consumer", ...flow })
  world.east.createTopic("refunds")
  yield* hasRead(world, "app", "orders", 1)
  yield* hasRead(world, "app", "refunds", 0)
  return world
})

const promote = Effect.fnUntraced(function*(world: FlowWorld, force: boolean) {
  const report = yield* promoteService(yield* world.config({}), { flow: null, topics: null, force, dryRun: false })
  assert.isTrue(report.ok, report.flows[0]?.problems.join("\n"))
  return report.flows[0]!
}, QUIET)

const listTopics = ({ west }: FlowWorld) =>
  [...west.state.topics.keys()].filter((name) => !name.startsWith("__")).sort()

describe("a flow with a RegexRouter", () => {
  itVirtual.each([false, true])("gives clients the routed topics (forced: %s)", (force) =>
    Effect.gen(function*() {
      const world = yield* makeWorld({ ...SUFFIXED, "replication.policy": "identity" })
      assert.deepStrictEqual((yield* world.check({})).flows[0]?.topics, [
        { source: "orders", target: "orders-dr", partitions: 1, exists: false, transforms: ["route"] },
        { source: "refunds", target: "refunds-dr", partitions: 1, exists: false, transforms: ["route"] }
      ])
      yield* world.runAs({}, { untilCaughtUp: true })
      const { checklist, warnings } = yield* promote(world, force)
      assert.deepStrictEqual(listTopics(world), ["orders-dr", "refunds-dr"])
      assert.include(checklist.join("\n"), "subscribe to orders-dr for orders, refunds-dr for refunds")
      assert.deepStrictEqual([onTarget(world, "app", "orders-dr"), onTarget(world, "app", "refunds-dr")], [1, 0])
      if (!force) assert.deepStrictEqual(warnings, [])
    }))

  itVirtual(
    "that restores the source's topic names gets no note about other names in promote's checklist",
    () =>
      Effect.gen(function*() {
        const world = yield* makeWorld(route("east\\.(.*)", "$1"))
        yield* world.runAs({}, { untilCaughtUp: true })
        assert.notInclude((yield* promote(world, false)).checklist.join("\n"), "other names")
      })
  )

  itVirtual(
    "that merges topics creates one with the most partitions, and a group skips none of its records",
    () =>
      Effect.gen(function*() {
        const world = yield* makeWorld(route(".*", "all"))
        world.east.createTopic("wide", { partitions: 3 })
        yield* world.runAs({}, { untilCaughtUp: true })
        assert.deepStrictEqual(listTopics(world), ["all"])
        assert.lengthOf(world.west.state.topics.get("all")?.partitions ?? [], 3)
        const request = { flow: null, topics: null, force: false, dryRun: true }
        const { flows } = yield* QUIET(promoteService(yield* world.config({}), request))
        assert.include(flows[0]?.problems.join("\n"), "records of several source partitions")
        assert.isAtMost(onTarget(world, "app", "all") ?? 0, 1)
      })
  )

  itVirtual("shows the routed topic in its status", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld(SUFFIXED)
      const service = yield* startService({ ...yield* world.config({}), http: null }, {})
      const read = Effect.map(service.status, ({ flows }) => flows[0]?.partitions ?? [])
      while ((yield* read).length < 2) yield* Effect.sleep(50)
      const names = (yield* read).map(({ targetTopic }) => targetTopic)
      assert.sameMembers(names, ["east.orders-dr", "east.refunds-dr"])
    }).pipe(QUIET))

  itVirtual("has its guards examine the routed topic", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld(SUFFIXED)
      world.west.createTopic("east.orders-dr", { settings: { "message.timestamp.type": "LogAppendTime" } })
      world.west.append("east.orders-dr", 0, [{ value: "theirs" }])
      assert.match(renderCheck(yield* world.check({})), /target-in-use.*east\.orders-dr/)
      const warnings = (yield* world.check({ "on.target.in.use": "continue" })).flows[0]?.warnings.join("\n")
      assert.include(warnings, "topic east.orders-dr overwrites record timestamps")
      assert.include(warnings, "other producers have written records to east.orders-dr")
    }))

  itVirtual(
    "names every topic that a predicate may choose, and the code that may choose others",
    () =>
      Effect.gen(function*() {
        const world = yield* makeWorld({
          ...SUFFIXED,
          ...WITH_CODE,
          topics: ["orders"],
          "transforms.route.predicate": "deleted",
          predicates: "deleted",
          "predicates.deleted.type": "RecordIsTombstone"
        })
        const text = renderCheck(yield* world.check({}))
        assert.match(text, /orders +east\.orders or east\.orders-dr .*\n *transform own runs your code/)
        yield* world.runAs({}, { untilCaughtUp: true })
        const checklist = (yield* promote(world, true)).checklist.join("\n")
        assert.include(checklist, "east.orders and east.orders-dr for orders\nif your code in transform own chooses")
      })
  )

  itVirtual(
    "that was added later reports the renamed copy, also if the flow has a module",
    () =>
      Effect.gen(function*() {
        const world = yield* makeWorld({ ...SUFFIXED, ...WITH_CODE, topics: ["refunds"] })
        world.append("refunds", 0, "before")
        yield* world.runAs({ "transforms.route.regex": "(none)" }, { untilCaughtUp: true })
        world.append("refunds", 0, "after")
        yield* world.runAs({}, { untilCaughtUp: true })
        assert.deepStrictEqual([world.values("east.refunds"), world.values("east.refunds-dr")], [["before"], ["after"]])
        assert.match(world.lines.at(-1) ?? "", /^failed: .*refunds \(east\.refunds; now east\.refunds-dr\)/)
        assert.deepStrictEqual((yield* promote(world, true)).renamed[0]?.targets, ["east.refunds-dr"])
      })
  )

  itVirtual("names the routed topics of a recreated topic, without the source", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld({
        ...SUFFIXED,
        topics: ["refunds"],
        "on.topic.recreated": "new-topic",
        "transforms.route.predicate": "deleted",
        "transforms.route.negate": true,
        predicates: "deleted",
        "predicates.deleted.type": "RecordIsTombstone"
      })
      yield* world.runAs({}, { untilCaughtUp: true })
      yield* removeTopic(world.east, "refunds")
      world.east.createTopic("refunds")
      world.append("refunds", 0, "new")
      yield* world.runAs({}, { untilCaughtUp: true })
      assert.deepStrictEqual(world.values("east.refunds.2-dr"), ["new"])
      assert.deepStrictEqual((yield* promote(world, true)).renamed[0]?.targets, ["east.refunds.2", "east.refunds.2-dr"])
    }))

  itVirtual("and the user's code keeps the routed topic of a deleted topic", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld({
        ...route("east\\.refunds", "elsewhere"),
        ...WITH_CODE,
        "sync.topic.deletes": true
      })
      world.append("refunds", 0, "refund")
      yield* world.runAs({}, { untilCaughtUp: true })
      yield* world.runAs({}, { untilCaughtUp: true })
      yield* removeTopic(world.east, "refunds")
      yield* world.run
      // The flow decides in its second pass, and reports nothing about a topic that it still writes.
      yield* Effect.sleep("30 seconds")
      assert.deepStrictEqual(world.values("elsewhere"), ["a", "b", "c", "refund"])
    }))

  itVirtual(
    "reports that the routed topic lacks the applications' ACLs and write blocks",
    () =>
      Effect.gen(function*() {
        const flow = { ...SUFFIXED, "group.protocol": "consumer", "standby.read.only": true }
        const { clusters } = yield* makeAccessWorld(flow, "ALLOW billing READ topic orders")
        yield* clusters.runAs({}, { untilCaughtUp: true })
        const request = { flow: null, topics: null, force: false, dryRun: true }
        const { flows } = yield* QUIET(promoteService(yield* clusters.config({}), request))
        const findings = new Map(flows[0]?.findingDetails.map((finding) => [finding.code, JSON.stringify(finding)]))
        assert.match(findings.get("access-lost") ?? [...findings.values()].join(), /billing.*orders-dr/)
        assert.include(findings.get("writes-not-blocked"), "a transform routes the records")
      })
  )

  itVirtual("needs ACLs on the routed topic, and knows a loop that its names close", () =>
    Effect.gen(function*() {
      const world = yield* makeFlowWorld({ ...route("east\\.(.*)", "$1"), topics: ["orders"] })
      const written = planGrants(yield* world.config({})).grants
        .filter(({ operations }) => operations.includes("WRITE")).flatMap(({ names }) => names)
      assert.deepStrictEqual(written.filter((name) => name.includes("orders")), ["orders"])
      const back = { source: "west", target: "east", topics: ["orders"] }
      for (const [other, loops] of [[back, false], [{ ...back, ...route("west\\.(.*)", "$1") }, true]] as const) {
        const config = yield* world.config({}, [other])
        assert.strictEqual(loopsBack(config, config.flows[0]!, "orders"), loops)
      }
    }))
})
