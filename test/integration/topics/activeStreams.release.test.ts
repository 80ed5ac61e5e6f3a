/** Identity flows in both directions, with a Kafka Streams application on west (java/Invoices.java). */
import { rmSync } from "node:fs"
import { assert, it, onTestFinished } from "vitest"
import { createTopics, deleteTopics } from "../../kit/admin.ts"
import { buildApplications } from "../../kit/applications.ts"
import { readTopics } from "../../kit/auditor.ts"
import { load, makeRecords } from "../../kit/loader.ts"
import { mirrorConfig, runOnceover, startOnceover } from "../../kit/onceover.ts"
import { makeWorkFolder } from "../../kit/paths.ts"
import { sharedClusters, unique } from "../../kit/shared.ts"
import { until } from "../../kit/until.ts"

const { source: east, target: west } = sharedClusters()
const [ORDERS, INVOICES] = ["billing-orders", "billing-invoices"]
const TOPICS = [ORDERS, INVOICES]

it("both clusters get each invoice that Kafka Streams derives from a mirrored order, once", async () => {
  const folder = makeWorkFolder("invoices")
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
  for (const [cluster, count] of [[east, 100], [west, 10]] as const) {
    await createTopics(cluster, TOPICS.map((topic) => ({ topic, partitions: 1 })))
    onTestFinished(() => deleteTopics(cluster, TOPICS))
    await load(cluster, makeRecords({ topic: ORDERS, count, prefix: `of-${count}` }))
  }
  const flows = [["east", "west"], ["west", "east"]].map(([source, target]) => {
    const name = unique("billing")
    return { name, "group.id": name, source, target, topics: TOPICS, "replication.policy": "identity" }
  })
  const config = { ...mirrorConfig(east, west, {}), flows }
  const [start, mirror] = await Promise.all([buildApplications(folder, "Invoices"), startOnceover({ config })])
  onTestFinished(() => mirror.dispose())
  const streams = await start(west)
  onTestFinished(() => streams.kill())

  await until(async () => (await readTopics(east, [INVOICES])).length >= 110, {
    timeoutMs: 150_000,
    what: () => `110 invoices on east\n${streams.output()}\n${mirror.output().slice(-3_000)}`
  })
  const derived = await readTopics(west, [INVOICES])
  assert.lengthOf(derived.filter(({ headers }) => headers.some(([name]) => name === "onceover-provenance")), 100)

  // verify waits until both flows have processed every record.
  const verified = await runOnceover({ config, args: ["verify"], timeoutMs: 90_000 })
  assert.strictEqual(verified.code, 0, verified.output)
  for (const cluster of [east, west]) {
    for (const topic of TOPICS) assert.lengthOf(await readTopics(cluster, [topic]), 110, topic)
  }
})
