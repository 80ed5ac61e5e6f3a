/** `--keep`: leaves the demo's clusters running for experiments. */
import { Effect } from "effect"
import { existsSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { stringify } from "yaml"
import { alterGroupOffsets } from "../../src/kafka/admin/groups.ts"
import { makeCluster } from "../../src/kafka/wire/client/clusterClient.ts"
import type { Bootstrap } from "../../test/kit/loader.ts"
import { projectRoot } from "../../test/kit/paths.ts"
import type { DemoContext } from "./context.ts"
import { type Endpoints, makeConfig, type Variant } from "./variant.ts"

/** Commits offsets for a consumer group on east, so that `offsets list` has something to translate. */
const commitSampleOffsets = (east: Bootstrap): Promise<unknown> =>
  Effect.runPromise(Effect.scoped(Effect.gen(function*() {
    const cluster = yield* makeCluster("east", { "bootstrap.servers": east.bootstrap })
    const read = [0, 1, 2, 3].map((partition) => ({ topic: "orders", partition, offset: 1_000 * (partition + 1) }))
    yield* alterGroupOffsets(cluster, "billing", "consumer", read.map((at) => ({ ...at, metadata: "" })))
  })))

/** Waits for Ctrl-C. The configuration file that it writes names the clusters themselves, not the relays. */
export const keepRunning = async (context: DemoContext, { binding }: Variant, clusters: Endpoints): Promise<never> => {
  await commitSampleOffsets(clusters.east)
  // The file name is unique because another demo may be running.
  const file = `.work/demo-${process.pid}.yaml`
  writeFileSync(join(projectRoot, file), stringify(makeConfig(binding, clusters)))
  context.defer(() => rmSync(join(projectRoot, file), { force: true }))
  const commands = ["check", "run", "verify", "offsets list"].map((command) => `bin/onceover ${command} ${file}`)
  if (existsSync(join(projectRoot, ".tools/kafka"))) {
    commands.push(
      `echo hello | scripts/kafka.sh console-producer --bootstrap-server ${clusters.east.bootstrap} --topic orders`
    )
  }
  context.log(
    `east and west keep running until Ctrl-C, configured in ${file}. In another terminal, from ${projectRoot}:`,
    ...commands
  )
  return new Promise(() => setInterval(() => {}, 60_000))
}
