/** Processes share the slow transform of one partition on real brokers, judged by librdkafka in read_committed. */
import { join } from "node:path"
import { assert, it, onTestFinished } from "vitest"
import { createTopic, untilSettled } from "../../kit/admin.ts"
import { load, makeRecords } from "../../kit/loader.ts"
import { assertExact } from "../../kit/mirror.ts"
import { metric, shareMembers, untilMirrored } from "../../kit/mirrorRun.ts"
import { mirrorConfig, type Onceover, startOnceover } from "../../kit/onceover.ts"
import { projectRoot } from "../../kit/paths.ts"
import { sharedClusters, unique } from "../../kit/shared.ts"
import { until } from "../../kit/until.ts"

const { source, target } = sharedClusters()
const COUNT = 2_000

const countCalls = (mirror: Onceover) => metric(mirror, "onceover_transform_seconds_count")

it("a slow transform's calls are shared, and its output is exact and in order under SIGKILL and SIGSTOP", async () => {
  const topic = unique("lookup")
  const topics = { topic, targetTopic: `east.${topic}` }
  await createTopic(source, topic, { partitions: 1 })
  const flow = {
    name: topic,
    topics: [topic],
    "group.id": topic,
    "exactly.once.fallback": "fail",
    transforms: "lookup",
    "transforms.lookup.timeout.ms": 3_000,
    "transforms.lookup.type": "module",
    "transforms.lookup.path": join(projectRoot, "test/fixtures/slowLookup.ts")
  }
  const start = async (): Promise<Onceover> => {
    const mirror = await startOnceover({
      config: mirrorConfig(source, target, flow, { "instance.id": unique("worker") })
    })
    onTestFinished(() => mirror.dispose())
    await mirror.untilRunning()
    return mirror
  }
  const all = await Promise.all([start(), start(), start()])
  const [survivor, killed, frozen] = all
  await until(async () => (await shareMembers(source, topic)) === all.length, { what: "three members" })

  await load(source, makeRecords({ topic, count: COUNT }))
  await untilMirrored(source, target, topics, all)
  const calls = await Promise.all(all.map(countCalls))
  assert.isAtMost(calls.reduce((sum, count) => sum + count), 1.05 * COUNT)
  assert.isAbove(Math.min(...calls), 0)

  await load(source, makeRecords({ topic, count: COUNT, from: COUNT }))
  await until(async () => (await countCalls(frozen)) > (calls[2] ?? 0), { what: "more calls" })
  await Promise.all([killed.kill("SIGKILL"), frozen.kill("SIGSTOP")])
  await untilMirrored(source, target, topics, [survivor])
  await frozen.kill("SIGCONT")
  await load(source, makeRecords({ topic, count: 500, from: 2 * COUNT }))
  await untilMirrored(source, target, topics, [survivor, frozen])
  await untilSettled(target, [topics.targetTopic])
  const comparison = await untilMirrored(source, target, topics, [survivor, frozen])
  assertExact(comparison, 2 * COUNT + 500)
  assert.deepStrictEqual(comparison.outOfOrder, [])
})
