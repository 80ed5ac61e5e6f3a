/** Compares a map whose old runs are in history blocks with one that keeps every run. */
import { Effect } from "effect"
import * as fc from "fast-check"
import { assert, describe, it } from "vitest"
import { archiveOldRuns, findLinkedOffsets } from "../../../src/offsets/archiving.ts"
import { findRuns, listBounds } from "../../../src/offsets/bounds.ts"
import { indexCopies, listCopies } from "../../../src/offsets/copyIndex.ts"
import { decodeSnapshotKey, encodeSnapshotKey } from "../../../src/offsets/historyBlock.ts"
import { getMapBudget } from "../../../src/offsets/merging.ts"
import { OffsetMap } from "../../../src/offsets/offsetMap.ts"
import { decodeMapRecord, encodeMapRecord, type MapGeneration } from "../../../src/offsets/record.ts"
import { restoreRuns } from "../../../src/offsets/restoreRuns.ts"
import { restoreCopies, restoreSnapshot } from "../../../src/offsets/restoreSnapshot.ts"
import { chooseLowest } from "../../../src/offsets/resume.ts"
import { exactRun, type Run, sourceEndOf } from "../../../src/offsets/run.ts"
import { snapshotRecords } from "../../../src/offsets/splitRecords.ts"
import { countRereads, listMissedOffsets } from "../../../src/offsets/unreadRecords.ts"
import { between, intersect, rangeSet } from "../../../src/util/offsetRanges.ts"
import { MemoryHistory, TINY_BUDGET } from "./memoryHistory.ts"
import { atTarget, makeSnapshot, requestAt, TOPIC } from "./snapshots.ts"

const AT = { ...requestAt(0).target, topicId: "" }

const toSourceRanges = (runs: ReadonlyArray<Run>) =>
  rangeSet(runs.flatMap((run) => between(run.source, sourceEndOf(run))))

class ArchivedMap {
  map = new OffsetMap("east")
  readonly history = new MemoryHistory()
  #asOf = 0

  add(runs: ReadonlyArray<Run>, replay?: MapGeneration): void {
    const entry = { topicId: TOPIC.sourceId, partition: 0, replay, done: toSourceRanges(runs) }
    this.map.add({ clusterId: "east", sources: [{ ...entry, targets: [{ ...AT, runs }] }] })
  }

  /** Continues with the stored snapshot. `crashes`: the records that it covers were not deleted. */
  compact({ budget = TINY_BUDGET, crashes = false } = {}): void {
    const pruned = this.map.copy()
    const asOf = ++this.#asOf
    Effect.runSync(archiveOldRuns(pruned, { budget, asOf, write: this.history.write, positionsOf: () => [] }))
    if (!crashes) this.map = new OffsetMap("east")
    for (const record of snapshotRecords({ clusterId: "east", sources: pruned.stored })) {
      const key = decodeSnapshotKey(encodeSnapshotKey(record, asOf))!
      this.map.add(key.addLinks(decodeMapRecord(encodeMapRecord(record))))
    }
  }

  get snapshot() {
    return makeSnapshot(this.map, { copies: indexCopies(this.map, new Map(), this.history) })
  }

  get runs() {
    return findRuns(this.snapshot, requestAt(0))!
  }

  translate(position: number, logStart = 0) {
    const request = requestAt(position)
    const target = { ...this.snapshot.target, starts: atTarget(logStart) }
    const restored = Effect.runSync(restoreSnapshot({ ...this.snapshot, target }, request))
    const point = chooseLowest(listBounds(restored, request), logStart)
    const rereads = countRereads(restored, request, point.offset!)
    return { point, rereads, missed: listMissedOffsets(restored, request) }
  }

  translateBack(position: number) {
    const restored = Effect.runSync(restoreRuns(this.history, this.runs, [{ side: "target", position }]))
    return restored(this.runs).inverse.from(position)
  }

  listCopies(from: number, to: number) {
    return listCopies(Effect.runSync(restoreCopies(this.snapshot.copies, AT, from, to)), AT, between(from, to))
  }
}

const transactions = fc.array(
  fc.record({
    count: fc.integer({ min: 1, max: 4 }),
    sourceHole: fc.nat(1),
    markers: fc.nat(2),
    delay: fc.constantFrom(0, 0, 0, 0, 2, 15),
    next: fc.constantFrom("write", "write", "write", "compact", "compact", "crash")
  }),
  { minLength: 10, maxLength: 30, size: "max" }
)
const histories = fc.record({ transactions, replayFrom: fc.option(fc.nat(9), { freq: 2 }), recreates: fc.boolean() })
type History = typeof histories extends fc.Arbitrary<infer Value> ? Value : never

