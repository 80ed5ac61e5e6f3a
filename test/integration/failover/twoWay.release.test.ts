/** MirrorMaker 2's active/active layout: prefixed flows both ways, and consumers that read a topic and the other site's copy of it. */
import { assert, it, onTestFinished } from "vitest"
import { createTopic, listTopics } from "../../kit/admin.ts"
import { identityOf, readTopics } from "../../kit/auditor.ts"
import { committedOffsets, readAsGroup } from "../../kit/groups.ts"
import { startCluster } from "../../kit/kafka.ts"
import { startConsumer } from "../../kit/liveClients.ts"
import { type Bootstrap, load, makeRecords } from "../../kit/loader.ts"
import { type Config, runOnceover, startOnceover } from "../../kit/onceover.ts"
import { sharedClusters, unique } from "../../kit/shared.ts"
import { until } from "../../kit/until.ts"

const { target: west } = sharedClusters()
const PARTITIONS = 2

const succeed = async (config: Config, ...args: ReadonlyArray<string>): Promise<void> => {
  const { code, output } = await runOnceover({ config, args })
  assert.strictEqual(code, 0, output)
}

it("no copy comes back under any alias, and groups resume in west's own topic, also after east has died", async () => {
  const east = await startCluster({ name: "two-way-east" })
  onTestFinished(() => east.stop())
  const [topic, app] = [unique("orders"), unique("app")]
  const [planned, forced] = [`${app}-planned`, `${app}-forced`]
  const produce = (cluster: Bootstrap, prefix: string) =>
    load(cluster, makeRecords({ topic, count: 10, partitions: PARTITIONS, prefix }))
  for (const [cluster, prefix] of [[east, "e"], [west, "w"]] as const) {
    await createTopic(cluster, topic, { partitions: PARTITIONS })
    await produce(cluster, prefix)
  }
  const makeFlow = (source: string, target: string) => ({
    name: `${topic}-from-${source}`,
    "group.id": `${topic}-from-${source}`,
    source,
    target,
    topics: [`.*${topic}`],
    groups: [`${app}.*`],
    "group.protocol": "consumer",
    "tasks.max": 1,
    "refresh.topics.interval.seconds": 1,
    "refresh.groups.interval.seconds": 1,
    "sync.group.offsets.interval.seconds": 1
  })
  const [eastAddress, westAddress] = [east, west].map(({ bootstrap }) => ({ "bootstrap.servers": bootstrap }))
  const [there, back] = [makeFlow("east", "west"), makeFlow("west", "east")]

  // In each site's own file, the other's prefix is unknown.
  await succeed(
    { clusters: { east: eastAddress, here: westAddress }, flows: [{ ...there, target: "here" }] },
    "run",
    "--until-caught-up"
  )
  await succeed(
    { clusters: { west: westAddress, here: eastAddress }, flows: [{ ...back, target: "here" }] },
    "run",
    "--until-caught-up"
  )
  for (const [cluster, copy] of [[east, `west.${topic}`], [west, `east.${topic}`]] as const) {
    const names = [...(await listTopics(cluster)).keys()].filter((name) => name.endsWith(topic))
    assert.sameMembers(names, [topic, copy])
  }

  const config = { clusters: { east: eastAddress, west: westAddress }, flows: [there, back] }
  const mirror = await startOnceover({ config })
  onTestFinished(() => mirror.dispose())
  const wait = (what: string, condition: () => boolean | Promise<boolean>) =>
    until(condition, { timeoutMs: 90_000, what: () => `${what}\n${mirror.output().slice(-3_000)}` })
  // A second transaction gives the copies other offsets than the originals.
  await produce(west, "w2")
  const consumeAll = async (group: string) => {
    for (const [name, count] of [[topic, 10], [`west.${topic}`, 20]] as const) {
      const consumer = await startConsumer(east, name, group)
      await wait(`${group} to read ${name}`, () => consumer.values.length === count).finally(consumer.stop)
    }
  }
  await Promise.all([planned, forced].map(consumeAll))
  await Promise.all([produce(east, "unread-e"), produce(west, "unread-w")])
  await succeed(config, "promote", "--to", "west", "--group", planned)

  const sumOffsets = async (group: string, name: string) => {
    const offsets = await committedOffsets(west, group, [0, 1].map((partition) => ({ topic: name, partition })))
    return offsets.size < PARTITIONS ? 0 : offsets.values().reduce((sum, offset) => sum + offset)
  }
  await wait(
    "the records and offsets on west",
    async () =>
      (await readTopics(west, [`east.${topic}`])).length === 20 && await sumOffsets(forced, `east.${topic}`) >= 10 &&
      await sumOffsets(`onceover-kept:east:${forced}`, topic) === 20
  )
  await east.kill("SIGKILL")
  await succeed(config, "promote", "--to", "west", "--force")

  await Promise.all([planned, forced].map(async (group) => {
    for (const [name, prefix] of [[topic, "unread-w"], [`east.${topic}`, "unread-e"]] as const) {
      const read = (await readAsGroup(west, group, name, PARTITIONS)).map(identityOf)
      assert.sameMembers(read, Array.from({ length: 10 }, (_, n) => `${prefix}:${n}`), `${group} in ${name}`)
    }
  }))
})
