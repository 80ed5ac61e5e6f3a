/** Mirrors one partition's backlog through the lookup, and checks the target with librdkafka in read_committed. */
import { setTimeout as sleep } from "node:timers/promises"
import { readTopics } from "../../test/kit/auditor.ts"
import { addRecord, assertSameRecords, type Digest } from "../digest.ts"
import type { Fill } from "../fill.ts"
import type { Job } from "../peers/peer.ts"
import type { Session } from "../session.ts"
import type { Backlog, Workload } from "../shapes.ts"
import { createTopics, sumEndOffsets, withAdmin } from "../topics.ts"
import { CALLS_LINE, type LookupMirror } from "./mirrors.ts"

export interface Scenario {
  readonly title: string
  readonly records: number
  readonly processes: number
  /** The processes to add once the target has this many offsets. */
  readonly raise?: { readonly atOffset: number; readonly processes: number }
  readonly prepare: (session: Session, job: Job) => LookupMirror | Promise<LookupMirror>
}

export interface LookupFigures {
  /** Committed records per second. If processes were added, from when they had joined. */
  readonly rate: number
  readonly rateBefore: number | undefined
  readonly callsPerRecord: number
}

/** A change of the target's last stable offset. */
interface Commit {
  readonly atMs: number
  readonly offset: number
}

/** Markers count as offsets, so a run ends only when the offset has stopped growing. */
const QUIET_MS = 2_000
const STALL_MS = 30_000

const watchCommits = (session: Session, { workload }: Job, mirror: LookupMirror, { raise, records }: Scenario) =>
  withAdmin(session.target, async (admin) => {
    const watchUntil = async (endOffset: number, quietMs: number): Promise<ReadonlyArray<Commit>> => {
      const commits: Array<Commit> = []
      for (let last: Commit = { atMs: performance.now(), offset: 0 };; await sleep(50)) {
        const offset = await sumEndOffsets(admin, mirror.targetPrefix, workload, true)
        const atMs = performance.now()
        if (offset > last.offset) commits.push(last = { atMs, offset })
        if (offset >= endOffset && atMs - last.atMs >= quietMs) return commits
        if (atMs - last.atMs > STALL_MS) throw new Error(`stalled at offset ${offset} of ${records}`)
      }
    }
    const before = raise && await watchUntil(raise.atOffset, 0)
    if (raise !== undefined) await mirror.start(raise.processes)
    return { before, after: await watchUntil(records, QUIET_MS) }
  })

/** Returns the target offsets of the records. Throws unless each one is there once, unchanged and in order. */
const checkTarget = async (session: Session, topic: string, sent: ReadonlyArray<Digest>) => {
  const records = await readTopics(session.target, [topic])
  const digest: Digest = { count: 0, sum: 0 }
  for (const [n, { key, offset, timestamp, value }] of records.entries()) {
    if (String(key) !== `order-${n}`) throw new Error(`offset ${offset} has the key ${key} instead of order-${n}`)
    addRecord(digest, String(key), value ?? Buffer.alloc(0), timestamp)
  }
  assertSameRecords(sent, [digest])
  return records.map(({ offset }) => offset)
}

/** The slope of a least-squares line, because members commit in bursts. The first fifth of the commits is a warm-up. */
const computeRate = (commits: ReadonlyArray<Commit>, offsets: ReadonlyArray<number>): number => {
  const measured = commits.slice(Math.ceil(commits.length / 5))
  if (measured.length < 5) throw new Error("the backlog was mirrored before its rate could be measured")
  const meanMs = measured.reduce((sum, { atMs }) => sum + atMs, 0) / measured.length
  let records = 0
  let covariance = 0
  let variance = 0
  for (const { atMs, offset } of measured) {
    while ((offsets[records] ?? Infinity) < offset) records++
    covariance += (atMs - meanMs) * records
    variance += (atMs - meanMs) ** 2
  }
  return 1_000 * covariance / variance
}

const readCalls = (output: string): number => {
  const calls = CALLS_LINE.exec(output)?.[1]
  if (calls === undefined) throw new Error(`a process did not report its calls: ${output}`)
  return Number(calls)
}

export const measureScenario = async (session: Session, fill: Fill, scenario: Scenario): Promise<LookupFigures> => {
  const { processes, records } = scenario
  const name = session.uniqueName()
  const load: Backlog = { kind: "backlog", records, batchSize: 16_384 }
  const workload: Workload = { name, codec: "lz4", topics: 1, partitions: 1, load }
  const [source, target] = [session.source.bootstrap, session.target.bootstrap]
  const job: Job = { name, source, target, sourcePrefix: `${name}-orders-`, variant: "plain", workload }
  await createTopics(session.source, job.sourcePrefix, workload)
  const mirror = await scenario.prepare(session, job)
  await createTopics(session.target, mirror.targetPrefix, workload)
  const sent = await fill(job.sourcePrefix, workload, load)
  const run = mirror.start(processes).then(() => watchCommits(session, job, mirror, scenario))
  const { after, before } = await run.catch(async (error: unknown) => {
    throw new Error([String(error), ...await mirror.stop()].join("\n"))
  })
  const calls = (await mirror.stop()).reduce((sum, output) => sum + readCalls(output), 0)
  const offsets = await checkTarget(session, `${mirror.targetPrefix}0`, sent)
  return {
    rate: computeRate(after, offsets),
    rateBefore: before && computeRate(before, offsets),
    callsPerRecord: calls / records
  }
}
