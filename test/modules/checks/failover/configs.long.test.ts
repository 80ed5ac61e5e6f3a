/** Topic configs and partition counts through a failover and back. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import type { JudgedFinding } from "../../../../src/flow/findings/policy.ts"
import { incrementalAlterConfigs } from "../../../../src/kafka/wire/messages/incrementalAlterConfigs.ts"
import type { Embedded } from "../../../kit/embedded/embedded.ts"
import { growTopic } from "../../../kit/embedded/model/topics.ts"
import { valuesOf } from "../../service/flowWorld.ts"
import { assertNotStopped, assertStoppedBy } from "../../commands/commandLine.ts"
import { makeStrictWorld } from "./strictWorld.ts"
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

describe("topic configs", () => {
  itVirtual("are applied by promote, which names those that stay different", () =>
    Effect.gen(function*() {
      const world = yield* makeStrictWorld()
      yield* world.catchUp
      world.east.configure("topic", "orders", { "retention.ms": YEAR, "message.timestamp.before.max.ms": "1000" })
      growTopic(world.east.state, world.east.state.topics.get("orders")!, 2)
      assert.lengthOf((yield* world.readFindings).filter(({ code }) => code === "config-pending"), 2)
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
        const world = yield* makeStrictWorld()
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
        const world = yield* makeStrictWorld({ "topic.settings.pinned": { orders: ["segment\\.ms"] } })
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
        const world = yield* makeStrictWorld({ "sync.topic.configs.interval.seconds": 1 })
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
        const world = yield* makeStrictWorld()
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
