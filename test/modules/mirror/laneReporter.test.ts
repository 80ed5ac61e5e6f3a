import { assert, describe, it } from "@effect/vitest"
import type { FlowState } from "../../../src/flow/status/flowState.ts"
import { LeftOutPeriods, QUIET_MINUTES } from "../../../src/flow/status/leftOut.ts"
import { TransformCalls } from "../../../src/flow/status/transformCalls.ts"
import type { FlowMetrics } from "../../../src/metrics/flowMetrics.ts"
import { makeUnitWithoutOutput } from "../../../src/mirror/copy/copyUnit.ts"
import type { LaneEvents } from "../../../src/mirror/laneEvents.ts"
import { makeLaneReporter } from "../../../src/mirror/laneReporter.ts"
import { between } from "../../../src/util/offsetRanges.ts"
import { assertFields } from "../../kit/assertFields.ts"
import { delivery, rec, storedBatch } from "./batches.ts"

const AT_MS = Number(rec(0).timestamp) + 2_000
const DELIVERY = { ...delivery([[0, 1], [2, 4, 2]], [storedBatch([rec(0), rec(500)])]), acquiredAtMs: AT_MS }
const UNIT = { ...makeUnitWithoutOutput([]), records: 3, bytes: 70, oldestTimestamp: 1_000n, newestTimestamp: 3_000n }
const MIRRORED = { recordsMirrored: ["copy", 0, 3, 70], replicationLatency: ["copy", 4, 2, 3] }
const ACKS = [
  { first: 0, last: 3, type: "accept" },
  { first: 4, last: 6, type: "accept" },
  { first: 7, last: 8, type: "reject" },
  { first: 9, last: 9, type: "release" }
] as const

const setUp = (mode = "share", effective = "exactly-once") => {
  /** The arguments of each metric's last update. */
  const updates: Record<string | symbol, unknown> = {}
  const metrics = new Proxy({} as FlowMetrics, {
    get: (_, name) => (...values: Array<unknown>) => updates[name] = values
  })
  const at = { targetTopic: "copy" }
  const levels: Array<string> = []
  const acknowledged: Array<unknown> = []
  const state = {
    mode,
    guarantee: { effective },
    mirrored: 0,
    skipped: 0,
    deadLettered: 0,
    leftOut: new LeftOutPeriods(),
    transformCalls: new TransformCalls(),
    partition: () => at,
    recordMirrored: () => {},
    markNonRetriable: () => {},
    acknowledged: (_topic: string, _partition: number, ranges: unknown) => acknowledged.push(ranges),
    problems: { announce: (_kind: string, level: string) => levels.push(level) }
  } as unknown as FlowState
  const events = makeLaneReporter(state, metrics, () => "copy", (level) => void levels.push(level))
  return { acknowledged, at, events, levels, state, updates }
}

const acknowledge = (events: LaneEvents, refused: number, count: number = ACKS.length) =>
  events.acknowledged(DELIVERY, ACKS.slice(0, count), { confirmed: 0, refused, reason: null }, AT_MS + 500)

describe("a lane reports", () => {
  it.each<{ what: string; report: (events: LaneEvents) => void; updates: object; also?: object }>([
    {
      what: "acquired records",
      report: (events) => events.acquired(DELIVERY),
      updates: { recordsAcquired: [5, 3], recordAge: ["copy", 2, 1.5, 2] }
    },
    {
      what: "mirrored records",
      report: (events) => events.mirrored(DELIVERY, UNIT, 5_000),
      updates: MIRRORED,
      also: { at: { latencySeconds: 4, mirroredTimestampMs: 3_000 }, state: { mirrored: 3 } }
    },
    {
      what: "a batch that passed through",
      report: (events) => events.mirrored(DELIVERY, { ...UNIT, passesThrough: true }, 5_000),
      updates: { ...MIRRORED, bytesPassedThrough: [70] }
    },
    {
      what: "filtered records",
      report: (events) => events.mirrored(DELIVERY, { ...UNIT, records: 0, filtered: 2, looping: 1 }, 0),
      updates: { recordsSkipped: ["filtered", 2], loopsPrevented: [1] }
    },
    {
      what: "prevented duplicates",
      report: (events) => events.alreadyDone(DELIVERY, between(0, 2)),
      updates: { duplicatesPrevented: [2] }
    },
    {
      what: "acknowledgements",
      report: (events) => acknowledge(events, 0),
      updates: { recordsAcknowledged: [7, 0.5], recordsRejected: [2], recordsReleased: [1] },
      also: { acknowledged: [between(0, 9)], levels: [] }
    },
    {
      what: "failed acknowledgements",
      report: (events) => acknowledge(events, 4, 1),
      updates: { acknowledgementsFailed: [4] },
      also: { acknowledged: [], levels: ["info"] }
    },
    {
      what: "dead-letter records",
      report: (events) => events.deadLettered(DELIVERY, between(0, 2), new Error(), AT_MS),
      updates: { deadLetters: [2] },
      also: { state: { deadLettered: 2 }, levels: ["warn"] }
    },
    {
      what: "skipped records",
      report: (events) => events.skipped(DELIVERY, between(0, 2), new Error(), AT_MS),
      updates: { recordsSkipped: ["error", 2] },
      also: { state: { skipped: 2 }, levels: ["warn"] }
    },
    {
      what: "overtaken records",
      report: (events) => events.overtaken(DELIVERY, between(0, 2)),
      updates: {},
      also: { levels: ["warn"] }
    },
    {
      what: "rejected offsets",
      report: (events) => [3, undefined, 4].forEach((offset) => events.rejected(DELIVERY, offset)),
      updates: {},
      also: { at: { rejectedOffsets: between(3, 5) } }
    }
  ])("$what", ({ also = {}, report, updates }) => {
    const world = setUp()
    report(world.events)
    assert.deepStrictEqual(world.updates, updates)
    assertFields(world, also)
  })

  it.each(["deadLettered", "skipped"] as const)(
    "records as being left out, however long ago it fetched them (%s)",
    (fate) => {
      const { events, state } = setUp()
      const wallMs = AT_MS + 2 * QUIET_MINUTES * 60_000
      events[fate](DELIVERY, between(0, 5), new Error(), wallMs)
      assert.deepStrictEqual(state.leftOut.list(wallMs).map(({ records, sinceMs }) => [records, sinceMs]), [[
        5,
        wallMs
      ]])
    }
  )

  it.each(["deadLettered", "skipped"] as const)(
    "60,000 failed records in ten lines a minute, whenever it fetched them, and counts them all (%s)",
    (fate) => {
      const { events, levels, state } = setUp()
      const [deliveries, error] = [[DELIVERY, { ...DELIVERY, acquiredAtMs: AT_MS - 600_000 }], new Error()]
      for (let n = 0; n < 60_000; n++) events[fate](deliveries[n % 2]!, between(n, n + 1), error, AT_MS + 2 * n)
      assert.deepStrictEqual([levels.length, state[fate]], [20, 60_000])
    }
  )

  it("a redelivery as a warning if it duplicates records", () => {
    const { events, levels } = setUp("share", "at-least-once")
    acknowledge(events, 1)
    assert.deepStrictEqual(levels, ["warn"])
  })

  it("no acknowledged ranges in consumer mode", () => {
    const { acknowledged, events } = setUp("consumer")
    acknowledge(events, 0)
    assert.deepStrictEqual(acknowledged, [])
  })
})
