/** A topic of numbers that moves between the shared clusters, and a real engine's job that adds them up. */
import { execFile, spawn } from "node:child_process"
import { appendFileSync, rmSync } from "node:fs"
import { delimiter, join } from "node:path"
import { promisify } from "node:util"
import { assert, inject, onTestFinished } from "vitest"
import { createTopics } from "../kit/admin.ts"
import { type Bootstrap, load } from "../kit/loader.ts"
import { unique } from "../kit/names.ts"
import { makeWorkFolder, projectRoot } from "../kit/paths.ts"

const run = promisify(execFile)
const findTool = (name: string): string => process.env["JAVA_HOME"] ? join(process.env["JAVA_HOME"], "bin", name) : name

const JVM = ["-Xmx1g", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"]
const OPENS = ["java.lang", "java.lang.invoke", "java.nio", "java.util", "sun.nio.ch", "sun.util.calendar"]
  .map((name) => `--add-opens=java.base/${name}=ALL-UNNAMED`)
const JOBS = { spark: "SparkCount", flink: "FlinkCount" } as const

const startProcess = (folder: string, command: string, args: ReadonlyArray<string>) => {
  const child = spawn(command, args, { cwd: folder, env: { ...process.env, SPARK_LOCAL_IP: "127.0.0.1" } })
  const ended = new Promise((resolve) => child.once("close", resolve))
  onTestFinished(() => void child.kill("SIGKILL"))
  let output = ""
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (chunk) => output += chunk)
  return {
    output: () => output,
    /** Closes the standard input, and returns the output once the process has succeeded. */
    finish: async () => {
      child.stdin.end()
      assert.strictEqual(await ended, 0, output.slice(-6_000))
      return output
    }
  }
}

const buildJob = async (engine: keyof typeof JOBS, folder: string) => {
  const jars = (await run("sh", [join(projectRoot, "scripts/jars.sh"), engine])).stdout.trim()
  const classPath = ["-cp", [folder, join(jars, "*")].join(delimiter)]
  const source = join(import.meta.dirname, `${JOBS[engine]}.java`)
  await run(findTool("javac"), [...JVM.map((flag) => `-J${flag}`), "-proc:none", ...classPath, "-d", folder, source])
  const options = [...JVM, ...OPENS, `-Djava.io.tmpdir=${folder}`, ...classPath]
  return (...args: ReadonlyArray<string>) => startProcess(folder, findTool("java"), [...options, JOBS[engine], ...args])
}

export const findLastTotal = (output: string): string | undefined => output.match(/^total \d+ \d+$/gm)?.at(-1)

/** The topic has 200 numbers. They were mirrored in two runs of `init`'s file, so markers have shifted their offsets. */
export const makeEngineWorld = async (engine: keyof typeof JOBS) => {
  const { source: east, target: west } = inject("sharedClusters")
  const [folder, topic] = [makeWorkFolder(engine), unique(engine)]
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
  const onceover = (line: string) => startProcess(folder, join(projectRoot, "bin/onceover"), line.split(" ")).finish()
  let count = 0
  const produce = (cluster: Bootstrap, length: number) =>
    load(cluster, Array.from({ length }, (_, n) => ({ topic, partition: n % 2, value: String(++count) })))

  const startJob = await buildJob(engine, folder)
  await createTopics(east, [{ topic, partitions: 2 }])
  await onceover(`init --source ${east.bootstrap} --target ${west.bootstrap} --for migration --topic ${topic}`)
  appendFileSync(join(folder, "onceover.yaml"), "http: { listen: false }\n")
  for (const length of [20, 180]) {
    await produce(east, length)
    await onceover("run onceover.yaml --until-caught-up")
  }
  const expectedTotal = () => `total ${count} ${count * (count + 1) / 2}`
  return { east, west, folder, topic, onceover, produce, startJob, expectedTotal }
}
