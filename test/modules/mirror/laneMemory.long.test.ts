/** A lane's buffers are reused, but never while their contents may still be sent. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import * as fc from "fast-check"
import { deliveredBatches } from "../../../src/mirror/sources/delivery.ts"
import type { MirrorRecord } from "../../../src/mirror/transforms/transform.ts"
import { Hold } from "../../../src/share/acquiredRecords.ts"
import type { Outcome, PipelinedTransaction } from "../../../src/txn/binding.ts"
import { splitBatches } from "../../../src/kafka/wire/batch/recordBatch.ts"
import { leaseOf, bufferPool } from "../../../src/util/bufferPool.ts"
import { delivery, rec, storedBatch } from "./batches.ts"
import { makeWorld, type World } from "./fakes.ts"
import { runWorld } from "../service/runWorld.ts"

/** Smaller batches share a buffer with others. */
const value = (offset: number) => `v${offset}`.padEnd(8_000)
const six = (from: number) =>
  delivery([[from, from + 5]], Array.from({ length: 6 }, (_, n) => storedBatch([rec(from + n, value(from + n))])))
const values = (world: World) => world.target.map((record) => record.value?.toString())
const wanted = (from: number) => Array.from({ length: 6 }, (_, n) => value(from + n))

/** Overwrites the free buffers, as their next user would. */
const scribble = () => {
  for (const bytes of [9_000, 20_000, 40_000, 80_000, 400_000]) bufferPool.take(bytes).fill(0xff)
}

describe("the buffers of merged batches", () => {
  it.effect("are freed after the commit", () =>
    Effect.gen(function*() {
      bufferPool.sweep()
      bufferPool.sweep()
      const world = makeWorld({ deliveries: [[six(0)]] })
      yield* runWorld(world)
      assert.deepStrictEqual(values(world), wanted(0))
      assert.isAbove(bufferPool.freeBytes, 48_000)
    }))

  it.effect("stay intact until the commit, so an aborted transaction is rewritten unchanged", () =>
    Effect.gen(function*() {
      const world = makeWorld({
        deliveries: [[six(0)], [six(10)]],
        outcomes: [{ kind: "aborted", reason: "for a test" }],
        refuses: () => {
          scribble()
          return null
        }
      })
      yield* runWorld(world, 3)
      assert.includeMembers(world.log.map((line) => line.split(" ")[0]), ["aborted", "commit"])
      assert.deepStrictEqual(values(world).slice(-12).sort(), [...wanted(0), ...wanted(10)].sort())
    }))

  it.effect("keep the batches that one topic rejects while another topic's are committed", () =>
    Effect.gen(function*() {
      let closed = 4
      const transforms = [{
        name: "route",
        apply: (record: MirrorRecord) => ({ ...record, topic: record.offset % 10 === 0 ? "first" : "others" })
      }]
      const world = makeWorld({
        deliveries: [[six(0)], [six(10)]],
        transforms,
        binding: { guarantee: "exactly-once" },
        refuses: (_, topic) => {
          scribble()
          return topic === "others" && closed-- > 0 ? "partition" : null
        }
      })
      yield* runWorld(world, 30)
      assert.deepStrictEqual(values(world).sort(), [...wanted(0), ...wanted(10)].sort())
    }))
})

/** Too large to be merged. */
const large = (offset: number) => `v${offset}`.padEnd(80_000)

/** A ShareFetch response with batches of several partitions, starting at these offsets. */
const responseOf = (parts: ReadonlyArray<{ readonly from: number; readonly batches: ReadonlyArray<Buffer> }>) => {
  const bytes = Buffer.concat(parts.flatMap(({ batches }) => batches))
  const memory = bufferPool.take(bytes.length)
  bytes.copy(memory)
  const lease = leaseOf(memory)
  let at = 0
  const deliveries = parts.map(({ batches, from }, partition) => {
    const records = memory.subarray(at, at += batches.reduce((sum, { length }) => sum + length, 0))
    const views = splitBatches(records)
    const given = { ...delivery([[from, views.at(-1)?.lastOffset ?? from]], []), partition }
    const of = { records, broker: 1, requestedAtMs: 0, lockTimeoutMs: 30_000, generation: 0, lease }
    return { ...given, batches: deliveredBatches(views), token: new Hold({ ...given, ...of }) }
  })
  return { memory, deliveries }
}

/** A small record of one partition among many of another. */
const responseFrom = (from: number) =>
  responseOf([
    { from, batches: [storedBatch([rec(from, `quiet${from}`)])] },
    { from, batches: Array.from({ length: 5 }, (_, n) => storedBatch([rec(from + n, large(from + n))])) }
  ])

/** The values in the responses, sorted. */
const heldBy = (offsets: ReadonlyArray<number>) =>
  offsets.flatMap((from) => [`quiet${from}`, ...Array.from({ length: 5 }, (_, n) => large(from + n))]).toSorted()

/** Prefetches during writes, and writes during commits. */
const overlapping = (world: World): World => {
  const { binding, source } = world.parts
  const begin = Effect.map(binding.begin, (transaction): PipelinedTransaction => {
    let isWhole = true
    return {
      ...transaction,
      finish: (batches) =>
        Effect.tap(
          transaction.produce(batches),
          (outcomes) => Effect.sync(() => void (isWhole &&= outcomes.every(({ ok }) => ok)))
        ),
      commit: Effect.suspend(() =>
        isWhole
          ? Effect.delay(transaction.commit, 150)
          : Effect.succeed<Outcome>({ kind: "aborted", reason: "not all was taken" })
      )
    }
  })
  const parts = {
    ...world.parts,
    source: { ...source, pollWithin: () => source.poll },
    limits: { maxRecords: 10, maxBytes: 200_000, maxLatencyMs: 1_000 },
    binding: { ...binding, kind: "pipelined" as const, begin }
  }
  return Object.assign(world, { parts })
}

