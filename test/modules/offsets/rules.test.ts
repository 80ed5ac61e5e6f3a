/** The rules that keep a moved consumer from skipping records, after replays, failovers and periods without the map. */
import { assert, it } from "vitest"
import { findLowestUnmapped } from "../../../src/offsets/bounds.ts"
import { findResumePoint, listTargets } from "../../../src/offsets/resume.ts"
import { exactRun, looseRun } from "../../../src/offsets/run.ts"
import { Runs } from "../../../src/offsets/runs.ts"
import { listSearches, planUnorderedSearch } from "../../../src/offsets/searches.ts"
import {
  countOffsetsBeforeUnread,
  countRereads,
  listExpiredOffsets,
  listMissedOffsets,
  listPendingOffsets,
  listUnmirroredOffsets,
  omitRead
} from "../../../src/offsets/unreadRecords.ts"
import { ReplayRecord, ReplayStartRecord } from "../../../src/flow/state/commandRecords.ts"
import { StartPositionRecord, TargetIdRecord, TargetRecreatedRecord } from "../../../src/flow/state/topicRecords.ts"
import { between, format } from "../../../src/util/offsetRanges.ts"
import { atTarget, makeMap, makeSnapshot, requestAt, TARGET_NAME, TOPIC } from "./snapshots.ts"

const [TARGET_ID, EARLIER_ID] = ["AAAAAAAAAAAAAAAAAAAAAg", "AAAAAAAAAAAAAAAAAAAAAw"]

/** By default, source offsets 0-9 are at 0-4 and 8-12, and the target ends at 20. */
const snapshotWith = (
  { runs = [exactRun(0, 5, 0), exactRun(5, 5, 8)], start = 0, ends = atTarget(20), ...changes } = {}
) => {
  const snapshot = makeSnapshot(makeMap(...runs), changes)
  const topics = new Map([[TOPIC.target, { id: TARGET_ID }]])
  return { ...snapshot, target: { ...snapshot.target, topics, starts: atTarget(start), ends } }
}

const SOURCE_DOWN = { sourceStarts: null }
const WITH_GAP = { runs: [exactRun(0, 2, 0), exactRun(5, 5, 8)] }
const MERGED = { runs: [looseRun(0, 5, 0, 6), exactRun(5, 5, 8)] }
const sourceFrom = (offset: number) => ({ sourceStarts: new Map([["t-0", offset]]) })
const withPeriods = (ends: object) => ({
  periodsOf: () => ({ unmapped: 0, unmappedInShareMode: 0, unordered: 0, ...ends })
})
const unorderedUntil = (unordered: number) => ({ ...withPeriods({ unordered }), unorderedCopies: atTarget(5) })

const replaying = (from: number, to: number, targetOffset: number | null, earlierTargetId = TARGET_ID) => ({
  records: new Map([
    ReplayRecord.make([TOPIC.sourceId, "0"], { generation: 1, requested: "", from, to, earlierTargetId }),
    ...targetOffset === null
      ? []
      : [ReplayStartRecord.make([TOPIC.sourceId, "0", "1"], { targetId: TARGET_ID, targetOffset })]
  ])
})

/** The other direction has copied the target's offsets 5-6 to the source's 10-11. */
const copiedBack = (changes = {}) => {
  const runs = new Runs()
  runs.add(exactRun(5, 2, 10))
  return {
    copiedBack: () => ({
      isRead: true,
      hasCut: false,
      opening: null,
      began: 5,
      done: between(5, 7),
      maps: [{ runs }],
      ...changes
    })
  }
}
const UNREAD_MAP = copiedBack({ isRead: false, maps: [], opening: { done: between(0, 7), targetOffset: 0 } })
const FAILBACK = { ...copiedBack({ hasCut: true }), isTwoWay: () => true }
const recreatedAt = (offset: number) => ({
  records: new Map([TargetRecreatedRecord.make([TOPIC.target, TOPIC.sourceId], [offset])])
})
const RECREATED = { records: new Map([TargetIdRecord.make([TOPIC.target, TOPIC.sourceId], EARLIER_ID)]) }

