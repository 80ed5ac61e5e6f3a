/** A real source broker that loses the end of a log, as after an unclean election or a restore from a backup. */
import { cpSync, renameSync, rmSync, statSync, truncateSync } from "node:fs"
import { join } from "node:path"
import { assert, it, onTestFinished } from "vitest"
import { createTopic } from "../../kit/admin.ts"
import { identityOf, readTopics, topicNames } from "../../kit/auditor.ts"
import { startCluster } from "../../kit/kafka.ts"
import { load, makeRecords } from "../../kit/loader.ts"
import { mirrorConfig, startOnceover } from "../../kit/onceover.ts"
import { sharedClusters, unique } from "../../kit/shared.ts"
import { until } from "../../kit/until.ts"

const { target } = sharedClusters()
const MODES = ["share", "consumer"]

const listIds = (prefix: string, count: number) => Array.from({ length: count }, (_, n) => `${prefix}:${n}`)

const startSource = async () => {
  const source = await startCluster({ name: "truncated-source" })
  onTestFinished(() => source.stop())
  const topic = unique("orders")
  await createTopic(source, topic)
  const start = async (kind: string) => {
    const flows = MODES.map((mode) => ({
      name: `${kind}-${mode}-${topic}`,
      source: "east",
      target: "west",
      topics: [topic],
      "group.id": `${kind}-${mode}`,
      "group.protocol": mode,
      "tasks.max": 1,
      "topic.mapping": { [topic]: `${kind}.${mode}.${topic}` }
    }))
    const mirror = await startOnceover({
      config: { ...mirrorConfig(source, target, {}, { flows }), "instance.id": kind }
    })
    onTestFinished(() => mirror.dispose())
    return mirror
  }
  const awaitCopies = async (
    kind: string,
    { output }: { readonly output: () => string },
    expected: ReadonlyArray<string>
  ) => {
    for (const name of MODES.map((mode) => `${kind}.${mode}.${topic}`)) {
      const ids = await until(async () => {
        if ((await topicNames(target, new RegExp(`^${name}$`))).length === 0) return null
        const found = (await readTopics(target, [name])).map(identityOf)
        return found.at(-1) === expected.at(-1) ? found : null
      }, { timeoutMs: 120_000, what: () => `the last record in ${name}\n${output()}` })
      assert.deepStrictEqual(ids, expected, output())
    }
  }
  return { source, topic, start, awaitCopies }
}

it("every new record of a truncated log arrives once, whether the flow was running or killed", async () => {
  const { awaitCopies, source, start, topic } = await startSource()
  const [running, killed] = [await start("running"), await start("killed")]
  await load(source, makeRecords({ topic, count: 20, prefix: "kept" }))
  const segment = join(source.logDir, "data-1", `${topic}-0`, `${"0".repeat(20)}.log`)
  const keptBytes = statSync(segment).size
  await load(source, makeRecords({ topic, count: 10, prefix: "lost" }))
  const before = [...listIds("kept", 20), ...listIds("lost", 10)]
  await awaitCopies("running", running, before)
  await awaitCopies("killed", killed, before)

  await killed.kill("SIGKILL")
  await source.kill("SIGKILL")
  truncateSync(segment, keptBytes)
  await source.restart()
  await load(source, makeRecords({ topic, count: 22, prefix: "new" }))
  const restarted = await start("killed")
  await awaitCopies("running", running, [...before, ...listIds("new", 22)])
  await awaitCopies("killed", restarted, [...before, ...listIds("new", 22)])
})

it("every new record of a source that was restored from a cold backup arrives once", async () => {
  const { awaitCopies, source, start, topic } = await startSource()
  const [disk, backup] = [join(source.logDir, "data-1"), join(source.logDir, "backup")]
  const [running, killed] = [await start("running"), await start("killed")]
  await load(source, makeRecords({ topic, count: 20, prefix: "kept" }))
  await awaitCopies("running", running, listIds("kept", 20))
  await source.kill("SIGTERM")
  cpSync(disk, backup, { recursive: true })
  await source.restart()
  await load(source, makeRecords({ topic, count: 10, prefix: "lost" }))
  const before = [...listIds("kept", 20), ...listIds("lost", 10)]
  await awaitCopies("running", running, before)
  await awaitCopies("killed", killed, before)

  await killed.kill("SIGKILL")
  await source.kill("SIGKILL")
  rmSync(disk, { recursive: true })
  renameSync(backup, disk)
  // The running flow finds a log that is too short, and the other one finds a log that has grown past its old end.
  await running.kill("SIGSTOP")
  await source.restart()
  await load(source, makeRecords({ topic, count: 5, prefix: "early" }))
  await running.kill("SIGCONT")
  await awaitCopies("running", running, [...before, ...listIds("early", 5)])
  await load(source, makeRecords({ topic, count: 17, prefix: "late" }))
  const restarted = await start("killed")
  const all = [...before, ...listIds("early", 5), ...listIds("late", 17)]
  await awaitCopies("running", running, all)
  await awaitCopies("killed", restarted, all)
  for (const { output } of [running, restarted]) assert.include(output(), "truncated from offset 30 to 20")
})
