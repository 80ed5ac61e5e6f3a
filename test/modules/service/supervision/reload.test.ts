/** A new configuration for a running service, with fake flows and in virtual time. */
import { assert, describe, it } from "@effect/vitest"
import { Deferred, Effect, Logger, Metric, Queue } from "effect"
import { TestClock } from "effect/testing"
import { setImmediate } from "node:timers/promises"
import { setFlagsFromString } from "node:v8"
import { runInNewContext } from "node:vm"
import { inheritIdentities, rememberCluster } from "../../../../src/config/sameCluster.ts"
import type { ResolvedConfig } from "../../../../src/config/types.ts"
import { FlowStopped } from "../../../../src/flow/errors.ts"
import { prometheusText } from "../../../../src/metrics/text.ts"
import { followFile, isFlowUnchanged } from "../../../../src/service/reload.ts"
import { type RunFlow, startService } from "../../../../src/service/service.ts"
import { namingOf } from "../../../../src/topics/naming.ts"
import { loopsBack } from "../../../../src/topics/topology.ts"
import { CLUSTERS, load, type Plain } from "../../../kit/configFile.ts"
import { ProducerRefused } from "../../../../src/txn/producer/produceErrors.ts"

const flow = (name: string, more: Plain = {}): Plain => ({
  name,
  source: "east",
  target: "west",
  "group.id": name,
  ...more
})
const reverse = (more: Plain = {}): Plain => flow("back", { source: "west", target: "east", ...more })

const configOf = (flows: ReadonlyArray<Plain>, top: Plain = {}): Effect.Effect<ResolvedConfig> =>
  Effect.map(load({ clusters: CLUSTERS, http: { listen: false }, flows, ...top }), ({ config, lines }) => {
    if (config === null) throw new Error(lines.join("\n"))
    return config
  })

/**
 * A flow with `tasks.max: 9` fails to start, and the start of one with `tasks.max: 8` never ends. One with `tasks.max: 7` has a
 * reverse flow, whose first run stops permanently.
 */
const start = Effect.fnUntraced(function*(flows: ReadonlyArray<Plain>) {
  const events: Array<string> = []
  const lines: Array<string> = []
  const flowStates = new Map<string, WeakRef<object>>()
  let reverseRuns = 0
  const run: RunFlow = (_, { flow: { name, reverses, tasksMax }, started, startReverseFlow, state, stopping }) =>
    Effect.gen(function*() {
      if (tasksMax === 9) return yield* new ProducerRefused({ what: "no route" })
      if (tasksMax === 8) return yield* Effect.never
      if (reverses !== undefined && reverseRuns++ === 0) return yield* new FlowStopped({ what: "no codec" })
      if (reverses === undefined && tasksMax === 7) yield* startReverseFlow
      events.push(`start ${name}`)
      flowStates.set(name, new WeakRef(state))
      state.setState("running", null, 0)
      yield* Deferred.succeed(started, undefined)
      while (!stopping()) yield* Effect.sleep("100 millis")
      events.push(`end ${name}`)
    })
  const configs = yield* Queue.unbounded<ResolvedConfig>()
  const logger = Logger.make<unknown, void>(({ message }) => void lines.push([message].flat().join(" ")))
  const service = yield* startService(
    yield* configOf(flows),
    { untilCaughtUp: false, nextConfig: Queue.take(configs) },
    run
  ).pipe(Effect.provide(Logger.layer([logger])))
  // The flows need virtual time to stop.
  yield* Effect.addFinalizer(() => Effect.forkDetach(TestClock.adjust("1 second")))
  const ended = yield* Effect.forkChild(service.ended)
  yield* TestClock.adjust("1 second")
  const reload = Effect.fnUntraced(function*(next: ReadonlyArray<Plain>, top: Plain = {}) {
    events.length = 0
    yield* Queue.offer(configs, yield* configOf(next, top))
    yield* TestClock.adjust("1 second")
    assert.isUndefined(ended.pollUnsafe())
    return (yield* service.status).flows.map(({ name, state }) => `${name} ${state}`)
  })
  return { events, flowStates, lines, reload, status: service.status }
})

