import { assert, describe, it } from "@effect/vitest"
import { describeGap, GapWatch, type GapSample } from "../../../../src/mirror/state/progress/sourceGaps.ts"

const look = (over: Partial<GapSample> = {}): GapSample => ({
  topic: "orders",
  partition: 0,
  groupStart: 100,
  left: 400,
  logStart: 0,
  highWatermark: 500,
  acknowledged: [],
  ...over
})

describe("what the source drops before a share group has done with it", () => {
  it("nothing is said while the log begins at or below the group's position, nor of a group that has not begun", () => {
    const watch = new GapWatch()
    assert.isNull(watch.check(look()))
    assert.isNull(watch.check(look({ logStart: 100 })))
    assert.isNull(watch.check(look({ groupStart: null, left: null, logStart: 300 })))
  })

  it("at the start, what is left tells the records: 400 left of which 200 are still there", () => {
    const gap = new GapWatch().check(look({ logStart: 300 }))
    assert.deepStrictEqual(gap, { topic: "orders", partition: 0, from: 100, to: 300, atLeast: 200, atMost: 200 })
  })

  it("a start offset that only lags behind (all is done) is no gap", () => {
    assert.isNull(new GapWatch().check(look({ left: 0, logStart: 300 })))
  })

  it("where done records above hide some below, the count has two bounds", () => {
    const gap = new GapWatch().check(look({ left: 250, logStart: 300 }))
    assert.deepInclude(gap, { atLeast: 50, atMost: 200 })
  })

  it("brokers that do not tell what is left: perhaps, never certainly", () => {
    assert.deepInclude(new GapWatch().check(look({ left: null, logStart: 300 })), { atLeast: 0, atMost: 200 })
  })

  it("while it runs, what this process has not acknowledged is the gap, also when the group has moved on by itself", () => {
    const watch = new GapWatch()
    watch.advance("orders", 0, 100)
    const gap = watch.check(look({
      groupStart: 300,
      left: 200,
      logStart: 300,
      acknowledged: [{ first: 100, last: 149 }, { first: 300, last: 399 }]
    }))
    assert.deepInclude(gap, { from: 100, to: 300, atLeast: 150, atMost: 150 })
  })

  it("what the group has passed and gone on from may have been no records: of aborted transactions, or compacted", () => {
    const watch = new GapWatch()
    watch.advance("orders", 0, 100)
    const acknowledged = [{ first: 100, last: 149 }, { first: 200, last: 249 }]
    const found = { groupStart: 300, left: 200, acknowledged }
    assert.deepInclude(watch.check(look({ ...found, logStart: 250 })), { atLeast: 0, atMost: 50 })
    assert.deepInclude(watch.check(look({ ...found, logStart: 300 })), { atLeast: 50, atMost: 100 })
  })

  it("a log that retention eats behind a group that keeps up is none", () => {
    const watch = new GapWatch()
    watch.advance("orders", 0, 100)
    assert.isNull(watch.check(look({ groupStart: 450, logStart: 300, acknowledged: [{ first: 90, last: 449 }] })))
  })

  it("is told once, and again when it grows", () => {
    const watch = new GapWatch()
    assert.isNotNull(watch.check(look({ logStart: 300 })))
    watch.advance("orders", 0, 300)
    assert.isNull(watch.check(look({ logStart: 300 })))
    assert.deepInclude(watch.check(look({ groupStart: 350, logStart: 350 })), { from: 300, to: 350 })
  })

  it("reads as one sentence with topic, partition, offsets and count", () => {
    const gap = { topic: "orders", partition: 3, from: 10, to: 20, atLeast: 10, atMost: 10 }
    assert.strictEqual(
      describeGap(gap),
      "orders-3: the source no longer has offsets 10 to 19. They were deleted before the flow had read them all, so up to 10 records may be missing on the target"
    )
    assert.match(describeGap({ ...gap, atLeast: 0 }), /\(up to 10 records\) was not mirrored could not be determined/)
  })
})
