/**
 * A month of the teams' work, before and after a planned round trip. The operator acts only while the standby is not ready, and then
 * does what `status` prints. Everyday work must take no action, and a deliberate act that looks like an accident at most one.
 */
import { execFile } from "node:child_process"
import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { promisify } from "node:util"
import { afterAll, assert, beforeAll, it } from "vitest"
import { parse, stringify } from "yaml"
import type { FailoverStatus } from "../../../src/metrics/failoverStatus.ts"
import {
  alterTopic,
  createTopic,
  createTopics,
  deleteRecords,
  deleteTopics,
  growTopic,
  listTopics,
  startOffsets,
  topicConfigs,
  withAdmin
} from "../../kit/admin.ts"
import { readTopics } from "../../kit/auditor.ts"
import { runCli } from "../../kit/cli.ts"
import { commitOffsets, committedOffsets } from "../../kit/groups.ts"
import { type KafkaCluster, startClusters } from "../../kit/kafka.ts"
import { type LiveClient, startConsumer, startProducer } from "../../kit/liveClients.ts"
import { type Bootstrap, load } from "../../kit/loader.ts"
import { type Onceover, startOnceover } from "../../kit/onceover.ts"
import { projectRoot } from "../../kit/paths.ts"
import { until } from "../../kit/until.ts"

const DAY = "86400000"
const WEEK = "604800000"
const YEAR = "31536000000"

/** Kafka's defaults, as far as one broker allows them. Only the retention checks are faster. */
const BROKER = {
  "offsets.topic.replication.factor": "1",
  "transaction.state.log.replication.factor": "1",
  "transaction.state.log.min.isr": "1",
  "share.coordinator.state.topic.replication.factor": "1",
  "share.coordinator.state.topic.min.isr": "1",
  "log.initial.task.delay.ms": "1000",
  "log.retention.check.interval.ms": "1000"
}

/** One team works before the round trip, and the other after it. */
const TEAMS = ["shop", "bank"]
const TEAM_TOPICS = ["audit", "debug", "drafts", "events", "metrics", "queue"]

let east: KafkaCluster
let west: KafkaCluster
let service: Onceover
const producers: Array<LiveClient> = []
const consumers: Array<LiveClient> = []

beforeAll(async () => {
  const options = ["month-east", "month-west"].map((name) => ({ name, hasKafkaDefaults: true, properties: BROKER }))
  ;[east, west] = await startClusters(options) as [KafkaCluster, KafkaCluster]
})
afterAll(async () => {
  await Promise.allSettled([...producers, ...consumers].map((client) => client.stop()))
  await service?.dispose()
  await Promise.all([east?.stop(), west?.stop()])
})

const waitFor = (what: string, condition: () => Promise<boolean> | boolean) =>
  until(condition, { everyMs: 1_000, timeoutMs: 120_000, what: () => `${what}\n${service.output().slice(-5_000)}` })

const listValues = (prefix: string, from = 0) => Array.from({ length: 50 }, (_, n) => `${prefix}-${n}`).slice(from)

const write = (topics: ReadonlyArray<string>, prefix: string, partition = 0) =>
  load(east, topics.flatMap((topic) => listValues(prefix).map((value) => ({ topic, partition, key: value, value }))))

const readValues = async (cluster: Bootstrap, topic: string, from = 0) =>
  (await readTopics(cluster, [topic])).filter(({ offset }) => offset >= from).map(({ value }) => String(value))

const commit = (group: string, topics: ReadonlyArray<string>, offset: number) =>
  commitOffsets(east, group, topics.map((topic) => ({ topic, partition: 0, offset })))

const retentionOnWest = async (topic: string) => (await topicConfigs(west, topic)).get("retention.ms")

// The operator

const runOk = async (args: ReadonlyArray<string>): Promise<void> => {
  const { code, err, out } = await runCli(args, { timeoutMs: 300_000 })
  assert.strictEqual(code, 0, `${args.join(" ")}\n${out}${err}`)
}

const startService = async () => {
  const file = join(east.logDir, "onceover.yaml")
  const clusters = `--source ${east.bootstrap} --source-alias east --target ${west.bootstrap} --target-alias west`
  await runOk(["init", ...clusters.split(" "), "--for", "recovery", "--out", file])
  const config = parse(readFileSync(file, "utf8"))
  // The default would add four minutes of waiting. West still checks its retention ten times between two syncs.
  config.flows[0]["sync.topic.configs.interval.seconds"] = 10
  service = await startOnceover({ config })
}

const restartService = async () => {
  const { http: _, ...config } = parse(readFileSync(service.configFile, "utf8"))
  await service.kill("SIGTERM")
  assert.strictEqual((await service.exit()).code, 0, service.output())
  await service.dispose()
  service = await startOnceover({ config })
}

