/** The clusters, child processes and work folder of one invocation. The reaper removes them even if this process is killed. */
import { spawn } from "node:child_process"
import { randomBytes } from "node:crypto"
import { rmSync } from "node:fs"
import { join } from "node:path"
import { jdkCommand } from "../test/kit/broker.ts"
import { makeAuthority } from "../test/kit/certificates.ts"
import { type ClusterOptions, type KafkaCluster, startCluster, startClusters } from "../test/kit/kafka.ts"
import type { Bootstrap } from "../test/kit/loader.ts"
import { makeWorkFolder } from "../test/kit/paths.ts"
import { portLock, releasePorts, takePorts } from "../test/kit/ports.ts"
import { startReaper } from "../test/kit/reaper.ts"
import { until } from "../test/kit/until.ts"
import type { LocalCluster } from "./brokerUsage.ts"
import type { LinkRequest } from "./longLink.ts"
import { ROUND_TRIP_MS } from "./shapes.ts"
import { deleteNamed } from "./topics.ts"

export interface Child {
  readonly pid: number
  readonly running: () => boolean
  /** The end of its standard output and error. */
  readonly output: () => string
  readonly send: (line: string) => void
  /** Waits for an output line with this prefix, and returns the rest of it. Fails if the process exits first. */
  readonly nextLine: (prefix: string) => Promise<string>
  readonly stop: (signal: NodeJS.Signals) => Promise<void>
}

/** The bootstrap servers for a mirror. The benchmark's own clients always connect directly, without TLS. */
export interface Route {
  readonly source: string
  readonly target: string
  /** The client settings for both clusters, if they need any. */
  readonly security?: Readonly<Record<string, string>>
}

export interface Session {
  readonly source: Bootstrap
  readonly target: Bootstrap
  /** The source and the target, if the session started them. */
  readonly localClusters: ReadonlyArray<LocalCluster>
  /** How a mirror reaches the clusters. */
  readonly route: Route
  /** The route for a mirror that reaches one of the clusters over a long link. */
  readonly withFar: (far: "source" | "target") => Route
  /**
   * Starts a target of three brokers, whose topics have three replicas and `min.insync.replicas=2`. Returns this session with
   * that target, and with TLS between the mirror and both clusters. Closing it stops only that target. Its long link has no TLS.
   */
  readonly withReplicatedTarget: (changes?: Pick<ClusterOptions, "jvm" | "version">) => Promise<Session>
  readonly folder: string
  /** A name for topics and groups that no other session uses. */
  readonly uniqueName: () => string
  readonly spawn: (command: string, args: ReadonlyArray<string>, env?: NodeJS.ProcessEnv) => Child
  readonly spawnJava: (args: ReadonlyArray<string>) => Child
  readonly close: () => Promise<void>
}

/** This listener advertises the port of longLink.ts, so that its clients keep using the link after they bootstrap. */
const FAR_LISTENER = "FAR"
const TLS_LISTENER = { name: "TLS", protocol: "SSL" } as const
const REPLICAS = 3
const SIDES = ["source", "target"] as const

const makeTlsSettings = (folder: string) => {
  const { caFile, issue } = makeAuthority(folder, "authority")
  const { file } = issue({ name: "broker", subjectAltName: "IP:127.0.0.1" })
  return {
    broker: { "ssl.keystore.type": "PEM", "ssl.keystore.location": file },
    client: { "security.protocol": "SSL", "ssl.truststore.type": "PEM", "ssl.truststore.location": caFile }
  }
}

const toLocalCluster = ({ logDir, pids }: KafkaCluster): LocalCluster => ({ folder: logDir, pids: pids?.() ?? [] })

/** The test kit's brokers are set up to start quickly. This restores the JVM's and Kafka's defaults that matter under load. */
const brokerOptions = (name: string, properties: ClusterOptions["properties"]): ClusterOptions => ({
  name: `bench-${name}`,
  jvm: ["-Xmx1g", "-XX:TieredStopAtLevel=4", "-XX:-UseSerialGC", "-XX:+UseG1GC"],
  properties: {
    "num.network.threads": "3",
    "num.io.threads": "8",
    "broker.session.timeout.ms": "9000",
    "group.consumer.session.timeout.ms": "45000",
    "group.share.session.timeout.ms": "45000",
    "log.retention.check.interval.ms": "300000",
    "log.cleaner.backoff.ms": "15000",
    ...properties
  }
})

const startChild = (command: string, args: ReadonlyArray<string>, cwd: string, env?: NodeJS.ProcessEnv): Child => {
  const child = spawn(command, args, { cwd, detached: true, env: { ...process.env, ...env } })
  let text = ""
  let running = true
  const append = (chunk: unknown) => void (text = (text + String(chunk)).slice(-1_000_000))
  child.stdout.on("data", append)
  child.stderr.on("data", append)
  child.stdin.on("error", append)
  child.on("error", append)
  const closed = new Promise((resolve) => child.once("close", () => resolve(running = false)))
  const output = () => text.slice(-3_000)
  return {
    pid: child.pid ?? 0,
    running: () => running,
    output,
    send: (line) => void child.stdin.write(`${line}\n`),
    nextLine: async (prefix) => {
      const pattern = new RegExp(`^${prefix}(.*)\n`, "m")
      await until(() => !running || pattern.test(text), { what: () => `${command}: ${output()}`, timeoutMs: 600_000 })
      const line = pattern.exec(text)?.[1]
      if (line === undefined) throw new Error(`${command} exited: ${output()}`)
      text = ""
      return line
    },
    stop: async (signal) => {
      child.kill(signal)
      const timeout = setTimeout(() => child.kill("SIGKILL"), 40_000)
      await closed
      clearTimeout(timeout)
    }
  }
}

