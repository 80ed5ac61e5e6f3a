/**
 * Groups a flow's symptoms by their cause, so that one outage has one headline. Pure.
 *
 * A symptom is one reported problem (symptoms.ts). `diagnose` assigns each to a cause in two steps:
 *
 * 1. An outage of brokers takes the symptoms that can result from it. A symptom's `follows` lists the clusters for which that holds.
 * 2. The other symptoms share a cause if they are of one `kind`, or have a `trait` in common, such as a task or an error code.
 *    deniedTopics.ts has already given a denied topic and its stopped partitions a common trait.
 *
 * A cause shows its first message as its `evidence`. In this folder, an `end` of a flow is "source" or "target".
 */
import type { AdviceStatus } from "../../metrics/failoverStatus.ts"
import type { CauseStatus } from "../../metrics/summaryStatus.ts"
import { listFirst } from "../../util/text.ts"
import {
  findReplacement,
  isCutOff,
  isIsolated,
  listUnusable,
  type SummarizedProblem,
  type SummaryFacts
} from "./facts.ts"
import { type Symptom, toFinding } from "./symptoms.ts"
import {
  explainGroup,
  identifyCause,
  listSubjects,
  mergeRemedies,
  NAMED_SUBJECTS
} from "../../flow/findings/grouping.ts"
import { layOutRemedies } from "../../flow/findings/remedy.ts"
import { BROKER_RESTART_MS, type FlowEnd } from "../../flow/status/brokerProblems.ts"
import { nameSubject } from "../../flow/status/problems.ts"
import { SIDELINED } from "./conditions.ts"

export interface Cause extends Omit<CauseStatus, "remedyLines"> {
  /** Replaces the remedies of its symptoms. */
  readonly remedyLines?: CauseStatus["remedyLines"]
  /** Set if brokers of this cluster cannot be used. */
  readonly end: FlowEnd | null
}

export interface Diagnosis {
  readonly causes: ReadonlyArray<Cause>
  /** The findings of the failover check that no outage explains. */
  readonly findings: ReadonlyArray<Symptom>
}

/** Some or all brokers of a cluster cannot be used. */
interface Outage {
  readonly end: FlowEnd
  readonly problems: ReadonlyArray<SummarizedProblem>
  readonly isTotal: boolean
  readonly sinceMs: number
}

/** A process takes this long to notice a problem that it has started with. */
const WARM_UP_MS = 60_000
/** A silent broker is noticed this long after a request to it has hung. */
const DETECTION_MS = 30_000

const findEarliest = (times: ReadonlyArray<number>): number => times.reduce((a, b) => Math.min(a, b))

const listOutages = (facts: SummaryFacts): ReadonlyArray<Outage> =>
  (["target", "source"] as const).flatMap((end) => {
    const { flow, wallMs } = facts
    const replacement = findReplacement(facts, end)
    const problems = [...replacement === undefined ? [] : [replacement], ...listUnusable(facts, end)]
    if (problems.length === 0 || (end === "source" && flow.source === flow.target)) return []
    const isTotal = isCutOff(facts, end)
    const sinceMs = findEarliest(problems.map((one) => one.sinceMs))
    return isTotal || wallMs - sinceMs >= BROKER_RESTART_MS ? [{ end, problems, isTotal, sinceMs }] : []
  })

const findOnset = ({ problem: { cause, foundAt, sinceMs } }: Symptom): number => {
  const stored = cause?.lastSeenAt ?? foundAt
  return stored === undefined ? sinceMs : Date.parse(stored)
}

/** A problem that is older than the outage will outlast it, and so keeps its own headline. */
const findOutage = (outages: ReadonlyArray<Outage>, symptom: Symptom): Outage | undefined => {
  const { follows, problem: { cause, instance, owner } } = symptom
  const possible = outages.filter(({ end }) => follows.includes(end))
  // Each start finds its reason again, however long the flow has been retrying. Another process has another clock.
  const isUndated = owner.shownAs === "state" || instance !== undefined
  const isNamed = ({ end, isTotal, problems }: Outage) =>
    problems.some((one) => one.cause?.broker === cause?.broker) ||
    (isUndated && isTotal && cause?.cluster === end)
  const isLater = ({ sinceMs }: Outage) => findOnset(symptom) >= sinceMs - DETECTION_MS
  // Only one cluster has such a symptom, and one broker is enough for it.
  if (follows.length === 1) return possible.find((outage) => isNamed(outage) || isLater(outage))
  return possible.find(isNamed) ?? possible.find((outage) => outage.isTotal && isLater(outage))
}

