/** A real MirrorMaker 2 in its dedicated mode. */
import { execFile, spawn } from "node:child_process"
import { rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { promisify } from "node:util"
import { makeWorkFolder, projectRoot } from "./paths.ts"
import { startReaper } from "./reaper.ts"

export interface MirrorMaker {
  readonly pid: number
  readonly output: () => string
  /** SIGKILL by default. After SIGTERM it flushes its offsets and leaves its worker groups. */
  readonly stop: (signal?: NodeJS.Signals) => Promise<void>
}

const MAIN = "org.apache.kafka.connect.mirror.MirrorMaker"
const SMALL_JVM = ["-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"]

/** Runs a main class that takes a properties file. */
export const startWithMirrorMakerJars = async (
  main: string,
  settings: Readonly<Record<string, string>>,
  jvm: ReadonlyArray<string> = SMALL_JVM
): Promise<MirrorMaker> => {
  const jars = await promisify(execFile)(join(projectRoot, "scripts/jars.sh"), ["mirror-maker"], { timeout: 600_000 })
  const folder = makeWorkFolder("mirror-maker")
  const file = join(folder, "mm2.properties")
  writeFileSync(file, Object.entries(settings).map(([name, value]) => `${name} = ${value}\n`).join(""))
  const java = process.env["JAVA_HOME"] ? join(process.env["JAVA_HOME"], "bin/java") : "java"
  const reaper = startReaper([folder])
  const child = spawn(
    java,
    [...jvm, "-cp", join(jars.stdout.trim(), "*"), main, file],
    { stdio: ["ignore", "pipe", "pipe"] }
  )
  if (child.pid !== undefined) reaper.watch([child.pid])
  const chunks: Array<string> = []
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (chunk: Buffer) => chunks.push(chunk.toString()))
  const ended = new Promise<void>((resolve) => child.once("close", () => resolve()))
  return {
    pid: child.pid ?? -1,
    output: () => chunks.join(""),
    stop: async (signal = "SIGKILL") => {
      child.kill(signal)
      await ended
      rmSync(folder, { recursive: true, force: true })
      reaper.end()
    }
  }
}

/** Runs it with these settings beside what a single broker needs. */
export const startMirrorMaker = (settings: Readonly<Record<string, string>>, jvm = SMALL_JVM): Promise<MirrorMaker> =>
  startWithMirrorMakerJars(MAIN, {
    "replication.factor": "1",
    "checkpoints.topic.replication.factor": "1",
    "heartbeats.topic.replication.factor": "1",
    "offset-syncs.topic.replication.factor": "1",
    "offset.storage.replication.factor": "1",
    "status.storage.replication.factor": "1",
    "config.storage.replication.factor": "1",
    ...settings
  }, jvm)
