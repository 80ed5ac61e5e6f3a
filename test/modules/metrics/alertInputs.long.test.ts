/** What the supplied alerts read from a running service. deploy/prometheus/rules.test.yaml tests the alerts themselves. */
import { inVirtualTime } from "../../kit/virtualTime.ts"
import { assert, it } from "@effect/vitest"
import { Effect, Metric } from "effect"
import { prometheusText } from "../../../src/metrics/text.ts"
import { makeRecoveryWorld, watchVerdict } from "../commands/recoveryWorld.ts"

const test = (name: string, body) =>
  it(name, () => inVirtualTime(Effect.provideService(Effect.gen(body), Metric.MetricRegistry, new Map())))

const listLabels = (pattern: RegExp) =>
  Effect.map(prometheusText, (text) => [...text.matchAll(pattern)].map(([, label]) => label).sort())
const listFailingTasks = listLabels(/^onceover_control_problems\{.*task="(.*)"\} [1-9]/gm)
const listProblemCodes = listLabels(/^onceover_failover_findings\{.*code="(.*)",severity="problem"\}/gm)

for (const topics of [["invoices"], ["orders", "invoices", "future-.*"]]) {
  test(`counts a named topic that the source does not list, until it does (topics: ${topics})`, function*() {
    const world = yield* makeRecoveryWorld([], { topics })
    yield* world.start
    yield* Effect.sleep("20 seconds")
    assert.deepStrictEqual(yield* listFailingTasks, ["topic patterns"])
    world.east.write("invoices", "a")
    yield* world.until(() => world.west.read("invoices") === "a")
    assert.isEmpty(yield* listFailingTasks)
  })
}

test("stops counting a held config once the file accepts its finding, and still holds it", function*() {
  const world = yield* makeRecoveryWorld()
  yield* world.catchUp
  world.east.remove("orders")
  world.east.write("orders", "d")
  world.east.configure("topic", "orders", { "retention.ms": "3600000" })
  const runBriefly = Effect.scoped(Effect.gen(function*() {
    const { status } = yield* world.start
    yield* Effect.sleep("20 seconds")
    const task = (yield* status).flows[0].control.find((one) => one.task === "settings")
    assert.include(JSON.stringify(task), "retention.ms is not changed")
    return yield* listFailingTasks
  }))
  assert.include(yield* runBriefly, "settings")
  yield* world.configure({ "failover.accept": ["config-deletes-records:orders"] })
  assert.notInclude(yield* runBriefly, "settings")
})

test("warns of the old primary's weak durability after a reversal, but counts no problem", function*() {
  const world = yield* makeRecoveryWorld([], {}, 3)
  yield* world.catchUp
  for (const line of ["promote", "reverse"]) yield* world.run(line)
  yield* world.start
  yield* world.until(() => world.log.some((line) => line.includes(`on "east" can lose acknowledged records`)))
  assert.isEmpty(yield* listFailingTasks)
})

test("after a round trip and an outage, reports a producer on the old primary only once one writes there", function*() {
  const world = yield* makeRecoveryWorld()
  const awaitVerdict = yield* watchVerdict(world)
  yield* awaitVerdict(true)
  for (const line of ["promote --to west", "reverse", "promote --to east", "reverse"]) yield* world.run(line)
  yield* awaitVerdict(true)
  world.east.stopBroker(1)
  world.east.write("orders", "de")
  yield* Effect.sleep("2 minutes")
  assert.include(world.log.join("\n"), "\"east\" cannot take over as the primary")
  assert.notInclude(world.log.join("\n"), "even with --force")
  yield* world.run("promote --to west --force")

  world.east.startBroker(1)
  yield* Effect.sleep("2 minutes")
  assert.deepStrictEqual(yield* listProblemCodes, ["records-past-cut"])
  world.east.write("orders", "f")
  yield* Effect.sleep("1 minute")
  assert.deepStrictEqual(yield* listProblemCodes, ["producers-active", "records-past-cut"])
})

test("reports a single write to the old primary after a planned failover, for five minutes", function*() {
  const world = yield* makeRecoveryWorld()
  const awaitVerdict = yield* watchVerdict(world)
  yield* awaitVerdict(true)
  yield* world.run("promote")
  yield* awaitVerdict(true)
  world.east.write("orders", "d")
  yield* awaitVerdict(false)
  assert.deepStrictEqual(yield* listProblemCodes, ["producers-active", "records-past-cut"])
  yield* Effect.sleep("6 minutes")
  assert.deepStrictEqual(yield* listProblemCodes, ["records-past-cut"])
})

test("suggests a command that succeeds while the clients of a healthy flow run", function*() {
  const world = yield* makeRecoveryWorld()
  yield* Effect.forkScoped(Effect.forever(Effect.delay(Effect.sync(() => world.east.write("orders", "x")), 500)))
  const awaitVerdict = yield* watchVerdict(world)
  const { summary } = yield* awaitVerdict(true)
  yield* world.run("promote --dry-run", 1)
  yield* world.run(summary.nextSteps.at(-1).text.replace(/^onceover (\S+) \S+/, "$1"), 0)
})
