/** The service's supervision of flows, with fake flows and in virtual time. */
import { assert, describe, it } from "@effect/vitest"
import { Deferred, Effect, Exit, Fiber, Logger } from "effect"
import { TestClock } from "effect/testing"
import { vi } from "vitest"
import type { ResolvedConfig } from "../../../../src/config/types.ts"
import { ClusterUnusable, FlowStopped, type ServiceError } from "../../../../src/flow/errors.ts"
import type { FlowHandle } from "../../../../src/service/flowHandle.ts"
import { type RunFlow, runService, type ServiceOptions } from "../../../../src/service/service.ts"
import { CLUSTERS, load } from "../../../kit/configFile.ts"

// It would connect to the file's clusters.
vi.mock("../../../../src/service/lastKnownState.ts", () => ({ showLastKnownState: () => Effect.void }))

const configured = (names: ReadonlyArray<string>): Effect.Effect<ResolvedConfig> =>
  Effect.map(
    load({
      clusters: CLUSTERS,
      "shutdown.timeout.ms": 5_000,
      flows: names.map((name) => ({ name, source: "east", target: "west", "group.id": name }))
    }),
    ({ config, lines }) => {
      if (config === null) throw new Error(lines.join("\n"))
      return { ...config, http: null }
    }
  )

class Trouble extends Error {}

interface Bench {
  /** "a: start", "a: end", "a: interrupted", in order, with virtual seconds. */
  readonly log: Array<string>
  readonly lines: Array<string>
  readonly handles: Map<string, FlowHandle>
}

type Behaviour = (handle: FlowHandle, nth: number) => ReturnType<RunFlow>

const running: Behaviour = (handle) =>
  Effect.gen(function*() {
    handle.state.setState("running", null, 0)
    yield* Deferred.succeed(handle.started, undefined)
    while (!handle.stopping()) yield* Effect.sleep("100 millis")
  })

const failing = (message: string): Behaviour => () => Effect.fail(new Trouble(message))
const stopped = (what: string): Behaviour => () => Effect.fail(new FlowStopped({ what }))

/** Starts the service. The fiber ends when the service does. */
const start = (flows: Readonly<Record<string, Behaviour>>, options: ServiceOptions = { untilCaughtUp: false }) =>
  Effect.gen(function*() {
    const bench: Bench = { log: [], lines: [], handles: new Map() }
    const counts = new Map<string, number>()
    const run: RunFlow = (_, handle) => {
      const { name } = handle.flow
      const nth = (counts.get(name) ?? 0) + 1
      counts.set(name, nth)
      bench.handles.set(name, handle)
      bench.log.push(`${name}: start ${nth}`)
      return (flows[name] as Behaviour)(handle, nth).pipe(
        Effect.tap(() => Effect.sync(() => void bench.log.push(`${name}: end`))),
        Effect.onInterrupt(() => Effect.sync(() => void bench.log.push(`${name}: interrupted`)))
      )
    }
    const logger = Logger.make<unknown, void>(({ logLevel, message }) => {
      if (logLevel !== "Debug") bench.lines.push(`${logLevel} ${[message].flat().join(" ")}`)
    })
    const config = yield* configured(Object.keys(flows))
    const fiber = yield* Effect.forkChild(
      runService(config, options, run).pipe(Effect.provide(Logger.layer([logger])))
    )
    yield* TestClock.adjust("1 millis")
    const state = (name: string) => bench.handles.get(name)?.state
    const starts = (name: string) => bench.log.filter((line) => line.startsWith(`${name}: start`)).length
    /** A stop takes (virtual) time. */
    const stop = Effect.gen(function*() {
      const stopping = yield* Effect.forkChild(Fiber.interrupt(fiber))
      yield* TestClock.adjust("1 second")
      yield* Fiber.await(stopping)
    })
    return { ...bench, fiber, state, starts, stop }
  })

const errorOf = (exit: Exit.Exit<void, ServiceError>): ReadonlyArray<string> => {
  if (Exit.isSuccess(exit)) return []
  return exit.cause.reasons.flatMap((reason) => "error" in reason ? reason.error.lines : ["not a failure"])
}

