/** Measures one row on one source. onceover gets a new process for each, and MirrorMaker 2 keeps its warm worker. */
import { Record } from "effect"
import { globSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { splitBatches } from "../../src/kafka/wire/batch/recordBatch.ts"
import { decodeRecords } from "../../src/kafka/wire/batch/records.ts"
import { startRegistry } from "../../test/kit/registry.ts"
import { until } from "../../test/kit/until.ts"
import { computeThroughput, RunTooShort } from "../figures.ts"
import type { Program } from "../peers/peer.ts"
import { peakMb, resetPeak } from "../proc.ts"
import { type Backlogged, type MirrorProcess, sampleBacklog } from "../run.ts"
import type { Session } from "../session.ts"
import { SCHEMAS } from "../transforms/formats.ts"
import { createTopics, deleteNamed } from "../topics.ts"
import type { Row, Settings } from "./rows.ts"
import { cleanSource, KEPT_EVERY, type Source } from "./sources.ts"

/** The speeds are NaN if a run has ended too soon to measure them. */
export interface Figures {
  readonly recordsPerSecond: number
  /** The CPU time of the mirror's processes for each record. */
  readonly micros: number
  /** Of the largest process. */
  readonly peakMb: number
}

export interface Bench {
  readonly session: Session
  readonly checkout: string
  /** For every flow. */
  readonly settings: Settings
  readonly mirrorMaker: () => Program
  readonly profileFolder: string | undefined
}

interface Run extends Bench {
  readonly rowName: string
  readonly row: Row
  readonly source: Source
  /** Unique. It is the source's alias. */
  readonly name: string
}

const countCopies = ({ row, source }: Run): number =>
  (row.flows ?? 1) * (row.source?.cleaned === "before" ? source.records / KEPT_EVERY : source.records)

const findTarget = ({ name, row, source: { prefix, workload: ofSource } }: Run): Backlogged => {
  const { arrives, flows, targetPartitions = ofSource.partitions } = row
  const workload = { ...ofSource, partitions: targetPartitions }
  if (flows !== undefined) return { prefix: `${name}-copy-`, workload: { ...workload, topics: flows } }
  if (arrives === "dead letters") return { prefix: `${name}-dead-`, workload: { ...workload, partitions: 1 } }
  if (arrives === "same name") return { prefix, workload }
  return { prefix: `${name}.${arrives === "routed" ? prefix.replace("-orders-", "-routed-") : prefix}`, workload }
}

/** A mask that matched nothing would be cheaper than the row claims. */
const checkMask = (run: Run): void => {
  const folder = run.session.localClusters[1]?.folder ?? ""
  const [segment = ""] = globSync(join(folder, `**/${findTarget(run).prefix}0-0/*0.log`))
  const [batch] = splitBatches(readFileSync(segment).subarray(0, 2_000_000))
  const value = String(batch && decodeRecords(batch)[0]?.value)
  const hasNames = run.row.source?.format === "avro" || run.row.source?.format === "protobuf" ||
    value.includes("orderId")
  if (value === "undefined" || !hasNames || value.includes("@example") === (run.row.isMasked === true)) {
    throw new Error(`the first copy is ${value}`)
  }
}

const measureBacklog = async (run: Run, processes: ReadonlyArray<MirrorProcess>): Promise<Figures> => {
  const copies = countCopies(run)
  const samples = await sampleBacklog(run.session, findTarget(run), processes, copies)
  const peak = Math.max(...processes.map(({ pid }) => peakMb(pid)))
  if (run.row.arrives !== "dead letters") checkMask(run)
  try {
    // With a thousand bytes for each record, seconds for each gigabyte are microseconds for each record.
    const { cpuSecondsPerGb, mbPerSecond } = computeThroughput(samples, 1_000 * copies)
    return { recordsPerSecond: 1_000 * mbPerSecond, micros: cpuSecondsPerGb, peakMb: peak }
  } catch (error) {
    if (!(error instanceof RunTooShort)) throw error
    return { recordsPerSecond: NaN, micros: NaN, peakMb: peak }
  }
}

const measureMirrorMaker = async (run: Run): Promise<Figures> => {
  const { name, row, session, source: { prefix: sourcePrefix, workload } } = run
  const job = {
    ...session.route,
    name,
    sourcePrefix,
    workload,
    variant: "plain",
    connector: Record.map(row.settings ?? {}, String)
  } as const
  const mirror = await run.mirrorMaker().start(job)
  resetPeak(mirror.pid)
  return await measureBacklog(run, [mirror]).finally(mirror.stop)
}

const writeFile = (run: Run, settings: Settings | undefined, registries: ReadonlyArray<string> = []): string => {
  const { name, row, session, source } = run
  const topic = `${source.prefix}0`
  const { prefix } = findTarget(run)
  const flows = Array.from({ length: row.flows ?? 1 }, (_, n) => ({
    name: `${name}-${n}`,
    source: name,
    target: "target",
    topics: [topic],
    "group.id": `${name}-${n}`,
    "exactly.once.fallback": "fail",
    "sync.group.offsets.enabled": false,
    "sync.topic.acls.enabled": false,
    ...row.flows !== undefined && { "topic.mapping": { [topic]: `${prefix}${n}` } },
    ...row.arrives === "dead letters" &&
      { "errors.deadletterqueue.topic.name": `${prefix}0`, "errors.deadletterqueue.content": "record" },
    ...settings,
    ...run.settings
  }))
  const clusters = {
    [name]: { "bootstrap.servers": session.route.source, "schema.registry.url": registries[0] },
    target: { "bootstrap.servers": session.route.target, "schema.registry.url": registries[1] }
  }
  const file = join(session.folder, `${name}.json`)
  writeFileSync(file, JSON.stringify({ clusters, flows, http: { listen: false } }))
  return file
}

const listProfileOptions = ({ profileFolder, rowName, source }: Run): string =>
  profileFolder === undefined
    ? ""
    : `--cpu-prof --cpu-prof-dir=${
      JSON.stringify(profileFolder)
    } --cpu-prof-name=${rowName}-${source.valueBytes}.cpuprofile`

/** Two registry doubles, of which the source's has the records' schema. */
const startRegistries = async ({ row, source }: Run) => {
  const id = row.source?.schemaId
  if (id === undefined) return []
  const [from, to] = await Promise.all([startRegistry(), startRegistry()])
  from.add(`${source.prefix}0-value`, SCHEMAS[row.source?.format ?? "json-schema"], { id })
  to.nextId = 100 * id
  return [from, to]
}

const measureFlow = async (run: Run): Promise<Figures> => {
  const { checkout, row, session } = run
  const registries = await startRegistries(run)
  const file = writeFile(run, row.settings, registries.map(({ url }) => url))
  const env = { NODE_OPTIONS: listProfileOptions(run) }
  const start = () =>
    row.program === "library"
      ? session.spawn(process.execPath, [join(checkout, "bench/costs/library.ts"), file], env)
      : session.spawn(join(checkout, "bin/onceover"), ["run", file], env)
  const processes = Array.from({ length: row.processes ?? 1 }, start)
  try {
    return await measureBacklog(run, processes)
  } finally {
    await Promise.all(processes.map((one) => one.stop("SIGTERM")))
    await Promise.all(registries.map((registry) => registry.stop()))
  }
}

interface Usage {
  readonly code: number
  readonly cpuSeconds: number
  readonly seconds: number
  readonly peakMb: number
}

const runCommand = async (run: Run, [command = "", ...args]: ReadonlyArray<string>, file: string): Promise<Usage> => {
  const preload = `--import=${JSON.stringify(join(import.meta.dirname, "usage.ts"))}`
  const env = { NODE_OPTIONS: `${preload} ${listProfileOptions(run)}` }
  const child = run.session.spawn(join(run.checkout, "bin/onceover"), [command, file, ...args], env)
  await until(() => !child.running(), { what: child.output, timeoutMs: 3_600_000 })
  const output = child.output()
  const usage = JSON.parse(await child.nextLine("usage ")) as Usage
  if (usage.code !== 0) throw new Error(`${command} exited with ${usage.code}: ${output}`)
  return usage
}

/** The figures include the command's start. */
const measureCommand = async (run: Run, { args, needsTopic, settings }: NonNullable<Row["command"]>) => {
  const { row, session, source } = run
  await runCommand(run, ["run", "--until-caught-up"], writeFile(run, row.settings))
  if (row.source?.cleaned === "after") await cleanSource(session, source)
  const topic = needsTopic === true ? ["--topic", `${source.prefix}0`] : []
  const usage = await runCommand(run, [...args, ...topic], writeFile(run, settings ?? row.settings))
  const { records } = source
  return { recordsPerSecond: records / usage.seconds, micros: 1e6 * usage.cpuSeconds / records, peakMb: usage.peakMb }
}

export const measureRow = async (bench: Bench, rowName: string, row: Row, source: Source): Promise<Figures> => {
  const { session } = bench
  const run = { ...bench, rowName, row, source, name: session.uniqueName() }
  try {
    if (row.command !== undefined) return await measureCommand(run, row.command)
    // The samples need the topics from the start.
    const { prefix, workload } = findTarget(run)
    await createTopics(session.target, prefix, workload)
    return await (row.program === "mm2" ? measureMirrorMaker(run) : measureFlow(run))
  } finally {
    await deleteNamed(session.source, [run.name])
    await deleteNamed(session.target, [run.name, source.prefix])
  }
}
