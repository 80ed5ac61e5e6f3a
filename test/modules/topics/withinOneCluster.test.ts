/** A flow whose source and target are one cluster, and whose RegexRouter names the copies. */
import { assert } from "@effect/vitest"
import { Effect } from "effect"
import { makeEmbedded } from "../../kit/embedded/embedded.ts"
import { serve } from "../../kit/embedded/server.ts"
import { makeFlowWorld, valuesOf } from "../service/flowWorld.ts"
import { removeTopic } from "../service/removeTopic.ts"
import { itVirtual } from "../../kit/virtualTime.ts"

const ONCE = { untilCaughtUp: true }

const makeWorld = Effect.fnUntraced(function*(policy: string, regex: string, replacement: string) {
  const cluster = yield* makeEmbedded({ clusterId: "one", kip848: true })
  const address = { "bootstrap.servers": (yield* serve(cluster)).bootstrap }
  const world = yield* makeFlowWorld(
    {
      "replication.policy": policy,
      "group.protocol": "consumer",
      transforms: ["rename"],
      "transforms.rename.type": "RegexRouter",
      "transforms.rename.regex": regex,
      "transforms.rename.replacement": replacement
    },
    { clusters: { east: address, west: address } }
  )
  for (const topic of ["logs", "orders"]) {
    cluster.createTopic(topic)
    cluster.append(topic, 0, [{ value: topic }])
  }
  const readAll = () =>
    Object.fromEntries(
      [...cluster.state.topics.keys()].filter((name) => !name.startsWith("__")).map((
        name
      ) => [name, valuesOf(cluster, name)])
    )
  return { cluster, world, readAll }
})

itVirtual.each([
  ["identity", "(orders.*)", "$1-copy"],
  // The router gives `logs` its own name back.
  ["default", "east[.](?:(orders.*)|(logs))", "$1$2"]
])(
  "copies no topic onto itself, and no copy again: %s, %s",
  ([policy = "", regex = "", replacement = ""]) =>
    Effect.gen(function*() {
      const { readAll, world } = yield* makeWorld(policy, regex, replacement)
      for (let run = 0; run < 2; run++) yield* world.runAs({}, ONCE)
      const copies = policy === "identity" ? { "orders-copy": ["orders"] } : {}
      assert.deepStrictEqual(readAll(), { logs: ["logs"], orders: ["orders"], ...copies }, world.lines.join("\n"))
      assert.match((yield* world.check({})).flows[0]?.warnings.join() ?? "", /logs.*the flow itself writes this topic/)
    })
)

itVirtual("leaves out a copy whose original was deleted", () =>
  Effect.gen(function*() {
    const { cluster, readAll, world } = yield* makeWorld("identity", ".*", "$0-copy")
    yield* world.runAs({}, ONCE)
    yield* removeTopic(cluster, "orders")
    for (let run = 0; run < 2; run++) yield* world.runAs({}, ONCE)
    assert.deepStrictEqual(
      readAll(),
      { logs: ["logs"], "logs-copy": ["logs"], "orders-copy": ["orders"] },
      world.lines.join("\n")
    )
    assert.notMatch(world.lines.join("\n"), /^failed/m)
  }))
