/**
 * East is killed, west is the primary and changes in every way, east returns, and the clients fail back and over again. One
 * service runs throughout, with the file that `init` wrote. The operator does only what the findings advise.
 */
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { afterAll, assert, beforeAll, it } from "vitest"
import type { JudgedFinding } from "../../../src/flow/findings/policy.ts"
import {
  alterTopic,
  createTopic,
  createTopics,
  deleteTopics,
  growTopic,
  listTopics,
  startOffsets,
  topicConfigs
} from "../../kit/admin.ts"
import { readTopics } from "../../kit/auditor.ts"
import { runCli } from "../../kit/cli.ts"
import { commitOffsets, committedOffsets } from "../../kit/groups.ts"
import { type KafkaCluster, startClusters } from "../../kit/kafka.ts"
import { type LiveClient, startConsumer, startProducer } from "../../kit/liveClients.ts"
import { type Bootstrap, load } from "../../kit/loader.ts"
import { type Onceover, startOnceover } from "../../kit/onceover.ts"
import { releasePorts, takePorts } from "../../kit/ports.ts"
import { until } from "../../kit/until.ts"

const HOUR = "3600000"
const WEEK = "604800000"
const YEAR = "31536000000"
const QUICKLY_CLEANED = {
  "cleanup.policy": "compact",
  "delete.retention.ms": "1000",
  "segment.ms": "500",
  "min.cleanable.dirty.ratio": "0.001"
}
const TOPICS = ["clicks", "customers", "drafts", "invoices", "orders", "refunds"]

let east: KafkaCluster
let west: KafkaCluster
let service: Onceover
let ports: ReadonlyArray<number> = []
const clients: Array<LiveClient> = []

beforeAll(async () => {
  ;[east, west] = await startClusters([{ name: "trip-east" }, { name: "trip-west" }]) as [KafkaCluster, KafkaCluster]
  ports = await takePorts(1)
})
afterAll(async () => {
  await Promise.allSettled(clients.map((client) => client.stop()))
  await service?.dispose()
  await Promise.all([east?.stop(), west?.stop()])
  releasePorts(ports)
})

const waitFor = (what: string, condition: () => Promise<boolean> | boolean) =>
  until(condition, { everyMs: 500, timeoutMs: 120_000, what: () => `${what}\n${service.output().slice(-5_000)}` })

const write = (cluster: Bootstrap, topic: string, ...values: ReadonlyArray<string>) =>
  load(cluster, values.map((value) => ({ topic, partition: 0, key: value, value })))

const readValues = async (cluster: Bootstrap, topic: string) =>
  (await readTopics(cluster, [topic])).map(({ value }) => String(value))

const readLastValues = async (cluster: Bootstrap, topic: string) => {
  const last = new Map((await readTopics(cluster, [topic])).map(({ key, value }) => [String(key), value?.toString()]))
  return Object.fromEntries([...last].filter(([, value]) => value !== undefined))
}

/** What the group would read from a topic with one partition. */
const readUnread = async (cluster: Bootstrap, group: string, topic: string) => {
  const [next = -1] = (await committedOffsets(cluster, group, [{ topic, partition: 0 }])).values()
  return (await readTopics(cluster, [topic])).filter(({ offset }) => offset >= next).map(({ value }) => String(value))
}

const seekTo = async (cluster: Bootstrap, group: string, topic: string, next: string) => {
  const { offset } = (await readTopics(cluster, [topic])).find(({ value }) => String(value) === next)!
  await commitOffsets(cluster, group, [{ topic, partition: 0, offset }])
}

const runOk = async (args: ReadonlyArray<string>): Promise<void> => {
  const { code, err, out } = await runCli(args, { timeoutMs: 180_000 })
  assert.strictEqual(code, 0, `${args.join(" ")}\n${out}${err}`)
}