describe("a flow that fails", () => {
  it.effect("is restarted with exponential backoff, reports the reason in its state, and does not affect other flows", () =>
    Effect.gen(function*() {
      const flaky: Behaviour = (handle, nth) =>
        nth < 4 ? failing(`no route, try ${nth}`)(handle, nth) : running(handle, nth)
      const service = yield* start({ a: flaky, b: running })
      assert.deepInclude(service.state("a"), { state: "retrying", reason: "no route, try 1" })
      assert.strictEqual(service.state("b")?.state, "running")
      // 1, 2 and 4 seconds, each with up to 20% jitter.
      yield* TestClock.adjust("1300 millis")
      assert.strictEqual(service.starts("a"), 2)
      yield* TestClock.adjust("2500 millis")
      assert.strictEqual(service.starts("a"), 3)
      assert.deepInclude(service.state("a"), { state: "retrying", reason: "no route, try 3" })
      yield* TestClock.adjust("5 seconds")
      assert.deepInclude(service.state("a"), { state: "running", reason: null })
      assert.strictEqual(service.starts("b"), 1)
      yield* service.stop
    }))

  it.effect("waits at most 72 seconds between restarts", () =>
    Effect.gen(function*() {
      const service = yield* start({ a: failing("down"), b: running })
      yield* TestClock.adjust("10 minutes")
      const before = service.starts("a")
      yield* TestClock.adjust("72 seconds")
      assert.isAbove(service.starts("a"), before)
      yield* service.stop
    }))

  it.effect("is restarted after an internal interruption, instead of ending silently", () =>
    Effect.gen(function*() {
      const service = yield* start({
        a: (handle, nth) => (nth === 1 ? Effect.interrupt : running(handle, nth)),
        b: running
      })
      assert.strictEqual(service.state("a")?.state, "retrying")
      yield* TestClock.adjust("2 seconds")
      assert.strictEqual(service.starts("a"), 2)
      assert.strictEqual(service.state("a")?.state, "running")
      yield* service.stop
    }))

  it.effect("with a defect is restarted as after any other failure, and the process keeps running", () =>
    Effect.gen(function*() {
      const service = yield* start({ a: () => Effect.die(new Trouble("a mistake of ours")), b: running })
      assert.deepInclude(service.state("a"), { state: "retrying", reason: "a mistake of ours" })
      yield* TestClock.adjust("2 seconds")
      assert.strictEqual(service.starts("a"), 2)
      yield* service.stop
    }))

  it.effect("with FlowStopped stays failed with the reason, and does not stop other flows", () =>
    Effect.gen(function*() {
      const service = yield* start({ a: stopped("record 7 is bad"), b: running })
      yield* TestClock.adjust("1 hour")
      assert.strictEqual(service.starts("a"), 1)
      assert.deepInclude(service.state("a"), { state: "failed", reason: "record 7 is bad" })
      assert.strictEqual(service.state("b")?.state, "running")
      assert.deepStrictEqual(service.lines, ["Error the flow has stopped: record 7 is bad"])
      yield* service.stop
    }))
})

describe("a flow with a start-up precondition", () => {
  it.effect("starts when it is met, and does not delay other flows", () =>
    Effect.gen(function*() {
      let isBypassed = true
      const before = (name: string) =>
        Effect.suspend(() => name === "a" && isBypassed ? Effect.fail(new Trouble("the target is away")) : Effect.void)
      const service = yield* start({ a: running, b: running }, { untilCaughtUp: false, before })
      yield* TestClock.adjust("10 seconds")
      assert.deepStrictEqual([service.starts("a"), service.starts("b")], [0, 1])
      isBypassed = false
      yield* TestClock.adjust("1 minute")
      assert.deepStrictEqual([service.starts("a"), service.starts("b")], [1, 1])
      yield* service.stop
    }))
})

