/** A long run of a healthy standby, which must stay ready and quiet, and then faults, each of which must have one true headline or a warning. */
import { appendFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import type { CauseStatus } from "../../src/metrics/summaryStatus.ts"
import { deny, undeny } from "../kit/acls.ts"
import { alterTopic, createTopic, deleteRecords, withAdmin } from "../kit/admin.ts"
import { commitOffsets, committedOffsets } from "../kit/groups.ts"
import { type Bootstrap, load, makeRecords } from "../kit/loader.ts"
import { makeWorkFolder } from "../kit/paths.ts"
import { until } from "../kit/until.ts"
import { APPLICATIONS } from "./applications.ts"
import type { Standby } from "./checks.ts"
import { startChurn } from "./churn.ts"
import { Journal, repeat } from "./journal.ts"
import type { Link } from "./link.ts"
import { startPrometheus } from "./prometheus.ts"
import { type Mode, prepareSite, runCommand, type ServiceProcess, type Site, startProcess } from "./site.ts"
import { startWorkload } from "./workload.ts"

type Flow = Awaited<ReturnType<ServiceProcess["readFlow"]>>

interface NamedFault {
  readonly name: string
  /** Returns the function that ends the fault. */
  readonly begin: (site: Site) => Promise<() => unknown>
  /** Matches the headline and its evidence, in every process that can know the cause. */
  readonly cause: RegExp
  /** Set if nobody has to act. Every process must then be ready without a headline, and `cause` matches one of its warnings. */
  readonly isWarning?: true
  /** Matches the next steps. */
  readonly remedy?: RegExp
  /** Set if only the first process can know it. The others must be ready without a headline, and one must log this. */
  readonly othersLog?: RegExp
}

const silence = async (links: ReadonlyArray<Link>) => {
  for (const link of links) link.setSilent(true)
  return () => links.forEach((link) => link.setSilent(false))
}

/** Adds a topic of 20 records, and a group of the same name at offset 5. Returns once the standby has both. */
const addLaggingGroup = async ({ east, west }: Site, name: string): Promise<void> => {
  await createTopic(east, name)
  await load(east, makeRecords({ topic: name, count: 20, partitions: 1 }))
  const offsets = [{ topic: name, partition: 0, offset: 5 }]
  await commitOffsets(east, name, offsets)
  await until(async () => (await committedOffsets(west, name, offsets)).get(`${name}-0`) === 5, {
    what: `the group ${name} to be synced`,
    timeoutMs: 240_000
  })
}

const deleteGroup = (cluster: Bootstrap, group: string) =>
  withAdmin(cluster, (admin) => admin.deleteGroups({ groups: [group] }))

const WRITE_PAYMENTS = [["WRITE", "TOPIC", "payments"]] as const

/** The first process is the leader at first, and only it uses the links. */
export const NAMED_FAULTS: ReadonlyArray<NamedFault> = [{
  name: "leader-loses-source",
  begin: ({ links }) => silence(links),
  cause: /^(this process cannot use the source "east"|instance \S+ has stepped aside.*the source "east")/
}, {
  name: "process-loses-target",
  begin: ({ targetLinks }) => silence(targetLinks),
  cause: /^this process cannot use the target "west", and cannot determine whether another process can/,
  // To the others, it looks like a process that was killed in a scale-down.
  othersLog: /^took over from the unresponsive instance /
}, {
  name: "topic-denied",
  begin: async ({ west }) => {
    await deny(west, "mirror", WRITE_PAYMENTS)
    return () => undeny(west, "mirror", WRITE_PAYMENTS)
  },
  cause: /\[mirror-denied\].*payments/,
  remedy: /kafka-acls\.sh .* --remove .*--topic payments/
}, {
  name: "copy-compacted",
  begin: async ({ file, west }) => {
    await alterTopic(west, "orders", { "cleanup.policy": "compact" })
    return () => runCommand("verify", file, "--topics", "orders")
  },
  cause: /\[copy-changed\].*orders/
}, {
  name: "write-to-standby",
  begin: async ({ file, west }) => {
    await load(west, [{ topic: "payments", partition: 0, value: "stray" }])
    return () => runCommand("resume", file, "--topic", "payments", "--pass-over")
  },
  cause: /\[records-on-standby\].*payments/
}, {
  name: "records-purged",
  begin: async (site) => {
    await addLaggingGroup(site, "purged")
    await deleteRecords(site.east, "purged", 0, 15)
    return () => commitOffsets(site.east, "purged", [{ topic: "purged", partition: 0, offset: 15 }])
  },
  cause: /\[group-reads-deleted\].*purged/,
  isWarning: true
}, {
  name: "group-deleted",
  begin: async (site) => {
    await addLaggingGroup(site, "restarted")
    await deleteGroup(site.east, "restarted")
    return () => deleteGroup(site.west, "restarted")
  },
  cause: /\[group-only-on-target\].*restarted/,
  isWarning: true
}, {
  name: "source-down",
  begin: async ({ east }) => {
    await east.kill("SIGSTOP")
    return () => east.kill("SIGCONT")
  },
  cause: /^the source "east" does not respond/
}]

const SAMPLE_MS = 2_000
const SAVE_LOGS_MS = 10_000
const MIN_READY_SHARE = 0.99
const BASELINE_MINUTES = 10
/** Longer than a stalled partition takes to become a finding, so that a second headline has the time to appear. */
const HOLD_MS = 75_000
const WARN_LEVEL = 40

const readFlows = async ({ journal, processes, site }: Standby): Promise<ReadonlyArray<Flow>> => {
  const flows = await Promise.all(processes.map(({ readFlow }) => readFlow()))
  appendFileSync(
    join(site.folder, "status.jsonl"),
    `${JSON.stringify({ at: new Date(), phase: journal.phase, flows })}\n`
  )
  return flows
}

const isReady = ({ failover, state }: Flow): boolean => state === "running" && failover?.ready === true

const describeCause = ({ evidence, headline }: CauseStatus): string =>
  `${headline}: [${evidence?.code ?? ""}] ${evidence?.message ?? ""}`

const listCauses = ({ summary }: Flow): ReadonlyArray<string> => summary?.causes.map(describeCause) ?? []

const listWarnings = ({ summary }: Flow): ReadonlyArray<string> =>
  summary?.warnings?.map(({ code, message }) => `[${code}] ${message}`) ?? []

const describeNextSteps = ({ summary }: Flow): string => summary?.nextSteps.map(({ text }) => text).join(" ") ?? ""

const describeSummary = (flow: Flow): string =>
  `[${listCauses(flow).join(" | ")}], warns [${listWarnings(flow).join(" | ")}] and advises "${
    describeNextSteps(flow)
  }"`

const countNotes = (flows: ReadonlyArray<Flow>): number =>
  Math.max(
    ...flows.map(({ control = [], failover }) =>
      (failover?.findings.filter(({ severity }) => severity === "note").length ?? 0) +
      control.flatMap(({ reasonDetails, state }) => state === "ok" ? reasonDetails : []).length
    )
  )

const expectWell = (standby: Standby): Promise<void> =>
  standby.journal.eventually(
    "every process is ready, without a headline",
    async () =>
      (await readFlows(standby)).flatMap((flow) => [...isReady(flow) ? [] : ["not ready"], ...listCauses(flow)])
  )

const watchHealthy = async (standby: Standby, minutes: number): Promise<void> => {
  const { journal, processes, prometheus, site } = standby
  const onError = (error: unknown): void => journal.log(`a client of the test reports ${String(error)}`)
  const samples: Array<{ readonly atMs: number; readonly notes: number; readonly flows: ReadonlyArray<Flow> }> = []
  const sinceMs = Date.now()
  const churn = startChurn(site, onError)
  const sample = async (): Promise<void> => {
    // A process that does not respond is not ready.
    const flows = await readFlows(standby).catch(() => [])
    samples.push({ atMs: Date.now(), notes: countNotes(flows), flows })
  }
  const sampler = repeat(sample, SAMPLE_MS, onError)
  await sleep(minutes * 60_000)
  await Promise.all([sampler.stop(), churn.stop()])
  journal.log(`topics and groups: ${churn.describe()}`)

  const all = samples.flatMap(({ flows }) => flows)
  const share = all.filter(isReady).length / (samples.length * processes.length)
  const reasons = new Set(all.filter((flow) => !isReady(flow)).map((flow) => listCauses(flow)[0] ?? "not checked yet"))
  journal.check(
    `${(100 * share).toFixed(1)}% of ${samples.length * processes.length} samples are ready`,
    share >= MIN_READY_SHARE ? [] : [...reasons, "below 99%"]
  )
  const warnings = processes.flatMap(({ logs }) => logs()).filter(({ level = 0 }) => level >= WARN_LEVEL)
  journal.check("the logs have no warning", warnings.map(({ msg }) => String(msg)))
  journal.check("no alert has fired", await prometheus.listFiredSince(sinceMs))
  // Notes come and go with the churn, so the early figure is the highest until then.
  const baseline = Math.min(BASELINE_MINUTES, minutes)
  const early = Math.max(...samples.filter(({ atMs }) => atMs <= sinceMs + baseline * 60_000).map(({ notes }) => notes))
  const last = samples.at(-1)?.notes ?? Infinity
  journal.check(
    `${last} notes at the end, and up to ${early} in the first ${baseline} minutes`,
    last > early ? ["more"] : []
  )
  journal.check("the standby has each record once, in order", standby.workloads.flatMap((one) => one.listCopyErrors()))
}

const expectNamed = async (standby: Standby, fault: NamedFault): Promise<void> => {
  const { begin, cause, isWarning, othersLog, remedy } = fault
  const { journal, processes, site } = standby
  const isExpected = (flow: Flow, n: number): boolean => {
    const causes = listCauses(flow)
    const isWell = isReady(flow) && causes.length === 0
    if (othersLog !== undefined && n > 0) return isWell
    if (isWarning) return isWell && listWarnings(flow).some((warning) => cause.test(warning))
    return causes.length === 1 && cause.test(causes[0]!) && (remedy?.test(describeNextSteps(flow)) ?? true)
  }
  const countLogged = (): number =>
    processes.slice(1).flatMap(({ logs }) => logs()).filter(({ msg }) => othersLog?.test(String(msg))).length
  const loggedBefore = countLogged()
  const listWrong = async (): Promise<ReadonlyArray<string>> => [
    ...(await readFlows(standby)).flatMap((flow, n) =>
      isExpected(flow, n) ? [] : [`process ${n + 1} reports ${describeSummary(flow)}`]
    ),
    ...othersLog === undefined || countLogged() > loggedBefore ? [] : [`no other process has logged ${othersLog}`]
  ]
  const end = await begin(site)
  const heldUntilMs = Date.now() + HOLD_MS
  const place = isWarning ? "among its warnings" : "as its one headline"
  await journal.eventually(`every process that can know the cause has it ${place}`, listWrong)
  await sleep(Math.max(0, heldUntilMs - Date.now()))
  journal.check("that is still so", await listWrong())
  await end()
  await journal.eventually(
    "no process warns of the cause",
    async () => (await readFlows(standby)).flatMap(listWarnings).filter((warning) => cause.test(warning))
  )
  await expectWell(standby)
}

export interface SoakOptions {
  readonly minutes: number
  readonly mode: Mode
  readonly faults: ReadonlyArray<NamedFault>
}

/** Returns the exit code. The brokers, the service and Prometheus end with this process. */
export const soakStandby = async (prometheusProgram: string, { faults, minutes, mode }: SoakOptions) => {
  const journal = new Journal()
  const folder = makeWorkFolder("soak")
  journal.log(`logs, status documents and Prometheus's samples are kept in ${folder}`)
  const site = await prepareSite(folder, mode, { sourceBrokers: 1, isSourceLinked: false, syncIntervalSeconds: null })
  const onError = (error: unknown): void => journal.log(`a client of the test reports ${String(error)}`)
  const first = await startProcess(site, site.linkedAddresses)
  const processes = [first, ...await Promise.all([startProcess(site), startProcess(site)])]
  const workloads = await Promise.all(APPLICATIONS.map((application) => startWorkload(site, application, onError)))
  const prometheus = await startPrometheus(prometheusProgram, folder, processes.map(({ url }) => url))
  const standby = { site, processes, workloads, prometheus, journal }
  const phases: ReadonlyArray<readonly [name: string, run: () => Promise<void>]> = [
    ["start", () => expectWell(standby)],
    ["healthy", () => watchHealthy(standby, minutes)],
    ...faults.map((fault) => [fault.name, () => expectNamed(standby, fault)] as const)
  ]
  const saveLogs = async (): Promise<void> =>
    processes.forEach(({ output }, n) => writeFileSync(join(folder, `process-${n + 1}.log`), output()))
  const saver = repeat(saveLogs, SAVE_LOGS_MS, onError)
  for (const [name, run] of phases) {
    journal.phase = name
    await run().catch((error: unknown) => journal.check("the phase runs to its end", [String(error)]))
  }
  await saver.stop()
  await saveLogs()
  await Promise.all([...processes.map(({ dispose }) => dispose()), site.east.stop(), site.west.stop()])
  for (const violation of journal.violations) console.log(`VIOLATED in ${violation}`)
  return journal.violations.length === 0 ? 0 : 1
}
