/** The manual's way to seek by time in an old backlog, run by a shell as it is written, with Kafka's own tool. */
import { execFile } from "node:child_process"
import { readFileSync, rmSync, writeFileSync } from "node:fs"
import { dirname, join } from "node:path"
import { promisify } from "node:util"
import { assert, it, onTestFinished } from "vitest"
import { formatWords } from "../../../src/flow/findings/commandText.ts"
import { createTopic } from "../../kit/admin.ts"
import { readTopics } from "../../kit/auditor.ts"
import { jdkCommand } from "../../kit/broker.ts"
import { runCli } from "../../kit/cli.ts"
import { committedOffsets } from "../../kit/groups.ts"
import { clientsJar } from "../../kit/kafkaMessages.ts"
import { load } from "../../kit/loader.ts"
import { mirrorConfig } from "../../kit/onceover.ts"
import { makeWorkFolder, projectRoot } from "../../kit/paths.ts"
import { sharedClusters, unique } from "../../kit/shared.ts"

const { source, target } = sharedClusters()
const DAY_MS = 86_400_000
const TOOL = "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand"

const readAdvice = (): string => {
  const page = readFileSync(join(projectRoot, "docs/reference/mirrored.md"), "utf8")
  return [...page.matchAll(/^```sh\n([^]*?)^```/gm)].find(([, block]) => block.includes("--to-datetime"))![1]
}

it("puts a group at the first record of that time", async () => {
  const [topic, group, name] = [unique("orders"), unique("billing"), unique("seek")]
  await createTopic(source, topic, { partitions: 1 })
  const firstMs = Date.now() - 2 * DAY_MS
  for (const round of [0, 1, 2]) {
    const records = Array.from({ length: 100 }, (_, n) => 100 * round + n)
    await load(source, records.map((n) => ({ topic, partition: 0, value: `${n}`, timestamp: firstMs + 1000 * n })))
  }
  const folder = makeWorkFolder("seek")
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const file = join(folder, "onceover.yaml")
  const flow = {
    name,
    topics: [topic],
    "group.id": name,
    "replication.policy": "identity",
    "group.protocol": "consumer"
  }
  writeFileSync(file, JSON.stringify(mirrorConfig(source, target, flow, { http: { listen: false } })))
  const mirrored = await runCli(["run", file, "--until-caught-up"], { timeoutMs: 120_000 })
  assert.strictEqual(mirrored.code, 0, mirrored.out + mirrored.err)

  const java = [jdkCommand("java"), "-XX:TieredStopAtLevel=1", "-cp", `${dirname(clientsJar())}/*`, TOOL]
  const script = readAdvice()
    .replace("east:9092", source.bootstrap)
    .replace("west:9092", target.bootstrap)
    .replace("--topic orders", `--topic ${topic}`)
    .replaceAll("--group billing", `--group ${group}`)
    .replace(/(?<=--to-datetime )\S+/, new Date(firstMs + 290_000).toISOString().slice(0, -1))
    .replaceAll(/^kafka-consumer-groups\.sh/gm, formatWords(java))
    .replace(/^onceover/m, formatWords([join(projectRoot, "bin/onceover")]))
  await promisify(execFile)("sh", ["-ec", script], { cwd: folder })

  const [next] = (await committedOffsets(target, group, [{ topic, partition: 0 }])).values()
  const unread = (await readTopics(target, [topic])).filter(({ offset }) => offset >= next)
  assert.deepStrictEqual(unread.map(({ value }) => Number(value)), Array.from({ length: 10 }, (_, n) => 290 + n))
})
