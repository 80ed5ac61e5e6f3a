/** A backlog is mirrored in transactions that a share group on the target can read. */
import { inVirtualTime } from "../../kit/virtualTime.ts"
import { assert, describe, it } from "vitest"
import { Effect } from "effect"
import { SHARE_MERGE_RECORDS, SHARE_TRANSACTION_RECORDS } from "../../../src/mirror/shareLimits.ts"
import { makeRecoveryWorld } from "../commands/recoveryWorld.ts"
import { measureCopy, startShareGroup } from "./shareCopies.ts"

describe("a backlog of a topic that a share group reads", () => {
  const BACKLOG = 3_000

  it.each(["share", "consumer"])(
    "gets small batches and transactions in %s mode, unlike other topics",
    (mode) =>
      inVirtualTime(Effect.gen(function*() {
        const world = yield* makeRecoveryWorld(["jobs"], { "group.protocol": mode })
        yield* startShareGroup(world.east, "jobs", 0)
        for (const topic of ["jobs", "orders"]) world.east.write(topic, "j".repeat(BACKLOG))
        yield* world.catchUp
        assert.deepStrictEqual(measureCopy(world, "jobs"), {
          batch: SHARE_MERGE_RECORDS,
          transaction: SHARE_TRANSACTION_RECORDS,
          total: BACKLOG + 3
        })
        assert.isAbove(measureCopy(world, "orders").batch, SHARE_TRANSACTION_RECORDS)
        yield* world.run("verify")
      }))
  )

  it("is not limited by a group that stays on the source of a flow that only collects records", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeRecoveryWorld(["jobs"], {
        "replication.policy": "default",
        "sync.group.offsets.enabled": false,
        "sync.topic.acls.enabled": false,
        "emit.checkpoints.enabled": false
      })
      yield* startShareGroup(world.east, "jobs", 0)
      world.east.write("jobs", "j".repeat(BACKLOG))
      yield* world.catchUp
      assert.isAbove(measureCopy(world, "east.jobs").batch, SHARE_TRANSACTION_RECORDS)
    })))

  it("is split within a producer's batch that exceeds a transaction, also if the group appears later and on the target", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeRecoveryWorld(["jobs"], { "group.protocol": "consumer" })
      yield* world.start
      yield* world.until(() => world.west.read("jobs") === "abc")
      yield* startShareGroup(world.west, "jobs", 0)
      yield* Effect.sleep("31 seconds")
      for (let n = 0; n < 3; n++) world.east.append("jobs", 0, Array(BACKLOG).fill({ value: "j" }))
      yield* world.until(() => measureCopy(world, "jobs").total === 3 * BACKLOG + 3)
      assert.strictEqual(measureCopy(world, "jobs").transaction, SHARE_TRANSACTION_RECORDS)
      yield* world.run("verify")
    })))
})
