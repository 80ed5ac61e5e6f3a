/**
 * `npm run bench:soak -- --minutes M [--mode consumer,share] [--rate N] [--partitions N]`: mirrors at constant load,
 * and how their memory grows; both modes side by side on the same records. Prints a line a minute, and at the end the growth
 * in MB an hour with its noise, without the first quarter of an hour.
 * Writes .work/bench/soak.json, which `npm run bench -- --publish` puts beside its own figures.
 * Ends with 1 when a mirror lost records, or grows (growth.ts).
 */
import { setTimeout as delay } from "node:timers/promises"
import { scriptOptions } from "../test/kit/scriptOptions.ts"
import { grows, growthOf, perMinute, type Resident, saysSomething, WARM_MINUTES } from "./growth.ts"
import { commit, load, processor } from "./machine.ts"
import { onceover } from "./peers/onceover.ts"
import { type Job, type Mirror, type Peer, targetTopic } from "./peers/peer.ts"
import { anonymousMb } from "./proc.ts"
import { type Soak, SOAK_NAME, type Soaked, writeSoak } from "./results.ts"
import { makeJob, watchTree } from "./run.ts"
import { openSession, type Session } from "./session.ts"
import { makeShape } from "./shape.ts"
import { doubtsAfter, startLoad } from "./steadyLoad.ts"
import { createMany } from "./topics.ts"

const values = scriptOptions({
  minutes: { type: "string", default: "60" },
  mode: { type: "string", default: "consumer,share" },
  rate: { type: "string", default: "500" },
  partitions: { type: "string", default: "4" }
}, process.argv.slice(2))
const minutes = Number(values.minutes)
const rate = Number(values.rate)
const partitions = Number(values.partitions)
const modes = (["consumer", "share"] as const).filter((mode) => values.mode.split(",").includes(mode))

const say = (line: string): void => void process.stdout.write(`${line}\n`)

const SAMPLE_MS = 5_000

interface Soaking {
  readonly peer: Peer
  readonly job: Job
  readonly mirror: Mirror
  readonly points: Array<Resident>
  /** Without pages of files: growth is judged by these. */
  readonly anonymous: Array<Resident>
}

const watch = async (all: ReadonlyArray<Soaking>): Promise<void> => {
  const watched = all.map((one) => ({ ...one, usage: watchTree(one.mirror.pid) }))
  const begun = performance.now()
  let told = 0
  for (let minute = 0; minute < minutes;) {
    await delay(SAMPLE_MS)
    minute = (performance.now() - begun) / 60_000
    const words: Array<string> = []
    for (const { anonymous, mirror, peer, points, usage } of watched) {
      if (!mirror.running()) throw new Error(`${peer.name} ended by itself: ${mirror.output().slice(-3_000)}`)
      const { cpuSeconds, rssMb } = usage()
      points.push([minute, rssMb])
      const ownMb = anonymousMb(mirror.pid)
      anonymous.push([minute, ownMb])
      words.push(
        `${peer.name} ${rssMb.toFixed(1)} MB (${ownMb.toFixed(1)} without files), ${cpuSeconds.toFixed(1)} CPU s so far`
      )
    }
    if (minute >= told + 1) say(`  minute ${++told}: ${words.join("; ")}`)
  }
}

const verdictOn = (found: Soaked): string => {
  if (!saysSomething(found)) {
    return `too short or too noisy to say whether it grows (${WARM_MINUTES} minutes do not count)`
  }
  const figures = `${found.growth.toFixed(1)} ± ${found.noise.toFixed(1)} MB an hour`
  return grows(found) ? `IT GROWS: ${figures}` : `no growth: ${figures}`
}

const soak = async (session: Session): Promise<number> => {
  const before = { date: new Date().toISOString(), commit: commit(), cpu: processor(), load: load() }
  const begun = performance.now()
  const [source, target] = await session.clusters()
  const shape = makeShape({ name: "soak", partitions }, 1)
  const all: Array<Soaking> = []
  for (const mode of modes) {
    const peer = onceover({ mode })
    const job = makeJob({ session, source, target }, shape, peer)
    if (all.length === 0) await createMany(source, job.topics, partitions)
    await createMany(target, job.topics.map((topic) => targetTopic(job.run, topic)), partitions)
    all.push({ peer, job, mirror: await peer.start(job), points: [], anonymous: [] })
  }
  const records = await startLoad({
    cluster: source,
    topics: all[0]?.job.topics ?? [],
    partitions,
    recordsPerSecond: rate
  })
  say(`${modes.join(" and ")} mode: ${rate} records of 1 KB a second for ${minutes} minutes`)
  await watch(all)
  await records.stop()
  const failures: Array<string> = []
  const measured: Array<Soaked> = []
  for (const { anonymous, job, mirror, peer, points } of all) {
    const doubts = await doubtsAfter(job, records.sent())
    await mirror.stop()
    const found = { peer: peer.name, ...growthOf(anonymous), residentMb: perMinute(points) }
    if (doubts.length > 0) failures.push(`${peer.name} is not believed: ${doubts.slice(0, 3).join("; ")}`)
    else measured.push(found)
    const last = found.residentMb.at(-1) ?? Number.NaN
    say(`${peer.name}: ${last.toFixed(1)} MB at the end; ${verdictOn(found)}`)
  }
  for (const failure of failures) say(failure)
  const seconds = Math.round((performance.now() - begun) / 1000)
  const result: Soak = { ...before, seconds, failures, minutes, recordsPerSecond: rate, measured }
  writeSoak(result)
  say(`${records.sent()} records. The figures are in ${SOAK_NAME}.`)
  return failures.length === 0 && !measured.some((one) => saysSomething(one) && grows(one)) ? 0 : 1
}

const session = openSession()
const stop = (code: number) => void session.end().finally(() => process.exit(code))
process.once("SIGINT", () => stop(130))
process.once("SIGTERM", () => stop(143))
let code = 1
try {
  if (modes.length === 0 || !(minutes > 0) || !(rate > 0) || !(Number.isInteger(partitions) && partitions > 0)) {
    throw new Error("--mode consumer,share --minutes N --rate N --partitions N")
  }
  code = await soak(session)
} catch (error) {
  process.stderr.write(`bench:soak: ${(error as Error).message}\n`)
} finally {
  await session.end()
}
process.exit(code)
