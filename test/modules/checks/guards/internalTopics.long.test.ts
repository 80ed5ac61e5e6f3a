/** Internal topics that an administrator has created with the cluster's defaults would expire after a week. */
import { inVirtualTime } from "../../../kit/virtualTime.ts"
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { createTopics } from "../../../../src/kafka/wire/messages/createTopics.ts"
import { describeConfigs } from "../../../../src/kafka/wire/messages/describeConfigs.ts"
import { incrementalAlterConfigs } from "../../../../src/kafka/wire/messages/incrementalAlterConfigs.ts"
import { TOPIC_AUTHORIZATION_FAILED } from "../../../../src/kafka/wire/protocol/errorCodes.ts"
import { listCodes, makeRecoveryWorld, watchVerdict, type World } from "../../commands/recoveryWorld.ts"
import { editResponses, intercept } from "../../../kit/embedded/intercept.ts"
import { settingOf } from "../../../kit/embedded/model/settings.ts"

const [CONTROL, LEDGER, OFFSETS, HISTORY] = ["control", "ledger", "offsets", "history"].map((kind) =>
  `__onceover_${kind}_flow`
) as [string, string, string, string]
const ALL = [CONTROL, LEDGER, OFFSETS, HISTORY]
const DENIED = { errorCode: TOPIC_AUTHORIZATION_FAILED, errorMessage: null }

const makeWorld = makeRecoveryWorld([], { name: "flow" })

const denyCreation = ({ west }: World) =>
  intercept(west, createTopics, (call, handle) =>
    call.request.topics.some(({ name }) => ALL.includes(name))
      ? { topics: call.request.topics.map(({ name }) => ({ name, ...DENIED })) }
      : handle(call))

const denyChanges = ({ west }: World) =>
  intercept(
    west,
    incrementalAlterConfigs,
    (call, handle) =>
      call.request.resources.some(({ resourceName }) => ALL.includes(resourceName))
        ? { responses: call.request.resources.map((resource) => ({ ...resource, ...DENIED })) }
        : handle(call)
  )

/** Does what Kafka's tools would do for each command of the finding. */
const applyRemedies = ({ west }: World, { remedies }) => {
  for (const { command = [] } of remedies) {
    const read = (option: string): Array<string> => command.filter((_, n) => command[n - 1] === option)
    for (const topic of read("--topic")) west.createTopic(topic)
    const configs = [...read("--config"), ...read("--add-config").flatMap((list) => list.split(","))]
    for (const topic of [...read("--topic"), ...read("--entity-name")]) {
      west.configure("topic", topic, Object.fromEntries(configs.map((config) => config.split("="))))
    }
  }
}

const configOf = ({ west }: World, topic: string, name: string) => settingOf(west.state, "topic", topic, name)

const assertLasting = (world: World) => {
  assert.strictEqual(configOf(world, CONTROL, "cleanup.policy"), "compact")
  for (const topic of [LEDGER, OFFSETS]) assert.strictEqual(configOf(world, topic, "retention.ms"), "-1")
}

/** Without the advice that every exactly-once flow gets. */
const assertNoRunFindings = Effect.fnUntraced(function*({ run }: World) {
  const { flows: [flow] } = yield* run("check")
  assert.deepStrictEqual(flow.runFindings.filter(({ code }) => code !== "read-committed-needed"), [])
})

const findInCheck = Effect.fnUntraced(function*({ run }: World, code: string, exitCode: number) {
  const { flows: [flow] } = yield* run("check", exitCode)
  return flow.runFindings.find((finding) => finding.code === code) ?? assert.fail(JSON.stringify(flow))
})

it("a flow corrects the topics that were created with the defaults, and check announces that", () =>
  inVirtualTime(Effect.gen(function*() {
    const world = yield* makeWorld
    for (const topic of ALL) world.west.createTopic(topic)
    const { findings, flows: [flow] } = yield* world.run("check")
    assert.include(flow.changes.join(), `${CONTROL}: cleanup.policy would be set from delete to compact`)
    assert.notInclude(listCodes({ findings }), "internal-topic-unsafe")
    assert.strictEqual(configOf(world, CONTROL, "cleanup.policy"), "delete")
    yield* world.catchUp
    assertLasting(world)
    assert.strictEqual(configOf(world, HISTORY, "retention.ms"), "2592000000")
  })))

it("check prints the commands for the topics that the mirror may not create, and they suffice", () =>
  inVirtualTime(Effect.gen(function*() {
    const world = yield* makeWorld
    denyCreation(world)
    denyChanges(world)
    applyRemedies(world, yield* findInCheck(world, "internal-topic-missing", 1))
    assertLasting(world)
    yield* assertNoRunFindings(world)
    yield* world.catchUp
    assert.strictEqual(world.west.read("orders"), "abc")
  })))

it("a new flow that may not correct them is refused with the commands that do", () =>
  inVirtualTime(Effect.gen(function*() {
    const world = yield* makeWorld
    for (const topic of ALL) world.west.createTopic(topic)
    denyChanges(world)
    const { message } = yield* Effect.flip(world.catchUp)
    assert.include(message, `--entity-name ${CONTROL} --add-config cleanup.policy=compact`)
    assert.isFalse(world.west.has("orders"))
    applyRemedies(world, yield* findInCheck(world, "internal-topic-unsafe", 1))
    yield* world.catchUp
    assert.strictEqual(world.west.read("orders"), "abc")
  })))

