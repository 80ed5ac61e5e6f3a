/**
 * `offsets: equal` on real brokers: two processes that are killed and frozen while records flow. librdkafka then reads both
 * clusters with read_uncommitted. Each partition must be equal, or be reported as blocked from the first offset that differs.
 */
import { setTimeout as delay } from "node:timers/promises"
import { isDeepStrictEqual } from "node:util"
import { Effect } from "effect"
import { makeProducer } from "../../src/txn/producer/producer.ts"
import { encodeBatch } from "../../src/kafka/wire/batch/records.ts"
import { makeCluster } from "../../src/kafka/wire/client/clusterClient.ts"
import { createTopic, deleteRecords, endOffsets } from "../kit/admin.ts"
import { type AuditRecord, readTopics } from "../kit/auditor.ts"
import { type KafkaCluster, startClusters } from "../kit/kafka.ts"
import { makeRecords, openLoader } from "../kit/loader.ts"
import { unique } from "../kit/names.ts"
import { mirrorConfig, type Onceover, startOnceover } from "../kit/onceover.ts"
import { scriptOptions } from "../kit/scriptOptions.ts"
import { until } from "../kit/until.ts"
import { Dice } from "../simulation/dice.ts"

export interface EqualRun {
  readonly source: KafkaCluster
  readonly target: KafkaCluster
  readonly seed: number
  /** How many times a process is killed or frozen. */
  readonly faults: number
  /** The log start offset of one source partition. */
  readonly start: number
  /** Adds a topic of two-day-old records, whose producer state the target may sweep. */
  readonly hasOldRecords: boolean
  /** The target's broker ids, if they may be killed. */
  readonly brokers: ReadonlyArray<number>
  readonly say: (text: string) => void
}

export interface PartitionOutcome {
  readonly name: string
  readonly isOld: boolean
  readonly records: number
  readonly outcome: "equal" | "blocked and reported" | "SILENTLY DIFFERENT"
}

const PARTITIONS = 4
const TWO_DAYS_MS = 2 * 86_400_000
const HANG_MS = 240_000
const SESSION_MS = 6_000
const PADDING_BATCH = 65_536

/** Moves the log start offset of partition 0, as years of retention would. */
const advanceLog = async (cluster: KafkaCluster, topic: string, start: number): Promise<void> => {
  const encode = (length: number) =>
    encodeBatch(
      Array.from(
        { length },
        (_, offset) => ({ offset, timestamp: BigInt(Date.now()), key: null, value: null, headers: [] })
      ),
      { codec: "zstd" }
    )
  const full = encode(PADDING_BATCH)
  await Effect.runPromise(Effect.scoped(Effect.gen(function*() {
    const client = yield* makeCluster("source", { "bootstrap.servers": cluster.bootstrap })
    const producer = yield* makeProducer({ cluster: client, purpose: "advance" })
    for (let left = start; left > 0; left -= PADDING_BATCH) {
      yield* producer.produce([{ topic, partition: 0, bytes: left < PADDING_BATCH ? encode(left) : full }])
    }
  })))
  await deleteRecords(cluster, topic, 0, start)
}

/** Not /status, where a flow with a blocked partition is not "running". */
const hasStarted = (worker: Onceover): boolean => worker.output().includes("is mirrored to")
const untilStarted = (worker: Onceover) =>
  until(() => hasStarted(worker), { what: () => `a process to start:\n${worker.output()}`, timeoutMs: HANG_MS })

const judge = (name: string, source: ReadonlyArray<AuditRecord>, target: ReadonlyArray<AuditRecord>, log: string) => {
  const first = target.findIndex((record, n) => !isDeepStrictEqual(record, source[n]))
  if (first < 0 && source.length === target.length) return "equal"
  const reported = [...log.matchAll(new RegExp(`${name} on the target is shifted from offset (\\d+)`, "g"))]
  const isReported = reported.some(([, offset]) => Number(offset) <= (target[first]?.offset ?? -1))
  return isReported ? "blocked and reported" : "SILENTLY DIFFERENT"
}

