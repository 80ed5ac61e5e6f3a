/**
 * Runs tests with the brokers in containers (testcontainers/README.md).
 *
 * - Where no Docker engine runs and none may be brought up, nothing is run, and one line says how to get one. A suite that has
 *   no other tests then fails.
 * - What a killed run has left is removed first, what this one leaves is removed last: by label, and only what belongs
 *   to a run whose process is gone.
 */
import { spawnSync } from "node:child_process"
import { join } from "node:path"
import { type Count, minutes, provideTool, reportNotRun, root, type TestRun, tests } from "./stages.ts"

const label = "onceover.run"

const docker = (...args: ReadonlyArray<string>): string => {
  const { error, status, stderr, stdout } = spawnSync("docker", args, { encoding: "utf8", timeout: minutes(2) })
  if (error !== undefined || status !== 0) throw new Error(`docker ${args.join(" ")}: ${error?.message ?? stderr}`)
  return stdout.trim()
}

/** Id and run of each container or network that has our label. */
const labelled = (...list: ReadonlyArray<string>): ReadonlyArray<readonly [id: string, run: number]> =>
  docker(...list, "--filter", `label=${label}`, "--format", `{{.ID}} {{.Label "${label}"}}`).split("\n")
    .filter((line) => line !== "").map((line) => {
      const [id = "", run = ""] = line.split(" ")
      return [id, Number(run)] as const
    })

const lives = (pid: number): boolean => {
  if (pid === process.pid) return false
  try {
    process.kill(pid, 0)
    return true
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === "EPERM"
  }
}

/** Removes what no living run owns; this one counts as gone, since it calls this before its start and at its end. */
const sweep = (): void => {
  const dead = (all: ReturnType<typeof labelled>) => all.filter(([, run]) => !lives(run)).map(([id]) => id)
  const containers = dead(labelled("ps", "-a"))
  if (containers.length > 0) docker("rm", "-fv", ...containers)
  const networks = dead(labelled("network", "ls"))
  if (networks.length > 0) docker("network", "rm", ...networks)
}

const runTests = (run: TestRun): Count => {
  sweep()
  const network = `onceover-${process.pid}`
  // On loopback only: these brokers require no password.
  docker(
    "network",
    "create",
    "--label",
    `${label}=${process.pid}`,
    "-o",
    "com.docker.network.bridge.host_binding_ipv4=127.0.0.1",
    network
  )
  process.env["ONCEOVER_TEST_KAFKA"] = "containers"
  process.env["ONCEOVER_TEST_NETWORK"] = network
  process.env["ONCEOVER_TEST_RUN"] = String(process.pid)
  process.env["TESTCONTAINERS_RYUK_DISABLED"] = "true"
  const config = join(root, "testcontainers/vitest.config.ts")
  try {
    return tests({ ...run, args: ["--config", config, ...run.args] })
  } finally {
    sweep()
  }
}

export const testOnContainers = (run: TestRun): Count => {
  const engine = provideTool("testcontainers/engine.sh")
  if (engine.status === 3) {
    reportNotRun(run.name, engine.line.replace(/^engine\s+/, ""))
    return { passed: 0, failed: 0 }
  }
  console.log(engine.line)
  const image = engine.status === 0 ? provideTool("testcontainers/image.sh") : engine
  if (image !== engine) console.log(image.line)
  return image.status === 0 ? runTests(run) : { passed: 0, failed: 1 }
}
