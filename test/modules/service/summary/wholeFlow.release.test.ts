/** Each process describes the whole flow, on the file that `init` writes. */
import { inVirtualTime } from "../../../kit/virtualTime.ts"
import { assert, it } from "vitest"
import { Effect, Exit, Metric, Scope } from "effect"
import { renderStatus } from "../../../../src/cli/statusCommand.ts"
import { decodeRecords } from "../../../../src/kafka/wire/batch/records.ts"
import { readiness } from "../../../../src/metrics/status.ts"
import { makeRecoveryWorld, type World } from "../../commands/recoveryWorld.ts"
import { ProcessReportRecord } from "../../../../src/service/processReports.ts"

const test = (name: string, body) => it(name, () => inVirtualTime(Effect.gen(body)))

const startProcess = Effect.fnUntraced(function*(world: World) {
  const scope = yield* Scope.fork(yield* Effect.scope)
  const { status } = yield* Effect.provideService(Scope.provide(world.start, scope), Metric.MetricRegistry, new Map())
  const run = Effect.runSyncWith(yield* Effect.context())
  const document = () => run(status)
  return { document, flow: () => document().flows[0], stop: Scope.close(scope, Exit.void) }
})

/** The first is the leader. */
const startProcesses = Effect.fnUntraced(function*(world: World, count: number) {
  const all = []
  while (all.length < count) {
    const process = yield* startProcess(world)
    all.push(process)
    yield* world.until(() => process.flow().processes?.length === all.length)
  }
  yield* world.until(() => all.every(({ flow }) => flow().summary.failover.verdict.startsWith("ready")))
  return all
})

const listControlRecords = ({ west }: World) =>
  [...west.state.topics.values()].filter(({ name }) => name.startsWith("__onceover_control_"))
    .flatMap(({ partitions }) => partitions[0].log.batches.flatMap(({ view }) => decodeRecords(view)))

const listReports = (world: World) => listControlRecords(world).filter(({ key }) => ProcessReportRecord.isKey(`${key}`))

const listHeadlines = ({ flow }) => flow().summary.causes.map(({ headline }) => headline)

for (const protocol of ["share", "consumer"]) {
  test(`every process shows a blocked partition with its command, and only its owner is not ready (${protocol})`, function*() {
    const world = yield* makeRecoveryWorld(["invoices"], { "group.protocol": protocol })
    const both = yield* startProcesses(world, 2)
    world.east.append("invoices", 0, [{ value: "x".repeat(3_000_000) }])
    yield* world.until(() => both.every(({ flow }) => flow().state === "blocked" && flow().failover?.ready === false))
    for (const process of both) {
      const { partitions, summary } = process.flow()
      assert.deepStrictEqual(listHeadlines(process), ["1 partition is blocked (invoices-0)"])
      assert.match(summary.failover.verdict, /^NOT ready/)
      assert.match(renderStatus(process.document(), "brief"), /onceover skip .*invoices/)
      assert.deepStrictEqual(partitions.filter(({ reason }) => reason).map(({ topic }) => topic), ["invoices"])
    }
    assert.sameMembers(both.map(({ document }) => readiness(document()).ready), [true, false])

    const other = both.find(({ flow }) => flow().isBlockedElsewhere)
    const skip = other.flow().summary.nextSteps.find(({ text }) => text.includes("onceover skip")).text
    yield* world.follow({ remedies: [{ text: "", command: skip.split(" ") }] })
    yield* world.until(() => both.every(({ flow }) => flow().state === "running" && flow().failover?.ready))
    assert.deepStrictEqual(both.map(listHeadlines), [[], []])
    assert.isNull(listReports(world).at(-1).value)
  })
}

test("every process has the same position and lag for a blocked partition of a share group", function*() {
  const world = yield* makeRecoveryWorld([], { "group.protocol": "share" })
  const both = yield* startProcesses(world, 2)
  for (const _ of [1, 2, 3]) {
    world.east.append("orders", 0, Array(400).fill({ value: "x" }))
    yield* Effect.sleep("2 seconds")
  }
  world.east.append("orders", 0, [{ value: "x".repeat(3_000_000) }])
  world.east.append("orders", 0, Array(9).fill({ value: "x" }))
  yield* world.until(() => both.every(({ flow }) => flow().state === "blocked"))
  yield* Effect.sleep("10 seconds")
  for (const { flow } of both) assert.include(flow().partitions[0], { state: "blocked", position: 1_203, lag: 10 })
})

