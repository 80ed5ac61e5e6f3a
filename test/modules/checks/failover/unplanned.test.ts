import { assert, it } from "vitest"
import { aboutFlow, makeFinding } from "../../../../src/flow/findings/finding.ts"
import { judgeForFlow } from "../../../../src/checks/failover/readiness.ts"
import { summarizeUnplanned } from "../../../../src/checks/failover/unplanned.ts"
import { makeSnapshot } from "./snapshots.ts"

const LEFT_OUT = ["user-missing", "access-lost", "group-rereads"]
const KEPT = ["groups-left-behind", "copy-unprotected", "target-without-acls", "source-gap-passed", "not-checked"]

const listCodes = (changes) => {
  const snapshot = makeSnapshot({ flow: { offsets: {}, control: {}, ...changes } })
  const findings = [...LEFT_OUT, ...KEPT].map((code) => makeFinding(code, aboutFlow("flow"), code))
  return summarizeUnplanned(snapshot, judgeForFlow(snapshot.flow, findings)).map(({ code }) => code)
}

it("a flow that only collects records keeps the problems, and what exposes or loses records, or is unknown", () => {
  assert.sameMembers(listCodes({ isFailoverEnabled: false }), [...KEPT, "failover-unplanned"])
})

it("failover.strict does not bring the risks of a failover back to a flow that plans none", () => {
  const codes = listCodes({ isFailoverEnabled: false, control: { isFailoverStrict: true } })
  assert.sameMembers(codes, [...KEPT, "failover-unplanned"])
})

it("a flow that rules a failover out also drops what would stop one, and has no note about it", () => {
  const codes = listCodes({ isFailoverEnabled: false, control: { writtenFailoverEnabled: false } })
  assert.sameMembers(codes, KEPT.filter((code) => code !== "groups-left-behind"))
})

it("a flow whose applications may move keeps every finding", () => {
  assert.sameMembers(listCodes({ isFailoverEnabled: true }), [...LEFT_OUT, ...KEPT])
})
