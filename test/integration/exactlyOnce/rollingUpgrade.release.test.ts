/** Follows docs/guides/upgrading.md under load, with two processes of the previous release and the file that its `init` writes. */
import { execFile } from "node:child_process"
import { readFileSync, rmSync } from "node:fs"
import { join } from "node:path"
import { promisify } from "node:util"
import { afterAll, assert, beforeAll, it } from "vitest"
import { parse } from "yaml"
import type { StatusInput } from "../../../src/metrics/status.ts"
import { createTopic } from "../../kit/admin.ts"
import { type AuditRecord, identityOf, readTopics } from "../../kit/auditor.ts"
import { DEFAULT_TIMEOUTS } from "../../kit/brokerProperties.ts"
import { runCli } from "../../kit/cli.ts"
import { compare, describeComparison } from "../../kit/compare.ts"
import { commitOffsets, committedOffsets } from "../../kit/groups.ts"
import { type KafkaCluster, startClusters } from "../../kit/kafka.ts"
import { load, makeRecords } from "../../kit/loader.ts"
import { untilMirrored } from "../../kit/mirrorRun.ts"
import { unique } from "../../kit/names.ts"
import { type Config, type Onceover, runOnceover, startOnceover } from "../../kit/onceover.ts"
import { makeWorkFolder, projectRoot } from "../../kit/paths.ts"
import { buildRelease, PREVIOUS_RELEASE } from "../../kit/releases.ts"
import { until } from "../../kit/until.ts"
import { expectProgress, startLoad, WAIT } from "./steadyLoad.ts"

const CURRENT = join(projectRoot, "bin/onceover")
const ALARM = /was truncated|has lost records|has replaced|replay/

/** During the restarts, partitions 0 to 3 get records, 4 is idle, and 5 is empty. So any half has a busy one. */
const BUSY_PARTITIONS = 4
const NON_EMPTY_PARTITIONS = 5
const PARTITIONS = 6

const TRANSFORM = {
  transforms: "own",
  "transforms.own.type": "module",
  "transforms.own.path": join(projectRoot, "test/fixtures/backdatingTransform.ts")
}

const toExpectedCopy = (record: AuditRecord): AuditRecord => ({
  ...record,
  value: Buffer.from("*"),
  timestamp: record.timestamp - 60_000
})

const folder = makeWorkFolder("upgrade")
let earlier: string
let east: KafkaCluster
let west: KafkaCluster

beforeAll(async () => {
  earlier = await buildRelease(PREVIOUS_RELEASE, folder)
  const options = ["upgrade-east", "upgrade-west"].map((name) => ({ name, properties: DEFAULT_TIMEOUTS }))
  ;[east, west] = await startClusters(options) as [KafkaCluster, KafkaCluster]
})
afterAll(async () => {
  await Promise.all([east?.stop(), west?.stop()])
  rmSync(folder, { recursive: true, force: true })
})

// The applications

/** Commits the middle of each partition on the source, and waits until the group would resume at the same records on the target. */
const expectGroupSync = async (topic: string): Promise<void> => {
  const group = `${topic}-billing`
  const byPartition = Map.groupBy(await readTopics(east, [topic]), ({ partition }) => partition)
  const next = [...byPartition.values()].map((records) => records[Math.floor(records.length / 2)]!)
  const parts = next.map(({ partition }) => ({ topic, partition }))
  await commitOffsets(east, group, next.map(({ offset, partition }) => ({ topic, partition, offset })))
  const copies = await readTopics(west, [topic])
  await until(async () => {
    const offsets = await committedOffsets(west, group, parts)
    const resumed = parts.flatMap(({ partition }) => {
      const committed = offsets.get(`${topic}-${partition}`) ?? Infinity
      return copies.find((copy) => copy.partition === partition && copy.offset >= committed) ?? []
    })
    assert.deepStrictEqual(resumed.map(identityOf), next.map(identityOf))
    return true
  }, { ...WAIT, what: `group ${group} to be synced` })
}