export const dateCause = ({ startedAtMs }: SummaryFacts, sinceMs: number) => ({
  since: new Date(sinceMs).toISOString(),
  mayBeOlder: sinceMs < startedAtMs + WARM_UP_MS
})

const describeOutage = (facts: SummaryFacts, { end, isTotal, problems }: Outage): string => {
  const { brokerCounts, flow } = facts
  const cluster = `the ${end} "${flow[end]}"`
  if (findReplacement(facts, end) !== undefined) return `${cluster} is now another cluster`
  if (!isTotal) return `${problems.length} of ${brokerCounts[end]} brokers of ${cluster} cannot be used`
  if (end === "target" && isIsolated(facts)) {
    return `this process cannot use ${cluster}, and cannot determine whether another process can`
  }
  const isAll = (wanted: string) => problems.every(({ cause }) => cause?.failure === wanted)
  if (isAll("login")) return `the login to ${cluster} fails`
  return `${cluster} ${isAll("silent") ? "does not respond" : "is unreachable"}`
}

const toMessage = (message: string): AdviceStatus => ({ message, remedyLines: [] })

/** An outage has the same symptom in many partitions, and their remedies do not apply. */
const condense = (ofKind: ReadonlyArray<Symptom>): ReadonlyArray<AdviceStatus> => {
  const [first] = ofKind
  if (first === undefined) return []
  const headline = first.makeHeadline(ofKind.length, ofKind.map(({ problem }) => problem))
  if (first.problem.owner.shownAs === "partition") return [toMessage(`${headline}: ${first.problem.message}`)]
  if (first.advice === null) return [toMessage(headline)]
  const { code, message } = first.advice
  const text = ofKind.length === 1 ? message : `${message} (and ${ofKind.length - 1} more like it)`
  return [code === undefined ? toMessage(`${headline}: ${text}`) : { ...toMessage(text), code }]
}

const condenseAll = (symptoms: ReadonlyArray<Symptom>): ReadonlyArray<AdviceStatus> => [
  ...Map.groupBy(symptoms, ({ kind }) => kind).values().flatMap(condense)
]

const toOutageCause = (facts: SummaryFacts, outage: Outage, symptoms: ReadonlyArray<Symptom>): Cause => {
  const { end, isTotal, problems } = outage
  // The source's last response dates its outage also for a process that has started since.
  const lastResponseMs = facts.lastLags.reduce((latest, { atMs }) => Math.max(latest, atMs), -Infinity)
  const hasLastResponse = end === "source" && isTotal && facts.lastLags.length > 0
  const [evidence = null, ...others] = problems.map(({ code, message }) => ({
    ...toMessage(message),
    ...code !== undefined && { code }
  }))
  return {
    end,
    severity: isTotal || symptoms.some(({ severity }) => severity === "problem") ? "problem" : "warning",
    headline: describeOutage(facts, outage),
    ...hasLastResponse
      ? { ...dateCause(facts, Math.min(outage.sinceMs, lastResponseMs)), mayBeOlder: false }
      : dateCause(facts, outage.sinceMs),
    evidence,
    symptoms: [...others, ...condenseAll(symptoms)]
  }
}

/** The clusters are up, because another process reaches them. `aside` is set once this process has stepped aside. */
const toOwnFault = (
  facts: SummaryFacts,
  outages: ReadonlyArray<Outage>,
  symptoms: ReadonlyArray<Symptom>,
  aside: Symptom | undefined
): Cause => {
  const clusters = outages.map(({ end }) => `the ${end} "${facts.flow[end]}"`).join(" or ")
  const errors = outages.flatMap(({ problems }) => problems.map(({ message }) => toMessage(message)))
  const text = "Check the network path from this process to those brokers, and its credentials."
  const [evidence = null, ...others] = [...aside?.advice ? [aside.advice] : [], ...errors]
  return {
    end: null,
    severity: "problem",
    headline: `this process cannot use ${clusters}, although another process can`,
    ...dateCause(facts, findEarliest(outages.map(({ sinceMs }) => sinceMs))),
    evidence: evidence && aside === undefined ? { ...evidence, remedyLines: [{ kind: "text", text }] } : evidence,
    symptoms: [...others, ...condenseAll(symptoms)]
  }
}

/**
 * The first symptom's advice covers the others of its kind that have the same remedies, so those are not repeated. A summary from
 * the catalog covers their messages too.
 */
