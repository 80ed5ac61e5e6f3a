/** A SCRAM password changes on a real broker, and later in the referenced file. No signal is sent. */
import { execFile } from "node:child_process"
import { rmSync, writeFileSync } from "node:fs"
import { dirname, join } from "node:path"
import { promisify } from "node:util"
import { assert, it } from "vitest"
import { createTopics } from "../../kit/admin.ts"
import { readTopics } from "../../kit/auditor.ts"
import { jdkCommand } from "../../kit/broker.ts"
import { startCluster } from "../../kit/kafka.ts"
import { clientsJar } from "../../kit/kafkaMessages.ts"
import { load, makeRecords } from "../../kit/loader.ts"
import { untilApplied } from "../../kit/metadataLog.ts"
import { startOnceover } from "../../kit/onceover.ts"
import { makeWorkFolder } from "../../kit/paths.ts"
import { until } from "../../kit/until.ts"
import { configureUser, login, requireScram } from "../../kit/scram.ts"

const FLOWS = Object.entries({
  share: { "group.protocol": "share" },
  classic: {
    "group.protocol": "consumer",
    "group.membership": "classic",
    "consumer.override.session.timeout.ms": 6_000
  }
}).map(([name, mode]) => ({
  name,
  source: "east",
  target: "west",
  topics: [name],
  "group.id": name,
  "tasks.max": 1,
  ...mode
}))

it("reports the failed login, and resumes once the file has the new password", async ({ onTestFinished }) => {
  const kafka = await startCluster({
    name: "rotation",
    listeners: [{ name: "SASL", protocol: "SASL_PLAINTEXT" }],
    properties: { ...requireScram("SASL"), "connections.max.reauth.ms": "5000" }
  })
  onTestFinished(() => kafka.stop())
  const file = join(makeWorkFolder("rotation"), "login.properties")
  onTestFinished(() => rmSync(dirname(file), { recursive: true }))
  const setPassword = async (password: string) => {
    const [, ...words] = configureUser(kafka, "mirror", `SCRAM-SHA-512=[password=${password}]`)
    await promisify(execFile)(jdkCommand("java"), [
      "-cp",
      `${dirname(clientsJar())}/*`,
      "org.apache.kafka.tools.ConfigCommand",
      ...words
    ])
    await untilApplied(kafka)
  }
  await setPassword("hunter-1")
  writeFileSync(file, "password=hunter-1")
  await createTopics(kafka, FLOWS.map(({ name }) => ({ topic: name, partitions: 1 })))
  const east = { ...login(kafka, "mirror"), "sasl.password": `\${file:${file}:password}` }
  const mirror = await startOnceover({
    config: { clusters: { east, west: { "bootstrap.servers": kafka.bootstrap } }, flows: FLOWS }
  })
  onTestFinished(() => mirror.dispose())
  await mirror.untilRunning()
  const waiting = { timeoutMs: 120_000, what: mirror.output }
  const countFailingFlows = async () =>
    (await mirror.metrics()).get("onceover_broker_problems").filter(({ labels, value }) =>
      labels.cause === "login" && value > 0
    ).length

  await setPassword("hunter-2")
  await until(async () => await countFailingFlows() === FLOWS.length, waiting)
  for (const { name } of FLOWS) await load(kafka, makeRecords({ topic: name, count: 10 }))
  writeFileSync(file, "password=hunter-2")
  await until(async () => await countFailingFlows() === 0, waiting)
  const targets = FLOWS.map(({ name }) => `east.${name}`)
  await until(async () => (await readTopics(kafka, targets)).length === 20, waiting)
  assert.notMatch(mirror.output(), /hunter|no broker leads/)
})
