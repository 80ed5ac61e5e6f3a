/**
 * Lets every process describe the whole flow. A process alone knows its blocked partitions, the problems of its tasks and the records
 * that it leaves out, and only the leader knows the groups. So each keeps a report of those in the control topic, and reads the others'.
 *
 * - While all is well, nothing is written. The processes' addresses are in the leader election group, and need no record.
 * - A report counts only while its process is a member of that group. The leader deletes the others.
 * - Every start reads the whole control topic, so the larger a report is, the less often it is written.
 * - Problems that come and go are news each time, so all writes also share a budget of about 5 MB a day.
 */
import { Clock, Effect, type Scope } from "effect"
import type { PolledControlLog } from "../flow/control/controlLog.ts"
import type { Leadership } from "../flow/control/leader.ts"
import type { FlowProcess } from "../flow/control/otherProcesses.ts"
import { type ControlRecord, defineKind, untilDeleted } from "../flow/control/recordKind.ts"
import { type FlowPeers, type ProcessAddress, UNKNOWN_PEERS } from "../flow/status/peers.ts"
import { listGroups } from "../flow/status/statusDocument.ts"
import { nowMs } from "../kafka/wire/retry.ts"
import { repeatAfterRest } from "../util/pace.ts"
import type { FlowHandle } from "./flowHandle.ts"
import { UNKNOWN_OTHERS } from "./summary/conditions.ts"
import { isNotable, listReportedProblems, makeReport, NOTABLE_REREADS, outlineReport } from "./summary/processReport.ts"
import { ProcessReport } from "./summary/reportFormat.ts"
import { readStoredVerdict } from "../flow/state/storedVerdict.ts"
import { json, OnePart } from "../flow/control/fields.ts"
import { aboutFlow, type Finding, makeFinding } from "../flow/findings/finding.ts"

/** [process id]: it exists only while the process has something to report, and counts only while that is in the leader election group. */
export const ProcessReportRecord = defineKind("process-report", OnePart, json(ProcessReport), untilDeleted("process"))

const TICK_MS = 1_000
/** The average rates of writing, for a report that is about something new and for one that only has other counts or messages. */
const NEWS_CHARACTERS_PER_SECOND = 2_000
const DETAIL_CHARACTERS_PER_SECOND = 50
/** The budget lets a process write this much at once, and then refills at this rate. */
const BURST_CHARACTERS = 100_000
const BUDGET_CHARACTERS_PER_SECOND = 60
/** The key and the batch header of a report, and of the tombstone that may follow it. */
const WRITE_OVERHEAD = 250
/** A new group is not ready until the next pass of group sync. */
const PASSING_GROUP_MS = 10_000
/** If the control topic has not been read for this long, the other processes are unknown. An idle flow reads it every 12 seconds. */
const UNREAD_MS = 20_000
/** The leader lists a new process later than that can write. */
const DEPARTED_MS = 30_000
const DELETE_TIMEOUT_MS = 1_000

export interface ProcessReportParts extends Pick<FlowHandle, "flow" | "metrics" | "state"> {
  readonly processId: string
  readonly address: ProcessAddress
  readonly controlLog: PolledControlLog
  readonly leadership: Pick<Leadership, "leads">
  /** The other members of the leader election group. Null if they are unknown. */
  readonly listOthers: () => ReadonlyArray<FlowProcess> | null
  readonly mayHaveUnlisted: () => boolean
}

/** Returns a function that takes the names of the present, and returns those that it has been given without a break for `periodMs`. */
const makeLastingFilter = (periodMs: number) => {
  let sinceMs: ReadonlyMap<string, number> = new Map()
  return (names: ReadonlyArray<string>, atMs: number): ReadonlySet<string> => {
    sinceMs = new Map(names.map((name) => [name, sinceMs.get(name) ?? atMs]))
    return new Set(names.filter((name) => atMs - (sinceMs.get(name) ?? atMs) >= periodMs))
  }
}

