import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import type { ForeignTopic } from "../../../src/topics/claimTargets.ts"
import { describeLeftOut } from "../../../src/topics/foreignTopics.ts"
import { flowOf, loadFlow } from "../../kit/configFile.ts"

it.effect.each(["promoted", "forgotten", "copies"])(
  "a target topic with the use %s is explained by a failover only if the flow can have one",
  (use) =>
    Effect.gen(function*() {
      const topic = { topic: { source: "sales" }, target: "east.sales", ownership: { use } } as ForeignTopic
      for (const isEnabled of [true, false]) {
        const loaded = yield* loadFlow({ "failover.enabled": isEnabled })
        const finding = JSON.stringify(describeLeftOut(loaded.config!, flowOf(loaded), [topic]))
        assert.strictEqual(/promot|have moved/.test(finding), isEnabled, finding)
      }
    })
)
