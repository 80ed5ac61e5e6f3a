/** The service, `check` and `retire` report records that were written to the wrong cluster. */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Logger, Metric, Schema } from "effect"
import { renderStatus } from "../../../../src/cli/statusCommand.ts"
import { readFindings } from "../../../../src/commands/readiness.ts"
import type { FailoverStatus } from "../../../../src/metrics/failoverStatus.ts"
import { StatusDocument } from "../../../../src/metrics/status.ts"
import { prometheusText } from "../../../../src/metrics/text.ts"
import { startService } from "../../../../src/service/service.ts"
import { deleteTopic } from "../../../kit/embedded/model/topics.ts"
import { makeOperatedWorld, runWords, succeed } from "../../commands/operator.ts"

type World = Effect.Success<ReturnType<typeof makeOperatedWorld>>

const listOpen = (findings: ReadonlyArray<Omit<FailoverStatus["findings"][number], "remedyLines">>) =>
  findings.filter(({ severity }) => severity !== "note").map(({ code, subject }) => `${code} ${subject.name}`)

const checkOnce = ({ loaded }: World) => Effect.map(readFindings(loaded, loaded.flows[0]!), listOpen)

const startWatching = Effect.fnUntraced(function*({ loaded, until }: World) {
  const isolate = Effect.provideService(Metric.MetricRegistry, new Map())
  const service = yield* startService({ ...loaded, http: { host: "127.0.0.1", port: 0 } }, { untilCaughtUp: false })
    .pipe(isolate, Effect.provide(Logger.layer([])))
  const status = () =>
    Schema.decodeUnknownSync(Schema.fromJsonString(StatusDocument))(JSON.stringify(Effect.runSync(service.status)))
  const flow = (name: string) => status().flows.find((one) => one.name === name)
  const awaitVerdict = (name: string, ready: boolean) =>
    Effect.map(
      until(`${name} to be ready: ${ready}`, () => flow(name)?.failover?.ready === ready),
      () => flow(name)!.failover!
    )
  return { awaitVerdict, flow, status, metrics: isolate(prometheusText) }
})

