import { Result } from "effect"
import { assert, it } from "vitest"
import type { ResolvedFlow } from "../../../src/config/types.ts"
import { PassedOverRecord } from "../../../src/flow/state/commandRecords.ts"
import { decideClaim, type RouteFacts } from "../../../src/topics/claimTargets.ts"
import { OwnershipRecord } from "../../../src/flow/state/topicRecords.ts"
import { OWNED } from "../../../src/flow/state/ownership.ts"

const FLOW = { name: "flow", target: "west", onAlreadyMirrored: "continue" } as ResolvedFlow
const KNOWN: RouteFacts = {
  target: { name: "orders", id: "id" },
  isPromoted: false,
  laterPromotion: undefined,
  outcome: undefined,
  known: OWNED
}
const FAILED = Result.fail({ message: "timeout" })
const USED = OwnershipRecord.make(["orders"], { id: "id", use: "records" })
const GIVEN = PassedOverRecord.make(["orders", "id"], [3])

it.each<[string, Partial<RouteFacts>, Array<typeof USED>, string]>([
  ["a known copy", {}, [], "owned"],
  ["a topic without proof", { known: null }, [], "records"],
  ["a failed examination", { outcome: FAILED }, [], "undecided"],
  ["the flow's promotion", { isPromoted: true, outcome: FAILED }, [], "promoted"],
  ["another flow's promotion", { laterPromotion: { use: "promoted" } }, [], "promoted, stores ownership"],
  [
    "an inherited only copy",
    { outcome: Result.succeed({ ownership: OWNED, onlyCopyEnds: [3] }) },
    [],
    "owned, stores only-copy, stores ownership"
  ],
  ["accepted copies", { known: { use: "copies" } }, [], "owned, despite copies"],
  ["a changed use", {}, [USED], "owned, stores ownership"],
  ["a topic that was given to the flow", {}, [USED, GIVEN], "owned"]
])("decides on %s", (_, facts, stored, expected) => {
  const claim = decideClaim(FLOW, new Map(stored), { ...KNOWN, ...facts })
  const parts = claim.kind === "undecided" ? [claim.kind] : [
    claim.ownership.use,
    ...claim.despite === undefined ? [] : [`despite ${claim.despite.use}`],
    ...claim.records.map(([key]) => `stores ${JSON.parse(key)[0]}`)
  ]
  assert.strictEqual(parts.join(", "), expected)
})
