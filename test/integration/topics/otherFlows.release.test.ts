/** A flow among other flows, on real brokers: one whose source is lost, one in the opposite direction, MirrorMaker, and denied ones. */
import { Effect } from "effect"
import { afterAll, assert, beforeAll, it } from "vitest"
import { checkService } from "../../../src/commands/check/check.ts"
import { controlTopicName } from "../../../src/flow/control/controlLog.ts"
import { mayReadControlTopics } from "../../../src/flow/control/otherControlTopics.ts"
import { makeCluster } from "../../../src/kafka/wire/client/clusterClient.ts"
import { readOtherFlows } from "../../../src/topics/otherFlows.ts"
import { allow, authorizer } from "../../kit/acls.ts"
import { createTopic, listTopics } from "../../kit/admin.ts"
import { identityOf, readTopics } from "../../kit/auditor.ts"
import { load as loadConfig } from "../../kit/configFile.ts"
import { commitOffsets, committedOffsets } from "../../kit/groups.ts"
import { type KafkaCluster, startCluster } from "../../kit/kafka.ts"
import { type Bootstrap, load, makeRecords } from "../../kit/loader.ts"
import { type Config, runOnceover, startOnceover } from "../../kit/onceover.ts"
import { sharedClusters, unique } from "../../kit/shared.ts"
import { until } from "../../kit/until.ts"

const { source: east, target: west } = sharedClusters()
const USERS = ["blind", "lister", "reader"]

/** The primary that is lost. It also checks ACLs. */
let first: KafkaCluster
beforeAll(async () => {
  const logins = USERS.map((user) => `user_${user}="secret"`).join(" ")
  first = await startCluster({
    name: "first-primary",
    listeners: [{ name: "SASL", protocol: "SASL_PLAINTEXT" }],
    properties: {
      ...authorizer,
      "listener.name.sasl.sasl.enabled.mechanisms": "PLAIN",
      "listener.name.sasl.plain.sasl.jaas.config":
        `org.apache.kafka.common.security.plain.PlainLoginModule required ${logins};`
    }
  })
})
afterAll(() => first?.stop())

const makeFlow = (source: string, target: string, topic: string, settings: Config = {}): Config => {
  const name = unique(`${source}-to-${target}`)
  return {
    name,
    source,
    target,
    topics: [topic],
    groups: [topic],
    "group.id": `onceover-${name}`,
    "group.protocol": "consumer",
    "tasks.max": 1,
    "replication.policy": "identity",
    "provenance.header.enabled": false,
    "refresh.topics.interval.seconds": 1,
    ...settings
  }
}

const makeFile = (primary: Bootstrap, ...flows: ReadonlyArray<Config>): Config => ({
  clusters: { east: { "bootstrap.servers": primary.bootstrap }, west: { "bootstrap.servers": west.bootstrap } },
  flows
})

const run = async (config: Config, line: string): Promise<string> => {
  const { code, output } = await runOnceover({ config, args: line.split(" ") })
  assert.strictEqual(code, 0, output)
  return output
}

const produce = (cluster: Bootstrap, topic: string, prefix: string) =>
  load(cluster, makeRecords({ topic, count: 1, prefix }))

const untilHolds = (cluster: Bootstrap, topic: string, expected: string) =>
  until(async () =>
    (await listTopics(cluster)).has(topic) &&
    (await readTopics(cluster, [topic])).map(identityOf).toSorted().join() === expected, {
    what: `${topic} to hold ${expected}`,
    everyMs: 500
  })

it("a control topic that the principal may not read, or not even see, is not taken for no flow", async () => {
  const topic = controlTopicName("neighbor")
  await createTopic(first, topic)
  await produce(first, topic, "state")
  await allow(first, "lister", [["DESCRIBE", "TOPIC", "*"]])
  await allow(first, "reader", [["READ", "TOPIC", `${controlTopicName("")}*`]])
  const readAs = Effect.fnUntraced(function*(user: string) {
    const cluster = yield* makeCluster("east", {
      "bootstrap.servers": first.listeners["SASL"] as string,
      "security.protocol": "SASL_PLAINTEXT",
      "sasl.mechanism": "PLAIN",
      "sasl.username": user,
      "sasl.password": "secret"
    })
    const { flows, unread } = yield* readOtherFlows(cluster, { countsHidden: true })
    const listed = (yield* cluster.allTopics).map(({ name }) => name)
    return [
      ...flows.map(({ name }) => name),
      ...unread.map(({ cause }) => cause),
      yield* mayReadControlTopics(cluster, listed)
    ]
  }, Effect.scoped)
  assert.deepStrictEqual(await Effect.runPromise(Effect.forEach(USERS, readAs)), [
    ["hidden", false],
    ["denied", false],
    ["neighbor", true]
  ])
})

