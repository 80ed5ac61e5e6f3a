/** The states in which `run` and `check` refuse share mode, on in-memory clusters. */
import { assert } from "@effect/vitest"
import { Effect } from "effect"
import { controlTopicName } from "../../../../src/flow/control/controlLog.ts"
import { GROUP_RESOURCE } from "../../../../src/kafka/admin/describeConfigs.ts"
import { POLICY_VIOLATION } from "../../../../src/kafka/wire/protocol/errorCodes.ts"
import { offsetsTopicName } from "../../../../src/offsets/offsetsTopic.ts"
import { ledgerTopicName } from "../../../../src/txn/ledger/ledgerTopic.ts"
import type { Plain } from "../../../kit/configFile.ts"
import { denyTopics } from "../../../kit/embedded/denyTopics.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { type FlowWorld, makeFlowWorld } from "../flowWorld.ts"
import { removeTopic } from "../removeTopic.ts"

const AT_LEAST_ONCE = { "delivery.guarantee": "at-least-once" }

const makeWorld = Effect.tap(makeFlowWorld(), (world) =>
  Effect.sync(() => {
    world.east.createTopic("orders")
    world.append("orders", 0, "a")
  }))

const assertRefused = Effect.fnUntraced(function*(world: FlowWorld, settings: Plain, reason: RegExp) {
  assert.match((yield* world.check(settings)).flows[0]?.problems.join() ?? "", reason)
  yield* world.runAs(settings, { untilCaughtUp: true })
  assert.match(world.lines.at(-1) ?? "", reason)
  assert.isEmpty([...world.west.state.topics.keys()].filter((name) => name.includes("orders")))
})

const assertMirrored = Effect.fnUntraced(function*(world: FlowWorld, settings: Plain) {
  yield* world.runAs(settings, { untilCaughtUp: true })
  assert.deepStrictEqual(world.values("east.orders"), ["a"], world.lines.join("\n"))
})

const rejectGroupConfigs = ({ east }: FlowWorld): void => {
  const responses = [{ errorCode: POLICY_VIOLATION, resourceType: GROUP_RESOURCE, resourceName: "flow" }]
  east.faults(({ apiName }) =>
    apiName === "IncrementalAlterConfigs" ? { kind: "answer", response: { responses } } : null
  )
}

itVirtual(
  "a source that allows no group configs needs consumer mode, and no grant is advised",
  () =>
    Effect.gen(function*() {
      const world = yield* makeWorld
      rejectGroupConfigs(world)
      yield* assertRefused(world, {}, /aborted records.*POLICY_VIOLATION.*set group.protocol: consumer/)
      assert.notInclude(world.lines.join(), "kafka-acls")
      yield* assertMirrored(world, { "group.protocol": "consumer" })
    })
)

itVirtual("share mode runs if an administrator has set read_committed", () =>
  Effect.gen(function*() {
    const world = yield* makeWorld
    rejectGroupConfigs(world)
    world.east.configure("group", "flow", { "share.isolation.level": "read_committed" })
    yield* assertMirrored(world, {})
  }))

itVirtual("share mode without the ledger needs the offset map", () =>
  Effect.gen(function*() {
    const world = yield* makeWorld
    yield* assertRefused(world, { ...AT_LEAST_ONCE, "offset.map.enabled": false }, /Set offset.map.enabled: true/)
    assert.include(world.lines.at(-1), "An at-least-once flow then starts again at its auto.offset.reset")
    yield* assertMirrored(world, AT_LEAST_ONCE)
  }))

itVirtual.each([offsetsTopicName("flow"), controlTopicName("flow")])(
  "share mode without the ledger needs the ACLs of %s",
  (topic) =>
    Effect.gen(function*() {
      const world = yield* makeWorld
      denyTopics(world.west).add(topic)
      yield* assertRefused(world, AT_LEAST_ONCE, new RegExp(`lacks READ on ${topic}.*kafka-acls.sh`))
    })
)

itVirtual("a denied ledger refuses the flow, unless the file allows the fallback", () =>
  Effect.gen(function*() {
    const world = yield* makeWorld
    denyTopics(world.west).add(ledgerTopicName("flow"))
    yield* assertRefused(world, {}, /the mirror lacks ACLs.*kafka-acls.sh.*--transactional-id onceover.flow/)
    assert.match(world.lines.at(-1) ?? "", /at-least-once and group.protocol: consumer, and a new group.id/)
    yield* assertMirrored(world, { "exactly.once.fallback": "at-least-once" })
  }))

itVirtual("a flow that has run continues by itself once its ACL is back", () =>
  Effect.gen(function*() {
    const world = yield* makeWorld
    const denied = denyTopics(world.west)
    yield* world.runAs(AT_LEAST_ONCE)
    yield* world.until("the first record", () => world.values("east.orders").length === 1)
    denied.add(controlTopicName("flow"))
    // This restarts the flow.
    yield* removeTopic(world.west, offsetsTopicName("flow"))
    world.append("orders", 0, "b")
    yield* world.until("the refusal", () => world.lines.some((line) => line.includes("kafka-acls.sh")))
    world.append("orders", 0, "c")
    denied.clear()
    yield* world.until("the last record", () => world.values("east.orders").includes("c"))
  }))
