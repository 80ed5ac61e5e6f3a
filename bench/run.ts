/** One run: create the target topics, start a mirror, measure it, verify the target, and delete what the run created. */
import { join } from "node:path"
import { setTimeout as delay } from "node:timers/promises"
import { sumBy } from "../src/util/sum.ts"
import { sumCpuSeconds } from "./brokerUsage.ts"
import { assertSameRecords, type Digest } from "./digest.ts"
import { computeThroughput, type Latency, type Sample, type Throughput } from "./figures.ts"
import type { ProbeRequest } from "./latencyProbe.ts"
import type { Job, Mirror, Program } from "./peers/peer.ts"
import { compilerSeconds, cpuSeconds, peakMb, resetPeak } from "./proc.ts"
import type { ReadRequest } from "./readTarget.ts"
import { VALUE_BYTES } from "./records.ts"
import type { Session } from "./session.ts"
import type { Backlog, Steady, Workload } from "./shapes.ts"
import { createShareGroup, createTopics, deleteNamed, sumEndOffsets, withAdmin } from "./topics.ts"

export interface Run {
  readonly session: Session
  readonly program: Program
  readonly job: Job
}

/** Markers count as offsets, so the end offsets can reach the record count early. A run ends when they stop growing. */
const QUIET_MS = 700
const STALL_MS = 60_000
const STEADY_WARM_UP_SECONDS = 8

const withMirror = async <A>({ job, program, session }: Run, use: (mirror: Mirror) => Promise<A>): Promise<A> => {
  try {
    await createTopics(session.target, program.targetPrefix(job), job.workload)
    if (job.shareGroup !== undefined) {
      const group = { id: `${job.name}-workers`, hasRead: job.shareGroup === "read" }
      await createShareGroup(session.source, group, job.sourcePrefix, job.workload)
    }
    const mirror = await program.start(job)
    resetPeak(mirror.pid)
    return await use(mirror).finally(mirror.stop)
  } finally {
    await deleteNamed(session.source, [job.name])
    await deleteNamed(session.target, [job.name, job.sourcePrefix])
  }
}

/** Runs a script of this folder in a process of its own, so that librdkafka's threads and memory end with it. */
const runScript = async <A>(session: Session, script: string, request: object, linePrefix: string): Promise<A> => {
  const child = session.spawn(process.execPath, [join(import.meta.dirname, script), JSON.stringify(request)])
  return JSON.parse(await child.nextLine(linePrefix).finally(() => child.stop("SIGKILL"))) as A
}

/** The target topics of a backlog. */
export interface Backlogged {
  readonly prefix: string
  readonly workload: Workload
}

const targetOf = ({ job, program }: Run): Backlogged => ({ prefix: program.targetPrefix(job), workload: job.workload })

export type MirrorProcess = Pick<Mirror, "output" | "pid" | "running">

/** Samples until the backlog is committed on the target, or until the mirror has been writing for `limitMs`. */
export const sampleBacklog = (
  session: Session,
  { prefix, workload }: Backlogged,
  processes: ReadonlyArray<MirrorProcess>,
  records: number,
  limitMs = Infinity
) =>
  withAdmin(session.target, async (admin): Promise<ReadonlyArray<Sample>> => {
    const sumOffsets = (committed: boolean) => sumEndOffsets(admin, prefix, workload, committed)
    // Sampling many partitions would take CPU time from the mirror.
    const intervalMs = workload.topics > 100 || workload.partitions > 100 ? 250 : 50
    const output = () => processes.map((one) => one.output()).join("\n")
    const samples: Array<Sample> = []
    let firstWrite = Infinity
    let lastWrite = performance.now()
    while (performance.now() - firstWrite < limitMs) {
      const offsets = await sumOffsets(false)
      const atMs = performance.now()
      if (!processes.every((one) => one.running())) throw new Error(`the mirror exited: ${output()}`)
      if (offsets > (samples.at(-1)?.offsets ?? 0)) {
        firstWrite = Math.min(firstWrite, atMs)
        lastWrite = atMs
      }
      const brokers = session.localClusters.length > 0 && { brokerSeconds: sumCpuSeconds(session.localClusters) }
      samples.push({ atMs, offsets, cpuSeconds: sumBy(processes, ({ pid }) => cpuSeconds(pid)), ...brokers })
      if (offsets >= records && atMs - lastWrite > QUIET_MS && await sumOffsets(true) === offsets) break
      if (atMs - lastWrite > STALL_MS) {
        throw new Error(`stalled at ${offsets} of ${records} records: ${output()}`)
      }
      await delay(intervalMs)
    }
    return samples
  })

