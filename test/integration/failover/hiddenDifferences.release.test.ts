/** Real brokers apply their retention after a team's act, and leave the standby different. Each difference must be named. */
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { afterAll, assert, beforeAll, it } from "vitest"
import { parse } from "yaml"
import type { JudgedFinding } from "../../../src/flow/findings/policy.ts"
import { alterTopic, createTopics, deleteRecords, endOffsets, startOffsets, topicConfigs } from "../../kit/admin.ts"
import { readTopics } from "../../kit/auditor.ts"
import { runCli } from "../../kit/cli.ts"
import { commitOffsets } from "../../kit/groups.ts"
import { type KafkaCluster, startClusters } from "../../kit/kafka.ts"
import { type Bootstrap, load } from "../../kit/loader.ts"
import { type Onceover, startOnceover } from "../../kit/onceover.ts"
import { until } from "../../kit/until.ts"

const DAY_MS = 86_400_000
const FLOOR = "600000"

const BROKER = {
  "offsets.topic.replication.factor": "1",
  "transaction.state.log.replication.factor": "1",
  "transaction.state.log.min.isr": "1",
  "share.coordinator.state.topic.replication.factor": "1",
  "share.coordinator.state.topic.min.isr": "1",
  "log.initial.task.delay.ms": "1000",
  "log.retention.check.interval.ms": "1000"
}

let east: KafkaCluster
let west: KafkaCluster
let service: Onceover | undefined

beforeAll(async () => {
  const options = ["hidden-east", "hidden-west"].map((name) => ({ name, hasKafkaDefaults: true, properties: BROKER }))
  ;[east, west] = await startClusters(options) as [KafkaCluster, KafkaCluster]
})
afterAll(async () => {
  await service?.dispose()
  await Promise.all([east?.stop(), west?.stop()])
})

const waitFor = (what: string, condition: () => Promise<boolean>) =>
  until(condition, { everyMs: 500, timeoutMs: 180_000, what: () => `${what}\n${service?.output().slice(-3_000)}` })

const write = (topic: string, prefix: string, count: number, ageMs = 0) =>
  load(
    east,
    Array.from({ length: count }, (_, n) => `${prefix}-${n}`)
      .map((value) => ({ topic, partition: 0, key: value, value, timestamp: Date.now() - ageMs }))
  )

const countRecords = async (cluster: Bootstrap, topic: string) => (await readTopics(cluster, [topic])).length

const startOf = async (cluster: Bootstrap, topic: string) => (await startOffsets(cluster, topic))[0]!

const retentionOnWest = async (topic: string) => (await topicConfigs(west, topic)).get("retention.ms")

/** Runs the file that `init` writes, for one topic. */
const startService = async (topic: string, settings: object) => {
  await service?.dispose()
  const file = join(east.logDir, `${topic}.yaml`)
  const clusters = `--source ${east.bootstrap} --source-alias east --target ${west.bootstrap} --target-alias west`
  assert.strictEqual((await runCli(["init", ...clusters.split(" "), "--for", "recovery", "--out", file])).code, 0)
  const config = parse(readFileSync(file, "utf8"))
  const own = { name: topic, topics: [topic], "topics.exclude": [], "group.id": `mirror-${topic}` }
  Object.assign(config.flows[0], own, { "sync.topic.configs.interval.seconds": 5 }, settings)
  service = await startOnceover({ config })
}

const run = async (expected: number, ...args: ReadonlyArray<string>) => {
  const words = args.includes(service!.configFile) ? args : [...args, service!.configFile]
  const { code, err, out } = await runCli([...words, "--json"], { timeoutMs: 180_000 })
  assert.strictEqual(code, expected, `${args.join(" ")}\n${out}${err}`)
  const findings: ReadonlyArray<JudgedFinding> = JSON.parse(out).flows.flatMap((flow) => flow.findingDetails ?? [])
  return (wanted: string) => findings.find(({ code }) => code === wanted) ?? assert.fail(`no ${wanted}: ${out}`)
}

const follow = ({ remedies }: JudgedFinding) => run(0, ...remedies.find(({ command }) => command)!.command!.slice(1))

const awaitVerdict = (isReady: boolean, code?: string) =>
  waitFor(`ready to be ${isReady}`, async () => {
    const { failover } = (await service!.status())?.flows[0] ?? {}
    return failover?.ready === isReady && (code === undefined || failover.findings.some((one) => one.code === code))
  })

