/** On real brokers, `run` does what `check` has announced, and `check` fails where `run` would not mirror. */
import { rmSync } from "node:fs"
import { join } from "node:path"
import { afterAll, assert, beforeAll, describe, it } from "vitest"
import type { CheckReport } from "../../../src/commands/check/check.ts"
import { createTopic, growTopic, listTopics } from "../../kit/admin.ts"
import { readTopics } from "../../kit/auditor.ts"
import { runCli } from "../../kit/cli.ts"
import type { KafkaCluster } from "../../kit/kafka.ts"
import { load } from "../../kit/loader.ts"
import { type Config, mirrorConfig, parseLogs, parseReport, runOnceover, startOnFile } from "../../kit/onceover.ts"
import { makeWorkFolder } from "../../kit/paths.ts"
import { startPolicyCluster } from "../../kit/policyCluster.ts"
import { makeRecords } from "../../kit/records.ts"
import { addLines } from "../../kit/reports.ts"
import { sharedClusters, unique } from "../../kit/shared.ts"
import { FEW_CONFIGS } from "../../modules/kafka/admin/targetPolicy.ts"

const { source, target } = sharedClusters()
const RECORDS = 24

const fillTopic = async (partitions: number): Promise<string> => {
  const topic = unique("orders")
  await createTopic(source, topic, { partitions })
  await load(source, makeRecords({ topic, count: RECORDS, partitions }))
  return topic
}

const check = async (config: Config) => {
  const { code, output } = await runOnceover({ config, args: ["check", "--json"] })
  return { code, output, ...addLines((parseReport(output) as CheckReport).flows[0]!) }
}

const run = (config: Config) => runOnceover({ config, args: ["run", "--until-caught-up"] })

const countRecords = async (cluster: typeof target, topic: string): Promise<number> =>
  (await readTopics(cluster, [topic])).length

describe("a target topic with fewer partitions than its source", () => {
  it("is grown, as check and the log say", async () => {
    const topic = await fillTopic(6)
    await createTopic(target, `east.${topic}`, { partitions: 2 })
    const config = mirrorConfig(source, target, { topics: [topic], "group.id": topic, "failover.enabled": false })
    const checked = await check(config)
    assert.strictEqual(checked.code, 0, checked.output)
    assert.include(checked.changes[0], `east.${topic} on "west" would be grown from 2 to 6 partitions`)
    assert.strictEqual((await listTopics(target)).get(`east.${topic}`), 2)

    const { code, output } = await run(config)
    assert.strictEqual(code, 0, output)
    assert.include(parseLogs(output).map(({ msg }) => msg), checked.changes[0]!.replace("would be", "was"))
    assert.strictEqual(await countRecords(target, `east.${topic}`), RECORDS)
    assert.isEmpty((await check(config)).changes)
  })

  it("fails the check if others use it, until the operator adds the partitions", async () => {
    const topic = await fillTopic(3)
    const live = `east.${topic}`
    await createTopic(target, live)
    await load(target, makeRecords({ topic: live, count: 1 }))
    const config = mirrorConfig(source, target, { topics: [topic], "group.id": topic, "on.target.in.use": "continue" })
    const checked = await check(config)
    assert.strictEqual(checked.code, 1, checked.output)
    assert.include(checked.problems.join(), `--alter --topic ${live} --partitions 3`)

    await growTopic(target, live, 3)
    assert.strictEqual((await check(config)).code, 0)
    const { code, output } = await run(config)
    assert.strictEqual(code, 0, output)
    assert.strictEqual(await countRecords(target, live), RECORDS + 1)
  })
})

/** One broker has both policies. A flow meets the one whose word is in its name, and so in the names of its internal topics. */
describe("a target whose policy rejects internal topics", () => {
  const folder = makeWorkFolder("first-files")
  let hosted: KafkaCluster
  beforeAll(async () => {
    hosted = await startPolicyCluster(FEW_CONFIGS, { rejectedNames: "_.*nameless.*", cappedNames: ".*capped.*" })
  })
  afterAll(async () => {
    rmSync(folder, { recursive: true })
    await hosted?.stop()
  })

  it.each(["capped", "nameless"])("fails check and run alike for a minimal file (%s)", async (policy) => {
    const topic = await fillTopic(2)
    const flow = { name: unique(policy), topics: [topic], "group.id": topic }
    const refusal = /cannot create .*__onceover_offsets_.*POLICY_VIOLATION.*group\.protocol: consumer/
    const checked = await check(mirrorConfig(source, hosted, flow))
    assert.strictEqual(checked.code, 1, checked.output)
    assert.match(checked.problems.join(), refusal)
    const refused = await run(mirrorConfig(source, hosted, flow))
    assert.strictEqual(refused.code, 1, refused.output)
    assert.match(refused.output, refusal)

    const { code, output } = await run(mirrorConfig(source, hosted, { ...flow, "group.protocol": "consumer" }))
    assert.strictEqual(code, 0, output)
    assert.strictEqual(await countRecords(hosted, `east.${topic}`), RECORDS)
  })

  it.each(["capped", "nameless"])("gets a file from init that mirrors (%s)", async (policy) => {
    const topic = await fillTopic(2)
    const file = join(folder, `${policy}.yaml`)
    const clusters = ["--source", source.bootstrap, "--target", hosted.bootstrap, "--target-alias", policy]
    const written = await runCli(["init", ...clusters, "--for", "migration", "--topic", topic, "--out", file])
    assert.strictEqual(written.code, 0, written.err)
    assert.include(written.out + written.err, "at-least-once")
    for (const args of [["check"], ["run", "--until-caught-up"]]) {
      const process = await startOnFile(file, args)
      const { code } = await process.exit().finally(process.dispose)
      assert.strictEqual(code, 0, process.output())
    }
    assert.strictEqual(await countRecords(hosted, topic), RECORDS)
  })
})
