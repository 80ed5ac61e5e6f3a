/**
 * Checks the translation in a two-way topic against a model of both logs. Both flows and both regions' producers also work between
 * the steps of a read, and an open transaction may hide the end of either map.
 */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import * as fc from "fast-check"
import { listCopies } from "../../../src/offsets/copyIndex.ts"
import { FrontierTracker } from "../../../src/offsets/frontiers.ts"
import { OffsetMap, targetMapOf } from "../../../src/offsets/offsetMap.ts"
import type { MapRecord } from "../../../src/offsets/record.ts"
import { findResumePoint } from "../../../src/offsets/resume.ts"
import { exactRun } from "../../../src/offsets/run.ts"
import { Runs } from "../../../src/offsets/runs.ts"
import { countRereads } from "../../../src/offsets/unreadRecords.ts"
import { contains, fromOffsets } from "../../../src/util/offsetRanges.ts"
import { makeSnapshot } from "./snapshots.ts"

const ID = "AAAAAAAAAAAAAAAAAAAAAQ"
const TOPIC = { source: "t", sourceId: ID, target: "t", partitions: 1 }
const TARGET = { topic: "t", partition: 0 }
const PAIR = { partner: "back", records: new Map(), isPromoted: false, obstacle: null, hasHomes: true }

/** A record's id, or null for a marker or an aborted record. */
type Log = Array<string | null>

class ModelFlow {
  readonly #done = new Set<number>()
  readonly #written: Array<MapRecord> = []
  readonly map = new OffsetMap("cluster")
  readonly region: string
  readonly source: Log
  readonly target: Log

  constructor(region: string, source: Log, target: Log) {
    this.region = region
    this.source = source
    this.target = target
  }

