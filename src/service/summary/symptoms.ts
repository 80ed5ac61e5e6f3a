/**
 * Decides how each of a flow's problems appears in the summary, and what may explain it. It reads no message. Pure.
 *
 * A symptom is a problem with a headline, and with the keys by which causes.ts groups it. `owner.shownAs` is where the problem comes
 * from: the flow's "state", a "stall" of the whole flow, a blocked "partition", the "failover" check, a background "task", or a
 * condition that only the "summary" has, such as a pause.
 */
import { findDefinition } from "../../catalog/catalog.ts"
import { kafkaError } from "../../kafka/wire/protocol/kafkaErrors.ts"
import type { AdviceStatus } from "../../metrics/failoverStatus.ts"
import type { CauseStatus } from "../../metrics/summaryStatus.ts"
import { listFirst } from "../../util/text.ts"
import { aboutFlow } from "../../flow/findings/finding.ts"
import { compareSize, type GroupedFinding, makeHeadline } from "../../flow/findings/grouping.ts"
import { FLOW_ENDS, type FlowEnd, REPLACED_CLUSTER } from "../../flow/status/brokerProblems.ts"
import { isNote, nameSubject, needsAttention } from "../../flow/status/problems.ts"
import { toProblemStatus } from "../../flow/status/statusDocument.ts"
import { START } from "../../topics/flowTopics.ts"
import {
  BACKLOG,
  GUARANTEE,
  LEFT_OUT,
  makeLeftOutTest,
  OVERDUE,
  PAUSE,
  SIDELINED,
  UNKNOWN_OTHERS
} from "./conditions.ts"
import { countOf, countWithOmitted, type ReportedFlow, type SummarizedProblem, type SummaryFacts } from "./facts.ts"

export interface Symptom {
  readonly problem: SummarizedProblem
  /** Symptoms of one kind share a headline. */
  readonly kind: string
  /** Takes the number of subjects, and the problems of this kind, which begin with this one. */
  readonly makeHeadline: (count: number, problems: ReadonlyArray<SummarizedProblem>) => string
  readonly severity: CauseStatus["severity"]
  /** Null if the headline says it all. */
  readonly advice: AdviceStatus | null
  /** The clusters whose outage can have this symptom. */
  readonly follows: ReadonlyArray<FlowEnd>
  /** Symptoms of different kinds have the same cause if they share one of these. */
  readonly traits: ReadonlyArray<string>
}

type Presentation = Pick<Symptom, "kind" | "makeHeadline" | "severity"> & Partial<Pick<Symptom, "follows" | "traits">>

const listOutages = (code: string): ReadonlyArray<FlowEnd> => findDefinition(code)?.follows ?? []

/** The errors with which the other brokers respond while one is missing. */
const OUTAGE_CLASSES: ReadonlySet<string> = new Set(["retriable", "refresh", "coordinator"])

const toStalledTrait = ({ subject }: SummarizedProblem): string => `stalled ${subject?.name}`

/** Ends a headline with the first topics, partitions or groups that its problems name. */
const addNames = (describe: (count: number) => string): Symptom["makeHeadline"] => (count, problems) => {
  const names = [...new Set(problems.flatMap((problem) => problem.topics ?? nameSubject(problem) ?? []))]
  return names.length === 0 ? describe(count) : `${describe(count)} (${listFirst(names, 2)})`
}

const presentState = ({ state }: ReportedFlow): Presentation => ({
  kind: "state",
  makeHeadline: () => `the flow ${state === "failed" || state === "stopped" ? "has" : "is"} ${state}`,
  severity: state === "starting" || state === "stopping" ? "warning" : "problem",
  follows: state === "failed" ? [] : FLOW_ENDS,
  traits: state === "retrying" ? ["lag-unknown", "control-topic-unusable"] : []
})

export const toFinding = (
  { name }: ReportedFlow,
  { cause, code = "", message, records = null, remedies = [], subject = aboutFlow(name) }: SummarizedProblem
): GroupedFinding => ({ ...cause && { cause }, code, message, records, remedies, subject })

