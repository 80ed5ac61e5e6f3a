/** What `promote` makes of a comparison's problem with the whole flow. */
import { assert, it } from "vitest"
import type { TopicSnapshot } from "../../../../src/checks/failover/snapshot.ts"
import { findDifferences } from "../../../../src/commands/promote/catchUp.ts"
import { emptyReport, type VerifiedFlow } from "../../../../src/commands/verify/report.ts"

const flow = { name: "flow", source: "east", target: "west" }

const listCodes = (problem: Pick<VerifiedFlow, "isDamaged" | "problem">) => {
  const partitions = [{ ...emptyReport([], "orders", 0), equal: true }]
  const verified = { ...flow, equal: false, partitions, leftOut: 0, warnings: [], notes: [], ...problem }
  return findDifferences({ flow } as TopicSnapshot, verified).map(({ code }) => code)
}

it("takes schema ids that could not be checked for no difference", () =>
  assert.deepStrictEqual(listCodes({ problem: "the values of orders may carry schema ids" }), ["not-compared"]))

it("keeps a difference that the comparison has seen", () =>
  assert.deepStrictEqual(listCodes({ problem: "the offsets differ", isDamaged: true }), ["differences"]))
