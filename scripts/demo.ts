/**
 * `npm run demo`: two workers mirror a stream of 100,000 records between two Kafka clusters through a share group. Each worker in turn
 * is killed with SIGKILL during an open transaction and restarted. An independent client then audits the target. The exit code is 0
 * only if the effective guarantee held.
 *
 * `--kafka=embedded` uses in-process clusters, which need no Java. `--keep` leaves the clusters running until Ctrl-C, for experiments.
 *
 * The demo listens only on loopback and writes only to .work. It cleans up when it ends, including after Ctrl-C.
 */
import { existsSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { Effect } from "effect"
import { stringify } from "yaml"
import { alterGroupOffsets } from "../src/kafka/admin/groups.ts"
import { makeCluster } from "../src/kafka/wire/client/clusterClient.ts"
import { createTopics, endOffsets, listTopics, untilSettled } from "../test/kit/admin.ts"
import { compare, type Comparison } from "../test/kit/compare.ts"
import type { Bootstrap } from "../test/kit/loader.ts"
import { type Config, type FlowState, type Onceover, startOnceover } from "../test/kit/onceover.ts"
import { projectRoot } from "../test/kit/paths.ts"
import { makeRecords } from "../test/kit/records.ts"
import { scriptOptions } from "../test/kit/scriptOptions.ts"
import { abortedTransactions, killInTransaction } from "../test/kit/transactions.ts"
import { until } from "../test/kit/until.ts"
import {
  type Auditor,
  JAVA_AUDITOR,
  JAVASCRIPT_AUDITOR,
  openProducer,
  produceAborted
} from "../test/kit/portableClients.ts"
import { type DemoClusters, type DemoKafka, startDemoClusters } from "./demo/clusters.ts"
import { number, printVerdict } from "./demo/table.ts"

const topics = [{ topic: "orders", partitions: 4 }, { topic: "payments", partitions: 2 }]
const flowName = "demo"
const groupId = "onceover-demo"
const perTopic = 50_000
const total = perTopic * topics.length
const abortedRecords = 5_000
/** The producer stays at most this many records ahead of the mirror, so records are still flowing when a worker is killed. */
const ahead = 10_000
const chunk = 500
/** The workers are killed when about this many records are on the target. */
const killAt = [total / 5, total / 2]
const targetName = (topic: string): string => `east.${topic}`
const targetNames = topics.map(({ topic }) => targetName(topic))

const started = performance.now()
const log = (text: string): void => {
  console.log(`${((performance.now() - started) / 1000).toFixed(1).padStart(6)} s  ${text}`)
}

/** Cleanup steps, run in reverse order. */
const undo: Array<() => Promise<void>> = []
const cleanUp = async (): Promise<void> => {
  for (let step = undo.pop(); step !== undefined; step = undo.pop()) await step().catch(() => undefined)
}
for (const [signal, code] of [["SIGINT", 130], ["SIGTERM", 143]] as const) {
  process.once(signal, () => {
    log("stopping")
    void cleanUp().finally(() => process.exit(code))
  })
}

interface Options {
  readonly kafka: DemoKafka
  readonly keep: boolean
}

const parseOptions = (args: ReadonlyArray<string>): Options => {
  const values = scriptOptions({
    kafka: { type: "string", default: "broker" },
    keep: { type: "boolean", default: false }
  }, args)
  if (values.kafka === "broker" || values.kafka === "embedded") return { kafka: values.kafka, keep: values.keep }
  throw new Error(`--kafka=${values.kafka} is not known: use broker (Apache Kafka, the default) or embedded`)
}

const configuration = ({ east, west }: DemoClusters) => ({
  clusters: {
    east: { "bootstrap.servers": east.bootstrap },
    west: { "bootstrap.servers": west.bootstrap }
  },
  flows: [{
    name: flowName,
    source: "east",
    target: "west",
    topics: topics.map(({ topic }) => topic),
    "group.protocol": "share",
    "group.id": groupId
  }]
})

/** Sums the target's end offsets. This includes transaction markers, but is accurate enough for progress. */
const onTarget = async (target: Bootstrap): Promise<number> => {
  const present = await listTopics(target)
  const ends = await Promise.all(
    targetNames.filter((name) => present.has(name)).map((name) => endOffsets(target, name))
  )
  return ends.flat().reduce((sum, end) => sum + end, 0)
}

/** Produces all records in chunks. `done` resolves when the source has acknowledged the last one. */
const startFeed = ({ east, west }: DemoClusters) => {
  const producer = openProducer(east)
  undo.push(producer.close)
  let over = false
  const loop = async (): Promise<void> => {
    for (let from = 0; from < perTopic; from += chunk) {
      await until(async () => from * topics.length < ahead + await onTarget(west), {
        what: `the mirror to come within ${ahead} records`,
        timeoutMs: 120_000
      })
      await producer.send(
        topics.flatMap((topic) => [...makeRecords({ ...topic, from, count: chunk, valueBytes: 200 })])
      )
    }
  }
  const done = loop().finally(() => over = true)
  // The caller sees a rejection when it awaits `done`.
  done.catch(() => undefined)
  return { done, over: () => over }
}

interface Worker {
  readonly name: string
  readonly process: Onceover
}

/** Duplicates prevented, by process id. For a killed worker this is the last value scraped. */
const prevented = new Map<number, number>()
const scrapeMetrics = async ({ name, process }: Worker): Promise<void> => {
  const metrics = await until(() => process.metrics(), { what: `the metrics of ${name}` })
  const samples = metrics.get("onceover_duplicates_prevented_total") ?? []
  prevented.set(process.pid, samples.reduce((sum, { value }) => sum + value, 0))
}

/** Rejects if a worker crashes, so the demo fails at once instead of waiting for a timeout. */
const broken = Promise.withResolvers<never>()
broken.promise.catch(() => undefined)

const startWorker = async (config: Config, name: string): Promise<Worker> => {
  // With a fixed instance.id, the restarted worker takes over at once from the killed one, and aborts its open transaction.
  const process = await startOnceover({ config: { ...config, "instance.id": name } })
  undo.push(process.dispose)
  void process.exited.then(({ code, signal }) => {
    if (signal === null && code !== 0) broken.reject(new Error(`${name} exited with ${code}:\n${process.output()}`))
  })
  return { name, process }
}

const stopWorker = async ({ process }: Worker): Promise<void> => {
  await process.kill("SIGTERM")
  const { code, signal } = await process.exit(60_000)
  if (code !== 0) throw new Error(`a worker exited with ${code ?? signal}; its output:\n${process.output()}`)
}

const stateOf = async ({ process }: Worker): Promise<FlowState | undefined> => (await process.status())?.flows[0]

const guaranteeOf = async (worker: Worker): Promise<FlowState["guarantee"]> => {
  const flow = await until(async () => {
    const found = await stateOf(worker)
    return found !== undefined && found.guarantee.effective !== null && found
  }, { what: "the effective guarantee" })
  return flow.guarantee
}

/** The interval between progress lines. */
const progressIntervalMs = 2_000

/** Waits until the worker reports that the group has reached every end offset of the source. */
const untilCaughtUp = async (source: Bootstrap, worker: Worker): Promise<void> => {
  const ends = new Map<string, number>()
  for (const { topic } of topics) {
    for (const [n, end] of (await endOffsets(source, topic)).entries()) ends.set(`${topic}-${n}`, end)
  }
  let loggedAt = performance.now()
  await until(async () => {
    const partitions = (await stateOf(worker))?.partitions ?? []
    const positions = new Map(partitions.map((p) => [`${p.topic}-${p.partition}`, p.position ?? 0]))
    const open = [...ends].filter(([name, end]) => (positions.get(name) ?? 0) < end)
    if (open.length > 0 && performance.now() - loggedAt > progressIntervalMs) {
      loggedAt = performance.now()
      const left = open.reduce((sum, [name, end]) => sum + end - (positions.get(name) ?? 0), 0)
      log(`remaining lag: ${number(left)} offsets in ${open.map(([name]) => name).join(", ")}`)
    }
    return open.length === 0
  }, { what: () => `all records to be mirrored; worker output:\n${worker.process.output()}`, timeoutMs: 120_000 })
}

/** Kills a worker during a transaction and restarts it. Returns the new worker, and whether a transaction was open. */
const killAndStart = async (config: Config, west: Bootstrap, worker: Worker, noMore: () => boolean) => {
  await scrapeMetrics(worker)
  const left = await killInTransaction(worker.process, { target: west, instance: worker.name, last: noMore })
  const open = left.length === 0
    ? "no transaction"
    : left.length === 1
    ? "a transaction"
    : `${left.length} transactions`
  log(`killed ${worker.name} with SIGKILL and ${open} open; ${number(await onTarget(west))} records were on west`)
  return { hit: left.length > 0, restarted: await startWorker(config, worker.name) }
}

const audit = async ({ readTopics }: Auditor, { east, west }: DemoClusters): Promise<Comparison> => {
  const names = topics.map(({ topic }) => topic)
  const [source, target] = await Promise.all([readTopics(east, names), readTopics(west, targetNames)])
  return compare(source, target, { topic: targetName })
}

/** Commits offsets for a consumer group on east, so that `offsets list` has something to translate. */
const commitSampleOffsets = (east: Bootstrap): Promise<unknown> =>
  Effect.runPromise(Effect.scoped(Effect.gen(function*() {
    const cluster = yield* makeCluster("east", { "bootstrap.servers": east.bootstrap })
    const read = [0, 1, 2, 3].map((partition) => ({ topic: "orders", partition, offset: 1_000 * (partition + 1) }))
    yield* alterGroupOffsets(cluster, "billing", "consumer", read.map((at) => ({ ...at, metadata: "" })))
  })))

/** Keeps the clusters running until Ctrl-C, and writes a configuration file for them. */
const keepRunning = async (config: Config, { east }: DemoClusters): Promise<never> => {
  await commitSampleOffsets(east)
  // The file name is unique because another demo may be running.
  const file = `.work/demo-${process.pid}.yaml`
  writeFileSync(join(projectRoot, file), stringify(config))
  undo.push(() => Promise.resolve(rmSync(join(projectRoot, file), { force: true })))
  log(`both clusters keep running until Ctrl-C, configured in ${file}. In another terminal, from ${projectRoot}:`)
  for (const command of ["check", "run", "verify", "offsets list"]) {
    console.log(`            bin/onceover ${command} ${file}`)
  }
  if (existsSync(join(projectRoot, ".tools/kafka"))) {
    console.log(
      `            echo hello | scripts/kafka.sh console-producer --bootstrap-server ${east.bootstrap} --topic orders`
    )
  }
  return new Promise(() => setInterval(() => {}, 60_000))
}

const demo = async ({ kafka, keep }: Options): Promise<boolean> => {
  log(`starting two Kafka clusters, east and west${kafka === "embedded" ? ", in this process" : ""}`)
  const clusters = await startDemoClusters(kafka)
  const { east, west } = clusters
  undo.push(clusters.stop)
  await createTopics(east, topics)
  await produceAborted(east, makeRecords({ topic: "orders", partitions: 4, count: abortedRecords, prefix: "aborted" }))

  const config = configuration(clusters)
  log("starting two workers, bin/onceover run FILE, with this FILE:")
  console.log(stringify(config).trimEnd().replaceAll(/^/gm, "            "))
  const workers = [await startWorker(config, "worker-a"), await startWorker(config, "worker-b")]
  log(`producing ${number(total)} records to east`)
  const feed = startFeed(clusters)
  let hits = 0
  for (const [n, limit] of killAt.entries()) {
    const worker = workers[n] as Worker
    await until(async () => await onTarget(west) > limit, {
      what: () => `${number(limit)} records on west; worker output:\n${worker.process.output()}`,
      timeoutMs: 120_000
    })
    const { restarted, hit } = await killAndStart(config, west, worker, feed.over)
    workers[n] = restarted
    if (hit) hits++
  }
  await feed.done
  log("all records are on east")
  const guarantee = await guaranteeOf(workers[0] as Worker)
  await untilCaughtUp(east, workers[0] as Worker)
  for (const worker of workers) await scrapeMetrics(worker)
  await Promise.all(workers.map(stopWorker))
  await untilSettled(west, targetNames)
  log("reading both clusters")
  const auditor = kafka === "embedded" ? JAVASCRIPT_AUDITOR : JAVA_AUDITOR
  const held = printVerdict({
    auditor: auditor.name,
    comparison: await audit(auditor, clusters),
    guarantee,
    abortedRecords,
    kills: killAt.length,
    killsInTransaction: hits,
    abortedTransactions: await abortedTransactions(west, [...targetNames, `__onceover_ledger_${flowName}`]),
    duplicatesPrevented: [...prevented.values()].reduce((sum, count) => sum + count, 0)
  })
  return keep ? keepRunning(config, clusters) : held
}

try {
  process.exitCode = await Promise.race([demo(parseOptions(process.argv.slice(2))), broken.promise]) ? 0 : 1
} catch (error) {
  console.error(`\nFAILED: ${error instanceof Error ? error.message : String(error)}`)
  process.exitCode = 1
} finally {
  await cleanUp()
}
