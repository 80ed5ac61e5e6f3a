/** The bytes of a process's report and of the leader's verdict, which the processes of other releases read. Never change the expected bytes. */
import { assert, it } from "@effect/vitest"
import type { ProcessReport } from "../../src/service/summary/reportFormat.ts"
import { readStoredVerdict } from "../../src/flow/state/storedVerdict.ts"
import { listReportedProblems } from "../../src/service/summary/processReport.ts"
import { ProcessReportRecord } from "../../src/service/processReports.ts"

const subject = { kind: "topic", name: "orders" } as const
const REPORT: ProcessReport = {
  causes: [{
    owner: { name: "partitions", shownAs: "partition" },
    cause: { errorCode: 10 },
    sinceMs: 5,
    described: [{ subject, partition: 0, isRejected: true, message: "m", remedies: [{ text: "t", command: ["c"] }] }],
    named: [{ subject, partition: 1 }],
    omitted: 2
  }],
  leftOut: [{ topic: "orders", records: 12, sinceMs: 6, isDeadLettered: true }],
  groups: { listed: [{ group: "g", ready: false, behindRecords: 3, partitions: { ahead: 1 } }], behindBelow: 1000 }
}
const KEY = `["process-report","p"]`
const VALUE = `{"causes":[{"owner":{"name":"partitions","shownAs":"partition"},"cause":{"errorCode":10},"sinceMs":5,` +
  `"described":[{"subject":{"kind":"topic","name":"orders"},"partition":0,"isRejected":true,"message":"m",` +
  `"remedies":[{"text":"t","command":["c"]}]}],"named":[{"subject":{"kind":"topic","name":"orders"},"partition":1}],` +
  `"omitted":2}],"leftOut":[{"topic":"orders","records":12,"sinceMs":6,"isDeadLettered":true}],` +
  `"groups":{"listed":[{"group":"g","ready":false,"behindRecords":3,"partitions":{"ahead":1}}],"behindBelow":1000}}`

it("a process's report keeps its bytes", () => {
  assert.deepStrictEqual(ProcessReportRecord.make(["p"], REPORT), [KEY, VALUE])
  assert.deepStrictEqual(ProcessReportRecord.get(new Map([[KEY, VALUE]]), ["p"]), REPORT)
})

it("a report of failing transforms keeps its bytes", () => {
  const report = { causes: [], leftOut: [], failingTransforms: [{ name: "tier", hasWorked: false }] }
  const value = `{"causes":[],"leftOut":[],"failingTransforms":[{"name":"tier","hasWorked":false}]}`
  assert.deepStrictEqual(ProcessReportRecord.make(["p"], report), [KEY, value])
  assert.deepStrictEqual(ProcessReportRecord.get(new Map([[KEY, value]]), ["p"]), report)
})

const toCause = (owner: string, shownAs: string, more = "") =>
  `{"owner":{"name":"${owner}","shownAs":"${shownAs}"},${more}"sinceMs":5,` +
  `"described":[{"message":"m","remedies":[]}],"named":[],"omitted":0}`

it.each([
  [toCause("partitions", "partition"), "partition-blocked", "problem"],
  [toCause("refresh", "stall"), "flow-blocked", "problem"],
  [toCause("acls", "task"), "task-failed", "risk"],
  [toCause("masks", "task", `"code":"mask-path-unmatched","severity":"risk",`), "mask-path-unmatched", "risk"],
  [toCause("refresh", "stall", `"code":"of-a-later-release","severity":"problem",`), "flow-blocked", "problem"]
])("the stored cause %s has the code %s", (cause, code, severity) => {
  const report = ProcessReportRecord.get(new Map([[KEY, `{"causes":[${cause}],"leftOut":[]}`]]), ["p"])!
  const [finding] = listReportedProblems(report, "f", "b")
  assert.deepInclude(finding, { code, severity, subject: { kind: "flow", name: "f" }, message: "m", instance: "b" })
})

it("a verdict of 0.12.0 opens whole", () => {
  const value = `[{"code":"sync-stalled","severity":"problem","subject":{"kind":"flow","name":"f"},"message":"m",` +
    `"records":null,"remedies":[{"text":"t"}],"cause":{"errorCode":29,"followsOutage":true,"task":"acls"},` +
    `"outcome":"stops","allow":null,"foundAtMs":1}]`
  assert.deepStrictEqual(readStoredVerdict(new Map([[`["verdict"]`, value]])).listFindings(), JSON.parse(value))
})
