/** What the screens show after `skip`, `pause` and `promote`, and where their printed commands lead. */
import { inVirtualTime } from "../../../kit/virtualTime.ts"
import { assert, it } from "vitest"
import { Effect, Metric } from "effect"
import { renderStatus } from "../../../../src/cli/statusCommand.ts"
import { describeOverall } from "../../../../src/metrics/page/overall.js"
import { makeRecoveryWorld, startCluster, type World } from "../../commands/recoveryWorld.ts"

const test = (name: string, body) => it(name, () => inVirtualTime(Effect.gen(body)))

const startProcess = Effect.fnUntraced(function*(world: World) {
  const { status } = yield* Effect.provideService(world.start, Metric.MetricRegistry, new Map())
  const run = Effect.runSyncWith(yield* Effect.context())
  const flow = (n = 0) => run(status).flows[n]
  yield* world.until(() => Boolean(flow().failover))
  return { flow, overall: () => describeOverall(run(status)), screen: () => renderStatus(run(status), "brief") }
})

const findCommand = ({ summary }) => summary.nextSteps.find(({ kind }) => kind === "command").text.split(" ")

const runPrinted = (world: World, flow) => world.follow({ remedies: [{ text: "", command: findCommand(flow) }] })

/** Runs the first process's printed command, and returns the code of each cause that any process shows for some time. */
const listCausesWhileFollowing = Effect.fnUntraced(function*(world: World, all) {
  const codes = new Set<string>()
  yield* Effect.forkChild(runPrinted(world, all[0].flow()))
  for (let tenths = 0; tenths < 400; tenths++) {
    for (const { flow } of all) for (const { code } of flow().summary.causes) codes.add(code)
    yield* Effect.sleep(100)
  }
  return [...codes]
})

for (const protocol of ["share", "consumer"]) {
  test(`a resumed topic is not called stalled (${protocol})`, function*() {
    const world = yield* makeRecoveryWorld([], { "group.protocol": protocol })
    const process = yield* startProcess(world)
    yield* world.run("pause --topic orders")
    world.east.write("orders", "d")
    yield* Effect.sleep("80 seconds")
    assert.deepStrictEqual(yield* listCausesWhileFollowing(world, [process]), ["topic-paused"])
  })
}

for (const [protocol, count] of [["share", 1], ["consumer", 1], ["share", 2], ["consumer", 2]] as const) {
  test(`a skipped record neither stalls its topic nor waits (${protocol}, processes: ${count})`, function*() {
    const world = yield* makeRecoveryWorld(["invoices"], { "group.protocol": protocol, "failover.enabled": false })
    const all = []
    while (all.length < count) all.push(yield* startProcess(world))
    // One of the two topics is blocked in the process that does not lead.
    for (const topic of ["orders", "invoices"]) {
      world.east.append(topic, 0, [{ value: "x".repeat(3_000_000) }])
      yield* Effect.sleep("80 seconds")
      assert.deepStrictEqual(yield* listCausesWhileFollowing(world, all), ["partition-blocked"])
      for (const { flow } of all) {
        assert.isEmpty(flow().summary.causes)
        assert.include(flow().summary.loss, { severity: "ok", verdict: "no records" })
      }
    }
    assert.match(all[0].screen(), /An operator has skipped 2 records of/)
  })
}

test("a partition that is blocked again after a skip is not ready", function*() {
  const world = yield* makeRecoveryWorld()
  const { flow } = yield* startProcess(world)
  for (const _ of [1, 2]) world.east.append("orders", 0, [{ value: "x".repeat(3_000_000) }])
  yield* world.until(() => flow().failover?.ready === false)
  yield* runPrinted(world, flow())
  for (let seconds = 0; seconds < 30; seconds++) {
    assert.notStrictEqual(flow().failover?.ready, true)
    yield* Effect.sleep("1 second")
  }
  assert.isFalse(flow().failover.ready)
})

test("the printed resume ends a pause of the whole flow, also for a later topic", function*() {
  const world = yield* makeRecoveryWorld(["invoices"])
  const { flow, screen } = yield* startProcess(world)
  yield* world.run("pause")
  world.east.write("orders", "d")
  yield* world.until(() => flow().failover?.ready === false)
  assert.notMatch(JSON.stringify(flow().summary) + screen(), /resume .*--topic/)
  yield* runPrinted(world, flow())
  world.east.write("refunds", "abc")
  yield* world.until(() => world.west.read("refunds") === "abc" && world.west.read("orders") === "abcd")
})

test("the printed resume calls off no promotion", function*() {
  const world = yield* makeRecoveryWorld(["invoices"])
  const { flow } = yield* startProcess(world)
  yield* world.run("promote --to west --topic invoices")
  yield* world.run("pause")
  yield* runPrinted(world, flow())
  const states = () => Object.fromEntries(flow().topics.map(({ state, topic }) => [topic, state]))
  yield* world.until(() => states()["orders"] === "mirroring")
  assert.strictEqual(states()["invoices"], "promoted")
})

test("a promoted flow is not green, and asks for no attention, until the printed reverse has run", function*() {
  const world = yield* makeRecoveryWorld()
  const { flow, overall, screen } = yield* startProcess(world)
  yield* world.run("promote --to west")
  yield* world.until(() => Boolean(flow().failover))
  assert.deepStrictEqual(overall(), { text: `failed over; "west" has no standby`, tone: "idle" })
  assert.match(screen(), /^Flow \S+ has failed over, and "west" has no standby\.\n[^]*\n {2}state {6}promoted\n/)
  yield* runPrinted(world, flow())
  yield* world.until(() => overall().tone === "good" && Boolean(flow(1)?.failover))
  assert.notInclude(screen(), "no standby")
})

test("a primary that another flow mirrors onward does not lack a standby", function*() {
  const world = yield* makeRecoveryWorld()
  yield* world.catchUp
  yield* world.run("promote --to west")
  yield* world.addOnwardFlow(yield* startCluster("north", 3, 1))
  const { overall, screen } = yield* startProcess(world)
  yield* world.until(() => overall().tone === "good")
  assert.strictEqual(overall().text, "1 of 2 flows failed over")
  assert.notInclude(screen(), "no standby")
})
