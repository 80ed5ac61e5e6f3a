/** The source dies under its applications, and they move to the standby after `promote --force`. */
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import type { PromoteReport } from "../../src/commands/promote/report.ts"
import { readTopics } from "../kit/auditor.ts"
import { findEnds, PARTITIONS, startConsumer, startProducer } from "./applications.ts"
import { expectAlert, expectNoticed, type Standby } from "./checks.ts"
import { runCommand } from "./site.ts"
import { listShortfalls, type Workload } from "./workload.ts"

const moveApplication = async ({ journal, site: { west } }: Standby, workload: Workload): Promise<void> => {
  const { application, listResumeErrors, samples } = workload
  const { group, topic } = application
  const mirrored = await readTopics(west, [topic])
  const ends = PARTITIONS.map((n) => mirrored.filter(({ partition }) => partition === n).length)
  const movedAtMs = Date.now()
  const errors: Array<string> = []
  const onError = (error: unknown): void => void errors.push(String(error))
  const producer = await startProducer(west, application, ends, onError)
  const consumer = await startConsumer(west, application, onError)
  await journal.eventually(
    `${group} reads what ${application.producer} writes on the new primary`,
    () => listShortfalls(topic, findEnds(consumer.records), ends.map((end) => end + 1))
  )
  await Promise.all([producer.stop(), consumer.stop()])
  journal.check(`the clients of ${topic} get no error`, errors)
  const resumed = consumer.records.map(([first]) => first?.index ?? 0)
  const claim = samples.findLast(({ isCount }) => isCount)
  journal.log(`${topic}: written ${workload.producer.ends()}, mirrored ${ends}, ${group} resumed at ${resumed}`)
  journal.check(
    `${group} skips no record, and rereads no more than was last reported`,
    claim === undefined ? ["the standby was never ready"] : listResumeErrors(claim, resumed, movedAtMs)
  )
}

export const loseSource = async (standby: Standby): Promise<void> => {
  const { journal, site: { east, file, folder, links }, workloads } = standby
  await east.kill("SIGKILL")
  for (const link of links) link.close()
  // A producer may wait for the dead brokers for minutes.
  for (const { consumer, producer } of workloads) void Promise.all([consumer.stop(), producer.stop()])
  await expectNoticed(standby, [{ alertname: "OnceoverSourceDown", cluster: "east" }])
  const output = await runCommand("promote", file, "--force", "--json")
  writeFileSync(join(folder, "promote.json"), output)
  const listed = (JSON.parse(output) as PromoteReport).flows.flatMap(({ groups }) => groups.map(({ id }) => id))
  journal.check(
    "promote --force succeeds, and lists every group",
    workloads.map(({ application }) => application.group).filter((group) => !listed.includes(group))
  )
  await Promise.all([
    expectAlert(standby, { alertname: "OnceoverPrimaryUnprotected" }),
    ...workloads.map((workload) => moveApplication(standby, workload))
  ])
}
