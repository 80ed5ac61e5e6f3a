/** Exactly-once between two clusters while a worker is frozen, judged by librdkafka in read_committed. */
import { assert, describe, it } from "vitest"
import { createTopic } from "../../kit/admin.ts"
import { load, makeRecords } from "../../kit/loader.ts"
import { assertExact } from "../../kit/mirror.ts"
import { startFeed, untilMirrored } from "../../kit/mirrorRun.ts"
import type { Config, Onceover } from "../../kit/onceover.ts"
import { sharedClusters, unique } from "../../kit/shared.ts"
import { freezeInTransaction } from "../../kit/transactions.ts"
import { until } from "../../kit/until.ts"
import { startWorker } from "./workers.ts"

const { source, target } = sharedClusters()

const stopInOrder = async (mirror: Onceover): Promise<void> => {
  await mirror.kill("SIGTERM")
  const { code, signal } = await mirror.exit()
  assert.deepStrictEqual([code, signal], [0, null], mirror.output())
}

describe("a worker that is frozen in the middle of a transaction", () => {
  for (const mode of ["share", "consumer"] as const) {
    it(`${mode} mode: longer than its lock or session and its transaction last, it doubles nothing when it wakes`, async () => {
      const topic = unique(`exact-frozen-${mode}`)
      await createTopic(source, topic, { partitions: 2 })
      const flow: Config = {
        name: topic,
        topics: [topic],
        "group.protocol": mode,
        "group.id": topic,
        "exactly.once.fallback": "fail",
        "tasks.max": 1,
        "producer.override.transaction.timeout.ms": 3_000,
        "consumer.override.session.timeout.ms": "6000",
        ...(mode === "share" ? { "consumer.override.share.record.lock.duration.ms": "5000" } : {})
      }
      const places = { topic, targetTopic: `east.${topic}` }
      const victim = await startWorker(flow, { "instance.id": "victim" })
      const feed = await startFeed(source, target, { ...places, partitions: 2, ahead: 2_000 })
      await feed.more(1_000)
      await freezeInTransaction(victim, { target, instance: "victim" })
      const other = await startWorker(flow, { "instance.id": "other" })
      await feed.more(1_000)
      const count = await feed.stop()
      // What the frozen one has had is the other's: its locks are over, and so is its transaction.
      assertExact(await untilMirrored(source, target, places, [other]), count)
      await victim.kill("SIGCONT")
      await until(async () => (await victim.status()) !== undefined, { what: "the frozen worker to be awake" })
      await load(source, makeRecords({ topic, count: 1_000, partitions: 2, prefix: "awake" }))
      await untilMirrored(source, target, places, [victim, other])
      await Promise.all([victim, other].map(stopInOrder))
      const comparison = await untilMirrored(source, target, places)
      assertExact(comparison, count + 1_000)
      assert.deepStrictEqual(comparison.outOfOrder, [])
    })
  }
})
