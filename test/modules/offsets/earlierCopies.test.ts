/** Copies from before a replay, late copies and merged runs must not let a group pass a record that it has not read. */
import { assert, describe, it } from "vitest"
import { ReplayRecord, ReplayStartRecord } from "../../../src/flow/state/commandRecords.ts"
import { findEndOfCopies, indexCopies } from "../../../src/offsets/copyIndex.ts"
import { applyReplays } from "../../../src/offsets/generations.ts"
import { markAsLate } from "../../../src/offsets/lateCopies.ts"
import { selectNeeded } from "../../../src/offsets/lookups.ts"
import { findResumePoint } from "../../../src/offsets/resume.ts"
import { exactRun, looseRun, type Run, sourceEndOf } from "../../../src/offsets/run.ts"
import { Runs } from "../../../src/offsets/runs.ts"
import { rangeSet } from "../../../src/util/offsetRanges.ts"
import { atTarget, makeMap, makeSnapshot, requestAt, TOPIC } from "./snapshots.ts"

const TARGET = { topic: TOPIC.target, topicId: "AAAAAAAAAAAAAAAAAAAAAg", partition: 0 }
const OTHER_ID = "AAAAAAAAAAAAAAAAAAAAAw"

const recordOf = (runs: ReadonlyArray<Run>, fields = {}) => ({
  clusterId: "east",
  sources: [{
    topicId: TOPIC.sourceId,
    partition: 0,
    done: rangeSet(runs.map((run) => ({ first: run.source, last: sourceEndOf(run) - 1 }))),
    targets: [{ topic: TARGET.topic, partition: 0, runs }],
    ...fields
  }]
})

/** The offsets 0-9 were at 0-9, and a replay of them began at the target offset 20. */
const replay = ({ earlierTargetId = TARGET.topicId, targetId = TARGET.topicId, targetOffset = 20 } = {}) => {
  const records = new Map([
    ReplayRecord.make([TOPIC.sourceId, "0"], { generation: 1, requested: "", from: 0, to: 10, earlierTargetId }),
    ReplayStartRecord.make([TOPIC.sourceId, "0", "1"], { targetId, targetOffset })
  ])
  const map = makeMap(exactRun(0, 10, 0))
  applyReplays(map, records)
  return { map, records }
}

describe("after a replay that has left out offset 6, a consumer resumes", () => {
  it.each([
    ["at the earlier copy if it has not read that record", 3, 0, "superseded-copy 6"],
    ["there if it is its next record", 6, 0, "superseded-copy 6"],
    ["there if it is the target's first record", 3, 6, "superseded-copy 6"],
    ["at the new copy if it has read it", 7, 0, "copy 26"],
    ["at the new copy if the target has deleted all earlier ones", 3, 10, "copy 23"]
  ])("%s", (_, position, targetStart, expected) => {
    const { map, records } = replay()
    const generation = { replay: { generation: 1, keptBelow: 0 }, done: [{ first: 0, last: 9 }] }
    map.add(recordOf([exactRun(0, 6, 20), exactRun(7, 3, 26)], generation))
    const snapshot = makeSnapshot(map, { records, sourceStarts: new Map([["t-0", 0]]) })
    const target = { ...snapshot.target, starts: atTarget(targetStart) }
    const { bound, offset } = findResumePoint({ ...snapshot, target }, requestAt(position), [])
    assert.strictEqual(`${bound} ${offset}`, expected)
  })
})

it.each([
  ["count in the topic that has them", {}, 10],
  ["do not count past the replay's start", { targetOffset: 4 }, 4],
  ["do not count if they went to a deleted topic", { earlierTargetId: OTHER_ID }, 0],
  ["do not count if the topic was recreated after the replay began", { targetId: OTHER_ID }, 0]
])("the copies from before a replay %s", (_, changes, expected) => {
  const { map, records } = replay(changes)
  assert.strictEqual(findEndOfCopies(indexCopies(map, records), TARGET), expected)
})

it.each([
  ["passes a late copy that only a marker precedes", 0, 5],
  ["does not pass it if records were mirrored without the map", 9, 3]
])("in consumer mode, the floor %s", (_, unmapped, expected) => {
  const map = makeMap(exactRun(1, 3, 0))
  map.add(markAsLate(recordOf([exactRun(0, 1, 4)])))
  const periodsOf = () => ({ unmapped, unmappedInShareMode: 0, unordered: 0 })
  assert.strictEqual(
    findResumePoint(makeSnapshot(map, { rule: "order", periodsOf }), requestAt(4), []).offset,
    expected
  )
})

it.each(
  [
    ["the consumer's position", { side: "source", position: 15 }, [10]],
    ["a limit that divides unread records", { side: "source", position: 15, limits: [125] }, [10, 20]],
    ["no limit at its start, or in records that are read", { side: "source", position: 15, limits: [105, 120] }, [10]],
    ["a position on the target", { side: "target", position: 129 }, [20]],
    ["a range of offsets", { side: "target", from: 109, to: 120 }, [0, 10]]
  ] as const
)("a merged run is restored for %s", (_, lookup, expected) => {
  const old = [0, 10, 20].map((source) => looseRun(source, 10, source + 100, source + 109))
  assert.deepStrictEqual(old.filter(selectNeeded(new Runs(), old, lookup)).map(({ source }) => source), [...expected])
})
