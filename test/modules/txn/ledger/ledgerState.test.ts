import { assert, describe, it } from "@effect/vitest"
import * as fc from "fast-check"
import { type DoneEntry, type Slot, slotKey } from "../../../../src/txn/ledger/entry.ts"
import { checkClaims, claimsOf, classifyClaim } from "../../../../src/txn/ledger/rules.ts"
import { LedgerState, type DecodedBatch } from "../../../../src/txn/ledger/ledgerState.ts"
import { rangeSet, union } from "../../../../src/util/offsetRanges.ts"

const SLOT: Slot = { clusterId: "source", topicId: "orders-id", partition: 0 }
const KEY = slotKey(SLOT)

const done = (first: number, last: number, version: 1 | 2 = 2, transactionalId = "lane"): DoneEntry => ({
  kind: "done",
  slot: SLOT,
  ranges: [{ first, last }],
  transactionalId,
  transactionVersion: version,
  targets: []
})

/** A ledger's log under construction: each call is the next offset. */
class Log {
  readonly state: LedgerState
  #end = 0
  constructor(state = new LedgerState(0)) {
    this.state = state
    state.setReadyOffset(0)
  }
  #feed(batch: DecodedBatch): number {
    this.state.feed(batch)
    return this.#end++
  }
  entry(producerId: number, epoch: number, entry: DoneEntry): number {
    const at = { baseOffset: this.#end, lastOffset: this.#end }
    return this.#feed({
      kind: "data",
      ...at,
      producerId,
      epoch,
      transactional: true,
      entries: [{ offset: this.#end, size: 50, entry }]
    })
  }
  marker(producerId: number, epoch: number, outcome: "commit" | "abort"): number {
    return this.#feed({
      kind: "marker",
      baseOffset: this.#end,
      lastOffset: this.#end,
      producerId,
      epoch,
      commit: outcome === "commit"
    })
  }
  snapshot(first: number, last: number, decidedBelow = 0): number {
    const entry = { kind: "snapshot" as const, decidedBelow, slots: [{ slot: SLOT, done: [{ first, last }] }] }
    return this.#feed({
      kind: "data",
      baseOffset: this.#end,
      lastOffset: this.#end,
      producerId: -1,
      epoch: -1,
      transactional: false,
      entries: [{ offset: this.#end, size: 50, entry }]
    })
  }
}

const claims = (first: number, last: number) =>
  claimsOf("source", [{ topic: "orders", topicId: "orders-id", partition: 0, first, last }])

