/** A process that starts with `--wait-for-clusters` during an outage, on the file that `init` writes. */
import { assert, it } from "vitest"
import { Effect, Metric } from "effect"
import { makeRecoveryWorld } from "../../commands/recoveryWorld.ts"
import { inVirtualTime } from "../../../kit/virtualTime.ts"
import { readiness } from "../../../../src/metrics/status.ts"
import { prometheusText } from "../../../../src/metrics/text.ts"

type World = Effect.Success<ReturnType<typeof makeRecoveryWorld>>

const test = (name: string, body) => it(name, () => inVirtualTime(Effect.gen(body)))

/** A new process, with metrics of its own. */
const startProcess = Effect.fnUntraced(function*(world: World) {
  const withRegistry = Effect.provideService(Metric.MetricRegistry, new Map())
  const service = yield* withRegistry(world.startWaiting)
  yield* service.started
  const flow = (index = 0) => Effect.runSync(service.status).flows[index]
  const codes = (index = 0) => flow(index)?.failover?.findings.map(({ code }) => code) ?? []
  return { ...service, flow, codes, metrics: withRegistry(prometheusText) }
})

/** The service finds a write to the standby, and outlives east by a minute. */
const loseEast = (world: World) =>
  Effect.scoped(Effect.gen(function*() {
    const { codes } = yield* startProcess(world)
    yield* world.until(() => world.west.read("orders") === "abc")
    world.west.write("orders", "x")
    yield* world.until(() => codes().includes("records-on-standby"))
    world.east.stopBroker(1)
    yield* Effect.sleep("1 minute")
  }))

test("shows what was last known while the source is down, and mirrors when it is back", function*() {
  const world = yield* makeRecoveryWorld()
  yield* loseEast(world)
  const { codes, flow, metrics, status } = yield* startProcess(world)
  yield* world.until(() => flow()!.state === "retrying")
  const { since } = flow()!
  yield* Effect.sleep("3 minutes")
  assert.deepInclude(flow(), { state: "retrying", since, lagSeconds: null, secondsAtRisk: null })
  assert.match(flow()!.reason!, /^the source "east" cannot be used: .*connection refused/)
  assert.deepStrictEqual(flow()!.topics, [{ topic: "orders", state: "mirroring" }])
  assert.isFalse(readiness(yield* status).ready)
  const { at, findings, ready } = flow()!.failover!
  assert.isFalse(ready)
  assert.isBelow(Date.parse(at), Date.parse(since))
  const messageOf = (wanted: string) => findings.find(({ code }) => code === wanted)!.message
  assert.match(messageOf("lag-unknown"), /^the last known lag is 0 records, as of \S+Z\. "west" may lack/)
  assert.match(messageOf("records-on-standby"), /^found at \S+Z: /)
  const { causes, failover, loss, nextSteps } = flow()!.summary!
  assert.deepStrictEqual(causes.map(({ headline }) => headline), [
    `the source "east" is unreachable`,
    "a client has written to topic orders on the standby \"west\""
  ])
  assert.isBelow(Date.parse(causes[0]!.since!), Date.parse(since) - 55_000, "the outage is older than the process")
  assert.match(loss.verdict, /the last known lag, which was 0$/)
  assert.strictEqual(failover.verdict, "only with --force, and despite 1 finding")
  assert.match(nextSteps.at(-1)!.text, /^onceover promote \S+ --to west --force --dry-run$/)
  const text = yield* metrics
  assert.match(text, /^onceover_flow_running\S+ 0$/m)
  assert.match(text, /^onceover_failover_ready\S+ 0$/m)
  assert.match(text, /^onceover_broker_problems\{(?=.*"east")(?=.*"unreachable").*\} 1$/m)
  assert.notMatch(text, /^onceover_(lag|failover_at_risk)_/m)

  world.east.startBroker(1)
  world.east.write("orders", "d")
  yield* world.until(() => world.west.read("orders") === "abcxd")
  assert.strictEqual(flow()!.state, "running")
  assert.notInclude(codes(), "lag-unknown")
})

