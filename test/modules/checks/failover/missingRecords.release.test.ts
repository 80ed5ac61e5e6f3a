/** Whatever the standby lacks, the service and a command that starts cold both name it. */
import { inVirtualTime } from "../../../kit/virtualTime.ts"
import { assert, describe, it } from "@effect/vitest"
import { Clock, Effect } from "effect"
import { makeTransactionalProducer } from "../../../../src/txn/producer/transactionalProducer.ts"
import { encodeBatch } from "../../../kit/batches.ts"
import { denyTopics } from "../../../kit/embedded/denyTopics.ts"
import { listCodes, makeRecoveryWorld, watchVerdict, type World } from "../../commands/recoveryWorld.ts"

describe("a topic on which the mirror has lost its ACLs", () => {
  it("fails every command and the verdict, until they are granted again", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeRecoveryWorld(["logs"])
      const { catchUp, east, run, west } = world
      yield* catchUp
      const denied = denyTopics(east).add("logs")
      east.write("logs", "de")
      assert.include((yield* run("promote", 1)).find("source-topic-hidden", "logs").remedies[0]!.text, "DESCRIBE")
      assert.include((yield* run("verify", 1)).flows[0].problem, "neither lists logs")
      assert.include((yield* Effect.flip(catchUp)).message, "neither lists logs")
      yield* run("promote --dry-run --topic orders")

      const awaitVerdict = yield* watchVerdict(world)
      const flow = yield* awaitVerdict(false)
      assert.include(listCodes(flow), "source-topic-hidden")
      assert.isNull(flow.secondsAtRisk)
      denied.clear()
      yield* awaitVerdict(true)
      yield* run("promote")
      assert.strictEqual(west.read("logs"), "abcde")
    })))

  it("is compared if they are granted again just after the listing", () =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, east, run } = yield* makeRecoveryWorld(["logs"])
      yield* catchUp
      const denied = denyTopics(east).add("logs")
      east.faults(({ apiName, request }) => {
        if (apiName === "Metadata" && request.topics?.some(({ name }) => name === "logs")) denied.clear()
        return null
      })
      assert.include(JSON.stringify((yield* run("verify")).json), "logs")
    })))

  it.each(["exclude", "allow"])(
    "holds up no failover once the operator chooses to %s it",
    (choice) =>
      inVirtualTime(Effect.gen(function*() {
        const { catchUp, configure, east, run } = yield* makeRecoveryWorld(["logs"])
        yield* catchUp
        east.remove("logs")
        denyTopics(east).add("logs")
        yield* run("promote", 1)
        if (choice === "exclude") yield* configure({ "topics.exclude": ["logs"] })
        yield* run(choice === "exclude" ? "promote" : "promote --allow source-topic-hidden")
      }))
  )
})

