/** A lost source cluster is replaced by an empty one under the same alias. The target must keep the old topics. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { makeEmbedded } from "../../kit/embedded/embedded.ts"
import { serve } from "../../kit/embedded/server.ts"
import type { Plain } from "../../kit/configFile.ts"
import { makeFlowWorld } from "../service/flowWorld.ts"
import { removeTopic } from "../service/removeTopic.ts"
import { itVirtual } from "../../kit/virtualTime.ts"

describe("an empty cluster that replaces a lost source", () => {
  itVirtual(
    "is refused, so that sync.topic.deletes deletes nothing",
    () =>
      Effect.gen(function*() {
        const clusters: Record<string, Plain> = {}
        const world = yield* makeFlowWorld({ "sync.topic.deletes": true }, { clusters })
        for (const topic of ["orders", "payments"]) world.east.createTopic(topic)
        world.append("orders", 0, "a", "b")
        yield* world.runAs({}, { untilCaughtUp: true })
        const recreated = yield* makeEmbedded({ clusterId: "other-cluster-000000000", seed: 2 })
        clusters["east"] = { "bootstrap.servers": (yield* Effect.orDie(serve(recreated))).bootstrap }
        recreated.createTopic("payments")
        yield* world.run
        yield* world.until("the refusal", () => world.lines.some((line) => /^failed: .*other-cluster/.test(line)))
        assert.deepStrictEqual(world.values("east.orders"), ["a", "b"])
      })
  )

  itVirtual("and has its cluster id makes sync.topic.deletes delete nothing", () =>
    Effect.gen(function*() {
      const clusters: Record<string, Plain> = {}
      const world = yield* makeFlowWorld({ "sync.topic.deletes": true }, { clusters })
      for (const topic of ["__consumer_offsets", "orders", "short"]) world.east.createTopic(topic)
      world.append("orders", 0, "a", "b")
      yield* Effect.scoped(Effect.gen(function*() {
        yield* world.run
        yield* world.until("the copies", () => world.values("east.orders").length === 2)
        yield* removeTopic(world.east, "short")
        yield* world.until("a real deletion", () => !world.west.state.topics.has("east.short"))
      }))
      const rebuilt = yield* makeEmbedded({ clusterId: "east-cluster-0000000000", seed: 2 })
      clusters["east"] = { "bootstrap.servers": (yield* Effect.orDie(serve(rebuilt))).bootstrap }
      for (const topic of ["__consumer_offsets", "new"]) rebuilt.createTopic(topic)
      yield* world.run
      yield* world.until("a decision", () => world.lines.some((line) => /rebuilt|east.orders is deleted/.test(line)))
      assert.deepStrictEqual(world.values("east.orders"), ["a", "b"])
    }))

  for (const created of ["payments", "new", "__consumer_offsets"]) {
    itVirtual(
      `and has its cluster id keeps its copies if the flow had never seen __consumer_offsets, and now finds ${created}`,
      () =>
        Effect.gen(function*() {
          const world = yield* makeFlowWorld({ "sync.topic.deletes": true })
          for (const topic of ["orders", "payments", "short"]) world.east.createTopic(topic)
          world.append("orders", 0, "a", "b")
          yield* world.run
          yield* world.until("the copies", () => world.values("east.orders").length === 2)
          yield* removeTopic(world.east, "short")
          yield* world.until("a real deletion", () => !world.west.state.topics.has("east.short"))
          world.east.rebuild(world.east.state.clusterId)
          world.east.createTopic(created)
          yield* world.until(
            "a decision",
            () => world.lines.some((line) => /east.orders is (kept because|deleted)/.test(line))
          )
          assert.match(world.lines.join("\n"), /east.orders is kept because .* may have been rebuilt/)
          assert.deepStrictEqual(world.values("east.orders"), ["a", "b"])
        })
    )
  }
})