const expectExactCopy = async (topic: string, processes: ReadonlyArray<Onceover>): Promise<void> => {
  await untilMirrored(east, west, { topic, targetTopic: topic }, processes)
  const expected = (await readTopics(east, [topic])).map(toExpectedCopy)
  const comparison = compare(expected, await readTopics(west, [topic]))
  assert.strictEqual(describeComparison(comparison), `source ${expected.length}, target ${expected.length}`)
}

// The operator

/** `init` chooses the mode by round-trip times, which a busy machine distorts. The flows share clusters, so each gets its own names. */
const writeFirstFile = async (program: string, topic: string, mode: string): Promise<Config> => {
  const file = join(folder, `${topic}.yaml`)
  const clusters = ["--source", east.bootstrap, "--target", west.bootstrap]
  await promisify(execFile)(program, ["init", ...clusters, "--for", "recovery", "--topic", topic, "--out", file])
  const config = parse(readFileSync(file, "utf8"))
  const names = { name: topic, "group.id": `onceover-${topic}` }
  return { ...config, flows: [{ ...config.flows[0], ...TRANSFORM, ...names, "group.protocol": mode }] }
}

const expectSuccess = async (program: string, command: string, config: Config): Promise<void> => {
  const { code, output } = await runOnceover({ program, config, args: [command] })
  assert.strictEqual(code, 0, output)
}

const expectHealthyStatus = async (process: Onceover): Promise<void> => {
  const sinceMs = Date.now()
  let flow: StatusInput["flows"][number] | undefined
  await until(async () => {
    flow = (JSON.parse((await process.get("/status")).body) as StatusInput).flows[0]!
    const { failover, partitions } = flow
    return failover?.ready === true && Date.parse(failover.at) > sinceMs && partitions.every(({ lag }) => lag === 0)
  }, { ...WAIT, what: () => `a ready flow without lag: ${JSON.stringify(flow)}` })
  const { code, err, out } = await runCli(["status", "--url", process.url, "--json"])
  assert.strictEqual(code, 0, out + err)
  const { guarantee, partitions, summary } = (JSON.parse(out) as StatusInput).flows[0]!
  assert.strictEqual(guarantee.effective, "exactly-once")
  assert.deepStrictEqual(partitions.map(({ state }) => state), Array(PARTITIONS).fill("running"), out)
  assert.deepStrictEqual(summary?.causes, [], out)
}

it.concurrent.for(["share", "consumer"])(
  "a rolling upgrade and its rollback in %s mode lose, duplicate and hold nothing",
  async (mode, { onTestFinished }) => {
    const topic = unique("orders")
    await createTopic(east, topic, { partitions: PARTITIONS })
    await load(east, makeRecords({ topic, partitions: NON_EMPTY_PARTITIONS, count: 500, prefix: "before" }))
    const config = await writeFirstFile(earlier, topic, mode)

    const started: Array<Onceover> = []
    const start = async (program: string) => {
      const process = await startOnceover({ program, config })
      started.push(process)
      onTestFinished(() => process.dispose())
      await process.untilRunning(WAIT.timeoutMs)
      return process
    }
    const processes = [await start(earlier), await start(earlier)]
    const restartWith = async (program: string) => {
      await expectSuccess(program, "check", config)
      for (const [index, process] of processes.entries()) {
        await process.kill("SIGTERM")
        assert.strictEqual((await process.exit()).code, 0, process.output())
        processes[index] = await start(program)
        await Promise.all(processes.map(expectProgress))
      }
    }
    await expectExactCopy(topic, processes)
    await expectGroupSync(topic)

    const stopLoad = await startLoad(east, [topic], BUSY_PARTITIONS)
    onTestFinished(stopLoad)
    await Promise.all(processes.map(expectProgress))
    for (const program of [CURRENT, earlier, CURRENT]) await restartWith(program)
    await stopLoad()

    // A partition that is held shows it only once it has new records.
    await load(east, makeRecords({ topic, partitions: PARTITIONS, count: 60, prefix: "after" }))
    await untilMirrored(east, west, { topic, targetTopic: topic }, processes)
    await Promise.all([expectGroupSync(topic), ...processes.map(expectHealthyStatus)])
    await expectSuccess(CURRENT, "verify", config)
    await expectExactCopy(topic, processes)
    for (const process of started) assert.notMatch(process.output(), ALARM)
  }
)