describe("the service fails", () => {
  it.effect("if no flow could be started, with one line per flow and no misleading log line", () =>
    Effect.gen(function*() {
      const service = yield* start({ a: failing("wrong password") })
      const exit = yield* Fiber.await(service.fiber)
      assert.deepStrictEqual(errorOf(exit), ["flow a: wrong password"])
      assert.deepStrictEqual(service.lines, [])
      assert.strictEqual(service.starts("a"), 1)
    }))

  it.effect("with a line for each flow that could not be started", () =>
    Effect.gen(function*() {
      const service = yield* start({ a: failing("wrong password"), b: stopped("no exactly-once here") })
      const exit = yield* Fiber.await(service.fiber)
      assert.deepStrictEqual(errorOf(exit), ["flow a: wrong password", "flow b: no exactly-once here"])
    }))

  it.effect("when the last running flow has stopped permanently", () =>
    Effect.gen(function*() {
      const once: Behaviour = (handle) =>
        Effect.gen(function*() {
          handle.state.setState("running", null, 0)
          yield* Deferred.succeed(handle.started, undefined)
          yield* Effect.sleep("10 seconds")
          return yield* new FlowStopped({ what: "orders-0: records are gone" })
        })
      const service = yield* start({ a: once })
      yield* TestClock.adjust("11 seconds")
      assert.deepStrictEqual(errorOf(yield* Fiber.await(service.fiber)), ["flow a: orders-0: records are gone"])
      assert.deepStrictEqual(service.lines, [])
    }))
})

describe("an outage at the start", () => {
  const unusable = (what: string, isOutage: boolean): Behaviour => () =>
    Effect.fail(new ClusterUnusable({ end: "source", alias: "east", what, isOutage }))
  const down = unusable("connection refused", true)
  const rejected = unusable("wrong password", false)
  const after = (outages: number, then: Behaviour): Behaviour => (handle, nth) =>
    (nth > outages ? then : down)(handle, nth)
  const WAITS = { untilCaughtUp: false, waitsForClusters: true }

  it.effect("fails the service, with advice that other failures do not get", () =>
    Effect.gen(function*() {
      const service = yield* start({ a: down, b: rejected }, { untilCaughtUp: false, outageAdvice: "Wait" })
      assert.deepStrictEqual(errorOf(yield* Fiber.await(service.fiber)), [
        `flow a: the source "east" cannot be used: connection refused. Wait`,
        `flow b: the source "east" cannot be used: wrong password`
      ])
    }))

  it.effect("is waited out on request, even if the only other flow is refused", () =>
    Effect.gen(function*() {
      const service = yield* start({ a: after(3, running), b: stopped("no exactly-once here") }, WAITS)
      assert.strictEqual(service.state("a")?.state, "retrying")
      yield* TestClock.adjust("10 seconds")
      assert.strictEqual(service.state("a")?.state, "running")
      assert.isUndefined(service.fiber.pollUnsafe())
      yield* service.stop
    }))

  it.effect("does not excuse a rejected login, before or after the wait", () =>
    Effect.gen(function*() {
      for (const outages of [0, 3]) {
        const service = yield* start({ a: after(outages, rejected), b: failing("no such group") }, WAITS)
        yield* TestClock.adjust("10 seconds")
        assert.deepStrictEqual(errorOf(yield* Fiber.await(service.fiber)), [
          `flow a: the source "east" cannot be used: wrong password`,
          "flow b: no such group"
        ])
      }
    }))

  it.effect("leaves a flow retrying after the wait, if another has started at its second attempt", () =>
    Effect.gen(function*() {
      const late: Behaviour = (handle, nth) => (nth === 1 ? rejected : running)(handle, nth)
      const service = yield* start({ a: after(3, rejected), b: late }, WAITS)
      yield* TestClock.adjust("40 seconds")
      assert.isAbove(service.starts("a"), 4)
      assert.isUndefined(service.fiber.pollUnsafe())
      yield* service.stop
    }))
})

