/** Finds the outages of a flow's clusters and the symptoms that follow them, and makes one cause of each. Pure. */
import { findDefinition } from "../../catalog/catalog.ts"
import type { AdviceStatus } from "../../metrics/failoverStatus.ts"
import type { Remedy } from "../../flow/findings/finding.ts"
import { makeHeadline } from "../../flow/findings/grouping.ts"
import { inOrder, layOutRemedies } from "../../flow/findings/remedy.ts"
import { BROKER_RESTART_MS, type FlowEnd } from "../../flow/status/brokerProblems.ts"
import { FLOW_STATE } from "../../flow/status/flowState.ts"
import type { OpenFinding } from "../../flow/status/problems.ts"
import { groupBy } from "../../util/groupBy.ts"
import { type Cause, dateCause, findOnset } from "./causes.ts"
import { SIDELINED } from "./conditions.ts"
import {
  findReplacement,
  hasNoTopics,
  isCutOff,
  isDown,
  isFrom,
  isIsolated,
  listUnusable,
  type SummaryFacts
} from "./facts.ts"
import type { Symptom } from "./symptoms.ts"

/** Some or all brokers of a cluster cannot be used, or another cluster responds in its place. */
interface Outage {
  readonly end: FlowEnd
  readonly findings: readonly [OpenFinding, ...ReadonlyArray<OpenFinding>]
  readonly isTotal: boolean
  readonly sinceMs: number
}

/** A silent broker is noticed this long after a request to it has hung. */
const DETECTION_MS = 30_000

const listOutages = (facts: SummaryFacts): ReadonlyArray<Outage> =>
  (["target", "source"] as const).flatMap((end): ReadonlyArray<Outage> => {
    const { flow, wallMs } = facts
    const findings = [findReplacement(facts, end) ?? [], listUnusable(facts, end)].flat()
    const [first, ...others] = findings
    if (first === undefined || (end === "source" && flow.source === flow.target)) return []
    const isTotal = isCutOff(facts, end)
    const sinceMs = Math.min(...findings.map((one) => one.sinceMs))
    return isTotal || wallMs - sinceMs >= BROKER_RESTART_MS
      ? [{ end, findings: [first, ...others], isTotal, sinceMs }]
      : []
  })

/** A symptom that is older than the outage will outlast it, and so keeps its own headline. */
const findOutage = (outages: ReadonlyArray<Outage>, { finding, follows }: Symptom): Outage | undefined => {
  const { cause, instance } = finding
  const possible = outages.filter(({ end }) => follows.includes(end))
  // The onset of these is no evidence: each restart reports its reason again, and another process has another clock.
  const isUndated = isFrom(FLOW_STATE, finding) || instance !== undefined
  const isNamed = ({ end, findings, isTotal }: Outage) =>
    findings.some((one) => one.cause?.broker === cause?.broker) || (isUndated && isTotal && cause?.cluster === end)
  const isLater = ({ sinceMs }: Outage) => findOnset(finding) >= sinceMs - DETECTION_MS
  // This code can follow only one of the two clusters, so even the outage of one broker there explains it.
  if (follows.length === 1) return possible.find((outage) => isNamed(outage) || isLater(outage))
  // The outage of one broker can explain any later finding, except a blocked flow or partition that has its own remedy.
  const isOwn = findDefinition(finding.code)?.blocks !== undefined && finding.remedies.length > 0
  return possible.find(isNamed) ?? possible.find((outage) => (outage.isTotal || !isOwn) && isLater(outage))
}

const hasOnly = ({ findings }: Outage, failure: string): boolean =>
  findings.every(({ cause }) => cause?.failure === failure)

const describeOutage = (facts: SummaryFacts, outage: Outage): string => {
  const { end, findings, isTotal } = outage
  const cluster = `the ${end} "${facts.flow[end]}"`
  if (findReplacement(facts, end) !== undefined) return `${cluster} is now another cluster`
  if (!isTotal) return `${findings.length} of ${facts.brokerCounts[end]} brokers of ${cluster} cannot be used`
  if (end === "target" && isIsolated(facts)) {
    return `this process cannot use ${cluster}, and cannot determine whether another process can`
  }
  if (hasOnly(outage, "login")) return `the login to ${cluster} fails`
  return `${cluster} ${hasOnly(outage, "silent") ? "does not respond" : "is unreachable"}`
}

