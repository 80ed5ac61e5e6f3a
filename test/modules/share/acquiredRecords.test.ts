import { assert, describe, it } from "@effect/vitest"
import * as fc from "fast-check"
import { type AckPart } from "../../../src/share/ack/ackBatches.ts"
import { HoldTracker, Hold } from "../../../src/share/acquiredRecords.ts"
import { Lease, BufferPool } from "../../../src/util/bufferPool.ts"
import * as Ranges from "../../../src/util/offsetRanges.ts"

const LOCK_MS = 10_000
const hold = (
  of: {
    readonly first?: number
    readonly last?: number
    readonly atMs?: number
    readonly partition?: number
    readonly lease?: Lease
  } = {}
): Hold =>
  new Hold({
    topic: "t",
    topicId: "id",
    partition: of.partition ?? 0,
    ranges: [{ first: of.first ?? 0, last: of.last ?? 99, deliveryCount: 1 }],
    records: Buffer.alloc(0),
    broker: 1,
    requestedAtMs: of.atMs ?? 0,
    acquiredAtMs: (of.atMs ?? 0) + 400,
    lockTimeoutMs: LOCK_MS,
    generation: 0,
    lease: of.lease ?? null
  })

const range = fc.tuple(fc.integer({ min: -5, max: 104 }), fc.integer({ min: 0, max: 30 })).map(([first, more]) => ({
  first,
  last: first + more
}))
const operation = fc.record({
  kind: fc.constantFrom("take", "settle", "release", "lose", "forget"),
  range,
  pick: fc.nat()
})

describe("a hold", () => {
  it("tracks each offset as held, being acknowledged or gone under any sequence of operations", async () => {
    await fc.assert(fc.property(fc.array(operation, { maxLength: 40 }), (operations) => {
      const it = hold()
      const held = new Set(Array.from({ length: 100 }, (_, o) => o))
      const underWay: Array<AckPart> = []
      for (const { kind, pick, range: r } of operations) {
        const offsets = Array.from({ length: r.last - r.first + 1 }, (_, i) => r.first + i)
        const part =
          underWay.splice(pick % Math.max(1, underWay.length), kind === "settle" || kind === "release" ? 1 : 0)[0]
        switch (kind) {
          case "take": {
            const { missing, taken } = it.take([{ ...r, type: "accept" }])
            assert.strictEqual(Ranges.size(taken), offsets.filter((o) => held.has(o)).length)
            assert.strictEqual(Ranges.size(taken) + Ranges.size(missing), offsets.length)
            for (const o of offsets) held.delete(o)
            underWay.push(...taken)
            break
          }
          case "settle":
            if (part !== undefined) it.finishAck(part)
            break
          case "release":
            if (part === undefined) break
            it.restore(part)
            for (let o = part.first; o <= part.last; o++) held.add(o)
            break
          case "lose":
            it.lose([r], "why")
            for (const o of offsets) held.delete(o)
            break
          case "forget":
            it.forget([r])
            for (const o of offsets) held.delete(o)
        }
        assert.deepStrictEqual(it.held, Ranges.rangeSet([...held].map((o) => ({ first: o, last: o }))))
        assert.strictEqual(it.taken, Ranges.size(underWay))
      }
      assert.strictEqual(it.isResolved, held.size === 0 && underWay.length === 0)
    }))
  })

  it("takes an offset once if an acknowledgement lists it twice", () => {
    const { missing, taken } = hold().take([
      { first: 0, last: 9, type: "accept" },
      { first: 5, last: 12, type: "release" }
    ])
    assert.deepStrictEqual(taken, [{ first: 0, last: 9, type: "accept" }, { first: 10, last: 12, type: "release" }])
    assert.deepStrictEqual(missing, [{ first: 5, last: 9, type: "release" }])
  })
  it("reports the first reason for a loss", () => {
    const it = hold()
    it.lose([{ first: 0, last: 1 }], "the lock ran out")
    it.loseAll("closed")
    assert.strictEqual(it.lostWhy, "the lock ran out")
  })
})

