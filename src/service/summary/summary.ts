/**
 * Makes the summary with which `onceover status` and the status page open: what is wrong with a flow, what a failover would lose,
 * whether it would work, and what to run. Pure.
 *
 * One fault makes many findings. If the source's three brokers stop, the flow has three of broker-unusable, 150 of partition-blocked,
 * several of task-failed, and lag-unknown. Suppose that a client has also written to the standby an hour before. The summary has
 * two *causes*, each with one headline and its remedy, and lists the other findings under them as their *symptoms*:
 *
 *     problem   the source "east" is unreachable
 *     problem   a client has written to topic orders on the standby "west"
 *
 * The remedy of the first cause is the next step.
 */
import type { AdviceStatus } from "../../metrics/failoverStatus.ts"
import type { CauseStatus, SummaryStatus } from "../../metrics/summaryStatus.ts"
import type { Remedy } from "../../flow/findings/finding.ts"
import {
  explainGroup,
  groupFindings,
  listSubjects,
  mergeRemedies,
  NAMED_SUBJECTS
} from "../../flow/findings/grouping.ts"
import { listFirst } from "../../util/text.ts"
import { layOutRemedies, toAdviceStatus } from "../../flow/findings/remedy.ts"
import { compareSeverity, describeJudged } from "../../flow/findings/policy.ts"
import { FAILOVER_CHECK } from "../../flow/status/flowState.ts"
import { type Cause, groupByCause } from "./causes.ts"
import { attributeToDenials } from "./deniedTopics.ts"
import { restateCause } from "./expectedCauses.ts"
import {
  isDormant,
  isFlowPromoted,
  isFrom,
  isIdle,
  lacksStandby,
  type ReportedFlow,
  type SummaryFacts
} from "./facts.ts"
import { describeLoss } from "./loss.ts"
import { explainByOutages } from "./outages.ts"
import { describeProspect } from "./prospect.ts"
import { listSymptoms, listWarnings } from "./symptoms.ts"

export const summarizeFlow = (facts: SummaryFacts): SummaryStatus => {
  const { outages, unexplained } = explainByOutages(facts, attributeToDenials(listSymptoms(facts)))
  const causes = [...outages, ...groupByCause(facts, unexplained)]
    // After `reverse`, the direction without topics leaves an outage to the one that has them.
    .filter(({ end }) => end === undefined || !isDormant(facts))
    .map((cause) => restateCause(facts, cause))
    .sort(compareSeverity)
  const obstacles = unexplained.map(({ finding }) => finding).filter((one) => isFrom(FAILOVER_CHECK, one))
  const [warnings, notes] = [listWarnings(facts), listNotes(facts.flow)]
  return {
    causes: causes.map(toCauseStatus),
    loss: describeLoss(facts),
    failover: describeProspect(facts, obstacles),
    nextSteps: causes[0]?.remedyLines ?? layOutRemedies(adviseWithoutCause(facts)),
    isPromoted: isFlowPromoted(facts.flow),
    ...lacksStandby(facts) && { lacksStandby: true },
    ...warnings.length > 0 && { warnings },
    ...notes.length > 0 && { notes }
  }
}

/** The evidence of the first cause does not repeat the remedy that `nextSteps` has. */
const toCauseStatus = ({ end: _end, evidence, ...cause }: Cause, n: number): CauseStatus => ({
  ...cause,
  evidence: n === 0 && evidence !== null ? { ...evidence, remedyLines: [] } : evidence
})

const adviseAfterFailover = (facts: SummaryFacts): ReadonlyArray<Remedy> => {
  const { flow: { failover, source, target }, isIrreversible, makeCommand } = facts
  const topics = failover?.topics ?? []
  if (topics.length > 0 && topics.every(({ isTwoWay }) => isTwoWay)) {
    return [{ text: "To mirror both ways again", command: makeCommand("resume") }]
  }
  const plan = { text: "To see what is left to do", command: makeCommand("plan") }
  if (!lacksStandby(facts)) return [plan]
  const purpose = `To make "${source}" the standby of "${target}"`
  const protect = isIrreversible === true
    ? { text: `${purpose}, add a second flow (docs/reference/loops.md, "Failback without reverse")` }
    : { text: purpose, command: makeCommand("reverse") }
  return [protect, { ...plan, text: `If "${target}" needs no standby, to see what is left to do` }]
}

/** The next step for a flow in which nothing needs attention. */
const adviseWithoutCause = (facts: SummaryFacts): ReadonlyArray<Remedy> => {
  const { flow, makeCommand } = facts
  if (isFlowPromoted(flow)) return adviseAfterFailover(facts)
  if (isDormant(facts)) return [{ text: "Nothing needs to be done in this direction" }]
  if (flow.isFailoverDisabled === true) return [{ text: "Nothing needs to be done" }]
  if (flow.failover === null || (flow.failover === undefined && flow.topics.length === 0 && !isIdle(flow))) {
    return [{ text: "The flow has not checked yet whether it could fail over. Check its status again in a minute" }]
  }
  if (!flow.failover || isIdle(flow)) return [{ text: "Nothing needs to be done" }]
  // A dry run of `promote` would fail, because the clients are running.
  return [{ text: "Nothing needs to be done. To see what a failover would move", command: makeCommand("plan") }]
}

/** The notes of the failover check, one for each cause. The status page cannot group findings itself. */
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
