/** MirrorMaker 2's source connector, in a Connect worker that stays up between runs so that its JVM is warm. */
import { execFileSync } from "node:child_process"
import { mkdirSync, writeFileSync } from "node:fs"
import { basename, join } from "node:path"
import { jdkCommand } from "../../test/kit/broker.ts"
import { projectRoot, versions } from "../../test/kit/paths.ts"
import { releasePorts, takePorts } from "../../test/kit/ports.ts"
import { until } from "../../test/kit/until.ts"
import type { Child, Session } from "../session.ts"
import type { Workload } from "../shapes.ts"
import type { Job, Program } from "./peer.ts"

type Settings = Readonly<Record<string, string | number | boolean>>

const TASKS = 4
const BUFFER_MEMORY = 64 * 1024 * 1024

/** Strimzi's advice for high volumes (batch.size, linger.ms, fetch.max.bytes), plus larger polls, fetches and buffers. */
const throughputTuning = ({ partitions, topics }: Workload): Settings => ({
  "tasks.max": TASKS,
  "source.consumer.fetch.max.bytes": 52_428_800,
  "source.consumer.max.partition.fetch.bytes": 10_485_760,
  "source.consumer.max.poll.records": 2_000,
  "source.consumer.receive.buffer.bytes": 1_048_576,
  // A producer blocks unless its buffer holds two batches for each of its partitions.
  "producer.override.batch.size": Math.min(327_680, Math.floor(BUFFER_MEMORY * TASKS / (2 * partitions * topics))),
  "producer.override.linger.ms": 100,
  "producer.override.buffer.memory": BUFFER_MEMORY,
  "producer.override.max.request.size": 4_000_000,
  "producer.override.send.buffer.bytes": 1_048_576
})

/** Socket buffers that hold a round trip of 200 MB/s, and requests and fetches that can fill them. */
const LONG_LINK_TUNING: Settings = {
  "source.consumer.receive.buffer.bytes": 16_777_216,
  "source.consumer.max.partition.fetch.bytes": 10_485_760,
  "producer.override.send.buffer.bytes": 16_777_216,
  "producer.override.max.request.size": 16_777_216
}

const withPrefixes = (prefixes: ReadonlyArray<string>, settings: Settings): Settings =>
  Object.fromEntries(
    prefixes.flatMap((prefix) => Object.entries(settings).map(([key, value]) => [prefix + key, value]))
  )

const connectorConfig = (
  { far, name, security = {}, source, sourcePrefix, target, workload }: Job,
  exactlyOnce: boolean
): Settings => ({
  "connector.class": "org.apache.kafka.connect.mirror.MirrorSourceConnector",
  "source.cluster.alias": name,
  "target.cluster.alias": "target",
  "source.cluster.bootstrap.servers": source,
  "target.cluster.bootstrap.servers": target,
  // Records are written by the worker's producer, which ignores the connector's target cluster.
  "producer.override.bootstrap.servers": target,
  ...withPrefixes(["source.cluster.", "target.cluster.", "producer.override."], security),
  topics: `${sourcePrefix}[0-9]+`,
  "replication.factor": 1,
  // It does nothing but copy records, which favors it.
  "emit.offset-syncs.enabled": false,
  "sync.topic.configs.enabled": false,
  "sync.topic.acls.enabled": false,
  "producer.override.compression.type": workload.codec,
  // Under a light load the defaults are better: the tuning would add its linger to the latency.
  ...(workload.load.kind === "backlog" || workload.load.isHeavy === true) && throughputTuning(workload),
  ...far !== undefined && LONG_LINK_TUNING,
  ...exactlyOnce && {
    "exactly.once.support": "required",
    "source.consumer.isolation.level": "read_committed",
    // The connector's offsets are part of its transactions, so the worker must read them from the same cluster.
    ...withPrefixes(["consumer.override.", "admin.override."], { "bootstrap.servers": target, ...security })
  }
})

/** Exactly-once needs a distributed worker, and applies to all of its connectors. */
export const exactlyOnceWorkerConfig = (name: string): Settings => ({
  "group.id": name,
  "exactly.once.source.support": "enabled",
  // The length of a transaction. With the default, records would be unreadable for up to a minute.
  "offset.flush.interval.ms": 1_000,
  "offset.storage.partitions": 1,
  "status.storage.partitions": 1,
  ...Object.fromEntries(["config", "offset", "status"].flatMap((store) => [
    [`${store}.storage.topic`, `${name}-${store}`],
    [`${store}.storage.replication.factor`, 1]
  ]))
})

