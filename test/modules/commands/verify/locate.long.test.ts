/** How `verify` aligns source and target ranges that do not cover the whole log. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { makeEmbedded } from "../../../kit/embedded/embedded.ts"
import { compareGroup } from "../../../../src/commands/verify/compare.ts"
import { DeadLetterIndex } from "../../../../src/commands/verify/deadLetterIndex.ts"
import type { Comparison, ComparedRange, TargetRange } from "../../../../src/commands/verify/ranges.ts"
import type { VerifiedPartition } from "../../../../src/commands/verify/report.ts"
import type { TransformChain } from "../../../../src/mirror/transforms/chain.ts"

/** "k=v" is a record with key k, and "k=" is its tombstone. A name without "=" is both key and value. */
const recordsOf = (names: ReadonlyArray<string>) =>
  names.map((name) => ({ key: name.replace(/=.*/, ""), value: name.endsWith("=") ? null : name, timestampMs: 1_000 }))
const named = (from: number, to: number): ReadonlyArray<string> =>
  Array.from({ length: to - from }, (_, n) => `r${from + n}`)

interface Case {
  readonly source: ReadonlyArray<string>
  readonly target: ReadonlyArray<string>
  readonly from: number
  /** The source's log start offset. */
  readonly removed?: number
  /** The target's log start offset. */
  readonly removedThere?: number
  /** The flow's first offset is unknown. */
  readonly unknownStart?: boolean
  readonly required?: number
  readonly ordered?: boolean
  readonly chain?: TransformChain
  /** `--to` was given. */
  readonly endsEarly?: boolean
  readonly maxCandidates?: number
  readonly maxKeys?: number
  /** The target uses LogAppendTime. */
  readonly appendTime?: boolean
  readonly compacted?: boolean
  readonly unmarkedWriters?: boolean
  /** Progress: offsets to read, and offsets read. */
  readonly onMore?: (offsets: number) => void
  readonly onProgress?: (offsets: number) => void
}

const verified = (one: Case): Effect.Effect<VerifiedPartition> =>
  Effect.scoped(Effect.gen(function*() {
    const [east, west] = [yield* makeEmbedded(), yield* makeEmbedded()]
    const [ours, theirs] = [east.createTopic("orders"), west.createTopic("east.orders")]
    if (one.source.length > 0) east.append("orders", 0, recordsOf(one.source))
    if (one.target.length > 0) west.append("east.orders", 0, recordsOf(one.target))
    if (one.removed !== undefined) east.deleteRecords("orders", 0, one.removed)
    const reading = {
      committed: true,
      purpose: "verify",
      maxBytes: 1_000_000,
      onProgress: one.onProgress ?? (() => {})
    }
    const target: TargetRange = {
      topic: "east.orders",
      topicId: theirs.id,
      partition: 0,
      from: one.removedThere ?? 0,
      to: one.target.length,
      hashing: { timestamps: one.appendTime !== true },
      compacted: one.compacted === true
    }
    const comparison: Comparison = {
      source: { ...reading, cluster: yield* Effect.orDie(east.cluster("verify")) },
      target: { ...reading, cluster: yield* Effect.orDie(west.cluster("verify")) },
      findTarget: () => Effect.succeed(target),
      sourceEnd: ({ optionalTo }) => Effect.succeed(optionalTo),
      otherWriters: () => one.unmarkedWriters === true ? "unmarked" : null,
      deadLetters: Effect.succeed(new DeadLetterIndex()),
      toleratesFailures: false,
      ordered: one.ordered ?? true,
      endsEarly: one.endsEarly ?? false,
      maxCandidates: one.maxCandidates ?? 1_000,
      maxKeys: one.maxKeys ?? one.maxCandidates ?? 1_000,
      onMore: one.onMore ?? (() => {})
    }
    const part: ComparedRange = {
      topic: "orders",
      topicId: ours.id,
      partition: 0,
      from: one.from,
      to: one.required ?? one.source.length,
      optionalTo: one.source.length,
      unprocessed: [],
      backlog: [],
      acceptsMissingStart: false,
      recreated: false,
      compacted: one.compacted === true,
      logStart: one.removed ?? 0,
      flowStart: one.unknownStart === true ? null : 0,
      targetTopic: "east.orders",
      chain: one.chain ?? null,
      isVerbatim: one.chain === undefined,
      targetClusterId: null,
      notes: []
    }
    const [found] = yield* Effect.orDie(compareGroup(comparison, { sources: [part], partition: 0, routed: false }))
    return found?.report as VerifiedPartition
  }))

