/**
 * `npm run bench -- reconnect`: what one reset of the source's connections costs a flow whose idle partitions end in large batches,
 * behind a thin link. Exits with 1 if a figure is above its limit.
 *
 * `--program` measures another release's bin/onceover. With `--unordered`, each partition starts with a record from the future, so
 * that the flow must fetch its last batch. Only the delay has a limit then. With `--event-time`, a transactional job has written the
 * batches to 40 partitions, with timestamps that are 30 seconds old. It then also measures `promote --wait`, from the clients' stop.
 */
import { setTimeout as sleep } from "node:timers/promises"
import { partitionIndexes } from "../src/kafka/wire/partitionName.ts"
import { createTopic, stableOffsets } from "../test/kit/admin.ts"
import { commitOffsets } from "../test/kit/groups.ts"
import { startCluster } from "../test/kit/kafka.ts"
import { type LoadRecord, makeRecords, openLoader } from "../test/kit/loader.ts"
import { mirrorConfig, runOnceover, startOnceover } from "../test/kit/onceover.ts"
import { startRelay } from "../test/kit/relay.ts"
import { scriptOptions } from "../test/kit/scriptOptions.ts"
import { ThinLink } from "../test/kit/thinLink.ts"
import { until } from "../test/kit/until.ts"

const BATCH_BYTES = 500_000
const BYTES_PER_SECOND = 16e6 / 8
const MAX_BYTES = 1e6
const MAX_CUTOVER_BYTES = 5e6
const EVENT_AGE_MS = 30_000
const MAX_DELAY_MS = 3_000
/** Longer than the interval of the lag poll, which starts the checks of idle partitions. */
const WINDOW_MS = 7_000
/** More than a flow's routine requests take in that time. */
const QUIET_BYTES = 300_000

const { "event-time": hasEventTime, mode, program, unordered } = scriptOptions({
  mode: { type: "string", default: "share" },
  program: { type: "string" },
  unordered: { type: "boolean", default: false },
  "event-time": { type: "boolean", default: false }
}, process.argv.slice(2))
const partitions = hasEventTime ? 40 : 120
const release = program === undefined ? {} : { program }
const flow = { topics: ["idle", "busy"], "group.protocol": mode, "refresh.topics.interval.seconds": undefined }

const [source, target] = await Promise.all([startCluster({ name: "east" }), startCluster({ name: "west" })])
const link = new ThinLink(BYTES_PER_SECOND)
const relay = await startRelay(source, { link })
const loader = await openLoader(source)

const timeRecord = async (): Promise<number> => {
  const readEnd = async () => (await stableOffsets(target, "east.busy"))[0] ?? 0
  const before = await readEnd()
  const startMs = performance.now()
  await loader.send(makeRecords({ topic: "busy", count: 1 }))
  await until(async () => await readEnd() > before, { timeoutMs: 120_000, what: "the record's copy" })
  return performance.now() - startMs
}

/** Sends records until the link is quiet, and returns their longest delay. */
const probeUntilQuiet = async (): Promise<number> => {
  let longestMs = 0
  for (let before = -Infinity; link.sentBytes - before > QUIET_BYTES;) {
    before = link.sentBytes
    for (const endMs = performance.now() + WINDOW_MS; performance.now() < endMs; await sleep(500)) {
      longestMs = Math.max(longestMs, await timeRecord())
    }
  }
  return longestMs
}

/** Writes each list in a transaction, and lets a group read the first record of each partition. */
const runJob = async (...transactions: ReadonlyArray<Iterable<LoadRecord>>): Promise<void> => {
  const job = await openLoader(source, { transactionalId: "job" })
  for (const records of transactions) {
    await job.begin()
    await job.send([...records].map((record) => ({ ...record, timestamp: Date.now() - EVENT_AGE_MS })))
    await job.commit()
  }
  await job.close()
  await commitOffsets(
    source,
    "app",
    partitionIndexes(partitions).map((partition) => ({ topic: "idle", partition, offset: 1 }))
  )
}

const measureCutover = async (): Promise<void> => {
  const promote = await startOnceover({
    ...release,
    config: mirrorConfig(relay, target, flow),
    args: ["promote", "--wait", "10m"]
  })
  try {
    const isWaiting = async () => await timeRecord() > 0 && promote.output().includes("waiting for the clients")
    await until(isWaiting, { everyMs: 500, timeoutMs: 300_000, what: promote.output })
    link.sentBytes = 0
    const stoppedMs = performance.now()
    if ((await promote.exit()).code !== 0) throw new Error(promote.output())
    const seconds = (performance.now() - stoppedMs) / 1e3
    console.log(`after the clients' stop: ${(link.sentBytes / 1e6).toFixed(2)} MB in ${seconds.toFixed(1)} s`)
    if (link.sentBytes > MAX_CUTOVER_BYTES) process.exitCode = 1
  } finally {
    await promote.dispose()
  }
}

const fillAndMirror = async (): Promise<void> => {
  await createTopic(source, "idle", { partitions })
  await createTopic(source, "busy")
  const idle = { topic: "idle", count: partitions, partitions }
  if (unordered) await loader.send(makeRecords(idle).map((record) => ({ ...record, timestamp: Date.now() + 600_000 })))
  const large = makeRecords({ ...idle, valueBytes: BATCH_BYTES })
  if (hasEventTime) await runJob(makeRecords(idle), large)
  else await loader.send(large)
  const config = mirrorConfig(source, target, flow)
  const { code, output } = await runOnceover({ ...release, config, args: ["run", "--until-caught-up"] })
  if (code !== 0) throw new Error(output)
}

try {
  await fillAndMirror()
  const mirror = await startOnceover({ ...release, config: mirrorConfig(relay, target, flow) })
  try {
    await timeRecord()
    await probeUntilQuiet()
    link.sentBytes = 0
    relay.reset()
    const delayMs = await probeUntilQuiet()
    console.log(`downloaded: ${(link.sentBytes / 1e6).toFixed(2)} MB, longest delay: ${(delayMs / 1e3).toFixed(1)} s`)
    if (delayMs > MAX_DELAY_MS || (link.sentBytes > MAX_BYTES && !unordered)) process.exitCode = 1
    if (hasEventTime) await measureCutover()
  } finally {
    await mirror.dispose()
  }
} finally {
  await loader.close()
  relay.close()
  link.close()
  await Promise.all([source.stop(), target.stop()])
}
