/** Accidents on the primary, and an operator's mistakes after them, leave the standby's records alone. */
import { rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { Effect } from "effect"
import { afterAll, assert, it } from "vitest"
import { runWords } from "../../modules/commands/operator.ts"
import { alterTopic, createTopic, deleteRecords, deleteTopics, endOffsets, topicConfigs } from "../../kit/admin.ts"
import { readTopics } from "../../kit/auditor.ts"
import { startCluster } from "../../kit/kafka.ts"
import { type Bootstrap, load, makeRecords } from "../../kit/loader.ts"
import { mirrorConfig, runOnceover } from "../../kit/onceover.ts"
import { makeWorkFolder } from "../../kit/paths.ts"
import { sharedClusters, unique } from "../../kit/shared.ts"

const HOUR = "3600000"
const { source: east, target: west } = sharedClusters()
const folder = makeWorkFolder("only-copy")
afterAll(() => rmSync(folder, { recursive: true }))

const fill = async (cluster: Bootstrap, topic: string, count: number, configs = {}) => {
  await createTopic(cluster, topic, { configs })
  await load(cluster, makeRecords({ topic, count, prefix: unique("record") }))
}

const makeStandby = (topics: ReadonlyArray<string>) => {
  const name = unique("standby")
  const flow = { name, topics, "group.id": name, "group.protocol": "consumer", "replication.policy": "identity" }
  const configOf = (source: Bootstrap) => mirrorConfig(source, west, flow)
  return {
    catchUp: (source: Bootstrap = east) =>
      runOnceover({ config: configOf(source), args: ["run", "--until-caught-up"] }),
    run: async (line: string, expected: number, source: Bootstrap = east) => {
      const file = join(folder, `${name}.yaml`)
      writeFileSync(file, JSON.stringify(configOf(source)))
      const { code, err, out } = await Effect.runPromise(runWords(["onceover", ...line.split(" "), file]))
      assert.strictEqual(code, expected, out + err)
      return out + err
    }
  }
}

it("keeps the copy of a recreated topic compacted, syncs an ordinary retention, and refuses another cluster", async () => {
  const [users, logs] = [unique("users"), unique("logs")]
  const { catchUp, run } = makeStandby([users, logs])
  await fill(east, users, 20, { "cleanup.policy": "compact" })
  await fill(east, logs, 5)
  assert.strictEqual((await catchUp()).code, 0)

  await deleteTopics(east, [users])
  await fill(east, users, 3)
  await alterTopic(east, logs, { "retention.ms": HOUR })
  assert.strictEqual((await catchUp()).code, 0)

  const staging = await startCluster({ name: "staging" })
  try {
    await fill(staging, users, 7, { "retention.ms": HOUR })
    const { code, output } = await catchUp(staging)
    assert.strictEqual(code, 1, output)
    for (const text of [output, await run("promote", 1, staging)]) {
      for (const { clusterId } of [east, staging]) assert.include(text, clusterId)
    }
  } finally {
    await staging.stop()
  }

  // A planned promotion applies every config that is due.
  assert.include(
    await run("promote --json --allow config-deletes-records --allow deleted-records-kept", 0),
    "config-deletes-records"
  )
  assert.strictEqual((await topicConfigs(west, users)).get("cleanup.policy"), "compact")
  assert.strictEqual((await topicConfigs(west, logs)).get("retention.ms"), HOUR)
  assert.lengthOf(await readTopics(west, [users]), 23)
})

it("resumes no promoted topic that its application has recreated, or whose new records have expired", async () => {
  const topics = ["recreated", "expired", "idle"].map(unique)
  const [recreated, expired, idle] = topics
  const { catchUp, run } = makeStandby(topics)
  for (const topic of topics) await fill(east, topic, 10)
  assert.strictEqual((await catchUp()).code, 0)
  await run("promote --force", 0)

  await deleteTopics(west, [recreated])
  await fill(west, recreated, 2)
  await load(west, makeRecords({ topic: expired, count: 1, prefix: "west" }))
  for (const topic of [expired, idle]) await deleteRecords(west, topic, 0, (await endOffsets(west, topic))[0]!)
  for (const topic of [recreated, expired]) {
    assert.include(await run(`resume --topic ${topic}`, 1), "clients have written")
  }
  await run(`resume --topic ${idle}`, 0)
})