describe("a comparison from a source offset", () => {
  for (const ordered of [true, false]) {
    const mode = ordered ? "in order" : "in any order"
    it.live(`compares nothing if the source has no later record (${mode})`, () =>
      Effect.gen(function*() {
        const all = named(0, 250)
        const found = yield* verified({ source: all, target: all, from: 250, ordered })
        assert.deepInclude(found, { equal: true, foreign: 0, lost: 0, doubled: 0 })
        assert.deepInclude(found.target, { from: 250, records: 0 })
      }))

    it.live(`finds a foreign record after the last record before that offset (${mode})`, () =>
      Effect.gen(function*() {
        const found = yield* verified({
          source: named(0, 250),
          target: [...named(0, 250), "made up"],
          from: 250,
          ordered
        })
        assert.deepInclude(found, { equal: false, foreign: 1, lost: 0 })
        assert.deepStrictEqual(found.differences.map(({ targetOffset }) => targetOffset), [250])
      }))

    it.live(`reports only the range as lost if none of it is on the target (${mode})`, () =>
      Effect.gen(function*() {
        const found = yield* verified({ source: named(0, 250), target: named(0, 240), from: 240, ordered })
        assert.deepInclude(found, { equal: false, lost: 10, foreign: 0 })
      }))

    it.live(`accepts optional records on the target (${mode})`, () =>
      Effect.gen(function*() {
        const all = named(0, 250)
        const found = yield* verified({ source: all, target: all, from: 240, required: 240, ordered })
        assert.deepInclude(found, { equal: true, foreign: 0, lost: 0 })
      }))
  }

  for (const kept of [true, false]) {
    it.live(
      `${kept ? "finds no difference" : "finds a loss"} among more optional records than fit in memory`,
      () =>
        Effect.gen(function*() {
          const all = named(0, 3_000)
          // As with a share group, some of the last ones are missing yet, and the order is not kept.
          const there = all.filter((_, n) => (kept || n !== 7) && (n < 2_000 || n % 10 !== 0)).toReversed()
          const onSide = { passed: 0, more: 0 }
          const found = yield* verified({
            source: all,
            target: there,
            from: 0,
            required: 2_000,
            ordered: false,
            maxCandidates: 100,
            onProgress: (offsets) => void (onSide.passed += offsets),
            onMore: (offsets) => void (onSide.more += offsets)
          })
          assert.deepInclude(found, { equal: kept, lost: kept ? 0 : 1, foreign: 0, doubled: 0, notes: [] })
          assert.deepStrictEqual(found.differences.map(({ sourceOffset }) => sourceOffset), kept ? [] : [7])
          assert.strictEqual(onSide.passed, onSide.more)
        })
    )
  }

  it.live("ignores duplicates of records before that offset, wherever they are", () =>
    Effect.gen(function*() {
      const all = named(0, 50)
      const found = yield* verified({ source: all, target: [...all, ...named(40, 50)], from: 50 })
      assert.deepInclude(found, { equal: true, foreign: 0, doubled: 0 })
    }))

  it.live("searches further back if the records just before that offset are filtered", () =>
    Effect.gen(function*() {
      const chain = {
        apply: (record: { readonly topic: string; readonly key: Buffer | null }) =>
          Number(record.key?.toString().slice(1)) < 20 ? { kind: "keep", record } : { kind: "drop" }
      } as unknown as TransformChain
      const found = yield* verified({
        source: named(0, 3_000),
        target: [...named(0, 20), "made up"],
        from: 3_000,
        chain
      })
      assert.deepInclude(found, { foreign: 1, lost: 0 })
      assert.deepStrictEqual(found.differences.map(({ targetOffset }) => targetOffset), [20])
    }))

  it.live("notes that nothing is compared if no source record gives the target offset", () =>
    Effect.gen(function*() {
      const found = yield* verified({ source: named(0, 250), target: named(0, 250), from: 250, removed: 250 })
      assert.deepInclude(found, { equal: true, foreign: 0 })
      assert.include(found.notes.join(), "not compared")
    }))
})

describe("a comparison that ends before the source does", () => {
  const all = named(0, 250)
  const dropsFirst = {
    apply: (record: { readonly topic: string; readonly key: Buffer | null }) =>
      Number(record.key?.toString().slice(1)) < 200 ? { kind: "drop" } : { kind: "keep", record }
  } as unknown as TransformChain

  for (const ordered of [true, false]) {
    const mode = ordered ? "in order" : "in any order"
    it.live(`reads no target record if the range is empty (${mode})`, () =>
      Effect.gen(function*() {
        for (const from of [0, 100]) {
          const found = yield* verified({ source: all, target: all, from, required: from, endsEarly: true, ordered })
          assert.deepInclude(found, { equal: true, foreign: 0 })
          assert.strictEqual(found.target.records, 0)
          assert.include(found.notes.join(), "nothing is compared")
        }
      }))

    it.live(`reads no target record if the whole range is filtered (${mode})`, () =>
      Effect.gen(function*() {
        const target = named(200, 250)
        const some = { source: all, target, from: 0, required: 200, endsEarly: true, ordered, chain: dropsFirst }
        const found = yield* verified(some)
        assert.deepInclude(found, { equal: true, foreign: 0 })
        assert.strictEqual(found.target.records, 0)
      }))
  }

  it.live("reads no more than it has announced, also where the sides differ", () =>
    Effect.gen(function*() {
      let [announced, passed] = [0, 0]
      const found = yield* verified({
        source: all,
        target: all.filter((name) => name !== "r20"),
        from: 0,
        required: 100,
        endsEarly: true,
        onMore: (offsets) => void (announced += offsets),
        onProgress: (offsets) => void (passed += offsets)
      })
      assert.deepInclude(found, { equal: false, lost: 1, foreign: 0 })
      assert.strictEqual(passed, announced)
    }))
})