const listAdvice = (
  { flow }: SummaryFacts,
  first: Symptom,
  all: ReadonlyArray<Symptom>
): ReadonlyArray<AdviceStatus> => {
  const { code, subject } = first.problem
  const ofKind = all.filter(({ kind, problem }) =>
    kind === first.kind && problem.code === code && problem.subject?.kind === subject?.kind
  )
  const [own, ...others] = ofKind.map(({ problem }) => toFinding(flow, problem))
  if (first.advice === null || own === undefined || others.length === 0) {
    return all.flatMap(({ advice }) => advice ?? [])
  }
  const cause = identifyCause(own)
  const covered = new Set(ofKind.filter(({ problem }) => identifyCause(toFinding(flow, problem)) === cause))
  const remedyLines = layOutRemedies(mergeRemedies([own, ...others.filter((one) => identifyCause(one) === cause)]))
  const explanation = explainGroup([own, ...others], flow)
  const subjects = `${own.subject.kind}s: ${listFirst(listSubjects([own, ...others]), NAMED_SUBJECTS)}`
  const message = explanation === null ? first.advice.message : [subjects, ...explanation.slice(1)].join(". ")
  const rest = all.filter((one) => one !== first || explanation !== null).flatMap((one) =>
    one.advice === null ? [] : [covered.has(one) ? { ...one.advice, remedyLines: [] } : one.advice]
  )
  return [{ ...first.advice, message, remedyLines }, ...rest]
}

/** `first` gives the headline, and `all` begins with it. */
const toCause = (facts: SummaryFacts, first: Symptom, all: ReadonlyArray<Symptom>): Cause => {
  const problems = all.filter(({ kind }) => kind === first.kind).map(({ problem }) => problem)
  const subjects = new Set(problems.map((problem) => nameSubject(problem) ?? problem.cause?.process))
  const [evidence = null, ...symptoms] = listAdvice(facts, first, all)
  return {
    end: null,
    severity: all.some(({ severity }) => severity === "problem") ? "problem" : "warning",
    headline: first.makeHeadline(subjects.size, problems),
    ...dateCause(facts, findEarliest(all.map(findOnset))),
    evidence,
    symptoms
  }
}

/** Returns the symptoms by the first one of their cause. */
const groupByKind = (symptoms: ReadonlyArray<Symptom>): ReadonlyMap<Symptom, ReadonlyArray<Symptom>> => {
  const firstByKind = new Map<string, Symptom>()
  const firstByTrait = new Map<string, Symptom>()
  const groups = new Map<Symptom, Array<Symptom>>()
  for (const symptom of symptoms) {
    const explained = symptom.traits.map((trait) => firstByTrait.get(trait)).find((found) => found !== undefined)
    const first = explained ?? firstByKind.get(symptom.kind) ?? symptom
    if (first === symptom) {
      firstByKind.set(symptom.kind, symptom)
      groups.set(symptom, [])
    }
    groups.get(first)?.push(symptom)
    for (const trait of symptom.traits) if (!firstByTrait.has(trait)) firstByTrait.set(trait, first)
  }
  return groups
}

export const diagnose = (facts: SummaryFacts, symptoms: ReadonlyArray<Symptom>): Diagnosis => {
  const outages = listOutages(facts)
  const isOwnFault = facts.isReachedElsewhere && outages.length > 0
  const aside = symptoms.find(({ problem }) =>
    outages.length > 0 && problem.owner.name === SIDELINED.name && problem.cause?.process === facts.sidelinedAs
  )
  const byOutage = Map.groupBy(symptoms.filter((one) => one !== aside), (symptom) => findOutage(outages, symptom))
  // A process that is cut off from the target cannot learn whether the others reach it.
  if (aside !== undefined && !isOwnFault) byOutage.set(outages[0], [aside, ...byOutage.get(outages[0]) ?? []])
  const unexplained = byOutage.get(undefined) ?? []
  const causes = [
    ...isOwnFault
      ? [toOwnFault(facts, outages, outages.flatMap((outage) => byOutage.get(outage) ?? []), aside)]
      : outages.map((outage) => toOutageCause(facts, outage, byOutage.get(outage) ?? [])),
    ...groupByKind(unexplained).entries().map(([first, all]) => toCause(facts, first, all))
  ]
  return { causes, findings: unexplained.filter(({ problem }) => problem.owner.shownAs === "failover") }
}
