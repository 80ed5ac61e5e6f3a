/** Judges what the processes show to an operator and to Prometheus. No finding and no message excuses anything. */
import { Effect } from "effect"
import { renderStatus } from "../../../src/cli/statusCommand.ts"
import { ReplayRecord } from "../../../src/flow/state/commandRecords.ts"
import { describeOverall } from "../../../src/metrics/page/overall.js"
import type { StatusInput } from "../../../src/metrics/status.ts"
import type { Log } from "../../kit/embedded/model/partitionLog.ts"
import type { Process } from "../process.ts"
import { type Screen, ScreenJudge } from "../standby/screens.ts"
import { type Alert, readAlerts, type Sample } from "./alerts.ts"
import { describeRecord, judgeNewCopies, lacksCopy, listUnmirrored, readCommitted } from "./records.ts"
import type { HealthySite } from "./site.ts"
import { HOUR_MS } from "./steps.ts"

type Flow = StatusInput["flows"][number]

/** Something that may not last. */
interface Symptom {
  readonly rule: string
  readonly subject: string
  readonly detail: string
  readonly limitMs: number
}

export const SCRAPE_INTERVAL_MS = 4000
/** Longer than a group's session and a config sync's interval, and shorter than any alert waits. */
const PASSING_MS = 90_000
const RECONNECT_MS = 10_000
/** A share group passes aborted offsets unseen. If they are deleted before repair has read them, no evidence is left. */
const REPAIR_CHECK_MS = 40_000
const CONVERGENCE_MS = 150_000

let alerts: ReadonlyArray<Alert> | undefined

export const listInternalLogs = (site: HealthySite, kind: "control" | "offsets"): ReadonlyArray<Log> =>
  Object.values(site.embedded).flatMap(({ state }) => [...state.topics.values()])
    .filter(({ name }) => name.startsWith(`__onceover_${kind}_`))
    .flatMap(({ partitions }) => partitions.map(({ log }) => log))

const judgeReplays = (site: HealthySite): void => {
  for (const log of listInternalLogs(site, "control")) {
    for (const { key, value } of readCommitted(log, site.readOffsets.get(log))) {
      if (ReplayRecord.isKey(String(key)) && value !== null) site.object("replayed a partition", `${key} ${value}`)
    }
    site.readOffsets.set(log, log.endOffset)
  }
}

export const readFlows = ({ status }: Process): Effect.Effect<ReadonlyArray<Flow>> =>
  status === null ? Effect.succeed([]) : Effect.map(status, ({ flows }) => flows)

const notePositions = (site: HealthySite, { mode, partitions, since, source }: Flow): void => {
  for (const record of listUnmirrored(site).filter((one) => one.side === source && !lacksCopy(one))) {
    const shown = partitions.find(({ partition, topic }) => topic === record.topic && partition === record.partition)
    if ((shown?.position ?? 0) <= record.original.offset) continue
    record.passedAtMs ??= site.nowMs
    const waitMs = mode === "share" && record.copies === 0 ? REPAIR_CHECK_MS : 0
    record.isMirrored = site.nowMs >= Math.max(record.passedAtMs, Date.parse(since)) + waitMs
  }
}

/** The findings of a process that cannot start, because it reaches no broker of a cluster. */
const WHILE_WAITING: ReadonlySet<string> = new Set(["lag-unknown", "control-topic-unusable"])

const judgeFlow = (site: HealthySite, host: string, { failover, name, partitions, reason, state }: Flow): void => {
  if (state === "failed") site.object("a flow failed", `${host}: ${name}: ${reason}`)
  const hasLeaders = site.nowMs > site.offlineUntilMs + RECONNECT_MS
  for (const one of partitions.filter((partition) => partition.state === "blocked" && hasLeaders)) {
    site.object("held a partition", `${host}: ${one.topic}-${one.partition}: ${one.reason}`)
  }
  if (failover?.ready !== false || !site.isProtected) return
  const stopping = failover.findings.filter(({ outcome }) => outcome === "stops")
  const unexcused = stopping.filter(({ code }) => hasLeaders || state !== "retrying" || !WHILE_WAITING.has(code))
  if (stopping.length > 0 && unexcused.length === 0) return
  const cause = unexcused[0] ?? failover.findings[0]
  site.object(`not ready for ${cause?.code}`, `${host}: ${name}: ${cause?.message}`)
}

