/** An operator follows what the command prints about a failing module, on a service that has no other flow. */
import { execFile } from "node:child_process"
import { rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { promisify } from "node:util"
import { afterAll, assert, describe, it } from "vitest"
import { createTopic } from "../../kit/admin.ts"
import { readTopics } from "../../kit/auditor.ts"
import { load, makeRecords } from "../../kit/loader.ts"
import { type Config, mirrorConfig, type Onceover, startOnceover, untilStatus } from "../../kit/onceover.ts"
import { makeWorkFolder, projectRoot } from "../../kit/paths.ts"
import { sharedClusters, unique } from "../../kit/shared.ts"
import { until } from "../../kit/until.ts"

const { source, target } = sharedClusters()
const folder = makeWorkFolder("modules")
const processes: Array<Onceover> = []
afterAll(async () => {
  await Promise.all(processes.map((one) => one.dispose()))
  rmSync(folder, { recursive: true })
})

const toFlow = (topic: string, more: Config = {}) => (
  {
    name: topic,
    "group.id": topic,
    source: "east",
    target: "west",
    topics: [topic],
    "failover.enabled": false,
    ...more
  }
)

/** The flow has the module, and ten records. */
const start = async (file: string, code: string, settings: Config = {}) => {
  const [topic, path] = [unique("sales"), join(folder, file)]
  writeFileSync(path, code)
  await createTopic(source, topic, { partitions: 1 })
  const module = { transforms: "own", "transforms.own.type": "module", "transforms.own.path": path }
  const flows = [toFlow(topic, { ...module, ...settings })]
  const service = await startOnceover({ config: { ...mirrorConfig(source, target, {}), flows } })
  processes.push(service)
  await service.untilRunning(120_000)
  const write = () => load(source, makeRecords({ topic, count: 10, partitions: 1 }))
  await write()
  const untilCopies = (count: number) =>
    until(async () => (await readTopics(target, [`east.${topic}`])).length === count, {
      timeoutMs: 120_000,
      everyMs: 1_000,
      what: () => `${count} copies; logged:\n${service.output()}`
    })
  const untilReadiness = (status: number) =>
    until(async () => (await service.get("/health/ready")).status === status, {
      timeoutMs: 120_000,
      what: () => `/health/ready to be ${status}; logged:\n${service.output()}`
    })
  return { path, service, topic, untilCopies, untilReadiness, write }
}

const failAt = (...offsets: ReadonlyArray<number>) =>
  `export const transform = (record) => ${JSON.stringify(offsets)}.includes(record.offset) ? JSON.parse("{") : record`

describe.concurrent("a module that fails", () => {
  it("on two records blocks its partition, which continues after the printed skip, and after a reload", async () => {
    const { path, service, topic, untilCopies, untilReadiness } = await start("strict.mjs", failAt(3, 7))
    const isBlockedAt = (offset: number) => ({ reason, state }) =>
      state === "blocked" && reason.includes(`offset ${offset}:`)
    const { summary } = await untilStatus(service, isBlockedAt(3))
    await untilCopies(3)
    await untilReadiness(503)
    const [, ...words] = summary.nextSteps.find(({ kind }) => kind === "command").text.split(" ")
    const { stdout } = await promisify(execFile)(join(projectRoot, "bin/onceover"), words)
    assert.include(stdout, `skipped offset 3 of ${topic}-0`)

    await untilStatus(service, isBlockedAt(7))
    writeFileSync(path, failAt())
    await service.kill("SIGHUP")
    await untilCopies(9)
    await untilReadiness(200)
    assert.match(service.output(), new RegExp(`reloaded .*: restarted ${topic}\\b(?!,)`))
  })

  it("on every record makes its process not ready, until it is rolled back", async () => {
    const { path, service, untilCopies, untilReadiness, write } = await start(
      "broken.cjs",
      "exports.transform = (record) => record.missing.field",
      { "errors.deadletterqueue.topic.name": unique("dead") }
    )
    await untilReadiness(503)
    assert.include((await service.get("/health/ready")).body, "has failed on every record")
    await untilStatus(service, ({ totals }) => totals.deadLetters === 10)

    writeFileSync(path, "exports.transform = (record) => record")
    await service.kill("SIGHUP")
    await until(() => service.output().includes("reloaded"), { what: () => `the reload in\n${service.output()}` })
    await write()
    await untilCopies(10)
    await untilReadiness(200)
  })
})