  /** One transaction. It leaves `skip` offsets for later, as a share group may. */
  mirror(skip: number, count: number, commits: boolean): void {
    const offsets = [...this.source.keys()].filter((offset) => !this.#done.has(offset)).slice(skip, skip + count)
    const own = offsets.filter((offset) => this.source[offset]?.startsWith(this.region))
    const runs = own.map((offset, n) => exactRun(offset, 1, this.target.length + n))
    if (own.length > 0) this.target.push(...own.map((offset) => commits ? this.source[offset]! : null), null)
    if (!commits || offsets.length === 0) return
    for (const offset of offsets) this.#done.add(offset)
    const sources = [{ topicId: ID, partition: 0, done: fromOffsets(offsets), targets: [{ ...TARGET, runs }] }]
    this.#written.push({ clusterId: "cluster", sources })
  }

  /** Reads all but the last `hidden` records of the map, and returns whether that was all. */
  read(hidden: number): boolean {
    for (const record of this.#written.splice(0, Math.max(0, this.#written.length - hidden))) this.map.add(record)
    return this.#written.length === 0
  }
}

const region = fc.constantFrom("east", "west")
const work = fc.array(
  fc.oneof(
    fc.record({ kind: fc.constant("produce"), region, isAborted: fc.nat(4).map((n) => n === 0) }),
    fc.record({
      kind: fc.constant("mirror"),
      region,
      skip: fc.nat(2),
      count: fc.integer({ min: 1, max: 6 }),
      commits: fc.nat(4).map(Boolean)
    })
  ),
  { maxLength: 6 }
)
const hidden = fc.constantFrom(0, 0, 0, 1, 3)
const passes = fc.array(
  fc.record({ work: fc.tuple(work, work, work), hiddenOwn: hidden, hiddenBack: hidden, lag: fc.nat(8) }),
  { minLength: 1, maxLength: 12, size: "max" }
)

const makeModel = (isOrdered: boolean, producers: ReadonlyArray<string>) => {
  const logs: Record<string, Log> = { east: [], west: [] }
  const [own, back] = [new ModelFlow("east", logs.east!, logs.west!), new ModelFlow("west", logs.west!, logs.east!)]
  const tracker = new FrontierTracker(
    {
      findFirstForeign: (index, at, offsets) => {
        const { unlisted } = listCopies(index, at, offsets)
        return Effect.succeed(
          logs.west!.keys().find((offset) => logs.west![offset] !== null && contains(unlisted, offset)) ?? null
        )
      }
    },
    (ranges) =>
      Effect.succeed(new Set(ranges.filter(({ from, to }) => logs.west!.slice(from, to).every((id) => id === null))))
  )
  const apply = (steps) => {
    for (const step of steps) {
      const log = logs[step.region]!
      if (step.kind === "mirror") {
        ;(step.region === "east" ? own : back).mirror(isOrdered ? 0 : step.skip, step.count, step.commits)
      } else if (producers.includes(step.region)) log.push(step.isAborted ? null : `${step.region}-${log.length}`)
    }
  }
  /** Reads in the order of snapshotReader.ts. */
  const translate = ({ hiddenBack, hiddenOwn, lag, work: [before, afterBack, afterEnd] }) => {
    apply(before)
    const request = { topic: TOPIC, partition: 0, target: TARGET, position: Math.max(0, logs.east!.length - lag) }
    const isComplete = back.read(hiddenBack)
    apply(afterBack)
    const ends = new Map([["t-0", logs.west!.length]])
    apply(afterEnd)
    const entry = back.map.sourcePartition(ID, 0)
    const maps = [{ runs: targetMapOf(entry, "t", 0)?.runs ?? new Runs(), history: null }]
    const copiedBack = { maps, done: entry?.done ?? [], began: 0, opening: null, isRead: true, isComplete, basis: [] }
    const topics = new Map([["t", { name: "t", id: ID, partitions: [{ partition: 0, leader: 0 }] }]])
    const isMapComplete = own.read(hiddenOwn)
    const read = makeSnapshot(own.map, {
      rule: isOrdered ? "order" : "transactions",
      isMapComplete,
      pairs: new Map([["t", PAIR]]),
      isTwoWay: () => true,
      copiedBack: () => copiedBack,
      target: { requested: new Set(), topics, starts: new Map(), ends, unreachable: new Map() }
    })
    const snapshot = { ...read, frontiers: Effect.runSync(tracker.read(read)) }
    const { offset } = findResumePoint(snapshot, request, [])
    const consumed = new Set(logs.east!.slice(0, request.position))
    const counted = offset === null ? 0 : countRereads(snapshot, request, offset)
    return { offset, consumed, counted }
  }
  const drain = () => {
    for (const flow of [own, back, own]) flow.mirror(0, Infinity, true)
  }
  const listAfter = (offset: number) => logs.west!.slice(offset).filter((id) => id !== null)
  return { drain, listAfter, translate }
}

const SETTLED = { hiddenBack: 0, hiddenOwn: 0, lag: 0, work: [[], [], []] }
const RUNS = { seed: 151_001, numRuns: 400 }

it.for([true, false])("no group skips a record of either region (in order: %s)", (isOrdered) =>
  fc.assert(
    fc.property(passes, (all) => {
      const { drain, listAfter, translate } = makeModel(isOrdered, ["east", "west"])
      const results = all.map(translate)
      drain()
      for (const { consumed, offset } of results.filter((one) => one.offset !== null)) {
        assert.includeMembers(listAfter(offset!), listAfter(0).filter((id) => !consumed.has(id)))
      }
    }),
    RUNS
  ))

it.for([true, false])(
  "once both flows have caught up, the rereads are counted exactly (in order: %s)",
  (isOrdered) =>
    fc.assert(
      fc.property(passes, fc.nat(12), (all, lag) => {
        const { drain, listAfter, translate } = makeModel(isOrdered, ["east", "west"])
        all.forEach(translate)
        drain()
        const { consumed, counted, offset } = translate({ ...SETTLED, lag })
        assert.strictEqual(listAfter(offset!).filter((id) => consumed.has(id)).length, counted)
        assert.deepStrictEqual(listAfter(translate(SETTLED).offset!), [])
      }),
      RUNS
    )
)

it.for(["east", "west"])("a group rereads nothing if only %s produces, and the order is kept", (producer) =>
  fc.assert(
    fc.property(passes, fc.nat(12), (all, lag) => {
      const { drain, listAfter, translate } = makeModel(true, [producer])
      all.forEach(translate)
      drain()
      const { consumed, offset } = translate({ ...SETTLED, lag })
      assert.deepStrictEqual(listAfter(offset!).filter((id) => consumed.has(id)), [])
    }),
    RUNS
  ))

it("an inverse that has grown with its map equals one that is built at once", () =>
  fc.assert(
    fc.property(
      fc.array(fc.tuple(fc.nat(60), fc.integer({ min: 1, max: 4 }), fc.nat(2)), { maxLength: 40 }),
      (added) => {
        const runs = new Runs()
        let end = 0
        for (const [source, count, gap] of added) {
          runs.add(exactRun(source, count, end + gap))
          end += gap + count
          assert.deepStrictEqual(runs.inverse.all, runs.copy().inverse.all)
        }
      }
    ),
    RUNS
  ))
