/**
 * A transaction covers exactly the source offsets that it has processed. One more would be lost, and one fewer would be
 * duplicated after a crash.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Exit } from "effect"
import { toSourceRanges } from "../../../src/mirror/acknowledgements.ts"
import { makeContext } from "../../../src/mirror/laneContext.ts"
import { prepareWork, splitByTriage } from "../../../src/mirror/prepare.ts"
import { makeItem } from "../../../src/mirror/queueItem.ts"
import type { Source } from "../../../src/mirror/sources/delivery.ts"
import type { BoundTransaction, Outcome, PipelinedTransaction, StagedRange } from "../../../src/txn/binding.ts"
import { between, format } from "../../../src/util/offsetRanges.ts"
import { runWorld } from "../service/runWorld.ts"
import { delivery, rec, storedBatch } from "./batches.ts"
import { makeWorld, type WorldOptions } from "./fakes.ts"

const deliveryOf = (...offsets: ReadonlyArray<number>) =>
  delivery([[offsets[0]!, offsets.at(-1)!]], [storedBatch(offsets.map((offset) => rec(offset)))])

describe.each(["plain", "pipelined"] as const)("a transaction of a %s binding", (kind) => {
  /** Returns the values and the staged offsets of each committed transaction that has any. */
  const listCommits = Effect.fnUntraced(function*(options: WorldOptions, source: Partial<Source<never>> = {}) {
    const world = makeWorld(options)
    const commits: Array<string> = []
    const begin = Effect.map(world.parts.binding.begin, (given): BoundTransaction => {
      const from = world.target.length
      const values: Array<string> = []
      const staged: Array<StagedRange> = []
      let isRejected = false
      const stage = (ranges: ReadonlyArray<StagedRange>) =>
        Effect.sync(() => {
          staged.push(...ranges)
          values.push(...world.target.slice(from + values.length).map(({ value }) => String(value)))
        })
      const finish: PipelinedTransaction["finish"] = (batches, ranges) =>
        Effect.tap(given.produce(batches), (outcomes) => {
          isRejected = outcomes.some(({ ok }) => !ok)
          return stage(ranges)
        })
      const commit = Effect.map(Effect.suspend(() => isRejected ? given.abort : given.commit), (outcome) => {
        const isEmpty = staged.length + values.length === 0
        if (outcome.kind === "committed" && !isEmpty) commits.push(`${values.join(" ")} covers ${format(staged)}`)
        return outcome
      })
      return { ...given, stage, commit, ...(kind === "pipelined" ? { finish } : {}) }
    })
    Object.assign(world.parts.binding, { kind, guarantee: "exactly-once", begin })
    Object.assign(world.parts.source, source)
    assert.isTrue(Exit.isSuccess(yield* runWorld(world, 3)))
    return commits
  })

  it.effect("covers offsets that hold no record", () =>
    Effect.gen(function*() {
      const commits = yield* listCommits({ deliveries: [[deliveryOf(0, 2, 5)]] })
      assert.deepStrictEqual(commits, ["v0 v2 v5 covers 0-5"])
    }))

  it.effect("covers a dead-lettered record", () =>
    Effect.gen(function*() {
      const commits = yield* listCommits({
        deliveries: [[deliveryOf(0, 1, 2)]],
        deadLetters: true,
        transforms: [{
          name: "strict",
          apply: (record) => {
            if (record.offset === 1) throw new Error("cannot")
            return record
          }
        }]
      })
      assert.deepStrictEqual(commits, ["v1 v0 v2 covers 0-2"])
    }))

  it.effect("covers neither a rejected record nor, if order is kept, the later ones", () =>
    Effect.gen(function*() {
      const commits = yield* listCommits({
        mode: "consumer",
        deliveries: [[deliveryOf(0, 1, 2), deliveryOf(3)]],
        refuses: (values) => values.includes("v1") ? "records" : null
      })
      assert.deepStrictEqual(commits, ["v0 covers 0"])
    }))

  it.effect("does not cover filtered records after a rejected one, if order is kept", () =>
    Effect.gen(function*() {
      const commits = yield* listCommits({
        mode: "consumer",
        deliveries: [[deliveryOf(0), deliveryOf(1)]],
        transforms: [{ name: "filter", apply: (record) => record.offset === 1 ? null : record }],
        refuses: () => "partition"
      })
      assert.deepStrictEqual(commits, [])
    }))

  it.effect("does not cover offsets that another transaction has mirrored or holds", () =>
    Effect.gen(function*() {
      const commits = yield* listCommits({
        deliveries: [[deliveryOf(0, 1, 2)]],
        triage: (ranges) => {
          const select = (offset: number) =>
            ranges.filter(({ first, last }) => first <= offset && offset <= last)
              .map((range) => ({ ...range, first: offset, last: offset }))
          return Effect.succeed({ done: select(0), wait: select(1), ours: select(2) })
        }
      })
      assert.deepStrictEqual(commits, ["v2 covers 2"])
    }))

  it.effect("holds a record once if the source delivers it twice in one poll", () =>
    Effect.gen(function*() {
      const commits = yield* listCommits({ deliveries: [[deliveryOf(0, 1), deliveryOf(1, 2)]] })
      assert.strictEqual(commits[0], "v0 v1 covers 0-1")
    }))

  it.effect("does not cover offsets that the source knows another lane has processed", () =>
    Effect.gen(function*() {
      const commits = yield* listCommits(
        { deliveries: [[deliveryOf(0, 1, 2)]] },
        { doneElsewhere: () => between(0, 2) }
      )
      assert.deepStrictEqual(commits, ["v2 covers 2"])
    }))

  it.effect("leaves each record in the queue once if it is aborted after the target has rejected a part", () =>
    Effect.gen(function*() {
      const outcomes: Array<Outcome> = [{ kind: "aborted", reason: "fenced" }]
      const commits = yield* listCommits({
        deliveries: [[deliveryOf(0, 1, 2)]],
        outcomes,
        refuses: (values) => outcomes.length > 0 && values.includes("v2") ? "records" : null
      })
      assert.sameMembers(commits.join().match(/v\d/g) ?? [], ["v0", "v1", "v2"])
    }))
})

it.each([{ partition: 1 }, { topic: "payments" }, { topicId: "AAAAAAAAAAAAAAAAAAAAAg" }])(
  "offsets do not count as mirrored because those with %j are",
  (other) => {
    const given = deliveryOf(0, 1)
    const ours = toSourceRanges(given, given.ranges)
    const done = ours.map((range) => ({ ...range, ...other }))
    assert.deepStrictEqual(splitByTriage(given, { done, wait: [], ours }, true), { done: [], wait: null, ours: given })
  }
)

it.effect("a lane fails rather than take records whose bytes it has evicted for empty offsets", () =>
  Effect.gen(function*() {
    const context = yield* makeContext(makeWorld({ deliveries: [] }).parts)
    const evicted = makeItem({ ...deliveryOf(0, 1), batches: [], isEvicted: true })
    assert.match(String(yield* Effect.exit(prepareWork(context, [evicted]))), /records that it has evicted/)
  }))
