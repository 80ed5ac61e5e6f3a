/**
 * Checks translation against a model that knows every record's target offset. A consumer that resumes at the translated
 * offset sees every record that it had not consumed. If the map is complete and order was preserved, it sees no other.
 */
import { assert, describe, it } from "vitest"
import * as fc from "fast-check"
import type { Output } from "../../../src/mirror/copy/copyUnit.ts"
import { findFloor, type FloorRule, FloorTracker } from "../../../src/offsets/lowerBounds.ts"
import type { WrittenBatch } from "../../../src/mirror/laneTransaction.ts"
import { buildMapRecord } from "../../../src/offsets/laneRecords.ts"
import { decodeMapRecord, encodeMapRecord, type MapRecord } from "../../../src/offsets/record.ts"
import { OffsetMap } from "../../../src/offsets/offsetMap.ts"
import { findResumePoint } from "../../../src/offsets/resume.ts"
import { translateBack } from "../../../src/offsets/resumeBack.ts"
import { makeSnapshot, requestAt, TARGET_NAME } from "./snapshots.ts"

const CLUSTER = "cluster-a"
const SOURCE = { topic: "t", topicId: "AAAAAAAAAAAAAAAAAAAAAQ", partition: 0 }

/** One lane transaction: its source offsets, the records that it filters out, and its outcome. */
interface Step {
  readonly size: number
  /** The number of offsets without a record that follow it. */
  readonly hole: number
  /** Every n-th record is filtered out; 0 for none. */
  readonly dropEvery: number
  /** The transaction aborts after its batches are written, and is retried at the end. */
  readonly aborted: boolean
  /** The broker does not return its base offset. */
  readonly silent: boolean
  /** When it is written. */
  readonly order: number
  /** When it commits or aborts. Two lanes' transactions can be open at the same time. */
  readonly decided: number
}

const step: fc.Arbitrary<Step> = fc.record({
  size: fc.integer({ min: 1, max: 6 }),
  hole: fc.nat(2),
  dropEvery: fc.constantFrom(0, 0, 2, 3),
  aborted: fc.boolean(),
  silent: fc.constantFrom(false, false, false, true),
  order: fc.nat(100),
  decided: fc.nat(100)
})

interface World {
  /** Source offset to target offset, for the records that read_committed consumers see. */
  readonly targets: Map<number, number>
  /** The source's records, except those filtered out. */
  readonly wanted: ReadonlyArray<number>
  readonly notes: ReadonlyArray<MapRecord>
  /** The target's last stable offset before each map record, and after the last one. */
  readonly ends: ReadonlyArray<number>
  readonly sourceEnd: number
}

/** `from`: the first source offset. */
const mirror = (steps: ReadonlyArray<Step>, ordered: boolean, markers: boolean, from = 0): World => {
  let source = from
  const planned = steps.map((one) => {
    const first = source
    source = first + one.size + one.hole
    return { ...one, first }
  })
  const inOrder = ordered ? planned : planned.toSorted((a, b) => a.order - b.order)
  const again = ordered ? [] : inOrder.filter((one) => one.aborted)
  const told: Array<{ readonly note: MapRecord; readonly base: number; readonly decided: number }> = []
  const targets = new Map<number, number>()
  const known = new Map<string, number>()
  let target = 0
  const write = (one: typeof planned[number], aborted: boolean): void => {
    const kept = Array.from({ length: one.size }, (_, n) => one.first + n).filter((_, n) =>
      one.dropEvery === 0 || n % one.dropEvery !== one.dropEvery - 1
    )
    const base = target
    target += kept.length + (markers ? 1 : 0)
    if (aborted) return
    kept.forEach((offset, n) => targets.set(offset, base + n))
    const output: Output = {
      source: SOURCE,
      topic: "east.t",
      partition: 0,
      bytes: Buffer.alloc(0),
      recordCount: kept.length,
      offsets: kept
    }
    const written: ReadonlyArray<WrittenBatch> = kept.length === 0
      ? []
      : [{ output, baseOffset: one.silent ? -1 : base }]
    const range = { ...SOURCE, first: one.first, last: one.first + one.size + one.hole - 1 }
    const note = buildMapRecord(CLUSTER, [range], written, known)
    if (note !== null) told.push({ note: decodeMapRecord(encodeMapRecord(note)), base, decided: one.decided })
  }
  for (const one of inOrder) {
    // In consumer mode, an aborted transaction is retried before anything else.
    if (one.aborted) write(one, true)
    if (ordered || !one.aborted) write(one, false)
  }
  for (const one of again) write(one, false)
  const wanted = planned.flatMap((one) => Array.from({ length: one.size }, (_, n) => one.first + n)).filter((o) =>
    targets.has(o)
  )
  const seen = ordered ? told : told.toSorted((a, b) => a.decided - b.decided)
  const ends = seen.map((_, n) => Math.min(...seen.slice(n).map(({ base }) => base)))
  return { targets, wanted, notes: seen.map(({ note }) => note), ends: [...ends, target], sourceEnd: source }
}