const MASK = { transforms: ["mask"], "transforms.mask.type": "MaskJson", "transforms.mask.fields": ["card"] }

for (
  const [fate, settings] of Object.entries({
    "dead-lettered": { "errors.tolerance": "all", "errors.deadletterqueue.topic.name": "rejects" },
    skipped: { "errors.tolerance": "all" }
  })
) {
  test(`records that are being ${fate} need attention in every process until a quiet time, and a single one does not`, function*() {
    const world = yield* makeRecoveryWorld([], { ...MASK, ...settings, topics: ["payments"] })
    const write = (value: string, count: number) =>
      world.east.append("payments", 0, Array.from({ length: count }, () => ({ value })))
    world.east.createTopic("payments")
    write(`{"card":"1"}`, 5)
    const both = yield* startProcesses(world, 2)
    write("\0not JSON", 1)
    yield* Effect.sleep("45 seconds")
    assert.deepStrictEqual(both.map(listHeadlines), [[], []])
    assert.isEmpty(listReports(world))

    write("\0not JSON", 70)
    yield* world.until(() => both.every((one) => listHeadlines(one).length > 0))
    for (const seconds of [0, 45]) {
      yield* Effect.sleep(seconds * 1000)
      for (const process of both) {
        const { failover, loss } = process.flow().summary
        assert.deepStrictEqual(listHeadlines(process), ["records are being left out (payments)"])
        // In share mode, the earlier record may have been left out by the other process, which reports none.
        assert.match(loss.verdict, /^at least 7[01] records of payments that the flow has left out$/)
        assert.strictEqual(failover.verdict, "NOT ready: records are being left out")
        assert.notInclude(renderStatus(process.document()), "Nothing needs to be done")
      }
    }
    yield* Effect.sleep("10 minutes")
    assert.deepStrictEqual(both.map(listHeadlines), [[], []])
  })
}

test("four healthy processes show the groups, the throughput and each other, and write nothing for that", function*() {
  const world = yield* makeRecoveryWorld([], { "group.protocol": "consumer" })
  const all = yield* startProcesses(world, 4)
  const before = listControlRecords(world).length
  for (let second = 0; second < 60; second++) {
    world.east.append("orders", 0, Array.from({ length: 20 }, (_, n) => ({ value: `${second} ${n}` })))
    yield* world.east.consumeThrough("app", "orders", `${second} 19`)
    yield* Effect.sleep("1 second")
  }
  for (const { flow } of all) {
    assert.deepStrictEqual(flow().groups.map(({ group, ready }) => [group, ready]), [["app", true]])
    assert.closeTo(flow().partitions[0].rate, 20, 6)
    assert.lengthOf(new Set(flow().processes.map(({ instance }) => instance)), 4)
  }
  assert.isEmpty(listReports(world))
  const kinds = new Set(listControlRecords(world).slice(before).map(({ key }) => JSON.parse(`${key}`)[0]))
  assert.notInclude([...kinds], "verdict")
})

test("a group that is not ready is so in every process, also under the next leader", function*() {
  const world = yield* makeRecoveryWorld()
  yield* world.east.consumeThrough("reports", "orders", "a")
  const [leader, ...others] = yield* startProcesses(world, 3)
  const isShown = ({ flow }) =>
    flow().groups.map(({ group, isUnknown, ready }) => `${group} ${isUnknown ?? ready}`).sort().join() ===
    "app true,reports false"
  yield* world.west.consumeThrough("reports", "orders", "c")
  yield* world.until(() => [leader, ...others].every(isShown))
  yield* leader.stop
  yield* Effect.sleep("40 seconds")
  assert.isTrue(others.every(isShown))
  assert.deepStrictEqual(others.map(({ flow }) => flow().processes.length), [2, 2])
})
