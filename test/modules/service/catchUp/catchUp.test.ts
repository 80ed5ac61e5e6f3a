import { assert, it } from "@effect/vitest"
import { Deferred, Effect } from "effect"
import { BlockedPartitions } from "../../../../src/service/catchUp/blockedPartitions.ts"
import { CatchUp } from "../../../../src/service/catchUp/catchUp.ts"
import { FlowState } from "../../../../src/flow/status/flowState.ts"
import { nowMs } from "../../../../src/kafka/wire/retry.ts"
import { makeEmbedded } from "../../../kit/embedded/embedded.ts"
import { ABANDON_AFTER_MS } from "../../../../src/flow/patience.ts"

const flow = { name: "flow", source: "east", target: "west", mode: "share", lanes: 1, wanted: "exactly-once" } as const

it.live("a flow without topics times its partitions by the same clock as a flow with topics", () =>
  Effect.scoped(Effect.gen(function*() {
    const east = yield* makeEmbedded({})
    east.createTopic("t")
    east.append("t", 0, [{ value: "v" }])
    const progress = {
      cluster: yield* east.cluster("flow"),
      committed: true,
      topics: () => [{ source: "t", sourceId: "", partitions: 1 }]
    }
    const guarded = { guards: { listProblems: () => [] }, topics: { blocked: [] }, stopping: () => false }
    const catchUp = new CatchUp()
    yield* catchUp.setGoal(...[progress, guarded] as unknown as Parameters<CatchUp["setGoal"]>)
    const blocked = new BlockedPartitions(new FlowState({ ...flow, wallMs: 0 }), () => "it was deleted")
    yield* catchUp.endIfUnreachable(blocked)
    assert.isFalse(Deferred.isDoneUnsafe(catchUp.result))
    assert.strictEqual(
      blocked.abandonReason("t-0", (yield* nowMs) + ABANDON_AFTER_MS),
      "t-0 is not mirrored to its end: it was deleted"
    )
  })))
