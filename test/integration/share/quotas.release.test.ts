/** An at-least-once flow in share mode under a request quota of real brokers. */
import { afterAll, assert, it } from "vitest"
import { createTopic } from "../../kit/admin.ts"
import { makeRecords, openLoader } from "../../kit/loader.ts"
import { untilApplied } from "../../kit/metadataLog.ts"
import { metric, untilMirrored } from "../../kit/mirrorRun.ts"
import { mirrorConfig, type Onceover, startOnceover } from "../../kit/onceover.ts"
import { runKafkaTools } from "../../kit/scram.ts"
import { sharedClusters, unique } from "../../kit/shared.ts"
import { until } from "../../kit/until.ts"

const { source: east, target: west } = sharedClusters()

let mirror: Onceover | undefined
afterAll(() => mirror?.dispose())

const alterQuota = async (clientId: string, change: string): Promise<void> => {
  const command = `kafka-configs.sh --bootstrap-server ${east.bootstrap} --alter --client ${clientId} ${change}`
  await runKafkaTools(".", [command.split(" ")])
  await untilApplied(east)
}

it("mirrors the records that the group archives while request_percentage empties its responses", async () => {
  const [topic, name] = [unique("orders"), unique("flow")]
  const topics = { topic, targetTopic: `east.${topic}` }
  await createTopic(east, topic)
  const flow = {
    name,
    topics: [topic],
    "group.id": name,
    "group.protocol": "share",
    "delivery.guarantee": "at-least-once",
    // With this limit, the group archives most records, and not only a few.
    "consumer.override.share.delivery.count.limit": 2
  }
  const clusters = {
    east: { "bootstrap.servers": east.bootstrap, "client.id": name },
    west: { "bootstrap.servers": west.bootstrap }
  }
  const running = mirror = await startOnceover({ config: mirrorConfig(east, west, flow, { clusters }) })
  await running.untilRunning(120_000)
  const loader = await openLoader(east)
  let sent = 0
  const send = async (count: number) => {
    await loader.send(makeRecords({ topic, count, partitions: 1, from: sent }))
    sent += count
  }
  await send(10)
  await untilMirrored(east, west, topics, [running])

  await alterQuota(name, "--add-config request_percentage=0.1")
  await until(async () => {
    await send(5)
    return sent >= 750 && /the quota \w+ is exceeded/.test(running.output())
  }, { everyMs: 250, timeoutMs: 120_000, what: () => `throttling in\n${running.output()}` })
  await alterQuota(name, "--delete-config request_percentage")
  await send(10)
  await loader.close()

  const { lost } = await untilMirrored(east, west, topics, [running])
  assert.isEmpty(lost)
  await until(async () => await metric(running, "onceover_records_repaired_total") > 0, { what: "a repaired record" })
  const named = Array.from(running.output().matchAll(/the quota (\w+) is exceeded/g), ([, quota]) => quota)
  assert.deepStrictEqual([...new Set(named)], ["request_percentage"])
})