describe("records that were deleted from a copy", () => {
  const DAY_MS = 86_400_000
  const MODES = [{}, { "offset.map.enabled": false, "sync.group.offsets.enabled": false, "failover.strict": false }]

  it.each(["some", "all"])(
    "fail every command and the verdict, until the remedy is applied (%s)",
    (which) =>
      inVirtualTime(Effect.gen(function*() {
        const world = yield* makeRecoveryWorld(["logs"])
        const { catchUp, follow, run, west } = world
        yield* catchUp
        yield* run("verify --incremental")
        west.deleteRecords("logs", 0, which === "all" ? west.log("logs", 0).endOffset : 2)
        const records = which === "all" ? 3 : 2
        assert.deepInclude((yield* run("verify --incremental --topics logs", 1)).flows[0].partitions[0], {
          lost: records
        })
        const refused = yield* run("promote", 1)
        assert.strictEqual(refused.find("copies-deleted", "logs").records, records)
        assert.notInclude(listCodes(refused), "differences")
        yield* run("promote --dry-run --allow copies-deleted")

        const awaitVerdict = yield* watchVerdict(world)
        const [finding] = (yield* awaitVerdict(false)).findings
        assert.deepInclude(finding, { code: "copies-deleted", records })
        yield* follow(finding!)
        yield* awaitVerdict(true)
        yield* run("promote")
        assert.match(west.read("logs"), /abc$/)
      }))
  )

  it.each(MODES)(
    "leave the flow ready as far as the target's retention explains them (%o)",
    (settings) =>
      inVirtualTime(Effect.gen(function*() {
        const world = yield* makeRecoveryWorld([], { ...settings, "config.properties.exclude": ["retention.ms"] })
        const { catchUp, east, run, west } = world
        east.createTopic("logs")
        east.configure("topic", "logs", { "retention.ms": "-1" })
        const nowMs = yield* Clock.currentTimeMillis
        east.append("logs", 0, [{ value: "a", timestampMs: nowMs - 8 * DAY_MS }])
        east.append("logs", 0, [..."bc"].map((value) => ({ value, timestampMs: nowMs })))
        yield* catchUp
        west.expireBefore("logs", "b")
        assert.include(listCodes(yield* run("promote --dry-run")), "copy-starts-later")
        yield* Effect.scoped(Effect.flatMap(watchVerdict(world), (awaitVerdict) => awaitVerdict(true)))
        west.expireBefore("logs", "c")
        assert.strictEqual((yield* run("promote", 1)).find("copies-deleted", "logs").records, 1)
      }))
  )

  it("are found although a later replay has mirrored the others again", () =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, run, west } = yield* makeRecoveryWorld(["logs"])
      yield* catchUp
      west.expireBefore("logs", "c")
      yield* run("replay --topic logs --from 1 --yes")
      yield* catchUp
      assert.strictEqual((yield* run("promote", 1)).find("copies-deleted", "logs").records, 1)
    })))
})

/** Writes one record to orders, and leaves its transaction open. */
const openTransaction = Effect.fnUntraced(function*({ east }: World, ageMs = 0) {
  const cluster = yield* east.cluster("app")
  const settings = { transactionTimeoutMs: 600_000 }
  const producer = yield* makeTransactionalProducer({ cluster, transactionalId: "loader", purpose: "app", settings })
  const timestamp = BigInt((yield* Clock.currentTimeMillis) - ageMs)
  const bytes = encodeBatch([{ offset: 0, timestamp, key: null, value: null, headers: [] }], { codec: "none" })
  yield* producer.begin
  yield* producer.produce([{ topic: "orders", partition: 0, bytes }])
  return producer
})

/** Runs a process for so many seconds. Returns its successive verdicts, and its last status. */
const runFor = Effect.fnUntraced(function*({ start }: World, seconds: number) {
  const { status } = yield* start
  const verdicts: Array<string> = []
  for (let passed = 0; passed < seconds; passed++) {
    yield* Effect.sleep("1 second")
    const { failover } = (yield* status).flows[0]!
    const verdict = !failover ? "unknown" : failover.ready ? "ready" : listCodes(failover).join()
    if (verdict !== verdicts.at(-1)) verdicts.push(verdict)
  }
  return { verdicts, flow: (yield* status).flows[0]! }
}, Effect.scoped)

describe("records that waited before the process started", () => {
  const CAUSES = {
    "an open transaction": (world: World) => Effect.map(openTransaction(world), ({ abort }) => abort),
    "a pause": ({ east, run }: World) =>
      Effect.map(run("pause"), () => {
        east.write("orders", "d")
        return run("resume")
      })
  }

  it.each(Object.keys(CAUSES))(
    "because of %s keep the flow from being ready, also after another restart",
    (cause) =>
      inVirtualTime(Effect.gen(function*() {
        const world = yield* makeRecoveryWorld()
        yield* world.catchUp
        const endCause = yield* CAUSES[cause](world)
        assert.deepStrictEqual((yield* runFor(world, 80)).verdicts, ["unknown", "partition-stalled"])
        const { flow, verdicts } = yield* runFor(world, 20)
        assert.deepStrictEqual(verdicts, ["unknown", "partition-stalled"])
        assert.match(flow.failover!.findings[0]!.message, /^found at \S+Z: .*orders-0/)
        assert.isAbove(flow.secondsAtRisk!, 80)
        yield* endCause
        assert.strictEqual((yield* runFor(world, 20)).verdicts.at(-1), "ready")
      }))
  )

  it("raise nothing if their transaction ends within a minute, whatever their timestamps", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeRecoveryWorld()
      const { commit } = yield* openTransaction(world, 3_600_000)
      yield* Effect.forkChild(Effect.delay(commit, "25 seconds"))
      assert.deepStrictEqual((yield* runFor(world, 40)).verdicts, ["unknown", "ready"])
    })))
})

