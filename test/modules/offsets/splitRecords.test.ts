/** Splitting the offset map and large map records into pieces, and reading them back. */
import { assert, describe, it } from "@effect/vitest"
import type { Output } from "../../../src/mirror/copy/copyUnit.ts"
import { decodeMapRecord, encodeMapRecord } from "../../../src/offsets/record.ts"
import { OffsetMap } from "../../../src/offsets/offsetMap.ts"
import { snapshotRecords } from "../../../src/offsets/splitRecords.ts"
import { makeMapRecordBuilder, buildMapRecord } from "../../../src/offsets/laneRecords.ts"
import { exactRun } from "../../../src/offsets/run.ts"
import { splitBatches } from "../../../src/kafka/wire/batch/recordBatch.ts"
import { decodeRecords } from "../../../src/kafka/wire/batch/records.ts"
import { countRuns } from "./snapshots.ts"

const TOPIC_ID = "AAAAAAAAAAAAAAAAAAAAAQ"

describe("a large offset map", () => {
  it("is written in small pieces that rebuild the same map", () => {
    const map = new OffsetMap("source")
    const runs = Array.from({ length: 4_500 }, (_, n) => exactRun(n * 10, 10, n * 11))
    for (const partition of [0, 1]) {
      const done = [{ first: 0, last: 44_999 }]
      const targets = [{ topic: "east.orders", partition, runs }]
      map.add({ clusterId: "source", sources: [{ topicId: TOPIC_ID, partition, done, targets }] })
    }
    const notes = [...snapshotRecords(map)]
    // A reader decodes all runs of a piece into objects, which take many times the memory.
    const sizes = notes.flatMap(({ sources }) =>
      sources.flatMap(({ targets }) => targets.map((place) => place.runs.length))
    )
    assert.isAtMost(Math.max(...sizes), 1_000)
    const again = new OffsetMap("source")
    for (const note of notes) again.add(decodeMapRecord(encodeMapRecord(note)))
    assert.strictEqual(countRuns(again), 9_000)
    for (const partition of [0, 1]) {
      const [before, after] = [map, again].map((one) => one.sourcePartition(TOPIC_ID, partition))
      assert.deepStrictEqual(after?.done, before?.done)
      const all = (slot: typeof before) => [...slot?.targets.values() ?? []].map((place) => place.runs.all)
      assert.deepStrictEqual(all(after), all(before))
    }
  })
})

describe("the map record of a transaction", () => {
  it("is split into batches within the default size limit without losing anything, however many partitions and runs it has", () => {
    const output = (partition: number, offsets: Output["offsets"], recordCount: number): Output => ({
      source: { topic: "orders", topicId: TOPIC_ID, partition },
      topic: "east.orders".padEnd(200, "-"),
      partition,
      bytes: Buffer.alloc(0),
      recordCount,
      offsets
    })
    const scattered = Array.from({ length: 2_500 }, (_, n) => n * 2)
    const outputs = [
      output(0, scattered, scattered.length),
      ...Array.from({ length: 6_000 }, (_, n) => output(n + 1, 5, 10))
    ]
    const written = outputs.map((one) => ({ output: one, baseOffset: 7 }))
    const batches = makeMapRecordBuilder("notes", "source")([], written)
    assert.isBelow(Math.max(...batches.map(({ bytes }) => bytes.length)), 1_000_000)
    const [whole, again] = [new OffsetMap("source"), new OffsetMap("source")]
    const note = buildMapRecord("source", [], written, new Map())
    if (note !== null) whole.add(note)
    for (const view of batches.flatMap(({ bytes }) => splitBatches(bytes))) {
      for (const { value } of decodeRecords(view)) again.add(decodeMapRecord(value ?? Buffer.alloc(0)))
    }
    assert.strictEqual(countRuns(whole), 8_500)
    const bytesOf = (map: OffsetMap) => Buffer.concat([...snapshotRecords(map)].map(encodeMapRecord))
    assert.isTrue(bytesOf(again).equals(bytesOf(whole)))
  })
})