describe("a comparison with a target whose records are far out of order", () => {
  const source = named(0, 7_000)
  const CLEAN = { equal: true, lost: 0, foreign: 0, doubled: 0, altered: 0 }
  /** As when a killed worker's records are redelivered. */
  const late = (from: number, to: number) => [...named(0, from), ...named(to, 7_000), ...named(from, to)]
  const cases: Record<string, Omit<Case, "source">> = {
    "later records before the start of the range": { target: late(100, 2_100), from: 100 },
    "later records before the log start offset": { target: late(100, 2_100), from: 100, removed: 100 },
    "earlier records after the start of the range": { target: late(50, 100), from: 100 },
    "earlier records after the end of the range": { target: late(50, 100), from: 0, required: 6_000, endsEarly: true },
    "earlier records after the target's log start offset": { target: late(50, 100), from: 0, removedThere: 500 }
  }
  // Ordered too, because a flow in consumer mode may have run in share mode earlier.
  for (const ordered of [true, false]) {
    for (const [name, one] of Object.entries(cases)) {
      it.live(`finds ${name} (${ordered ? "in order" : "in any order"})`, () =>
        Effect.gen(function*() {
          const some = { ...one, source, ordered, maxCandidates: 20_000 }
          assert.deepInclude(yield* verified(some), CLEAN)
          const found = yield* verified({ ...some, target: one.target.filter((name) => name !== "r5000") })
          assert.deepStrictEqual(found.differences.map(({ sourceOffset }) => sourceOffset), [5_000])
        }))
    }
  }

  it.live("does not, without timestamps, accept a copy past the range in place of a lost record", () =>
    Effect.gen(function*() {
      const some = { source: ["same", ...source], from: 0, required: 6_000, endsEarly: true, appendTime: true }
      const found = yield* verified({ ...some, target: [...source, "same"] })
      assert.deepInclude(found, { equal: false, lost: 1 })
    }))

  it.live("does not accept an earlier identical record in place of a lost one", () =>
    Effect.gen(function*() {
      const target = ["twin", ...named(0, 200)]
      const found = yield* verified({ source: [...target, "twin"], target, from: 1 })
      assert.deepInclude(found, { equal: false, lost: 1 })
    }))
})

describe("a comparison whose start is inferred from the target's first records", () => {
  for (const ordered of [true, false]) {
    const mode = ordered ? "in order" : "in any order"
    it.live(`finds a loss soon after them if the target has deleted nothing (${mode})`, () =>
      Effect.gen(function*() {
        const target = named(10, 50).filter((name) => name !== "r30")
        const found = yield* verified({ source: named(0, 50), target, from: 0, unknownStart: true, ordered })
        assert.deepStrictEqual(found.differences.map(({ sourceOffset }) => sourceOffset), [30])
      }))

    it.live(`finds the loss of its first record if the target starts earlier (${mode})`, () =>
      Effect.gen(function*() {
        const target = named(0, 50).filter((name) => name !== "r10")
        const found = yield* verified({ source: named(0, 50), target, from: 10, removedThere: 5, ordered })
        assert.deepStrictEqual(found.differences.map(({ sourceOffset }) => sourceOffset), [10])
      }))

    it.live(`accepts older target records if the source starts with a filtered record (${mode})`, () =>
      Effect.gen(function*() {
        const chain = {
          apply: (record: { readonly key: Buffer | null }) =>
            record.key?.toString() === "r10" ? { kind: "drop" } : { kind: "keep", record }
        } as unknown as TransformChain
        const target = named(0, 50).filter((name) => name !== "r10")
        const some = { source: named(0, 50), target, from: 10, removed: 10, removedThere: 5, chain, ordered }
        assert.deepInclude(yield* verified(some), { equal: true, foreign: 0 })
      }))
  }
})

