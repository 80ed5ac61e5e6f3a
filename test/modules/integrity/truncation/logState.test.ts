import { assert, it } from "vitest"
import type { LogVerdict } from "../../../../src/integrity/truncation/judgeLog.ts"
import {
  applyLogEvent,
  type LogEvent,
  type LogState,
  toInitialState
} from "../../../../src/integrity/truncation/logState.ts"

const batchUpTo = (end: number) => ({ lastOffset: end - 1, maxTimestamp: end, crc: end, count: 1 })
const log = { generation: 0, epoch: 3, end: 10, earlier: { epoch: 2, end: 5 }, lastBatch: batchUpTo(10) }
const nextLog = { ...log, epoch: 4, earlier: { epoch: 3, end: 10 } }
const doubtfulLog = { ...log, doubt: { from: 7, to: 10, isTruncated: true } }
const truncation = { from: 7, to: 10, foundIn: 0 }
const passed = { afterMs: 100, batchEpoch: -1, committedEpoch: -1 }

const STATES = {
  new: toInitialState(undefined, 0),
  intact: { kind: "intact", log, passed },
  draining: { kind: "draining", log, passed },
  elected: { kind: "elected", log, passed },
  unchecked: toInitialState(log, 0),
  suspect: { kind: "suspect", log, reported: null, wasShort: true },
  truncated: { kind: "truncated", log, truncation, isGapStored: false, refusal: null },
  doubtful: toInitialState(doubtfulLog, 0)
} satisfies Record<LogState["kind"], LogState>

const deliver = (epoch: number, acquiredAtMs = 200): LogEvent => ({
  kind: "delivery",
  epoch,
  end: 12,
  lastBatch: batchUpTo(12),
  acquiredAtMs
})
const conclude = (verdict: LogVerdict) => (before: LogState): LogEvent => ({
  kind: "verdict",
  verdict,
  before,
  scope: passed
})
const pass = conclude({ kind: "intact", log })
const doubt = conclude({ kind: "doubtful", log: doubtfulLog, mayReuseFrom: 0 })
const REPORT: LogEvent = { kind: "consumer-report", lost: truncation }

// The last column lists the states that the event changes, under the state that each becomes.
it.each<[string, LogEvent | ((before: LogState) => LogEvent), Record<string, string>]>([
  ["no new interruption", { kind: "interruption", atMs: 100 }, {}],
  ["a lost connection", { kind: "interruption", atMs: 150 }, { unchecked: "intact draining elected" }],
  ["a delivery", deliver(3), { unchecked: "draining" }],
  ["a delivery from before the interruption", deliver(3, 50), { draining: "intact" }],
  ["a delivery of a later epoch", deliver(4), { elected: "intact", unchecked: "draining" }],
  ["a delivery past the end of its epoch", deliver(2, 50), { truncated: "intact draining" }],
  ["a poll that the lanes have overtaken", { kind: "lag-poll", epoch: 2, end: 4 }, {}],
  ["a poll of a later epoch", { kind: "lag-poll", epoch: 4, end: 10 }, { elected: "intact", unchecked: "draining" }],
  ["a consumer's report", REPORT, { suspect: "new intact draining elected unchecked" }],
  ["the verdict intact", pass, { intact: "new draining elected unchecked suspect doubtful" }],
  ["the verdict short", conclude({ kind: "short" }), { suspect: "new intact draining elected unchecked" }],
  ["the verdict doubtful", doubt, { doubtful: "new intact draining elected unchecked suspect" }],
  ["the verdict truncated", conclude({ kind: "truncated", truncation, mappedEnd: 10 }), {
    truncated: "new intact draining elected unchecked suspect doubtful"
  }],
  [
    "another process's epoch",
    { kind: "later-log", log: nextLog },
    { unchecked: "new intact draining elected suspect" }
  ],
  [
    "another process's doubt",
    { kind: "later-log", log: doubtfulLog },
    { doubtful: "new intact draining elected unchecked suspect" }
  ],
  ["a replay's order", { kind: "replay-order", refusal: null }, {}]
])("%s", (_, event, expected) => {
  for (const [kind, state] of Object.entries(STATES)) {
    const next = Object.keys(expected).find((to) => expected[to]!.split(" ").includes(kind)) ?? kind
    assert.strictEqual(applyLogEvent(state, typeof event === "function" ? event(state) : event).kind, next, kind)
  }
})

it.each<[string, LogState, LogEvent, typeof pass, string]>([
  ["a consumer's report", STATES.intact, REPORT, pass, "suspect"],
  ["another check's doubt", STATES.unchecked, doubt(STATES.unchecked), pass, "doubtful"],
  ["a refutation", STATES.doubtful, pass(STATES.doubtful), doubt, "intact"],
  ["a batch that it has not seen", STATES.draining, deliver(3, 50), pass, "draining"],
  [
    "records that the new leader lacks",
    STATES.intact,
    deliver(3),
    conclude({ kind: "intact", log: nextLog }),
    "truncated"
  ]
])("a check does not erase %s from while it ran", (_, before, meanwhile, finish, expected) => {
  assert.strictEqual([meanwhile, finish(before)].reduce(applyLogEvent, before).kind, expected)
})

it("a check keeps the progress that the lanes have made meanwhile", () => {
  const state = [deliver(3), pass(STATES.intact)].reduce<LogState>(applyLogEvent, STATES.intact)
  assert.deepStrictEqual(state.log, { ...log, end: 12, lastBatch: batchUpTo(12) })
})

it("one check is enough for a batch whose epoch the broker does not report", () => {
  assert.strictEqual(
    applyLogEvent({ ...STATES.intact, passed: { ...passed, batchEpoch: 4 } }, deliver(4)).kind,
    "intact"
  )
})

it("a replay ends a stored doubt", () => {
  assert.strictEqual(toInitialState(doubtfulLog, 1).kind, "unchecked")
})
