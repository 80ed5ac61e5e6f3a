/** What is left of a hand-over when one of its later steps fails, or when the file covers only a part of the flow. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { listGroups } from "../../../../../src/kafka/wire/messages/listGroups.ts"
import { UNKNOWN_SERVER_ERROR } from "../../../../../src/kafka/wire/protocol/errorCodes.ts"
import { makeAccessWorld } from "../../../sync/acls/accessWorld.ts"
import { assertNotStopped, assertStoppedBy, runLine } from "../../commandLine.ts"
import { makeLifecycleWorld } from "../../lifecycleWorld.ts"
import { itVirtual } from "../../../../kit/virtualTime.ts"

const POLICY_VIOLATION = 44
const READ_ONLY = { "sync.acls": "all", "standby.read.only": true, "group.protocol": "consumer" }

const makeBlockedWorld = Effect.gen(function*() {
  const world = yield* makeAccessWorld(READ_ONLY, "ALLOW shop ALL topic ord*")
  world.clusters.east.createTopic("orders-eu")
  world.clusters.append("orders", 0, "a")
  yield* world.clusters.runAs({}, { untilCaughtUp: true })
  yield* world.sync()
  return {
    ...world,
    loaded: yield* world.clusters.config({}),
    listWritable: () => ["orders", "orders-eu"].filter((topic) => world.west.allows(`shop WRITE topic ${topic}`))
  }
})

describe("promote --force", () => {
  itVirtual(
    "reports the recovery points if it cannot unblock the target, and reverse then unblocks it",
    () =>
      Effect.gen(function*() {
        const world = yield* makeBlockedWorld
        world.west.reject = () => POLICY_VIOLATION
        const forced = yield* runLine(world, "promote --force")
        assert.include(assertStoppedBy(forced, "step-failed flow")[0].message, "may still be blocked")
        assert.deepInclude(forced.flows[0].partitions[0], { topic: "orders", lastOffset: 0 })
        assert.deepStrictEqual(world.listWritable(), [])
        world.west.reject = () => 0
        assertNotStopped(yield* runLine(world, "reverse"))
        assert.deepStrictEqual(world.listWritable(), ["orders", "orders-eu"])
      })
  )

  itVirtual("keeps the write blocks of a topic that the file does not select", () =>
    Effect.gen(function*() {
      const world = yield* makeBlockedWorld
      const loaded = yield* world.clusters.config({ topics: ["orders"] })
      assertNotStopped(yield* runLine({ loaded }, "promote --force"))
      assert.deepStrictEqual(world.listWritable(), ["orders"])
    }))

  itVirtual("succeeds although the target cannot list its groups", () =>
    Effect.gen(function*() {
      const world = yield* makeLifecycleWorld()
      yield* world.catchUp
      const response = { throttleTimeMs: 0, errorCode: UNKNOWN_SERVER_ERROR, groups: [] }
      world.west.faults(({ apiKey }) => apiKey === listGroups.key ? { kind: "answer", response } : null)
      const forced = yield* runLine(world, "promote --force")
      assertNotStopped(forced)
      assert.includeMembers(forced.flows[0].findingDetails.map(({ code }) => code), ["not-checked", "source-not-read"])
      assert.deepInclude(forced.flows[0].partitions[0], { topic: "orders", lastOffset: 2 })
    }))
})