it.each([
  ["a replay has not started", 6, replaying(0, 10, null), "superseded-copy 0 early"],
  ["a replay is catching up", 6, replaying(0, 11, 1), "superseded-copy 0 early"],
  ["a replay has caught up", 6, replaying(0, 10, 1), "copy 9"],
  ["a replay began in an empty topic", 6, replaying(0, 11, 0), "copy 9"],
  [
    "its next record expired before a replay",
    3,
    { ...replaying(0, 10, 1), ...WITH_GAP, ...sourceFrom(5) },
    "superseded-copy 0 early"
  ],
  ["its next record expired after a replay", 3, { ...replaying(0, 10, 1), ...sourceFrom(5) }, "copy 3"],
  ["it precedes a replay", 3, replaying(5, 10, 1), "copy 3"],
  ["it precedes a replay into a new topic", 3, replaying(5, 10, 1, EARLIER_ID), "superseded-copy 0 early"],
  ["it starts at a replay into a new topic", 5, replaying(5, 10, 1, EARLIER_ID), "copy 8"],
  ["the target topic was recreated", 6, { ...RECREATED, rule: "order" }, "recreated-target 0 early"],
  ["the target topic of a share flow was recreated", 6, RECREATED, "copy 9"],
  [
    "a replay has filled the recreated topic",
    6,
    { records: new Map([...RECREATED.records, ...replaying(0, 10, 0).records]), rule: "order" },
    "copy 9"
  ],
  ["its last copy was in a deleted topic", 10, { ...recreatedAt(10), rule: "order" }, "recreated-target 0 early"],
  ["its last copy is in the new topic", 10, { ...recreatedAt(9), rule: "order" }, "floor 13"],
  ["the target has deleted its next record", 6, { start: 11 }, "copy 11"],
  ["the target has deleted all of its merged run", 3, { ...MERGED, start: 7 }, "copy 7"],
  ["the target has deleted a part of its merged run", 3, { ...MERGED, start: 6 }, "copy 6 early"],
  ["it is in a gap of an ordered map", 3, { ...WITH_GAP, rule: "order" }, "floor 2 early"],
  ["it is at the start of that gap", 2, { ...WITH_GAP, rule: "order" }, "floor 2"],
  [
    "it has read past the map in an unmapped period",
    12,
    { ...withPeriods({ unmapped: 12 }), rule: "order" },
    "floor 13 early"
  ],
  [
    "it has read past the map after a mapped period",
    12,
    { ...withPeriods({ unmapped: 10 }), rule: "order" },
    "floor 13"
  ],
  ["an unordered period has unmapped records", 6, unorderedUntil(11), "unordered-period 5 early"],
  ["an unordered period is mapped", 6, unorderedUntil(10), "copy 9"],
  ["it has not read an original", 6, copiedBack(), "original 5"],
  ["the other map is unreadable", 6, UNREAD_MAP, "unknown"],
  ["it is past the unreadable map", 7, UNREAD_MAP, "copy 10"],
  ["the other map is on a source that is down", 6, { ...UNREAD_MAP, ...SOURCE_DOWN }, "original 0 early"],
  ["it fails back", 6, FAILBACK, "original 5"],
  ["it fails back without transactions", 6, { ...FAILBACK, transactional: false }, "unknown"],
  ["both directions are active", 6, { ...FAILBACK, ...copiedBack() }, "unknown"],
  ["another flow shares the target", 6, { isShared: () => true }, "unknown"],
  [
    "two partitions share the target",
    6,
    { origins: new Map([[TARGET_NAME, [{ topic: TOPIC }, { topic: TOPIC }]]]) },
    "unknown"
  ],
  ["one partition has the target", 6, { origins: new Map([[TARGET_NAME, [{ topic: TOPIC }]]]) }, "copy 9"],
  ["only another topic has copies in the target", 6, {
    origins: new Map([[TARGET_NAME, [{ topic: { ...TOPIC, source: "u" } }]]])
  }, "unknown"],
  ["the target was truncated", 6, { truncated: new Set([TARGET_NAME]) }, "unknown"],
  ["the target's end is unknown", 6, { ends: new Map() }, "unknown"]
])("where a consumer resumes if %s", (_, position, changes, expected) => {
  const { bound, exact, offset, reason } = findResumePoint(snapshotWith(changes), requestAt(position), [])
  assert.strictEqual(offset === null ? "unknown" : `${bound} ${offset}${exact ? "" : " early"}`, expected)
  assert.strictEqual(reason === null, exact)
})

it.each([[6, 1], [7, 0]])(
  "with the target's log start at %i, a consumer in a merged run rereads %i",
  (start, records) => {
    assert.strictEqual(countRereads(snapshotWith({ ...MERGED, start }), requestAt(3), start), records)
  }
)

const CUT = { openCuts: new Map([[TOPIC.target, { targetOffsets: [6] }]]) }

it.each([
  ["after a cut", CUT, ["foreign-record 6-9"]],
  ["after a cut that retention has passed", { ...CUT, start: 8 }, ["foreign-record 8-9"]],
  ["that the other direction has not copied", copiedBack(), ["foreign-record 7-9"]],
  ["after a reversal", UNREAD_MAP, []],
  ["of a prefixed topic without the source", SOURCE_DOWN, []],
  ["of an unordered period without the source", { ...SOURCE_DOWN, ...unorderedUntil(11) }, ["unlisted-record 5-7"]],
  ["of a topic that may be mirrored both ways", { ...SOURCE_DOWN, isTwoWay: () => null }, ["unlisted-record 5-7"]]
])("the search for records %s", (_, changes, expected) => {
  const searches = listSearches(snapshotWith(changes), requestAt(7), 0, 10)
  assert.deepStrictEqual(searches.map(({ name, offsets }) => `${name} ${format(offsets)}`), expected)
})