const presentFinding = (flow: ReportedFlow, problem: SummarizedProblem): Presentation => {
  const { foundAt, severity } = problem
  const finding = toFinding(flow, problem)
  const { code, subject } = finding
  const follows = listOutages(code)
  return {
    kind: `finding ${code} ${subject.kind}`,
    makeHeadline: (_count, [, ...others]) =>
      makeHeadline([finding, ...others.map((one) => toFinding(flow, one))], flow),
    severity: severity === "problem" ? "problem" : "warning",
    // A finding that an earlier check has left precedes the outage.
    follows: foundAt === undefined ? follows : [],
    traits: code === "partition-stalled" ? [toStalledTrait(problem)] : follows.length === 1 ? [code] : []
  }
}

const presentTask = (task: string): Presentation => ({
  kind: `task ${task}`,
  makeHeadline: addNames(() => `the task "${task}" has a problem`),
  severity: "warning",
  follows: FLOW_ENDS,
  traits: [`task ${task}`]
})

/** A task's name means little to an operator, so a finding of the catalog keeps its own headline. */
const presentTaskProblem = (flow: ReportedFlow, problem: SummarizedProblem): Presentation => {
  const ofTask = presentTask(problem.owner.name)
  if (findDefinition(problem.code ?? "") === undefined) return ofTask
  const ofFinding = presentFinding(flow, problem)
  return { ...ofTask, kind: ofFinding.kind, makeHeadline: ofFinding.makeHeadline }
}

const presentCondition = ({ guarantee }: ReportedFlow, problem: SummarizedProblem): Presentation => {
  const { cause, message, owner: { name } } = problem
  const warn = (
    describe: Symptom["makeHeadline"]
  ) => ({ kind: name, makeHeadline: describe, severity: "warning" } as const)
  switch (name) {
    case OVERDUE.name:
      return presentTask(cause?.task ?? name)
    case PAUSE.name:
      return {
        ...warn(addNames((n) => `${countOf(n, "topic is", "topics are")} paused`)),
        traits: [toStalledTrait(problem)]
      }
    case LEFT_OUT.name:
      return { ...warn(addNames(() => "records are being left out")), severity: "problem" }
    case BACKLOG.name:
      return { ...warn(addNames(() => "the flow is more than a minute behind")), follows: FLOW_ENDS }
    case GUARANTEE.name:
      return warn(() => `the flow runs ${guarantee.effective} instead of ${guarantee.wanted}`)
    case SIDELINED.name:
      return warn((n) => n === 1 ? `instance ${cause?.process} has stepped aside` : `${n} processes have stepped aside`)
    case UNKNOWN_OTHERS.name:
      return {
        ...warn(() => "the state of the flow's other processes is unknown"),
        follows: ["target"],
        traits: ["control-topic-unusable"]
      }
    default:
      return warn(() => message)
  }
}

const present = (flow: ReportedFlow, problem: SummarizedProblem): Presentation => {
  const { cause, instance, owner: { name, shownAs } } = problem
  const blockage = { severity: "problem", follows: FLOW_ENDS } as const
  switch (shownAs) {
    case "state":
      return presentState(flow)
    case "stall":
      return {
        ...blockage,
        kind: `stall ${name}`,
        makeHeadline: addNames(() =>
          `the flow is blocked in ${instance === undefined ? "this process" : `instance ${instance}`}`
        ),
        traits: [`task ${name}`, ...problem.partition === undefined ? [] : [toStalledTrait(problem)]]
      }
    case "partition":
      return {
        ...blockage,
        kind: `partition ${cause?.cluster} ${cause?.errorCode}`,
        makeHeadline: (named, problems) =>
          addNames((count) => `${countOf(count, "partition is", "partitions are")} blocked`)(
            countWithOmitted(named, problems),
            problems
          ),
        traits: [toStalledTrait(problem)]
      }
    case "failover":
      return presentFinding(flow, problem)
    case "task":
      return presentTaskProblem(flow, problem)
    default:
      return presentCondition(flow, problem)
  }
}

/** A broker that rejects a request for its own reasons is no symptom of an outage. */
const narrowFollows = ({ cause = {} }: SummarizedProblem, follows: Symptom["follows"]): Symptom["follows"] => {
  if (cause.errorCode !== undefined && !OUTAGE_CLASSES.has(kafkaError(cause.errorCode).class)) return []
  return cause.cluster === undefined ? follows : follows.filter((end) => end === cause.cluster)
}

