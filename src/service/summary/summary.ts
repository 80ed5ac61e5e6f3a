/**
 * Answers an operator's first questions about a flow: what is wrong, what a failover would lose, whether it would work, and what to
 * run. Pure.
 *
 * A cause is a group of problems that need attention, with one headline (causes.ts). Its `evidence` is the first message, and its `symptoms` are the
 * others. Its `end` is set if it is an outage of the source or the target. The first cause's remedy becomes the next step.
 */
import type { AdviceStatus, RemedyLine } from "../../metrics/failoverStatus.ts"
import type { SummaryStatus } from "../../metrics/summaryStatus.ts"
import type { Remedy } from "../../flow/findings/finding.ts"
import {
  explainGroup,
  groupFindings,
  listSubjects,
  mergeRemedies,
  NAMED_SUBJECTS
} from "../../flow/findings/grouping.ts"
import { listFirst } from "../../util/text.ts"
import { inOrder, layOutRemedies, toAdviceStatus } from "../../flow/findings/remedy.ts"
import { describeJudged } from "../../flow/findings/policy.ts"
import { type Cause, dateCause, diagnose } from "./causes.ts"
import { attributeToDenials } from "./deniedTopics.ts"
import {
  findReplacement,
  hasFinding,
  hasNoTopics,
  isDormant,
  isIdle,
  isIsolated,
  isFlowPromoted,
  isDown,
  listStranded,
  listUnusable,
  STRANDED,
  type ReportedFlow,
  type SummaryFacts
} from "./facts.ts"
import { describeLoss } from "./loss.ts"
import { describeProspect } from "./prospect.ts"
import { listSymptoms, listWarnings } from "./symptoms.ts"

const UNPROTECTED = "primary-unprotected"