it("without the source, a topic of the same name is searched in its first, wide and last gaps, not at every marker", () => {
  const runs = Array.from({ length: 30 }, (_, n) => exactRun(n, 1, 2 * n + (n < 3 ? 1 : 2)))
  const request = { ...requestAt(30), topic: { ...TOPIC, source: TOPIC.target } }
  const search = (transactional: boolean) =>
    listSearches(snapshotWith({ runs, ...SOURCE_DOWN, transactional }), request, 0, 61)[0].offsets
  const all = search(false)
  assert.lengthOf(all, 30)
  assert.deepStrictEqual(search(true), [...between(0, 1), ...between(6, 8), ...all.slice(-16)])
})

it.each([
  [2, {}, null],
  [6, {}, "2-7 before 9"],
  [6, { start: 4 }, "4-7 before 9"],
  [11, {}, "2-7, 13-19 before 20"],
  [6, { rule: "samples" }, null]
])("an unordered period up to offset %i, with %j, may have copies at %s", (unordered, changes, expected) => {
  const snapshot = snapshotWith({ ...WITH_GAP, ...withPeriods({ unordered }), ...changes })
  const [targetMap] = snapshot.map.sourcePartition(TOPIC.sourceId, 0).targets.values()
  const plan = planUnorderedSearch(snapshot, { topic: TOPIC, partition: 0, targetMap })
  assert.strictEqual(plan && `${format(plan.offsets)} before ${plan.end}`, expected)
})

it.each([
  ["the tail", { tails: atTarget(14) }, 14],
  ["the last copy, in consumer mode", { ...WITH_GAP, rule: "order" }, 13],
  ["the copies of an unordered period", unorderedUntil(11), 5],
  ["nothing, after a period without the map", withPeriods({ unmapped: 11 }), 0]
])(
  "the lowest unmapped record is bounded by %s",
  (_, changes, expected) => assert.strictEqual(findLowestUnmapped(snapshotWith(changes), requestAt(0)), expected)
)

it("a consumer that resumes early reads only copies again", () => {
  assert.deepStrictEqual([3, 10].map((offset) => countRereads(snapshotWith(), requestAt(7), offset)), [4, 0])
  assert.strictEqual(countRereads(snapshotWith({ runs: [looseRun(0, 9, 0, 12)] }), requestAt(0), 0), 1)
  assert.deepStrictEqual([1, 7, 10].map((at) => countOffsetsBeforeUnread(snapshotWith(), requestAt(at), 3)), [0, 7, 17])
  assert.strictEqual(format(omitRead(snapshotWith(copiedBack()), requestAt(11), between(0, 15))), "6-7, 13-14")
})

it("a consumer misses the records that only the target has deleted", () => {
  const snapshot = snapshotWith({ start: 10, ...sourceFrom(2) })
  assert.strictEqual(format(listMissedOffsets(snapshot, requestAt(0))), "2-6")
  assert.deepStrictEqual([0, 4].map((at) => format(listExpiredOffsets(snapshot, requestAt(0), at))), ["2-6", "4-6"])
})

it.each([
  [{}, "2-4, 10-11"],
  [{ rule: "order" }, "10-11"],
  [sourceFrom(3), "3-4, 10-11"],
  [withPeriods({ unmapped: 4 }), "4, 10-11"],
  [{ runs: [exactRun(5, 5, 0)] }, "10-11"]
])(
  "the offsets that the flow has yet to process (case %#)",
  (changes, expected) =>
    assert.strictEqual(format(listPendingOffsets(snapshotWith({ ...WITH_GAP, ...changes }), requestAt(12))), expected)
)

it.each([
  [{ runs: [] }, []],
  [{ ...copiedBack(), runs: [] }, between(1, 5)],
  [{ ...copiedBack(), runs: [exactRun(0, 1, 4)], start: 2 }, between(2, 4)]
])(
  "the offsets that only the target has (case %#)",
  (changes, expected) => assert.deepStrictEqual(listUnmirroredOffsets(snapshotWith(changes), requestAt(0), 1), expected)
)

it("a consumer misses the records before the flow's start, and those of a deleted target topic", () => {
  const records = new Map([StartPositionRecord.make([TOPIC.sourceId], [5])])
  const listMissed = (changes: object) => format(listMissedOffsets(snapshotWith(changes), requestAt(1)))
  assert.strictEqual(listMissed({ records, runs: [] }), "1-4")
  assert.strictEqual(listMissed({ records, runs: [exactRun(3, 5, 0)] }), "1-2")
  assert.strictEqual(listMissed(recreatedAt(4)), "1-3")
  assert.strictEqual(countRereads(snapshotWith(recreatedAt(4)), requestAt(7), 0), 3)
})

it.each([
  [[], ["routed"]],
  [[exactRun(0, 1, 0)], ["east.t", "routed"]]
])("a consumer is moved in every topic that has copies (case %#)", (runs, expected) => {
  const snapshot = snapshotWith({ runs })
  const targets = [{ topic: "routed", partition: 0, runs: [exactRun(1, 1, 0)] }]
  snapshot.map.add({ clusterId: "east", sources: [{ topicId: TOPIC.sourceId, partition: 0, done: [], targets }] })
  assert.deepStrictEqual(listTargets(snapshot, requestAt(0)).map(({ topic }) => topic), expected)
})
