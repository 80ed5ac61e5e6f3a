/** Up to which source offsets a flow has run with less than its full guarantee. */
import { assert, it } from "vitest"
import {
  findUnmappedMode,
  planUnmappedEnd,
  planUnmappedHeartbeat,
  planUnmappedLeave,
  planUnorderedEnd,
  planUnorderedPeriod,
  readPeriods,
  UnmappedModeRecord
} from "../../../../src/flow/state/periods.ts"
import { assertFields } from "../../../kit/assertFields.ts"
import { ORDERS, store } from "./records.ts"

type Mode = "share" | "consumer"

const runWithoutMap = (mode: Mode) => (records: ReturnType<typeof store>) =>
  planUnmappedHeartbeat(records, { id: mode, mode, count: 1 })

const endAt = (mode: Mode, end: number) => planUnmappedEnd(mode, [{ ...ORDERS, ends: [end] }])

const readEnds = (...steps: Parameters<typeof store>) => readPeriods(store(...steps), ORDERS)(0)

it("a flow that has always had its guarantee has no period", () => {
  assert.deepStrictEqual(readEnds(), { unordered: 0, unmapped: 0, unmappedInShareMode: 0 })
})

it("an unmapped period covers every offset until its end is stored, also after its process has left", () => {
  assertFields(readEnds(runWithoutMap("consumer"), planUnmappedLeave("consumer")), {
    unmapped: Infinity,
    unmappedInShareMode: 0
  })
  assertFields(readEnds(runWithoutMap("consumer"), endAt("consumer", 8)), { unmapped: 8, unmappedInShareMode: 0 })
})

it("a later period in consumer mode keeps the end of one in share mode", () => {
  const ends = readEnds(runWithoutMap("share"), endAt("share", 5), runWithoutMap("consumer"), endAt("consumer", 8))
  assertFields(ends, { unmapped: 8, unmappedInShareMode: 5 })
})

it("a period is in share mode if any of its processes is, or if its mode is unknown", () => {
  const steps = [runWithoutMap("share"), runWithoutMap("consumer")]
  const stores = [store(...steps), store(...steps.toReversed()), store(UnmappedModeRecord.make([], "later"))]
  assert.deepStrictEqual(stores.map(findUnmappedMode), ["share", "share", "share"])
})

it("the end of an earlier unordered period does not end the latest", () => {
  const first = [planUnorderedPeriod("first"), planUnorderedEnd(ORDERS, "first", [5])]
  assert.strictEqual(readEnds(first).unordered, 5)
  assert.strictEqual(readEnds(first, planUnorderedPeriod("second")).unordered, Infinity)
})