/** Some transactions commit late. A replay writes the later ones again, perhaps to a recreated topic. */
const mirror = ({ recreates, replayFrom, transactions: all }: History) => {
  const [tiny, unbounded] = [new ArchivedMap(), new ArchivedMap()]
  let [sourceEnd, targetEnd] = [0, 0]
  const planned = all.map((one, n) => {
    sourceEnd += one.sourceHole + one.count
    return { ...one, source: sourceEnd - one.count, turn: n + one.delay }
  })
  const write = (first: number, replay?: MapGeneration) => {
    for (const { count, markers, next, source } of planned.slice(first).toSorted((a, b) => a.turn - b.turn)) {
      for (const map of [tiny, unbounded]) map.add([exactRun(source, count, targetEnd)], replay)
      targetEnd += count + markers
      if (next !== "write") tiny.compact({ crashes: next === "crash" })
    }
  }
  write(0)
  if (replayFrom !== null) {
    if (recreates) targetEnd = 0
    write(replayFrom, { generation: 1, keptBelow: recreates ? 0 : planned[replayFrom]!.source })
  }
  return { tiny, unbounded, sourceEnd, targetEnd }
}

const RUNS = { seed: 1, numRuns: 60 }

describe("a map with a tiny budget", () => {
  it("translates as an unbounded one does, in both directions", async () => {
    await fc.assert(
      fc.property(histories, fc.nat(40), (history, logStart) => {
        const { sourceEnd, targetEnd, tiny, unbounded } = mirror(history)
        const records = toSourceRanges(unbounded.runs.all)
        for (let position = 0; position <= sourceEnd; position++) {
          // A copy of the map does not profit from what earlier lookups have restored.
          if (position % 4 > 0) tiny.map = tiny.map.copy()
          const [found, expected] = [tiny.translate(position, logStart), unbounded.translate(position, logStart)]
          assert.deepStrictEqual(found.point, expected.point)
          assert.deepStrictEqual(intersect(found.missed, records), expected.missed)
          assert.isAtLeast(found.rereads, expected.rereads)
          if (expected.rereads === 0) assert.strictEqual(found.rereads, 0)
        }
        for (let position = 0; position <= targetEnd; position++) {
          tiny.map = tiny.map.copy()
          assert.deepStrictEqual(tiny.translateBack(position), unbounded.translateBack(position))
        }
        assert.deepStrictEqual(tiny.listCopies(logStart, logStart + 20), unbounded.listCopies(logStart, logStart + 20))
      }),
      RUNS
    )
  })

  it("gives an earlier offset where a block is lost, with an upper bound of the records read again", async () => {
    await fc.assert(
      fc.property(histories, fc.array(fc.nat(15), { minLength: 1 }), (history, lost) => {
        const { sourceEnd, targetEnd, tiny, unbounded } = mirror(history)
        for (const offset of lost) tiny.history.blocks[offset] = null
        for (let position = 0; position <= sourceEnd; position++) {
          const [{ point, rereads }, expected] = [tiny.translate(position), unbounded.translate(position).point]
          assert.isAtMost(point.offset!, expected.offset!)
          if (point.exact) assert.deepStrictEqual(point, expected)
          assert.isAtLeast(rereads, Math.max(point.exact ? 0 : 1, unbounded.runs.countRereads(position, point.offset!)))
        }
        for (let position = 0; position <= targetEnd; position++) {
          const expected = unbounded.translateBack(position)?.offset ?? Infinity
          assert.isAtMost(tiny.translateBack(position)?.offset ?? Infinity, expected)
        }
      }),
      RUNS
    )
  })
})

describe("a partition with hours of transactions", () => {
  it("keeps few runs, reaches any offset in few fetches, and needs few blocks of deleted records", () => {
    const busy = new ArchivedMap()
    const [minutes, perMinute] = [300, 600]
    for (let first = 0; first < minutes * perMinute; first += perMinute) {
      busy.add(Array.from({ length: perMinute }, (_, n) => exactRun(4 * (first + n), 4, 5 * (first + n))))
      busy.compact({ budget: { ...getMapBudget(), maxRuns: 200 } })
    }
    assert.isBelow(busy.runs.size, 400)
    const deleted = minutes * perMinute / 2
    const { end, first } = findLinkedOffsets(busy.map, atTarget(5 * deleted))
    assert.isAbove(first, end / 3)
    Effect.runSync(busy.history.deleteBelow(first))
    for (let n = deleted; n < minutes * perMinute; n += 997) {
      busy.map = busy.map.copy()
      busy.history.fetches = 0
      assert.deepInclude(busy.translate(4 * n + 3).point, { offset: 5 * n + 3, exact: true })
      assert.isAtMost(busy.history.fetches, 6)
    }
  })
})
