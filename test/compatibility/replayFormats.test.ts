/** The bytes that a replay stores, and what readers make of them. Never change the expected bytes. */
import { assert, describe, it } from "@effect/vitest"
import { ReplayRecord, ReplayStartRecord } from "../../src/flow/state/commandRecords.ts"
import { OffsetMap, targetMapOf } from "../../src/offsets/offsetMap.ts"
import { decodeMapRecord, encodeMapRecord, type MapRecord, type SourceEntry } from "../../src/offsets/record.ts"
import { exactRun } from "../../src/offsets/run.ts"
import { snapshotRecords } from "../../src/offsets/splitRecords.ts"
import { decodeEntry, encodeEntry, type LedgerEntry, slotKey } from "../../src/txn/ledger/entry.ts"
import { LedgerState } from "../../src/txn/ledger/ledgerState.ts"
import { startPosition } from "../../src/txn/ledger/positions.ts"
import { snapshotEntries } from "../../src/txn/ledger/snapshots.ts"

const FIRST = { clusterId: "c", topicId: "t", partition: 3 }
const REPLAYED = { ...FIRST, generation: 2 }
const ranges = [{ first: 0, last: 4 }]

const mapRecord = (count: number, target: number, source: number, more: Partial<SourceEntry> = {}): MapRecord => ({
  clusterId: "c",
  sources: [{
    topicId: "t",
    partition: 3,
    ...more,
    done: [{ first: source, last: source + count - 1 }],
    targets: [{ topic: "u", partition: 3, runs: [exactRun(source, count, target)] }]
  }]
})
const REPLAYED_MAP = mapRecord(5, 20, 5, { replay: { generation: 2, keptBelow: 5 } })

const stateOf = (entries: ReadonlyArray<LedgerEntry>): LedgerState => {
  const state = new LedgerState(0)
  for (const [offset, entry] of entries.entries()) {
    const batch = { baseOffset: offset, lastOffset: offset, producerId: 1, epoch: 0, transactional: false }
    state.feed({ ...batch, kind: "data", entries: [{ offset, size: 1, entry }] })
  }
  return state
}

describe("the stored form of a replay", () => {
  it("control records keep their bytes", () => {
    assert.deepStrictEqual(
      ReplayRecord.make(["id", "3"], { generation: 2, requested: "earliest", from: 5, to: 9, earlierTargetId: null }),
      [`["replay","id","3"]`, `{"generation":2,"requested":"earliest","from":5,"to":9,"earlierTargetId":null}`]
    )
    assert.deepStrictEqual(
      ReplayStartRecord.make(["id", "3", "2"], { targetId: "other", targetOffset: 20 }),
      [`["replay-start","id","3","2"]`, `{"targetId":"other","targetOffset":20}`]
    )
  })

  it("ledger entries keep their bytes", () => {
    const golden: ReadonlyArray<readonly [LedgerEntry, string]> = [
      [{ kind: "replay", slots: [{ slot: REPLAYED, done: ranges }] }, "0206 01 0163 010174 03 02 010004"],
      [
        { kind: "done", slot: REPLAYED, ranges, transactionalId: "x", transactionVersion: 2, targets: [] },
        "0201 02 0178 0163 010174 03 02 010004 00"
      ],
      [
        {
          kind: "snapshot",
          decidedBelow: 7,
          slots: [{ slot: REPLAYED, done: [] }, { slot: { ...FIRST, partition: 4 }, done: ranges }]
        },
        "0202 07 02 0163 010174 03 02 00 0163 010174 04 00 010004"
      ]
    ]
    for (const [entry, spaced] of golden) {
      const hex = spaced.replaceAll(" ", "")
      assert.strictEqual(encodeEntry(entry).toString("hex"), hex)
      assert.deepStrictEqual(decodeEntry(Buffer.from(hex, "hex")), entry)
    }
  })

  it("offset-map records keep their bytes", () => {
    const hex = "02 0163 01 010174 03 02 05 010504 01 0175 03 01 05 0a 28".replaceAll(" ", "")
    assert.strictEqual(encodeMapRecord(REPLAYED_MAP).toString("hex"), hex)
    assert.deepStrictEqual(decodeMapRecord(Buffer.from(hex, "hex")), REPLAYED_MAP)
  })

  it("the newest generation of a slot wins in any order, and survives a snapshot even if nothing is done", () => {
    const old: LedgerEntry = { kind: "snapshot", decidedBelow: 0, slots: [{ slot: FIRST, done: ranges }] }
    const replay: LedgerEntry = { kind: "replay", slots: [{ slot: REPLAYED, done: [] }] }
    const pruned = snapshotEntries(stateOf([old, replay]).snapshotContent)
    for (const state of [[old, replay], [replay, old], [...pruned, old]].map(stateOf)) {
      assert.deepStrictEqual([state.done(slotKey(FIRST)), state.generations.get(slotKey(FIRST))], [[], 2])
    }
  })

  it("a consumer starts a replay at its beginning, whatever offset is committed", () => {
    const view = { done: [], committed: 9, logStart: 0, away: false, firstOffset: 0 }
    assert.deepStrictEqual([startPosition(view), startPosition({ ...view, generation: 1 })], [null, 0])
  })

  it("the offset map has the newest copy of each record in any order, also after a compaction", () => {
    const mapOf = (records: Iterable<MapRecord>): OffsetMap => {
      const map = new OffsetMap("c")
      for (const record of records) map.add(decodeMapRecord(encodeMapRecord(record)))
      return map
    }
    const old = mapRecord(12, 0, 0)
    const compacted = [...snapshotRecords(mapOf([old, REPLAYED_MAP]))]
    for (const map of [[old, REPLAYED_MAP], [REPLAYED_MAP, old], compacted, [...compacted, old]].map(mapOf)) {
      const entry = map.sourcePartition("t", 3)
      assert.deepStrictEqual(entry?.done, [{ first: 0, last: 9 }])
      assert.deepStrictEqual(targetMapOf(entry, "u", 3)?.runs.all, [exactRun(0, 5, 0), exactRun(5, 5, 20)])
    }
  })
})
