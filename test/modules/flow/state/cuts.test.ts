/** Which cuts are current, and which may be followed by records that only the target has. */
import { assert, it } from "vitest"
import {
  isCutIn,
  listCurrentCuts,
  listCuts,
  listCutsWithRecords,
  listOpenCuts,
  listPastCuts,
  listResumedCuts,
  mayPassOtherFlow,
  planCut,
  planPassing,
  planPassingOtherFlow
} from "../../../../src/flow/state/cuts.ts"
import { ZERO_UUID } from "../../../../src/kafka/wire/protocol/schema.ts"
import { command, COPY, cutAt, NEW_COPY, store } from "./records.ts"

const PROMOTED = [command("promote"), planCut(cutAt(1))]
const RESUMED = [...PROMOTED, command("resume", 2)]

it("a cut is current while its promotion lasts, and outlives it", () => {
  const summarize = (records: ReturnType<typeof store>) => [listCurrentCuts(records), listPastCuts(records)]
  assert.deepStrictEqual(summarize(store(...PROMOTED)), [[cutAt(1)], []])
  assert.deepStrictEqual(summarize(store(...RESUMED)), [[], [cutAt(1)]])
  assert.deepStrictEqual(summarize(store(...RESUMED, command("promote", 3), planCut(cutAt(3)))), [
    [cutAt(3)],
    [cutAt(1)]
  ])
})

it("a repeated promotion keeps its cut, unless stranded records were copied after it", () => {
  assert.lengthOf(listCurrentCuts(store(...PROMOTED, command("promote", 2))), 1)
  assert.isEmpty(listCurrentCuts(store(...PROMOTED, command("copy stranded", 2), command("promote", 3))))
})

it("cuts are listed by their versions, whatever their order in the log", () => {
  const records = store([10, 2, 9].map((version) => planCut(cutAt(version))))
  assert.deepStrictEqual(listCuts(records).map(({ version }) => version), [2, 9, 10])
})

it.each(
  [
    { why: null, isOpen: true, hasRecords: true },
    { why: "allowed", isOpen: false, hasRecords: true },
    { why: "empty", isOpen: false, hasRecords: false },
    { why: "reversed", isOpen: false, hasRecords: false }
  ] as const
)(
  "a cut whose passing is $why holds group sync: $isOpen, and may have records after it: $hasRecords",
  ({ hasRecords, isOpen, why }) => {
    const passing = why === null ? [] : planPassing(cutAt(1), why)
    const records = store(...RESUMED, passing)
    assert.lengthOf(listOpenCuts(records), Number(isOpen))
    assert.lengthOf(listCutsWithRecords(records), Number(hasRecords))
    assert.lengthOf(listResumedCuts(records), Number(hasRecords))
    assert.isEmpty(listResumedCuts(store(...PROMOTED, passing)))
  }
)

it("a cut stays in a topic that an upgrade gives an id, but not in a recreated one", () => {
  assert.isTrue(isCutIn({ ...cutAt(1), targetId: ZERO_UUID }, COPY))
  assert.isFalse(isCutIn(cutAt(1), NEW_COPY))
  assert.isFalse(isCutIn(cutAt(1), { ...COPY, name: "clicks" }))
})

it("passing another flow's records opens none of this flow's cuts", () => {
  const records = store(...RESUMED, planPassingOtherFlow("orders"))
  assert.deepStrictEqual(["orders", "clicks"].map((topic) => mayPassOtherFlow(records, topic)), [true, false])
  assert.deepStrictEqual(listOpenCuts(records), [cutAt(1)])
})