const addToFile = (setting: string, entry: string) => {
  const config = parse(readFileSync(service.configFile, "utf8"))
  config.flows[0][setting] = [...config.flows[0][setting] ?? [], entry]
  writeFileSync(service.configFile, stringify(config))
  return service.kill("SIGHUP")
}

/** Waits for a check that begins after this call, and that meets the condition. */
const awaitCheck = async (isMet = (_check: FailoverStatus) => true): Promise<FailoverStatus> => {
  const sinceMs = Date.now()
  let check: FailoverStatus | undefined
  await until(async () => {
    const flow = (await service.status())?.flows[0] as { readonly failover?: FailoverStatus | null } | undefined
    check = flow?.failover ?? undefined
    return check !== undefined && Date.parse(check.at) > sinceMs && isMet(check)
  }, { everyMs: 1_000, timeoutMs: 120_000, what: () => `a check after ${JSON.stringify(check?.findings)}` })
  return check!
}

const listStopping = ({ findings }: FailoverStatus) => findings.filter(({ outcome }) => outcome === "stops")

const runKafkaTool = (tool: string, args: ReadonlyArray<string>) => {
  assert.strictEqual(args[args.indexOf("--bootstrap-server") + 1], west.bootstrap)
  return promisify(execFile)(join(projectRoot, "scripts/kafka.sh"), [tool.replace(/^kafka-|\.sh$/g, ""), ...args])
}

/** Takes the one step that the screen has for an intended cause. Returns what kind of action that was. */
const followRemedy = async ({ remedies, remedyLines }: FailoverStatus["findings"][number], screen: string) => {
  const all = remedyLines.map(({ text }) => text).join("\n")
  const index = remedies.findIndex(({ text }) => text.startsWith("If this was intended"))
  const { command: [program, ...args] = [], text } = remedies[index] ?? assert.fail(`no step in: ${all}`)
  assert.isNotTrue(remedies[index + 1]?.continues, all)
  assert.include(screen, text)
  assert.include(screen.replaceAll("'", ""), args.join(" "), screen)
  if (program !== undefined) {
    await (program === "onceover" ? runOk(args) : runKafkaTool(program, args))
    return program
  }
  const [, topic] = /delete (\S+) on "west"/.exec(text) ?? []
  if (topic !== undefined) {
    await deleteTopics(west, [topic])
    return "delete the copy"
  }
  const [, entry] = /add (\S+) to failover\.accept/.exec(text) ?? assert.fail(`cannot follow: ${text}`)
  await addToFile("failover.accept", entry!)
  return "failover.accept"
}

/** Acts once on each alarm of the next check, after which the standby must become ready. Returns the actions. */
const attend = async (): Promise<ReadonlyArray<string>> => {
  const check = await awaitCheck()
  if (check.ready) return []
  const { out: screen } = await runCli(["status", service.configFile])
  const actions = []
  for (const finding of listStopping(check)) {
    actions.push(`${finding.code} ${finding.subject.name}: ${await followRemedy(finding, screen)}`)
  }
  await awaitCheck(({ ready }) => ready)
  return actions
}

// The teams

const setUpEast = async () => {
  const topics = [
    { topic: "orders", partitions: 3 },
    { topic: "prices", configs: { "cleanup.policy": "compact" } },
    { topic: "clicks", configs: { "retention.ms": "20000" } },
    { topic: "legacy" },
    ...TEAMS.flatMap((team) => TEAM_TOPICS.map((name) => ({ topic: `${team}-${name}` })))
  ]
  await createTopics(east, topics)
  await write(topics.slice(1).map(({ topic }) => topic), "old")
  await Promise.all(TEAMS.flatMap((team) => [
    commit(`${team}-reports`, [`${team}-metrics`], 40),
    commit(`${team}-search`, [`${team}-audit`, `${team}-debug`], 50),
    commit(`${team}-export`, [`${team}-audit`], 20)
  ]))
}

/** Returns a function that stops them. */
const startApplications = async (cluster: Bootstrap) => {
  const prefix = `run${producers.length}`
  const producer = await startProducer(cluster, "orders", 3, prefix)
  const consumer = await startConsumer(cluster, "orders", "billing")
  producers.push(producer)
  consumers.push(consumer)
  await waitFor("the consumer to start", () => consumer.values.includes(`${prefix}-5`))
  return () => consumer.stop().then(producer.stop)
}

/** The new records arrive just after a sync, so west has the purge's retention for as long as possible. */
const purgeByRetention = async (topic: string) => {
  await alterTopic(east, topic, { "retention.ms": "1000" })
  await waitFor("the purge", async () => (await startOffsets(east, topic))[0]! > 0)
  await waitFor("the purge's retention on west", async () => await retentionOnWest(topic) !== WEEK)
  await alterTopic(east, topic, { "retention.ms": null })
  await write([topic], "new")
  await waitFor("the old retention on west", async () => await retentionOnWest(topic) === WEEK)
}