describe("a comparison of a compacted topic", () => {
  const compacted = (source: string, target: string, more: Partial<Case> = {}) =>
    verified({ source: source.split(" "), target: target.split(" "), from: 0, compacted: true, ...more })

  const equal: ReadonlyArray<readonly [what: string, source: string, target: string, more?: Partial<Case>]> = [
    ["different keys in another order", "a=1 b=1 a=2", "b=1 a=1 a=2"],
    ["a target that is compacted further", "a=1 b=1 a=2 b=", "a=2"],
    ["a source that is compacted further", "a=2", "a=1 b=1 a=2 b="],
    ["a tombstone on the source for a key that the target no longer has", "a=1 b=", "a=1"],
    ["a later value that is not mirrored yet", "a=1 a=2", "a=1", { required: 1 }],
    ["a later value that is mirrored already", "a=1 a=2", "a=2", { required: 1 }],
    ["a value that the source has compacted before its successor is mirrored", "b=1 a=2", "a=1 b=1", { required: 1 }],
    ["a key that retention has deleted from the source", "a=1 b=1 c=1", "a=1 c=1 b=1", { from: 1, removed: 1 }],
    ["a stale key before --from", "a=1 a=2 b=1 c=1", "a=2 a=1 c=1 b=1", { from: 2, ordered: false }]
  ]
  for (const [what, source, target, more] of equal) {
    it.live(`accepts ${what}`, () =>
      Effect.map(compacted(source, target, more), (found) => assert.deepInclude(found, { equal: true, stale: 0 })))
  }

  const stale: ReadonlyArray<
    readonly [what: string, source: string, target: string, at: [number | null, number | null]]
  > = [
    ["values in the wrong order", "a=1 a=2", "a=2 a=1", [1, 1]],
    ["the wrong order after the target is compacted", "a=1 a=2", "a=1", [1, 0]],
    ["the wrong order after the source is compacted", "a=2", "a=2 a=1", [0, 1]],
    ["a value that overtook its tombstone", "a=1 a=", "a= a=1", [1, 1]],
    ["a tombstone that overtook a later value", "a= a=1", "a=1 a=", [1, 1]],
    ["a missing tombstone", "a=1 a=", "a=1", [1, 0]],
    ["a key whose tombstone has expired on the source", "b=1", "a= a=1 b=1", [null, 1]],
    ["a missing key", "b=1 a=1", "b=1", [1, null]]
  ]
  for (const [what, source, target, [sourceOffset, targetOffset]] of stale) {
    it.live(`reports ${what}`, () =>
      Effect.map(
        compacted(source, target),
        (found) =>
          assert.deepInclude(found, { equal: false, stale: 1, staleKeys: [{ key: "a", sourceOffset, targetOffset }] })
      ))
  }

  it.live("checks every key when neither the keys nor the superseded records fit in memory", () =>
    Effect.gen(function*() {
      const version = (n: number) => named(0, 600).map((key) => `${key}=${n}`)
      const some = { source: [...version(1), ...version(2)], from: 0, compacted: true, maxCandidates: 100 }
      assert.deepInclude(yield* verified({ ...some, target: version(2) }), { equal: true, stale: 0 })
      const reordered = yield* verified({ ...some, target: [...version(2), ...version(1).slice(0, 333)] })
      assert.deepInclude(reordered, { equal: false, stale: 333, lost: 0 })
      assert.lengthOf(reordered.staleKeys, 100)
    }))

  it.live("reads each record as often for ten times the keys", () =>
    Effect.gen(function*() {
      const countReads = Effect.fnUntraced(function*(keys: number) {
        const version = (n: number) => named(0, keys).map((key) => `${key}=${n}`)
        let offsets = 0
        const found = yield* verified({
          source: version(2),
          target: [...version(1), ...version(2)],
          from: 0,
          compacted: true,
          maxCandidates: 100,
          maxKeys: 2_000,
          onProgress: (read) => offsets += read
        })
        assert.deepInclude(found, { equal: true, stale: 0 })
        return offsets / keys
      })
      const reads = yield* countReads(2_000)
      assert.strictEqual(reads, yield* countReads(200))
      // Each key has three records. They are read side by side, for their sums, for a sample, and for the last values.
      assert.isAtMost(reads, 4 * 3)
    }))
})

it.live("a comparison finds one lost record among more records of other writers than fit in memory", () =>
  Effect.gen(function*() {
    const some = { source: named(0, 50), from: 0, unmarkedWriters: true, maxCandidates: 200 }
    const whole = yield* verified({ ...some, target: named(0, 1_000) })
    assert.deepInclude(whole, { equal: true, foreign: 0 })
    assert.strictEqual(whole.explained.otherWriters, 950)
    const lossy = yield* verified({ ...some, target: named(0, 1_000).filter((name) => name !== "r7") })
    assert.deepInclude(lossy, { equal: false, lost: 1 })
  }))
