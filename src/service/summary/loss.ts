/**
 * Says what a failover would lose now. Pure.
 *
 * That is the lag (`measureLoss`), or the last known lag if it cannot be polled (`recallLoss`), plus the records that the failover
 * check has found missing on the target (`addAbsences`).
 */
import type { FailoverStatus } from "../../metrics/failoverStatus.ts"
import type { AnswerStatus } from "../../metrics/summaryStatus.ts"
import { sum } from "../../util/sum.ts"
import { formatMoment, formatSpan, listFirst } from "../../util/text.ts"
import {
  countOf,
  hasFinding,
  isCutOff,
  isIdle,
  isFlowPromoted,
  isRunning,
  lacksStandby,
  listStranded,
  mirrorsNoTopic,
  type ReportedFlow,
  type SummaryFacts
} from "./facts.ts"
import { listLeftOut, makeLeftOutTest, MAX_USUAL_LAG_SECONDS } from "./conditions.ts"
import { listTopics } from "../../util/plural.ts"
import { findDefinition } from "../../catalog/catalog.ts"
import type { FindingDefinition } from "../../catalog/definition.ts"
import { BLOCKED_TOPICS, TOPIC_REFRESH } from "../../topics/flowTopics.ts"
import { REPAIR_TASK } from "../../progress/repair/repairs.ts"

type FailoverFinding = FailoverStatus["findings"][number]

const NO_RECORDS = "no records"

const describeLags = (lags: ReadonlyArray<number>): string => {
  const lagging = lags.filter((lag) => lag > 0)
  return lagging.length === 0
    ? NO_RECORDS
    : `${countOf(sum(lagging), "record")} in ${countOf(lagging.length, "partition")}`
}

/** The topics or groups that the source no longer shows to the mirror. */
interface Hidden {
  readonly names: ReadonlyArray<string>
  /** When the first of them was last seen, as a phrase. */
  readonly since: string
}

const findHidden = ({ flow, wallMs }: SummaryFacts, kind: "topic" | "group"): Hidden | null => {
  const findings = (flow.failover?.findings ?? []).filter(({ code, severity, subject }) =>
    findDefinition(code)?.hidesSubject === true && subject.kind === kind && severity !== "note"
  )
  if (findings.length === 0) return null
  const times = findings.flatMap(({ cause }) => cause?.lastSeenAt ?? []).toSorted()
  const first = times.length === findings.length ? times[0] : undefined
  return {
    names: findings.map(({ subject }) => subject.name),
    since: first === undefined ? "an unknown time" : formatMoment(Date.parse(first), wallMs)
  }
}

/** The partitions whose lag counts. A hidden topic's is out of date, however recent the others' is. */
const listPending = (facts: SummaryFacts): ReportedFlow["partitions"] => {
  const { partitions, topics } = facts.flow
  const promoted = topics.filter(({ state }) => state === "promoted").map(({ topic }) => topic)
  const omitted = new Set([...promoted, ...findHidden(facts, "topic")?.names ?? []])
  return partitions.filter(({ topic }) => !omitted.has(topic))
}

const describeGroups = (facts: SummaryFacts): ReadonlyArray<string> => {
  const { flow, wallMs } = facts
  if (hasFinding(flow, "groups-not-synced")) {
    return ["Groups are not synced, so they may skip or reread any number of records."]
  }
  const syncedAt = flow.failover?.groupsSyncedAt ?? null
  const [groups, topics] = [findHidden(facts, "group"), findHidden(facts, "topic")]
  const unsynced = flow.groups
    .filter(({ group, partitions }) => "unmapped" in partitions && groups?.names.includes(group) !== true)
    .map(({ group }) => group)
  const hidden = [
    ...unsynced.length === 0
      ? []
      : [`Not synced, so they may skip or reread any number of records: ${listFirst(unsynced)}.`],
    ...groups === null ? [] : [`The offsets of ${listFirst(groups.names)} have not been synced since ${groups.since}.`],
    ...topics === null ? [] : [`Offsets in ${listTopics(topics.names)} have not been synced since ${topics.since}.`]
  ]
  if (syncedAt === null) return hidden
  const since = formatMoment(Date.parse(syncedAt), wallMs)
  return [
    ...hidden,
    `${hidden.length === 0 ? "Groups" : "Otherwise, groups"} would reread what they have read since ${since}.`
  ]
}

