import { assert } from "@effect/vitest"
import { Effect } from "effect"
import { itVirtual } from "../../../../kit/virtualTime.ts"
import { makeRecoveryWorld, watchVerdict } from "../../../commands/recoveryWorld.ts"

itVirtual("a batch of 200 MB that onceover cannot decode is not blamed on the target", () =>
  Effect.gen(function*() {
    const transform = { transforms: "t", "transforms.t.type": "DropHeaders", "transforms.t.headers": "trace" }
    const world = yield* makeRecoveryWorld([], transform)
    const value = Buffer.alloc(1_000_000)
    world.east.append("orders", 0, Array.from({ length: 200 }, () => ({ value })), "zstd")
    const isStalled = ({ failover }) => failover.findings.some(({ code }) => code === "partition-stalled")
    const { findings, summary } = yield* (yield* watchVerdict(world))(false, isStalled)
    assert.notInclude(JSON.stringify([findings, summary]), "rejects")
    assert.include(JSON.stringify(summary.causes[0]), "too large to decode")
  }))