const readPeers = (parts: ProcessReportParts, monotonicMs: number): FlowPeers => {
  const { address, controlLog, flow, leadership, listOthers } = parts
  const records = controlLog.cached()
  const located = flow.offsets.syncGroups ? readStoredVerdict(records).readLocations().groups : []
  const groupNames = located.filter(({ moved }) => !moved).map(({ group }) => group)
  const others = monotonicMs - controlLog.readAtMs() > UNREAD_MS ? null : listOthers()
  if (others === null) return { ...UNKNOWN_PEERS, groupNames }
  const reports = others.flatMap(({ address: { instance }, id }) => {
    const report = id === null ? undefined : ProcessReportRecord.get(records, [id])
    return report === undefined ? [] : [{ ...report, instance: instance ?? "unknown" }]
  })
  const hasReportingLeader = !leadership.leads() && others.length > 0 && others.every(({ protocol }) => protocol >= 1)
  const groups = reports.find((one) => one.groups)?.groups ?? { listed: [], behindBelow: NOTABLE_REREADS }
  const isComplete = readStoredVerdict(records).findHeartbeat()?.hasUnreportedGroups !== true
  return {
    processes: [address, ...others.map((one) => one.address)],
    problems: reports.flatMap((report) => listReportedProblems(report, flow.name, report.instance)),
    leftOut: reports.flatMap(({ leftOut }) => leftOut),
    failingTransforms: reports.flatMap(({ failingTransforms = [] }) => failingTransforms),
    groups: hasReportingLeader ? { ...groups, behindBelow: isComplete ? groups.behindBelow : null } : null,
    groupNames
  }
}

/**
 * Only a process that is known to have company can miss a report. An unusable control topic is a problem of its own, and one that
 * has never been read does not exist yet.
 */
const findUnknownOthers = (parts: ProcessReportParts, monotonicMs: number): ReadonlyArray<Finding> => {
  const { controlLog, flow, listOthers, mayHaveUnlisted } = parts
  const report = (reason: string): ReadonlyArray<Finding> => [
    makeFinding(
      "processes-unknown",
      aboutFlow(flow.name),
      `a partition may be blocked in another process, and this one would not show it: "${flow.target}" ${reason}`,
      {
        remedies: [{ text: `Read the status of each process, and check this one's connection to "${flow.target}"` }],
        cause: { cluster: "target" }
      }
    )
  ]
  if (mayHaveUnlisted()) return report("does not list the members of the flow's leader election group")
  const unreadMs = monotonicMs - controlLog.readAtMs()
  const isUnread = unreadMs > UNREAD_MS && unreadMs < Infinity && controlLog.problem() === null
  return isUnread && (listOthers()?.length ?? 0) > 0 ? report("does not serve the flow's control topic") : []
}

class ReportWriter {
  readonly #parts: ProcessReportParts
  readonly #selectLastingGroups = makeLastingFilter(PASSING_GROUP_MS)
  readonly #selectUnreported = makeLastingFilter(PASSING_GROUP_MS)
  readonly #selectDeparted = makeLastingFilter(DEPARTED_MS)
  #writtenAtMs = -Infinity
  /** How much of the budget was in use after the last write. */
  #spent = 0

  constructor(parts: ProcessReportParts) {
    this.#parts = parts
  }

  #makeReport(monotonicMs: number, wallMs: number): ProcessReport | null {
    const { leadership, listOthers, mayHaveUnlisted, state } = this.#parts
    const notable = leadership.leads() ? listGroups(this.#parts, wallMs).filter(isNotable) : []
    const lasting = this.#selectLastingGroups(notable.map(({ group }) => group), monotonicMs)
    // A lone process has no reader.
    if ((listOthers()?.length ?? 0) === 0 && !mayHaveUnlisted()) return null
    return makeReport(state, notable.filter(({ group }) => lasting.has(group)), wallMs)
  }

