/** The steps of docs/guides/move.md, with the real engines. */
import { readdirSync, readFileSync } from "node:fs"
import { join } from "node:path"
import { assert, it } from "vitest"
import { endOffsets } from "../kit/admin.ts"
import { committedOffsets } from "../kit/groups.ts"
import type { Bootstrap } from "../kit/loader.ts"
import { until } from "../kit/until.ts"
import { findLastTotal, makeEngineWorld } from "./world.ts"

const TIMEOUT_MS = 900_000

it.each([
  { version: "1", ending: "finish" },
  { version: "2", ending: "crash" }
])("Spark keeps its state and counts exactly (offset log $version, $ending)", async ({ ending, version }) => {
  const { east, expectedTotal, folder, onceover, produce, startJob, topic, west } = await makeEngineWorld("spark")
  await startJob(east.bootstrap, topic, "checkpoint", version, ending).finish()
  assert.match(readFileSync(join(folder, "checkpoint/offsets/1"), "utf8"), new RegExp(`^v${version}\n`))
  assert.strictEqual(readdirSync(join(folder, "checkpoint/commits")).includes("1"), ending === "finish")
  await produce(east, 30)
  await onceover("promote onceover.yaml")
  await onceover("offsets translate onceover.yaml --spark-checkpoint checkpoint --out checkpoint-west")
  await produce(west, 50)
  const output = await startJob(west.bootstrap, topic, "checkpoint-west", version, "finish").finish()
  assert.strictEqual(findLastTotal(output), expectedTotal())
  // A query that had lost its state would reach the same total, from a first batch of at most 120 records.
  assert.isAtLeast(Number(/^total (\d+)/m.exec(output)?.[1]), 200)
}, TIMEOUT_MS)

it("Flink keeps its state and counts exactly", async () => {
  const { east, expectedTotal, folder, onceover, produce, startJob, topic, west } = await makeEngineWorld("flink")
  const runUntilNoLag = async (cluster: Bootstrap, uid: string, ...savepoint: ReadonlyArray<string>) => {
    const job = startJob(cluster.bootstrap, topic, uid, `file://${folder}/savepoints`, ...savepoint)
    const ends = await endOffsets(cluster, topic)
    await until(async () => {
      const committed = await committedOffsets(cluster, topic, ends.map((_, partition) => ({ topic, partition })))
      return ends.every((end, partition) => committed.get(`${topic}-${partition}`) === end)
    }, { timeoutMs: 180_000, everyMs: 1_000, what: () => `a lag of 0\n${job.output().slice(-4_000)}` })
    return job.finish()
  }
  const [, savepoint = ""] = /^savepoint (.+)$/m.exec(await runUntilNoLag(east, "numbers-east")) ?? []
  await onceover("promote onceover.yaml")
  await produce(west, 100)
  const output = await runUntilNoLag(west, "numbers-west", savepoint)
  assert.strictEqual(/^total (\d+)/m.exec(output)?.[1], "201")
  assert.strictEqual(findLastTotal(output), expectedTotal())
}, TIMEOUT_MS)
