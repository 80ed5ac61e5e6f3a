/** The comparison side by side is a shortcut: it never changes a report. */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import * as fc from "fast-check"
import { PROVENANCE_HEADER } from "../../../../src/topics/provenanceHeader.ts"
import { compareGroup } from "../../../../src/commands/verify/compare.ts"
import { DeadLetterIndex } from "../../../../src/commands/verify/deadLetterIndex.ts"
import { compareInOrder } from "../../../../src/commands/verify/inOrder.ts"
import type { Comparison, ComparedRange } from "../../../../src/commands/verify/ranges.ts"
import { makeChain } from "../../../../src/mirror/transforms/chain.ts"
import { makeEmbedded } from "../../../kit/embedded/embedded.ts"

const text = fc.constantFrom(null, "", "a", "b")
const header = fc.record({
  key: fc.constantFrom("h", "i", PROVENANCE_HEADER).map((key) => Buffer.from(key)),
  value: text.map((value) => value === null ? null : Buffer.from(value))
})
const parts = {
  key: text,
  value: text,
  timestampMs: fc.integer({ min: 1, max: 3 }),
  headers: fc.array(header, { maxLength: 2 })
}
const record = fc.record(parts)
const batching = fc.record({ size: fc.constantFrom(1, 3), codec: fc.constantFrom("none" as const, "lz4" as const) })
const cases = fc.record({
  records: fc.array(record, { minLength: 1, maxLength: 8 }),
  at: fc.nat(7),
  /** How often the target has the record at `at`, and what is changed in it. */
  copies: fc.constantFrom(0, 1, 1, 1, 2),
  change: fc.oneof(fc.constant({}), ...Object.entries(parts).map(([name, part]) => fc.record({ [name]: part }))),
  /** Records at the end that the flow has not processed, and that the target lacks. */
  unprocessed: fc.nat(2),
  missing: fc.constantFrom(0, 0, 1),
  isTransformed: fc.boolean(),
  batchings: fc.tuple(batching, batching)
})

/** Drops the key "a", and replaces the value "a". */
const chain = makeChain([{
  name: "edit",
  apply: (found) =>
    String(found.key) === "a" ? null : { ...found, value: String(found.value) === "a" ? null : found.value }
}])

const transform = <R extends { key: string | null; value: string | null }>(records: ReadonlyArray<R>) =>
  records.filter(({ key }) => key !== "a").map((found) => ({
    ...found,
    value: found.value === "a" ? null : found.value
  }))

it.live("the comparison side by side reports what the comparison of hashes reports", () =>
  Effect.gen(function*() {
    const [east, west] = [yield* makeEmbedded(), yield* makeEmbedded()]
    const reading = { committed: true, purpose: "verify", maxBytes: 200, onProgress: () => {} }
    const readers = {
      source: { ...reading, cluster: yield* east.cluster("verify") },
      target: { ...reading, cluster: yield* west.cluster("verify") }
    }
    const seen = { bytes: 0, transformed: 0, different: 0 }
    const samples = yield* Effect.promise(() => fc.sample(cases, { seed: 1, numRuns: 300 }))
    for (const [n, one] of samples.entries()) {
      const [topic, { at, change, copies, records }] = [`t${n}`, one]
      const expected = one.isTransformed ? transform(records) : records
      const copied = expected.flatMap((found, i) => i === at ? Array(copies).fill({ ...found, ...change }) : [found])
      const logs = [records, copied.slice(0, Math.max(0, copied.length - one.missing))]
      const [source, target] = [east, west].map((cluster, side) => {
        const [log, { codec, size }] = [logs[side]!, one.batchings[side]!]
        const topicId = cluster.createTopic(topic).id
        for (let i = 0; i < log.length; i += size) cluster.append(topic, 0, log.slice(i, i + size), codec)
        return {
          topic,
          topicId,
          partition: 0,
          from: 0,
          to: log.length,
          compacted: false,
          hashing: { timestamps: true }
        }
      })
      const comparison: Comparison = {
        ...readers,
        findTarget: () => Effect.succeed(target!),
        sourceEnd: () => Effect.succeed(records.length),
        otherWriters: () => null,
        deadLetters: Effect.succeed(new DeadLetterIndex()),
        toleratesFailures: false,
        ordered: true,
        endsEarly: false,
        maxCandidates: 100,
        maxKeys: 100,
        onMore: () => {}
      }
      const range: ComparedRange = {
        ...source!,
        to: Math.max(0, records.length - one.unprocessed),
        optionalTo: records.length,
        unprocessed: [],
        backlog: [],
        acceptsMissingStart: false,
        recreated: false,
        logStart: 0,
        flowStart: 0,
        targetTopic: topic,
        chain: one.isTransformed ? chain : null,
        isVerbatim: !one.isTransformed,
        targetClusterId: null,
        notes: []
      }
      const compare = (routed: boolean, findTarget = comparison.findTarget) =>
        compareGroup({ ...comparison, findTarget }, { sources: [range], partition: 0, routed })
      const [[fast], [routed]] = [yield* compare(false), yield* compare(true)]
      // This option rules the shortcut out, and changes none of these records.
      const hashing = { timestamps: true, undoesConverters: true as const }
      const [slow] = yield* compare(false, () => Effect.succeed({ ...target!, hashing }))
      assert.deepStrictEqual([fast!.report, routed!.report], [slow!.report, slow!.report], JSON.stringify(one))
      const inOrder = yield* compareInOrder(comparison, fast!.pair)
      if (inOrder !== null) seen[one.isTransformed ? "transformed" : "bytes"]++
      if (!slow!.report.equal) seen.different++
    }
    assert.isAbove(Math.min(seen.bytes, seen.transformed, seen.different), 30)
  }))

it.live("a partition decompresses a large batch only once it has its slot, however small the fetch was", () =>
  Effect.gen(function*() {
    const east = yield* makeEmbedded()
    const cluster = yield* east.cluster("verify")
    const reading = { cluster, committed: true, purpose: "verify", maxBytes: 100_000, onProgress: () => {} }
    const compare = Effect.fnUntraced(function*(topic: string, valueBytes: number) {
      const topicId = east.createTopic(topic).id
      east.append(topic, 0, Array.from({ length: 100 }, () => ({ value: "x".repeat(valueBytes) })), "zstd")
      const log = { topic, topicId, partition: 0, from: 0, to: 100, hashing: { timestamps: true } }
      const source = { ...log, optionalTo: 100, unprocessed: [], targetTopic: topic, chain, targetClusterId: null }
      let hasSlot = false
      const fetchSlot = { isTaken: () => hasSlot, take: Effect.sync(() => void (hasSlot = true)) }
      const comparison = { source: reading, target: reading, fetchSlot, onMore: () => {} }
      const equal = yield* compareInOrder(comparison, { sources: [source], target: log, otherWriters: null })
      return { records: equal?.records, hasSlot }
    })
    assert.deepStrictEqual(yield* compare("small", 100), { records: 100, hasSlot: false })
    assert.deepStrictEqual(yield* compare("large", 50_000), { records: 100, hasSlot: true })
  }))