export const runEqualOffsets = async (run: EqualRun): Promise<ReadonlyArray<PartitionOutcome>> => {
  const { brokers, faults, say, source, start, target } = run
  const dice = new Dice(run.seed, "equal offsets")
  const [recent, old] = [unique("recent"), unique("old")]
  const topics = run.hasOldRecords ? [recent, old] : [recent]
  for (const topic of topics) await createTopic(source, topic, { partitions: PARTITIONS })
  await advanceLog(source, recent, start)
  const flow = {
    name: unique("equal"),
    topics,
    offsets: "equal",
    "replication.policy": "identity",
    "group.id": unique("group"),
    "replication.factor": Math.max(1, brokers.length),
    "consumer.override.session.timeout.ms": String(SESSION_MS),
    "consumer.override.heartbeat.interval.ms": "500"
  }
  const all: Array<Onceover> = []
  const launch = async (): Promise<Onceover> => {
    all.push(await startOnceover({ config: mirrorConfig(source, target, flow) }))
    return all.at(-1) as Onceover
  }
  const loader = await openLoader(source, { codec: "lz4" })
  const state = { isFeeding: true, sent: 0 }
  const feed = (async () => {
    for (; state.isFeeding; state.sent += 20) {
      const records = topics.flatMap((topic) =>
        [...makeRecords({ topic, count: 20, from: state.sent, partitions: PARTITIONS })]
          .map((record) => topic === old ? { ...record, timestamp: Date.now() - TWO_DAYS_MS } : record)
      )
      await Promise.all([loader.send(records), delay(50)])
    }
  })()
  const readEnds = () => until(() => endOffsets(target, recent), { what: "the target's offsets", timeoutMs: HANG_MS })
  const untilMoved = async (): Promise<void> => {
    const before = (await readEnds()).join()
    await until(async () => (await readEnds()).join() !== before, {
      what: "progress",
      timeoutMs: HANG_MS,
      everyMs: 1_000
    })
  }
  try {
    const workers = [await launch(), await launch()]
    const counts = { kills: 0, freezes: 0, longFreezes: 0, brokerKills: 0, duringPadding: 0 }
    for (let n = 1; n <= faults; n++) {
      const isKill = n % 4 === 1
      if (isKill) await untilMoved()
      // A process that is still starting is only killed, and only once it runs.
      const starting = workers.findIndex((one) => !hasStarted(one))
      const index = isKill || starting < 0 ? dice.int(0, 1) : 1 - starting
      const worker = workers[index] as Onceover
      await untilStarted(worker)
      await delay(dice.int(0, 500))
      if (!all.some((one) => one.output().includes("the padding is deleted"))) counts.duringPadding++
      if (isKill) {
        counts.kills++
        await worker.kill("SIGKILL")
        workers[index] = await launch()
      } else {
        const isLong = n % 4 === 0
        counts[isLong ? "longFreezes" : "freezes"]++
        await worker.kill("SIGSTOP")
        await delay(isLong ? SESSION_MS + dice.int(1_500, 3_000) : dice.int(200, 2_000))
        await worker.kill("SIGCONT")
      }
      if (n % 25 === 12 && brokers.length > 0) {
        // Each broker leads some of the partitions, unless it has just returned.
        const id = brokers[counts.brokerKills++ % brokers.length] as number
        for (const running of workers) await untilStarted(running)
        await target.kill("SIGKILL", id)
        await target.restart(id)
      }
      if (n % 10 === 0 || n === faults) say(`${n} faults: ${JSON.stringify(counts)}, ${state.sent} records per topic`)
    }
    state.isFeeding = false
    await feed
    const readLog = () => all.map((worker) => worker.output()).join("\n")
    for (const topic of topics) {
      const ends = await endOffsets(source, topic)
      await until(async () => {
        const [copied, log] = [await endOffsets(target, topic), readLog()]
        return ends.every((end, n) => copied[n] === end || log.includes(`${topic}-${n} on the target is shifted`))
      }, {
        what: () => `${topic} to be mirrored or blocked:\n${readLog().slice(-5_000)}`,
        timeoutMs: HANG_MS,
        everyMs: 500
      })
    }
    for (const worker of workers) await worker.kill("SIGKILL")
    const options = { isolation: "read_uncommitted", timeoutMs: HANG_MS } as const
    const [originals, copies] = [await readTopics(source, topics, options), await readTopics(target, topics, options)]
    return topics.flatMap((topic) =>
      Array.from({ length: PARTITIONS }, (_, partition): PartitionOutcome => {
        const select = (records: ReadonlyArray<AuditRecord>) =>
          records.filter((record) => record.topic === topic && record.partition === partition)
        const name = `${topic}-${partition}`
        const outcome = judge(name, select(originals), select(copies), readLog())
        return { name, isOld: topic === old, records: select(copies).length, outcome }
      })
    )
  } finally {
    state.isFeeding = false
    await Promise.allSettled([feed, ...all.map((worker) => worker.dispose())])
    await loader.close()
  }
}

const OPTIONS = {
  seed: { type: "string", default: "1" },
  kafka: { type: "string" },
  replicas: { type: "string", default: "1" },
  faults: { type: "string", default: "100" },
  start: { type: "string", default: "100000000" }
} as const

/** Returns the exit code. Only old records may end in a blocked partition. */
export const equalOffsetsCommand = async (
  args: ReadonlyArray<string>,
  say: (line: string) => void
): Promise<number> => {
  const values = scriptOptions(OPTIONS, args)
  const version = values.kafka === undefined ? {} : { version: values.kafka }
  const brokers = values.replicas === "3" ? 3 : 1
  const properties = { "producer.id.expiration.check.interval.ms": "1000" }
  const [source, target] = await startClusters([
    { name: "equal-source", ...version },
    { name: "equal-target", ...version, brokers, properties }
  ]) as [KafkaCluster, KafkaCluster]
  try {
    const outcomes = await runEqualOffsets({
      source,
      target,
      seed: Number(values.seed),
      faults: Number(values.faults),
      start: Number(values.start),
      hasOldRecords: true,
      brokers: [1, 2, 3].slice(0, brokers),
      say
    })
    for (const { name, outcome, records } of outcomes) say(`${name}: ${outcome}, ${records} records`)
    return outcomes.every(({ isOld, outcome }) => outcome === "equal" || (isOld && outcome === "blocked and reported"))
      ? 0
      : 1
  } finally {
    await Promise.all([source.stop(), target.stop()])
  }
}