describe("the ledger state", () => {
  it("marks offsets as done only when it reads the COMMIT marker", () => {
    const log = new Log()
    log.entry(7, 3, done(0, 9))
    assert.deepStrictEqual(log.state.done(KEY), [])
    assert.lengthOf(log.state.open, 1)
    log.marker(7, 4, "commit")
    assert.deepStrictEqual(log.state.done(KEY), [{ first: 0, last: 9 }])
    assert.lengthOf(log.state.open, 0)
  })

  it("discards the entries of an aborted transaction", () => {
    const log = new Log()
    log.entry(7, 3, done(0, 9))
    log.marker(7, 4, "abort")
    assert.deepStrictEqual([log.state.done(KEY), log.state.open], [[], []])
  })

  it("ignores a delayed duplicate of the previous marker under transaction version 2", () => {
    const log = new Log()
    log.entry(7, 3, done(0, 9))
    log.marker(7, 4, "commit")
    log.entry(7, 4, done(10, 19))
    log.marker(7, 4, "commit")
    assert.deepStrictEqual(log.state.done(KEY), [{ first: 0, last: 9 }])
    assert.lengthOf(log.state.open, 1)
    log.marker(7, 5, "abort")
    assert.lengthOf(log.state.open, 0)
  })

  it("accepts a marker with the same epoch or a bumped one under transaction version 1", () => {
    const log = new Log()
    log.entry(7, 3, done(0, 9, 1))
    log.marker(7, 3, "commit")
    log.entry(7, 3, done(10, 19, 1))
    log.marker(7, 4, "abort")
    assert.deepStrictEqual([log.state.done(KEY), log.state.open], [[{ first: 0, last: 9 }], []])
  })

  it("ignores markers of other producers and older epochs", () => {
    const log = new Log()
    log.entry(7, 3, done(0, 9, 1))
    log.marker(8, 9, "commit")
    log.marker(7, 2, "commit")
    assert.lengthOf(log.state.open, 1)
  })

  it("merges snapshots without removing done offsets", () => {
    const log = new Log()
    log.entry(7, 3, done(0, 9))
    log.marker(7, 4, "commit")
    log.snapshot(20, 29)
    assert.deepStrictEqual(log.state.done(KEY), [{ first: 0, last: 9 }, { first: 20, last: 29 }])
  })

  it("is ready only after reading to the end offset that was seen after its creation", () => {
    const log = new Log()
    log.state.setReadyOffset(2)
    log.entry(7, 3, done(0, 9))
    assert.isFalse(log.state.ready)
    log.marker(7, 4, "commit")
    assert.isTrue(log.state.ready)
  })

  it("reports the log as decided up to its first undecided entry", () => {
    const log = new Log()
    log.entry(7, 3, done(0, 9))
    const open = log.entry(8, 0, done(10, 19))
    log.marker(7, 4, "commit")
    assert.strictEqual(log.state.decidedBelow, open)
    log.marker(8, 1, "abort")
    assert.strictEqual(log.state.decidedBelow, log.state.next)
  })

  it("skips the records of a batch that precede the log start offset", () => {
    const state = new LedgerState(5)
    const entries = [4, 5].map((offset) => ({ offset, size: 1, entry: done(offset * 10, offset * 10) }))
    state.feed({ kind: "data", baseOffset: 4, lastOffset: 5, producerId: 7, epoch: 0, transactional: true, entries })
    assert.deepStrictEqual(state.open.map(({ offset }) => offset), [5])
  })

  it("rejects non-transactional DONE entries and transactional snapshots", () => {
    const entry = { kind: "data" as const, baseOffset: 0, lastOffset: 0, producerId: 7, epoch: 0 }
    assert.throws(
      () =>
        new LedgerState(0).feed({
          ...entry,
          transactional: false,
          entries: [{ offset: 0, size: 1, entry: done(0, 0) }]
        }),
      /not part of a transaction/
    )
    const snapshot = { kind: "snapshot" as const, decidedBelow: 0, slots: [] }
    assert.throws(
      () =>
        new LedgerState(0).feed({ ...entry, transactional: true, entries: [{ offset: 0, size: 1, entry: snapshot }] }),
      /part of a transaction/
    )
  })

  it("is the same after a snapshot of any prefix plus the rest as after the whole log", async () => {
    const step = fc.record({
      producer: fc.nat(2),
      first: fc.nat(30),
      length: fc.nat(4),
      outcome: fc.constantFrom("commit" as const, "abort" as const, "open" as const)
    })
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 25 }), fc.double({ min: 0, max: 1, noNaN: true }), (steps, share) => {
        const whole = new Log()
        const batches: Array<DecodedBatch> = []
        const epochs = [0, 0, 0]
        const open = new Set<number>()
        const push = (batch: DecodedBatch): void => {
          batches.push(batch)
          whole.state.feed(batch)
        }
        for (const { first, length, outcome, producer } of steps) {
          if (!open.has(producer)) {
            const at = { baseOffset: batches.length, lastOffset: batches.length }
            push({
              kind: "data",
              ...at,
              producerId: producer,
              epoch: epochs[producer] as number,
              transactional: true,
              entries: [{ offset: batches.length, size: 9, entry: done(first, first + length) }]
            })
            open.add(producer)
          }
          if (outcome === "open") continue
          epochs[producer] = (epochs[producer] as number) + 1
          push({
            kind: "marker",
            baseOffset: batches.length,
            lastOffset: batches.length,
            producerId: producer,
            epoch: epochs[producer] as number,
            commit: outcome === "commit"
          })
          open.delete(producer)
        }
        const until = Math.floor(share * batches.length)
        const before = new LedgerState(0)
        for (const batch of batches.slice(0, until)) before.feed(batch)
        const { decidedBelow, slots } = before.snapshotContent
        const rebuilt = new LedgerState(decidedBelow)
        for (const batch of batches.slice(decidedBelow)) rebuilt.feed(batch)
        const snapshot = { kind: "snapshot" as const, decidedBelow, slots }
        rebuilt.feed({
          kind: "data",
          baseOffset: batches.length,
          lastOffset: batches.length,
          producerId: -1,
          epoch: -1,
          transactional: false,
          entries: [{ offset: batches.length, size: 9, entry: snapshot }]
        })
        assert.deepStrictEqual(rebuilt.done(KEY), whole.state.done(KEY))
        assert.deepStrictEqual(rebuilt.open.map(({ offset }) => offset), whole.state.open.map(({ offset }) => offset))
      })
    )
  })
})

