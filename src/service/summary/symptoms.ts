/**
 * Selects the findings that a flow's summary shows, and gives each the keys by which causes.ts groups it. The catalog has what a
 * code means. No code here reads a message. Pure.
 */
import { findDefinition } from "../../catalog/catalog.ts"
import { kafkaError } from "../../kafka/wire/protocol/kafkaErrors.ts"
import type { AdviceStatus } from "../../metrics/failoverStatus.ts"
import { aboutFlow, makeFinding, nameSubject } from "../../flow/findings/finding.ts"
import { compareSize } from "../../flow/findings/grouping.ts"
import { toAdviceStatus } from "../../flow/findings/remedy.ts"
import { type FlowEnd, REPLACED_CLUSTER } from "../../flow/status/brokerProblems.ts"
import { FAILOVER_CHECK, FLOW_STATE } from "../../flow/status/flowState.ts"
import { isNote, needsAttention, type OpenFinding, selectBlocking } from "../../flow/status/problems.ts"
import { START } from "../../topics/flowTopics.ts"
import { makeLeftOutTest } from "./conditions.ts"
import { isFrom, type SummaryFacts } from "./facts.ts"

/** A finding that needs attention. */
export interface Symptom {
  /** Its code gives the headline. */
  readonly finding: OpenFinding
  /** What is shown under the headline. Null if the headline says it all. */
  readonly advice: AdviceStatus | null
  /** The clusters whose outage can have this symptom. */
  readonly follows: ReadonlyArray<FlowEnd>
  /** Symptoms of one kind share a headline. */
  readonly kind: string
  /** Symptoms of different kinds have the same cause if they have a link in common, such as "error 29" or "task acls". */
  readonly links: ReadonlyArray<string>
}

/** The errors with which the other brokers respond while one is missing. */
const OUTAGE_CLASSES: ReadonlySet<string> = new Set(["retriable", "refresh", "coordinator"])

/** A broker that rejects a request for its own reasons is no symptom of an outage, and neither is a finding of an earlier check. */
const listFollowed = ({ cause = {}, code, foundAt }: OpenFinding): Symptom["follows"] => {
  const isRejection = cause.errorCode !== undefined && !OUTAGE_CLASSES.has(kafkaError(cause.errorCode).class)
  const follows = isRejection || foundAt !== undefined ? [] : findDefinition(code)?.follows ?? []
  return follows.filter((end) => end === (cause.cluster ?? end))
}

const identifyKind = ({ cause, code, owner, subject }: OpenFinding): string => {
  const { groupedBy } = findDefinition(code) ?? {}
  if (groupedBy === "reporter") return `${code} ${cause?.task ?? owner.name}`
  return groupedBy === "error" ? `${code} ${cause?.cluster} ${cause?.errorCode}` : `${code} ${subject.kind}`
}

const listLinks = (finding: OpenFinding): ReadonlyArray<string> => {
  const { cause: { errorCode, process, task, topic } = {}, code, owner, subject, topics = [] } = finding
  const { accept, blocks, follows = [], stallsTopic } = findDefinition(code) ?? {}
  return [
    ...process === undefined ? [] : [`process ${process}`],
    ...task === undefined ? [] : [`task ${task}`],
    // Group sync fails in a topic that is stalled.
    ...topic !== undefined && follows.length > 0 ? [`stalled ${topic}`] : [],
    ...errorCode === undefined ? [] : [`error ${errorCode}`],
    // A guard's finding is in its task and in the failover check, and a group that is ahead has several codes.
    ...follows.length === 0 ? [code, ...accept?.synonyms ?? []].map((one) => `${one} ${nameSubject(finding)}`) : [],
    ...owner.isTask === true || blocks === "flow" ? [`task ${owner.name}`] : [],
    ...stallsTopic ? (subject.kind === "topic" ? [subject.name] : topics).map((name) => `stalled ${name}`) : []
  ]
}

/** A flow that is not running has its state as the headline, whatever the code of the reason. */
const toStateFinding = ({ flow: { name, state } }: SummaryFacts, reason: OpenFinding): OpenFinding => ({
  ...reason,
  code: state === "failed" ? "flow-failed" : "flow-not-running",
  severity: state === "starting" || state === "stopping" ? "risk" : "problem",
  subject: aboutFlow(name)
})