const collectGarbage = Effect.promise(async () => {
  // A WeakRef keeps its object until the current job ends.
  await setImmediate()
  setFlagsFromString("--expose-gc")
  runInNewContext("gc")()
})

describe("a reload", () => {
  it.effect("frees the state of a stopped flow, which can hold its fetched records", () =>
    Effect.gen(function*() {
      const { flowStates, reload } = yield* start([flow("first")])
      yield* reload([flow("second")])
      yield* reload([flow("third")])
      yield* collectGarbage
      const kept = [...flowStates].filter(([, state]) => state.deref() !== undefined).map(([name]) => name)
      assert.deepStrictEqual(kept, ["third"])
    }))

  it.effect("restarts changed flows, stops removed ones, starts new ones and leaves the others running", () =>
    Effect.gen(function*() {
      const { events, lines, reload } = yield* start([flow("removed"), flow("same"), flow("changed")])
      const states = yield* reload([flow("same"), flow("changed", { "tasks.max": 2 }), flow("new")])
      assert.deepStrictEqual(states, ["same running", "changed running", "new running"])
      assert.sameMembers(events.slice(0, 2), ["end removed", "end changed"])
      assert.sameMembers(events.slice(2), ["start changed", "start new"])
      assert.match(lines.at(-1) ?? "", /: restarted changed; started new; stopped removed$/)
      const metrics = yield* prometheusText
      assert.include(metrics, "onceover_flow_running{flow=\"changed\"} 1")
      assert.notInclude(metrics, "removed")
    }).pipe(Effect.provideService(Metric.MetricRegistry, new Map())))

  it.effect("keeps the service running while its only flow cannot start, until the next reload", () =>
    Effect.gen(function*() {
      const { reload } = yield* start([flow("a")])
      assert.deepStrictEqual(yield* reload([flow("a", { "tasks.max": 9 })]), ["a retrying"])
      assert.deepStrictEqual(yield* reload([flow("a")]), ["a running"])
    }))

  it.effect("keeps retrying a flow whose first start failed, after the other flows are removed", () =>
    Effect.gen(function*() {
      const failing = flow("b", { "tasks.max": 9 })
      const { reload } = yield* start([flow("a"), failing])
      yield* reload([failing])
      yield* TestClock.adjust("10 seconds")
      assert.deepStrictEqual(yield* reload([flow("b")]), ["b running"])
    }))

  it.effect("restarts a reverse flow that has failed", () =>
    Effect.gen(function*() {
      const reversed = flow("a", { "tasks.max": 7, "replication.policy": "identity" })
      const { lines, reload } = yield* start([reversed])
      assert.isTrue(lines.some((line) => line.includes("no codec")))
      assert.deepStrictEqual(yield* reload([reversed]), ["a running", "a.reverse running"])
    }))

  it.effect("does not wait for a flow's first start", () =>
    Effect.gen(function*() {
      const silent = flow("silent", { "tasks.max": 8 })
      const { reload } = yield* start([silent])
      assert.deepStrictEqual(yield* reload([silent, flow("new")]), ["silent starting", "new running"])
      assert.deepStrictEqual(yield* reload([flow("new")]), ["new running"])
    }))

  it.effect("changes nothing if no flow is enabled, and names the settings that need a restart", () =>
    Effect.gen(function*() {
      const { events, lines, reload } = yield* start([flow("a")])
      assert.deepStrictEqual(yield* reload([flow("a", { enabled: false })]), ["a running"])
      assert.include(lines.at(-1), "the previous configuration keeps running")
      yield* reload([flow("a")], { log: { level: "debug" } })
      assert.include(lines.at(-2), "the settings under log have changed")
      assert.isEmpty(events)
    }))

  it.effect("that is rejected is shown by every flow until a file is applied", () =>
    Effect.gen(function*() {
      const flows = [flow("a"), flow("b")]
      const { reload, status } = yield* start(flows)
      const listCodes = Effect.map(status, (one) => one.flows.map(({ summary }) => summary.causes[0]?.code))
      yield* reload([flow("a", { enabled: false })])
      assert.deepStrictEqual(yield* listCodes, ["reload-rejected", "reload-rejected"])
      yield* reload(flows)
      assert.deepStrictEqual(yield* listCodes, [undefined, undefined])
    }))
})

