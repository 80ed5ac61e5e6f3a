/** Kafka Streams and Kafka Connect move between two clusters, with the same topic names and default settings. */
import { appendFileSync, existsSync, readFileSync, rmSync } from "node:fs"
import { join } from "node:path"
import { assert, it, onTestFinished } from "vitest"
import { createTopics, endOffsets, startOffsets } from "../../kit/admin.ts"
import { type Applications, buildApplications } from "../../kit/applications.ts"
import { readTopics } from "../../kit/auditor.ts"
import { type KafkaCluster, startClusters } from "../../kit/kafka.ts"
import { load } from "../../kit/loader.ts"
import { mirrorConfig, runOnceover, startOnceover } from "../../kit/onceover.ts"
import { makeWorkFolder } from "../../kit/paths.ts"
import { until } from "../../kit/until.ts"

const PROTOCOLS = ["classic", "streams"]
const GROUPS = ["connect-sink", "count-classic", "count-streams"]
const REPARTITIONS = PROTOCOLS.map((protocol) => `count-${protocol}-words-repartition`)
const WORDS = ["ash", "birch", "cedar", "elm", "fir", "oak", "yew"]
const BROKER = {
  "group.streams.min.heartbeat.interval.ms": "200",
  "group.streams.heartbeat.interval.ms": "500",
  "group.streams.initial.rebalance.delay.ms": "0"
}
const TIMEOUT_MS = 300_000
/** Streams purges its repartition topics only on the cluster where it runs, so either cluster may have more of their records. */
const PURGED_BY_STREAMS = [
  /warning: \[copy-starts-earlier\] .* still has \d+ records of count-\w+-words-repartition-/g,
  /warning: \[copy-starts-later\] .* of count-\w+-words-repartition-.*, because they were deleted before it became the standby(?!, or)/g
]

const readLines = (file: string) => existsSync(file) ? readFileSync(file, "utf8").split("\n").slice(0, -1) : []

