import { assert, describe, it } from "@effect/vitest"
import { decideAfterLanes, type LaneEndReasons } from "../../../../src/service/laneSupervisor.ts"

const NONE: LaneEndReasons = { isFlowEnding: false, isResetDue: false, wasTopicPaused: false, hasSteppedAside: false }

describe("decideAfterLanes", () => {
  it.each<[Partial<LaneEndReasons>, ReturnType<typeof decideAfterLanes>]>([
    [{}, "end"],
    [{ wasTopicPaused: true }, "restart"],
    [{ hasSteppedAside: true }, "restart"],
    [{ isResetDue: true }, "reset-and-restart"],
    [{ isResetDue: true, wasTopicPaused: true }, "reset-and-restart"],
    [{ isFlowEnding: true, isResetDue: true, wasTopicPaused: true, hasSteppedAside: true }, "end"]
  ])("%j leads to %s", (reasons, expected) => {
    assert.strictEqual(decideAfterLanes({ ...NONE, ...reasons }), expected)
  })
})
