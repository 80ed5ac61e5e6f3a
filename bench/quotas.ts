/**
 * `npm run bench -- quotas`: how much of a client quota a flow with a backlog uses. One flow for each mode and quota runs at the same
 * time, under its own client id. Its rate is the growth of its copy on disk, from uncompressed batches of 16 KB in 12 partitions.
 *
 *   --rate 100000  the quota, in bytes per second
 *   --seconds 120  how long it measures, once the first bursts have left the brokers' quota windows
 */
import { setTimeout as sleep } from "node:timers/promises"
import { createTopic } from "../test/kit/admin.ts"
import { type KafkaCluster, startCluster } from "../test/kit/kafka.ts"
import { load, makeRecords } from "../test/kit/loader.ts"
import { untilApplied } from "../test/kit/metadataLog.ts"
import { mirrorConfig, type Onceover, startOnceover } from "../test/kit/onceover.ts"
import { runKafkaTools } from "../test/kit/scram.ts"
import { scriptOptions } from "../test/kit/scriptOptions.ts"
import { type BrokerSample, sampleBrokers, sumAppended } from "./brokerUsage.ts"

const PARTITIONS = 12
const VALUE_BYTES = 500
const SETTLE_SECONDS = 30

const options = scriptOptions({
  rate: { type: "string", default: "100000" },
  seconds: { type: "string", default: "120" }
}, process.argv.slice(2))
const [rate, seconds] = [Number(options.rate), Number(options.seconds)]
if (!(rate > 0 && seconds > 0)) throw new Error("--rate and --seconds must be numbers above 0")

const [source, target] = await Promise.all([startCluster({ name: "east" }), startCluster({ name: "west" })])

interface Run {
  /** Of the flow, its group, its topic and its client id. */
  readonly name: string
  readonly mode: string
  readonly quota: string
  readonly throttling: KafkaCluster
}

const runs: ReadonlyArray<Run> = ["share", "consumer"].flatMap((mode) => [
  { name: `${mode}-fetch`, mode, quota: "consumer_byte_rate", throttling: source },
  { name: `${mode}-produce`, mode, quota: "producer_byte_rate", throttling: target }
])

const prepare = async ({ name, quota, throttling }: Run): Promise<void> => {
  await createTopic(source, name, { partitions: PARTITIONS })
  // Twice what the quota allows, so that the backlog outlasts the run.
  const count = Math.ceil(2 * rate * (SETTLE_SECONDS + seconds) / VALUE_BYTES)
  const records = makeRecords({ topic: name, count, partitions: PARTITIONS, valueBytes: VALUE_BYTES })
  await load(source, records, { codec: "none", properties: { "batch.size": 16_384 } })
  const change = `--alter --client ${name} --add-config ${quota}=${rate}`
  await runKafkaTools(".", [`kafka-configs.sh --bootstrap-server ${throttling.bootstrap} ${change}`.split(" ")])
  await untilApplied(throttling)
}

const startFlow = ({ mode, name }: Run): Promise<Onceover> => {
  const clusters = {
    east: { "bootstrap.servers": source.bootstrap, "client.id": name },
    west: { "bootstrap.servers": target.bootstrap, "client.id": name }
  }
  const group = { "group.id": name, "group.protocol": mode }
  const flow = { name, topics: [name], ...group, "refresh.topics.interval.seconds": undefined }
  return startOnceover({ config: mirrorConfig(source, target, flow, { clusters }) })
}

const sampleAfter = async (waitSeconds: number): Promise<BrokerSample> => {
  await sleep(waitSeconds * 1000)
  return sampleBrokers({ pids: [], folder: target.logDir })
}

const mirrors: Array<Onceover> = []
try {
  for (const run of runs) await prepare(run)
  for (const run of runs) mirrors.push(await startFlow(run))
  for (const mirror of mirrors) await mirror.untilRunning(120_000)
  const first = await sampleAfter(SETTLE_SECONDS)
  const last = await sampleAfter(seconds)
  for (const { mode, name, quota } of runs) {
    const bytes = sumAppended(first, last, (topic) => topic === `east.${name}`)
    console.log(`${mode} mode: ${Math.round(100 * bytes / seconds / rate)}% of ${quota}`)
  }
} finally {
  await Promise.all(mirrors.map((mirror) => mirror.dispose()))
  await Promise.all([source.stop(), target.stop()])
}