const toSymptom = (facts: SummaryFacts, reported: OpenFinding): Symptom => {
  const finding = isFrom(FLOW_STATE, reported) ? toStateFinding(facts, reported) : reported
  const { code, instance, message } = finding
  const where = instance === undefined ? "" : ` in instance ${instance}`
  const prefix = findDefinition(code)?.blocks === "partition" ? `${nameSubject(finding)}${where}: ` : ""
  return {
    finding,
    advice: message === "" ? null : toAdviceStatus({ ...reported, message: prefix + message }),
    follows: listFollowed(finding),
    kind: identifyKind(finding),
    links: [...new Set([reported, finding].flatMap(listLinks))]
  }
}

/** A start or a stop that takes longer than this needs attention, even if the flow reports no obstacle. */
const USUAL_TRANSITION_MS = 60_000

/** A flow that is not running has one reason, which replaces whatever blocks it in this process. */
const applyState = ({ flow, problems, wallMs }: SummaryFacts): ReadonlyArray<OpenFinding> => {
  const blocking = problems.filter(({ code }) => findDefinition(code)?.blocks !== undefined)
  const { others = [], reasons = [] } = Object.groupBy(
    problems,
    (one) => isFrom(FLOW_STATE, one) ? "reasons" : "others"
  )
  if (flow.state === "running" || (flow.state === "blocked" && blocking.length > 0)) return others
  const replaced = new Set(blocking.filter(({ instance }) => instance === undefined))
  const kept = others.filter((one) => !replaced.has(one))
  const waits = selectBlocking([...replaced], "flow")
  const sinceMs = Date.parse(flow.since)
  const isInTransition = ["starting", "stopping"].includes(flow.state) && wallMs - sinceMs < USUAL_TRANSITION_MS
  if (isInTransition && [...waits, ...reasons].every((one) => isFrom(START, one))) return kept
  // A starting flow shows what it is waiting for.
  const reason = (flow.state === "starting" ? waits[0] : undefined) ?? reasons[0] ??
    makeFinding("flow-not-running", aboutFlow(flow.name), "")
  return [{ ...reason, owner: FLOW_STATE, sinceMs }, ...kept]
}

/** At equal precedence, the failover check comes first, because it knows the consequences and has the remedies. Tasks come last. */
const compareOrder = (a: OpenFinding, b: OpenFinding): number => {
  const rank = (one: OpenFinding) => findDefinition(isFrom(FLOW_STATE, one) ? "flow-failed" : one.code)?.precedence ?? 0
  const rankOwner = (one: OpenFinding) => isFrom(FAILOVER_CHECK, one) ? 0 : one.owner.isTask === true ? 2 : 1
  return rank(b) - rank(a) || rankOwner(a) - rankOwner(b)
}

/** Leaves out the notes, and the findings that make up an outage (outages.ts). Each comes before those that it may explain. */
const listOpen = (facts: SummaryFacts): ReadonlyArray<OpenFinding> => {
  const identify = ({ code, subject }: Pick<OpenFinding, "code" | "subject">) => `${code} ${subject.name}`
  // The failover check has made these notes, because the file accepts them or another finding explains them.
  const noted = new Set(facts.flow.failover?.findings.filter(isNote).map(identify))
  return applyState(facts)
    .filter((one) => !isNote(one) && !(one.owner.isTask === true && noted.has(identify(one))))
    .filter((one) => one.code !== "broker-unusable" && !isFrom(REPLACED_CLUSTER, one))
    .sort(compareOrder)
}

export const listSymptoms = (facts: SummaryFacts): ReadonlyArray<Symptom> =>
  listOpen(facts).filter(needsAttention).map((finding) => toSymptom(facts, finding))

/** The findings that need no attention, the largest first. A guard's finding is in its task and in the failover check. */
export const listWarnings = (facts: SummaryFacts): ReadonlyArray<AdviceStatus> => {
  const isCurrent = makeLeftOutTest(facts)
  const warnings = listOpen(facts).filter((one) => !needsAttention(one) && !isCurrent(one)).sort(compareSize)
  return [...new Map(warnings.map((one) => [one.message, toAdviceStatus({ ...one, remedies: [] })])).values()]
}
