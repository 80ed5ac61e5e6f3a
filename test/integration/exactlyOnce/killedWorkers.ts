/** Exactly-once between two clusters while workers die: the ledger's promise, judged by Java's consumer in read_committed. */
import { assert } from "vitest"
import { createTopic } from "../../kit/admin.ts"
import { compare } from "../../kit/compare.ts"
import { assertExact } from "../../kit/mirror.ts"
import { metric, startFeed, untilMirrored } from "../../kit/mirrorRun.ts"
import type { Config } from "../../kit/onceover.ts"
import { JAVA_AUDITOR, JAVASCRIPT_AUDITOR, openProducer } from "../../kit/portableClients.ts"
import { sharedClusters, unique } from "../../kit/shared.ts"
import { startWorker } from "./workers.ts"

/** `settings` choose the flow's kind of group. */
export const assertExactThroughKills = async (settings: Config): Promise<void> => {
  const { source, target } = sharedClusters()
  const topic = unique("exact")
  const targetTopic = `east.${topic}`
  await createTopic(source, topic, { partitions: 3 })
  const flow: Config = {
    name: topic,
    topics: [topic],
    "group.id": unique("exact-group"),
    "exactly.once.fallback": "fail",
    "tasks.max": 2,
    ...settings
  }
  const survivor = await startWorker(flow)
  const binding = (await survivor.status())?.flows[0]?.guarantee
  assert.deepStrictEqual([binding?.effective, binding?.binding], ["exactly-once", "ledger"])
  const producer = openProducer(source)
  const feed = await startFeed(source, target, { topic, targetTopic, partitions: 3, ahead: 4_000, producer })
  const workers = [survivor]
  for (let n = 0; n < 3; n++) {
    const victim = await startWorker(flow)
    workers.push(victim)
    await feed.more(2_000)
    await victim.kill("SIGKILL")
  }
  const count = await feed.stop()
  // Each read by Java starts a JVM, so the other auditor does the waiting.
  await untilMirrored(source, target, { topic, targetTopic }, workers, undefined, JAVASCRIPT_AUDITOR.readTopics)
  const originals = await JAVASCRIPT_AUDITOR.readTopics(source, [topic])
  const copies = await JAVA_AUDITOR.readTopics(target, [targetTopic])
  assertExact(compare(originals, copies, { topic: () => targetTopic }), count)
  assert.isAbove(await metric(survivor, "onceover_transactions_total", { outcome: "committed" }), 0)
}
