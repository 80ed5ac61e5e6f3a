/**
 * Measures what a target before Kafka 4.2 costs, where each transaction needs a new epoch (ledger rule R17). Three replicas of
 * such a Kafka and three of the newest one take turns. Each ratio compares two runs that followed each other.
 *
 *   --minutes 7        starts no further pair of runs after this time
 *   --kafka 3.9.2      the older target's Kafka
 *   --mode consumer    the flow's group.protocol: consumer or share
 *   --shapes NAMES     separated by commas: by default backlog,steady,far-backlog, and there is also far-steady
 */
import { parseArgs } from "node:util"
import { projectRoot, versions } from "../test/kit/paths.ts"
import type { Digest } from "./digest.ts"
import { percentile } from "./figures.ts"
import { makeFill } from "./fill.ts"
import { onceover } from "./peers/onceover.ts"
import type { Program } from "./peers/peer.ts"
import { measureBacklog, measureSteady, type Run, warmUp } from "./run.ts"
import { openSession, type Session } from "./session.ts"
import { type Backlog, ROUND_TRIP_MS, type Shape, type Steady, type Workload } from "./shapes.ts"
import { createTopics } from "./topics.ts"

const BACKLOG: Backlog = { kind: "backlog", records: 600_000, batchSize: 16_384 }
const STEADY: Steady = { kind: "steady", recordsPerSecond: 1_000, seconds: 4 }
const WARM_UP_MS = 10_000
/**
 * The targets' brokers keep the test kit's quick compiler, and so have no TLS, which is slow with it. The optimizing compiler
 * would take a changing part of the CPU time for the whole benchmark.
 */
const BROKER_JVM = ["-Xmx1g"]

const makeShape = (name: string, title: string, load: Workload["load"], rest: Partial<Shape> = {}): Shape => ({
  name,
  title,
  workload: { name: load.kind, codec: "lz4", topics: 1, partitions: 12, load },
  variant: "plain",
  peers: [],
  ...rest
})

const BACKLOG_SHAPE = makeShape("backlog", "backlog", BACKLOG)
const STEADY_SHAPE = makeShape("steady", "0.5 MB/s", STEADY)
const SHAPES: ReadonlyArray<Shape> = [
  BACKLOG_SHAPE,
  STEADY_SHAPE,
  makeShape("far-backlog", `backlog, target ${ROUND_TRIP_MS} ms away`, BACKLOG, { far: "target" }),
  makeShape("far-steady", `0.5 MB/s, target ${ROUND_TRIP_MS} ms away`, STEADY, { far: "target" })
]

const { values } = parseArgs({
  options: {
    minutes: { type: "string", default: "7" },
    kafka: { type: "string", default: versions.kafkaOld },
    mode: { type: "string", default: "consumer" },
    shapes: { type: "string", default: "backlog,steady,far-backlog" }
  }
})
const { mode } = values
if (mode !== "consumer" && mode !== "share") throw new Error(`--mode must be consumer or share, not ${mode}`)
const minutes = Number(values.minutes)
if (!(minutes > 0)) throw new Error(`--minutes must be a positive number, not ${values.minutes}`)
const shapes = values.shapes.split(",").map((name) => {
  const shape = SHAPES.find((one) => one.name === name)
  if (shape === undefined) {
    throw new Error(`--shapes has no ${name}; choose from ${SHAPES.map((one) => one.name).join(", ")}`)
  }
  return shape
})

const print = (line: string): void => void process.stdout.write(`${line}\n`)
const isOverdue = (): boolean => process.uptime() > 60 * minutes

interface WrittenBacklog {
  readonly sourcePrefix: string
  readonly sent: ReadonlyArray<Digest>
}

const writeBacklog = async (session: Session): Promise<WrittenBacklog> => {
  const sourcePrefix = `${session.uniqueName()}-backlog-`
  await createTopics(session.source, sourcePrefix, BACKLOG_SHAPE.workload)
  return { sourcePrefix, sent: await makeFill(session)(sourcePrefix, BACKLOG_SHAPE.workload, BACKLOG) }
}

