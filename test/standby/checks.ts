/** What must hold during a fault, and after it. */
import { appendFileSync } from "node:fs"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { allow, listTopicAcls, revoke } from "../kit/acls.ts"
import { alterTopic, topicConfigs } from "../kit/admin.ts"
import type { Journal } from "./journal.ts"
import { describeAlert, type Labels, type Prometheus } from "./prometheus.ts"
import { runCommand, type ServiceProcess, type Site } from "./site.ts"
import type { Workload } from "./workload.ts"

export interface Standby {
  readonly site: Site
  readonly processes: ReadonlyArray<ServiceProcess>
  readonly workloads: ReadonlyArray<Workload>
  readonly prometheus: Prometheus
  readonly journal: Journal
}

/** Ten minutes, to the shortened rules. */
const QUIET_MS = 20_000
const WEEK_MS = 7 * 24 * 3_600_000

const readFlows = ({ processes }: Standby) => Promise.all(processes.map(({ readFlow }) => readFlow()))

/** While any process reports the standby as ready, samples where each group would resume. */
export const sampleReadyClaims = async (standby: Standby): Promise<void> => {
  const flows = await readFlows(standby)
  appendFileSync(join(standby.site.folder, "status.jsonl"), `${JSON.stringify({ at: new Date(), flows })}\n`)
  if (!flows.some(({ failover }) => failover?.ready === true)) return
  for (const { behindBelow, behindRecords, group, syncedAt } of flows.flatMap(({ groups = [] }) => groups)) {
    const workload = standby.workloads.find(({ application }) => application.group === group)
    if (typeof syncedAt !== "string") continue
    // A process that is not the leader may have only an upper bound.
    const isCount = behindBelow === undefined
    const atMost = isCount ? behindRecords : behindBelow - 1
    await workload?.sample({ behindRecords: atMost, isCount, syncedAtMs: Date.parse(syncedAt) })
  }
}

const expectReadiness = (standby: Standby, isReady: boolean): Promise<void> =>
  standby.journal.eventually(
    `${isReady ? "every" : "no"} process reports the standby as ready`,
    async () =>
      (await readFlows(standby))
        .filter(({ failover }) => (failover?.ready === true) !== isReady)
        .map(({ failover, state }) => `the flow is ${state}, with ${JSON.stringify(failover)}`)
  )

export const expectAlert = ({ journal, prometheus }: Standby, wanted: Labels): Promise<void> =>
  journal.eventually(`${describeAlert(wanted)} fires`, async () => {
    const firing = (await prometheus.listAlerts()).filter(({ state }) => state === "firing").map(({ labels }) => labels)
    const isFiring = firing.some((labels) => Object.entries(wanted).every(([name, value]) => labels[name] === value))
    return isFiring ? [] : [`only these fire: ${firing.map(describeAlert).join(", ")}`]
  })

export const expectNoticed = (standby: Standby, alerts: ReadonlyArray<Labels>): Promise<unknown> =>
  Promise.all([expectReadiness(standby, false), ...alerts.map((alert) => expectAlert(standby, alert))])

const expectConfigSync = async ({ journal, site: { east, west } }: Standby, step: number): Promise<void> => {
  const wanted = String(WEEK_MS + step)
  await alterTopic(east, "orders", { "retention.ms": wanted })
  await journal.eventually("a changed topic config arrives", async () => {
    const found = (await topicConfigs(west, "orders")).get("retention.ms")
    return found === wanted ? [] : [`retention.ms is ${found}, not ${wanted}`]
  })
}

const expectAclSync = async ({ journal, site: { east, west } }: Standby, isGranted: boolean): Promise<void> => {
  await (isGranted ? allow : revoke)(east, "accounts", [["READ", "TOPIC", "orders"]])
  await journal.eventually(isGranted ? "a new ACL arrives" : "a deleted ACL goes", async () => {
    const found = await listTopicAcls(west, (topic) => topic === "orders")
    return found.includes("ALLOW accounts READ LITERAL orders") === isGranted ? [] : [`orders has ${found.join(", ")}`]
  })
}

/** No command or restart helps the service. `step` counts the calls, so that each changes something. */
export const expectHealed = async (standby: Standby, step: number): Promise<void> => {
  const { journal, prometheus, workloads } = standby
  await Promise.all([
    expectConfigSync(standby, step),
    expectAclSync(standby, step % 2 === 0),
    ...workloads.map(({ application, expectProgress }) =>
      journal.eventually(`new records of ${application.topic} and their group's offsets arrive`, expectProgress())
    )
  ])
  await expectReadiness(standby, true)
  await journal.eventually(
    "no alert is pending or firing",
    async () => (await prometheus.listAlerts()).map(({ labels }) => describeAlert(labels))
  )
}

export const expectQuiet = async ({ journal, prometheus, site }: Standby): Promise<void> => {
  const sinceMs = Date.now()
  const dryRun = runCommand("promote", site.file, "--force", "--dry-run").then(() => [], (error) => [String(error)])
  await sleep(QUIET_MS)
  journal.check("promote --force --dry-run succeeds", await dryRun)
  journal.check("no alert fires while all is well", await prometheus.listFiredSince(sinceMs))
}

export const checkCopies = ({ journal, workloads }: Standby, sinceMs: number): void => {
  journal.check("the standby has each record once, in order", workloads.flatMap((one) => one.listCopyErrors()))
  const count = workloads.flatMap(({ samples }) => samples).filter(({ atMs }) => atMs >= sinceMs).length
  journal.check(
    `no group would skip a record, or reread more than reported (${count} samples)`,
    count === 0 ? ["the standby was never ready"] : workloads.flatMap((one) => one.listFalseClaims(sinceMs))
  )
}