const listCauseTraits = (problem: SummarizedProblem): ReadonlyArray<string> => {
  const { cause: { errorCode, process, task } = {}, code } = problem
  return [
    ...process === undefined ? [] : [`process ${process}`],
    ...task === undefined ? [] : [`task ${task}`],
    ...errorCode === undefined ? [] : [`error ${errorCode}`],
    // A guard's finding is in its task and in the failover check.
    ...code === undefined || listOutages(code).length > 0 ? [] : [`${code} ${nameSubject(problem)}`]
  ]
}

const toSymptom = (flow: ReportedFlow, problem: SummarizedProblem): Symptom => {
  const { follows = [], traits = [], ...presentation } = present(flow, problem)
  const advice = toProblemStatus(problem)
  const where = problem.instance === undefined ? "" : ` in instance ${problem.instance}`
  const prefix = problem.owner.shownAs === "partition" ? `${nameSubject(problem)}${where}: ` : ""
  return {
    ...presentation,
    problem,
    advice: advice.message === "" ? null : { ...advice, message: prefix + advice.message },
    follows: narrowFollows(problem, follows),
    traits: [...listCauseTraits(problem), ...traits]
  }
}

/** A start or a stop that takes longer than this needs attention, even if the flow reports no obstacle. */
const USUAL_TRANSITION_MS = 60_000

const isInTransition = ({ flow: { since, state }, wallMs }: SummaryFacts): boolean =>
  (state === "starting" || state === "stopping") && wallMs - Date.parse(since) < USUAL_TRANSITION_MS

/** A flow that is not running has one reason. That of a blocked flow only repeats its stalls and its blocked partitions. */
const listStoppages = (facts: SummaryFacts): ReadonlyArray<SummarizedProblem> => {
  const { flow, problems } = facts
  const select = (wanted: string) => problems.filter(({ owner }) => owner.shownAs === wanted)
  const parts = [...select("stall"), ...select("partition")]
  if (flow.state === "running" || (flow.state === "blocked" && parts.length > 0)) return parts
  const elsewhere = parts.filter(({ instance }) => instance !== undefined)
  const stalls = select("stall").filter(({ instance }) => instance === undefined)
  const hasObstacle = [...stalls, ...select("state")].some(({ owner }) => owner.name !== START.name)
  if (!hasObstacle && isInTransition(facts)) return elsewhere
  // A starting flow shows what it is waiting for.
  const [reason = { message: "" }] = [...flow.state === "starting" ? stalls : [], ...select("state")]
  return [{ ...reason, owner: { name: "state", shownAs: "state" }, sinceMs: Date.parse(flow.since) }, ...elsewhere]
}

/** A replaced cluster is an outage, and no symptom (causes.ts). */
const LISTED_ELSEWHERE = new Set([SIDELINED.name, LEFT_OUT.name, PAUSE.name, REPLACED_CLUSTER.name])

/** Each problem that is more than a note. It comes before those that it may explain. */
const listOpenProblems = (facts: SummaryFacts): ReadonlyArray<SummarizedProblem> => {
  const select = (shownAs: string, name?: string) =>
    facts.problems.filter((one) => one.owner.shownAs === shownAs && (name ?? one.owner.name) === one.owner.name)
  // The failover check has made these notes, because the file accepts them or another finding explains them.
  const noted = new Set(
    facts.flow.failover?.findings.filter(isNote).map(({ code, subject }) => `${code} ${subject.name}`)
  )
  return [
    ...select("summary", SIDELINED.name),
    ...listStoppages(facts),
    ...select("summary", LEFT_OUT.name),
    ...select("summary", PAUSE.name),
    ...select("failover"),
    ...select("summary").filter(({ owner }) => !LISTED_ELSEWHERE.has(owner.name)),
    ...select("task").filter(({ code, subject }) => !noted.has(`${code} ${subject?.name}`))
  ].filter((problem) => !isNote(problem))
}

export const listSymptoms = (facts: SummaryFacts): ReadonlyArray<Symptom> =>
  listOpenProblems(facts).filter(needsAttention).map((problem) => toSymptom(facts.flow, problem))

/** The open problems that need no attention, the largest first. A guard's finding is in its task and in the failover check. */
export const listWarnings = (facts: SummaryFacts): ReadonlyArray<AdviceStatus> => {
  const isCurrent = makeLeftOutTest(facts)
  const warnings = listOpenProblems(facts).filter((problem) => !needsAttention(problem) && !isCurrent(problem))
    .toSorted(compareSize)
  return [...new Map(warnings.map((one) => [one.message, toProblemStatus({ ...one, remedies: [] })])).values()]
}
