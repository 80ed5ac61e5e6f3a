/**
 * What a file with only clusters and topics makes of the copies. East runs Kafka 3.9. West has two brokers, whose default is one
 * replica. Both have allow.everyone.if.no.acl.found=true.
 */
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { afterAll, assert, beforeAll, expect, it } from "vitest"
import { alterTopic, createTopics, topicConfigs, withAdmin } from "../../kit/admin.ts"
import type { Plain } from "../../kit/configFile.ts"
import { parseAcl } from "../../kit/embedded/acls.ts"
import { load } from "../../kit/loader.ts"
import { untilApplied } from "../../kit/metadataLog.ts"
import { configureUser } from "../../kit/scram.ts"
import { asSuperUser, consume, onceover, produce, setAcls, startSecuredPair } from "./securedPair.ts"

const DENIED = /Topic authorization failed/i
const DAY_MS = 86_400_000
let pair: Awaited<ReturnType<typeof startSecuredPair>>

beforeAll(async () => {
  pair = await startSecuredPair({ isOpenByDefault: true, westBrokers: 2 })
  const { east, runTools, west } = pair
  const users = ["mirror", "billing", "outsider"]
  await runTools([east, west].flatMap((cluster) => users.map((user) => configureUser(cluster, user))))
})
afterAll(() => pair.stop())

const mirror = async (...flows: ReadonlyArray<Plain>): Promise<void> => {
  const { east, folder, west } = pair
  const connect = (bootstrap: string | undefined) => ({
    "bootstrap.servers": bootstrap,
    "security.protocol": "SASL_PLAINTEXT",
    "sasl.mechanism": "SCRAM-SHA-512",
    "sasl.jaas.config":
      `org.apache.kafka.common.security.scram.ScramLoginModule required username="mirror" password="secret";`
  })
  const file = join(folder, "minimal.yaml")
  writeFileSync(
    file,
    JSON.stringify({
      clusters: { east: connect(east.listeners["SASL"]), west: connect(west.listeners["SASL"]) },
      http: { listen: false },
      flows: flows.map((flow) => ({ source: "east", target: "west", "group.protocol": "consumer", ...flow }))
    })
  )
  await onceover(0, "run", file, "--until-caught-up")
  await untilApplied(west)
}

const changeAcls = (api: "CreateAcls" | "DeleteAcls", ...acls: ReadonlyArray<string>) =>
  asSuperUser(pair.east, (admin) => setAcls(admin, api, acls.map(parseAcl)))

it("the copies are replicated, accept a clock that is ahead, and are no more readable than their sources", async () => {
  const { east, west } = pair
  const grants = ["ALLOW billing READ topic cards", "ALLOW billing READ topic pay*"]
  await createTopics(east, [{ topic: "cards" }, { topic: "payroll" }])
  await changeAcls("CreateAcls", "ALLOW mirror ALL topic cards", "ALLOW mirror ALL topic pay*", ...grants)
  await load(east, [
    { topic: "cards", partition: 0, value: "card" },
    { topic: "payroll", partition: 0, value: "salary", timestamp: Date.now() + DAY_MS }
  ])
  const flow = { name: "secrets", topics: ["cards", "payroll"] }
  await mirror(flow)

  const created = await withAdmin(west, async (admin) => {
    const topics = (await admin.listTopics()).filter((name) => /^east\.|^__onceover_/.test(name))
    return (await admin.metadata({ topics, forceUpdate: true })).topics
  })
  assert.includeMembers([...created.keys()], ["east.cards", "east.payroll", "__onceover_control_secrets"])
  for (const [topic, { partitions }] of created) {
    assert.lengthOf(partitions[0]!.replicas, 2, topic)
    await expect(consume(west, "outsider", "outsider", topic)).rejects.toThrow(DENIED)
  }
  assert.deepStrictEqual(await consume(west, "billing", "billing", "east.cards"), ["card"])
  assert.deepStrictEqual(await consume(west, "billing", "billing", "east.payroll"), ["salary"])

  await changeAcls("DeleteAcls", ...grants)
  await mirror(flow)
  for (const topic of ["east.cards", "east.payroll"]) {
    for (const user of ["billing", "outsider"]) {
      await expect(consume(west, user, "later", topic)).rejects.toThrow(DENIED)
    }
  }
})

it("a topic that two flows route into keeps records as long as either source does", async () => {
  const { east, west } = pair
  const retentions = { brief: String(DAY_MS), lasting: String(30 * DAY_MS) }
  const topics = Object.entries(retentions).map(([topic, ms]) => ({ topic, configs: { "retention.ms": ms } }))
  await createTopics(east, topics)
  for (const { topic } of topics) await produce(east, "billing", topic, topic)
  const flows = topics.map(({ topic }) => ({
    name: topic,
    "group.id": `onceover-${topic}`,
    topics: [topic],
    transforms: "route",
    "transforms.route.type": "RegexRouter",
    "transforms.route.regex": ".*",
    "transforms.route.replacement": "merged"
  }))
  const readRetention = async () => (await topicConfigs(west, "merged")).get("retention.ms")

  await mirror(flows[0]!)
  assert.strictEqual(await readRetention(), retentions.brief)
  await mirror(...flows)
  assert.strictEqual(await readRetention(), retentions.lasting)
  await alterTopic(east, "brief", { "retention.ms": "1000" })
  await mirror(flows[0]!)
  assert.strictEqual(await readRetention(), retentions.lasting)
  assert.deepStrictEqual(await consume(west, "billing", "billing", "merged"), ["brief", "lasting"])
})
