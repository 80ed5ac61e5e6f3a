/** How control tasks run and report their problems. */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Fiber } from "effect"
import { TestClock } from "effect/testing"
import { runTasks } from "../../../../src/flow/control/tasks.ts"
import { PatternTimeout } from "../../../../src/util/boundedRegex.ts"
import { Signal } from "../../../../src/util/signal.ts"
import { Unavailable } from "../../../../src/flow/errors.ts"
import { findTask, makeFlowState, watchFlowState } from "../status/flowStates.ts"
import { makeFailure } from "../../../kit/flowFindings.ts"

describe("a control task that another process takes over", () => {
  it.effect("no longer reports problems in this process", () =>
    Effect.gen(function*() {
      const { counts, state } = yield* watchFlowState
      const pass = Effect.succeed({ changed: 0, findings: [makeFailure("no right")] })
      const running = yield* Effect.forkChild(
        runTasks([{ name: "acls", intervalMs: 60_000, pass }], {
          state,
          changed: new Signal(),
          onPass: () => undefined
        }),
        { startImmediately: true }
      )
      yield* Effect.yieldNow
      assert.strictEqual(findTask(state, "acls")?.state, "problem")
      yield* Fiber.interrupt(running)
      assert.strictEqual(findTask(state, "acls")?.state, "elsewhere")
      assert.deepStrictEqual(counts, [1, 0])
    }))
})

it.effect("a pattern that times out is a problem of its control task, and does not stop the flow", () =>
  Effect.gen(function*() {
    const state = makeFlowState()
    const timeout = new PatternTimeout("(?!x)(a+)+", "aaa!")
    const tasks = [{ name: "groups", intervalMs: 60_000, pass: Effect.die(timeout) }]
    const ports = { state, changed: new Signal(), onPass: () => undefined }
    yield* Effect.forkChild(runTasks(tasks, ports), { startImmediately: true })
    yield* Effect.yieldNow
    assert.deepStrictEqual(findTask(state, "groups")?.reasons, [timeout.message])
  }))

it.effect("a pass that hangs makes its task overdue, and is abandoned for a new one", () =>
  Effect.gen(function*() {
    const state = makeFlowState()
    let passes = 0
    const pass = Effect.suspend(() => ++passes === 2 ? Effect.never : Effect.succeed({ changed: 0, findings: [] }))
    const ports = { state, changed: new Signal(), onPass: () => undefined }
    yield* Effect.forkChild(runTasks([{ name: "groups", intervalMs: 5_000, pass }], ports), { startImmediately: true })
    for (const [atMs, isOverdue] of [[44_000, false], [46_000, true], [600_000, true], [700_000, false]] as const) {
      yield* TestClock.setTime(atMs)
      assert.strictEqual(state.taskAges.tasks.get("groups")?.isOverdue(atMs), isOverdue, `at ${atMs}`)
    }
  }))

it.effect("a failed pass of an hourly task is retried after a minute", () =>
  Effect.gen(function*() {
    const state = makeFlowState()
    let passes = 0
    const pass = Effect.suspend(() =>
      ++passes === 1
        ? Effect.fail(new Unavailable({ what: "down" }))
        : Effect.succeed({ changed: 0, findings: [] })
    )
    const ports = { state, changed: new Signal(), onPass: () => undefined }
    yield* Effect.forkChild(runTasks([{ name: "acls", intervalMs: 3_600_000, pass }], ports))
    yield* TestClock.adjust("5 minutes")
    assert.deepStrictEqual([passes, findTask(state, "acls")?.state], [2, "ok"])
  }))
