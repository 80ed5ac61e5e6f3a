/** The stored format of map records: its bytes never change, and unknown formats give a clear error. */
import { assert, describe, it } from "vitest"
import * as fc from "fast-check"
import { decodeMapRecord, encodeMapRecord, type MapRecord } from "../../../src/offsets/record.ts"
import { snapshotRecords } from "../../../src/offsets/splitRecords.ts"
import { OffsetMap } from "../../../src/offsets/offsetMap.ts"
import { exactRun, looseRun } from "../../../src/offsets/run.ts"
import { Runs } from "../../../src/offsets/runs.ts"
import { rangeSet } from "../../../src/util/offsetRanges.ts"

const ID = "AAECAwQFBgcICQoLDA0ODw"

const note: MapRecord = {
  clusterId: "c",
  sources: [{
    topicId: ID,
    partition: 3,
    done: [{ first: 10, last: 299 }],
    targets: [{ topic: "east.t", partition: 3, runs: [looseRun(10, 5, 2, 9), exactRun(20, 280, 400)] }]
  }]
}

const arbitrary: fc.Arbitrary<MapRecord> = fc.record({
  clusterId: fc.string({ maxLength: 10 }),
  sources: fc.array(
    fc.record({
      topicId: fc.constantFrom(ID, "orders"),
      partition: fc.nat(1_000),
      done: fc.array(fc.tuple(fc.nat(1e9), fc.nat(100))).map((list) =>
        rangeSet(list.map(([first, size]) => ({ first, last: first + size })))
      ),
      targets: fc.array(
        fc.record({
          topic: fc.string({ minLength: 1, maxLength: 20 }),
          partition: fc.nat(1_000),
          runs: fc.array(
            fc.tuple(fc.nat(2 ** 40), fc.integer({ min: 1, max: 1_000 }), fc.nat(2 ** 40), fc.nat(50), fc.boolean())
          )
            .map((list) => {
              const runs = new Runs()
              for (const [at, count, to, more, loose] of list) {
                runs.add(loose ? looseRun(at, count, to, to + more) : exactRun(at, count, to))
              }
              return runs.all
            })
        }),
        { maxLength: 3 }
      )
    }),
    { maxLength: 3 }
  )
})

describe("a map record", () => {
  it("encodes to the bytes of version 1", () => {
    assert.strictEqual(
      encodeMapRecord(note).toString("hex"),
      "01" + "0163" + "01" + "00000102030405060708090a0b0c0d0e0f" + "03" + "01" + "0aa102" + "01" + "06" +
        Buffer.from("east.t").toString("hex") + "03" + "02" + "0a" + "0b" + "04" + "07" + "05" + "b004" + "8c06"
    )
    assert.deepStrictEqual(decodeMapRecord(encodeMapRecord(note)), note)
  })

  it("decodes to what was encoded", async () => {
    await fc.assert(fc.property(arbitrary, (any) => assert.deepStrictEqual(decodeMapRecord(encodeMapRecord(any)), any)))
  })

  it("with a negative target offset is rejected", () => {
    const targets = [{ topic: "east.t", partition: 3, runs: [exactRun(10, 5, -2)] }]
    const corrupt = encodeMapRecord({ ...note, sources: [{ ...note.sources[0], targets }] })
    assert.throws(() => decodeMapRecord(corrupt), /has a negative offset/)
  })

  it("of a newer version or another producer is rejected with a clear error", () => {
    assert.throws(() => decodeMapRecord(Buffer.from([9, 0, 0])), /A newer version wrote it/)
    assert.throws(() => decodeMapRecord(Buffer.from([0, 0, 0])), /Only onceover may write to this topic/)
    assert.throws(() => decodeMapRecord(Buffer.concat([encodeMapRecord(note), Buffer.from([1])])), /1 trailing bytes/)
    assert.throws(() => decodeMapRecord(encodeMapRecord(note).subarray(0, 20)))
  })

  it("survives repeated compaction of the map", async () => {
    await fc.assert(fc.property(fc.array(arbitrary, { maxLength: 5 }), (notes) => {
      const map = new OffsetMap("c")
      for (const one of notes) map.add({ ...one, clusterId: "c" })
      const again = new OffsetMap("c")
      for (const one of [...snapshotRecords(map), ...snapshotRecords(map)]) {
        again.add(decodeMapRecord(encodeMapRecord(one)))
      }
      assert.deepStrictEqual([...snapshotRecords(again)], [...snapshotRecords(map)])
    }))
  })

  it("of another source cluster is ignored", () => {
    const map = new OffsetMap("other")
    map.add(note)
    assert.deepStrictEqual([...map.sources], [])
  })
})