describe("the buffers of fetch responses", () => {
  for (const mode of ["share", "consumer"] as const) {
    it.effect(`are freed although the target rejects a small record of each, which is later written intact (${mode} mode)`, () =>
      Effect.gen(function*() {
        const offsets = Array.from({ length: 8 }, (_, n) => n * 5)
        const answers = offsets.map(responseFrom)
        const isFree = () => answers.every(({ memory }) => memory.length === 0)
        const world = makeWorld({
          mode,
          deliveries: answers.map(({ deliveries }) => deliveries),
          refuses: ([first = ""]) => {
            scribble()
            return first.startsWith("quiet") && !isFree() ? "records" : null
          }
        })
        yield* runWorld(world, 60)
        assert.isTrue(isFree())
        assert.deepStrictEqual(values(world).toSorted(), heldBy(offsets))
      }))
  }

  it.effect("are also freed if the record was first in an aborted transaction", () =>
    Effect.gen(function*() {
      const { deliveries, memory } = responseFrom(0)
      const world = makeWorld({
        deliveries: [deliveries],
        outcomes: [{ kind: "aborted", reason: "for a test" }],
        refuses: ([first = ""]) => {
          scribble()
          return first.startsWith("quiet") && world.log.includes("aborted") && memory.length > 0 ? "records" : null
        }
      })
      yield* runWorld(world, 60)
      assert.lengthOf(memory, 0)
      assert.deepStrictEqual(values(world).slice(-6).toSorted(), heldBy([0]))
    }))

  /** Batches of each partition of an answer, as sizes of their records. */
  const answers = fc.array(
    fc.array(
      fc.array(fc.array(fc.constantFrom(10, 10, 9_000, 80_000), { minLength: 1, maxLength: 3 }), {
        minLength: 1,
        maxLength: 5
      }),
      { minLength: 1, maxLength: 3 }
    ),
    { minLength: 1, maxLength: 6 }
  )
  const plans = fc.record({
    mode: fc.constantFrom("share", "consumer"),
    guarantee: fc.constantFrom("exactly-once", "at-least-once", "overlapping"),
    answers,
    /** How often each record is refused. */
    refusals: fc.array(fc.constantFrom(0, 0, 0, 1, 2), { minLength: 1, maxLength: 9 }),
    aborted: fc.array(fc.boolean(), { maxLength: 9 }),
    /** Which questions find the first half of what is asked for in another's transaction. */
    undecided: fc.array(fc.boolean(), { maxLength: 9 })
  })

  it.effect("are never reused while needed, under any mix of rejections, aborts and undecided entries", () =>
    Effect.gen(function*() {
      for (const plan of yield* Effect.promise(() => fc.sample(plans, { numRuns: 20, seed: 7 }))) {
        const wanted: Array<string> = []
        const ends = new Map<number, number>()
        const given = plan.answers.map((partitions) =>
          responseOf(partitions.map((batches, partition) => {
            const from = ends.get(partition) ?? 0
            const stored = batches.map((sizes) =>
              storedBatch(sizes.map((size) => {
                const offset = ends.get(partition) ?? 0
                ends.set(partition, offset + 1)
                wanted.push(`${partition}/${offset}`.padEnd(size))
                return rec(offset, wanted.at(-1))
              }))
            )
            return { from, batches: stored }
          }))
        )
        const left = new Map<string, number>(
          wanted.map((one, n) => [one, plan.refusals[n % plan.refusals.length] ?? 0])
        )
        const undecided = [...plan.undecided]
        const world = makeWorld({
          mode: plan.mode,
          binding: { guarantee: plan.guarantee === "at-least-once" ? "at-least-once" : "exactly-once" },
          deliveries: given.map(({ deliveries }) => deliveries),
          outcomes: plan.aborted.map((isAborted) =>
            isAborted ? { kind: "aborted", reason: "for a test" } : { kind: "committed" }
          ),
          triage: (ranges) =>
            Effect.sync(() => {
              if (undecided.shift() !== true) return { done: [], wait: [], ours: ranges }
              const halves = ranges.map((range) => ({ range, middle: (range.first + range.last) >> 1 }))
              return {
                done: [],
                wait: halves.map(({ middle, range }) => ({ ...range, last: middle })),
                ours: halves.flatMap(({ middle, range }) =>
                  middle < range.last ? [{ ...range, first: middle + 1 }] : []
                )
              }
            }),
          refuses: (records) => {
            scribble()
            const refused = records.find((one) => (left.get(one) ?? 0) > 0)
            if (refused === undefined) return null
            if (records.length === 1) left.set(refused, (left.get(refused) ?? 0) - 1)
            return "records"
          }
        })
        yield* runWorld(plan.guarantee === "overlapping" ? overlapping(world) : world, 300)
        const short = (all: ReadonlyArray<string | undefined>) =>
          [...new Set(all.map((one = "") => `${one.trimEnd()} of ${one.length}`))].toSorted()
        assert.deepStrictEqual(short(values(world)), short(wanted), JSON.stringify(plan))
        assert.isTrue(given.every(({ memory }) => memory.length === 0 || !bufferPool.owns(memory.buffer)))
      }
    }))
})
