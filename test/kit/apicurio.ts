/** Real schema registries: Apicurio on loopback, with its data in memory. The first use downloads it from Maven. */
import { execFile, spawn } from "node:child_process"
import { join } from "node:path"
import { promisify } from "node:util"
import { projectRoot, versions } from "./paths.ts"
import { portLock, releasePorts, takePorts } from "./ports.ts"
import { startReaper } from "./reaper.ts"
import { until } from "./until.ts"

export interface Apicurio {
  /** The base URL of its Confluent-compatible API. */
  readonly url: string
  /** Suspends the process: it accepts connections and sends no response. */
  readonly freeze: () => void
  readonly thaw: () => void
  readonly stop: () => Promise<void>
}

export const startApicurio = async (): Promise<Apicurio> => {
  const { stdout } = await promisify(execFile)("sh", [join(projectRoot, "scripts/jars.sh"), "apicurio"])
  const ports = await takePorts(1)
  const reaper = startReaper(ports.map(portLock))
  const java = process.env["JAVA_HOME"] ? join(process.env["JAVA_HOME"], "bin/java") : "java"
  const child = spawn(java, [
    "-Xmx384m",
    "-XX:TieredStopAtLevel=1",
    "-XX:+UseSerialGC",
    "-Dquarkus.http.host=127.0.0.1",
    `-Dquarkus.http.port=${ports[0]}`,
    "-jar",
    join(stdout.trim(), `apicurio-registry-app-${versions.apicurio}-runner.jar`)
  ], { stdio: ["ignore", "pipe", "pipe"] })
  let output = ""
  for (const stream of [child.stdout, child.stderr]) {
    stream.on("data", (chunk) => output = (output + chunk).slice(-2_000))
  }
  child.once("error", (error) => output += error.message)
  const closed = new Promise((resolve) => child.once("close", resolve))
  reaper.watch(child.pid === undefined ? [] : [child.pid])
  const url = `http://127.0.0.1:${ports[0]}/apis/ccompat/v6`
  const stop = async (): Promise<void> => {
    child.kill("SIGKILL")
    await closed
    releasePorts(ports)
    reaper.end()
  }
  const isReady = () => fetch(`${url}/subjects`).then(({ ok }) => ok, () => false)
  try {
    await until(async () => child.exitCode !== null || await isReady(), { timeoutMs: 150_000, what: "Apicurio" })
    if (child.exitCode !== null) throw new Error(`Apicurio exited with ${child.exitCode}: ${output}`)
  } catch (error) {
    await stop()
    throw error
  }
  return { url, freeze: () => void child.kill("SIGSTOP"), thaw: () => void child.kill("SIGCONT"), stop }
}
