/** The bytes of a process's report, which the processes of other releases read. Never change the expected bytes. */
import { assert, it } from "@effect/vitest"
import type { ProcessReport } from "../../src/service/summary/reportFormat.ts"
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
