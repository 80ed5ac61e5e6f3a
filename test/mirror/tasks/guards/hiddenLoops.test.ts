/** Set-ups in which the provenance header would let records loop, or drop the wrong ones. */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { checkService } from "../../../../src/commands/check/check.ts"
import { makeEmbedded } from "../../../kit/embedded/embedded.ts"
import { serve } from "../../../kit/embedded/server.ts"
import { makeFlowWorld } from "../../flowWorld.ts"

const LONG = { timeout: 60_000 }
const ONCE = { untilCaughtUp: true }
const IDENTITY = { "replication.policy": "identity", "group.protocol": "consumer", topics: ["orders"] }

const route = (name: string, source: string, target: string) => ({ name, "group.id": name, source, target })

it.live(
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
        yield* world.runAs(back, ONCE)
        assert.match(world.lines.join("\n"), /^failed: .*endlessly/m)
        assert.include((yield* world.check(back)).flows[0]?.warnings.join(), "endlessly")
      }))
      assert.deepStrictEqual((yield* world.check(back)).flows[0]?.problems, [])
    }),
  LONG
)

it.live("a flow within one cluster is refused only as part of a ring", () =>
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
  }), LONG)

it.live(
  "a flow out of a hub reports records of another file's cluster that has its target's id",
  () =>
    Effect.gen(function*() {
      const edge = yield* makeEmbedded({ clusterId: "west-cluster-0000000000", kip848: true })
      const clusters = { edge: { "bootstrap.servers": (yield* serve(edge)).bootstrap } }
      const world = yield* makeFlowWorld(IDENTITY, { clusters }, { kip848: true })
      for (const cluster of [edge, world.east]) cluster.createTopic("orders")
      world.append("orders", 0, "from the hub")
      yield* world.runAs({}, ONCE)
      edge.append("orders", 0, [{ value: "from the edge" }])
      yield* world.runAs(route("in", "edge", "east"), ONCE)
      yield* world.runAs({}, ONCE)
      assert.match(world.lines.at(-1) ?? "", /^failed: .*drops records of orders.*CLUSTER_ID/s)
    }),
  LONG
)