it.effect("a flow is affected by its clusters and by flows that its records can loop through", () =>
  Effect.gen(function*() {
    const isUnchanged = (before: ReadonlyArray<Plain>, after: ReadonlyArray<Plain>, top: Plain = {}) =>
      Effect.zipWith(configOf(before), configOf(after, top), (old, next) => isFlowUnchanged(old, next, "a"))
    const clusters = { ...CLUSTERS, west: { "bootstrap.servers": "other:9092" } }
    assert.isFalse(yield* isUnchanged([flow("a")], [flow("a")], { clusters }))
    assert.isTrue(yield* isUnchanged([flow("a")], [reverse(), flow("a")]))
    const mapped = flow("a", { "topic.mapping": { orders: "sales" } })
    const back = (more: Plain = {}) => reverse({ "topic.mapping": { sales: "orders" }, ...more })
    assert.isTrue(yield* isUnchanged([mapped], [mapped, reverse()]))
    assert.isFalse(yield* isUnchanged([mapped], [mapped, back()]))
    assert.isTrue(yield* isUnchanged([mapped, back()], [mapped, back({ "tasks.max": 2 })]))
  }))

it.effect("a flow is affected by a loop of a topic that only a pattern of its settings selects", () =>
  Effect.gen(function*() {
    const same = (name: string, more: Plain) => flow(name, { "replication.policy": "identity", ...more })
    const own = same("a", { topics: ["[a-z]+"] })
    const before = yield* configOf([own])
    const after = yield* configOf([own, same("back", { source: "west", target: "east", topics: ["orders"] })])
    assert.isTrue(isFlowUnchanged(before, after, "a", ["payments"]))
    assert.isFalse(isFlowUnchanged(before, after, "a", ["payments", "orders"]))
  }))

it.effect("a running flow sees the loops and the prefixes of the latest file", () =>
  Effect.gen(function*() {
    const own = flow("a", { "topic.mapping": { orders: "sales" } })
    let latest = yield* configOf([own])
    const [config, running] = [followFile(() => latest), latest.flows[0]!]
    const { verdict } = namingOf(config, running, { sourceId: "e", targetId: "w" })
    const judge = () => [loopsBack(config, running, "orders"), verdict("north.west.stock").mirrored]
    assert.deepStrictEqual(judge(), [false, true])
    const clusters = { ...CLUSTERS, north: { "bootstrap.servers": "north:9092" } }
    latest = yield* configOf([own, reverse({ "topic.mapping": { sales: "orders" } })], { clusters })
    assert.deepStrictEqual(judge(), [true, false])
  }))

it.effect("a flow is affected by a new flow that closes its loop under another alias of its target", () =>
  Effect.gen(function*() {
    const same = { "replication.policy": "identity" }
    const top = { clusters: { ...CLUSTERS, local: { "bootstrap.servers": "west-2:9092" } } }
    const flows = [flow("a", same), reverse({ ...same, source: "local" })]
    const [first, second] = [yield* configOf([flows[0]!]), yield* configOf([flows[0]!])]
    const [third, fourth] = [yield* configOf(flows, top), yield* configOf(flows, top)]
    rememberCluster(first, "west", { id: "w", brokers: ["west-2:9092"] })
    const results = [[first, second], [second, third], [third, fourth]].map(([before, after]) => {
      inheritIdentities(before!, after!)
      return isFlowUnchanged(before!, after!, "a")
    })
    assert.deepStrictEqual(results, [true, false, true])
  }))