describe("the holds of a session", () => {
  it("renewal is due at half the lock duration, counted from the request", () => {
    const book = new HoldTracker()
    book.add(hold({ atMs: 1000 }))
    assert.strictEqual(book.nextDueMs(true), 6000)
    assert.strictEqual(book.renewals(5999).length, 0)
    assert.strictEqual(book.renewals(6000).length, 1)
  })
  it("holds that are nearly due are renewed together, recent ones are not", () => {
    const book = new HoldTracker()
    const [due, nearly, young] = [hold({ atMs: 0 }), hold({ atMs: 1000 }), hold({ atMs: 4000 })]
    for (const h of [due, nearly, young]) book.add(h)
    assert.deepStrictEqual(book.renewals(5000), [due, nearly])
  })
  it("offsets that are acknowledged or being acknowledged need no renewal", () => {
    const book = new HoldTracker()
    const it = hold()
    book.add(it)
    it.take([{ first: 0, last: 99, type: "accept" }])
    assert.deepStrictEqual(book.renewals(LOCK_MS), [])
    assert.strictEqual(book.nextDueMs(true), Infinity)
  })
  it("without renewal, nothing is due until the lock expires and the hold is lost", () => {
    const book = new HoldTracker()
    const it = hold()
    book.add(it)
    assert.strictEqual(book.nextDueMs(false), LOCK_MS)
    assert.deepStrictEqual(book.expire(LOCK_MS - 1), [])
    assert.deepStrictEqual(book.expire(LOCK_MS), [{ hold: it, ranges: [{ first: 0, last: 99 }] }])
    assert.isTrue(it.lost)
    assert.isTrue(book.isEmpty)
  })
  it("a renewed lock is counted from the renewal request", () => {
    const book = new HoldTracker()
    const it = hold()
    book.add(it)
    it.renewed(5000, LOCK_MS)
    assert.deepStrictEqual(book.expire(14_999), [])
    assert.strictEqual(book.nextDueMs(true), 10_000)
  })
  it("a lost partition leaves the others held", () => {
    const book = new HoldTracker()
    const [gone, stays] = [hold({ partition: 0 }), hold({ partition: 1 })]
    book.add(gone)
    book.add(stays)
    assert.deepStrictEqual(book.loseAll("moved", { topicId: "id", partition: 0 }).map(({ hold }) => hold), [gone])
    assert.deepStrictEqual([gone.lost, stays.lost, book.holds.size], [true, false, 1])
  })
  it("acknowledged offsets do not count as lost", () => {
    const book = new HoldTracker()
    const [expired, lost] = [hold(), hold({ partition: 1, atMs: 1 })]
    for (const one of [expired, lost]) {
      book.add(one)
      for (const part of one.take([{ first: 0, last: 89, type: "accept" }]).taken) one.finishAck(part)
    }
    const ranges = [{ first: 90, last: 99 }]
    assert.deepStrictEqual(book.expire(LOCK_MS), [{ hold: expired, ranges }])
    assert.deepStrictEqual(book.loseAll("session lost"), [{ hold: lost, ranges }])
  })
  it("a hold is kept until its in-flight acknowledgement completes", () => {
    const book = new HoldTracker()
    const it = hold()
    book.add(it)
    const { taken } = it.take([{ first: 0, last: 9, type: "accept" }])
    book.loseAll("session lost")
    assert.isFalse(book.isEmpty)
    for (const part of taken) it.finishAck(part)
    book.sweep()
    assert.isTrue(book.isEmpty)
  })
  it("a redelivery drops exactly the redelivered offsets from older holds", () => {
    const book = new HoldTracker()
    const [before, elsewhere] = [hold({ partition: 0 }), hold({ partition: 1 })]
    book.add(before)
    book.add(elsewhere)
    const again = hold({ partition: 0, first: 90, last: 112 })
    assert.deepStrictEqual(book.supersede(again).map(({ ranges }) => ranges), [[{ first: 90, last: 99 }]])
    assert.deepStrictEqual(
      [before.held, elsewhere.held, again.held],
      [[{ first: 0, last: 89 }], [{ first: 0, last: 99 }], [{ first: 90, last: 112 }]]
    )
    assert.deepStrictEqual([before.lost, elsewhere.lost], [true, false])
  })
})

describe("a response buffer", () => {
  it("is reused only after all records of all its partitions are finished", () => {
    const memory = new BufferPool()
    const answer = memory.take(100_000)
    const lease = new Lease(memory, answer.buffer)
    const [one, other] = [hold({ lease }), hold({ lease, partition: 1 })]
    one?.finish([{ first: 0, last: 99 }])
    // Offsets that are already finished or were never acquired have no effect.
    one?.finish([{ first: 0, last: 99 }])
    other?.finish([{ first: 0, last: 49 }, { first: 100, last: 200 }])
    other?.finish([{ first: 0, last: 49 }])
    assert.lengthOf(answer, 100_000)
    other?.finish([{ first: 50, last: 99 }])
    assert.lengthOf(answer, 0)
  })
})