export const classPath = (): string => {
  const jars = execFileSync(join(projectRoot, "scripts/jars.sh"), ["mirror-maker"], {
    timeout: 600_000,
    encoding: "utf8"
  })
  // Without a logging backend, Connect is silent even when it fails.
  const logging = ["log4j-api", "log4j-core", "log4j-slf4j-impl"].map((name) =>
    join(projectRoot, ".tools/kafka", versions.kafka, "libs", `${name}-${versions.log4j}.jar`)
  )
  return [join(jars.trim(), "*"), ...logging].join(":")
}

/** Compiles a Connect transform, whose path is relative to bench/. Returns the folder for the class path. */
export const compilePlugin = (session: Session, path: string): string => {
  const folder = join(session.folder, session.uniqueName())
  const services = join(folder, "META-INF/services")
  mkdirSync(services, { recursive: true })
  writeFileSync(join(services, "org.apache.kafka.connect.transforms.Transformation"), `${basename(path, ".java")}\n`)
  const source = join(projectRoot, "bench", path)
  execFileSync(jdkCommand("javac"), ["-proc:none", "-cp", classPath(), "-d", folder, source], { timeout: 60_000 })
  return folder
}

interface Worker extends Child {
  readonly url: string
}

const startWorker = async (session: Session, exactlyOnce: boolean, plugin?: string): Promise<Worker> => {
  const name = session.uniqueName()
  const ports = await takePorts(1)
  const url = `http://127.0.0.1:${ports[0]}`
  const config: Settings = {
    "bootstrap.servers": session.target.bootstrap,
    "key.converter": "org.apache.kafka.connect.converters.ByteArrayConverter",
    "value.converter": "org.apache.kafka.connect.converters.ByteArrayConverter",
    "offset.flush.timeout.ms": 10_000,
    "plugin.discovery": "service_load",
    listeners: url,
    ...exactlyOnce ? exactlyOnceWorkerConfig(name) : { "offset.storage.file.filename": `${name}.offsets` }
  }
  const file = join(session.folder, `${name}.properties`)
  writeFileSync(file, Object.entries(config).map(([key, value]) => `${key}=${value}\n`).join(""))
  const main = `org.apache.kafka.connect.cli.${exactlyOnce ? "ConnectDistributed" : "ConnectStandalone"}`
  const classes = plugin === undefined ? classPath() : `${classPath()}:${plugin}`
  const child = session.spawnJava(["-cp", classes, main, file])
  await until(async () => !child.running() || (await fetch(`${url}/health`)).ok, {
    what: () => `the Connect worker to start: ${child.output()}`,
    timeoutMs: 180_000,
    everyMs: 200
  }).finally(() => releasePorts(ports))
  if (!child.running()) throw new Error(`the Connect worker exited: ${child.output()}`)
  return { ...child, url }
}

export const callConnect = async (url: string, method: string, config?: Settings): Promise<void> => {
  const response = await fetch(url, {
    method,
    headers: { "content-type": "application/json" },
    body: config === undefined ? null : JSON.stringify(config),
    signal: AbortSignal.timeout(60_000)
  })
  if (!response.ok) throw new Error(`Connect responded to ${method} with ${response.status}: ${await response.text()}`)
}

export const mirrorMaker = (session: Session, exactlyOnce: boolean, plugin?: string): Program => {
  let worker: Worker | undefined
  return {
    // A deleted connector may write for a moment longer, so no two runs share a topic. The prefix adds no work.
    targetPrefix: ({ name, sourcePrefix }) => `${name}.${sourcePrefix}`,
    start: async (job) => {
      if (worker?.running() !== true) worker = await startWorker(session, exactlyOnce, plugin)
      const url = `${worker.url}/connectors/${job.name}`
      await callConnect(`${url}/config`, "PUT", { ...connectorConfig(job, exactlyOnce), ...job.connector })
      return { ...worker, expected: {}, stop: () => callConnect(url, "DELETE") }
    },
    exit: async () => await worker?.stop("SIGKILL")
  }
}
