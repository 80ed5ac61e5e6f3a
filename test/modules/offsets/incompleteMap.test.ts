/** Where the map may lack records, a translation resumes early, and a count of missed records is unknown rather than 0. */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { DirectionRecord } from "../../../src/flow/state/commandRecords.ts"
import { listDeletedTopicCopies } from "../../../src/offsets/deletedTopics.ts"
import { findResumePoint } from "../../../src/offsets/resume.ts"
import { resumeBack } from "../../../src/offsets/resumeBack.ts"
import { exactRun, looseRun } from "../../../src/offsets/run.ts"
import { Runs } from "../../../src/offsets/runs.ts"
import { Translator } from "../../../src/offsets/translator.ts"
import { StartPositionRecord } from "../../../src/flow/state/topicRecords.ts"
import { makeEmbedded } from "../../kit/embedded/embedded.ts"
import { passing } from "../../kit/passing.ts"
import { atTarget, makeMap, makeSnapshot, requestAt, TARGET_NAME, TOPIC } from "./snapshots.ts"

const withPeriods = (ends: object) => ({
  periodsOf: () => ({ unmapped: 0, unmappedInShareMode: 0, unordered: 0, ...ends })
})

/** The source has the offsets 0-9. */
const openSource = Effect.gen(function*() {
  const east = yield* makeEmbedded()
  const topic = { ...TOPIC, sourceId: east.createTopic(TOPIC.source).id }
  east.append(TOPIC.source, 0, Array(10).fill({ value: "v" }))
  const map = makeMap()
  const targets = [{ topic: TOPIC.target, partition: 0, runs: [exactRun(5, 5, 20)] }]
  map.add({
    clusterId: "east",
    sources: [{ topicId: topic.sourceId, partition: 0, done: [{ first: 5, last: 9 }], targets }]
  })
  return { east, map, source: yield* east.cluster("flow"), topic }
})

it.effect.each(
  [
    ["after the records before the flow's start", 0, 7],
    ["before them if they may have been mirrored without the map", 5, 0]
  ] as const
)("a group fails back to an offset %s", ([, unmapped, expected]) =>
  Effect.gen(function*() {
    const { map, source, topic } = yield* openSource
    const [targetMap] = map.sourcePartition(topic.sourceId, 0)!.targets.values()
    const origins = new Map([[TARGET_NAME, [{ topic, partition: 0, targetMap }]]])
    const records = new Map([StartPositionRecord.make([topic.sourceId], [5])])
    const snapshot = makeSnapshot(map, { origins, records, ...withPeriods({ unmapped }) })
    const progress = new Map([["t-0", { position: 10 }]])
    const point = yield* passing(resumeBack(source, { ...snapshot, progress }, targetMap, 22))
    assert.strictEqual(point?.offset, expected)
  }))

it.effect.each([[false, 2], [true, null]] as const)(
  "the unread records that the target has deleted are counted only if the source returns them (case %#)",
  ([isDown, expected]) =>
    Effect.gen(function*() {
      const { east, map, source, topic } = yield* openSource
      east.faults(({ apiName }) => isDown && apiName === "Fetch" ? { kind: "refuse" } : null)
      const snapshot = makeSnapshot(map)
      const deleted = { ...snapshot, target: { ...snapshot.target, starts: atTarget(22) } }
      const translator = new Translator({ source, target: source })
      assert.strictEqual(yield* passing(translator.countMissed(deleted, { ...requestAt(5), topic })), expected)
    })
)

it("an unordered period for which no search has run leaves the other bounds in effect", () => {
  const snapshot = makeSnapshot(makeMap(exactRun(0, 5, 3)), withPeriods({ unordered: Infinity }))
  assert.include(findResumePoint(snapshot, requestAt(2), []), { offset: 5, bound: "copy" })
})

it.each([[1, 2], [2, 1]])("of two merges of the same runs, the later one applies (order %i, %i)", (...order) => {
  const runs = new Runs()
  for (const asOf of order) {
    runs.add({ ...looseRun(0, 10, 10 - asOf, 30), link: { offset: asOf, oldest: 0, asOf, crc: 0 } })
  }
  assert.deepStrictEqual(runs.all.map(({ link, target }) => [link?.asOf, target]), [[2, 8]])
})

it.each([
  ["the source topic was recreated", {}, 1],
  ["the source topic is the same", { topicId: TOPIC.sourceId }, 0],
  ["the target topic was recreated too", { targetId: "earlier" }, 0],
  ["the target has deleted them", { partitions: [{ done: [], targetOffset: 3 }] }, 0]
])("whether the target's originals belong to a deleted topic, if %s", (_, changes, expected) => {
  const partitions = [{ done: [], targetOffset: 4 }]
  const direction = { turn: 1, isOpen: true, topicId: "deleted", targetId: "target", partitions, ...changes }
  const snapshot = makeSnapshot(makeMap(), { records: new Map([DirectionRecord.make([TOPIC.source], direction)]) })
  const target = { ...snapshot.target, topics: new Map([[TOPIC.target, { id: "target" }]]), starts: atTarget(3) }
  assert.lengthOf(listDeletedTopicCopies({ ...snapshot, target }, [TOPIC]), expected)
})
