import type { Clock } from "effect"
import * as fc from "fast-check"
import { setImmediate as nextTurn } from "node:timers/promises"
import { assert, describe, it } from "vitest"
import { splitBatches } from "../../../src/kafka/wire/batch/recordBatch.ts"
import { decodeRecords } from "../../../src/kafka/wire/batch/records.ts"
import { ROUND_MS } from "../../../src/mirror/callRate.ts"
import { CallScheduler } from "../../../src/mirror/callScheduler.ts"
import { copyDelivery } from "../../../src/mirror/copy/copy.ts"
import { type CopiedDelivery, sourceOffsetsOf } from "../../../src/mirror/copy/copyUnit.ts"
import { deliveryFrom } from "../../../src/mirror/sources/delivery.ts"
import { makeChain } from "../../../src/mirror/transforms/chain.ts"
import type { ApplyStep } from "../../../src/mirror/transforms/transform.ts"
import { WHOLE_BUDGET } from "../../../src/util/memoryBudget.ts"
import { format, rangeSet } from "../../../src/util/offsetRanges.ts"
import { delivery, rec, storedBatch } from "./batches.ts"

const listOffsets = (count: number) => Array.from({ length: count }, (_, offset) => offset)

const formatCopied = ({ units }: CopiedDelivery): string =>
  format(rangeSet(units.flatMap(({ outputs }) => outputs).flatMap(sourceOffsetsOf)))

/** The clock advances only by `callMs` in each call. */
const setUp = (count: number, apply: ApplyStep, callMs = 0) => {
  let nanos = 0n
  const calls = new CallScheduler({ monotonicTimeNanosUnsafe: () => nanos } as Clock.Clock, 1)
  const advance = (ms: number) => void (nanos += BigInt(ms * 1e6))
  const called: Array<number> = []
  const counting: ApplyStep = (record) => {
    called.push(record.offset)
    advance(callMs)
    return apply(record)
  }
  const rules = { chain: makeChain([{ name: "own", apply: counting }]), targetTopic: "copy", ordered: true }
  const whole = delivery([[0, count - 1]], [storedBatch(listOffsets(count).map((offset) => rec(offset)), "gzip")])
  const copyFrom = (offset: number) => calls.copy(deliveryFrom(whole, offset), rules)
  const untilIdle = async (): Promise<void> => {
    while (!calls.isIdle) await nextTurn()
  }
  return { advance, called, calls, copyFrom, untilIdle }
}

describe("a lane calls a transform while it copies", () => {
  it.each<[string, ApplyStep]>([
    ["is synchronous", (record) => record],
    ["waits for nothing", async (record) => record]
  ])(
    "if that %s",
    async (_, apply) => {
      const { called, copyFrom } = setUp(10, apply)
      assert.strictEqual(formatCopied(await copyFrom(0)), "0-9")
      assert.deepStrictEqual(called, listOffsets(10))
    }
  )

  it("until a call waits, which then continues in the background and is not repeated", async () => {
    const response = Promise.withResolvers<void>()
    const { called, calls, copyFrom, untilIdle } = setUp(10, async (record) => {
      if (record.offset === 4) await response.promise
      return record
    })
    const first = await copyFrom(0)
    assert.deepStrictEqual(
      [formatCopied(first), first.stoppedAt, called, calls.isIdle],
      ["0-3", 4, listOffsets(5), false]
    )
    response.resolve()
    await untilIdle()
    assert.strictEqual(formatCopied(await copyFrom(4)), "4-9")
    assert.deepStrictEqual(called, listOffsets(10))
  })

  it("until a call fails temporarily, which is repeated after its backoff", async () => {
    const { advance, called, calls, copyFrom, untilIdle } = setUp(4, (record) => {
      if (called.length === 3) throw Object.assign(new Error("down"), { retriable: true })
      return record
    })
    const first = await copyFrom(0)
    assert.deepStrictEqual([formatCopied(first), first.failures, called], ["0-1", [], [0, 1, 2]])
    advance(1_000)
    calls.refresh(() => true)
    await untilIdle()
    assert.deepStrictEqual([formatCopied(await copyFrom(2)), called], ["2-3", [0, 1, 2, 2, 3]])
  })

  it("until its calls turn out to be slow", async () => {
    const { called, calls, copyFrom, untilIdle } = setUp(10, (record) => record, 20)
    assert.strictEqual(formatCopied(await copyFrom(0)), "0-1")
    await untilIdle()
    assert.isFalse(calls.callsInline)
    assert.deepStrictEqual([formatCopied(await copyFrom(2)), called], ["2-9", listOffsets(10)])
  })

  it("for one round at a time, and lets the event loop run meanwhile", async () => {
    const callMs = 1 / 16
    const perRound = ROUND_MS / callMs
    const { called, calls, copyFrom } = setUp(perRound + 100, (record) => record, callMs)
    const seen = nextTurn().then(() => called.length)
    const { stoppedAt } = await copyFrom(0)
    assert.isAtMost(await seen, perRound / 10)
    assert.closeTo(stoppedAt ?? 0, perRound, 1)
    assert.deepStrictEqual([calls.isRoundOver, calls.isIdle], [true, true])
    calls.refresh(() => true)
    assert.isNull((await copyFrom(stoppedAt ?? 0)).stoppedAt)
    assert.deepStrictEqual(called, listOffsets(perRound + 100))
  })

  it("but not after it has stopped", async () => {
    const { called, calls, copyFrom } = setUp(10, (record) => record)
    calls.stop()
    assert.deepStrictEqual([(await copyFrom(0)).stoppedAt, called], [0, []])
  })
})

