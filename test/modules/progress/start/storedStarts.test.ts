import { assert, describe, it } from "@effect/vitest"
import { SkipToStartRecord } from "../../../../src/flow/state/topicRecords.ts"
import { planEndOfSkips, planSkipWhileUnstored } from "../../../../src/flow/state/starts.ts"

const KEY = ["mirror", "id"] as const
const SKIPPING = new Map([SkipToStartRecord.make(KEY, [0, 10])])

const toGroupStarts = (offsets: ReadonlyArray<number>) =>
  new Map([["id", offsets.map((startOffset, partition) => ({ partition, startOffset }))]])

describe("skipping to a topic's start", () => {
  it.each([
    { group: "mirror", offsets: [-1, 10], ends: true },
    { group: "mirror", offsets: [10, 9], ends: false },
    { group: "mirror", offsets: [], ends: false },
    { group: "other", offsets: [10, 10], ends: false }
  ])("ends once its group has reached every start: %j", ({ ends, group, offsets }) => {
    const planned = planEndOfSkips(SKIPPING, group, toGroupStarts(offsets))
    assert.deepStrictEqual(planned, ends ? [SkipToStartRecord.tombstone(KEY)] : [])
  })

  it.each([
    { isSkipping: false, offsets: [0, -1, -1], skipsTo: [0, 10, 0] },
    { isSkipping: false, offsets: [0, 3, -1], skipsTo: null },
    { isSkipping: true, offsets: [-1, -1, -1], skipsTo: null }
  ])("begins only where the broker has stored no position: %j", ({ isSkipping, offsets, skipsTo }) => {
    const topic = { sourceId: "id", starts: [5, 10, null] }
    const planned = planSkipWhileUnstored(isSkipping ? SKIPPING : new Map(), "mirror", toGroupStarts(offsets), topic)
    assert.deepStrictEqual(planned, skipsTo === null ? [] : [SkipToStartRecord.make(KEY, skipsTo)])
  })
})
