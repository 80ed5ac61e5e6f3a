/** Files that rely on the defaults, upgraded under load from the last release that had the unsafe ones. */
import { rmSync } from "node:fs"
import { afterAll, assert, beforeAll, it, type TestContext } from "vitest"
import { createTopics } from "../../kit/admin.ts"
import { identityOf, readTopics } from "../../kit/auditor.ts"
import { DEFAULT_TIMEOUTS } from "../../kit/brokerProperties.ts"
import { compare, describeComparison } from "../../kit/compare.ts"
import { type KafkaCluster, startClusters } from "../../kit/kafka.ts"
import { load, makeRecords } from "../../kit/loader.ts"
import { untilMirrored } from "../../kit/mirrorRun.ts"
import { type Onceover, runOnceover, startOnceover, type StartOptions } from "../../kit/onceover.ts"
import { makeWorkFolder } from "../../kit/paths.ts"
import { buildRelease } from "../../kit/releases.ts"
import { expectProgress, startLoad, WAIT } from "./steadyLoad.ts"

const partitions = 2
const FOREIGN = "foreign"

const folder = makeWorkFolder("defaults")
let earlier: string
let east: KafkaCluster
let west: KafkaCluster

beforeAll(async () => {
  earlier = await buildRelease("0.11.0", folder)
  const options = ["defaults-east", "defaults-west"].map((name) => ({ name, properties: DEFAULT_TIMEOUTS }))
  ;[east, west] = await startClusters(options) as [KafkaCluster, KafkaCluster]
})
afterAll(async () => {
  await Promise.all([east?.stop(), west?.stop()])
  rmSync(folder, { recursive: true, force: true })
})

const create = (cluster: KafkaCluster, topics: ReadonlyArray<string>) =>
  createTopics(cluster, topics.map((topic) => ({ topic, partitions })))

/** Starts two processes of the earlier release. */
const startService = async (file: StartOptions, { onTestFinished }: TestContext) => {
  const start = async (options: StartOptions): Promise<Onceover> => {
    const process = await startOnceover(options)
    onTestFinished(() => process.dispose())
    await process.untilRunning(WAIT.timeoutMs)
    return process
  }
  const processes = [await start({ ...file, program: earlier }), await start({ ...file, program: earlier })]
  /** Restarts one process at a time with this release. */
  const restart = async (options: StartOptions): Promise<void> => {
    for (const [index, process] of processes.entries()) {
      await Promise.all(processes.map(expectProgress))
      await process.kill("SIGTERM")
      assert.strictEqual((await process.exit()).code, 0, process.output())
      processes[index] = await start(options)
    }
    await Promise.all(processes.map(expectProgress))
  }
  const expectExactCopy = async (topic: string, targetTopic: string): Promise<void> => {
    await untilMirrored(east, west, { topic, targetTopic }, processes)
    const originals = await readTopics(east, [topic])
    const copies = (await readTopics(west, [targetTopic])).filter((one) => !identityOf(one).startsWith(FOREIGN))
    const comparison = compare(originals, copies, { topic: () => targetTopic })
    assert.strictEqual(describeComparison(comparison), `source ${originals.length}, target ${originals.length}`, topic)
  }
  return { restart, expectExactCopy }
}

it.concurrent("a minimal file leaves out only a topic that others write, until it has the changelog's line", async (context) => {
  const topics = ["shop-orders", "shop-prepared", "shop-merged"]
  await create(east, topics)
  await create(west, ["east.shop-prepared", "east.shop-merged"])
  await load(west, makeRecords({ topic: "east.shop-merged", count: 10, prefix: FOREIGN }))
  const clusters = { east: { "bootstrap.servers": east.bootstrap }, west: { "bootstrap.servers": west.bootstrap } }
  const flow = { source: "east", target: "west", topics: ["shop-.*"] }
  const config = { clusters, flows: [flow] }
  const stopLoad = await startLoad(east, topics, partitions)
  context.onTestFinished(stopLoad)
  const { expectExactCopy, restart } = await startService({ config }, context)

  const { code, output } = await runOnceover({ config, args: ["check"] })
  assert.strictEqual(code, 1, output)
  assert.match(output, /shop-merged is not mirrored.*on\.target\.in\.use: continue/s)

  await restart({ config })
  await load(east, makeRecords({ topic: "shop-merged", count: 1, prefix: "waiting" }))
  const next = await runOnceover({ config, args: ["verify", "--topic", "shop-orders", "--topic", "shop-prepared"] })
  assert.strictEqual(next.code, 0, next.output)
  assert.notInclude((await readTopics(west, ["east.shop-merged"])).map(identityOf), "waiting:0")

  await restart({ config: { clusters, flows: [{ ...flow, "on.target.in.use": "continue" }] } })
  await stopLoad()
  for (const topic of topics) await expectExactCopy(topic, `east.${topic}`)
})

it.concurrent("a MirrorMaker file continues every topic, also one that it would no longer start", async (context) => {
  const topics = ["hr-staff", "hr-payroll-internal"]
  const offsetsTopic = "mm2-offsets.a.internal"
  await create(east, topics)
  await create(west, ["a.hr-staff", offsetsTopic])
  const timestamp = Date.now()
  const copied = [...makeRecords({ topic: "hr-staff", count: 10, prefix: "copied" })].map((one) => ({
    ...one,
    timestamp
  }))
  await load(east, copied)
  const key = JSON.stringify(["MirrorSourceConnector", { cluster: "a", partition: 0, topic: "hr-staff" }])
  await load(west, [
    ...copied.map((record) => ({ ...record, topic: "a.hr-staff" })),
    { topic: offsetsTopic, partition: 0, key, value: JSON.stringify({ offset: 9 }) }
  ])
  const config = (listen: string) =>
    [
      "clusters = a, b",
      `a.bootstrap.servers = ${east.bootstrap}`,
      `b.bootstrap.servers = ${west.bootstrap}`,
      "a->b.enabled = true",
      "a->b.topics = hr-.*",
      `http.listen = ${listen}`
    ].join("\n")
  const file = { config, file: "mm2.properties" }
  const stopLoad = await startLoad(east, topics, partitions)
  context.onTestFinished(stopLoad)
  const { expectExactCopy, restart } = await startService(file, context)

  const { code, output } = await runOnceover({ ...file, args: ["check"] })
  assert.strictEqual(code, 0, output)
  await restart(file)
  await stopLoad()
  for (const topic of topics) await expectExactCopy(topic, `a.${topic}`)
})