const mapOf = (notes: ReadonlyArray<MapRecord>): OffsetMap => {
  const map = new OffsetMap(CLUSTER)
  for (const note of notes) map.add(note)
  return map
}
const placeOf = (map: OffsetMap) => map.sourcePartition(SOURCE.topicId, 0)?.targets.get("east.t/0") ?? null

/**
 * The translation by a process that has read the first `seen` map records; null if it has no usable result. The source
 * has deleted the records before `start`, and the map was compacted afterwards.
 */
const answer = (
  world: World,
  rule: FloorRule,
  seen: number,
  position: number,
  markers: boolean,
  start = 0
): number | null => {
  const map = mapOf(world.notes.slice(0, seen))
  map.pruneBelow(SOURCE.topicId, 0, start, new Map())
  const floors = new FloorTracker()
  // Every transaction that had committed when the map was read is in the map.
  if (markers) floors.stable(TARGET_NAME, world.ends[seen] as number)
  const snapshot = makeSnapshot(map, { rule, floors: floors.current, sourceStarts: new Map([["t-0", start]]) })
  return findResumePoint(snapshot, requestAt(position), []).offset
}

describe("a translated position", () => {
  const skipped = (world: World, position: number, offset: number): ReadonlyArray<number> =>
    world.wanted.filter((record) => record >= position && (world.targets.get(record) ?? Infinity) < offset)
  const again = (world: World, position: number, offset: number): ReadonlyArray<number> =>
    [...world.targets].filter(([record, at]) => record < position && at >= offset).map(([record]) => record)

  it("skips no record, for any write order and however much of the map was read", async () => {
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 14 }), fc.boolean(), fc.nat(14), (steps, ordered, cut) => {
        const world = mirror(steps, ordered, true)
        const seen = Math.min(cut, world.notes.length)
        for (let position = 0; position <= world.sourceEnd + 1; position++) {
          const offset = answer(world, ordered ? "order" : "transactions", seen, position, true)
          if (offset !== null) assert.deepStrictEqual(skipped(world, position, offset), [], `position ${position}`)
        }
      }),
      { numRuns: 400 }
    )
  })

  it("skips no record without transactions if order is preserved", async () => {
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 14 }), fc.nat(14), (steps, cut) => {
        const world = mirror(steps, true, false)
        for (let position = 0; position <= world.sourceEnd + 1; position++) {
          const offset = answer(world, "order", Math.min(cut, world.notes.length), position, false)
          if (offset !== null) assert.deepStrictEqual(skipped(world, position, offset), [], `position ${position}`)
        }
      }),
      { numRuns: 200 }
    )
  })

  it("skips no record after the target was recreated, even if it was mirrored to again", async () => {
    const many = fc.array(step, { maxLength: 10 })
    await fc.assert(
      fc.property(many, many, fc.boolean(), fc.boolean(), fc.nat(20), (old, steps, ordered, markers, again) => {
        const gone = mirror(old, ordered, markers)
        const told = steps.map((one) => ({ ...one, silent: false }))
        const now = mirror(told, ordered, markers, Math.max(0, gone.sourceEnd - again))
        const world = { ...now, notes: [...gone.notes, ...now.notes] }
        const ends = [...gone.notes.map(() => 0), ...now.ends]
        for (let position = 0; position <= now.sourceEnd + 1; position++) {
          const rule = ordered ? "order" : "transactions"
          const offset = answer({ ...world, ends }, rule, world.notes.length, position, markers)
          if (offset !== null) assert.deepStrictEqual(skipped(now, position, offset), [], `position ${position}`)
        }
      }),
      { numRuns: 300 }
    )
  })

  it("skips no record that the target retains longer than the source", async () => {
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 14 }), fc.boolean(), fc.nat(60), (steps, ordered, start) => {
        const world = mirror(steps, ordered, true)
        const rule = ordered ? "order" : "transactions"
        for (let position = 0; position <= world.sourceEnd + 1; position++) {
          const offset = answer(world, rule, world.notes.length, position, true, start)
          if (offset !== null) assert.deepStrictEqual(skipped(world, position, offset), [], `position ${position}`)
        }
      }),
      { numRuns: 300 }
    )
  })

  it("skips no record if order is preserved, even if some were mirrored without the map", async () => {
    await fc.assert(
      fc.property(
        fc.array(step, { maxLength: 14 }),
        fc.boolean(),
        fc.iterator(fc.boolean()),
        (steps, markers, noted) => {
          const world = mirror(steps, true, markers)
          const notes = world.notes.filter(() => noted.next().value)
          const ends = notes.map(() => 0).concat(world.ends.at(-1) ?? 0)
          for (let position = 0; position <= world.sourceEnd + 1; position++) {
            const offset = answer({ ...world, notes, ends }, "order", notes.length, position, markers)
            if (offset !== null) assert.deepStrictEqual(skipped(world, position, offset), [], `position ${position}`)
          }
        }
      ),
      { numRuns: 300 }
    )
  })

  it("is exact if order is preserved and the brokers returned every offset", async () => {
    const steps = fc.array(
      fc.record({
        ...{
          size: fc.integer({ min: 1, max: 6 }),
          hole: fc.nat(2),
          dropEvery: fc.constantFrom(0, 2),
          order: fc.nat(9),
          decided: fc.nat(9)
        },
        aborted: fc.boolean(),
        silent: fc.constant(false)
      }),
      { maxLength: 14 }
    )
    await fc.assert(
      fc.property(steps, fc.boolean(), (made, markers) => {
        const world = mirror(made, true, markers)
        for (let position = 0; position <= world.sourceEnd + 1; position++) {
          const offset = answer(world, "order", world.notes.length, position, markers)
          assert.isNotNull(offset)
          assert.deepStrictEqual(skipped(world, position, offset as number), [])
          assert.deepStrictEqual(again(world, position, offset as number), [])
        }
      }),
      { numRuns: 300 }
    )
  })

  it("translates back to a source offset that skips no record", async () => {
    await fc.assert(
      fc.property(
        fc.array(step, { maxLength: 12 }),
        fc.boolean(),
        fc.nat(12),
        fc.nat(9),
        (steps, ordered, cut, start) => {
          const world = mirror(steps, ordered, true)
          const map = mapOf(world.notes.slice(0, Math.min(cut, world.notes.length)))
          const slot = map.sourcePartition(SOURCE.topicId, 0)
          const place = placeOf(map)
          if (slot === null || place === null) return
          for (let position = 0; position <= (world.ends.at(-1) ?? 0); position++) {
            const found = translateBack(slot.done, place.runs, position, start)
            assert.isNotNull(found.offset)
            assert.isAtLeast(found.offset, start)
            // Records before the position on the target are consumed. No other record may be before the translated offset.
            const lost = world.wanted.filter((record) =>
              record >= start && (world.targets.get(record) ?? 0) >= position && record < found.offset
            )
            assert.deepStrictEqual(lost, [], `back from ${position}`)
          }
        }
      ),
      { numRuns: 300 }
    )
  })
})

describe("end offset samples for at-least-once in share mode", () => {
  it("give a floor for records that reach the target before their map records", () => {
    const floors = new FloorTracker()
    floors.addSample("p", { source: 100, target: 40 })
    floors.addSample("p", { source: 200, target: 150 })
    floors.addSample("p", { source: 300, target: 260 })
    assert.strictEqual(findFloor(floors.current, "samples", "p", 250, null), 150)
    assert.strictEqual(findFloor(floors.current, "samples", "p", 300, null), 260)
    assert.isNull(findFloor(floors.current, "samples", "p", 99, null))
    floors.addSample("p", { source: 0, target: 300 })
    assert.strictEqual(findFloor(floors.current, "samples", "p", 5, null), 300)
  })
})
