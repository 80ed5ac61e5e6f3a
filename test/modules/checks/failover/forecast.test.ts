import { assert, it } from "vitest"
import { IN_FLIGHT } from "../../../../src/offsets/bounds.ts"
import { forecastFindings } from "../../../../src/checks/failover/forecast.ts"
import { makeGroup, makeSnapshot, summarize } from "./snapshots.ts"

const EXACT = {
  group: "app",
  topic: "orders",
  partition: 1,
  state: "behind",
  reason: null,
  ahead: null,
  isMirrored: true,
  exact: true,
  readAgain: 0,
  targetPosition: 5
}
const AHEAD = { ...EXACT, partition: 0, state: "unmapped", reason: IN_FLIGHT, isMirrored: false, exact: false }

it.each([
  [{}, []],
  [{ state: "unmapped" }, ["group-not-movable app"]],
  [{ state: "failed", isMirrored: false }, ["group-not-movable app"]],
  [{ readAgain: 3 }, ["group-rereads app 3"]]
])(
  "a running group that is ahead of the flow in one partition, with %j in another, is warned of %j",
  (changes, expected) => {
    const groups = {
      groups: [makeGroup({ orders: [9, 5] }, { empty: false })],
      offsets: [AHEAD, { ...EXACT, ...changes }]
    }
    const { lasting, likely } = forecastFindings(makeSnapshot({ groups }))
    assert.deepStrictEqual([summarize(lasting), summarize(likely)], [[], expected])
  }
)
