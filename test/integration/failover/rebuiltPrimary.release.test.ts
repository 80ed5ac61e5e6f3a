/** The primary is rebuilt empty at its address while the service runs. Newer brokers reject the connections, and older ones serve them. */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { openReader } from "../../../scripts/docs/runbooks/reader.ts"
import { createTopic } from "../../kit/admin.ts"
import { cluster, rebuildCluster } from "../../kit/kafka.ts"
import { load } from "../../kit/loader.ts"
import { versions } from "../../kit/paths.ts"

/** Returns once the service has logged the new cluster's id. */
const rebuildSource = Effect.fnUntraced(function*(version: string) {
  const clusters = [cluster({ name: "east", version }), cluster({ name: "west" })] as const
  const [east, west] = yield* Effect.all(clusters, { concurrency: 2 })
  yield* Effect.promise(() => createTopic(east, "orders"))
  yield* Effect.promise(() => load(east, [{ topic: "orders", partition: 0, value: "a" }]))
  const reader = yield* openReader("README.md", { east, west })
  yield* reader.init()
  yield* reader.run("check")
  const service = yield* reader.start("run")
  yield* reader.waitForStatus("the flow to catch up", ({ partitions }) => partitions[0]?.position === 1)
  const report = `is now the cluster ${yield* Effect.promise(() => rebuildCluster(east))}`
  const readLog = () => service.stdout + service.stderr
  yield* reader.waitFor("the log to name the new cluster", Effect.sync(() => readLog().includes(report)))
  return { reader, report }
})

it.live.each([versions.kafka, versions.kafkaOld])(
  "status reports source-cluster-changed for Kafka %s, and advises a forced promotion",
  (version) =>
    Effect.gen(function*() {
      const { reader, report } = yield* rebuildSource(version)
      const status = yield* reader.shell.start("bin/onceover status onceover.yaml")
      yield* Effect.promise(() => status.exitCode)
      for (const phrase of ["[source-cluster-changed]", report]) assert.include(status.stdout, phrase)
      assert.match(status.stdout, /promote .*--force/)
      assert.notInclude(status.stdout, "by itself")
    })
)
