/** franz-go's kfake: an in-memory implementation of the Kafka protocol that is neither Apache's nor ours. Needs Go. */
import { execFile, spawn } from "node:child_process"
import { once } from "node:events"
import { join } from "node:path"
import { promisify } from "node:util"
import type { KafkaCluster } from "./clusterTypes.ts"
import { projectRoot } from "./paths.ts"
import { within } from "./until.ts"

const binary = join(projectRoot, ".tools/kfake")

/** The first build downloads and compiles for minutes, so await it outside of any hook's timeout. */
export const buildKfake = (): Promise<unknown> =>
  promisify(execFile)("go", ["build", "-buildvcs=false", "-o", binary, "."], {
    cwd: join(import.meta.dirname, "kfake")
  })
    .catch((cause) => {
      throw new Error("Could not build kfake. It needs Go 1.27 or later.", { cause })
    })

/** Starts one broker, after `buildKfake`. It does not offer the APIs in `without`. */
export const startKfake = async (
  without: ReadonlyArray<{ readonly key: number }> = []
): Promise<Pick<KafkaCluster, "bootstrap" | "stop">> => {
  const child = spawn(binary, without.map(({ key }) => String(key)), { stdio: ["pipe", "pipe", "inherit"] })
  const exited = once(child, "exit")
  const [address] = await within(once(child.stdout, "data"), { what: "kfake's address", timeoutMs: 30_000 })
  return {
    bootstrap: String(address).trim(),
    stop: async () => {
      child.stdin.end()
      await exited
    }
  }
}