/** Two processes read half of the partitions each, because reading takes about as long as mirroring. */
const readTarget = async ({ job, program, session }: Run, mirror: Mirror): Promise<ReadonlyArray<Digest>> => {
  const { partitions, topics } = job.workload
  const read = (from: number, to: number) => {
    const topic = {
      bootstrap: session.target.bootstrap,
      prefix: program.targetPrefix(job),
      partitionsPerTopic: partitions
    }
    const request: ReadRequest = { ...topic, from, to, ...mirror.expected }
    return runScript<Array<Digest>>(session, "readTarget.ts", request, "digests ")
  }
  const half = Math.ceil(topics * partitions / 2)
  return (await Promise.all([read(0, half), read(half, topics * partitions)])).flat()
}

export interface WarmUp {
  readonly writingMs: number
  /** What the JVMs of the brokers and the mirror spent on compiling meanwhile. */
  readonly compilerCores: number
}

/** Mirrors the backlog for at most `limitMs` without measuring. */
export const warmUp = (run: Run, { records }: Backlog, limitMs: number): Promise<WarmUp> =>
  withMirror(run, async (mirror) => {
    const pids = [mirror.pid, ...run.session.localClusters.flatMap((cluster) => cluster.pids)]
    const readCompiling = () => pids.reduce((sum, pid) => sum + compilerSeconds(pid), 0)
    const [startedAtMs, before] = [performance.now(), readCompiling()]
    const samples = await sampleBacklog(run.session, targetOf(run), [mirror], records, limitMs)
    const compilerCores = (readCompiling() - before) * 1000 / (performance.now() - startedAtMs)
    const first = samples.find(({ offsets }) => offsets > 0)
    const last = samples.find(({ offsets }) => offsets === samples.at(-1)?.offsets)
    return { writingMs: (last?.atMs ?? 0) - (first?.atMs ?? 0), compilerCores }
  })

export const measureBacklog = (
  run: Run,
  { records, valueBytes = VALUE_BYTES }: Backlog,
  sent: ReadonlyArray<Digest>
): Promise<Throughput> =>
  withMirror(run, async (mirror) => {
    const samples = await sampleBacklog(run.session, targetOf(run), [mirror], records)
    const figures = { ...computeThroughput(samples, records * valueBytes), peakMb: peakMb(mirror.pid) }
    assertSameRecords(sent, await readTarget(run, mirror))
    return figures
  })

/** Each run has a new source topic, so that it starts without a backlog. */
export const measureSteady = async (run: Run, { recordsPerSecond, seconds }: Steady): Promise<Latency> => {
  const { program, session } = run
  const job = { ...run.job, sourcePrefix: `${run.job.name}-steady-` }
  await createTopics(session.source, job.sourcePrefix, job.workload)
  return withMirror({ ...run, job }, (mirror) => {
    const request: ProbeRequest = {
      source: session.source.bootstrap,
      sourceTopic: `${job.sourcePrefix}0`,
      target: session.target.bootstrap,
      targetTopic: `${program.targetPrefix(job)}0`,
      partitions: job.workload.partitions,
      codec: job.workload.codec,
      recordsPerSecond,
      warmUpSeconds: Math.min(seconds, STEADY_WARM_UP_SECONDS),
      seconds,
      mirrorPid: mirror.pid,
      localClusters: session.localClusters
    }
    return runScript<Latency>(session, "latencyProbe.ts", request, "latency ")
  })
}
