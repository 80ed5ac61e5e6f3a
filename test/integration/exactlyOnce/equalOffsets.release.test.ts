import { assert, it } from "@effect/vitest"
import { runEqualOffsets } from "../../chaos/equalOffsets.ts"
import { sharedClusters } from "../../kit/shared.ts"

it("offsets: equal gives every record its source offset while processes are killed and frozen", async () => {
  const run = { seed: 1, faults: 3, start: 1_000_000, hasOldRecords: false, brokers: [], say: () => {} }
  const outcomes = await runEqualOffsets({ ...sharedClusters(), ...run })
  assert.deepStrictEqual(outcomes.map(({ outcome }) => outcome), ["equal", "equal", "equal", "equal"])
  assert.isTrue(outcomes.every(({ records }) => records > 0))
})
