/** Real applications: two Kafka Streams word counts and a Connect worker in one JVM, and Debezium's schema history. */
import { execFile, spawn } from "node:child_process"
import { delimiter, join } from "node:path"
import { promisify } from "node:util"
import type { Bootstrap } from "./loader.ts"
import { projectRoot } from "./paths.ts"
import { releasePorts, takePorts } from "./ports.ts"
import { until, within } from "./until.ts"

export interface Applications {
  /** The end of the log, which has only warnings and errors. */
  readonly output: () => string
  readonly createConnector: (name: string, config: Readonly<Record<string, string>>) => Promise<void>
  /** They commit their offsets and leave their groups. */
  readonly stop: () => Promise<void>
  readonly kill: () => Promise<void>
}

const run = promisify(execFile)
const tool = (name: string): string => process.env["JAVA_HOME"] ? join(process.env["JAVA_HOME"], "bin", name) : name
const JVM = ["-Xmx384m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"]

const findJars = async (name: string): Promise<string> =>
  join((await run(join(projectRoot, "scripts/jars.sh"), [name], { timeout: 600_000 })).stdout.trim(), "*")

/** Downloads the jars, and compiles a class into `folder`. Returns the class path. */
const compile = async (folder: string, name: string, jars?: string): Promise<string> => {
  const classPath = [folder, await findJars("mirror-maker"), ...jars === undefined ? [] : [await findJars(jars)]].join(
    delimiter
  )
  const source = join(projectRoot, `test/kit/java/${name}.java`)
  await run(tool("javac"), [...JVM.map((flag) => `-J${flag}`), "-proc:none", "-cp", classPath, "-d", folder, source])
  return classPath
}

/** Compiles a class into `folder`, and returns the command that runs it. */
export const compileJava = async (folder: string, name: string, jars?: string): Promise<ReadonlyArray<string>> => [
  tool("java"),
  ...JVM,
  "-cp",
  await compile(folder, name, jars),
  name
]

/** Returns a function that has Debezium recover a schema history and add a table. Its result is the recovered tables. */
export const buildDebezium = async (folder: string) => {
  const classPath = await compile(folder, "DebeziumHistory", "debezium")
  return async ({ bootstrap }: Bootstrap, topic: string, table: string) => {
    const args = [...JVM, "-cp", classPath, "DebeziumHistory", bootstrap, topic, table]
    const { stdout } = await run(tool("java"), args, { timeout: 300_000 })
    return /^recovered \[(.*)\]$/m.exec(stdout)?.[1]?.split(", ").filter((name) => name !== "")
  }
}

/** Returns a function that has Connect's JsonConverter write a record in Debezium's shape, and read the given ones. */
export const buildJsonConverter = async (folder: string) => {
  const classPath = await compile(folder, "ConnectJson")
  return async (values: ReadonlyArray<string>) => {
    const running = run(tool("java"), [...JVM, "-Duser.timezone=UTC", "-cp", classPath, "ConnectJson"])
    running.child.stdin?.on("error", () => undefined).end(values.join("\n"))
    const [written = "", ...read] = (await running).stdout.trim().split("\n")
    return { written, read }
  }
}

/** Returns a function that starts the applications, with their state in `folder`. */
export const buildApplications = async (folder: string, mainClass: "Applications" | "Invoices" = "Applications") => {
  const classPath = await compile(folder, mainClass, "applications")

  return async (cluster: Bootstrap): Promise<Applications> => {
    const ports = await takePorts(1)
    // The JVM exits when its standard input closes, so it does not outlive the test process.
    const child = spawn(tool("java"), [
      ...JVM,
      `-Djava.io.tmpdir=${folder}`,
      "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
      "-cp",
      classPath,
      mainClass,
      cluster.bootstrap,
      join(folder, "state"),
      String(ports[0])
    ])
    let log = ""
    for (const stream of [child.stdout, child.stderr]) stream.on("data", (chunk) => log = (log + chunk).slice(-8_000))
    const ended = new Promise<void>((resolve) => child.once("close", () => resolve(releasePorts(ports))))
    return {
      output: () => log,
      createConnector: async (name, config) => {
        const request = { method: "PUT", headers: { "content-type": "application/json" }, body: JSON.stringify(config) }
        await until(
          () =>
            fetch(`http://127.0.0.1:${ports[0]}/connectors/${name}/config`, request).then(({ ok }) => ok, () => false),
          { timeoutMs: 300_000, what: () => `connector ${name} to be created\n${log}` }
        )
      },
      stop: () => {
        child.stdin.end()
        return within(ended, { timeoutMs: 300_000, what: () => `the applications to stop\n${log}` })
      },
      kill: () => {
        child.kill("SIGKILL")
        return ended
      }
    }
  }
}
