/** A record that is placed by key is where Kafka's own producers would have put it. */
import { randomBytes } from "node:crypto"
import { assert, it } from "vitest"
import { createTopic } from "../../kit/admin.ts"
import { readTopics } from "../../kit/auditor.ts"
import { loadWithJava } from "../../kit/javaLoader.ts"
import { load } from "../../kit/loader.ts"
import { mirrorUntilCaughtUp } from "../../kit/mirror.ts"
import { mirrorConfig, runOnceover } from "../../kit/onceover.ts"
import { sharedClusters, unique } from "../../kit/shared.ts"

const { source, target } = sharedClusters()

/** Lets the producer choose. */
const ANY_PARTITION = -1
const keys = Array.from({ length: 300 }, (_, n) => randomBytes(1 + n % 30))

const CASES = [
  { partitioning: "key", mode: "share", produce: loadWithJava, fill: load, partitions: 7 },
  { partitioning: "key-crc32", mode: "consumer", produce: load, fill: loadWithJava, partitions: 48 }
]

for (const { fill, mode, partitioning, partitions, produce } of CASES) {
  it(`partitioning: ${partitioning} gives each partition the records of a producer, in each key's order`, async () => {
    const [topic, reference] = [unique("orders"), unique("reference")]
    await createTopic(source, topic, { partitions: 12 })
    for (const name of [`east.${topic}`, reference]) await createTopic(target, name, { partitions })
    const makeRecords = (name: string) =>
      Array.from({ length: 3_000 }, (_, n) => (
        { topic: name, partition: ANY_PARTITION, key: keys[n % keys.length], value: String(n) }
      ))
    await fill(source, makeRecords(topic), { codec: "lz4" })
    await produce(target, makeRecords(reference))

    const flow = { name: topic, topics: [topic], partitioning, "group.protocol": mode, "group.id": unique("group") }
    await mirrorUntilCaughtUp(source, target, flow)

    const readByKey = async (name: string) =>
      Object.groupBy(
        (await readTopics(target, [name])).map((
          { key, partition, value }
        ) => [key.toString("hex"), partition, String(value)]),
        ([key]) => key
      )
    assert.deepStrictEqual(await readByKey(`east.${topic}`), await readByKey(reference))
    const { code } = await runOnceover({ config: mirrorConfig(source, target, flow), args: ["verify"] })
    assert.strictEqual(code, 0)
  })
}
