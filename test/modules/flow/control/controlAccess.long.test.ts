/** A flow and its commands while the mirror may not read the flow's control topic, on in-memory clusters. */
import { assert } from "@effect/vitest"
import { Effect, Logger } from "effect"
import { controlTopicName } from "../../../../src/flow/control/controlLog.ts"
import { planStates } from "../../../../src/flow/state/flowCommands.ts"
import { metadata } from "../../../../src/kafka/wire/messages/metadata.ts"
import { POLICY_VIOLATION } from "../../../../src/kafka/wire/protocol/errorCodes.ts"
import { runService } from "../../../../src/service/service.ts"
import { ledgerTopicName } from "../../../../src/txn/ledger/ledgerTopic.ts"
import { denyTopics } from "../../../kit/embedded/denyTopics.ts"
import { editResponses } from "../../../kit/embedded/intercept.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { makeLifecycleWorld } from "../../commands/lifecycleWorld.ts"

const TOPIC = controlTopicName("flow")
const GRANT = /lacks READ on the topic __onceover_control_flow on "west".*kafka-acls.sh .*--operation Read/
const DESCRIBE_ONLY = 1 << 8

const MODES = [
  { "group.protocol": "share" },
  { "group.protocol": "consumer" },
  { "group.protocol": "consumer", "delivery.guarantee": "at-least-once" },
  { "group.protocol": "consumer", offsets: "equal" }
]

itVirtual.each(MODES)(
  "a restart writes no stranded record into a promoted topic: %j",
  (mode) =>
    Effect.gen(function*() {
      const world = yield* makeLifecycleWorld(mode)
      const denied = denyTopics(world.west)
      yield* world.catchUp
      world.append("orders", 0, "stranded")
      assert.isTrue((yield* world.promote({ force: true })).ok)
      denied.add(TOPIC)
      yield* world.catchUp
      assert.deepStrictEqual(world.values("orders"), ["a", "b", "c"])
      const { flows: [checked], ok } = yield* world.check({})
      assert.isFalse(ok)
      assert.lengthOf(checked!.problems, 1)
      assert.match(checked!.problems[0]!, GRANT)
      assert.include(world.lines.at(-1), checked!.problems[0])
    })
)

itVirtual.each(MODES)(
  "a running flow mirrors nothing until it can read the commands again: %j",
  (mode) =>
    Effect.gen(function*() {
      const world = yield* makeLifecycleWorld(mode)
      const denied = denyTopics(world.west)
      yield* world.run
      yield* world.until("the first records", () => world.values("orders").length === 3)
      denied.add(TOPIC)
      yield* world.until("the grant", () => world.lines.some((line) => GRANT.test(line)))
      // Another task may have been denied before the lanes' next poll.
      yield* Effect.sleep("5 seconds")
      // An operator with other ACLs can still store a command.
      const pause = planStates(new Map(), { command: "pause", topics: ["orders"], isWholeFlow: false }, 1)
      world.west.append(TOPIC, 0, pause.map(([key, value]) => ({ key, value })))
      world.append("orders", 0, "d")
      yield* Effect.sleep("1 minute")
      denied.clear()
      yield* Effect.sleep("1 minute")
      assert.deepStrictEqual(world.values("orders"), ["a", "b", "c"])
      yield* world.command("resume")
      yield* world.until("the last record", () => world.values("orders").join("") === "abcd")
    })
)

itVirtual("a service that waits for its clusters starts by itself after the grant", () =>
  Effect.gen(function*() {
    const world = yield* makeLifecycleWorld()
    const denied = denyTopics(world.west).add(TOPIC)
    const service = runService({ ...world.loaded, http: null }, { waitsForClusters: true })
    yield* Effect.forkScoped(Effect.provide(service, Logger.layer([])))
    yield* Effect.sleep("1 minute")
    assert.isFalse(world.west.state.topics.has("orders"))
    denied.clear()
    yield* world.until("the records", () => world.values("orders").length === 3)
  }))

itVirtual("each command fails with the grant, and changes nothing", () =>
  Effect.gen(function*() {
    const world = yield* makeLifecycleWorld()
    yield* world.catchUp
    denyTopics(world.west).add(TOPIC)
    const { endOffset } = world.west.log(TOPIC, 0)
    const commands: ReadonlyArray<Effect.Effect<unknown, Error>> = [
      world.command("pause"),
      world.command("resume"),
      world.translate("app"),
      world.promote(),
      world.promote({ force: true })
    ]
    for (const command of commands) {
      const printed = yield* Effect.match(command, { onFailure: ({ message }) => message, onSuccess: JSON.stringify })
      assert.match(printed.replaceAll("\\", ""), GRANT)
    }
    assert.strictEqual(world.west.log(TOPIC, 0).endOffset, endOffset)
  }))

itVirtual(
  "a new flow does not start if it could not read the records that it would store",
  () =>
    Effect.gen(function*() {
      const world = yield* makeLifecycleWorld()
      editResponses(world.west, metadata, (response) => ({
        ...response,
        topics: response.topics.map((one) =>
          one.name === TOPIC ? { ...one, topicAuthorizedOperations: DESCRIBE_ONLY } : one
        )
      }))
      assert.match((yield* world.check({})).flows[0]!.problems.join(), GRANT)
      yield* world.catchUp
      assert.match(world.lines.at(-1)!, GRANT)
      assert.isFalse(world.west.state.topics.has("orders"))
    })
)

itVirtual("a flow runs on a target that has no control topic, and rejects its creation", () =>
  Effect.gen(function*() {
    const world = yield* makeLifecycleWorld()
    const response = { topics: [{ name: TOPIC, errorCode: POLICY_VIOLATION, errorMessage: "bad name" }] }
    world.west.faults(({ apiName, request }) =>
      apiName === "CreateTopics" && request.topics[0].name === TOPIC ? { kind: "answer", response } : null
    )
    yield* world.catchUp
    assert.deepStrictEqual(world.values("orders"), ["a", "b", "c"], world.lines.join("\n"))
  }))

itVirtual(
  "a forced promotion stores no cut while the only record of what was mirrored is denied",
  () =>
    Effect.gen(function*() {
      const world = yield* makeLifecycleWorld({ "offset.map.enabled": false, "sync.group.offsets.enabled": false })
      yield* world.catchUp
      const denied = denyTopics(world.west).add(ledgerTopicName("flow"))
      const printed = yield* Effect.match(world.promote({ force: true }), {
        onFailure: ({ message }) => message,
        onSuccess: ({ text }) => text
      })
      assert.include(printed, ledgerTopicName("flow"))
      assert.notInclude(world.values(TOPIC).join(), "targetOffsets")
      denied.clear()
      assert.isTrue((yield* world.promote({ force: true })).ok)
      assert.include(world.values(TOPIC).join(), "targetOffsets")
    })
)
