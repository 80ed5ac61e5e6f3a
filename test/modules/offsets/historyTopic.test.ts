/** Compactions and readers of the offset map and its history, on an in-memory cluster. */
import { inVirtualTime } from "../../kit/virtualTime.ts"
import { Deferred, Effect, Fiber, type Scope } from "effect"
import { assert, describe, it } from "vitest"
import { BlockCache, type BlockWriter, historyTopicName, makeBlockWriter } from "../../../src/offsets/historyTopic.ts"
import { makeCompaction } from "../../../src/offsets/compaction.ts"
import { targetMapOf } from "../../../src/offsets/offsetMap.ts"
import { ensureOffsetsTopic, type OffsetsTopic, openOffsetsTopic } from "../../../src/offsets/offsetsTopic.ts"
import { restoreRuns } from "../../../src/offsets/restoreRuns.ts"
import { exactRun } from "../../../src/offsets/run.ts"
import { between } from "../../../src/util/offsetRanges.ts"
import { produce } from "../../../src/kafka/wire/messages/produce.ts"
import { ProtocolError } from "../../../src/kafka/wire/protocol/bytes.ts"
import { makeEmbedded } from "../../kit/embedded/embedded.ts"
import { deleteTopic } from "../../kit/embedded/model/topics.ts"
import { compactingAlways, TINY_BUDGET } from "./memoryHistory.ts"
import { countRuns } from "./snapshots.ts"
import { describeFinding } from "../../../src/flow/findings/finding.ts"

const HISTORY = historyTopicName("flow")

/** A result that is not exact ends in "?". */
const translate = Effect.fnUntraced(function*(topic: OffsetsTopic, position: number) {
  yield* topic.read
  const { runs } = targetMapOf(topic.map.sourcePartition("t", 0), "t", 0)!
  const found = (yield* restoreRuns(topic.history, runs, [{ side: "source", position }]))(runs).from(position)
  return `${found?.offset}${found?.exact ? "" : "?"}`
})

const makeWorld = Effect.gen(function*() {
  const west = yield* makeEmbedded()
  const cluster = yield* west.cluster("flow")
  yield* ensureOffsetsTopic(cluster, "flow")
  const open = openOffsetsTopic(cluster, "flow", "east")
  const leader = yield* open
  const writer = makeBlockWriter(cluster, cluster, "flow")
  const state = { write: writer.write, targetStart: 0, positions: [] as Array<number> }
  const compaction = makeCompaction({
    flow: "f",
    source: cluster,
    topics: () => [],
    topic: compactingAlways(leader),
    history: { ...writer, write: (blocks) => state.write(blocks) } satisfies BlockWriter,
    starts: Effect.sync(() => ({ source: new Map(), target: new Map([["t-0", state.targetStart]]) })),
    indexPositions: () => () => state.positions,
    budget: { ...TINY_BUDGET, lagPerMergedOffset: 1 }
  })
  /** Each source offset n is a transaction, and its copy is at 2n. */
  const mirror = (from: number, to: number, partitions = 1) =>
    leader.append(Array.from({ length: partitions }, (_, partition) => {
      const runs = Array.from({ length: to - from }, (__, n) => exactRun(from + n, 1, 2 * (from + n)))
      const targets = [{ topic: "t", partition, runs }]
      return { clusterId: "east", sources: [{ topicId: "t", partition, done: between(from, to), targets }] }
    }))
  yield* mirror(0, 40)
  return { west, open, leader, writer, state, mirror, compact: Effect.andThen(leader.read, compaction) }
})

const inWorld = <E>(test: (world: Effect.Success<typeof makeWorld>) => Effect.fn.Return<void, E, Scope.Scope>) => () =>
  inVirtualTime(Effect.flatMap(makeWorld, Effect.fnUntraced(test)))

