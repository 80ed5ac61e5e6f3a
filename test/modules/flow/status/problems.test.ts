/** The store of problems, and what it logs. In virtual time. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { TestClock } from "effect/testing"
import { aboutGroup, makeFinding } from "../../../../src/flow/findings/finding.ts"
import type { ProblemOwner } from "../../../../src/flow/status/problems.ts"
import { describeState } from "../../../../src/flow/status/statusDocument.ts"
import { findTask, watchFlowState } from "./flowStates.ts"
import { makeBlockage, makeFailure, makeStateReason } from "../../../kit/flowFindings.ts"

const TASK: ProblemOwner = { name: "groups", isTask: true }

const stallGroups = (count: number, message = "is late") =>
  Array.from(
    { length: count },
    (_, n) => makeFinding("sync-stalled", aboutGroup(`g${n}`), `group g${n} ${message}`, { cause: { task: "groups" } })
  )

describe("the store of problems", () => {
  it.effect("logs one line when a cause starts and one when it ends, however many groups it comes to affect", () =>
    Effect.gen(function*() {
      const { counts, lines, state } = yield* watchFlowState
      for (const [count, message] of [[12_000, "is late"], [20_000, "is later"], [3, "is late"], [0, ""]] as const) {
        state.problems.report(TASK, stallGroups(count, message))
        assert.lengthOf(findTask(state, "groups")!.reasons, count)
        yield* TestClock.adjust("1 minute")
      }
      assert.deepStrictEqual(lines, [
        "warn group g0 is late. This affects 12,000 groups (g0, g1, g2 and 11997 more)",
        "info the problem sync-stalled has ended after 3 min, for 20,000 groups (g0, g1, g2 and 19997 more)"
      ])
      assert.deepStrictEqual(counts, [12_000, 20_000, 3, 0])
    }))

  it.effect("logs a second cause while the first one lasts, and many causes that start together in one line", () =>
    Effect.gen(function*() {
      const { lines, state } = yield* watchFlowState
      const denied = makeFailure("denied", { cause: { errorCode: 30 } })
      const untyped = Array.from({ length: 400 }, (_, n) => makeFailure(`failure ${n}`))
      state.problems.report(TASK, [denied])
      state.problems.report(TASK, [denied, makeFailure("too large", { cause: { errorCode: 28 } })])
      state.problems.report(TASK, [denied, ...untyped])
      assert.deepStrictEqual(lines, [
        "warn denied",
        "warn too large",
        "warn failure 0 (and 399 more like it, which /status lists)"
      ])
    }))

  it.effect("logs a list that the operator has asked for in full", () =>
    Effect.gen(function*() {
      const { lines, state } = yield* watchFlowState
      state.problems.report(
        TASK,
        Array.from({ length: 30 }, (_, n) => makeFailure(`step ${n}`, { code: "acl-dry-run" }))
      )
      assert.lengthOf(lines, 30)
    }))

  it.effect("does not log an outage again because the next attempt has failed at another broker", () =>
    Effect.gen(function*() {
      const { lines, state } = yield* watchFlowState
      for (const broker of ["a:1", "b:1", "c:1"]) {
        state.problems.report(TASK, [makeFailure(broker, { cause: { broker } })])
      }
      assert.deepStrictEqual(lines, ["warn a:1"])
    }))

  it.effect("keeps a problem's start time while its message changes, and resets it when the problem recurs", () =>
    Effect.gen(function*() {
      const { state } = yield* watchFlowState
      const onsets: Array<number | undefined> = []
      for (const messages of [["a"], ["b"], [], ["b"]]) {
        yield* TestClock.adjust("1 second")
        state.problems.report(TASK, messages.map((message) => makeFailure(message)))
        onsets.push(state.problems.listOf(TASK)[0]?.sinceMs)
      }
      assert.deepStrictEqual(onsets, [1_000, 1_000, undefined, 4_000])
    }))

  it.effect("shows, counts and logs a problem only after its grace period, also without a further report", () =>
    Effect.gen(function*() {
      const { counts, lines, state } = yield* watchFlowState
      state.problems.report({ ...TASK, graceMs: 60_000 }, [makeFailure("broken")])
      yield* TestClock.adjust("59 seconds")
      assert.deepStrictEqual([findTask(state, "groups"), counts, lines], [undefined, [], []])
      yield* TestClock.adjust("2 seconds")
      assert.deepStrictEqual([findTask(state, "groups")?.state, counts, lines], ["problem", [1], ["warn broken"]])
    }))

  it.effect("does not claim that the problems of an owner that has stopped checking have ended", () =>
    Effect.gen(function*() {
      const { counts, lines, state } = yield* watchFlowState
      state.problems.report(TASK, [makeFailure("broken")])
      state.problems.withdraw(TASK)
      assert.deepStrictEqual([counts, lines], [[1, 0], ["warn broken"]])
    }))

  it.effect("counts what blocks a flow, but neither a note nor a warning about what the file has chosen", () =>
    Effect.gen(function*() {
      const { counts, state } = yield* watchFlowState
      state.problems.report({ name: "replay" }, [makeBlockage("waiting")])
      state.problems.report(TASK, [
        makeFailure("a", { code: "order-not-kept" }),
        makeFailure("b", { severity: "note" })
      ])
      assert.deepStrictEqual(counts, [1, 0])
    }))

  it.effect("counts the events of a burst after the first few, and logs the next burst again", () =>
    Effect.gen(function*() {
      const { lines, state } = yield* watchFlowState
      const announce = (n: number) => state.problems.announce("a topic was recreated", "warn", `t${n}`, `t${n} is new`)
      for (let n = 0; n < 1_005; n++) announce(n)
      yield* TestClock.adjust("11 seconds")
      announce(0)
      assert.deepStrictEqual(lines.slice(4), [
        "warn t4 is new",
        "warn a topic was recreated 1,000 more times (t5, t6, t7 and 997 more); log.level debug lists each",
        "warn t0 is new"
      ])
    }))

  it.effect("shows what a restarted flow waits for, with the remedy, until the wait ends", () =>
    Effect.gen(function*() {
      const { state } = yield* watchFlowState
      const replay: ProblemOwner = { name: "replay" }
      state.setState("starting", makeStateReason("restarting"), 0)
      state.problems.report(replay, [makeBlockage("waiting", { remedies: [{ text: "To stop", command: ["cancel"] }] })])
      assert.deepStrictEqual(describeState(state), { state: "starting", reason: "waiting. To stop, run cancel" })
      state.problems.report(replay, [])
      assert.deepStrictEqual(describeState(state), { state: "starting", reason: "restarting" })
    }))
})
