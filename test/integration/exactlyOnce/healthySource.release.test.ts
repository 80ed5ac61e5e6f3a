/** A real source that has lost nothing is neither held nor replayed. */
import { join } from "node:path"
import { assert, it, onTestFinished } from "vitest"
import { createTopic, deleteRecords, endOffsets } from "../../kit/admin.ts"
import { identityOf, readTopics, topicNames } from "../../kit/auditor.ts"
import { startCluster } from "../../kit/kafka.ts"
import { load, makeRecords } from "../../kit/loader.ts"
import { type Config, mirrorConfig, runOnceover, startOnceover } from "../../kit/onceover.ts"
import { projectRoot } from "../../kit/paths.ts"
import { sharedClusters, unique } from "../../kit/shared.ts"
import { until } from "../../kit/until.ts"

const { source, target } = sharedClusters()
const ALARM = /was truncated|has lost records|has replaced|replay/

const readIds = async (topic: string) => (await readTopics(target, [`east.${topic}`])).map(identityOf)
const listIds = (topic: string, count: number) => Array.from({ length: count }, (_, n) => `${topic}:${n}`)

it("a purge of mirrored records after a restart of the broker raises no alarm", async () => {
  const east = await startCluster({ name: "purged-source" })
  onTestFinished(() => east.stop())
  const topic = unique("orders")
  const partitions = 80
  await createTopic(east, topic, { partitions })
  // All batches have one timestamp, so the checks must fetch them while the purge goes on.
  const timestamp = Date.now()
  const loadRound = (round: number) =>
    load(
      east,
      makeRecords({ topic, partitions, count: partitions, from: round * partitions, valueBytes: 30_000 })
        .map((record) => ({ ...record, timestamp }))
    )
  await loadRound(0)
  await loadRound(1)
  const mirror = await startOnceover({ config: mirrorConfig(east, target, { topics: [topic], "group.id": topic }) })
  onTestFinished(() => mirror.dispose())
  const awaitCopies = (count: number) =>
    until(
      async () =>
        (await topicNames(target, new RegExp(`^east.${topic}$`))).length > 0 && (await readIds(topic)).length >= count,
      { timeoutMs: 120_000, what: () => `${count} copies\n${mirror.output()}` }
    )
  await awaitCopies(2 * partitions)

  await east.kill("SIGTERM")
  await east.restart()
  await until(() => endOffsets(east, topic).then(() => true, () => false), { what: "the partitions' leader" })
  for (let partition = 0; partition < partitions; partition++) await deleteRecords(east, topic, partition, 2)
  await loadRound(2)
  await awaitCopies(3 * partitions)
  assert.sameMembers(await readIds(topic), listIds(topic, 3 * partitions))
  assert.notMatch(mirror.output(), ALARM)
})

/** Leaves what release 0.7.0 would have stored. */
const removeFingerprints = async (flow: string) => {
  const mapTopic = `__onceover_offsets_${flow}`
  const [end] = await endOffsets(target, mapTopic)
  const mapped = await readTopics(target, [mapTopic])
  assert.isTrue(mapped.some(({ headers }) => headers.length > 0))
  await load(target, mapped.map((record) => ({ ...record, headers: [] })))
  await deleteRecords(target, mapTopic, 0, end!)
  const logs = (await readTopics(target, [`__onceover_control_${flow}`])).filter(({ value }) =>
    value?.includes("lastBatch")
  )
  assert.isNotEmpty(logs)
  await load(
    target,
    logs.map((record) => ({
      ...record,
      value: JSON.stringify({ ...JSON.parse(String(record.value)), lastBatch: undefined })
    }))
  )
}

it("an upgrade replays nothing, although a removed module has changed every copy", async () => {
  const topic = unique("orders")
  await createTopic(source, topic)
  await load(source, makeRecords({ topic, count: 500 }))
  const catchUp = async (settings: Config) => {
    const config = mirrorConfig(source, target, { name: topic, topics: [topic], "group.id": topic, ...settings })
    const { code, output } = await runOnceover({ config, args: ["run", "--until-caught-up"] })
    assert.strictEqual(code, 0, output)
    assert.notMatch(output, ALARM)
  }
  await catchUp({
    transforms: "own",
    "transforms.own.type": "module",
    "transforms.own.path": join(projectRoot, "test/fixtures/backdatingTransform.ts")
  })
  await removeFingerprints(topic)
  await catchUp({})
  assert.deepStrictEqual(await readIds(topic), listIds(topic, 500))
})