const adviseOnOutage = (facts: SummaryFacts, end: "source" | "target"): ReadonlyArray<Remedy> => {
  const { flow, makeCommand } = facts
  const replacement = findReplacement(facts, end)
  if (replacement !== undefined) return replacement.remedies ?? []
  const isLogin = listUnusable(facts, end).every(({ cause }) => cause?.failure === "login")
  const what = isLogin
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

const adviseWithoutCause = (facts: SummaryFacts): ReadonlyArray<Remedy> => {
  const { flow, makeCommand } = facts
  if (isFlowPromoted(flow)) return [{ text: "To see what is left to do", command: makeCommand("plan") }]
  if (isDormant(facts)) return [{ text: "Nothing needs to be done in this direction" }]
  if (flow.isFailoverDisabled === true) return [{ text: "Nothing needs to be done" }]
  if (flow.failover === null || (flow.failover === undefined && flow.topics.length === 0 && !isIdle(flow))) {
    return [{ text: "The flow has not checked yet whether it could fail over. Check its status again in a minute" }]
  }
  if (!flow.failover || isIdle(flow) || hasFinding(flow, "failover-unplanned")) {
    return [{ text: "Nothing needs to be done" }]
  }
  // A dry run of `promote` would fail, because the clients are running.
  return [{ text: "Nothing needs to be done. To see what a failover would move", command: makeCommand("plan") }]
}

/** How many of a cause's topics or groups get their own steps on the first screen, besides the first. */
const MAX_OTHER_REMEDIES = 5

const toTextLine = (text: string): RemedyLine => ({ kind: "text", text })

/** The first remedy that the cause has, and then those of the same code that differ from it. */
const gatherRemedies = ({ evidence, symptoms }: Cause): ReadonlyArray<RemedyLine> => {
  const advised = [...evidence === null ? [] : [evidence], ...symptoms].filter((one) => one.remedyLines.length > 0)
  const alike = advised.filter(({ code }) => code === advised[0]?.code)
  const byRemedy = Map.groupBy(alike, ({ remedyLines }) => JSON.stringify(remedyLines))
  const [first, ...others] = [...byRemedy.values()].flatMap((same) => same.slice(0, 1))
  const omitted = others.length - MAX_OTHER_REMEDIES
  return [
    ...first?.remedyLines ?? [],
    ...others.slice(0, MAX_OTHER_REMEDIES).flatMap((one) => [toTextLine(`Also, ${one.message}.`), ...one.remedyLines]),
    ...omitted > 0 ? [toTextLine(`The symptoms, which status --all lists, have the steps for ${omitted} more.`)] : []
  ]
}

const adviseOnCause = (facts: SummaryFacts, cause: Cause): ReadonlyArray<RemedyLine> => {
  if (cause.end !== null) return layOutRemedies(adviseOnOutage(facts, cause.end))
  const own = cause.remedyLines ?? gatherRemedies(cause)
  if (own.length > 0) return own
  const text = facts.flow.state === "starting"
    ? "Wait for the flow to start. If it does not, then to test the file and both clusters"
    : "To test the file and both clusters"
  return layOutRemedies([{ text, command: facts.makeCommand("check") }])
}

/** The topics need different choices, and the dry run of `reverse` has what the operator must know to make them. */
const adviseOnStranded = ({ flow, makeCommand }: SummaryFacts, cause: Cause): Cause => {
  const isReversible = listStranded(flow).some(({ remedies }) => remedies[0]?.command?.[1] === "reverse")
  if (cause.evidence?.code !== STRANDED || !isReversible) return cause
  const text = `To decide what becomes of those records, and then make "${flow.source}" the standby`
  const remedyLines = layOutRemedies([{ text, command: makeCommand("reverse", { "dry-run": true }) }])
  return { ...cause, remedyLines, evidence: { ...cause.evidence, remedyLines } }
}

const AFTER_REBUILD = {
  text: `To make the new cluster the standby, follow "East was rebuilt" in docs/guides/recovery.md from step 3`
}

/** After a failover, the old primary's outage stops no record. It only leaves the new primary without a standby. */
const restateAfterFailover = (facts: SummaryFacts, cause: Cause): Cause => {
  const { flow, makeCommand, problems } = facts
  if (cause.end !== "source" && cause.evidence?.code !== UNPROTECTED) return cause
  const { source, target } = flow
  const found = problems.find(({ code }) => code === UNPROTECTED)
  const remedies = (findReplacement(facts, "source") === undefined ? null : [AFTER_REBUILD]) ??
    flow.failover?.findings.find(({ code }) => code === UNPROTECTED)?.remedies ??
    [{ text: `To see what is left to do once "${source}" is back`, command: makeCommand("plan") }]
  return {
    ...cause,
    end: null,
    severity: "warning",
    ...found && dateCause(facts, found.sinceMs),
    headline: `"${target}" is the primary, and it is unprotected`,
    evidence: {
      code: UNPROTECTED,
      message: `it has no standby while "${source}" is down`,
      remedyLines: layOutRemedies(remedies)
    },
    symptoms: [...cause.evidence === null ? [] : [cause.evidence], ...cause.symptoms].filter(({ code }) =>
      code !== UNPROTECTED
    )
  }
}

/** The outage of a site stops only its own records, and they wait on the source. */
const restateOffline = ({ flow, makeCommand }: SummaryFacts, cause: Cause): Cause => {
  if (cause.end === null || flow[cause.end] !== flow.offline?.cluster) return cause
  const site = `"${flow.offline.cluster}"`
  const remedyLines = layOutRemedies(inOrder(
    {
      text:
        `The flow continues by itself when ${site} returns. Records wait on "${flow.source}" until its retention deletes them`
    },
    { text: `If ${site} should be online, to test the connection`, command: makeCommand("check") }
  ))
  return { ...cause, end: null, severity: "warning", headline: `${site} is offline`, isOffline: true, remedyLines }
}

/** The status page cannot group findings itself. */
const listNotes = (flow: ReportedFlow): ReadonlyArray<AdviceStatus> => {
  const notes = flow.failover?.findings.filter(({ severity }) => severity === "note") ?? []
  const accepted = notes.filter(({ outcome }) => outcome === "allowed")
  return [
    ...groupFindings(notes.filter(({ outcome }) => outcome !== "allowed")).map((group) => {
      const explanation = group.length === 1 ? null : explainGroup(group, flow)
      const message = explanation === null
        ? listFirst(group.map((one) => one.message), NAMED_SUBJECTS, "; ")
        : `${explanation.join(". ")}: ${listFirst(listSubjects(group), NAMED_SUBJECTS)}`
      return toAdviceStatus({ code: group[0].code, message, remedies: mergeRemedies(group) })
    }),
    ...accepted.map((one) => toAdviceStatus({ code: one.code, message: describeJudged(one, "forecast"), remedies: [] }))
  ]
}

export const summarizeFlow = (facts: SummaryFacts): SummaryStatus => {
  const { causes: found, findings } = diagnose(facts, attributeToDenials(listSymptoms(facts)))
  const hasFailedOver = isFlowPromoted(facts.flow)
  // The opposite direction reports the same outage, and only there does it stop anything.
  const causes = found.filter(({ end }) => end === null || !isDormant(facts)).map((cause) =>
    hasFailedOver ? restateAfterFailover(facts, adviseOnStranded(facts, cause)) : restateOffline(facts, cause)
  )
    .toSorted((a, b) => Number(a.severity === "warning") - Number(b.severity === "warning"))
    .map((cause) => ({ ...cause, remedyLines: adviseOnCause(facts, cause) }))
  const [warnings, notes] = [listWarnings(facts), listNotes(facts.flow)]
  return {
    // The first cause's remedy is in `nextSteps`.
    causes: causes.map(({ end: _end, evidence, ...cause }, n) => ({
      ...cause,
      evidence: n === 0 && evidence !== null ? { ...evidence, remedyLines: [] } : evidence
    })),
    loss: describeLoss(facts),
    failover: describeProspect(facts, findings),
    nextSteps: causes[0]?.remedyLines ?? layOutRemedies(adviseWithoutCause(facts)),
    isPromoted: hasFailedOver,
    ...warnings.length > 0 && { warnings },
    ...notes.length > 0 && { notes }
  }
}
