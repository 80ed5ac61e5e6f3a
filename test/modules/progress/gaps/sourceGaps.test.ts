import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { describeSourceGap, findGap, type GapEvidence } from "../../../../src/progress/gaps/sourceGaps.ts"
import { between, union } from "../../../../src/util/offsetRanges.ts"

const AT = { topic: "orders", topicId: "id", partition: 0 }

/** Only a repartition topic needs a cluster. */
const find = (evidence: Partial<GapEvidence>, source = {}) =>
  Effect.runSync(findGap({ cluster: null!, ...source }, AT, { position: 100, logStart: 300, ...evidence }))

describe("a gap at a share group's start offset, which can be stale,", () => {
  const findFirst = (lag: number | null) => find({ shareGroup: { lag, highWatermark: 500 } })

  it("has the lag that the retained offsets do not explain", () => {
    assert.deepStrictEqual(findFirst(400), { ...AT, from: 100, to: 300, atLeast: 200, atMost: 200 })
  })

  it("does not exist if the group has no lag", () => assert.isNull(findFirst(0)))

  it("has two bounds if later offsets may be acknowledged", () => {
    assert.deepInclude(findFirst(250), { atLeast: 50, atMost: 200 })
  })

  it("is never certain if the broker reports no lag", () => {
    assert.deepInclude(findFirst(null), { atLeast: 0, atMost: 200 })
  })
})

describe("a gap at a known position", () => {
  it("does not exist while the flow has processed every deleted offset", () => {
    assert.isNull(find({ logStart: 100 }))
    assert.isNull(find({ done: between(90, 450) }))
  })

  it("has the deleted offsets that are not done", () => {
    const done = union(between(100, 150), between(300, 400))
    assert.deepInclude(find({ done }), { from: 150, to: 300, atLeast: 150, atMost: 150 })
  })

  it("is uncertain before a processed offset, unless the target has rejected a record there", () => {
    const done = union(between(100, 150), between(200, 250))
    assert.deepInclude(find({ done, logStart: 250 }), { atLeast: 0, atMost: 50 })
    assert.deepInclude(find({ done, logStart: 250, rejected: between(160, 161) }), { atLeast: 1, atMost: 50 })
    assert.deepInclude(find({ done }), { atLeast: 50, atMost: 100 })
  })

  it("leaves out accepted offsets, and warns of those that only a replay needed", () => {
    const logged: Array<string> = []
    const gapRules = { listAccounted: () => between(0, 150), listMirroredBefore: () => between(0, 200) }
    const gap = find({}, { gapRules, log: (_, message: string) => logged.push(message) })
    assert.deepInclude(gap, { from: 200, to: 300 })
    assert.match(logged.join(), /150 to 199/)
  })
})

it("a gap's message names the partition, the offsets and the count", () => {
  const gap = { ...AT, partition: 3, from: 10, to: 20, atLeast: 10, atMost: 10 }
  assert.strictEqual(
    describeSourceGap(gap),
    "orders-3: the source no longer has offsets 10 to 19. They were deleted before the flow had read them all, so up to 10 records may be missing on the target"
  )
  assert.match(
    describeSourceGap({ ...gap, atLeast: 0 }),
    /\(up to 10 records\) was not mirrored could not be determined/
  )
})
