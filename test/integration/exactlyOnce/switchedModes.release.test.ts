/** Exactly-once between two clusters while a flow changes its mode or its guarantee, judged by librdkafka in read_committed. */
import { assert, it } from "vitest"
import { createTopic } from "../../kit/admin.ts"
import { load, makeRecords } from "../../kit/loader.ts"
import { assertExact, mirrorUntilCaughtUp } from "../../kit/mirror.ts"
import { metric, startFeed, untilMirrored } from "../../kit/mirrorRun.ts"
import type { Config } from "../../kit/onceover.ts"
import { sharedClusters, unique } from "../../kit/shared.ts"
import { startWorker } from "./workers.ts"

const { source, target } = sharedClusters()

it("a flow that switches from share to consumer mode and back loses and duplicates no record", async () => {
  const topic = unique("exact-modes")
  await createTopic(source, topic, { partitions: 2 })
  const flow = (mode: string): Config => ({
    name: topic,
    topics: [topic],
    "group.protocol": mode,
    // Groups of two kinds: neither knows how far the other was.
    "group.id": `${topic}-${mode}`,
    "exactly.once.fallback": "fail",
    "tasks.max": 2
  })
  const places = { topic, targetTopic: `east.${topic}` }
  const feed = await startFeed(source, target, { ...places, partitions: 2, ahead: 2_000 })
  let prevented = 0
  for (const mode of ["share", "consumer", "share"]) {
    const mirror = await startWorker(flow(mode))
    await feed.more(1_500)
    prevented = await metric(mirror, "onceover_duplicates_prevented_total")
    // One is killed: what it had not acknowledged, the other group has never heard of either.
    await mirror.kill(mode === "consumer" ? "SIGKILL" : "SIGTERM")
    await mirror.exited
  }
  const count = await feed.stop()
  await mirrorUntilCaughtUp(source, target, flow("share"))
  assertExact(await untilMirrored(source, target, places), count)
  assert.isAbove(prevented, 0, "the share group comes to what it missed, and the ledger has it")
})

it("a flow that switches from exactly-once to at-least-once and back loses and duplicates no record", async () => {
  const topic = unique("exact-switch")
  await createTopic(source, topic, { partitions: 2 })
  const flow: Config = { name: topic, topics: [topic], "group.protocol": "share", "group.id": topic, "tasks.max": 2 }
  for (const [n, guarantee] of ["exactly-once", "at-least-once", "exactly-once"].entries()) {
    await load(source, makeRecords({ topic, count: 200, partitions: 2, from: 200 * n }))
    await mirrorUntilCaughtUp(source, target, { ...flow, "delivery.guarantee": guarantee })
  }
  assertExact(await untilMirrored(source, target, { topic, targetTopic: `east.${topic}` }), 600)
})