/** Runs `promote` or `reverse`, which must stop for exactly these findings. Returns all of its findings. */
const operate = async (line: string, ...stopsFor: ReadonlyArray<string>): Promise<ReadonlyArray<JudgedFinding>> => {
  const [command = "", ...options] = line.split(" ")
  const { code, err, out } = await runCli([command, service.configFile, ...options, "--json"], { timeoutMs: 180_000 })
  assert.include(out, "findingDetails", `${line}\n${out}${err}`)
  const { flows } = JSON.parse(out) as {
    readonly flows: ReadonlyArray<{ readonly findingDetails: ReadonlyArray<JudgedFinding> }>
  }
  const findings = flows.flatMap(({ findingDetails }) => findingDetails)
  const stops = findings.filter(({ outcome }) => outcome === "stops").map((one) => `${one.code} ${one.subject.name}`)
  const messages = [line, ...findings.map(({ message }) => message)].join("\n")
  assert.sameMembers(stops, [...stopsFor], messages)
  assert.strictEqual(code, Math.sign(stopsFor.length), messages)
  return findings
}

/** Runs a finding's first command. The kit's admin client stands in for kafka-configs.sh. */
const followRemedy = (findings: ReadonlyArray<JudgedFinding>, code: string): Promise<void> => {
  const [program, ...args] = findings.find((one) => one.code === code)!.remedies.find((one) => one.command)!.command!
  if (program === "onceover") return runOk(args)
  const option = (name: string) => args[args.indexOf(`--${name}`) + 1]!
  const cluster = { bootstrap: option("bootstrap-server") }
  assert.oneOf(cluster.bootstrap, [east.bootstrap, west.bootstrap])
  return alterTopic(cluster, option("entity-name"), Object.fromEntries([option("add-config").split("=")]))
}

/** The consumer stops first, so it leaves unread records for the next cluster. */
const startApplications = async (cluster: Bootstrap, partitions: number, prefix: string) => {
  const producer = await startProducer(cluster, "orders", partitions, prefix)
  const consumer = await startConsumer(cluster, "orders", "billing")
  clients.push(producer, consumer)
  await waitFor("the consumer to start", () => consumer.values.includes(`${prefix}-5`))
  const stop = async () => {
    await consumer.stop()
    const count = producer.values.length
    await waitFor("unread records", () => producer.values.length > count + partitions)
    await producer.stop()
  }
  return { produced: producer.values, consumed: consumer.values, stop }
}

const setUpEast = async () => {
  await createTopics(east, [
    { topic: "orders", partitions: 2, configs: { "retention.ms": WEEK } },
    { topic: "customers", configs: QUICKLY_CLEANED },
    { topic: "clicks", configs: { "retention.ms": WEEK } },
    { topic: "drafts" },
    { topic: "invoices" },
    { topic: "obsolete" }
  ])
  await Promise.all(["clicks", "drafts", "invoices", "obsolete"].map((topic) => write(east, topic, "e1", "e2", "e3")))
  await write(east, "customers", "ada", "bob", "cy")
  await seekTo(east, "audit", "invoices", "e3")
}

const startService = async () => {
  const file = join(east.logDir, "onceover.yaml")
  const clusters = [
    "--source",
    east.bootstrap,
    "--source-alias",
    "east",
    "--target",
    west.bootstrap,
    "--target-alias",
    "west"
  ]
  await runOk(["init", ...clusters, "--for", "recovery", "--out", file])
  // Tests run side by side, so none may use the default port.
  service = await startOnceover({ config: `${readFileSync(file, "utf8")}http: { listen: "127.0.0.1:${ports[0]}" }\n` })
}

const changeTopicsOnWest = async () => {
  await alterTopic(west, "orders", { "retention.ms": YEAR })
  await alterTopic(west, "invoices", { "max.message.bytes": "3000000" })
  await deleteTopics(west, ["obsolete", "drafts"])
  await createTopic(west, "drafts")
  await write(west, "drafts", "w1")
  await load(west, [{ topic: "invoices", partition: 0, key: Buffer.alloc(2_000_000), value: "large" }])
  await seekTo(west, "audit", "invoices", "e2")
}

const expireClicksOnWest = async () => {
  await write(west, "clicks", "expired")
  await alterTopic(west, "clicks", { "retention.ms": "1000" })
  await waitFor("retention", async () => (await startOffsets(west, "clicks"))[0]! > 0)
  await alterTopic(west, "clicks", { "retention.ms": HOUR })
  await write(west, "clicks", "w1")
}

const deleteKeyOnWest = async () => {
  await load(west, [{ topic: "customers", partition: 0, key: "bob", value: null }])
  await waitFor("the log cleaner", async () => {
    // Only a new record rolls the segment.
    await load(west, [{ topic: "customers", partition: 0, key: "ada", value: "moved" }])
    return (await readTopics(west, ["customers"])).every(({ key }) => String(key) !== "bob")
  })
}

