/** max.bytes.per.second, SIGHUP, topic.start and onceover_lag_seconds on real brokers. */
import { readFileSync, writeFileSync } from "node:fs"
import { afterAll, assert, describe, it } from "vitest"
import { createTopic, endOffsets } from "../../kit/admin.ts"
import { type AuditRecord, identityOf, readTopics } from "../../kit/auditor.ts"
import { load, makeRecords } from "../../kit/loader.ts"
import { type Config, mirrorConfig, type Onceover, startOnceover } from "../../kit/onceover.ts"
import { sharedClusters, unique } from "../../kit/shared.ts"
import { until } from "../../kit/until.ts"
import { metric } from "../../kit/mirrorRun.ts"

const { source: east, target: west } = sharedClusters()
const HOUR_MS = 3_600_000

const processes: Array<Onceover> = []
afterAll(() => Promise.all(processes.map((one) => one.dispose())))

const flowOf = (topics: ReadonlyArray<string>, more: Config) => {
  const name = unique("flow")
  return {
    name,
    source: "east",
    target: "west",
    topics,
    "group.id": name,
    "sync.topic.configs.enabled": false,
    ...more
  }
}

const start = async (flows: ReadonlyArray<Config>): Promise<Onceover> => {
  const mirror = await startOnceover({ config: { ...mirrorConfig(east, west, {}), flows } })
  processes.push(mirror)
  await mirror.untilRunning(120_000)
  return mirror
}

const reload = async (mirror: Onceover, flows: ReadonlyArray<Config>, logged: string): Promise<void> => {
  const config = JSON.parse(readFileSync(mirror.configFile, "utf8")) as Config
  writeFileSync(mirror.configFile, JSON.stringify({ ...config, flows }))
  await mirror.kill("SIGHUP")
  await until(() => mirror.output().includes(logged), { what: () => `"${logged}" in\n${mirror.output()}` })
}

const countOffsets = async (topic: string): Promise<number> =>
  (await endOffsets(west, `east.${topic}`)).reduce((sum, end) => sum + end, 0)

describe.concurrent("a running process", () => {
  it("shares max.bytes.per.second between two topics with 1 MB batches, and loses no lock or transaction", async () => {
    const RECORDS_PER_SECOND = 200
    const topics = [{ topic: unique("wide"), partitions: 4 }, { topic: unique("narrow"), partitions: 1 }]
    await Promise.all(topics.map(async ({ partitions, topic }) => {
      await createTopic(east, topic, { partitions })
      await createTopic(west, `east.${topic}`, { partitions, configs: { "message.timestamp.type": "LogAppendTime" } })
      // Each record takes 1,000 bytes.
      await load(east, makeRecords({ topic, count: 8_000, partitions, prefix: "r", valueBytes: 965 }), {
        properties: { "batch.size": 1_000_000, "linger.ms": 500 }
      })
    }))
    const names = topics.map(({ topic }) => topic)
    const limit = { "max.bytes.per.second": 1_000 * RECORDS_PER_SECOND }
    const mirror = await start([flowOf(names, { ...limit, "group.protocol": "share", "tasks.max": 2 })])
    await until(async () => await metric(mirror, "onceover_records_mirrored_total") >= 35 * RECORDS_PER_SECOND, {
      what: "35 seconds' worth of records",
      everyMs: 500,
      timeoutMs: 180_000
    })
    assert.isAbove(await metric(mirror, "onceover_throttle_seconds_total"), 0)
    assert.strictEqual(await metric(mirror, "onceover_transactions_total", { outcome: "aborted" }), 0)
    assert.notInclude(mirror.output(), "will be redelivered")
    await mirror.kill("SIGTERM")
    await mirror.exit()

    // A slow machine may stay below the limit, so only the upper bound is asserted.
    const written = await readTopics(west, names.map((topic) => `east.${topic}`))
    const within30Seconds = (from: number): ReadonlyArray<AuditRecord> =>
      written.filter(({ timestamp }) => timestamp >= from && timestamp < from + 30_000)
    for (const from of new Set(written.map(({ timestamp }) => timestamp))) {
      assert.isAtMost(within30Seconds(from).length, 1.1 * 30 * RECORDS_PER_SECOND)
    }
    assert.closeTo(written.filter(({ topic }) => topic === `east.${names[0]}`).length / written.length, 0.5, 0.1)
  })

  it("starts topics at a timestamp, reports their lag in seconds, and reloads only the changed flow", async () => {
    const now = Date.now()
    const topics = [unique("shared"), unique("consumed")] as const
    const [shared, consumed] = topics
    for (const topic of topics) {
      await createTopic(east, topic)
      // One batch, so the start lies inside it.
      await load(
        east,
        [3, 1].flatMap((hours) =>
          [...makeRecords({ topic, count: 200, prefix: `${hours}h`, valueBytes: 1_000 })].map((record) => ({
            ...record,
            timestamp: now - hours * HOUR_MS
          }))
        ),
        { properties: { "linger.ms": 200 } }
      )
    }
    const from = { "tasks.max": 1, "topic.start": { ".*": new Date(now - 2 * HOUR_MS).toISOString() } }
    const fast = flowOf([shared], { ...from, "group.protocol": "share" })
    const unlimited = flowOf([consumed], { ...from, "group.protocol": "consumer" })
    const mirror = await start([fast, { ...unlimited, "max.bytes.per.second": 1_024 }])
    const lagOf = async ({ name }: { readonly name: string }) =>
      (await mirror.metrics()).get("onceover_lag_seconds")?.find(({ labels }) => labels["flow"] === name)?.value
    await until(async () => await countOffsets(consumed) > 0 && await lagOf(fast) === 0, { what: "the first records" })
    // The first poll only estimates the age of a backlog.
    await until(async () => (await lagOf(unlimited) ?? 0) > 3_000, { what: "the limited flow's lag" })
    assert.closeTo((await lagOf(unlimited))!, 3_600, 600)

    await reload(
      mirror,
      [fast, { ...unlimited, "max.bytes.per.second": "fast" }],
      "previous configuration keeps running"
    )
    await reload(mirror, [fast, unlimited], `restarted ${unlimited.name}`)
    await until(async () => await lagOf(unlimited) === 0, { what: "the flow to catch up" })
    // A restart would have reset this counter.
    assert.strictEqual(await metric(mirror, "onceover_records_mirrored_total", { flow: fast.name }), 200)
    const expected = Array.from({ length: 200 }, (_, n) => `1h:${n}`)
    for (const topic of topics) {
      assert.deepStrictEqual((await readTopics(west, [`east.${topic}`])).map(identityOf), expected)
    }
  })
})