/** The headline of `status` or of the page, if it asks for attention. */
const findCallForAttention = (status: StatusInput): string | undefined => {
  const { text, tone } = describeOverall(status)
  const [headline = ""] = renderStatus(status, "brief").split("\n")
  if (headline.includes("needs attention")) return headline
  return tone === "warn" || tone === "bad" ? `the page says "${text}"` : undefined
}

/** A process can find its partitions blocked before it finds that the whole cluster is down, and learn of another's block only after it. */
const OUTAGE =
  /^the (source|target) "\w+" is unreachable$|^"\w+" is offline$|^\d+ partitions? (is|are) blocked|^the flow is blocked in instance/
const OTHER_SETTINGS = /^another process runs the flow with different settings$/

/** A cluster whose only broker is down does need attention, and so do processes whose transforms differ. Each excuses only its own headlines. */
const needsAttention = ({ editedAtMs, nowMs, offlineUntilMs, scene }: HealthySite, headline: string): boolean =>
  (OUTAGE.test(headline) && nowMs <= offlineUntilMs + RECONNECT_MS) ||
  (OTHER_SETTINGS.test(headline) && scene.processes > 1 && nowMs <= editedAtMs + PASSING_MS)

const judgeHeadline = Effect.fnUntraced(function*(site: HealthySite, { name, status }: Process) {
  if (status === null || site.isInjured) return
  const document = yield* status
  const call = findCallForAttention(document)
  // `judgeFlow` reports a flow that is not ready.
  if (call === undefined || (site.isProtected && document.flows.some(({ failover }) => failover?.ready === false))) {
    return
  }
  const causes = document.flows.flatMap(({ summary }) => summary?.causes ?? [])
  const needless = causes.find(({ headline }) => !needsAttention(site, headline))
  if (causes.length > 0 && needless === undefined) return
  const { code = "no finding", message = "" } = needless?.evidence ?? {}
  site.object(`asks for attention for ${code}`, `${name}: ${needless?.headline ?? call}: ${message}`)
})

/** By process and flow. */
const repairedAfterKills = new WeakMap<Process, Map<string | undefined, number>>()

/** Soon after a kill, another process rightly repairs the records whose locks the dead one held. Those are not counted. */
const omitRepairsOfKills = (site: HealthySite, process: Process, sample: Sample): Sample => {
  if (sample.name !== "onceover_records_repaired_total") return sample
  const repaired = repairedAfterKills.get(process) ?? new Map<string | undefined, number>()
  repairedAfterKills.set(process, repaired)
  const flow = sample.labels["flow"]
  if (site.nowMs - site.killedAtMs < PASSING_MS) repaired.set(flow, sample.value)
  return { ...sample, value: sample.value - (repaired.get(flow) ?? 0) }
}

const listAlertSymptoms = Effect.fnUntraced(function*(site: HealthySite, process: Process, flows: ReadonlyArray<Flow>) {
  const samples = (yield* process.metrics).flatMap(({ attributes = {}, id, state }): ReadonlyArray<Sample> =>
    "value" in state || "incremental" in state
      ? [{ name: id, labels: attributes, value: Number("value" in state ? state.value : state.count) }]
      : []
  ).map((sample) => omitRepairsOfKills(site, process, sample))
  const causes = flows.flatMap(({ summary }) => summary?.causes ?? [])
  const detail = causes.map(({ evidence, headline }) => evidence?.message ?? headline).join("; ")
  return (alerts ??= readAlerts()).flatMap(({ holds, isImmediate, name }) =>
    samples.filter(holds).map(({ labels }): Symptom => ({
      rule: `the condition of ${name} holds`,
      subject: `${process.name} ${JSON.stringify(labels)}`,
      detail,
      limitMs: isImmediate ? 0 : PASSING_MS
    }))
  )
})

const screenJudges = new WeakMap<HealthySite, ScreenJudge>()

const judgeScreens = (site: HealthySite, screens: ReadonlyArray<Screen>): void => {
  const judge = screenJudges.get(site) ?? new ScreenJudge()
  screenJudges.set(site, judge)
  for (const { detail, rule } of judge.judge(screens, site.nowMs > site.offlineUntilMs, site.nowMs)) {
    site.object(rule, detail)
  }
}