it("after the primary was replaced, a new flow moves the topic back and is reversed, and the old flow retires", async () => {
  const topic = unique("accounts")
  await createTopic(first, topic)
  await produce(first, topic, "a")
  const old = makeFlow("east", "west", topic)
  await run(makeFile(first, old), "run --until-caught-up")
  await run(makeFile(first, old), "promote --force")
  const config = makeFile(east, makeFlow("west", "east", topic))
  const mirror = await startOnceover({ config })
  try {
    await untilHolds(east, topic, "a:0")
    await run(config, "promote --wait 30s")
    await produce(east, topic, "b")
    await run(config, "reverse")
    await untilHolds(west, topic, "a:0,b:0")
    assert.notInclude(await run(makeFile(east, old), "retire --yes --force"), "records-past-cut")
    // The controller confirms a deletion before the brokers have learned of it.
    const controlTopic = controlTopicName(String(old["name"]))
    await until(async () => !(await listTopics(west)).has(controlTopic), { what: "the control topic to be deleted" })
  } finally {
    await mirror.dispose()
  }
})

it("one file with the provenance header mirrors a new topic both ways", async () => {
  const topic = unique("bids")
  const header = { "provenance.header.enabled": true }
  const mirror = await startOnceover({
    config: makeFile(east, makeFlow("east", "west", topic, header), makeFlow("west", "east", topic, header))
  })
  try {
    await createTopic(east, topic)
    await produce(east, topic, "a")
    await untilHolds(west, topic, "a:0")
    await produce(west, topic, "b")
    await untilHolds(east, topic, "a:0,b:0")
    await untilHolds(west, topic, "a:0,b:0")
  } finally {
    await mirror.dispose()
  }
})

it("check finds nothing already mirrored in the copies that a take-over from MirrorMaker continues", async () => {
  const [topic, offsetsTopic] = [unique("payments"), unique("mm2-offsets")]
  const records = [...makeRecords({ topic, count: 3 })].map((record) => ({ ...record, timestamp: Date.now() }))
  for (const cluster of [east, west]) {
    await createTopic(cluster, topic)
    await load(cluster, records)
  }
  await createTopic(west, offsetsTopic)
  const key = JSON.stringify(["MirrorSourceConnector", { cluster: "east", partition: 0, topic }])
  await load(west, [{ topic: offsetsTopic, partition: 0, key, value: JSON.stringify({ offset: 2 }) }])
  const { config } = await Effect.runPromise(loadConfig(makeFile(east, makeFlow("east", "west", topic))))
  const store = { source: "east", target: "west", offsetsTopic, workerGroup: unique("mm2"), mayBeOnSource: false }
  const { flows: [flow] } = await Effect.runPromise(
    checkService(config!, { offsetStores: [store], checksFailover: true })
  )
  assert.include(flow!.changes.join(), "would resume where MirrorMaker 2 stopped")
  assert.notInclude([...flow!.runFindings, ...flow!.findingDetails!].map(({ code }) => code), "already-mirrored")
})

it("a group is not moved past the records that a flow of another file has written to its topic", async () => {
  const [topic, other] = [unique("sales"), unique("returns")]
  for (const name of [topic, other]) await createTopic(east, name)
  const own = makeFile(east, makeFlow("east", "west", topic))
  const joining = { "topic.mapping": { [other]: topic }, "on.target.in.use": "continue" }
  const mirror = async (file: Config, source: string, prefix: string) => {
    await produce(east, source, prefix)
    await run(file, "run --until-caught-up")
  }
  await commitOffsets(east, topic, [{ topic, partition: 0, offset: 0 }])
  await mirror(own, topic, "first")
  await mirror(makeFile(east, makeFlow("east", "west", other, joining)), other, "joined")
  await produce(east, topic, "second")
  await commitOffsets(east, topic, [{ topic, partition: 0, offset: 2 }])
  assert.include(await run(own, "run --until-caught-up"), "another flow writes to the same target topic")
  assert.lengthOf(await readTopics(west, [topic]), 3)
  assert.deepStrictEqual([...(await committedOffsets(west, topic, [{ topic, partition: 0 }])).values()], [0])
})
