import { assert, it } from "vitest"
import { aboutGroup, makeFinding } from "../../../../src/flow/findings/finding.ts"
import { judgeFindings, mustStop } from "../../../../src/flow/findings/policy.ts"
import { addLines } from "../../../kit/reports.ts"

const FINDINGS = [
  ["not-fenced", "a"],
  ["group-hidden", "c"],
  ["unread-records", "d"],
  ["group-hidden", "b"],
  ["group-hidden", "c"]
]
  .map(([code, group]) => makeFinding(code, aboutGroup(group), group))

it.each([
  [{}, "d", "bca"],
  [{ isStrict: true }, "dbc", "a"],
  [{ allowed: ["unread-records"] }, "", "dbca"]
])(
  "under %j, the problems are %j and the warnings %j: each once, the most severe first",
  (changes, stopping, others) => {
    const policy = { isStrict: false, allowed: [], ...changes }
    const { problems, warnings } = addLines({ findingDetails: judgeFindings(policy, FINDINGS) })
    assert.deepStrictEqual([problems, warnings].map((lines) => lines.map(([group]) => group).join("")), [
      stopping,
      others
    ])
    assert.strictEqual(mustStop(policy, FINDINGS), stopping !== "")
  }
)
