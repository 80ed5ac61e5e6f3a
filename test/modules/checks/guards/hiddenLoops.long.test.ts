/** Set-ups in which the provenance header would let records loop, or drop the wrong ones. */
import { assert } from "@effect/vitest"
import { Effect } from "effect"
import { makeEmbedded } from "../../../kit/embedded/embedded.ts"
import { serve } from "../../../kit/embedded/server.ts"
import { makeFlowWorld } from "../../service/flowWorld.ts"
import { removeTopic } from "../../service/removeTopic.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { checkService } from "../../../kit/reports.ts"

const LEFT_OUT = /^Warn .*leaves out records of orders.*probably recreated/s
const ONCE = { untilCaughtUp: true }
/** The flows run from separate files, so each appends to a topic that others use. */
const IDENTITY = {
  "replication.policy": "identity",
  "group.protocol": "consumer",
  "on.target.in.use": "continue",
  topics: ["orders"]
}

const route = (name: string, source: string, target: string) => ({ name, "group.id": name, source, target })

itVirtual(
  "a flow without the header is refused only while the opposite flow of another file runs",
  () =>
    Effect.gen(function*() {
      const world = yield* makeFlowWorld({ ...IDENTITY, "provenance.header.enabled": false }, {}, { kip848: true })
      const back = { ...route("back", "west", "east"), "auto.offset.reset": "latest" }
      world.east.createTopic("orders")
      world.append("orders", 0, "a")
      yield* Effect.scoped(Effect.gen(function*() {
        yield* world.run
        yield* world.until("the copy", () => world.values("orders").length === 1)
        yield* world.until("a leader", () => world.lines.some((line) => line.includes("runs the control tasks")))
        yield* world.runAs(back, ONCE)
        assert.match(world.lines.join("\n"), /^failed: .*endlessly/m)
        assert.include((yield* world.check(back)).flows[0]?.warnings.join(), "endlessly")
      }))
      assert.deepStrictEqual((yield* world.check(back)).flows[0]?.problems, [])
    })
)

itVirtual("a flow within one cluster is refused only as part of a ring", () =>
  Effect.gen(function*() {
    const hub = { "bootstrap.servers": (yield* serve(yield* makeEmbedded({ clusterId: "hub" }))).bootstrap }
    const world = yield* makeFlowWorld({}, { clusters: { hub, same: hub } })
    const rename = (from: string, to: string) => ({ topics: [from], "topic.mapping": { [from]: to } })
    const check = Effect.fnUntraced(function*(alias: string, topic: string) {
      const config = yield* world.config({ ...route("inner", "hub", "same"), ...rename("t", "u") }, [
        { ...route("in", "east", "hub"), ...rename("t", "t"), enabled: false },
        { ...route("out", alias, "east"), ...rename(topic, "t"), enabled: false }
      ])
      return (yield* checkService(config)).flows[0]?.problems.join()
    })
    for (const alias of ["hub", "same"]) assert.include(yield* check(alias, "u"), "such a loop")
    assert.notInclude(yield* check("hub", "t"), "such a loop")
  }))

itVirtual.each([
  { "group.protocol": "consumer" },
  { "group.protocol": "share", "errors.tolerance": "all" },
  { "group.protocol": "share", "delivery.guarantee": "at-least-once" }
])(
  "a flow out of a hub loses no record of another file's cluster that has its target's id: %o",
  (settings) =>
    Effect.gen(function*() {
      const edge = yield* makeEmbedded({ clusterId: "west-cluster-0000000000", kip848: true, seed: 2 })
      const clusters = { edge: { "bootstrap.servers": (yield* serve(edge)).bootstrap } }
      const world = yield* makeFlowWorld({ ...IDENTITY, ...settings }, { clusters }, { kip848: true })
      for (const cluster of [edge, world.east]) cluster.createTopic("orders")
      world.append("orders", 0, "from the hub")
      yield* world.runAs({}, ONCE)
      edge.append("orders", 0, [{ value: "from the edge" }])
      yield* world.runAs(route("in", "edge", "east"), ONCE)
      yield* world.runAs({}, ONCE)
      assert.match(world.lines.at(-1) ?? "", /^failed: .*orders-0.*offset 1 cannot be mirrored.*CLUSTER_ID/s)

      yield* world.runAs({ "provenance.header.enabled": false }, ONCE)
      assert.deepStrictEqual(world.values("orders"), ["from the edge", "from the hub"])
    })
)

itVirtual.each([["refill", ["first"]], ["fail", []]] as const)(
  "the former records of a recreated target topic are left out only if the file accepts that, and not under %s",
  ([policy, refilled]) =>
    Effect.gen(function*() {
      const world = yield* makeFlowWorld({ ...IDENTITY, "group.protocol": "share", "on.target.recreated": policy })
      world.east.createTopic("orders")
      world.append("orders", 0, "first")
      yield* world.runAs({}, ONCE)
      world.west.append("orders", 0, [{ value: "from west" }, { value: "from west too" }])
      yield* world.runAs(route("back", "west", "east"), ONCE)
      yield* removeTopic(world.west, "orders")
      world.append("orders", 0, "later")
      yield* Effect.scoped(Effect.gen(function*() {
        yield* world.run
        yield* world.until("the block", () => world.lines.some((line) => line.includes("offset 1 cannot be mirrored")))
      }))
      assert.deepStrictEqual(world.values("orders"), refilled)
      assert.match(world.lines.join("\n"), /offset 1 cannot be mirrored.*on\.target\.recreated: continue/)
      assert.notMatch(world.lines.join("\n"), /kafka-storage|provenance\.header\.enabled/)

      yield* world.runAs({ "on.target.recreated": "continue" }, ONCE)
      assert.deepStrictEqual(world.values("orders"), [...refilled, "later"])
      assert.lengthOf(world.lines.filter((line) => LEFT_OUT.test(line)), 1)
    })
)

itVirtual(
  "records that return to their own topic cause no warning, even if the file accepts a recreated target",
  () =>
    Effect.gen(function*() {
      const world = yield* makeFlowWorld({ ...IDENTITY, "group.protocol": "share", "on.target.recreated": "continue" })
      world.west.createTopic("orders")
      world.west.append("orders", 0, [{ value: "from west" }])
      yield* world.runAs(route("back", "west", "east"), ONCE)
      world.append("orders", 0, "later")
      yield* world.runAs({}, ONCE)
      assert.deepStrictEqual(world.values("orders"), ["from west", "later"])
      assert.isEmpty(world.lines.filter((line) => LEFT_OUT.test(line)))
    })
)