const adviseOnOutage = (facts: SummaryFacts, outage: Outage): ReadonlyArray<Remedy> => {
  const { flow, makeCommand } = facts
  const { end } = outage
  const replacement = findReplacement(facts, end)
  if (replacement !== undefined) return replacement.remedies
  const what = hasOnly(outage, "login")
    ? `the credentials and certificates for "${flow[end]}"`
    : `the brokers of "${flow[end]}" and the network to them`
  const repair = { text: `Check ${what}. Once that is fixed, the flow continues by itself` }
  if (end === "target" || flow.isFailoverDisabled === true || hasNoTopics(flow) || !isDown(facts, end)) {
    const test = { text: "To test the connections", command: makeCommand("check") }
    const text =
      `Check the status of another process. If that one can use "${flow.target}", the fault is only this process's`
    return inOrder(...end === "target" && isIsolated(facts) ? [{ text }] : [], repair, test)
  }
  return inOrder(repair, {
    text:
      `If "${flow.source}" is down for the applications too, follow docs/guides/recovery.md. To see what "${flow.target}" has, without changing anything`,
    command: makeCommand("promote", { to: flow.target, force: true, "dry-run": true })
  })
}

const omitRemedies = ({ code, message }: OpenFinding): AdviceStatus => ({ code, message, remedyLines: [] })

/** One line for each kind of symptom, because an outage has the same one in many partitions. Their remedies do not apply. */
const condense = ({ flow }: SummaryFacts, symptoms: ReadonlyArray<Symptom>): ReadonlyArray<AdviceStatus> =>
  groupBy(symptoms, ({ kind }) => kind).map(([{ finding }, ...others]) => {
    const { blocks, kind } = findDefinition(finding.code) ?? {}
    const more = others.length === 0 || blocks === "partition" ? "" : ` (and ${others.length} more like it)`
    // The message of a general code, such as task-failed, does not say what has failed.
    const headline = kind === "running" ? makeHeadline([finding, ...others.map((one) => one.finding)], flow) : ""
    return omitRemedies({ ...finding, message: [headline, finding.message + more].filter(Boolean).join(": ") })
  })

const toOutageCause = (facts: SummaryFacts, outage: Outage, symptoms: ReadonlyArray<Symptom>): Cause => {
  const { end, findings: [first, ...others], isTotal, sinceMs } = outage
  // The source's last response dates its outage also for a process that has started since.
  const lastResponseMs = facts.lastLags.reduce((latest, { atMs }) => Math.max(latest, atMs), -Infinity)
  const hasLastResponse = end === "source" && isTotal && facts.lastLags.length > 0
  return {
    end,
    code: first.code,
    severity: isTotal || symptoms.some(({ finding }) => finding.severity === "problem") ? "problem" : "risk",
    headline: describeOutage(facts, outage),
    ...isTotal && { stopsMirroring: true },
    ...hasLastResponse
      ? { ...dateCause(facts, Math.min(sinceMs, lastResponseMs)), mayBeOlder: false }
      : dateCause(facts, sinceMs),
    evidence: omitRemedies(first),
    symptoms: [...others.map(omitRemedies), ...condense(facts, symptoms)],
    remedyLines: layOutRemedies(adviseOnOutage(facts, outage))
  }
}

/** The clusters are up, because another process reaches them. `aside` is set once this process has stepped aside. */
const toOwnFault = (
  facts: SummaryFacts,
  outages: ReadonlyArray<Outage>,
  symptoms: ReadonlyArray<Symptom>,
  aside: AdviceStatus | null
): Cause => {
  const clusters = outages.map(({ end }) => `the ${end} "${facts.flow[end]}"`).join(" or ")
  const errors = outages.flatMap(({ findings }) => findings.map(omitRemedies))
  const [evidence = null, ...others] = aside === null ? errors : [aside, ...errors]
  const text = "Check the network path from this process to those brokers, and its credentials"
  return {
    code: evidence?.code ?? "broker-unusable",
    severity: "problem",
    headline: `this process cannot use ${clusters}, although another process can`,
    ...dateCause(facts, Math.min(...outages.map(({ sinceMs }) => sinceMs))),
    evidence,
    symptoms: [...others, ...condense(facts, symptoms)],
    remedyLines: aside?.remedyLines ?? layOutRemedies([{ text }])
  }
}

/** Returns a cause for each outage, and the symptoms that follow none of them. */
export const explainByOutages = (facts: SummaryFacts, symptoms: ReadonlyArray<Symptom>) => {
  const outages = listOutages(facts)
  if (outages.length === 0) return { outages: [], unexplained: symptoms }
  const aside = symptoms.find(({ finding }) =>
    isFrom(SIDELINED, finding) && finding.cause?.process === facts.sidelinedAs
  )
  // The finding that this process has stepped aside belongs to its own outage, whatever its onset.
  const byOutage = Map.groupBy(symptoms, (one) => one === aside ? outages[0] : findOutage(outages, one))
  const explained = outages.flatMap((outage) => byOutage.get(outage) ?? []).filter((one) => one !== aside)
  return {
    outages: facts.isReachedElsewhere
      ? [toOwnFault(facts, outages, explained, aside?.advice ?? null)]
      : outages.map((outage) => toOutageCause(facts, outage, byOutage.get(outage) ?? [])),
    unexplained: byOutage.get(undefined) ?? []
  }
}