const recallLoss = (facts: SummaryFacts, obstacle: string): AnswerStatus => {
  const { flow, lastLags, wallMs } = facts
  if (lastLags.length === 0) {
    return { severity: "unknown", verdict: `unknown, because ${obstacle}`, details: ["No earlier lag is known."] }
  }
  const atMs = lastLags.reduce((earliest, one) => Math.min(earliest, one.atMs), Infinity)
  const unread = listPending(facts).length - lastLags.length
  const read = new Set(lastLags.map(({ topic }) => topic))
  const others = flow.topics.filter(({ state, topic }) => state !== "promoted" && !read.has(topic))
  const scope = unread > 0
    ? `all but ${countOf(unread, "partition")}`
    : others.length > 0
    ? `all but ${listTopics(others.map(({ topic }) => topic))}`
    : "the whole flow"
  return {
    severity: "warning",
    verdict: lastLags.every(({ lag }) => lag === 0)
      ? "every record written since the last known lag, which was 0"
      : `${describeLags(lastLags.map(({ lag }) => lag))} when last known, and every record written since`,
    details: [
      `That was the lag of ${scope} at ${formatMoment(atMs, wallMs)}.`,
      `It is unknown now, because ${obstacle}.`
    ]
  }
}

/** Why the present lag is unknown, or null if it is known. */
const findObstacle = (facts: SummaryFacts): string | null => {
  const { flow, isReachedElsewhere } = facts
  const pending = listPending(facts)
  const unknown = pending.filter(({ lag }) => lag === null).length
  if (isCutOff(facts, "source")) {
    return `${isReachedElsewhere ? "this process" : "the flow"} cannot read "${flow.source}"`
  }
  if (!isRunning(flow)) return "the flow is not running"
  if (pending.length === 0 && findHidden(facts, "topic") === null) return "the lag has not been polled yet"
  return unknown === 0 ? null : `"${flow.source}" has not reported the offsets of ${countOf(unknown, "partition")}`
}

const measureLoss = (facts: SummaryFacts): AnswerStatus => {
  const { secondsAtRisk = null, source, state } = facts.flow
  const lags = listPending(facts).map(({ lag }) => lag ?? 0)
  const records = describeLags(lags)
  // The last poll of the lag may precede whatever blocks the flow.
  if (state === "blocked" && sum(lags) === 0 && findHidden(facts, "topic") === null) {
    return { severity: "warning", verdict: "no records at the last poll, but the flow is blocked", details: [] }
  }
  const age = secondsAtRisk ? `, the oldest ${formatSpan(Math.ceil(secondsAtRisk))} old` : ""
  return {
    severity: state === "blocked" || (secondsAtRisk ?? 0) > MAX_USUAL_LAG_SECONDS ? "warning" : "ok",
    verdict: `${records}${sum(lags) === 0 ? "" : age}`,
    details: [`That is what an outage of "${source}" would lose now, in the whole flow.`]
  }
}

/** Records that the target lacks, and that no lag counts. */
interface Absence {
  readonly phrase: string
  /** The messages that name the topics, if the phrase cannot. */
  readonly details: ReadonlyArray<string>
}

const MAX_DETAILS = 3

const EXTENTS: Readonly<Record<NonNullable<FindingDefinition["lacks"]>, string>> = {
  all: "all records",
  some: "some records",
  possibly: "possibly records"
}