it("moves Streams and Connect to west and back exactly, and by force without skipping", async () => {
  const folder = makeWorkFolder("applications")
  const [input, output] = [join(folder, "in.txt"), join(folder, "out.txt")]
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
  const [clusters, start] = await Promise.all([
    startClusters(["east", "west"].map((name) => ({ name, properties: BROKER }))),
    buildApplications(folder)
  ])
  onTestFinished(async () => void await Promise.all(clusters.map((cluster) => cluster.stop())))
  const [east, west] = clusters as [KafkaCluster, KafkaCluster]
  const totalTopics = PROTOCOLS.map((protocol) => `totals-${protocol}`)
  await createTopics(east, [
    { topic: "lines", partitions: 1 },
    ...["sentences", ...totalTopics].map((topic) => ({ topic, partitions: 2 }))
  ])
  const config = {
    ...mirrorConfig(east, west, {}),
    flows: [{ source: "east", target: "west", "replication.policy": "identity" }]
  }
  let service = await startOnceover({ config })
  onTestFinished(() => service.dispose())

  const command = async (args: ReadonlyArray<string>, code = 0): Promise<string> => {
    const end = await runOnceover({ config, args, timeoutMs: TIMEOUT_MS })
    assert.strictEqual(end.code, code, `${args.join(" ")}\n${end.output}\n${service.output().slice(-4_000)}`)
    return end.output
  }

  let running: Applications | undefined
  onTestFinished(() => running?.kill())
  /** Follows the checklist of `promote`. */
  const startOn = async (cluster: KafkaCluster): Promise<Applications> => {
    rmSync(join(folder, "state"), { recursive: true, force: true })
    return running = await start(cluster)
  }

  const lines: Array<string> = []
  const totals = new Map<string, number>()
  /** The sentences repeat, so the repartition topics have many equal records. */
  const addSentences = (cluster: KafkaCluster, count: number) => {
    const sentences = Array.from({ length: count }, (_, n) => [n % 7, n % 3, n % 2].map((at) => WORDS[at]!))
    for (const word of sentences.flat()) totals.set(word, (totals.get(word) ?? 0) + 1)
    return load(
      cluster,
      sentences.map((words, n) => ({ topic: "sentences", partition: n % 2, value: words.join(" ") }))
    )
  }
  const makeLines = (count: number) => Array.from({ length: count }, () => lines[lines.length] = `line ${lines.length}`)
  const addInput = (cluster: KafkaCluster, count: number) => {
    appendFileSync(input, makeLines(count).map((line) => `${line}\n`).join(""))
    return addSentences(cluster, count)
  }
  /** Input that the stopped applications have not read, so each group lags when it moves. */
  const addBacklog = async (cluster: KafkaCluster) => {
    await load(cluster, makeLines(30).map((value) => ({ topic: "lines", partition: 0, value })))
    await addSentences(cluster, 30)
  }

  const readTotals = async (cluster: KafkaCluster) => {
    const records = await readTopics(cluster, totalTopics)
    return totalTopics.map((name) =>
      new Map(
        records.filter(({ topic }) => topic === name).map(({ key, value }) => [String(key), Number(String(value))])
      )
    )
  }
  const untilProcessed = async (cluster: KafkaCluster) => {
    let found: ReadonlyArray<ReadonlyMap<string, number>> = []
    await until(async () => {
      if (!new Set(readLines(output)).isSupersetOf(new Set(lines))) return false
      found = await readTotals(cluster)
      return found.every((counts) => [...totals].every(([word, total]) => (counts.get(word) ?? 0) >= total))
    }, {
      timeoutMs: TIMEOUT_MS,
      everyMs: 500,
      what: () =>
        `${lines.length} lines and ${[...totals]} on ${cluster.name}; found ${readLines(output).length} and ${
          found.map((counts) => [...counts]).join(" / ")
        }\n${running?.output()}\n${service.output().slice(-4_000)}`
    })
  }
  const stopAndAssertExact = async (cluster: KafkaCluster) => {
    await running?.stop()
    assert.deepStrictEqual(readLines(output), lines)
    assert.deepStrictEqual(await readTotals(cluster), [totals, totals])
  }
  /** Streams purges when it commits, so it gets input until it has deleted records that are written from now on. */
  const untilPurged = async (cluster: KafkaCluster) => {
    const ends = await Promise.all(REPARTITIONS.map((topic) => endOffsets(cluster, topic)))
    await until(async () => {
      await addSentences(cluster, 14)
      const starts = await Promise.all(REPARTITIONS.map((topic) => startOffsets(cluster, topic)))
      return starts.flat().every((start, n) => start > ends.flat()[n]! + 2)
    }, { timeoutMs: TIMEOUT_MS, everyMs: 1_000, what: () => `a purge on ${cluster.name}\n${running?.output()}` })
    await untilProcessed(cluster)
  }
  const assertMoved = (report: string) => {
    assert.match(report, new RegExp(`3 groups .*: ${GROUPS.join(", ")}\n`))
    const withoutPurges = PURGED_BY_STREAMS.reduce((text, warning) => text.replaceAll(warning, ""), report)
    // A forced promotion always warns that it could not list the source.
    assert.notMatch(withoutPurges, /(?:problem|risk|warning): (?!\[source-not-read\])|left behind/, report)
    assert.include(report, "state.dir")
  }

  await addInput(east, 400)
  const first = await startOn(east)
  const file = "org.apache.kafka.connect.file.FileStream"
  await first.createConnector("source", { "connector.class": `${file}SourceConnector`, file: input, topic: "lines" })
  await first.createConnector("sink", { "connector.class": `${file}SinkConnector`, file: output, topics: "lines" })
  await untilProcessed(east)
  const refusal = await command(["promote", "--dry-run"], 1)
  for (const group of GROUPS) assert.include(refusal, `group ${group} is still active on "east"`)
  await service.kill("SIGTERM")
  await service.exit()
  await service.dispose()
  await untilPurged(east)
  service = await startOnceover({ config })
  await service.untilRunning(TIMEOUT_MS)

  const waiting = await startOnceover({ config, args: ["promote", "--wait"] })
  onTestFinished(waiting.dispose)
  await until(() => /waiting for the clients|problem:/.test(waiting.output()), {
    timeoutMs: TIMEOUT_MS,
    what: waiting.output
  })
  await untilPurged(east)
  await stopAndAssertExact(east)
  assert.strictEqual((await waiting.exit(TIMEOUT_MS)).code, 0, waiting.output())
  assertMoved(waiting.output())

  await addInput(west, 300)
  await startOn(west)
  await untilProcessed(west)
  await untilPurged(west)
  await command(["reverse"])
  await addInput(west, 100)
  await untilProcessed(west)
  await stopAndAssertExact(west)
  await addBacklog(west)
  assertMoved(await command(["promote", "--to", "east"]))

  await command(["reverse"])
  await addInput(east, 200)
  await startOn(east)
  await untilProcessed(east)
  await stopAndAssertExact(east)

  await addBacklog(east)
  // Only if the flow has caught up do the results have to be exact.
  await until(async () => {
    if ((await runOnceover({ config, args: ["verify"] })).code !== 0) return false
    const { code, output } = await runOnceover({ config, args: ["offsets list"] })
    return code === 0 && !output.includes("not committed yet")
  }, { timeoutMs: TIMEOUT_MS, what: "west to have the backlog and the groups' offsets" })
  await east.kill("SIGKILL")
  assertMoved(await command(["promote", "--force", "--to", "west"]))
  await addInput(west, 100)
  await startOn(west)
  await untilProcessed(west)
  await stopAndAssertExact(west)
  assert.notMatch(service.output(), /deleted before|no longer has/)
})