test("shows a forced promotion, and runs the reverse flow once the source is back", function*() {
  const world = yield* makeRecoveryWorld()
  yield* Effect.scoped(Effect.andThen(world.start, Effect.sleep("30 seconds")))
  world.east.stopBroker(1)
  const { codes, flow, metrics } = yield* startProcess(world)
  yield* world.until(() => codes().includes("lag-unknown"))
  assert.match(flow()!.failover!.findings[0]!.message, /^the lag is unknown, and the flow's leader last reported at/)

  yield* world.run("promote --force")
  yield* world.until(() => codes().join() === "primary-unprotected")
  assert.deepStrictEqual(flow()!.topics, [{ topic: "orders", state: "promoted" }])
  assert.deepInclude(flow()!.failover, {
    topics: [{ topic: "orders", state: "promoted", moved: true, readers: [] }],
    groups: [{ group: "app", moved: true, topics: ["orders"] }]
  })
  assert.match(yield* metrics, /^onceover_topic_state\{.*"promoted".*\} 1$/m)

  const { causes, nextSteps } = flow()!.summary!
  assert.deepStrictEqual(causes.map(({ headline }) => headline), [`"west" is the primary, and it is unprotected`])
  assert.match(nextSteps.at(-1)!.text, /^onceover reverse /)

  const advice = flow()!.failover!.findings[0]!
  world.west.write("orders", "d")
  world.east.startBroker(1)
  yield* world.follow(advice)
  yield* world.until(() => world.east.read("orders") === "abcd")
})

test("knows the last lag although the flow has had a topic that was deleted before the outage", function*() {
  const world = yield* makeRecoveryWorld()
  yield* Effect.scoped(Effect.gen(function*() {
    world.east.write("trial", "t")
    const { flow } = yield* startProcess(world)
    yield* world.until(() => world.west.read("orders") + world.west.read("trial") === "abct")
    world.east.remove("trial")
    yield* world.until(() => flow()!.topics!.length === 1)
    world.east.stopBroker(1)
    yield* Effect.sleep("1 minute")
  }))
  const { flow } = yield* startProcess(world)
  yield* world.until(() => Boolean(flow()!.failover))
  const { details, verdict } = flow()!.summary!.loss
  assert.match(verdict, /the last known lag, which was 0$/)
  assert.match(details[0]!, /^That was the lag of all but trial at /)
})

test("finds the reverse flow, whichever cluster is down", function*() {
  const world = yield* makeRecoveryWorld()
  yield* world.catchUp
  yield* world.run("promote")
  yield* world.run("reverse")
  yield* world.catchUp
  for (const [cluster, code] of [[world.west, "lag-unknown"], [world.east, "control-topic-unusable"]] as const) {
    cluster.stopBroker(1)
    yield* Effect.scoped(Effect.gen(function*() {
      const { codes, flow } = yield* startProcess(world)
      yield* world.until(() => codes(1).includes(code))
      assert.deepInclude(flow(1), { source: "west", target: "east", state: "retrying" })
      const offersFailover = (index: number) =>
        flow(index)!.summary!.nextSteps.some(({ text }) => text.includes("--force"))
      assert.deepStrictEqual([0, 1].map(offersFailover), [false, cluster === world.west])
    }))
    cluster.startBroker(1)
  }
})

test("says that promote cannot reach the flow while the target is down, and starts no reverse flow", function*() {
  const world = yield* makeRecoveryWorld()
  world.west.stopBroker(1)
  const { codes, flow } = yield* startProcess(world)
  yield* world.until(() => codes().join() === "control-topic-unusable")
  assert.match(flow()!.reason!, /^the target "west" cannot be used/)
  assert.deepStrictEqual(flow()!.summary!.causes.map(({ headline }) => headline), [`the target "west" is unreachable`])
  world.west.startBroker(1)
  yield* world.until(() => world.west.read("orders") === "abc")
  assert.notInclude(codes(), "control-topic-unusable")
  assert.isUndefined(flow(1))
})

test("has no verdict for a flow that has never run, and creates nothing on the target", function*() {
  const world = yield* makeRecoveryWorld()
  world.east.stopBroker(1)
  const { flow } = yield* startProcess(world)
  yield* Effect.sleep("1 minute")
  assert.strictEqual(flow()!.state, "retrying")
  assert.isUndefined(flow()!.failover)
  assert.deepStrictEqual([...world.west.state.topics.keys()], [])
})

test("fails if the flow is refused after the wait", function*() {
  const world = yield* makeRecoveryWorld()
  yield* world.catchUp
  yield* world.configure({ name: "renamed", "group.id": "renamed" })
  world.east.stopBroker(1)
  const { ended } = yield* startProcess(world)
  world.east.startBroker(1)
  assert.match((yield* Effect.flip(ended)).message, /^flow renamed: .*on\.already\.mirrored/)
})