const describeCluster = async (cluster: Bootstrap) => {
  const topics = [...await listTopics(cluster)].filter(([name]) => TOPICS.includes(name))
  const orders = await readTopics(cluster, ["orders"])
  return {
    partitions: Object.fromEntries(topics),
    configs: Object.fromEntries(
      await Promise.all(TOPICS.map(async (topic) => [topic, Object.fromEntries(await topicConfigs(cluster, topic))]))
    ),
    orders: orders.toSorted((a, b) => a.partition - b.partition).map((one) => `${one.partition} ${one.value}`),
    customers: await readLastValues(cluster, "customers"),
    lastClick: (await readValues(cluster, "clicks")).at(-1),
    drafts: await readValues(cluster, "drafts"),
    audit: await readUnread(cluster, "audit", "invoices"),
    support: await readUnread(cluster, "support", "refunds")
  }
}

const assertBothHaveEverything = async () => {
  const [onEast, onWest] = await Promise.all([describeCluster(east), describeCluster(west)])
  assert.deepStrictEqual(onEast, onWest)
  assert.deepInclude(onEast, {
    partitions: { clicks: 1, customers: 1, drafts: 1, invoices: 1, orders: 3, refunds: 1 },
    customers: { ada: "moved", cy: "cy" },
    lastClick: "w1",
    drafts: ["w1"],
    audit: ["e2", "e3", "large"],
    support: ["w2"]
  })
  assert.deepStrictEqual(["orders", "clicks", "refunds"].map((topic) => onEast.configs[topic]["retention.ms"]), [
    YEAR,
    // The first remedy keeps the clicks that only east has.
    WEEK,
    WEEK
  ])
  assert.deepStrictEqual(await readValues(east, "obsolete"), ["e1", "e2", "e3"])
  assert.isFalse((await listTopics(west)).has("obsolete"))
}

it("comes back from the standby with everything, and fails over again", async () => {
  await setUpEast()
  await startService()
  const first = await startApplications(east, 2, "first")
  await waitFor("group sync", async () => (await readUnread(west, "audit", "invoices")).join() === "e3")
  await first.stop()
  await waitFor("the orders on west", async () => (await readValues(west, "orders")).length === first.produced.length)
  await east.kill("SIGKILL")
  await operate("promote --force")

  await growTopic(west, "orders", 3)
  const second = await startApplications(west, 3, "second")
  await Promise.all([changeTopicsOnWest(), expireClicksOnWest(), deleteKeyOnWest(), east.restart()])
  // A forgotten job still writes to east.
  await write(east, "clicks", "stray")
  const findings = await operate(
    "reverse --stranded leave",
    "topic-recreated drafts",
    "config-deletes-records clicks",
    "deleted-keys customers"
  )
  await deleteTopics(east, ["drafts"])
  for (const code of ["topic-recreated", "config-deletes-records", "deleted-keys"]) await followRemedy(findings, code)
  await operate("reverse --stranded leave")
  await createTopic(west, "refunds", { configs: { "retention.ms": WEEK } })
  await write(west, "refunds", "w1", "w2")
  await seekTo(west, "support", "refunds", "w2")
  await second.stop()
  // East still has the offset that the group committed there before it was reset on west.
  await followRemedy(await operate("promote --to east", "group-ahead audit"), "group-ahead")
  await operate("promote --to east")
  await assertBothHaveEverything()

  const third = await startApplications(east, 3, "third")
  await operate("reverse")
  await alterTopic(east, "orders", { "segment.ms": HOUR })
  await third.stop()
  await operate("promote --to west")
  await assertBothHaveEverything()

  const last = await startConsumer(west, "orders", "billing")
  clients.push(last)
  const produced = [first, second, third].flatMap((one) => one.produced)
  const listAfterOutage = () => [...second.consumed, ...third.consumed, ...last.values]
  await waitFor("every order", () => new Set(produced).isSubsetOf(new Set([...first.consumed, ...listAfterOutage()])))
  await last.stop()
  // Only the outage may make the group read an order again.
  assert.strictEqual(new Set(listAfterOutage()).size, listAfterOutage().length)
  assert.sameMembers(await readValues(west, "orders"), produced)
  await service.kill("SIGTERM")
  assert.strictEqual((await service.exit()).code, 0, service.output())
})