describe("a compaction", () => {
  it(
    "writes 5,000 partitions in a few requests",
    inWorld(function*({ compact, mirror, west }) {
      yield* mirror(0, 1, 5_000)
      yield* mirror(1, 40, 50)
      let requests = 0
      west.faults(({ apiKey }) => {
        if (apiKey === produce.key) requests++
        return null
      })
      assert.isEmpty(yield* compact)
      assert.include([2, 3, 4], requests)
    })
  )

  it(
    "lets the map be read meanwhile, and keeps what was read",
    inWorld(function*(world) {
      const { compact, leader, mirror, open, state, writer } = world
      const [began, mayEnd] = [yield* Deferred.make<void>(), yield* Deferred.make<void>()]
      state.write = (blocks) =>
        Deferred.succeed(began, undefined).pipe(
          Effect.andThen(Deferred.await(mayEnd)),
          Effect.andThen(writer.write(blocks))
        )
      const compacting = yield* Effect.forkScoped(compact)
      yield* Deferred.await(began)
      yield* mirror(40, 42)
      assert.strictEqual(yield* translate(leader, 41), "82")
      yield* Deferred.succeed(mayEnd, undefined)
      yield* Fiber.join(compacting)
      for (const topic of [leader, yield* open]) {
        assert.deepStrictEqual([yield* translate(topic, 1), yield* translate(topic, 41)], ["2", "82"])
      }
    })
  )

  it(
    "also shrinks the maps of other readers",
    inWorld(function*({ compact, leader, mirror, open }) {
      const [current, overtaken] = [yield* open, yield* open]
      yield* overtaken.read
      yield* mirror(40, 50)
      yield* current.read
      yield* compact
      assert.isBelow(countRuns(leader.map), 20)
      for (const topic of [current, overtaken]) {
        assert.strictEqual(yield* translate(topic, 41), "82")
        assert.strictEqual(countRuns(topic.map), countRuns(leader.map))
      }
    })
  )

  it(
    "deletes the blocks of records that have left the target",
    inWorld(function*({ compact, open, state, west }) {
      yield* compact
      state.targetStart = 40
      yield* compact
      assert.isAbove(west.log(HISTORY, 0).startOffset, 0)
      const topic = yield* open
      assert.deepStrictEqual([yield* translate(topic, 1), yield* translate(topic, 21)], ["0?", "42"])
    })
  )

  it(
    "waits for an unavailable history topic, but not forever",
    inWorld(function*({ compact, leader, state }) {
      state.write = () => Effect.fail(new ProtocolError({ what: "no leader" }))
      for (let n = 0; n < 30; n++) {
        assert.match((yield* compact).map(describeFinding).join(), /keeps growing: .*no leader/)
      }
      assert.strictEqual(yield* translate(leader, 1), "2")
      assert.match((yield* compact).map(describeFinding).join(), /history cannot be stored: .*no leader/)
      assert.strictEqual(yield* translate(leader, 1), "0?")
    })
  )

  it(
    "keeps earlier blocks and the groups' offsets exact if the target rejects new blocks",
    inWorld(function*(world) {
      const { compact, mirror, open, state } = world
      yield* compact
      yield* mirror(40, 80)
      state.write = () => Effect.succeed("denied")
      state.positions = [50]
      assert.match((yield* compact).map(describeFinding).join(), /history cannot be stored: denied/)
      const topic = yield* open
      assert.deepStrictEqual(yield* Effect.forEach([1, 50, 52], (at) => translate(topic, at)), ["2", "100", "102?"])
    })
  )
})

describe("a reader of the history", () => {
  it(
    "does not take another block of a recreated topic",
    inWorld(function*({ compact, mirror, open, west }) {
      yield* compact
      deleteTopic(west.state, west.state.topics.get(HISTORY)!)
      yield* mirror(40, 80)
      assert.isEmpty(yield* compact)
      const topic = yield* open
      assert.deepStrictEqual([yield* translate(topic, 1), yield* translate(topic, 61)], ["0?", "122"])
    })
  )

  it(
    "is exact again once a silent topic responds",
    inWorld(function*({ compact, leader, west }) {
      yield* compact
      const { id } = west.state.topics.get(HISTORY)!
      let isSilent = true
      west.faults(({ request }) =>
        isSilent && JSON.stringify(request).includes(id) ? { kind: "delay", requestMs: 8_000, responseMs: 0 } : null
      )
      assert.strictEqual(yield* translate(leader, 1), "0?")
      isSilent = false
      yield* Effect.sleep("10 seconds")
      assert.strictEqual(yield* translate(leader, 1), "2")
    })
  )

  it("caches only the latest blocks", () => {
    const cache = new BlockCache(25_000)
    for (const key of "abac") cache.set(key, Buffer.alloc(10_000))
    assert.deepStrictEqual(["a", "b", "c"].filter((key) => cache.get(key) !== undefined), ["a", "c"])
  })
})
