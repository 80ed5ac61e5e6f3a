/** How the at-least-once binding retries offset-map records that the target does not accept. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { TestClock } from "effect/testing"
import { atLeastOnceBinding } from "../../../src/txn/atLeastOnce.ts"
import { PartitionBlocked, RecordRefused } from "../../../src/txn/producer/produceErrors.ts"
import type { ProduceOutcome } from "../../../src/txn/producer/produceState.ts"

const about = { topic: "notes", partition: 0, detail: null, written: "no" } as const
const BLOCKED: ProduceOutcome = { ok: false, error: new PartitionBlocked({ ...about, code: 5 }) }
const DENIED: ProduceOutcome = { ok: false, error: new PartitionBlocked({ ...about, code: 29 }) }
const REFUSED: ProduceOutcome = { ok: false, error: new RecordRefused({ ...about, code: 10, recordErrors: [] }) }
const ACCEPTED: ProduceOutcome = { ok: true, baseOffset: 0, logAppendTimeMs: -1 }

/** A lane that writes offset-map records, and the records of each request. The target does not respond if `respond` returns null. */
const makeLane = (respond: (text: string) => ProduceOutcome | null) =>
  Effect.sync(() => {
    const requests: Array<ReadonlyArray<string>> = []
    const binding = atLeastOnceBinding({
      stalls: Effect.succeed([]),
      produce: (batches) =>
        Effect.suspend(() => {
          const texts = batches.map(({ bytes }) => bytes.toString())
          requests.push(texts)
          const outcomes = texts.flatMap((text) => respond(text) ?? [])
          return outcomes.length < texts.length ? Effect.never : Effect.succeed(outcomes)
        })
    }, Effect.void)
    const note = (text: string) =>
      Effect.flatMap(
        binding.begin,
        ({ stage }) => stage([], [], [{ topic: "notes", partition: 0, bytes: Buffer.from(text) }])
      )
    return { note, requests }
  })

describe("an offset-map record under at-least-once", () => {
  it.effect("holds back the acknowledgement until its partition is available", () =>
    Effect.gen(function*() {
      let respond: ProduceOutcome = BLOCKED
      const { note } = yield* makeLane(() => respond)
      const staged = yield* Effect.forkChild(note("a"))
      yield* TestClock.adjust("1 minute")
      assert.isUndefined(staged.pollUnsafe())
      respond = ACCEPTED
      yield* TestClock.adjust("1 second")
      assert.strictEqual(staged.pollUnsafe()?._tag, "Success")
    }))

  it.effect("is written once, however long the response takes", () =>
    Effect.gen(function*() {
      const { note, requests } = yield* makeLane(() => null)
      yield* Effect.forkChild(note("a"))
      yield* TestClock.adjust("1 minute")
      assert.deepStrictEqual(requests, [["a"]])
    }))

  for (const [why, respond] of [["a missing ACL", DENIED], ["its content", REFUSED]] as const) {
    it.effect(`that is rejected for ${why} stops the lane with the reason`, () =>
      Effect.gen(function*() {
        const { note, requests } = yield* makeLane(() => respond)
        const stopped = yield* Effect.flip(note("a"))
        assert.match(stopped.message, /^at-least-once: notes-0 .*; every transaction must write to that topic$/)
        assert.deepStrictEqual(requests, [["a"]])
      }))
  }
})
