/** The runner's scheduling, timeouts and reporting, with guards that the tests define. In virtual time. */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Fiber } from "effect"
import { TestClock } from "effect/testing"
import type { ControlRecord } from "../../../../src/flow/control/recordKind.ts"
import type { GuardContext } from "../../../../src/checks/guards/facts.ts"
import { ADVISORY, type Guard, NO_FINDINGS } from "../../../../src/checks/guards/guard.ts"
import { FlowGuards } from "../../../../src/checks/guards/runner.ts"
import { ProtocolError } from "../../../../src/kafka/wire/protocol/bytes.ts"
import { aboutFlow, makeFindings } from "../../../../src/flow/findings/finding.ts"
import { findTask, watchFlowState } from "../../flow/status/flowStates.ts"

const select = (...names: ReadonlyArray<string>) => ({
  topics: names.map((name) => ({ source: name, sourceId: name, target: name, partitions: 1 })),
  onSource: new Set(names),
  matching: names.length
})

const setUp = (...guards: ReadonlyArray<Partial<Guard> & Pick<Guard, "run">>) =>
  Effect.map(watchFlowState, ({ counts, lines, state }) => {
    const written: Array<ControlRecord> = []
    const write = (records: ReadonlyArray<ControlRecord>) => Effect.sync(() => void written.push(...records))
    const runner = new FlowGuards(
      { flow: { name: "f" }, clusters: {}, controlLog: { write } } as unknown as GuardContext,
      { state },
      guards.map((guard, n) => ({ task: `task ${n}`, subject: "it", when: "refresh", ...guard }))
    )
    return { counts, lines, runner, state, written }
  })

const FAILURE = Effect.fail(new ProtocolError({ what: "broken" }))

describe("the guard runner", () => {
  it.effect("logs a finding once, keeps it in the status until it ends, and writes control records", () =>
    Effect.gen(function*() {
      let messages = ["weak"]
      const { lines, runner, state, written } = yield* setUp({
        run: () =>
          Effect.sync(() => ({
            findings: makeFindings("weak-durability", aboutFlow("f"), messages),
            records: [["key", "value"]]
          }))
      })
      yield* runner.refresh(select("a"))
      assert.deepStrictEqual(written, [["key", "value"]])
      yield* runner.refresh(select("a"))
      assert.deepInclude(findTask(state, "task 0"), { state: "problem", reasons: ["weak"] })
      messages = []
      yield* runner.refresh(select("a"))
      assert.deepInclude(findTask(state, "task 0"), { state: "ok", reasons: [] })
      assert.deepStrictEqual(lines, ["warn weak", "info the problem weak-durability has ended after 0 s"])
    }))

  it.effect("shows a note without calling it a problem, and only logs what the file accepts", () =>
    Effect.gen(function*() {
      const findings = makeFindings("timestamp-defaults-differ", aboutFlow("f"), ["usual"])
      const accepted = makeFindings("differences", aboutFlow("f"), ["lost"])
      const { lines, runner, state } = yield* setUp({ run: () => Effect.succeed({ findings, accepted }) })
      for (const topic of ["a", "b"]) yield* runner.refresh(select(topic))
      assert.deepInclude(findTask(state, "task 0"), { state: "ok", reasons: ["usual"] })
      assert.deepStrictEqual(lines, ["info usual", "info lost"])
      assert.isEmpty(runner.listProblems(() => true))
    }))

  it.effect("shows every check that has failed, but counts only one that will run again", () =>
    Effect.gen(function*() {
      const { counts, runner, state } = yield* setUp({ when: "start", run: () => FAILURE }, { run: () => FAILURE })
      yield* runner.start(select("a"))
      yield* runner.refresh(select("a"))
      assert.deepInclude(findTask(state, "task 0"), { state: "problem" })
      assert.deepStrictEqual(counts, [0, 1])
    }))

  it.effect("repeats an advisory guard only for new topics or after its interval", () =>
    Effect.gen(function*() {
      const seen: Array<number> = []
      const { runner } = yield* setUp({
        ...ADVISORY,
        run: ({ topics }) => Effect.as(Effect.sync(() => seen.push(topics.length)), NO_FINDINGS)
      })
      for (const names of [["a"], ["a"], ["a", "b"], ["b", "a"]]) yield* runner.refresh(select(...names))
      assert.deepStrictEqual(seen, [1, 2])
      yield* TestClock.adjust(ADVISORY.intervalMs)
      yield* runner.refresh(select("a", "b"))
      assert.deepStrictEqual(seen, [1, 2, 2])
    }))

  it.effect("reports an error or a timeout as unknown, unless the guard is required", () =>
    Effect.gen(function*() {
      const { lines, runner } = yield* setUp({ ...ADVISORY, run: () => Effect.never }, { run: () => FAILURE })
      const refresh = yield* Effect.forkChild(runner.refresh(select("a")))
      yield* TestClock.adjust(ADVISORY.timeoutMs)
      yield* Fiber.join(refresh)
      assert.match(
        lines.join("\n"),
        /^warn could not check it: no response within 10 s\nwarn could not check it: .*broken$/
      )
      const error = yield* Effect.flip(
        (yield* setUp({ required: true, run: () => FAILURE })).runner.refresh(select("a"))
      )
      assert.match(error.message, /broken/)
    }))

  it.effect("retries a failed advisory guard after a minute, and skips it in the last pass", () =>
    Effect.gen(function*() {
      const runs: Array<string> = []
      const { runner } = yield* setUp(
        { ...ADVISORY, run: () => Effect.andThen(Effect.sync(() => runs.push("advisory")), FAILURE) },
        { required: true, run: () => Effect.as(Effect.sync(() => runs.push("required")), NO_FINDINGS) }
      )
      for (const seconds of [0, 5, 60]) {
        yield* TestClock.adjust(seconds * 1_000)
        yield* runner.refresh(select("a"))
      }
      runner.expectLastPass()
      yield* runner.refresh(select("a", "b"))
      assert.deepStrictEqual(runs, ["advisory", "required", "required", "advisory", "required", "required"])
    }))

  it.effect("refuses the start only if a provisional refusal persists", () =>
    Effect.gen(function*() {
      for (const [refusals, expected] of [[2, "Success"], [Infinity, "Failure"]] as const) {
        let runs = 0
        const refusal = { findings: makeFindings("target-empty", aboutFlow("f"), ["no"]), isProvisional: true }
        const { runner } = yield* setUp({
          when: "start",
          run: () => Effect.sync(() => runs++ < refusals ? refusal : NO_FINDINGS)
        })
        const start = yield* Effect.forkChild(runner.start(select("a")))
        yield* TestClock.adjust("2 seconds")
        assert.strictEqual((yield* Fiber.await(start))._tag, expected)
      }
    }))
})