it("a flow that has run and may not correct them keeps mirroring, but is not ready until they are corrected", () =>
  inVirtualTime(Effect.gen(function*() {
    const world = yield* makeWorld
    yield* world.catchUp
    world.west.configure("topic", CONTROL, { "cleanup.policy": "compact,delete" })
    world.west.configure("topic", OFFSETS, { "retention.bytes": "1000000" })
    denyChanges(world)
    const awaitVerdict = yield* watchVerdict(world)
    assert.deepStrictEqual(listCodes(yield* awaitVerdict(false)), ["internal-topic-unsafe"])
    world.east.write("orders", "d")
    yield* world.until(() => world.west.read("orders") === "abcd")
    yield* assertNoRunFindings(world)
    yield* world.run("promote --dry-run --allow internal-topic-unsafe")
    applyRemedies(world, (yield* world.run("promote --dry-run", 1)).find("internal-topic-unsafe", "flow"))
    yield* awaitVerdict(true)
  })))

it("a running flow corrects a config that endangers its state, and keeps those that do not", () =>
  inVirtualTime(Effect.gen(function*() {
    const world = yield* makeWorld
    const unlimited = { "cleanup.policy": "delete", "retention.ms": "-1", "segment.ms": "3600000" }
    world.west.createTopic(CONTROL)
    world.west.configure("topic", CONTROL, unlimited)
    const awaitVerdict = yield* watchVerdict(world)
    yield* awaitVerdict(true)
    for (const [name, value] of Object.entries(unlimited)) assert.strictEqual(configOf(world, CONTROL, name), value)
    for (const topic of [CONTROL, LEDGER, OFFSETS]) world.west.configure("topic", topic, { "retention.ms": "3600000" })
    yield* world.until(() => configOf(world, CONTROL, "cleanup.policy") === "compact")
    assertLasting(world)
  })))

it("configs that cannot be read are reported only if the mirror could not have created the topics", () =>
  inVirtualTime(Effect.gen(function*() {
    const world = yield* makeWorld
    yield* world.catchUp
    editResponses(world.west, describeConfigs, ({ results }) => ({
      results: results.map((one) => one.resourceName === CONTROL ? { ...one, ...DENIED, configs: [] } : one)
    }))
    yield* assertNoRunFindings(world)
    denyCreation(world)
    assert.include((yield* findInCheck(world, "not-checked", 0)).message, CONTROL)
    yield* world.catchUp
    assert.include(world.log.join(), "could not check whether \"west\" keeps the flow's state")
  })))

it("a start that a guard refuses corrects nothing", () =>
  inVirtualTime(Effect.gen(function*() {
    const world = yield* makeWorld
    yield* world.configure({ name: "earlier", "group.id": "earlier" })
    yield* world.catchUp
    yield* world.configure({ name: "flow", "group.id": "flow" })
    for (const topic of ALL) world.west.createTopic(topic)
    assert.match((yield* Effect.flip(world.catchUp)).message, /flow earlier has mirrored orders/)
    assert.strictEqual(configOf(world, CONTROL, "cleanup.policy"), "delete")
    for (const topic of [LEDGER, OFFSETS]) assert.notStrictEqual(configOf(world, topic, "retention.ms"), "-1")
  })))

it("the ledger follows the same rules: a running flow restores min.insync.replicas, and a start keeps a chosen preference", () =>
  inVirtualTime(Effect.gen(function*() {
    const world = yield* makeRecoveryWorld([], { name: "flow" }, 3)
    yield* world.catchUp
    world.west.configure("topic", LEDGER, { "segment.bytes": "10000000", "max.message.bytes": "100000" })
    yield* (yield* watchVerdict(world))(true)
    assert.strictEqual(configOf(world, LEDGER, "segment.bytes"), "10000000")
    assert.strictEqual(configOf(world, LEDGER, "max.message.bytes"), "8388608")
    world.west.configure("topic", LEDGER, { "min.insync.replicas": "1" })
    yield* world.until(() => configOf(world, LEDGER, "min.insync.replicas") === "2")
  })))

it("a start keeps the history's own retention, but not a ledger's own compression or timestamp type", () =>
  inVirtualTime(Effect.gen(function*() {
    const world = yield* makeWorld
    for (const topic of ALL) world.west.createTopic(topic)
    world.west.configure("topic", HISTORY, { "retention.ms": "86400000" })
    world.west.configure("topic", LEDGER, { "compression.type": "zstd", "message.timestamp.type": "CreateTime" })
    yield* world.catchUp
    assert.strictEqual(configOf(world, HISTORY, "retention.ms"), "86400000")
    assert.strictEqual(configOf(world, LEDGER, "compression.type"), "producer")
    assert.strictEqual(configOf(world, LEDGER, "message.timestamp.type"), "LogAppendTime")
  })))
