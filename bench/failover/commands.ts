/** Runs the commands of one flow, and times them. */
import { readFileSync, writeFileSync } from "node:fs"
import { loadavg } from "node:os"
import { join } from "node:path"
import { projectRoot } from "../../test/kit/paths.ts"
import { until } from "../../test/kit/until.ts"
import { formatStep, timeSteps } from "../promotionSteps.ts"
import type { Child, Session } from "../session.ts"

const TIMEOUT_MS = 1_800_000

export type FlowSettings = Readonly<Record<string, unknown>>

/** A new flow that keeps topic names. `onceover` starts a command, and appends its exit code to its output. */
export const openFlow = (session: Session, prefix: string, settings: FlowSettings, checkout = projectRoot) => {
  const name = session.uniqueName()
  const file = join(session.folder, `${name}.json`)
  const clusters = {
    [name]: { "bootstrap.servers": session.source.bootstrap },
    target: { "bootstrap.servers": session.target.bootstrap }
  }
  const flow = {
    source: name,
    target: "target",
    topics: [`${prefix}[0-9]+`],
    "replication.policy": "identity",
    ...settings
  }
  writeFileSync(file, JSON.stringify({ clusters, flows: [flow], http: { listen: false }, log: { level: "warn" } }))
  const program = join(checkout, "bin/onceover")
  return {
    startService: () => session.spawn(program, ["run", file]),
    onceover: (...args: ReadonlyArray<string>) =>
      session.spawn("sh", ["-c", `"$@"; echo "exit $?"`, "sh", program, ...args, file])
  }
}

/** The CPU time of the children that have exited. */
const readChildCpuSeconds = (): number => {
  const [user, system] = readFileSync("/proc/self/stat", "utf8").replace(/.*\) /, "").split(" ").slice(13)
  return (Number(user) + Number(system)) / 100
}

/** Waits for exit code 0. Returns the time and the command's whole CPU time. */
export const finish = async (command: Child) => {
  const [startMs, cpu] = [performance.now(), readChildCpuSeconds()]
  await until(() => !command.running(), { what: command.output, timeoutMs: TIMEOUT_MS })
  if (!command.output().endsWith("exit 0\n")) throw new Error(command.output())
  return { seconds: (performance.now() - startMs) / 1000, cpu: readChildCpuSeconds() - cpu }
}

export const print = (line: string): void => console.log(`${line} (load average ${loadavg()[0]?.toFixed(1)})`)

/** Waits until `promote --wait` has compared the clusters once, and only waits for clients. */
export const untilWaiting = async (promote: Child): Promise<void> => {
  const isWaiting = () => promote.output().includes("waiting for the clients")
  await until(() => !promote.running() || isWaiting(), { what: promote.output, timeoutMs: TIMEOUT_MS })
  if (!promote.running()) throw new Error(`promote did not wait for the clients:\n${promote.output()}`)
}

/** Prints and returns the seconds from now until `promote` exits with 0, and prints when each step began. */
export const timePromotion = async (promote: Child, label: string): Promise<number> => {
  const { seconds, steps } = await timeSteps(promote.output, finish(promote))
  print(`${label}: ${seconds.toFixed(1)} s of downtime`)
  for (const step of steps) console.log(formatStep(step))
  return seconds
}
