/** A file may know one cluster by two aliases, also at different addresses. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { resolveConfig } from "../../../src/config/load.ts"
import { isCertainlySameCluster, isSameCluster, rememberCluster } from "../../../src/config/sameCluster.ts"
import { listOppositeFlows } from "../../../src/sync/groups/originOffsets.ts"
import { loopsBack } from "../../../src/topics/topology.ts"
import { makeEmbedded } from "../../kit/embedded/embedded.ts"
import { serve } from "../../kit/embedded/server.ts"
import { makeFlowWorld, valuesOf } from "../service/flowWorld.ts"
import { hasRead } from "../service/worldGroups.ts"

const MERGE = {
  "group.protocol": "consumer",
  "tasks.max": 1,
  "replication.factor": 1,
  transforms: "merge",
  "transforms.merge.type": "RegexRouter",
  "transforms.merge.regex": ".*_sales",
  "transforms.merge.replacement": "sales"
}

describe("a topic of east and a topic of west, which are routed to one topic on west,", () => {
  it.live.each([["west", "local"], ["local", "west"]])(
    "are both mirrored by a second flow from %s to %s",
    ([source, target]) =>
      Effect.gen(function*() {
        const west = yield* makeEmbedded({ clusterId: "the-west", kip848: true })
        const { bootstrap } = yield* serve(west)
        const clusters = {
          west: { "bootstrap.servers": bootstrap },
          local: { "bootstrap.servers": bootstrap.replace("127.0.0.1", "localhost") }
        }
        const world = yield* makeFlowWorld({ ...MERGE, topics: ["EU_sales"] }, { clusters }, { kip848: true })
        world.east.createTopic("EU_sales")
        west.createTopic("US_sales")
        const within = { ...MERGE, name: "within", source, target, topics: ["US_sales"] }
        world.append("EU_sales", 0, "eu1")
        yield* world.runAs({}, { untilCaughtUp: true })
        yield* hasRead(world, "billing", "EU_sales", 1)
        for (const round of [2, 3]) {
          world.append("EU_sales", 0, `eu${round}`)
          west.append("US_sales", 0, [{ value: `us${round}` }])
          // In the last round the first flow is disabled, so the process never learns the id of its target.
          yield* world.runAs({ enabled: round === 2 }, { untilCaughtUp: true, others: [within] })
        }
        assert.deepStrictEqual(valuesOf(west, "sales"), ["eu1", "eu2", "us2", "us3"], world.lines.join("\n"))
      })
  )
})

describe("two aliases", () => {
  const loadTwoWay = resolveConfig({
    clusters: {
      east: { "bootstrap.servers": "east:9092" },
      west: { "bootstrap.servers": "west:9092" },
      other: { "bootstrap.servers": "balancer:9092" }
    },
    flows: [
      { source: "east", target: "west", "replication.policy": "identity" },
      { source: "other", target: "east", "replication.policy": "identity" }
    ]
  })

  it.effect.each(
    [
      ["one id and one broker", { id: "w", brokers: ["west-1:9092"] }, true, true],
      ["only one id, as cloned clusters have", { id: "w", brokers: ["north-1:9092"] }, true, false],
      ["different ids", { id: "n", brokers: ["west-1:9092"] }, false, false]
    ] as const
  )("with %s", ([, identity, isSame, isCertain]) =>
    Effect.gen(function*() {
      const config = yield* loadTwoWay
      const flow = config.flows[0]!
      assert.isFalse(loopsBack(config, flow, "orders"))
      rememberCluster(config, "west", { id: "w", brokers: ["west-1:9092"] })
      rememberCluster(config, "other", identity)
      assert.strictEqual(isSameCluster(config, "west", "other"), isSame)
      assert.strictEqual(isCertainlySameCluster(config, "west", "other"), isCertain)
      assert.strictEqual(loopsBack(config, flow, "orders"), isCertain)
      assert.lengthOf(listOppositeFlows(config, flow), isCertain ? 1 : 0)
    }))
})