describe("records that wait", () => {
  it("behind an open transaction are at risk, and the finding names the transaction", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeRecoveryWorld()
      const { east, run } = world
      const awaitVerdict = yield* watchVerdict(world)
      yield* awaitVerdict(true)
      yield* openTransaction(world)
      east.write("orders", "de")
      yield* awaitVerdict(true, ({ secondsAtRisk }) => secondsAtRisk > 0)
      const flow = yield* awaitVerdict(false)
      assert.isAbove(flow.secondsAtRisk!, 59)
      assert.strictEqual(flow.partitions.find(({ topic }) => topic === "orders")!.lag, 3)
      assert.match(flow.findings[0]!.message, /^orders-0: .*"loader" that starts at offset 3/)
      const forced = yield* run("promote --force")
      assert.include(forced.find("partition-stalled", "orders").message, "loader")
      assert.strictEqual(forced.flows[0].partitions.find(({ topic }) => topic === "orders").lag, 3)
    })))

  it("in a paused topic are a finding, until the topic is resumed", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeRecoveryWorld()
      yield* world.catchUp
      yield* world.run("pause")
      world.east.write("orders", "d")
      const awaitVerdict = yield* watchVerdict(world)
      yield* world.follow((yield* awaitVerdict(false)).findings.find(({ code }) => code === "partition-stalled")!)
      yield* awaitVerdict(true, ({ secondsAtRisk }) => secondsAtRisk === 0)
    })))
})

it("a group that was reset on the source skips nothing after a forced failover, without an operator", () =>
  inVirtualTime(Effect.gen(function*() {
    const world = yield* makeRecoveryWorld()
    const awaitVerdict = yield* watchVerdict(world)
    yield* awaitVerdict(true)
    yield* world.east.consumeThrough("app", "orders", "a")
    yield* world.until(() => world.west.unread("app", "orders") === "bc")
    assert.isTrue((yield* awaitVerdict(true)).groups![0]!.ready)
    assert.notInclude(listCodes(yield* world.run("promote --force")), "group-ahead")
    assert.strictEqual(world.west.unread("app", "orders"), "bc")
  })))

it("dead-lettered records are a warning, until they are replayed", () =>
  inVirtualTime(Effect.gen(function*() {
    const world = yield* makeRecoveryWorld([], {
      "on.record.refused": "deadletter",
      "errors.deadletterqueue.topic.name": "letters",
      "errors.deadletterqueue.topic.replication.factor": 1,
      "config.properties.exclude": ["max.message.bytes"]
    })
    const { catchUp, east, follow, run, west } = world
    yield* catchUp
    west.configure("topic", "orders", { "max.message.bytes": "1000" })
    east.append("orders", 0, [{ value: "x".repeat(2000) }])
    east.write("orders", "d")
    yield* catchUp
    yield* run("verify --incremental")
    const warning = (yield* run("promote --dry-run")).find("records-left-out", "orders")
    assert.deepInclude(warning, { records: 1, severity: "warning", outcome: "reported" })
    const awaitVerdict = yield* watchVerdict(world)
    assert.include((yield* awaitVerdict(true)).findings.map(({ message }) => message), warning.message)

    west.configure("topic", "orders", { "max.message.bytes": "1000000" })
    yield* follow(warning)
    yield* awaitVerdict(true, ({ failover }) => !listCodes(failover).includes("records-left-out"))
    assert.notInclude(listCodes(yield* run("promote --dry-run")), "records-left-out")
  })))
