/** Kafka reports a stale start offset for a share group, so the processes must find their position elsewhere. */
import { randomBytes } from "node:crypto"
import { it } from "vitest"
import { createTopic } from "../../kit/admin.ts"
import { load, makeRecords } from "../../kit/loader.ts"
import { mirrorConfig, startOnceover, untilStatus } from "../../kit/onceover.ts"
import { sharedClusters, unique } from "../../kit/shared.ts"

const { source, target } = sharedClusters()

it("both processes show a blocked partition at the rejected record, also after transaction markers", async ({ onTestFinished }) => {
  const topic = unique("position")
  await createTopic(source, topic)
  await createTopic(target, `east.${topic}`, { configs: { "max.message.bytes": "200000" } })
  const flow = { topics: [topic], "group.id": topic, "group.protocol": "share", "sync.topic.configs.enabled": false }
  const both = []
  for (const id of ["a", "b"]) {
    const mirror = await startOnceover({ config: mirrorConfig(source, target, flow, { "instance.id": topic + id }) })
    onTestFinished(() => mirror.dispose())
    await mirror.untilRunning()
    both.push(mirror)
  }
  for (const from of [0, 300, 600]) {
    await load(source, makeRecords({ topic, from, count: 300 }), { transactionalId: topic })
  }
  const [rejected] = await load(source, [{ topic, partition: 0, key: null, value: randomBytes(400_000) }])
  for (const mirror of both) {
    await untilStatus(mirror, ({ partitions: [at] }) => at?.state === "blocked" && at.position === rejected)
  }
})