  /** The others take a group without a report for ready. The leader's heartbeat tells them when that does not hold. */
  #checkUnreported(report: ProcessReport | null, stored: ProcessReport | undefined, monotonicMs: number): void {
    const { controlLog, state } = this.#parts
    // The cache also has the records that the topic has rejected.
    const reported = new Set(controlLog.problem() === null ? stored?.groups?.listed.map(({ group }) => group) : [])
    const unreported = report?.groups?.listed.map(({ group }) => group).filter((group) => !reported.has(group)) ?? []
    state.hasUnreportedGroups = this.#selectUnreported(unreported, monotonicMs).size > 0
  }

  #planOwn(monotonicMs: number, wallMs: number): ReadonlyArray<ControlRecord> {
    const { controlLog, processId } = this.#parts
    const stored = ProcessReportRecord.get(controlLog.cached(), [processId])
    const report = this.#makeReport(monotonicMs, wallMs)
    this.#checkUnreported(report, stored, monotonicMs)
    if (report === null) return stored === undefined ? [] : [ProcessReportRecord.tombstone([processId])]
    const [key, value] = ProcessReportRecord.make([processId], report)
    if (controlLog.cached().get(key) === value) return []
    const isNews = stored === undefined || outlineReport(stored) !== outlineReport(report)
    const rate = isNews ? NEWS_CHARACTERS_PER_SECOND : DETAIL_CHARACTERS_PER_SECOND
    const seconds = (monotonicMs - this.#writtenAtMs) / 1_000
    const spent = Math.max(0, this.#spent - seconds * BUDGET_CHARACTERS_PER_SECOND)
    if (seconds * rate < value.length || spent > BURST_CHARACTERS) return []
    this.#spent = spent + value.length + WRITE_OVERHEAD
    this.#writtenAtMs = monotonicMs
    return [[key, value]]
  }

  #planDeletions(monotonicMs: number): ReadonlyArray<ControlRecord> {
    const { controlLog, leadership, listOthers, processId } = this.#parts
    const others = leadership.leads() ? listOthers() : null
    const present = new Set([processId, ...others?.map(({ id }) => id) ?? []])
    const stored = others === null ? [] : ProcessReportRecord.list(controlLog.cached()).map(([[id]]) => id)
    const departed = this.#selectDeparted(stored.filter((id) => !present.has(id)), monotonicMs)
    return [...departed].map((id) => ProcessReportRecord.tombstone([id]))
  }

  /** The next call repeats a write that has failed. */
  get write(): Effect.Effect<void> {
    return Effect.zipWith(nowMs, Clock.currentTimeMillis, (monotonicMs, wallMs) => [
      ...this.#planOwn(monotonicMs, wallMs),
      ...this.#planDeletions(monotonicMs)
    ]).pipe(Effect.flatMap(this.#parts.controlLog.write), Effect.ignore)
  }
}

/** Reading and writing are separate loops, so that a write that hangs cannot keep the others' reports on display. */
export const exchangeReports = Effect.fnUntraced(function*(
  parts: ProcessReportParts
): Effect.fn.Return<void, never, Scope.Scope> {
  const { controlLog, processId, state } = parts
  yield* Effect.addFinalizer(() => {
    state.peers = { ...UNKNOWN_PEERS, groupNames: state.peers.groupNames }
    state.hasUnreportedGroups = false
    state.problems.report(UNKNOWN_OTHERS, [])
    if (ProcessReportRecord.get(controlLog.cached(), [processId]) === undefined) return Effect.void
    const write = controlLog.write([ProcessReportRecord.tombstone([processId])])
    return Effect.ignore(Effect.timeout(Effect.interruptible(write), DELETE_TIMEOUT_MS))
  })
  const read = Effect.map(nowMs, (monotonicMs) => {
    state.peers = readPeers(parts, monotonicMs)
    state.problems.report(UNKNOWN_OTHERS, findUnknownOthers(parts, monotonicMs))
  })
  for (const step of [read, new ReportWriter(parts).write]) {
    yield* Effect.forkScoped(repeatAfterRest(step, TICK_MS))
  }
})
