/** Released versions of Apache Kafka, each as source and as target. */
import { assert, describe, it } from "vitest"
import { startCluster } from "../kit/kafka.ts"
import { load, makeRecords, openLoader } from "../kit/loader.ts"
import { assertOrdered, judge } from "../kit/mirror.ts"
import { mirrorConfig } from "../kit/onceover.ts"
import { versions } from "../kit/paths.ts"
import { sharedClusters, unique } from "../kit/shared.ts"
import { CONSUMER_MODE, createTopic, migrate, succeeds, testWithoutShareGroups, useCluster } from "./scenario.ts"

const older = [...versions.kafkaTested, versions.kafkaZooKeeper, versions.kafkaOld]
  .toSorted((a, b) => a.localeCompare(b, "en", { numeric: true }))

describe.each(older)("Kafka %s", (version) => {
  testWithoutShareGroups(version)
})

describe(`Kafka ${versions.kafkaFirstShare}`, () => {
  const version = versions.kafkaFirstShare
  // In this version, a group cannot have its own limit.
  const properties = { "group.share.partition.max.record.locks": "500" }
  const cluster = useCluster(() => startCluster({ name: version, version, properties }))
  it("as target", () => migrate(sharedClusters().source, cluster))
  it("as source in share mode", () => migrate(cluster, sharedClusters().target))
  it("as source in consumer mode", () => migrate(cluster, sharedClusters().target, CONSUMER_MODE))

  it("as source, gets past more aborted records than the broker allows record locks", async () => {
    const [topic, { target }] = [unique("aborted"), sharedClusters()]
    const config = mirrorConfig(cluster, target, { topics: [topic], "group.id": topic })
    await createTopic(cluster, topic)
    await load(cluster, makeRecords({ topic, count: 10 }))
    const output = await succeeds(config, "run", "--until-caught-up")
    assert.notInclude(output, "locks cannot be renewed")
    assert.match(output, /is 500, not 4000 .* set group\.share\.partition\.max\.record\.locks/)
    const loader = await openLoader(cluster, { transactionalId: topic })
    await loader.begin()
    await loader.send(makeRecords({ topic, count: 900, prefix: "aborted" }))
    await loader.abort()
    await loader.close()
    await load(cluster, makeRecords({ topic, count: 10, from: 10 }))
    assert.include(await succeeds(config, "run", "--until-caught-up"), `moved share group ${topic}`)
    assertOrdered((await judge(cluster, target, [topic])).comparison, 20)
  })
})

describe(`Kafka ${versions.kafka}`, () => {
  const { source, target } = sharedClusters()
  it("as source and target in share mode", () => migrate(source, target))
  it("as source and target in consumer mode", () => migrate(source, target, CONSUMER_MODE))
})
