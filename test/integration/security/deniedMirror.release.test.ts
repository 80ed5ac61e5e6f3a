/** A secured standby with the file that `init` writes, whose administrators DENY the mirror some names. */
import { afterAll, assert, beforeAll, it, onTestFinished } from "vitest"
import type { CheckReport } from "../../../src/commands/check/check.ts"
import type { GrantsReport } from "../../../src/commands/check/printAcls.ts"
import type { PromoteReport } from "../../../src/commands/promote/report.ts"
import type { FlowStatus } from "../../../src/metrics/status.ts"
import { allow, deny } from "../../kit/acls.ts"
import { createTopics, deleteTopics, growTopic } from "../../kit/admin.ts"
import { startOnFile, untilStatus } from "../../kit/onceover.ts"
import { configureUser } from "../../kit/scram.ts"
import { consume, onceover, produce, startSecuredPair, writeFirstFile } from "./securedPair.ts"

let pair: Awaited<ReturnType<typeof startSecuredPair>>
let file: string

beforeAll(async () => {
  pair = await startSecuredPair()
  const { east, runTools, west } = pair
  await runTools([
    ...[east, west].flatMap((cluster) => ["admin", "mirror", "app"].map((user) => configureUser(cluster, user))),
    configureUser(east, "exporter"),
    configureUser(east, "app", "producer_byte_rate=10485760")
  ])
  await createTopics(east, [{ topic: "orders" }, { topic: "logs" }])
  for (const topic of ["orders", "logs"]) {
    await allow(east, "app", [["READ", "TOPIC", topic], ["WRITE", "TOPIC", topic]])
  }
  await allow(east, "app", [["READ", "GROUP", "app-*"]])
  await allow(east, "exporter", [["DESCRIBE", "TOPIC", "*"], ["DESCRIBE", "GROUP", "*"]])
  for (const topic of ["orders", "logs"]) {
    await produce(east, "app", topic, "read")
    await consume(east, "app", `app-${topic}`, topic)
  }
  file = await writeFirstFile(pair)
  const { grants } = JSON.parse(await onceover(0, "check", file, "--print-acls", "--json")) as GrantsReport
  await runTools(grants.map(({ command }) => command))
})
afterAll(() => pair?.stop())

const promote = async (expectedCode: number, ...options: ReadonlyArray<string>) =>
  (JSON.parse(await onceover(expectedCode, "promote", file, "--json", ...options)) as PromoteReport).flows[0]!

const start = async () => {
  const service = await startOnFile(file)
  onTestFinished(service.dispose)
  return service
}

const listOpen = ({ failover }: FlowStatus): ReadonlyArray<string> =>
  (failover?.findings ?? []).filter(({ outcome }) => outcome === "stops").map(({ code, subject }) =>
    `${code} ${subject.name}`
  )

it("what a DENY hides is named and dated, also after a restart, and the printed commands bring it back", async () => {
  const { east, runTools, west } = pair
  const first = await start()
  // The lag exporter has no user on west, and its ACL on every group is not copied.
  await untilStatus(first, ({ failover }) => failover?.ready === true)

  await deny(east, "mirror", [["ALL", "TOPIC", "hr.*"], ["ALL", "TOPIC", "logs"], ["ALL", "GROUP", "app-orders"]])
  await createTopics(east, [{ topic: "hr.payroll" }])
  await allow(east, "app", [["READ", "TOPIC", "hr.payroll"], ["WRITE", "TOPIC", "hr.payroll"]])
  for (const topic of ["logs", "hr.payroll"]) await produce(east, "app", topic, "unread")
  const expected = ["source-topic-hidden logs", "group-hidden app-orders", "source-topics-unseen hr.*"]
  const readHidden = async (service: typeof first) => {
    const flow = await untilStatus(service, (one) => expected.every((name) => listOpen(one).includes(name)))
    const { details, verdict } = flow.summary!.loss
    assert.match(verdict, /every record of logs since \d.*possibly records of hr\.\*/)
    assert.match(details.join(), /offsets of app-orders have not been synced since \d/)
    assert.sameMembers(flow.groups!.filter(({ ready }) => !ready).map(({ group }) => group), ["app-logs", "app-orders"])
    return /every record of logs since (.*?) UTC/.exec(verdict)![1]
  }
  const since = await readHidden(first)
  await first.kill("SIGTERM")
  await first.exit()
  const second = await start()
  assert.strictEqual(await readHidden(second), since)
  await second.kill("SIGTERM")
  await second.exit()
  assert.match(await onceover(0, "check", file, "--all"), /DENY User:mirror .* topic prefix hr\..*hr\.payroll/)

  const { findingDetails } = await promote(1, "--dry-run")
  const stopping = findingDetails.filter(({ outcome }) => outcome === "stops")
  assert.sameMembers(stopping.map(({ code, subject }) => `${code} ${subject.name}`), expected)
  await runTools(stopping.map(({ remedies }) => remedies[0]!.command!))
  await onceover(0, "run", file, "--until-caught-up")

  await deny(west, "mirror", [["READ", "GROUP", "app-logs"]])
  const onTarget = (await promote(1, "--dry-run")).findingDetails.filter(({ outcome }) => outcome === "stops")
  assert.deepStrictEqual([...new Set(onTarget.map(({ subject }) => subject.name))], ["app-logs"])
  await runTools([onTarget[0]!.remedies[0]!.command!])

  await deny(west, "mirror", [["WRITE", "TRANSACTIONAL_ID", "*"]])
  assert.match(await onceover(1, "check", file), /To remove the DENYs, run:\n +kafka-acls\.sh .*--remove/)
  const [checked] = (JSON.parse(await onceover(1, "check", file, "--json")) as CheckReport).flows
  await runTools(checked!.rights.flatMap(({ removals = [] }) => removals))
  await onceover(0, "check", file)
})

it("a copy with extra partitions is replaced, and the move warns of passwords and keeps east's quota", async () => {
  const { west } = pair
  await growTopic(west, "orders", 3)
  const grown = (await promote(1, "--dry-run")).findingDetails.find(({ code }) => code === "partitions-differ")!
  assert.match(grown.remedies[0]!.text, /refill.*delete orders on "west"/)
  await deleteTopics(west, ["orders"])
  await onceover(0, "run", file, "--until-caught-up")

  assert.include((await promote(0)).checklist.join(), "SCRAM passwords are not mirrored")
  assert.deepStrictEqual(await consume(west, "app", "app-orders", "orders"), [])
  assert.deepStrictEqual(await consume(west, "app", "app-logs", "logs"), ["unread"])
  assert.deepStrictEqual(await consume(west, "app", "app-hr", "hr.payroll"), ["unread"])

  await onceover(0, "reverse", file)
  const quota = (await promote(0, "--to", "east")).findingDetails.find(({ code }) => code === "quota-differs")!
  await pair.runTools(quota.remedies.flatMap(({ command }) => command === undefined ? [] : [command]))
  await onceover(0, "reverse", file)
  assert.notInclude(await onceover(0, "plan", file, "--all"), "quota-differs")
  assert.include(quota.remedies.at(-1)!.command!, west.listeners["SASL"]!)
})
