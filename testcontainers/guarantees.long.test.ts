/** Each guarantee between two containers, while the process that mirrors is killed. Judged by librdkafka. */
import { assert, it } from "vitest"
import { startWorker } from "../test/integration/exactlyOnce/workers.ts"
import { createTopic } from "../test/kit/admin.ts"
import { assertExact, assertNothingLost } from "../test/kit/mirror.ts"
import { startFeed, untilMirrored } from "../test/kit/mirrorRun.ts"
import { sharedClusters, unique } from "../test/kit/shared.ts"

const { source, target } = sharedClusters()

const mirrorThroughKill = async (guarantee: string) => {
  const topic = unique(guarantee)
  await createTopic(source, topic, { partitions: 2 })
  const flow = {
    name: topic,
    topics: [topic],
    "group.protocol": "share",
    "group.id": topic,
    "delivery.guarantee": guarantee,
    "consumer.override.share.record.lock.duration.ms": "5000"
  }
  const topics = { topic, targetTopic: `east.${topic}` }
  const victim = await startWorker(flow)
  const feed = await startFeed(source, target, { ...topics, partitions: 2, ahead: 1_000 })
  await feed.more(2_000)
  await victim.kill("SIGKILL")
  const successor = await startWorker(flow)
  assert.strictEqual((await successor.status())?.flows[0]?.guarantee?.effective, guarantee)
  await feed.more(1_000)
  const count = await feed.stop()
  return { count, comparison: await untilMirrored(source, target, topics, [successor]) }
}

it("at-least-once loses no record", async () => {
  const { comparison, count } = await mirrorThroughKill("at-least-once")
  assertNothingLost(comparison, count)
})

it("exactly-once loses and duplicates no record", async () => {
  const { comparison, count } = await mirrorThroughKill("exactly-once")
  assertExact(comparison, count)
})
