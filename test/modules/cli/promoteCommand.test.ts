/** The text of a forced promotion, on a terminal. */
import { assert, it } from "@effect/vitest"
import { fitReport } from "../../../src/cli/detail.ts"
import { promoteCommand, renderPromote } from "../../../src/cli/promoteCommand.ts"
import type { PromotedFlow, PromoteReport } from "../../../src/commands/promote/report.ts"
import { summarizeFailure } from "../../../src/commands/promote/summary.ts"
import type { RecoveryPoint } from "../../../src/commands/session/read/recoveryPoints.ts"
import { aboutFlow, type Finding, makeFinding } from "../../../src/flow/findings/finding.ts"
import { judgeFindings } from "../../../src/flow/findings/policy.ts"

const FLOW = { name: "flow", source: "east", target: "west" }

const toReport = (findings: ReadonlyArray<Finding>, partitions: PromotedFlow["partitions"] = []): PromoteReport => ({
  ok: true,
  force: true,
  dryRun: true,
  flows: [{
    ...summarizeFailure(FLOW, new Error()),
    findingDetails: judgeFindings({ isStrict: false, allowed: [], isForced: true }, findings),
    partitions
  }]
})

const at = (minute: number): string => `2026-01-01T03:0${minute}:00.000Z`

const toPoints = (topic: string, ...changes: ReadonlyArray<Partial<RecoveryPoint>>): ReadonlyArray<RecoveryPoint> =>
  changes.map((own, partition) => ({
    topic,
    partition,
    lastOffset: 9,
    lastTimestamp: at(5),
    lag: 1,
    lagAt: at(6),
    ...own
  }))

it("gives a topic its partitions' earliest time, and no time or lag that is unknown for one of them", () => {
  const text = renderPromote(
    toReport(
      [],
      [
        ...toPoints("known", {}, { lastTimestamp: at(2) }, {}),
        ...toPoints("unread", {}, { lastTimestamp: null, lag: null, lagAt: null }),
        ...toPoints("partly", {}, { lastOffset: null, lastTimestamp: null })
      ]
    ),
    "brief"
  )
  const rows = text.split("\n").map((line) => line.trim().split(/ {2,}/))
  assert.includeDeepMembers(rows, [
    ["known", at(2), "3", at(6)],
    ["unread", "unknown", "unknown"],
    ["partly", `${at(5)}; no records in 1 partition`, "2", at(6)]
  ])
})

it("has a row for each of 500 topics", () => {
  const report = toReport([], Array.from({ length: 500 }, (_, n) => toPoints(`topic-${n}`, {}, {})).flat())
  const text = fitReport((detail) => renderPromote(report, detail), "terminal", !promoteCommand.isReadWhole!(report))
  assert.lengthOf(text.match(/^ +topic-\d+ /gm) ?? [], 500)
})

it("counts the findings that follow from the outage, and still shows a stall that has another cause", () => {
  const report = (code: Finding["code"], message: string, cause = {}) =>
    makeFinding(code, aboutFlow("flow"), message, { cause })
  const forced = toReport([
    report("source-not-read", "east was not read"),
    report("lag-unknown", "no offsets", { broker: "east:9092" }),
    report("sync-stalled", "no groups", { broker: "east:9093", followsOutage: true }),
    report("sync-stalled", "the ACLs are denied", { errorCode: 31 }),
    report("sync-stalled", "west was silent", { broker: "west:9092" })
  ])
  const text = renderPromote(forced, "brief")
  assert.match(
    text,
    /no offsets[^]*the ACLs are denied[^]*west was silent[^]*1 more note only because "east" is unreachable/
  )
  assert.notMatch(text, /no groups/)
  assert.match(renderPromote(forced, "full"), /no offsets[^]*no groups/)
})