/**
 * The topics whose records are being dead-lettered or skipped now. The flow counts only the recent ones. The failover check counts
 * older ones too, but misses those since it ran. So the higher count is a lower bound.
 */
const listLeftOutAbsences = (facts: SummaryFacts): ReadonlyArray<Absence> => {
  const current = listLeftOut(facts)
  if (current.length === 0) return []
  const found = facts.flow.failover?.findings.filter(makeLeftOutTest(facts)) ?? []
  const checked = new Map(found.map(({ records, subject }) => [subject.name, records ?? 0]))
  const counts = current.map(({ records, subject }) => Math.max(records ?? 0, checked.get(subject.name) ?? 0))
  const topics = listTopics(current.map(({ subject }) => subject.name))
  return [{ phrase: `at least ${countOf(sum(counts), "record")} of ${topics} that the flow has left out`, details: [] }]
}

const describeSkips = ({ failover }: ReportedFlow): ReadonlyArray<string> => {
  const findings = failover?.findings.filter(({ cause }) => cause?.skipped !== undefined) ?? []
  if (findings.length === 0) return []
  const records = countOf(sum(findings.map(({ cause }) => cause?.skipped ?? 0)), "record")
  return [`An operator has skipped ${records} of ${listTopics(findings.map(({ subject }) => subject.name))}.`]
}

/** A flow without failover reports what is not mirrored *yet*, so the records that an operator has skipped do not count there. */
const omitSkips = (finding: FailoverFinding): ReadonlyArray<FailoverFinding> => {
  const { cause, records } = finding
  if (cause?.skipped === undefined || records === null) return [finding]
  return records > cause.skipped ? [{ ...finding, records: records - cause.skipped }] : []
}

const listFoundAbsences = (facts: SummaryFacts): ReadonlyArray<Absence> => {
  const { failover, isFailoverDisabled } = facts.flow
  const isCounted = makeLeftOutTest(facts)
  const found = failover?.findings.filter((one) => !isCounted(one)) ?? []
  const others = isFailoverDisabled === true ? found.flatMap(omitSkips) : found
  const byExtent = Map.groupBy(others, ({ code }): string | undefined => findDefinition(code)?.lacks)
  return Object.entries(EXTENTS).flatMap(([extent, uncounted]) => {
    const findings = byExtent.get(extent) ?? []
    if (findings.length === 0) return []
    const counts = findings.flatMap(({ records }) => records ?? [])
    const records = counts.length === findings.length ? countOf(sum(counts), "record") : uncounted
    const isNamed = findings.every(({ subject }) => subject.kind === "topic")
    const topics = isNamed ? listTopics([...new Set(findings.map(({ subject }) => subject.name))]) : "some topics"
    const details = isNamed ? [] : findings.slice(0, MAX_DETAILS).map(({ message }) => `${message}.`)
    return [{ phrase: `${records} of ${topics}`, details }]
  })
}

const listHiddenAbsences = (facts: SummaryFacts): ReadonlyArray<Absence> => {
  const hidden = findHidden(facts, "topic")
  if (hidden === null) return []
  const phrase = `every record of ${listTopics(hidden.names)} since ${hidden.since}`
  const detail = `"${facts.flow.source}" has hidden that from the mirror since, so the lag there is unknown.`
  return [{ phrase, details: [detail] }]
}

/** By task: what the target lacks while that task has a problem. */
const MISSED_BY_TASK: ReadonlyMap<string, string> = new Map([
  [BLOCKED_TOPICS.name, "the records of the topics that cannot be mirrored"],
  [TOPIC_REFRESH.name, "the records of any new topic"],
  [REPAIR_TASK, "any records that the share group has archived"]
])

const listMissedByTasks = ({ failover }: ReportedFlow): ReadonlyArray<Absence> =>
  [...MISSED_BY_TASK].filter(([task]) => failover?.findings.some(({ cause }) => cause?.task === task))
    .map(([, phrase]) => ({ phrase, details: [] }))

