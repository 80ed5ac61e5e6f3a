/** A file in which a topic reaches north both directly and through west. */
import { assert } from "@effect/vitest"
import { Effect } from "effect"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { makeFlowWorld } from "../../service/flowWorld.ts"
import { checkService } from "../../../../src/commands/check/check.ts"
import { startCluster } from "../../commands/recoveryWorld.ts"

const toFlow = (source: string, target: string, topics: ReadonlyArray<string>) => ({
  source,
  target,
  topics,
  "replication.policy": "identity",
  "on.target.in.use": "continue"
})

itVirtual(
  "a new flow leaves out a topic that already reaches its target, and the old route continues",
  () =>
    Effect.gen(function*() {
      const north = yield* startCluster("north", 3, 1)
      const world = yield* makeFlowWorld(
        { topics: ["orders"], "replication.policy": "identity" },
        { clusters: { north: { "bootstrap.servers": north.bootstrap } } }
      )
      const chain = [toFlow("west", "north", ["orders"])]
      const others = [...chain, toFlow("east", "north", ["orders", "logs"])]
      for (const topic of ["orders", "logs"]) {
        world.east.createTopic(topic)
        world.append(topic, 0, "a")
      }
      yield* Effect.scoped(Effect.gen(function*() {
        yield* world.runAs({}, { others: chain })
        yield* world.until("the chain", () => north.read("orders") === "a")
      }))

      const { flows } = yield* checkService(yield* world.config({}, others))
      const stops = flows.map(({ runFindings }) => runFindings.filter(({ outcome }) => outcome === "stops"))
      assert.deepStrictEqual(stops.map((findings) => findings.map(({ code }) => code)), [[], [], ["second-route"]])

      yield* world.runAs({}, { others })
      world.append("orders", 0, "b")
      yield* world.until("both flows", () => north.read("orders").includes("b") && north.read("logs") === "a")
      yield* Effect.sleep("20 seconds")
      assert.strictEqual(north.read("orders"), "ab")
      assert.match(world.lines.join("\n"), /orders would reach "north" from both "east" and "west"/)
    })
)