/** Judges the present state, and returns what has yet to pass. */
export const scrape = Effect.fnUntraced(function*(site: HealthySite) {
  judgeNewCopies(site)
  judgeReplays(site)
  site.shared.judge()
  const symptoms = listUnmirrored(site).filter(lacksCopy).map((record): Symptom => ({
    rule: "a record does not arrive",
    subject: describeRecord(record),
    detail: "it has no copy",
    limitMs: PASSING_MS
  }))
  const screens: Array<Screen> = []
  for (const [host, process] of site.services) {
    if (process.code !== null) site.object("a process has ended", `${host}: ${process.lines.slice(-3).join(" ")}`)
    const flows = yield* readFlows(process)
    for (const flow of flows) {
      notePositions(site, flow)
      judgeFlow(site, host, flow)
      screens.push({ process, flow })
    }
    yield* judgeHeadline(site, process)
    symptoms.push(...yield* listAlertSymptoms(site, process, flows))
  }
  judgeScreens(site, screens)
  site.symptomsSinceMs = new Map(symptoms.map(({ detail, limitMs, rule, subject }) => {
    const sinceMs = site.symptomsSinceMs.get(rule + subject) ?? site.nowMs
    if (site.nowMs - sinceMs >= limitMs) site.object(rule, `${subject}: ${detail}`)
    return [rule + subject, sinceMs]
  }))
  return symptoms
})

/** A copy may keep its records for longer than a retention of minutes, which is how teams purge. */
const isRetentionSynced = (site: HealthySite, topic: string): boolean => {
  const wantedMs = site.readRetentionMs("primary", topic)
  const copyMs = site.readRetentionMs("standby", topic)
  return copyMs >= wantedMs && copyMs <= Math.max(wantedMs, HOUR_MS)
}

/** Null if the standby has everything, and each process has a verdict from after `sinceMs`. */
const findUnfinished = Effect.fnUntraced(function*(site: HealthySite, sinceMs: number) {
  const [symptom] = yield* scrape(site)
  if (symptom !== undefined) return { rule: symptom.rule, detail: `${symptom.subject}: ${symptom.detail}` }
  const unsynced = site.topics.keys().find((topic) => !isRetentionSynced(site, topic))
  if (unsynced !== undefined) return { rule: "a retention is not synced", detail: unsynced }
  for (const [host, process] of site.services) {
    const flow = (yield* readFlows(process)).find(({ source }) => source === site.primary)
    if (!flow?.failover || Date.parse(flow.failover.at) < sinceMs) return { rule: "no verdict", detail: host }
    const lagging = flow.partitions.find(({ lag }) => lag !== 0)
    if (lagging !== undefined) return { rule: "a lag stays", detail: `${host}: ${JSON.stringify(lagging)}` }
    if (flow.processes?.length !== site.services.size) {
      return { rule: "a process does not list the others", detail: `${host}: ${JSON.stringify(flow.processes)}` }
    }
    const unknown = flow.groups?.find(({ isUnknown }) => isUnknown)
    if (unknown !== undefined) return { rule: "a group stays unknown", detail: `${host}: ${unknown.group}` }
  }
  return null
})

export const converge = Effect.fnUntraced(function*(site: HealthySite, checkedAfterMs: number) {
  const deadlineMs = site.nowMs + CONVERGENCE_MS
  while (true) {
    const unfinished = yield* findUnfinished(site, checkedAfterMs)
    if (unfinished === null) return
    if (site.nowMs > deadlineMs) return site.object(unfinished.rule, unfinished.detail)
    yield* Effect.sleep(SCRAPE_INTERVAL_MS)
  }
})

/** Waits for what happens by itself on a healthy site. */
export const expect = Effect.fnUntraced(function*(site: HealthySite, what: string, isDone: () => boolean) {
  const deadlineMs = site.nowMs + CONVERGENCE_MS
  while (!isDone() && site.nowMs < deadlineMs) yield* Effect.sleep(250)
  if (!isDone()) site.object(`waited in vain for ${what}`, `${CONVERGENCE_MS / 1000} s`)
})

export const awaitCopies = (site: HealthySite): Effect.Effect<void> =>
  expect(site, "the copies", () => listUnmirrored(site).every(({ needsCopy }) => !needsCopy))
