import { assert, describe, it } from "vitest"
import { LeftOutPeriods } from "../../../../src/flow/status/leftOut.ts"
import { listReportedProblems, makeReport } from "../../../../src/service/summary/processReport.ts"
import { summarizeFlow } from "../../../../src/service/summary/summary.ts"
import { makeFlowState } from "../../flow/status/flowStates.ts"
import { WELL } from "./outages.ts"
import { ProcessReportRecord } from "../../../../src/service/processReports.ts"

const MINUTE_MS = 60_000

describe("a process's report", () => {
  it("stays small with 5,000 blocked partitions, which its reader still counts", () => {
    const state = makeFlowState()
    for (let n = 0; n < 5_000; n++) state.block(state.partition(`topic-${n}`, 0, "copy"), "the target rejects it")
    const report = makeReport(state, [], Number.MAX_SAFE_INTEGER)!
    assert.isBelow(ProcessReportRecord.make(["id"], report)[1].length, 20_000)
    const { causes, failover } = summarizeFlow({ ...WELL, problems: listReportedProblems(report, "flow", "b") })
    assert.match(causes[0]!.headline, /^5,000 partitions are blocked/)
    assert.strictEqual(failover.verdict, "NOT ready: 5,000 partitions are blocked")
  })

  it("vouches for the groups that it leaves out only if they are ready", () => {
    const findBound = (ready: boolean) => {
      const groups = Array.from(
        { length: 101 },
        (_, n) => ({ group: `${n}`, ready, behindRecords: 2_000 + n, partitions: {} })
      )
      return makeReport(makeFlowState(), groups, 0)?.groups?.behindBelow
    }
    assert.deepStrictEqual([findBound(true), findBound(false)], [2_001, null])
  })
})

describe("left-out records", () => {
  const countAlarms = (everyMs: number, mirroredBetween: number): number => {
    const periods = new LeftOutPeriods()
    return Array.from({ length: 20 }, (_, n) => {
      periods.addLeftOut("orders", 1, true, n * everyMs)
      periods.addMirrored("orders", mirroredBetween)
      return periods.list(n * everyMs)
    }).flat().length
  }

  it("need no attention if there is one an hour", () => assert.strictEqual(countAlarms(60 * MINUTE_MS, 0), 0))

  it("need attention from the tenth among many good ones, and from the third if no record is good", () =>
    assert.deepStrictEqual([countAlarms(MINUTE_MS, 500), countAlarms(MINUTE_MS, 0)], [11, 18]))
})
