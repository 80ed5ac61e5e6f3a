/** Restoring a deleted topic from its copy under the identity policy, on in-memory clusters. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { verifyService } from "../../../../src/commands/verify/verify.ts"
import { makeFlowWorld, valuesOf } from "../../service/flowWorld.ts"
import { removeTopic } from "../../service/removeTopic.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"

const ONCE = { untilCaughtUp: true }
const BACK = { name: "back", "group.id": "back", source: "west", target: "east", "on.target.in.use": "continue" }
const ALL = { flow: null, topics: null, from: null, to: null, sample: null }

const withBackup = Effect.gen(function*() {
  const world = yield* makeFlowWorld({
    "replication.policy": "identity",
    "group.protocol": "consumer",
    topics: ["trips"]
  })
  world.east.createTopic("trips")
  world.append("trips", 0, "a", "b")
  yield* world.runAs({}, ONCE)
  return world
})

describe("a reverse flow", () => {
  for (const [state, newer] of [["missing", []], ["recreated and in use", ["c"]]] as const) {
    itVirtual(
      `into a topic that is ${state} is refused, and the advice restores it once`,
      () =>
        Effect.gen(function*() {
          const world = yield* withBackup
          yield* removeTopic(world.east, "trips")
          if (newer.length > 0) {
            world.east.createTopic("trips")
            world.append("trips", 0, ...newer)
          }
          assert.match((yield* world.check(BACK)).flows[0]?.problems.join() ?? "", /onceover-provenance header/)
          yield* world.runAs(BACK, ONCE)
          assert.match(
            world.lines.at(-1) ?? "",
            /^failed: .*provenance.header.enabled: false.*on.topic.recreated: new-topic/
          )
          const { flows } = yield* verifyService(yield* world.config(BACK), ALL, () => undefined)
          assert.isFalse(flows[0]?.partitions[0]?.equal)

          yield* world.runAs({ ...BACK, "provenance.header.enabled": false }, ONCE)
          assert.deepStrictEqual(valuesOf(world.east, "trips"), ["a", "b", ...newer])
          yield* world.runAs({ "on.topic.recreated": "new-topic" }, ONCE)
          assert.deepStrictEqual(world.values("trips"), ["a", "b"])
          assert.deepStrictEqual(world.values("trips.2"), ["a", "b", ...newer])
        })
    )
  }

  itVirtual("starts if retention has deleted the originals", () =>
    Effect.gen(function*() {
      const world = yield* withBackup
      world.east.deleteRecords("trips", 0, 2)
      assert.deepStrictEqual((yield* world.check(BACK)).flows[0]?.problems, [])
    }))
})