describe("classifying acquired offsets (R3)", () => {
  it("puts each offset in exactly one of done, wait and ours", () => {
    const log = new Log()
    log.entry(7, 3, done(5, 9))
    log.marker(7, 4, "commit")
    log.entry(8, 0, done(8, 12))
    log.entry(9, 0, done(30, 40))
    const [claim] = claims(0, 20)
    assert.isDefined(claim)
    const sorted = classifyClaim(log.state, claim)
    assert.deepStrictEqual(sorted.done, [{ first: 5, last: 9 }])
    assert.deepStrictEqual(sorted.wait, [{ first: 10, last: 12 }])
    assert.deepStrictEqual(sorted.ours, [{ first: 0, last: 4 }, { first: 13, last: 20 }])
    assert.deepStrictEqual(sorted.blockingEntries.map(({ producerId }) => producerId), [8])
  })

  it("treats a recreated topic as a different topic", () => {
    const log = new Log()
    log.snapshot(0, 99)
    const [claim] = claimsOf("source", [{ topic: "orders", topicId: "another-id", partition: 0, first: 0, last: 9 }])
    assert.isDefined(claim)
    assert.deepStrictEqual(classifyClaim(log.state, claim).ours, [{ first: 0, last: 9 }])
  })

  it("uses the topic name if the source has no topic ids", () => {
    const [zero] = claimsOf("source", [{
      topic: "orders",
      topicId: "AAAAAAAAAAAAAAAAAAAAAA",
      partition: 0,
      first: 0,
      last: 9
    }])
    assert.strictEqual(zero?.slot.topicId, "orders")
  })
})

