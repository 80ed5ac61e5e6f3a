/** Topic configs, partition counts and deleted keys through a failover and back. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { isOperateOk, renderOperate } from "../../commands/operate.ts"
import { listFindings } from "../../../../src/checks/failover/assess.ts"
import { WHOLE_FLOW } from "../../../../src/checks/failover/scope.ts"
import { readSnapshot } from "../../../../src/checks/failover/snapshot.ts"
import type { Finding } from "../../../../src/flow/findings/finding.ts"
import type { JudgedFinding } from "../../../../src/flow/findings/policy.ts"
import { openReader } from "../../../../src/commands/session/openReader.ts"
import { incrementalAlterConfigs } from "../../../../src/kafka/wire/messages/incrementalAlterConfigs.ts"
import { TOPIC_AUTHORIZATION_FAILED } from "../../../../src/kafka/wire/protocol/errorCodes.ts"
import type { Plain } from "../../../kit/configFile.ts"
import type { Embedded } from "../../../kit/embedded/embedded.ts"
import { growTopic } from "../../../kit/embedded/model/topics.ts"
import { brokersOf, valuesOf } from "../../service/flowWorld.ts"
import { assertNotStopped, assertStoppedBy, runLine, runRemedy } from "../../commands/commandLine.ts"
import { makeLifecycleWorld } from "../../commands/lifecycleWorld.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { ConfigBaselineRecord } from "../../../../src/topics/configBaseline.ts"

const [HOUR, WEEK, YEAR] = ["3600000", "604800000", "31536000000"]
const POLICY_VIOLATION = 44
/** The order of a config finding's remedies. */
const [APPLY, REVERT] = [0, 1]
/** A change that would delete records has the safe remedy first. */
const [KEEP, SHORTEN] = [0, 1]

type Report = { readonly flows: ReadonlyArray<{ readonly findingDetails: ReadonlyArray<JudgedFinding> }> }

const configsOf = (cluster: Embedded) => Object.fromEntries(cluster.state.settings.get("topic:orders") ?? [])
const findingsOf = ({ flows }: Report) => flows.flatMap(({ findingDetails }) => findingDetails)

const makeWorld = Effect.fnUntraced(function*(flow: Plain = {}) {
  const world = yield* makeLifecycleWorld({ "failover.strict": true, ...flow })
  /** Does what a remedy's kafka-configs.sh does. */
  const alterAsPrinted = ({ remedies }: Finding, choice: number): void => {
    const words = remedies[choice]!.command!
    const option = (name: string) => words[words.indexOf(`--${name}`) + 1]!
    const cluster = [world.east, world.west].find((one) =>
      brokersOf(one).some(({ host, port }) => `${host}:${port}` === option("bootstrap-server"))
    )!
    const topic = option("entity-name")
    if (words.includes("--delete-config")) cluster.state.settings.get(`topic:${topic}`)!.delete(option("delete-config"))
    else cluster.configure("topic", topic, Object.fromEntries([option("add-config").split("=")]))
  }
  const readStanding = openReader(world.loaded, world.loaded.flows[0]!).pipe(
    Effect.flatMap((reader) => readSnapshot(reader, WHOLE_FLOW)),
    Effect.map(listFindings),
    Effect.scoped
  )
  return { ...world, alterAsPrinted, readStanding, reverse: runLine(world, "reverse --stranded leave") }
})