it("reports and restores old records that follow a purge, and that the copy's floor has deleted", async () => {
  await createTopics(east, [{ topic: "events" }])
  await write("events", "purged", 20, DAY_MS)
  // Without markers, nothing recent keeps the segment. The long interval leaves time for the load.
  await startService("events", { "delivery.guarantee": "at-least-once", "sync.topic.configs.interval.seconds": 30 })
  await waitFor("the first copies", async () => await countRecords(west, "events").catch(() => 0) === 20)
  await alterTopic(east, "events", { "retention.ms": "1000" })
  await waitFor("the floor", async () => await retentionOnWest("events") === FLOOR)
  await waitFor("the purge", async () => await startOf(east, "events") === 20)
  await alterTopic(east, "events", { "retention.ms": null })
  await write("events", "loaded", 50, 2 * DAY_MS)
  await waitFor("the loss", async () => await startOf(west, "events") >= 70)
  await waitFor("the usual retention", async () => await retentionOnWest("events") !== FLOOR)

  await awaitVerdict(false, "copies-deleted")
  const finding = (await run(1, "promote"))("copies-deleted")
  assert.strictEqual(finding.records, 50)
  await follow(finding)
  await waitFor("the records", async () => await countRecords(west, "events") === 50)
  await run(0, "promote")
})

it("compares the keys of a compacted topic that was emptied", async () => {
  await createTopics(east, [{ topic: "prices", configs: { "cleanup.policy": "compact" } }])
  await write("prices", "old", 99, DAY_MS)
  await write("prices", "recent", 1)
  await startService("prices", {})
  await awaitVerdict(true)
  await alterTopic(east, "prices", { "cleanup.policy": "delete", "retention.ms": "1000" })
  await waitFor("the purge", async () => await startOf(east, "prices") === 100)
  await waitFor("the floor", async () => await retentionOnWest("prices") === FLOOR)
  await alterTopic(east, "prices", { "cleanup.policy": "compact", "retention.ms": null })
  await waitFor("the usual retention", async () => await retentionOnWest("prices") !== FLOOR)

  await awaitVerdict(false, "keys-not-compared")
  const finding = (await run(1, "promote"))("deleted-keys")
  assert.strictEqual(finding.records, 100)
  await follow(finding)
  await run(0, "promote")
  const lastValues = new Map((await readTopics(west, ["prices"])).map(({ key, value }) => [String(key), value]))
  assert.deepStrictEqual([...new Set(lastValues.values())], [null])
})

it("stops a failback in which a new group would skip the history that the old primary has expired", async () => {
  await createTopics(east, [{ topic: "orders" }])
  await createTopics(west, [{ topic: "orders", configs: { "retention.ms": `${30 * DAY_MS}` } }])
  await write("orders", "old", 400, 3 * DAY_MS)
  await startService("orders", { "topic.settings.pinned": { orders: ["retention\\.ms"] } })
  await waitFor("the copies", async () => await countRecords(west, "orders") === 400)
  await alterTopic(east, "orders", { "retention.ms": `${DAY_MS}` })
  await waitFor("the expiry", async () => await startOf(east, "orders") === (await endOffsets(east, "orders"))[0])
  await write("orders", "new", 160)
  await run(0, "promote")
  await run(0, "reverse")
  await commitOffsets(west, "reporting", [{ topic: "orders", partition: 0, offset: 0 }])
  const find = await run(1, "promote", "--to", "east")
  assert.deepInclude(find("unread-records"), { records: 400, subject: { kind: "group", name: "reporting" } })
  assert.strictEqual(find("copy-starts-later").records, 400)
})

it("excuses what a size limit has deleted, but not a deletion inside a segment that still fills the limit", async () => {
  const limit = { "segment.bytes": `${1024 * 1024}`, "retention.bytes": "400000" }
  await createTopics(east, [{ topic: "traces" }])
  await createTopics(west, [{ topic: "traces", configs: limit }])
  await startService("traces", { "topic.settings.pinned": { traces: ["retention\\.bytes", "segment\\.bytes"] } })
  // The copy fills one segment and more than half of the next.
  for (let n = 1; n <= 16; n++) {
    await load(east, Array(100).fill({ topic: "traces", partition: 0, value: "x".repeat(1_000) }))
    await waitFor("the copies", async () => (await endOffsets(west, "traces"))[0]! >= n * 100)
  }
  await waitFor("the size limit", async () => await startOf(west, "traces") > 0)
  const excused = (await run(0, "promote", "--dry-run"))("copy-starts-later")
  assert.strictEqual(excused.records, 1_600 - await countRecords(west, "traces"))

  await deleteRecords(west, "traces", 0, (await endOffsets(west, "traces"))[0]! - 50)
  const lost = (await run(1, "promote", "--dry-run"))("copies-deleted")
  assert.strictEqual(lost.records, 1_600 - await countRecords(west, "traces"))
})