const BEHAVIOURS: Readonly<Record<string, ApplyStep>> = {
  keeps: (record) => record,
  changes: (record) => ({ ...record, value: Buffer.from(`changed ${record.offset}`) }),
  drops: () => null,
  throws: () => {
    throw new Error("invalid")
  },
  resolves: async (record) => record,
  rejects: () => Promise.reject(new Error("unknown")),
  // Like a user's transform, it has a copy of the record.
  waits: ({ value, ...record }) => nextTurn({ ...record, key: null, headers: [], value: value && Buffer.from(value) })
}

const describeCopies = (all: ReadonlyArray<CopiedDelivery>) => {
  const units = all.flatMap(({ units }) => units)
  const batches = units.flatMap(({ outputs }) => outputs).flatMap(({ bytes }) => splitBatches(bytes))
  return {
    records: batches.flatMap((batch) => decodeRecords(batch)).map(({ headers, key, timestamp, value }) =>
      [key, value, timestamp, headers.map((header) => header.value)].join(" ")
    ),
    accepted: format(rangeSet(units.flatMap(({ accept }) => accept))),
    gaps: format(rangeSet(units.flatMap(({ gaps }) => gaps))),
    failures: all.flatMap(({ failures }) => failures).map(({ error, original }) => `${original.value} ${error.message}`)
  }
}

it("calls that move between the copy and the background give the result of one call after another", async () => {
  const drawn = fc.record({
    behaviour: fc.constantFrom(...Object.keys(BEHAVIOURS)),
    padding: fc.constantFrom(0, 0, 40_000),
    isCompacted: fc.constantFrom(false, false, false, true)
  })
  const codecs = fc.constantFrom("none" as const, "lz4" as const, "zstd" as const)
  const batches = fc.array(fc.array(drawn, { minLength: 1, maxLength: 8 }), { minLength: 1, maxLength: 4 })
  const property = fc.property(batches, codecs, fc.constantFrom(1, 4), async (all, codec, concurrency) => {
    let end = 0
    const stored = all.map((batch) =>
      batch.flatMap(({ behaviour, isCompacted, padding }) => {
        if (isCompacted) end++
        return rec(end++, `${end}`.padEnd(padding), behaviour)
      })
    )
    const whole = delivery([[0, end - 1]], stored.map((records) => storedBatch(records, codec)))
    const called: Array<number> = []
    const apply: ApplyStep = (record) => {
      called.push(record.offset)
      return BEHAVIOURS[String(record.key)]!(record)
    }
    const rules = { chain: makeChain([{ name: "own", apply }]), targetTopic: "copy", ordered: true }
    const expected = { ...describeCopies([await copyDelivery(whole, rules)]), called: called.splice(0) }

    const clock = { monotonicTimeNanosUnsafe: () => 0n } as Clock.Clock
    const calls = new CallScheduler(clock, concurrency, { ...WHOLE_BUDGET, bytes: () => 1 })
    const copies: Array<CopiedDelivery> = []
    for (let from: number | null = 0; from !== null; from = copies.at(-1)!.stoppedAt) {
      copies.push(await calls.copy(deliveryFrom(whole, from), rules))
      calls.refresh(() => true)
      while (!calls.isIdle) await nextTurn()
    }
    assert.deepStrictEqual({ ...describeCopies(copies), called }, expected)
  })
  await fc.assert(property, { seed: 5, numRuns: 200 })
})