describe("topic configs", () => {
  itVirtual("are applied by promote, which names those that stay different", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld()
      yield* world.catchUp
      world.east.configure("topic", "orders", { "retention.ms": YEAR, "message.timestamp.before.max.ms": "1000" })
      growTopic(world.east.state, world.east.state.topics.get("orders")!, 2)
      assert.lengthOf((yield* world.readStanding).filter(({ code }) => code === "config-pending"), 2)
      assert.notProperty(configsOf(world.west), "retention.ms")
      const report = yield* world.promote()
      assertNotStopped(report)
      assert.include(configsOf(world.west), { "retention.ms": YEAR })
      assert.lengthOf(world.west.state.topics.get("orders")!.partitions, 2)
      assert.deepStrictEqual(
        findingsOf(report).flatMap(({ code, message }) => code.startsWith("config-") ? [`${code} ${message}`] : []),
        [
          `config-differs orders: message.timestamp.before.max.ms is 1000 on "east" and 9223372036854775807 on "west". Each cluster keeps its own value`
        ]
      )
    }))

  itVirtual.each([APPLY, REVERT])(
    "stop promote if the target rejects one, or has more partitions (remedy %i)",
    (choice) =>
      Effect.gen(function*() {
        const world = yield* makeWorld()
        world.west.createTopic("orders", { partitions: 2 })
        yield* world.catchUp
        world.east.configure("topic", "orders", { "retention.ms": YEAR })
        const responses = [{
          resourceType: 2,
          resourceName: "orders",
          errorCode: POLICY_VIOLATION,
          errorMessage: "too long"
        }]
        world.west.faults(({ apiKey }) =>
          apiKey === incrementalAlterConfigs.key ? { kind: "answer", response: { throttleTimeMs: 0, responses } } : null
        )
        const [rejected] = assertStoppedBy(
          yield* world.promote(),
          "config-not-synced orders",
          "partitions-differ orders"
        )
        world.alterAsPrinted(rejected!, choice)
        assertNotStopped(yield* world.promote({ allow: ["partitions-differ"] }))
        for (const cluster of [world.east, world.west]) {
          assert.strictEqual(configsOf(cluster)["retention.ms"] ?? WEEK, choice === APPLY ? YEAR : WEEK)
          assert.deepStrictEqual(valuesOf(cluster, "orders"), ["a", "b", "c"])
        }
      })
  )

  itVirtual.each(["this release", "an earlier release"])(
    "survive a round trip that %s began",
    (release) =>
      Effect.gen(function*() {
        const world = yield* makeWorld({ "topic.settings.pinned": { orders: ["segment\\.ms"] } })
        world.east.configure("topic", "orders", { "retention.ms": WEEK })
        yield* world.catchUp
        assertNotStopped(yield* world.promote())
        const [key, value] = ConfigBaselineRecord.tombstone(["orders"])
        if (release === "an earlier release") world.west.append("__onceover_control_flow", 0, [{ key, value }])
        const raised = { "retention.ms": YEAR, "max.message.bytes": "3000000" }
        world.west.configure("topic", "orders", { ...raised, "segment.ms": HOUR })
        world.produceOnTarget("x".repeat(2_000_000))
        assertNotStopped(yield* world.reverse)
        assert.deepStrictEqual(configsOf(world.east), raised)
        assertNotStopped(yield* world.promote({ to: "east" }))
        assertNotStopped(yield* world.reverse)
        assert.deepStrictEqual(configsOf(world.east), raised)
        assert.include(configsOf(world.west), { ...raised, "segment.ms": HOUR })
      })
  )

  itVirtual(
    "wait for the operator if both clusters changed them, or if they would delete records",
    () =>
      Effect.gen(function*() {
        const world = yield* makeWorld({ "sync.topic.configs.interval.seconds": 1 })
        yield* world.catchUp
        assertNotStopped(yield* world.promote())
        world.append("orders", 0, "stranded")
        world.east.configure("topic", "orders", { "segment.ms": YEAR })
        world.west.configure("topic", "orders", { "segment.ms": HOUR, "retention.ms": HOUR })
        const [conflict, shorter] = assertStoppedBy(
          yield* world.reverse,
          "config-conflict orders",
          "config-deletes-records orders"
        )
        assert.deepStrictEqual(configsOf(world.east), { "segment.ms": YEAR })
        world.alterAsPrinted(conflict!, REVERT)
        world.alterAsPrinted(shorter!, SHORTEN)
        assertNotStopped(yield* world.reverse)
        world.west.configure("topic", "orders", { "cleanup.policy": "compact", "flush.ms": HOUR })
        yield* world.run
        yield* world.until("the sync", () => world.lines.some((line) => line.includes("cleanup.policy is not changed")))
        assert.deepStrictEqual(configsOf(world.east), { "segment.ms": YEAR, "retention.ms": HOUR, "flush.ms": HOUR })
      })
  )

  itVirtual(
    "keep the operator's choices through a failback: the new primary's value, and the longer retention",
    () =>
      Effect.gen(function*() {
        const world = yield* makeWorld()
        world.east.configure("topic", "orders", { "retention.ms": YEAR })
        yield* world.catchUp
        assertNotStopped(yield* world.promote())
        world.produceOnTarget("d")
        world.append("orders", 0, "stranded")
        world.east.configure("topic", "orders", { "segment.ms": YEAR })
        world.west.configure("topic", "orders", { "segment.ms": HOUR, "retention.ms": HOUR })
        const findings = findingsOf(yield* world.reverse)
        world.alterAsPrinted(findings.find(({ code }) => code === "config-conflict")!, APPLY)
        const [shorter] = assertStoppedBy(yield* world.reverse, "config-deletes-records orders")
        world.alterAsPrinted(shorter!, KEEP)
        assertNotStopped(yield* world.reverse)
        assertNotStopped(yield* world.promote({ to: "east" }))
        for (const cluster of [world.east, world.west]) {
          assert.include(configsOf(cluster), { "segment.ms": HOUR, "retention.ms": YEAR })
        }
        assert.deepStrictEqual(valuesOf(world.east, "orders"), ["a", "b", "c", "d", "stranded"])
        assert.deepStrictEqual(valuesOf(world.west, "orders"), ["a", "b", "c", "d"])
      })
  )
})