/** A target, and the onceover process that mirrors into it. */
interface Contender {
  readonly session: Session
  readonly program: Program
}

const makeRun = ({ program, session }: Contender, shape: Shape, { sourcePrefix }: WrittenBacklog): Run => {
  const direct = { source: session.source.bootstrap, target: session.target.bootstrap }
  const route = shape.far === undefined ? direct : session.withFar(shape.far)
  return { session, program, job: { ...shape, ...route, name: session.uniqueName(), sourcePrefix } }
}

/** The figures of one run, by name. */
const measure = async (run: Run, { sent }: WrittenBacklog): Promise<Readonly<Record<string, number>>> => {
  const { load } = run.job.workload
  if (load.kind === "backlog") return { "MB/s": (await measureBacklog(run, load, sent)).mbPerSecond }
  const { brokers, medianMs } = await measureSteady(run, load)
  return { "median latency, ms": medianMs, ...brokers && { "brokers' CPU, % of a core": 100 * brokers.cores } }
}

interface Pair {
  /** The first two cells of the table's row. */
  readonly row: string
  readonly newer: number
  readonly older: number
}

const printTable = (pairs: ReadonlyArray<Pair>): void => {
  print(
    `\n| load | figure | Kafka ${versions.kafka} | Kafka ${values.kafka} | median ratio | lowest and highest ratio | pairs of runs |`
  )
  print(`|${" --- |".repeat(7)}`)
  for (const [row, own] of Map.groupBy(pairs, (pair) => pair.row)) {
    const median = (read: (pair: Pair) => number) => percentile(own.map(read), 0.5)
    const toRatio = (pair: Pair) => pair.older / pair.newer
    const range = [Math.min, Math.max].map((pick) => pick(...own.map(toRatio)).toFixed(2)).join(" to ")
    const figures = [median((pair) => pair.newer), median((pair) => pair.older)].map(Math.round)
    print(`| ${[row, ...figures, median(toRatio).toFixed(2), range, own.length].join(" | ")} |`)
  }
}

const compare = async (newer: Contender, older: Contender): Promise<ReadonlyArray<Pair>> => {
  const backlog = await writeBacklog(newer.session)
  for (const contender of [newer, older]) {
    await warmUp(makeRun(contender, BACKLOG_SHAPE, backlog), BACKLOG, WARM_UP_MS)
    await measureSteady(makeRun(contender, STEADY_SHAPE, backlog), STEADY)
  }
  const pairs: Array<Pair> = []
  for (let round = 0; !isOverdue(); round++) {
    for (const [n, shape] of shapes.entries()) {
      if (isOverdue()) break
      // The source keeps getting warmer, so the targets take turns to go first.
      const figures = new Map<Contender, Readonly<Record<string, number>>>()
      for (const contender of (round + n) % 2 === 0 ? [newer, older] : [older, newer]) {
        figures.set(contender, await measure(makeRun(contender, shape, backlog), backlog))
      }
      for (const [name, figure] of Object.entries(figures.get(older) ?? {})) {
        const pair = { row: `${shape.title} | ${name}`, newer: figures.get(newer)?.[name] ?? NaN, older: figure }
        print(`${Math.round(process.uptime())} s: ${pair.row} | ${pair.newer.toFixed(0)} | ${pair.older.toFixed(0)}`)
        pairs.push(pair)
      }
    }
  }
  return pairs
}

const base = await openSession()
const targets: Array<Session> = []
const startContender = async (version: string): Promise<Contender> => {
  const session = await base.withReplicatedTarget({ version, jvm: BROKER_JVM })
  targets.push(session)
  const program = onceover(session, { checkout: projectRoot, peer: mode, flow: {}, profileFolder: undefined })
  return { session, program }
}
try {
  printTable(await compare(await startContender(versions.kafka), await startContender(values.kafka)))
} finally {
  for (const session of [...targets, base]) await session.close()
}