describe("shutdown", () => {
  it.effect("lets a running flow finish its current work, and ends without an error", () =>
    Effect.gen(function*() {
      const service = yield* start({ a: running })
      yield* service.stop
      assert.deepStrictEqual(service.log, ["a: start 1", "a: end"])
      assert.strictEqual(service.state("a")?.state, "stopped")
    }))

  it.effect("does not wait for the restart of a failed flow", () =>
    Effect.gen(function*() {
      const service = yield* start({ a: failing("down"), b: running })
      yield* TestClock.adjust("5 minutes")
      const before = service.starts("a")
      const stopping = yield* Effect.forkChild(Fiber.interrupt(service.fiber))
      yield* TestClock.adjust("200 millis")
      assert.isTrue(Exit.isSuccess(yield* Fiber.await(stopping)))
      assert.strictEqual(service.starts("a"), before)
    }))

  it.effect("immediately interrupts a flow that is still connecting", () =>
    Effect.gen(function*() {
      const service = yield* start({ a: () => Effect.never, b: running })
      const stopping = yield* Effect.forkChild(Fiber.interrupt(service.fiber))
      yield* TestClock.adjust("200 millis")
      yield* Fiber.await(stopping)
      assert.includeMembers(service.log, ["a: interrupted", "b: end"])
    }))

  it.effect("interrupts unfinished flows after shutdown.timeout.ms, and logs that", () =>
    Effect.gen(function*() {
      const stuck: Behaviour = (handle) =>
        Effect.gen(function*() {
          handle.state.setState("running", null, 0)
          yield* Deferred.succeed(handle.started, undefined)
          return yield* Effect.never
        })
      const service = yield* start({ a: stuck, b: running })
      const stopping = yield* Effect.forkChild(Fiber.interrupt(service.fiber))
      yield* TestClock.adjust("4900 millis")
      assert.notInclude(service.log, "a: interrupted")
      assert.strictEqual(service.state("a")?.state, "stopping")
      yield* TestClock.adjust("200 millis")
      yield* Fiber.await(stopping)
      assert.include(service.log, "a: interrupted")
      assert.match(service.lines.join("\n"), /not finished within shutdown\.timeout\.ms \(5000\)/)
    }))
})

describe("--until-caught-up", () => {
  const catchesUp = (after: number, missed: Array<string> = []): Behaviour => (handle, nth) =>
    Effect.gen(function*() {
      yield* Effect.forkChild(
        Effect.andThen(
          Effect.sleep(after),
          Deferred.succeed(handle.catchUp!.result, missed)
        )
      )
      yield* running(handle, nth)
    })

  it.effect("ends when the last flow has caught up", () =>
    Effect.gen(function*() {
      const service = yield* start({ a: catchesUp(1_000), b: catchesUp(20_000) }, { untilCaughtUp: true })
      yield* TestClock.adjust("19 seconds")
      assert.deepStrictEqual(service.log, ["a: start 1", "b: start 1"])
      yield* TestClock.adjust("2 seconds")
      assert.isTrue(Exit.isSuccess(yield* Fiber.await(service.fiber)))
      assert.lengthOf(service.lines.filter((line) => line.includes("caught up")), 2, "each flow says so")
    }))

  it.effect("restarts a flow that fails, which can still catch up", () =>
    Effect.gen(function*() {
      const service = yield* start(
        {
          a: (handle, nth) => nth === 1 ? failing("target down")(handle, nth) : catchesUp(1_000)(handle, nth),
          b: catchesUp(1_000)
        },
        { untilCaughtUp: true }
      )
      yield* TestClock.adjust("10 seconds")
      assert.isTrue(Exit.isSuccess(yield* Fiber.await(service.fiber)))
    }))

  it.effect("fails if a flow has stopped permanently, because its records are not all mirrored", () =>
    Effect.gen(function*() {
      const service = yield* start({ a: stopped("record 7 is bad"), b: catchesUp(1_000) }, { untilCaughtUp: true })
      yield* TestClock.adjust("10 seconds")
      assert.deepStrictEqual(errorOf(yield* Fiber.await(service.fiber)), ["flow a: record 7 is bad"])
    }))

  it.effect("fails if a target topic could not be created, after the other topics have caught up", () =>
    Effect.gen(function*() {
      const missing = catchesUp(1_000, ["topic orders is not mirrored: the target has said no"])
      const service = yield* start({ a: missing, b: catchesUp(20_000) }, { untilCaughtUp: true })
      yield* TestClock.adjust("19 seconds")
      assert.deepStrictEqual(service.log, ["a: start 1", "b: start 1"])
      yield* TestClock.adjust("2 seconds")
      assert.deepStrictEqual(errorOf(yield* Fiber.await(service.fiber)), [
        "flow a: topic orders is not mirrored: the target has said no"
      ])
      assert.lengthOf(service.lines.filter((line) => line.includes("caught up, except")), 1)
    }))
})