/** Starts two brokers with these extra `properties`, unless `existing` gives the addresses of a source and a target. */
export const openSession = async (
  existing?: readonly [Bootstrap, Bootstrap],
  properties: ClusterOptions["properties"] = {},
  roundTripMs = ROUND_TRIP_MS
): Promise<Session> => {
  const linkPorts = await takePorts(existing === undefined ? 2 : 0)
  const folder = makeWorkFolder("bench")
  const reaper = startReaper([folder, ...linkPorts.map(portLock)])
  const tls = makeTlsSettings(folder)
  const started = await startClusters(linkPorts.map((port, n) => ({
    ...brokerOptions(SIDES[n] ?? "", { ...tls.broker, ...properties }),
    listeners: [{ name: FAR_LISTENER, protocol: "PLAINTEXT", advertised: [port] }, TLS_LISTENER]
  })))
  const [source, target] = existing ?? started
  if (source === undefined || target === undefined) throw new Error("the benchmark needs a source and a target")
  const sessionName = `bench${randomBytes(3).toString("hex")}`
  const children = new Set<Child>()
  const watch = () =>
    reaper.watch([...children].filter((child) => child.running()).map(({ pid }) => pid).filter(Boolean))
  const spawnChild: Session["spawn"] = (command, args, env) => {
    const child = startChild(command, args, folder, env)
    children.add(child)
    watch()
    return { ...child, stop: (signal) => child.stop(signal).then(watch) }
  }
  /** Leads the ports to the brokers of these clusters, in order. */
  const startLink = async (ports: ReadonlyArray<number>, clusters: ReadonlyArray<KafkaCluster>): Promise<Child> => {
    const addresses = clusters.flatMap(({ listeners }) => listeners[FAR_LISTENER]?.split(",") ?? [])
    const routes = ports.map((from, n) => ({ from, to: Number(addresses[n]?.split(":")[1]) }))
    const request: LinkRequest = { roundTripMs, routes }
    const link = spawnChild(process.execPath, [join(import.meta.dirname, "longLink.ts"), JSON.stringify(request)])
    await link.nextLine("listening")
    return link
  }
  await startLink(linkPorts, started)
  const logging = `-Dlog4j2.configurationFile=${join(import.meta.dirname, "log4j2.properties")}`
  const route = { source: source.bootstrap, target: target.bootstrap }
  const session: Session = {
    source,
    target,
    localClusters: started.map(toLocalCluster),
    route,
    withFar: (far) => {
      const port = linkPorts[SIDES.indexOf(far)]
      if (port === undefined) throw new Error(`a far ${far} needs the benchmark's own brokers`)
      return { ...route, [far]: `127.0.0.1:${port}` }
    },
    withReplicatedTarget: async (changes) => {
      const [ownSource] = started
      if (ownSource === undefined) throw new Error("a replicated target needs the benchmark's own brokers")
      const options = brokerOptions("replicas", { ...tls.broker, ...properties })
      const farPorts = await takePorts(REPLICAS)
      const replicated = await startCluster({
        ...options,
        ...changes,
        brokers: REPLICAS,
        listeners: [{ name: FAR_LISTENER, protocol: "PLAINTEXT", advertised: farPorts }, TLS_LISTENER]
      })
      const link = await startLink(farPorts, [replicated])
      const addressOf = ({ listeners }: KafkaCluster): string => listeners[TLS_LISTENER.name] ?? ""
      return {
        ...session,
        target: replicated,
        localClusters: [ownSource, replicated].map(toLocalCluster),
        route: { source: addressOf(ownSource), target: addressOf(replicated), security: tls.client },
        withFar: (far) =>
          far === "target"
            ? { ...route, target: `127.0.0.1:${farPorts[0]}` }
            : { ...session.withFar(far), target: replicated.bootstrap },
        close: async () => {
          await Promise.all([link.stop("SIGKILL"), replicated.stop()])
          releasePorts(farPorts)
        }
      }
    },
    folder,
    uniqueName: () => `${sessionName}${randomBytes(3).toString("hex")}`,
    spawn: spawnChild,
    spawnJava: (args) => spawnChild(jdkCommand("java"), ["-Xms256m", "-Xmx1g", logging, ...args]),
    close: async () => {
      await Promise.all([...children].map((child) => child.stop("SIGKILL")))
      await Promise.all(started.map((cluster) => cluster.stop()))
      await Promise.all((existing ?? []).map((cluster) => deleteNamed(cluster, [sessionName])))
      rmSync(folder, { recursive: true, force: true })
      releasePorts(linkPorts)
      reaper.end()
    }
  }
  return session
}
