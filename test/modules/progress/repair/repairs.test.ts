/** Repair's checks for archived records, on the in-memory broker. */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Function } from "effect"
import { TestClock } from "effect/testing"
import { alterGroupOffsets } from "../../../../src/kafka/admin/groups.ts"
import { makeEmbedded } from "../../../kit/embedded/embedded.ts"
import type { Delivery } from "../../../../src/mirror/sources/delivery.ts"
import { makeRepairs } from "../../../../src/progress/repair/repairs.ts"
import { type RangeSet, rangeSet, union } from "../../../../src/util/offsetRanges.ts"
import { passing } from "../../../kit/passing.ts"
import { waitUntil } from "../../../kit/until.ts"

const USUAL = {
  purpose: "repair",
  readCommitted: true,
  firstOffset: () => 0,
  maxBytes: 1_000_000,
  intervalMs: 30_000,
  partitions: () => 1,
  controlLog: { cached: () => new Map<string, string>(), write: () => Effect.void },
  onRepaired: () => {},
  log: () => {}
}

describe("checking for archived records", () => {
  it.effect.each([[1, 6], [10_000, 2]] as const)(
    "with %i partitions runs %i times in the first 30 seconds",
    ([partitions, times]) =>
      Effect.scoped(Effect.gen(function*() {
        let looks = 0
        const repairs = yield* makeRepairs({
          ...USUAL,
          partitions: () => partitions,
          cluster: yield* (yield* makeEmbedded()).cluster("repair"),
          partitionStates: Effect.as(Effect.sync(() => looks++), []),
          readEvidence: Effect.succeed({ of: () => ({ done: [], undecided: [] }), isBypassed: () => false })
        })
        yield* Effect.forkScoped(repairs.run, { startImmediately: true })
        yield* TestClock.adjust("31 seconds")
        assert.strictEqual(looks, times)
      }))
  )

  it.effect("a partition without a leader is waited for only if the ledger lacks offsets that the group has passed", () =>
    Effect.scoped(Effect.gen(function*() {
      const at = { topic: "t", topicId: "AAAAAAAAAAAAAAAAAAAAAQ", partition: 0 }
      let done: RangeSet = [{ first: 0, last: 3 }]
      const repairs = yield* makeRepairs({
        ...USUAL,
        cluster: yield* (yield* makeEmbedded()).cluster("repair"),
        partitionStates: Effect.succeed([{ ...at, passed: [{ first: 0, last: 5 }], logStart: null }]),
        readEvidence: Effect.succeed({ of: () => ({ done, undecided: [] }), isBypassed: () => false })
      })
      yield* Effect.forkScoped(repairs.run)
      const waitedFor = passing(repairs.awaitNoHoles((name) => name))
      assert.deepStrictEqual(yield* waitedFor, ["t-0"])
      done = [{ first: 0, last: 5 }]
      assert.deepStrictEqual(yield* waitedFor, [])
    })))

  it.effect("an unreadable partition does not block the repair of others", () =>
    Effect.scoped(Effect.gen(function*() {
      const embedded = yield* makeEmbedded()
      embedded.createTopic("t")
      embedded.append("t", 0, [{ value: "a" }, { value: "b" }])
      const cluster = yield* embedded.cluster("repair")
      const standing = (topic: string) => ({
        topic,
        topicId: embedded.state.topics.get(topic)?.id ?? "AAAAAAAAAAAAAAAAAAAAAQ",
        partition: 0,
        passed: [{ first: 0, last: 1 }],
        logStart: 0
      })
      const repairs = yield* makeRepairs({
        ...USUAL,
        cluster,
        partitionStates: Effect.sync(() => [standing("gone"), standing("t")]),
        readEvidence: Effect.succeed({ of: () => ({ done: [], undecided: [] }), isBypassed: () => false })
      })
      yield* Effect.forkScoped(repairs.run)
      const found: Array<Delivery> = []
      for (let n = 0; n < 600 && found.length === 0; n++) {
        yield* TestClock.adjust("1 second")
        found.push(...(yield* repairs.take))
      }
      assert.deepStrictEqual(found.map(({ ranges, topic }) => [topic, ranges[0]?.first, ranges[0]?.last]), [[
        "t",
        0,
        1
      ]])
    })))

  it.effect("nothing is repaired if a worker started without the ledger while the group's state was read (R13)", () =>
    Effect.scoped(Effect.gen(function*() {
      const embedded = yield* makeEmbedded()
      const { id: topicId } = embedded.createTopic("t")
      embedded.append("t", 0, [{ value: "a" }])
      let away = false
      const repairs = yield* makeRepairs({
        ...USUAL,
        cluster: yield* embedded.cluster("repair"),
        partitionStates: Effect.sync(() => {
          away = true
          return [{ topic: "t", topicId, partition: 0, passed: [{ first: 0, last: 0 }], logStart: 0 }]
        }),
        readEvidence: Effect.sync(() => ({
          of: () => ({ done: [], undecided: [] }),
          isBypassed: Function.constant(away)
        }))
      })
      yield* Effect.forkScoped(repairs.run)
      yield* passing(repairs.awaitNoHoles(() => "it is being repaired"))
      assert.isEmpty(yield* repairs.take)
    })))

  it.effect("deleted offsets are reported once, also across restarts, and not as a loss", () =>
    Effect.scoped(Effect.gen(function*() {
      const cluster = yield* (yield* makeEmbedded()).cluster("repair")
      const stored = new Map<string, string>()
      const lines: Array<string> = []
      const runWith = (logStart: number) =>
        Effect.scoped(Effect.gen(function*() {
          const passed = [{ first: 0, last: logStart - 1 }]
          const repairs = yield* makeRepairs({
            ...USUAL,
            cluster,
            partitionStates: Effect.succeed([{ topic: "t", topicId: "id", partition: 0, passed, logStart }]),
            readEvidence: Effect.succeed({
              of: () => ({ done: [{ first: 0, last: 4 }], undecided: [] }),
              isBypassed: () => false
            }),
            controlLog: {
              cached: () => stored,
              write: (records) => Effect.sync(() => records.forEach(([key, value]) => stored.set(key, value ?? "")))
            },
            log: (_, line) => lines.push(line)
          })
          yield* Effect.forkScoped(repairs.run, { startImmediately: true })
          yield* TestClock.adjust("5 seconds")
        }))
      for (const logStart of [10, 10, 12]) yield* runWith(logStart)
      assert.deepStrictEqual(lines.map((line) => /skipped (\d+) offsets.*could not be determined/.exec(line)?.[1]), [
        "5",
        "2"
      ])
      assert.notMatch(lines.join("\n"), /lost/)
    })))

  it.effect.each([[10, 0], [9, 1]] as const)(
    "skipped offsets below 10 that Kafka Streams has purged after a commit of %i cause %i warnings",
    ([offset, warnings]) =>
      Effect.scoped(Effect.gen(function*() {
        const at = { topic: "tally-by-city-repartition", partition: 0 }
        const embedded = yield* makeEmbedded()
        embedded.createTopic(at.topic)
        const cluster = yield* embedded.cluster("repair")
        yield* passing(alterGroupOffsets(cluster, "tally", "consumer", [{ ...at, offset, metadata: "" }]))
        const [lines, stored] = [new Array<string>(), new Map<string, string>()]
        const repairs = yield* makeRepairs({
          ...USUAL,
          cluster,
          partitionStates: Effect.succeed([{ ...at, topicId: "id", passed: [{ first: 0, last: 9 }], logStart: 10 }]),
          readEvidence: Effect.succeed({
            of: () => ({ done: [{ first: 0, last: 4 }], undecided: [] }),
            isBypassed: () => false
          }),
          controlLog: {
            cached: () => stored,
            write: (records) => Effect.sync(() => records.forEach(([key, value]) => stored.set(key, value ?? "")))
          },
          log: (_, line) => lines.push(line)
        })
        yield* Effect.forkScoped(repairs.run, { startImmediately: true })
        yield* passing(waitUntil(() => stored.size > 0, { what: "the offsets to be stored" }))
        assert.lengthOf(lines, warnings)
      }))
  )

  it.effect("holes within one fetch are delivered together, with the batches that contain their records", () =>
    Effect.scoped(Effect.gen(function*() {
      const embedded = yield* makeEmbedded()
      embedded.createTopic("t")
      for (let n = 0; n < 59; n++) {
        embedded.append("t", 0, [{ value: `${n}` }])
        if (n % 2 === 1 && n !== 51) embedded.punchHole("t", 0, n, n)
      }
      const cluster = yield* embedded.cluster("repair")
      let done: RangeSet = Array.from({ length: 30 }, (_, n) => ({ first: 2 * n, last: 2 * n }))
      const at = { topic: "t", topicId: embedded.state.topics.get("t")?.id ?? "", partition: 0 }
      const repairs = yield* makeRepairs({
        ...USUAL,
        cluster,
        partitionStates: Effect.succeed([{ ...at, passed: [{ first: 0, last: 58 }], logStart: 0 }]),
        readEvidence: Effect.succeed({ of: () => ({ done, undecided: [] }), isBypassed: () => false })
      })
      yield* Effect.forkScoped(repairs.run)
      const looks: Array<Delivery> = []
      for (let n = 0; n < 100; n++) {
        yield* TestClock.adjust("100 millis")
        for (const delivery of yield* repairs.take) {
          looks.push(delivery)
          done = union(done, rangeSet(delivery.ranges))
          repairs.acknowledge(delivery, delivery.ranges.map(({ first, last }) => ({ first, last, type: "accept" })))
        }
      }
      assert.deepStrictEqual(looks.map(({ ranges }) => ranges.map(({ first }) => first)), [
        Array.from({ length: 29 }, (_, n) => 2 * n + 1)
      ])
      assert.deepStrictEqual(looks[0]?.batches.map(({ baseOffset }) => baseOffset), [51])
    })))
})
