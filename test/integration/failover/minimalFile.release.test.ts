/** A file without any setting for safety, on real brokers: it refuses what would harm an application, and its remedies work. */
import { execFile } from "node:child_process"
import { rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { promisify } from "node:util"
import { afterAll, assert, it } from "vitest"
import type { CheckReport } from "../../../src/commands/check/check.ts"
import type { PromoteReport } from "../../../src/commands/promote/report.ts"
import type { Finding } from "../../../src/flow/findings/finding.ts"
import { listAlternatives } from "../../../src/flow/findings/remedy.ts"
import { createTopic } from "../../kit/admin.ts"
import { identityOf, readTopics } from "../../kit/auditor.ts"
import { runCli } from "../../kit/cli.ts"
import { commitOffsets, committedOffsets } from "../../kit/groups.ts"
import { load, makeRecords } from "../../kit/loader.ts"
import type { Config } from "../../kit/onceover.ts"
import { makeWorkFolder, projectRoot } from "../../kit/paths.ts"
import { sharedClusters, unique } from "../../kit/shared.ts"

const { source: east, target: west } = sharedClusters()
const folder = makeWorkFolder("minimal")
afterAll(() => rmSync(folder, { recursive: true }))

/** Other tests share the clusters, so the flow and its group get the topic's name. */
const writeFile = (topic: string, settings: Config): string => {
  const file = join(folder, `${topic}.yaml`)
  const clusters = { east: { "bootstrap.servers": east.bootstrap }, west: { "bootstrap.servers": west.bootstrap } }
  const names = { name: topic, "group.id": topic, topics: [topic] }
  const flow = { source: "east", target: "west", "replication.policy": "identity", ...names, ...settings }
  writeFileSync(file, JSON.stringify({ clusters, flows: [flow], http: { listen: false } }))
  return file
}

const onceover = async (expected: number, ...args: ReadonlyArray<string>): Promise<string> => {
  const { code, err, out } = await runCli(args, { timeoutMs: 120_000 })
  assert.strictEqual(code, expected, out + err)
  return out
}

const followFirstRemedy = async ({ remedies }: Finding): Promise<void> => {
  for (const { command: [program, ...args] = [] } of listAlternatives(remedies)[0]!) {
    if (program === "onceover") await onceover(0, ...args)
    else if (program !== undefined) {
      await promisify(execFile)(join(projectRoot, "scripts/kafka.sh"), [program.replace(/^kafka-|\.sh$/g, ""), ...args])
    }
  }
}

it.concurrent("promote refuses while a group would skip the records that a test has read on the target", async () => {
  const [topic, group] = [unique("orders"), unique("billing")]
  const at = { topic, partition: 0 }
  await createTopic(east, topic)
  await load(east, makeRecords({ topic, count: 100 }))
  await commitOffsets(east, group, [{ ...at, offset: 20 }])
  const file = writeFile(topic, { groups: [group] })
  await onceover(0, "run", file, "--until-caught-up")
  const copies = await readTopics(west, [topic])
  await commitOffsets(west, group, [{ ...at, offset: copies.at(-1)!.offset + 1 }])

  const [refused] = (JSON.parse(await onceover(1, "promote", file, "--json")) as PromoteReport).flows
  const ahead = refused!.findingDetails.find(({ code }) => code === "group-ahead")!
  assert.include(ahead, { outcome: "stops", records: 80 })

  await followFirstRemedy(ahead)
  await onceover(0, "promote", file)
  const [offset] = (await committedOffsets(west, group, [at])).values()
  assert.deepStrictEqual(
    copies.filter((copy) => copy.offset >= offset!).map(identityOf),
    copies.slice(20).map(identityOf)
  )
})

it.concurrent("a copy in which MirrorMaker 1 has moved keys is left out, and is exact once it is replaced", async () => {
  const topic = unique("users")
  const originals = [...makeRecords({ topic, count: 30, partitions: 3 })].map((one) => ({
    ...one,
    timestamp: Date.now()
  }))
  await Promise.all([east, west].map((cluster) => createTopic(cluster, topic, { partitions: 3 })))
  await load(east, originals)
  await load(west, originals.map((record, n) => ({ ...record, partition: Math.floor(n / 10) })))
  await commitOffsets(east, topic, [0, 1, 2].map((partition) => ({ topic, partition, offset: 10 })))
  await load(east, makeRecords({ topic, count: 30, partitions: 3, prefix: "update" }))
  const file = writeFile(topic, { "group.protocol": "consumer", groups: [unique("none")] })

  await onceover(1, "run", file, "--until-caught-up")
  assert.lengthOf(await readTopics(west, [topic]), 30)

  const [checked] = (JSON.parse(await onceover(1, "check", file, "--json")) as CheckReport).flows
  await followFirstRemedy(checked!.runFindings.find(({ code }) => code === "already-mirrored")!)
  await onceover(0, "run", file, "--until-caught-up")
  const [wanted, found] = await Promise.all([east, west].map(async (cluster) => {
    const records = (await readTopics(cluster, [topic])).toSorted((a, b) => a.partition - b.partition)
    return records.map((record) => `${record.partition} ${identityOf(record)}`)
  }))
  assert.lengthOf(wanted!, 60)
  assert.deepStrictEqual(found, wanted)
  await onceover(0, "verify", file)
})