describe.concurrent("failover readiness", () => {
  it.live("names a topic that is written on the standby, until the printed command accepts the records", () =>
    Effect.gen(function*() {
      const world = yield* makeOperatedWorld()
      yield* world.catchUp
      world.produceOnTarget("x", "y")
      world.append("orders", 0, "d")
      const { awaitVerdict, metrics, status } = yield* startWatching(world)
      const { findings } = yield* awaitVerdict("flow", false)
      assert.deepStrictEqual([listOpen(findings), findings[0]?.records], [["records-on-standby orders"], 2])
      assert.include(renderStatus(status(), "brief"), "2 records that the flow did not write: orders-0 from offset 4")
      assert.match(yield* metrics, /^onceover_failover_ready\{.*\} 0$/m)
      assert.match(yield* metrics, /^onceover_failover_findings\{.*records-on-standby.*\} 1$/m)
      assert.include(yield* succeed(world.toWords("check")), findings[0]!.message)

      yield* succeed(findings[0]!.remedies[0]!.command!)
      assert.isEmpty(listOpen((yield* awaitVerdict("flow", true)).findings))
      assert.notInclude(yield* metrics, "records-on-standby")
      assert.match(yield* metrics, /^onceover_failover_at_risk_seconds\{.*\} 0$/m)
      yield* succeed(world.toWords("promote"))
      assert.include(world.unread("app"), "d")
    }))

  it.live("names a topic that is written on the old primary, after promote and after reverse", () =>
    Effect.gen(function*() {
      const world = yield* makeOperatedWorld()
      world.east.createTopic("audit")
      yield* world.catchUp
      yield* succeed(world.toWords("promote"))
      yield* succeed(world.toWords("reverse --topic orders"))
      world.produceOnTarget("d")
      for (const topic of ["orders", "audit"]) world.append(topic, 0, "forgotten")
      const { awaitVerdict, flow } = yield* startWatching(world)
      assert.deepStrictEqual(listOpen((yield* awaitVerdict("flow", false)).findings), ["records-past-cut audit"])
      const [back] = (yield* awaitVerdict("flow.reverse", false)).findings
      assert.deepInclude(back, { code: "records-on-standby", subject: { kind: "topic", name: "orders" }, records: 1 })
      assert.isNull(flow("flow")?.secondsAtRisk)
      yield* succeed(back!.remedies[0]!.command!)
      assert.notInclude(yield* succeed(world.toWords("check")), "did not write")
    }))

  it.live("discards the result of a check when a command changes the flow, and checks again", () =>
    Effect.gen(function*() {
      const world = yield* makeOperatedWorld()
      yield* world.catchUp
      const { awaitVerdict, flow } = yield* startWatching(world)
      const listStates = () => flow("flow")?.failover?.topics.map(({ state }) => state) ?? []
      yield* awaitVerdict("flow", true)
      assert.deepStrictEqual(listStates(), ["mirroring"])
      yield* succeed(world.toWords("promote --force"))
      assert.notInclude(listStates(), "mirroring")
      yield* world.until("the next check", () => listStates().includes("promoted"))
    }))

  it.live("counts the waiting records of a paused topic as data at risk", () =>
    Effect.gen(function*() {
      const world = yield* makeOperatedWorld()
      yield* world.catchUp
      yield* world.command("pause")
      world.append("orders", 0, "d")
      const { flow } = yield* startWatching(world)
      yield* world.until("data at risk", () => (flow("flow")?.secondsAtRisk ?? 0) > 0)
      assert.strictEqual(flow("flow")?.secondsAtRisk, flow("flow")?.lagSeconds)
    }))

  it.live("finds nothing before the first run, or after a replay and a round trip", () =>
    Effect.gen(function*() {
      const world = yield* makeOperatedWorld()
      assert.deepStrictEqual(yield* checkOnce(world), [])
      yield* world.catchUp
      yield* succeed(world.toWords("replay --topic orders --from earliest --yes"))
      yield* world.catchUp
      assert.notInclude(yield* checkOnce(world), "records-on-standby orders")
      yield* succeed(world.toWords("promote --allow group-rereads"))
      world.produceOnTarget("d")
      for (const line of ["reverse", "promote --to east --allow group-rereads", "reverse"]) {
        yield* succeed(world.toWords(line))
      }
      assert.notInclude(yield* checkOnce(world), "records-on-standby orders")
    }))

  it.live("does not take the copies of a recreated topic's predecessor for stray writes", () =>
    Effect.gen(function*() {
      const world = yield* makeOperatedWorld()
      yield* world.catchUp
      deleteTopic(world.east.state, world.east.state.topics.get("orders")!)
      world.east.createTopic("orders")
      world.append("orders", 0, "d")
      yield* world.catchUp
      assert.notInclude(yield* checkOnce(world), "records-on-standby orders")
      world.produceOnTarget("x")
      assert.include(yield* checkOnce(world), "records-on-standby orders")
    }))

  for (const isStrict of [true, false]) {
    it.live(`retire names stranded records, and ${isStrict ? "stops" : "goes on without failover.strict"}`, () =>
      Effect.gen(function*() {
        const world = yield* makeOperatedWorld({ "failover.strict": isStrict })
        const hasControlTopic = () => world.west.state.topics.has("__onceover_control_flow")
        yield* world.catchUp
        assert.include(
          (yield* runWords(world.toWords("retire --flow flow"))).out,
          "records that were written to orders since the flow last caught up"
        )
        yield* succeed(world.toWords("promote"))
        world.append("orders", 0, "forgotten")
        const { code, out } = yield* runWords(world.toWords("retire --flow flow --yes"))
        assert.include(out, "orders-0")
        assert.notInclude(out, "since the flow last caught up")
        assert.deepStrictEqual([code, hasControlTopic()], [isStrict ? 1 : 0, isStrict])
        yield* succeed(world.toWords("retire --flow flow --yes --force"))
        assert.isFalse(hasControlTopic())
      }))
  }

  it.live("is lost while a renamed target topic lacks earlier records", () =>
    Effect.gen(function*() {
      const world = yield* makeOperatedWorld()
      yield* world.runAs({ "topic.mapping": { orders: "old-orders" } }, { untilCaughtUp: true })
      world.east.state.groups.delete("app")
      const { awaitVerdict } = yield* startWatching(world)
      assert.deepStrictEqual(listOpen((yield* awaitVerdict("flow", false)).findings), ["copy-incomplete flow"])
      yield* succeed(world.toWords("replay --topic orders --from earliest --yes"))
      yield* awaitVerdict("flow", true)
      assert.deepStrictEqual(world.values("orders"), ["a", "b", "c"])
    }))
})
