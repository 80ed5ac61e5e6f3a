/** A PostgreSQL server, and a Connect worker with Debezium's JDBC sink. Both end with the test. */
import { type ChildProcess, execFile, spawn } from "node:child_process"
import { once } from "node:events"
import { chownSync, mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { promisify } from "node:util"
import { onTestFinished } from "vitest"
import { compileJava } from "./applications.ts"
import type { Bootstrap } from "./loader.ts"
import { makeWorkFolder, projectRoot } from "./paths.ts"
import { releasePorts, takePorts } from "./ports.ts"
import { startReaper } from "./reaper.ts"
import { until } from "./until.ts"

export interface Postgres {
  readonly port: number
  /** Returns the output of psql, without headings. */
  readonly query: (sql: string) => Promise<string>
}

const run = promisify(execFile)
/** PostgreSQL does not run as root. */
const NOBODY = 65_534

/** Returns a function that reads the end of the process's output. */
const endWithTest = (child: ChildProcess, folder: string, ports: ReadonlyArray<number>): () => string => {
  const reaper = startReaper([folder])
  reaper.watch(child.pid === undefined ? [] : [child.pid])
  const closed = once(child, "close")
  onTestFinished(async () => {
    child.stdin?.end()
    child.kill("SIGINT")
    await closed
    rmSync(folder, { recursive: true })
    releasePorts(ports)
    reaper.end()
  })
  let log = ""
  for (const stream of [child.stdout, child.stderr]) stream?.on("data", (chunk) => log = (log + chunk).slice(-4_000))
  return () => log
}

export const startPostgres = async (): Promise<Postgres> => {
  const programs = (await run(join(projectRoot, "scripts/postgres.sh"), [], { timeout: 600_000 })).stdout.trim()
  // That user may not be allowed into the project's folder.
  const folder = mkdtempSync(join(tmpdir(), "onceover-postgres-"))
  const isRoot = process.getuid?.() === 0
  if (isRoot) chownSync(folder, NOBODY, NOBODY)
  const options = { cwd: folder, ...isRoot && { uid: NOBODY, gid: NOBODY } }
  await run(join(programs, "initdb"), [
    "-D",
    folder,
    "-U",
    "sink",
    "-A",
    "trust",
    "-E",
    "UTF8",
    "--no-sync",
    "--no-locale"
  ], options)
  const [port = 0] = await takePorts(1)
  const address = ["-h", "127.0.0.1", "-p", String(port)]
  const server = spawn(
    join(programs, "postgres"),
    ["-D", folder, ...address, "-k", "", "-F", "-c", "timezone=UTC"],
    options
  )
  const readLog = endWithTest(server, folder, [port])
  const query = async (sql: string): Promise<string> =>
    (await run(join(programs, "psql"), [...address, "-XAt", "-U", "sink", "-d", "postgres", "-c", sql])).stdout.trim()
  await until(() => query("select 1").then(() => true, () => false), {
    what: () => `PostgreSQL to start\n${readLog()}`
  })
  return { port, query }
}

/** The sink creates a table for each topic, whose envelopes it reads with JsonConverter. */
export const startJdbcSink = async (cluster: Bootstrap, postgres: Postgres, topics: ReadonlyArray<string>) => {
  const folder = makeWorkFolder("jdbc-sink")
  const [command = "", ...args] = await compileJava(folder, "StandaloneWorker", "jdbc-sink")
  const [port = 0] = await takePorts(1)
  const write = (name: string, settings: Readonly<Record<string, string>>): string => {
    const file = join(folder, `${name}.properties`)
    writeFileSync(file, Object.entries(settings).map(([key, value]) => `${key}=${value}\n`).join(""))
    return file
  }
  const worker = write("worker", {
    "bootstrap.servers": cluster.bootstrap,
    listeners: `http://127.0.0.1:${port}`,
    "plugin.discovery": "service_load",
    "key.converter": "org.apache.kafka.connect.storage.StringConverter",
    "value.converter": "org.apache.kafka.connect.json.JsonConverter",
    "consumer.isolation.level": "read_committed",
    "offset.storage.file.filename": join(folder, "offsets")
  })
  const name = `sink-${topics[0]}`
  const sink = write("sink", {
    name,
    "connector.class": "io.debezium.connector.jdbc.JdbcSinkConnector",
    topics: String(topics),
    "connection.url": `jdbc:postgresql://127.0.0.1:${postgres.port}/postgres`,
    "connection.username": "sink",
    "connection.password": "unused",
    "schema.evolution": "basic",
    "quote.identifiers": "true"
  })
  const child = spawn(command, [...args, worker, sink])
  const readLog = endWithTest(child, folder, [port])

  /** The stack trace of its task, if that has failed. */
  const findFailure = async (): Promise<string | undefined> => {
    if (child.exitCode !== null) return `the worker has exited with ${child.exitCode}\n${readLog()}`
    const response = await fetch(`http://127.0.0.1:${port}/connectors/${name}/status`).catch(() => null)
    const status = await response?.json() as { readonly tasks?: ReadonlyArray<{ readonly trace?: string }> } | undefined
    return status?.tasks?.[0]?.trace
  }
  return { findFailure, readLog }
}
