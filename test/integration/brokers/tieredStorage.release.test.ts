/** A broker with tiered storage that responds later than the broker waits for it, and with a short default retention. */
import { appendFileSync, mkdtempSync, readdirSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { afterAll, assert, beforeAll, it } from "vitest"
import { alterBroker, createTopic, topicConfigs } from "../../kit/admin.ts"
import type { KafkaCluster } from "../../kit/kafka.ts"
import { load, makeRecords } from "../../kit/loader.ts"
import { assertOrdered, judge, mirrorUntilCaughtUp } from "../../kit/mirror.ts"
import { mirrorConfig, startOnceover } from "../../kit/onceover.ts"
import { startTieredCluster } from "../../kit/policyCluster.ts"
import { sharedClusters, unique } from "../../kit/shared.ts"
import { until } from "../../kit/until.ts"

const { target } = sharedClusters()
const COUNT = 1_500
const MODES = ["consumer", "share"]
const store = mkdtempSync(join(tmpdir(), "onceover-remote-"))
let source: KafkaCluster

beforeAll(async () => {
  source = await startTieredCluster(store, 800)
})
afterAll(async () => {
  await source?.stop()
  rmSync(store, { recursive: true })
})

it("a flow reports a stall on remote segments, and mirrors them once remote.fetch.max.wait.ms is raised", async () => {
  const topics = MODES.map((mode) => unique(mode))
  const configs = { "remote.storage.enable": "true", "local.retention.ms": "1000" }
  for (const topic of topics) {
    await createTopic(source, topic, { configs })
    await load(source, makeRecords({ topic, count: COUNT }))
  }
  const isRemote = (topic: string) =>
    !readdirSync(join(source.logDir, "data-1", `${topic}-0`)).includes("00000000000000000000.log")
  await until(() => topics.every(isRemote), { timeoutMs: 90_000, what: () => `remote segments\n${source.logTail()}` })

  const flows = MODES.map((mode, n) => ({
    topics: [topics[n]],
    "group.protocol": mode,
    "group.id": unique("group"),
    "tasks.max": 1
  }))
  await Promise.all(flows.map(async (flow) => {
    const run = await startOnceover({ config: mirrorConfig(source, target, flow), args: ["run", "--until-caught-up"] })
    try {
      await until(() => /is stalled: .*raise remote.fetch.max.wait.ms .* restart them/.test(run.output()), {
        timeoutMs: 90_000,
        what: () => `the warning in\n${run.output()}`
      })
      await run.kill("SIGTERM")
      await run.exit()
    } finally {
      await run.dispose()
    }
  }))

  appendFileSync(join(source.logDir, "broker-1.properties"), "remote.fetch.max.wait.ms=10000\n")
  await source.kill("SIGTERM")
  await source.restart()
  await Promise.all(flows.map((flow) => mirrorUntilCaughtUp(source, target, flow)))
  assertOrdered((await judge(source, target, topics)).comparison, MODES.length * COUNT)
})

it("target topics get the source's retention, so a target with a shorter default keeps old records", async () => {
  const [created, takenOver, reset] = [unique("created"), unique("taken-over"), unique("reset")]
  // The shared brokers keep records forever.
  const [east, west] = [target, source]
  await alterBroker(west, 1, { "log.retention.ms": "3600000" })
  await createTopic(west, `east.${takenOver}`, { configs: { "retention.ms": "-1" } })
  await createTopic(west, `east.${reset}`, {
    configs: { "retention.ms": "9000000000000", "retention.bytes": "900000" }
  })
  const topics = [created, takenOver, reset]
  for (const topic of topics) {
    await createTopic(east, topic)
    await load(east, [...makeRecords({ topic, count: 10 })].map((record) => ({ ...record, timestamp: 1e12 })))
  }
  await mirrorUntilCaughtUp(east, west, { topics, "group.id": unique("group") })
  for (const topic of topics) {
    const configs = await topicConfigs(west, `east.${topic}`)
    assert.deepStrictEqual([configs.get("retention.ms"), configs.get("retention.bytes")], ["-1", "-1"], topic)
  }
  assertOrdered((await judge(east, west, topics)).comparison, 30)
})
