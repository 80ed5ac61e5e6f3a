/** A translated offset is safe only if the map, the target's end offsets and its records were read in the right way. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { CutRecord } from "../../../src/flow/state/commandRecords.ts"
import { NO_HISTORY } from "../../../src/offsets/restoreRuns.ts"
import { exactRun } from "../../../src/offsets/run.ts"
import { Translator } from "../../../src/offsets/translator.ts"
import { makeEmbedded } from "../../kit/embedded/embedded.ts"
import { passing } from "../../kit/passing.ts"
import { makeMap, requestAt, TARGET_NAME, TOPIC } from "./snapshots.ts"

/** The source has the offsets 0-3. The target has the copies of 0-1 and 2 at 0-1 and 3, and a record of its own at 2. */
const open = Effect.fnUntraced(function*({ isSourceDown = false, length = 4, rule = "transactions" } = {}) {
  const [east, west] = [yield* makeEmbedded(), yield* makeEmbedded({ seed: 2 })]
  const topic = { ...TOPIC, sourceId: east.createTopic(TOPIC.source).id }
  const targetId = west.createTopic(TOPIC.target).id
  const appendToTarget = () => void west.append(TOPIC.target, 0, [{ value: "v" }])
  east.append(TOPIC.source, 0, Array(4).fill({ value: "v" }))
  for (let n = 0; n < length; n++) appendToTarget()
  const map = makeMap()
  const targets = [{ topic: TOPIC.target, partition: 0, runs: [exactRun(0, 2, 0), exactRun(2, 1, 3)] }]
  map.add({
    clusterId: "east",
    sources: [{ topicId: topic.sourceId, partition: 0, done: [{ first: 0, last: 2 }], targets }]
  })
  const records = new Map<string, string>()
  const offsets = { map, history: NO_HISTORY, read: Effect.succeed(true) }
  const translator = new Translator({
    source: isSourceDown ? null : yield* east.cluster("flow"),
    target: yield* west.cluster("flow"),
    offsets,
    other: { read: () => Effect.succeed(() => null) },
    controlLog: { cached: () => records, read: Effect.succeed(records) },
    rule,
    transactional: rule === "transactions",
    groupId: "flow",
    topics: () => [topic],
    findTwoWay: () => Effect.succeed(() => false),
    readPairs: () => Effect.succeed(new Map()),
    findSharedTargets: () => Effect.succeed(() => false)
  })
  const ask = (method: "resume" | "hasMapped" | "countSkipped", position: number, current?: number) =>
    passing(
      Effect.flatMap(translator.read, (read) => translator[method](read, { ...requestAt(position), topic }, current))
    )
  const cutAt = (offset: number, id = targetId) => {
    const key = [topic.source, topic.sourceId, topic.target, "1"] as const
    records.set(...CutRecord.make(key, { targetId: id, sourceOffsets: [2], targetOffsets: [offset] }))
  }
  return { appendToTarget, ask, cutAt, offsets, translator }
})

describe("the floor under exactly-once", () => {
  it.effect("is unknown while an open transaction hides map records", () =>
    Effect.gen(function*() {
      const { ask, offsets } = yield* open()
      offsets.read = Effect.succeed(false)
      assert.isNull((yield* ask("resume", 3)).offset)
    }))

  it.effect("does not pass a record that is committed while the map is read", () =>
    Effect.gen(function*() {
      const { appendToTarget, offsets, translator } = yield* open()
      yield* passing(translator.read)
      offsets.read = Effect.as(Effect.sync(appendToTarget), true)
      assert.strictEqual((yield* passing(translator.read)).floors.stable.get(TARGET_NAME), 4)
    }))
})

it.effect.each([[4, 1], [3, null]])(
  "an offset is translated only if the target still has the last copy (end offset %i)",
  ([length, expected]) =>
    Effect.gen(function*() {
      const { ask } = yield* open({ length })
      assert.strictEqual((yield* ask("resume", 1)).offset, expected)
    })
)

describe("a group that has read the offsets 0-1", () => {
  it.effect.each(
    [
      ["is held before the target's own record after a cut", undefined, 0, 2],
      ["is not held if it has read that record", undefined, 3, 3],
      ["is not held by the cut of a deleted topic", "AAAAAAAAAAAAAAAAAAAAAw", 0, 3]
    ] as const
  )("%s", ([, targetId, current, expected]) =>
    Effect.gen(function*() {
      const { ask, cutAt } = yield* open()
      cutAt(2, targetId)
      assert.strictEqual((yield* ask("resume", 2, current)).offset, expected)
    }))

  it.effect("is held before a copy that the map may lack, if an at-least-once flow has lost its source", () =>
    Effect.gen(function*() {
      const { ask } = yield* open({ isSourceDown: true, rule: "samples" })
      assert.include(yield* ask("resume", 2), { offset: 2, exact: false })
    }))

  it.effect("skips one record if its offset on the target is the end", () =>
    Effect.gen(function*() {
      const { ask } = yield* open()
      assert.deepStrictEqual([yield* ask("countSkipped", 2, 3), yield* ask("countSkipped", 2, 4)], [0, 1])
    }))
})

it.effect.each([false, true])(
  "a position counts as mapped only if every record before it is (source down: %s)",
  (isSourceDown) =>
    Effect.gen(function*() {
      const { ask } = yield* open({ isSourceDown })
      assert.deepStrictEqual([yield* ask("hasMapped", 3), yield* ask("hasMapped", 4)], [true, false])
    })
)
