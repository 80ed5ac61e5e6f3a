import { assert, describe, it } from "vitest"
import { describeLoss } from "../../../../src/service/summary/loss.ts"
import { partition } from "../../../kit/statusDocuments.ts"
import { addFindings, makeFlowFinding, SOURCE_DOWN, WELL } from "./outages.ts"

const about = (code: string, name: string, records: number | null = null) => ({
  ...makeFlowFinding(code, ""),
  subject: { kind: "topic" as const, name },
  records
})

const DELETED = about("copies-deleted", "logs", 50)

describe("what is at risk", () => {
  it.each(
    [
      ["no records", "ok", [about("config-differs", "logs")]],
      ["52 records of logs", "warning", [DELETED, about("records-left-out", "logs", 2)]],
      ["some records of logs", "warning", [DELETED, about("records-past-cut", "logs")]],
      ["possibly records of logs", "warning", [about("copy-changed", "logs")]],
      ["all records of carts; also 50 records of logs", "warning", [
        DELETED,
        about("target-in-use", "carts")
      ]],
      ["no records", "ok", [about("copy-starts-later", "logs", 15_184)]],
      ["the records of the topics that cannot be mirrored", "warning", [
        { ...makeFlowFinding("sync-stalled", ""), cause: { task: "topics" } }
      ]]
    ] as const
  )("is %s", (verdict, severity, findings) => {
    assert.include(describeLoss(addFindings(WELL, ...findings)), { severity, verdict })
  })

  it("is not called safe before the copies are checked, or after a check has failed", () => {
    const promoted = { ...WELL, flow: { ...WELL.flow, topics: [{ topic: "logs", state: "promoted" as const }] } }
    assert.include(describeLoss(promoted).details, `No record is stranded on "east".`)
    assert.match(describeLoss(addFindings(promoted, makeFlowFinding("not-checked", "denied"))).verdict, /^unknown/)
    for (const facts of [WELL, promoted]) {
      const restarted = { ...facts, flow: { ...facts.flow, failover: null } }
      for (const unchecked of [restarted, addFindings(facts, makeFlowFinding("step-failed", "timed out"))]) {
        assert.strictEqual(describeLoss(unchecked).severity, "unknown")
        assert.match(describeLoss(unchecked).verdict, /not checked yet$/)
      }
    }
  })

  it("counts a skipped record only if a failover would lose it, and a dead-lettered one always", () => {
    const skipped = { ...about("records-left-out", "logs", 2), cause: { skipped: 2 } }
    const copy = { ...WELL, flow: { ...WELL.flow, isFailoverDisabled: true } }
    assert.strictEqual(describeLoss(addFindings(WELL, skipped)).verdict, "2 records of logs")
    assert.include(describeLoss(addFindings(copy, skipped)), { severity: "ok", verdict: "no records" })
    assert.strictEqual(describeLoss(addFindings(copy, { ...skipped, records: 5 })).verdict, "3 records of logs")
  })

  it("has the lag too, also during an outage", () => {
    const lagging = { ...WELL, flow: { ...WELL.flow, partitions: [partition("orders", 0, { lag: 41 })] } }
    for (const facts of [lagging, SOURCE_DOWN]) {
      assert.match(describeLoss(addFindings(facts, DELETED)).verdict, /^41 records.*50 records of logs$/)
    }
  })
})
