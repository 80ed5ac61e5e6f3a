/** Says whether a failover would work now. Pure. */
import { hidesTopic } from "../../catalog/catalog.ts"
import { countBySeverity } from "../../flow/findings/policy.ts"
import type { AnswerStatus } from "../../metrics/summaryStatus.ts"
import { formatSpan, listFirst } from "../../util/text.ts"
import { needsAttention, type OpenFinding, selectBlocking } from "../../flow/status/problems.ts"
import {
  countOf,
  hasFinding,
  hasNoTopics,
  isIdle,
  isIsolated,
  isFlowPromoted,
  isRunning,
  isCutOff,
  isDown,
  mirrorsNoTopic,
  type SummaryFacts
} from "./facts.ts"
import { listLeftOut, UNKNOWN_OTHERS } from "./conditions.ts"

const listCodes = (codes: ReadonlyArray<string>): string => listFirst([...new Set(codes)])

/** `promote --force` reports the findings from before the outage, but they do not stop it. */
const judgeForced = (
  { flow: { failover, target } }: SummaryFacts,
  open: ReadonlyArray<OpenFinding>
): AnswerStatus => {
  const need = `A forced failover needs only "${target}".`
  if (open.length > 0) {
    const verdict = `only with --force, and despite ${countOf(open.length, "finding")}`
    const codes = listCodes(open.map(({ code }) => code))
    return { severity: "problem", verdict, details: [need, `Open from before the outage: ${codes}.`] }
  }
  return (failover?.topics.length ?? 0) === 0
    ? { severity: "unknown", verdict: "only with --force", details: [need, "This process knows of no earlier check."] }
    : {
      severity: "warning",
      verdict: "yes, with --force",
      details: [need, "No finding is open from before the outage."]
    }
}

/** What keeps records from the target now. The failover check reports that later, or only as a warning. */
const findHindrance = (facts: SummaryFacts): string | null => {
  const blocked = selectBlocking(facts.problems, "partition").reduce((count, { omitted = 0 }) => count + 1 + omitted, 0)
  if (blocked > 0) return `${countOf(blocked, "partition is", "partitions are")} blocked`
  if (facts.flow.state === "blocked") return "the flow is blocked"
  return listLeftOut(facts).length > 0 ? "records are being left out" : null
}

const judgePlanned = (facts: SummaryFacts): AnswerStatus => {
  const { flow, wallMs } = facts
  const { failover = null } = flow
  if (failover === null) {
    const details = isRunning(flow) ? [] : ["The check needs a running flow."]
    return { severity: "unknown", verdict: "not checked yet", details }
  }
  const open = failover.findings.filter(({ severity }) => severity !== "note")
  const stopping = open.filter(({ outcome }) => outcome === "stops")
  const checked = `Checked ${formatSpan((wallMs - Date.parse(failover.at)) / 1000)} ago.`
  if (stopping.length > 0) {
    const verdict = `NOT ready: ${countBySeverity(stopping)}`
    return { severity: "problem", verdict, details: [checked] }
  }
  const hindrance = findHindrance(facts)
  if (hindrance !== null) return { severity: "problem", verdict: `NOT ready: ${hindrance}`, details: [checked] }
  if (facts.problems.some(({ owner }) => owner.name === UNKNOWN_OTHERS.name)) {
    const details = ["A partition may be blocked in another process.", checked]
    return { severity: "unknown", verdict: "unknown in this process", details }
  }
  return {
    severity: open.some(needsAttention) ? "warning" : "ok",
    verdict: open.length > 0 ? `ready, with ${countBySeverity(open)}` : "ready",
    details: [checked]
  }
}

/** `open`: the findings of the failover check that no outage explains. */
export const describeProspect = (facts: SummaryFacts, open: ReadonlyArray<OpenFinding>): AnswerStatus => {
  const { flow, isReachedElsewhere } = facts
  if (flow.isFailoverDisabled === true) return { severity: "unknown", verdict: "not planned", details: [] }
  if (mirrorsNoTopic(facts)) return { severity: "problem", verdict: "NOT ready: no topic is mirrored", details: [] }
  // A process that has started since the source hid all of the flow's topics has none.
  if (isIdle(flow) && flow.failover?.findings.some(hidesTopic) !== true) {
    return { severity: "unknown", verdict: "there is nothing to fail over", details: [] }
  }
  if (isIsolated(facts) || (isReachedElsewhere && isCutOff(facts, "target"))) {
    const details = [`This process cannot reach "${flow.target}". The status of another process has the result.`]
    return { severity: "unknown", verdict: "unknown in this process", details }
  }
  if (isCutOff(facts, "target") || hasFinding(flow, "control-topic-unusable")) {
    const details = [`promote needs the flow's control topic on "${flow.target}", even with --force.`]
    return { severity: "problem", verdict: `NOT ready: "${flow.target}" cannot be used`, details }
  }
  if (isFlowPromoted(flow)) {
    return { severity: "ok", verdict: "done", details: [`The clients belong on "${flow.target}".`] }
  }
  const isSourceDown = isDown(facts, "source") && !hasNoTopics(flow)
  return isSourceDown ? judgeForced(facts, open) : judgePlanned(facts)
}
