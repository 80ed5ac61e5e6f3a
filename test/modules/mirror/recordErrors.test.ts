import { assert, describe, expect, it } from "@effect/vitest"
import { Effect } from "effect"
import * as Code from "../../../src/kafka/wire/protocol/errorCodes.ts"
import type { CopyFailure, DeadLetter, Output } from "../../../src/mirror/copy/copyUnit.ts"
import { type LaneOptions, makeContext } from "../../../src/mirror/laneContext.ts"
import { divertFailures, handleRejection } from "../../../src/mirror/recordErrors.ts"
import { PartitionBlocked, RecordRefused } from "../../../src/txn/producer/produceErrors.ts"
import { assertFields } from "../../kit/assertFields.ts"
import { UNSENT } from "../../kit/scriptedCluster.ts"
import { delivery, rec, storedBatch } from "./batches.ts"
import { makeWorld } from "./fakes.ts"

const INVALID_RECORD = 87
const AT = { topic: "t", partition: 0 }
const BYTES = storedBatch([rec(5), rec(6), rec(7)])
const DELIVERY = delivery([[5, 7]], [BYTES])
const source = { topic: "orders", topicId: "id", partition: 0 }
const OUTPUT: Output = { ...AT, source, bytes: BYTES, recordCount: 3, offsets: 5 }
const FAILURE: CopyFailure = {
  original: { ...AT, ...rec(5) },
  deliveryCount: 1,
  transform: "mask",
  retriable: false,
  error: new Error("bad")
}

const makeLane = (options: Partial<LaneOptions<never>> = {}) =>
  makeContext({ ...makeWorld({ deliveries: [], deadLetters: true }).parts, ...options })

const rejectRecords = (code: number, indexes: ReadonlyArray<number> = []) => {
  const recordErrors = indexes.map((batchIndex) => ({ batchIndex, message: `invalid ${batchIndex}` }))
  return new RecordRefused({ ...AT, code, detail: null, written: "no", recordErrors })
}
const rejectPartition = (code: number) => new PartitionBlocked({ ...AT, code, detail: null, written: "no" })

const waitFor = (cause: string) => ({ reason: expect.stringContaining(cause) })

describe("a rejected batch of offsets 5 to 7", () => {
  const HALVES = [{ source, offsets: 5, recordCount: 1 }, { source, offsets: 6, recordCount: 2 }]

  it.effect.each(
    [
      { onRecordRefused: "block", named: [1], result: HALVES },
      { onRecordRefused: "deadletter", named: [], result: HALVES },
      {
        onRecordRefused: "deadletter",
        named: [1],
        result: [{ offsets: [6], letters: [{ error: { detail: "invalid 1", recordErrors: [] } }] }, { offsets: [5, 7] }]
      },
      { onRecordRefused: "deadletter", named: [0, 1, 2], result: [{ topic: "dlq:TASK_PUT", offsets: [5, 6, 7] }] }
    ] as const
  )(
    "is split for $onRecordRefused if the broker names the records $named",
    ({ named, onRecordRefused, result }) =>
      Effect.gen(function*() {
        const lane = yield* makeLane({ onRecordRefused })
        assertFields(yield* handleRejection(lane, DELIVERY, OUTPUT, rejectRecords(INVALID_RECORD, named)), result)
        assert.strictEqual(lane.mergeLimits.size, 0)
      })
  )

  it.effect.each([10, 10_000])(
    "that is too large never raises the merge limit of %i bytes",
    (limit) =>
      Effect.gen(function*() {
        const lane = yield* makeLane()
        lane.mergeLimits.set("orders", limit)
        yield* handleRejection(lane, DELIVERY, OUTPUT, rejectRecords(Code.RECORD_LIST_TOO_LARGE))
        assert.strictEqual(lane.mergeLimits.get("orders"), Math.min(limit, BYTES.length >> 1))
      })
  )

  it.effect("waits with the target's error code if its partition accepts nothing", () =>
    Effect.gen(function*() {
      const errorCode = Code.TOPIC_AUTHORIZATION_FAILED
      assertFields(yield* handleRejection(yield* makeLane(), DELIVERY, OUTPUT, rejectPartition(errorCode)), {
        cause: { cluster: "target", errorCode },
        quietMs: 50
      })
    }))
})

describe("rejected dead-letter records", () => {
  const DENIED = rejectPartition(Code.TOPIC_AUTHORIZATION_FAILED)
  const BLOCKS = { ...waitFor("mask"), remedies: [{ text: expect.stringContaining("Let the mirror write to t") }] }
  const WAITS = { ...waitFor("mask"), quietMs: 50 }

  it.effect.each([
    {
      do: "are halved",
      more: 2,
      error: rejectRecords(INVALID_RECORD),
      result: [{ recordCount: 1 }, { recordCount: 2 }]
    },
    {
      do: "block once alone",
      error: rejectRecords(INVALID_RECORD),
      result: { remedies: [{ text: expect.stringContaining("errors.deadletterqueue.content") }] }
    },
    { do: "of a transform block if denied", more: 2, error: DENIED, result: BLOCKS },
    { do: "of the target block if denied", stage: "TASK_PUT", error: DENIED, result: BLOCKS },
    { do: "wait for a missing topic", error: rejectPartition(Code.UNKNOWN_TOPIC_ID), result: WAITS },
    { do: "wait for replicas", error: rejectPartition(Code.NOT_ENOUGH_REPLICAS), result: WAITS }
  ])("$do", ({ error, more = 0, result, stage = "TRANSFORMATION" }) =>
    Effect.gen(function*() {
      const letter = { record: FAILURE.original, error: FAILURE.error, executor: "mask", stage } as DeadLetter
      const output: Output = { ...OUTPUT, letters: [letter, ...Array.from({ length: more }, () => letter)] }
      assertFields(yield* handleRejection(yield* makeLane(), DELIVERY, output, error), result)
    }))
})

describe("101 records that a transform has failed on", () => {
  const shareLimits = { listLimitedTargets: () => [], limitsDeadLetters: () => true, isTransactional: true }

  it.effect.each<{ do: string; options: Partial<LaneOptions<never>>; result: object }>([
    { do: "share a dead-letter batch", options: {}, result: [{ recordCount: 101 }] },
    {
      do: "take two batches for a share group",
      options: { shareLimits },
      result: [{ recordCount: 100 }, { recordCount: 1 }]
    },
    {
      do: "wait for their topic",
      options: { ensureOutput: () => Effect.succeed("policy") },
      result: waitFor("policy")
    },
    {
      do: "wait for the target",
      options: { ensureOutput: () => Effect.fail(UNSENT) },
      result: waitFor(UNSENT.message)
    },
    { do: "are skipped if errors are tolerated", options: { deadLetter: null, errorsTolerance: "all" }, result: [] }
  ])("$do", ({ options, result }) =>
    Effect.gen(function*() {
      const failures = Array.from({ length: 101 }, () => FAILURE)
      assertFields(yield* divertFailures(yield* makeLane(options), DELIVERY, failures), result)
    }))
})