const doEverydayWork = async (team: string) => {
  await commit(`${team}-abandoned`, ["clicks", `${team}-events`, `${team}-queue`], 5)
  await createTopic(east, `${team}-returns`)
  await growTopic(east, `${team}-audit`, 2)
  await write([`${team}-audit`], "new", 1)
  await alterTopic(east, `${team}-metrics`, { "retention.ms": DAY })
  await alterTopic(east, `${team}-audit`, { "retention.ms": YEAR })
  await deleteRecords(east, `${team}-events`, 0, 50)
  await write(["clicks", "prices", `${team}-events`, `${team}-returns`], "new")
  await purgeByRetention(`${team}-queue`)
  assert.strictEqual(await retentionOnWest(`${team}-metrics`), DAY)
  assert.strictEqual(await retentionOnWest(`${team}-audit`), YEAR)
}

const doDeliberateActs = async (team: string) => {
  const drafts = `${team}-drafts`
  await commit(`${team}-reports`, [`${team}-metrics`], 10)
  await withAdmin(east, (admin) => admin.deleteGroups({ groups: [`${team}-export`] }))
  await deleteTopics(east, [drafts])
  await createTopic(east, drafts)
  await write([drafts], "new")
  await waitFor("the new drafts", async () => (await readValues(west, drafts)).includes("new-49"))
  await addToFile("topics.exclude", `${team}-debug`)
}

const listExpectedActions = (team: string) => [
  `deleted-records-kept ${team}-drafts: delete the copy`,
  `group-split ${team}-search: failover.accept`
]

const moveTo = async (alias: string) => {
  await runOk(["promote", service.configFile, "--to", alias, "--wait"])
  await runOk(["reverse", service.configFile])
}

const assertWestHasEverything = async () => {
  const topics = [...(await listTopics(east)).keys()].filter((name) => !/^__|heartbeats|^clicks$|-debug$/.test(name))
  const describe = async (cluster: Bootstrap) =>
    (await readTopics(cluster, topics)).map(({ partition, topic, value }) => `${topic} ${partition} ${value}`)
  // West keeps the purged records until its own retention deletes them.
  const onWest = (await describe(west)).filter((record) => !/-(events|queue) 0 old-/.test(record))
  assert.deepStrictEqual(onWest.sort(), (await describe(east)).sort())
  for (const team of TEAMS) {
    const topic = `${team}-metrics`
    const [offset] = (await committedOffsets(west, `${team}-reports`, [{ topic, partition: 0 }])).values()
    assert.deepStrictEqual(await readValues(west, topic, offset), listValues("old", 10))
    assert.includeMembers(await readValues(west, `${team}-queue`), listValues("new"))
  }
  assert.strictEqual(await retentionOnWest("clicks"), "20000")
}

const assertEachOrderIsReadOnce = async () => {
  consumers.push(await startConsumer(west, "orders", "billing"))
  const produced = producers.flatMap(({ values }) => values)
  const listConsumed = () => consumers.flatMap(({ values }) => values)
  await waitFor("every order", () => new Set(produced).isSubsetOf(new Set(listConsumed())))
  assert.deepStrictEqual(listConsumed().sort(), produced.sort())
}

/** Each of the three moves waits 75 seconds for the lagging groups, which have never had a member. */
const OPTIONS = { timeout: 1_200_000 }

it("needs no action for everyday work, and at most one for each deliberate act", OPTIONS, async () => {
  await setUpEast()
  await startService()
  await awaitCheck(({ ready }) => ready)
  await east.kill("SIGTERM")
  await east.restart()
  const stopFirst = await startApplications(east)
  await deleteTopics(east, ["legacy"])
  await doEverydayWork("shop")
  assert.deepStrictEqual(await attend(), [])
  await doDeliberateActs("shop")
  assert.sameMembers([...await attend()], listExpectedActions("shop"))

  await stopFirst()
  await moveTo("west")
  const stopSecond = await startApplications(west)
  await stopSecond()
  await moveTo("east")

  const stopThird = await startApplications(east)
  await doEverydayWork("bank")
  await restartService()
  assert.deepStrictEqual(await attend(), [])
  await createTopic(east, "legacy")
  await write(["legacy"], "new")
  await doDeliberateActs("bank")
  assert.sameMembers(
    [...await attend()],
    [...listExpectedActions("bank"), "topic-on-both-sides legacy: kafka-topics.sh"]
  )

  await stopThird()
  await runOk(["promote", service.configFile, "--to", "west", "--wait"])
  await assertWestHasEverything()
  await assertEachOrderIsReadOnce()
})
