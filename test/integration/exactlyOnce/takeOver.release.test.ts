/** Take-overs on a real broker with the documented ACLs. Its sessions last an hour, so nothing else moves a partition. */
import { rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { afterAll, assert, beforeAll, it } from "vitest"
import { markerOf } from "../../fixtures/blockingTransform.ts"
import { allow, authorizer, type Permission } from "../../kit/acls.ts"
import { createTopic, untilSettled } from "../../kit/admin.ts"
import { type KafkaCluster, startCluster } from "../../kit/kafka.ts"
import { load, makeRecords } from "../../kit/loader.ts"
import { assertExact } from "../../kit/mirror.ts"
import { metric, untilMirrored } from "../../kit/mirrorRun.ts"
import { type Onceover, startOnceover } from "../../kit/onceover.ts"
import { projectRoot } from "../../kit/paths.ts"
import { until } from "../../kit/until.ts"

const HOUR = "3600000"
const PARTITIONS = 4
const onTopic = (name: string, ...operations: ReadonlyArray<Permission[0]>) =>
  operations.map((operation): Permission => [operation, "TOPIC", name])

let kafka: KafkaCluster
beforeAll(async () => {
  kafka = await startCluster({
    name: "take-over",
    listeners: [{ name: "SASL", protocol: "SASL_PLAINTEXT" }],
    properties: {
      ...authorizer,
      "listener.name.sasl.sasl.enabled.mechanisms": "PLAIN",
      "listener.name.sasl.plain.sasl.jaas.config":
        `org.apache.kafka.common.security.plain.PlainLoginModule required user_mirror="secret";`,
      "group.share.session.timeout.ms": HOUR,
      "group.share.max.session.timeout.ms": HOUR,
      "group.consumer.session.timeout.ms": HOUR,
      "group.consumer.max.session.timeout.ms": HOUR
    }
  })
  await allow(kafka, "mirror", [
    ...onTopic("orders-*", "READ", "DESCRIBE_CONFIGS"),
    ...onTopic("east.*", "CREATE", "WRITE", "READ", "ALTER", "ALTER_CONFIGS"),
    ...onTopic("__onceover_*", "CREATE", "READ", "WRITE", "DELETE", "ALTER_CONFIGS"),
    ["READ", "GROUP", "orders-*"],
    ["ALTER_CONFIGS", "GROUP", "orders-share"],
    ["READ", "GROUP", "__onceover_control_*"],
    ["WRITE", "TRANSACTIONAL_ID", "onceover.*"]
  ])
})
afterAll(() => kafka.stop())

it.concurrent.for(["share", "consumer"])(
  "in %s mode, the copy is exact after take-overs from a blocked process and from a killed one",
  async (mode, { onTestFinished }) => {
    const topic = `orders-${mode}`
    const topics = { topic, targetTopic: `east.${topic}` }
    await createTopic(kafka, topic, { partitions: PARTITIONS })
    const login = {
      "bootstrap.servers": kafka.listeners["SASL"] as string,
      "security.protocol": "SASL_PLAINTEXT",
      "sasl.mechanism": "PLAIN",
      "sasl.username": "mirror",
      "sasl.password": "secret"
    }
    const flow = {
      name: topic,
      source: "east",
      target: "west",
      topics: [topic],
      "group.id": topic,
      "group.protocol": mode,
      "exactly.once.fallback": "fail",
      "sync.topic.acls.enabled": false,
      transforms: "block",
      "transforms.block.type": "module",
      "transforms.block.path": join(projectRoot, "test/fixtures/blockingTransform.ts")
    }
    let count = 0
    const loadUntil = (what: string, condition: () => boolean | Promise<boolean>) =>
      until(async () => {
        await load(kafka, makeRecords({ topic, count: 20, from: count, partitions: PARTITIONS }))
        count += 20
        return condition()
      }, { what, everyMs: 500, timeoutMs: 90_000 })
    const untilWorking = async (mirror: Onceover): Promise<void> => {
      const countCalls = () => metric(mirror, "onceover_transform_seconds_count")
      const before = await countCalls()
      await loadUntil("calls of the transform", async () => await countCalls() > before)
    }
    const start = async (instance: string): Promise<Onceover> => {
      const config = { clusters: { east: login, west: login }, "instance.id": instance, flows: [flow] }
      const mirror = await startOnceover({ config })
      onTestFinished(() => {
        rmSync(markerOf(mirror.pid), { force: true })
        return mirror.dispose()
      })
      await mirror.untilRunning()
      await untilWorking(mirror)
      return mirror
    }
    const a = await start("a")
    const b = await start("b")

    writeFileSync(markerOf(a.pid), "")
    await loadUntil("the take-over", () => b.output().includes("took over from the unresponsive instance a"))
    await untilMirrored(kafka, kafka, topics, [b])
    rmSync(markerOf(a.pid))
    await loadUntil("the warning", () => a.output().includes("has taken over this process's partitions"))
    await untilWorking(a)

    await b.kill("SIGKILL")
    const running = [a, await start("b")]
    await untilMirrored(kafka, kafka, topics, running)
    await untilSettled(kafka, [topics.targetTopic])
    const comparison = await untilMirrored(kafka, kafka, topics, running)
    assertExact(comparison, count)
    assert.deepStrictEqual(comparison.outOfOrder, [])
  }
)