describe("a key whose tombstone was cleaned before it was mirrored", () => {
  const makeCompactedWorld = Effect.fnUntraced(function*(flow: Plain = {}, value = "old") {
    const world = yield* makeWorld(flow)
    world.east.createTopic("users", { settings: { "cleanup.policy": "compact", "delete.retention.ms": "1" } })
    world.east.append("users", 0, [{ key: "bob", value }])
    yield* world.catchUp
    return world
  })

  const deleteAndClean = (cluster: Embedded, value = "new"): void => {
    const tombstone = cluster.append("users", 0, [{ key: "bob", value: null }])
    cluster.append("users", 0, [{ key: "ada", value }])
    cluster.punchHole("users", 0, 0, tombstone)
  }

  itVirtual(
    "stops a late reverse although delete.retention.ms was raised since, until it is deleted again",
    () =>
      Effect.gen(function*() {
        const world = yield* makeCompactedWorld()
        assertNotStopped(yield* world.promote())
        deleteAndClean(world.west)
        world.west.configure("topic", "users", { "delete.retention.ms": YEAR })
        world.east.append("users", 0, [{ key: "cy", value: "stranded" }])
        const [finding] = assertStoppedBy(yield* world.reverse, "deleted-keys users")
        assert.strictEqual(finding!.records, 1)
        assert.include(renderOperate(yield* runRemedy(world, finding!)), "users-0: bob\nWrote 1 tombstone")
        assertNotStopped(yield* world.reverse)
        assertNotStopped(yield* world.promote({ to: "east" }))
        assert.deepStrictEqual(valuesOf(world.east, "users"), ["new", "null", "old", "stranded"])
      })
  )

  itVirtual(
    "is found without READ on another flow's control topic, but is deleted only with it",
    () =>
      Effect.gen(function*() {
        const world = yield* makeCompactedWorld()
        const { id } = world.west.createTopic("__onceover_control_other")
        world.west.append("__onceover_control_other", 0, [{ key: "key", value: "value" }])
        deleteAndClean(world.east)
        yield* world.catchUp
        world.west.faults(({ apiName, request }) =>
          apiName === "Fetch" && request.topics[0]?.topicId === id
            ? { kind: "answer", response: { errorCode: TOPIC_AUTHORIZATION_FAILED, responses: [] } }
            : null
        )
        const readRisks = Effect.map(world.readStanding, (all) => all.filter(({ code }) => code.includes("keys")))
        yield* runRemedy(world, (yield* readRisks)[0]!)
        const [deleted] = yield* readRisks
        assert.strictEqual(deleted?.code, "deleted-keys")
        assert.include((yield* Effect.flip(runRemedy(world, deleted!))).message, "__onceover_control_other")
        assert.notInclude(valuesOf(world.east, "users"), "null")
        world.west.faults(() => null)
        assert.isTrue(isOperateOk(yield* runRemedy(world, deleted!)))
      })
  )

  itVirtual("is a risk after an outage, and is not deleted while a producer runs", () =>
    Effect.gen(function*() {
      const world = yield* makeCompactedWorld()
      const readRisks = Effect.map(world.readStanding, (all) => all.filter(({ code }) => code.includes("keys")))
      deleteAndClean(world.east)
      yield* world.catchUp
      const [doubt] = yield* readRisks
      assert.strictEqual(doubt?.code, "keys-not-compared")
      assert.isFalse(isOperateOk(yield* runRemedy(world, doubt!)))
      const [deleted] = yield* readRisks
      assert.strictEqual(deleted?.code, "deleted-keys")

      const produce = Effect.sync(() => world.east.append("users", 0, [{ key: "ada", value: "new" }]))
      const producer = Effect.forever(Effect.delay(produce, 200))
      const refusal = yield* Effect.raceFirst(Effect.flip(runRemedy(world, deleted!)), producer)
      assert.include(refusal.message, "Stop its producers")
      assert.notInclude(valuesOf(world.east, "users"), "null")

      assert.isTrue(isOperateOk(yield* runRemedy(world, deleted!)))
      assertNotStopped(yield* world.promote())
      assert.include(valuesOf(world.west, "users"), "null")
    }))

  describe("in a flow with a transform", () => {
    const USER = "{\"id\":1,\"email\":\"a@example.com\"}"
    const SECRET = "0123456789abcdef"
    const withTransform = (parameters: Plain): Plain => ({
      topics: ["users"],
      partitioning: "source",
      transforms: ["one"],
      ...Object.fromEntries(Object.entries(parameters).map(([name, value]) => [`transforms.one.${name}`, value]))
    })
    const loseTombstone = Effect.fnUntraced(function*(parameters: Plain) {
      const world = yield* makeCompactedWorld(withTransform(parameters), USER)
      deleteAndClean(world.east, USER)
      yield* world.catchUp
      const readRisks = Effect.map(world.readStanding, (all) => all.filter(({ code }) => code.includes("keys")))
      return { readRisks, world }
    })

    const KEEPING_KEYS = [
      { type: "InsertHeader", header: "site", "value.literal": "east" },
      { type: "MaskJson", fields: "email" },
      { type: "Mask", keep: "id", key: "keep" }
    ]
    for (const parameters of KEEPING_KEYS) {
      itVirtual(`is found and deleted if ${parameters.type} keeps the keys`, () =>
        Effect.gen(function*() {
          const { readRisks, world } = yield* loseTombstone(parameters)
          const [doubt] = yield* readRisks
          assert.strictEqual(doubt?.code, "keys-not-compared")
          yield* runRemedy(world, doubt!)
          const [deleted] = yield* readRisks
          assert.include(renderOperate(yield* runRemedy(world, deleted!)), "users-0: bob\nWrote 1 tombstone")
          yield* world.catchUp
          assert.include(valuesOf(world.west, "users"), "null")
        }))
    }

    itVirtual("is not compared with the source's keys if those are hashed", () =>
      Effect.gen(function*() {
        const { readRisks } = yield* loseTombstone({ type: "Mask", keep: "id", key: "hash", "hash.secret": SECRET })
        assert.isEmpty(yield* readRisks)
      }))
  })
})