describe("the check before a commit (R5)", () => {
  const own = { producerId: 1, epoch: 5 }

  it("allows the commit if no earlier entry overlaps", () => {
    const log = new Log()
    log.entry(2, 0, done(10, 19))
    const x = log.entry(own.producerId, own.epoch, done(0, 9))
    assert.deepStrictEqual(checkClaims(log.state, x, own, claims(0, 9)), { kind: "commit" })
  })

  it("aborts if an earlier overlapping entry is committed", () => {
    const log = new Log()
    log.entry(2, 0, done(9, 12))
    const x = log.entry(own.producerId, own.epoch, done(0, 9))
    log.marker(2, 1, "commit")
    const verdict = checkClaims(log.state, x, own, claims(0, 9))
    assert.strictEqual(verdict.kind, "abort")
    assert.deepStrictEqual(verdict.kind === "abort" ? verdict.committed : null, [{ first: 9, last: 9 }])
  })

  it("waits for earlier undecided entries, including those of sibling lanes and its own older epoch, but never for later ones", () => {
    const log = new Log()
    const sibling = log.entry(2, 0, done(9, 12))
    const older = log.entry(own.producerId, own.epoch - 1, done(0, 0))
    const x = log.entry(own.producerId, own.epoch, done(0, 9))
    log.entry(3, 0, done(0, 9))
    const verdict = checkClaims(log.state, x, own, claims(0, 9))
    assert.deepStrictEqual(verdict.kind === "wait" ? verdict.entries.map(({ offset }) => offset) : verdict, [
      sibling,
      older
    ])
  })

  it("agrees with a naive reading of any log", async () => {
    const event = fc.record({
      producer: fc.integer({ min: 2, max: 4 }),
      first: fc.nat(12),
      length: fc.nat(3),
      outcome: fc.constantFrom("commit" as const, "abort" as const, null)
    })
    await fc.assert(fc.property(fc.array(event, { maxLength: 12 }), fc.nat(12), (events, first) => {
      const log = new Log()
      let committed = rangeSet([])
      const undecided: Array<{ readonly first: number; readonly last: number }> = []
      const busy = new Set<number>()
      for (const { first: from, length, outcome, producer } of events) {
        if (busy.has(producer)) continue
        log.entry(producer, log.state.next, done(from, from + length))
        const range = { first: from, last: from + length }
        if (outcome === null) {
          busy.add(producer)
          undecided.push(range)
        } else {
          log.marker(producer, log.state.next + 1, outcome)
          if (outcome === "commit") committed = union(committed, rangeSet([range]))
        }
      }
      const x = log.entry(own.producerId, own.epoch, done(first, first + 2))
      const hits = (range: { readonly first: number; readonly last: number }): boolean =>
        range.first <= first + 2 && range.last >= first
      const expected = committed.some(hits) ? "abort" : undecided.some(hits) ? "wait" : "commit"
      assert.strictEqual(checkClaims(log.state, x, own, claims(first, first + 2)).kind, expected)
    }))
  })
})

describe("the outcome of a transaction whose producer has run later ones", () => {
  for (const version of [1, 2] as const) {
    it(`is ${version === 2 ? "determined by its epoch" : "uncertain if other transactions shared its epoch"}`, () => {
      const log = new Log()
      const bump = version - 1
      const end = (epoch: number, first: number, outcome: "commit" | "abort") => {
        log.entry(7, epoch, done(first, first, version))
        log.marker(7, epoch + bump, outcome)
      }
      end(3, 0, "commit")
      end(3 + bump, 1, "abort")
      end(5, 2, "commit")
      assert.strictEqual(log.state.outcomeOf(7, 3), version === 2 ? "committed" : "unsure")
      assert.strictEqual(log.state.outcomeOf(7, 5), "committed")
      assert.isNull(log.state.outcomeOf(7, 4))
    })
  }
})

it("remembers the outcome of each epoch of a producer that skips every second one (R17)", () => {
  const log = new Log()
  for (const [epoch, outcome] of [[0, "commit"], [2, "commit"], [4, "abort"], [6, "commit"], [7, "commit"]] as const) {
    log.entry(1, epoch, done(epoch, epoch))
    log.marker(1, epoch + 1, outcome)
  }
  const committed = [0, 1, 2, 3, 4, 5, 6, 7, 8].filter((epoch) => log.state.outcomeOf(1, epoch) === "committed")
  assert.deepStrictEqual(committed, [0, 2, 6, 7])
})

it("remembers the transaction version of each epoch with a committed, aborted or undecided entry", () => {
  const log = new Log()
  log.entry(1, 0, done(0, 0, 1))
  log.marker(1, 0, "commit")
  log.entry(1, 1, done(1, 1, 1))
  log.marker(1, 1, "abort")
  log.entry(1, 2, done(2, 2, 2))
  log.marker(1, 3, "abort")
  log.entry(1, 4, done(3, 3, 2))
  assert.deepStrictEqual([0, 1, 2, 3, 4].map((epoch) => log.state.versionOf(1, epoch)), [1, 1, 2, null, 2])
})