const addAbsences = (answer: AnswerStatus, absences: ReadonlyArray<Absence>): AnswerStatus => {
  if (absences.length === 0) return answer
  const phrases = absences.map(({ phrase }) => phrase)
  return {
    severity: "warning",
    verdict: (answer.verdict === NO_RECORDS ? phrases : [answer.verdict, ...phrases]).join("; also "),
    details: [...answer.details, ...absences.flatMap(({ details }) => details)]
  }
}

/** Only the failover check finds what the target lacks besides the lag, so until it has a result, nothing is known to be safe. */
const isUnchecked = ({ failover }: ReportedFlow): boolean =>
  failover === null || failover?.findings.some(({ code }) => findDefinition(code)?.kind === "failure") === true

/** Only the old primary can show what it has past the cut. */
const describePromoted = (facts: SummaryFacts): AnswerStatus => {
  const { flow } = facts
  const { failover, partitions, source, target } = flow
  const lags = partitions.flatMap(({ lastKnownLag }) => lastKnownLag ?? [])
  const lastLag = `When "${source}" last responded, "${target}" lacked ${describeLags(lags)}. It may lack later ones.`
  const unprotected = `No flow of this file mirrors the new records of "${target}".`
  const details = [...lags.length === 0 ? [] : [lastLag], ...lacksStandby(facts) ? [unprotected] : []]
  const strandedTopics = listStranded(flow).length
  if (strandedTopics > 0) {
    const verdict = `the stranded records of ${countOf(strandedTopics, "topic")}`
    return {
      severity: "warning",
      verdict,
      details: [`Only "${source}" has them, until its retention deletes them.`, ...details]
    }
  }
  const doubt = `Every topic is promoted, but "${source}" may have records that were not mirrored.`
  if (isCutOff(facts, "source") || hasFinding(flow, "primary-unprotected")) {
    const known = lags.length === 0 ? [doubt, ...details] : details
    return { severity: "warning", verdict: `unknown until "${source}" returns`, details: known }
  }
  if (isUnchecked(flow)) return { severity: "unknown", verdict: "not checked yet", details: [doubt, ...details] }
  if (failover?.findings.some(({ code }) => findDefinition(code)?.kind === "unread") === true) {
    return { severity: "unknown", verdict: "unknown, because the check is incomplete", details: [doubt, ...details] }
  }
  const complete = `No record is stranded on "${source}".`
  return lacksStandby(facts)
    ? { severity: "warning", verdict: `"${target}" has no standby`, details: [complete, ...details] }
    : { severity: "unknown", verdict: "nothing more: every topic is promoted", details: [complete, ...details] }
}

export const describeLoss = (facts: SummaryFacts): AnswerStatus => {
  const { flow } = facts
  if (isFlowPromoted(flow)) return describePromoted(facts)
  if (mirrorsNoTopic(facts)) {
    return {
      severity: "problem",
      verdict: `every record that "${flow.target}" lacks: no topic is mirrored`,
      details: []
    }
  }
  const found = [...listHiddenAbsences(facts), ...listLeftOutAbsences(facts), ...listFoundAbsences(facts)]
  if (isIdle(flow)) {
    const verdict = found.length === 0 ? "the flow has no topics in this direction" : NO_RECORDS
    return addAbsences({ severity: "unknown", verdict, details: [] }, found)
  }
  const obstacle = findObstacle(facts)
  const answer = obstacle === null
    ? addAbsences(measureLoss(facts), [...found, ...listMissedByTasks(flow)])
    : addAbsences(recallLoss(facts, obstacle), found)
  const details = [...answer.details, ...describeSkips(flow), ...describeGroups(facts)]
  return answer.severity === "ok" && isUnchecked(flow)
    ? { severity: "unknown", verdict: `${answer.verdict}, but the copies are not checked yet`, details }
    : { ...answer, details }
}
