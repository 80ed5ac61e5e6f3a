/**
 * Groups the symptoms that no outage explains by their cause, and gives each cause a headline and remedies. Pure.
 *
 * Symptoms share a cause if they are of one `kind`, have a link in common (symptoms.ts), or the first `explains` the other.
 * For example, orders-0 is blocked at a record that is too large, and a minute later the failover check reports that orders is
 * stalled. Both have the link "stalled orders". The blocked partition comes first, so it gives the headline, the `evidence` and the
 * remedy, and the stall is listed under it.
 */
import { findDefinition } from "../../catalog/catalog.ts"
import type { Remedy } from "../../flow/findings/finding.ts"
import type { AdviceStatus, RemedyLine } from "../../metrics/failoverStatus.ts"
import type { CauseStatus } from "../../metrics/summaryStatus.ts"
import { listFirst } from "../../util/text.ts"
import {
  explainGroup,
  identifyCause,
  listSubjects,
  makeHeadline,
  mergeRemedies,
  NAMED_SUBJECTS
} from "../../flow/findings/grouping.ts"
import { layOutRemedies } from "../../flow/findings/remedy.ts"
import type { FlowEnd } from "../../flow/status/brokerProblems.ts"
import type { OpenFinding } from "../../flow/status/problems.ts"
import type { SummaryFacts } from "./facts.ts"
import type { Symptom } from "./symptoms.ts"

export interface Cause extends CauseStatus {
  readonly code: string
  /** Set if it is the outage of this cluster. */
  readonly end?: FlowEnd
}

/** A process takes this long to notice a problem that it has started with. */
const WARM_UP_MS = 60_000

export const findOnset = ({ cause, foundAt, sinceMs }: OpenFinding): number => {
  const stored = cause?.lastSeenAt ?? foundAt
  return stored === undefined ? sinceMs : Date.parse(stored)
}

export const dateCause = ({ startedAtMs }: SummaryFacts, sinceMs: number) => ({
  since: new Date(sinceMs).toISOString(),
  mayBeOlder: sinceMs < startedAtMs + WARM_UP_MS
})

/**
 * The messages and remedies of one cause, without repetition. If ten topics need the same remedies, the first entry has the merged
 * remedies of all ten, and the other entries have none. If the catalog can summarize that code, the first entry's message is the
 * summary, and the first symptom's own message follows as a further entry.
 */
const listAdvice = (
  { flow }: SummaryFacts,
  first: Symptom,
  all: ReadonlyArray<Symptom>
): ReadonlyArray<AdviceStatus> => {
  const own = first.finding
  const sameKind = all.filter((one) =>
    one !== first && one.kind === first.kind && one.finding.subject.kind === own.subject.kind
  )
    .map(({ finding }) => finding)
  if (first.advice === null || sameKind.length === 0) return all.flatMap(({ advice }) => advice ?? [])
  const cause = identifyCause(own)
  const sameRemedies = new Set([own, ...sameKind.filter((one) => identifyCause(one) === cause)])
  const remedyLines = layOutRemedies(mergeRemedies([own, ...sameRemedies.values().drop(1)]))
  const explanation = explainGroup([own, ...sameKind], flow)
  const subjects = `${own.subject.kind}s: ${listFirst(listSubjects([own, ...sameKind]), NAMED_SUBJECTS)}`
  const message = explanation === null ? first.advice.message : [subjects, ...explanation.slice(1)].join(". ")
  const rest = all.filter((one) => one !== first || explanation !== null).flatMap(({ advice, finding }) =>
    advice === null ? [] : [sameRemedies.has(finding) ? { ...advice, remedyLines: [] } : advice]
  )
  return [{ ...first.advice, message, remedyLines }, ...rest]
}

/** How many of a cause's topics or groups get their own steps on the first screen, besides the first. */
const MAX_OTHER_REMEDIES = 5

const toTextLine = (text: string): RemedyLine => ({ kind: "text", text })

/** For a cause whose findings have no remedy of their own. */
const adviseInGeneral = ({ flow, makeCommand }: SummaryFacts, evidence: AdviceStatus | undefined): Remedy => {
  const text = findDefinition(evidence?.code ?? "")?.remedy
  if (text !== undefined) return { text }
  const first = flow.state === "starting" ? "Wait for the flow to start. If it does not, then" : "Fix that cause. Then,"
  return { text: `${first} to test the file and both clusters`, command: makeCommand("check") }
}

/**
 * The first remedy that the cause has, and then those of the same code that differ from it. The remedy of an effect would treat
 * only that effect, or refer back to the cause.
 */
const gatherRemedies = (facts: SummaryFacts, advice: ReadonlyArray<AdviceStatus>): ReadonlyArray<RemedyLine> => {
  const alike = advice.filter(({ code, remedyLines }) => code === advice[0]?.code && remedyLines.length > 0)
  const byRemedy = Map.groupBy(alike, ({ remedyLines }) => JSON.stringify(remedyLines))
  const [first, ...others] = [...byRemedy.values()].flatMap((same) => same.slice(0, 1))
  if (first === undefined) return layOutRemedies([adviseInGeneral(facts, advice[0])])
  const omitted = others.length - MAX_OTHER_REMEDIES
  return [
    ...first.remedyLines,
    ...others.slice(0, MAX_OTHER_REMEDIES).flatMap((one) => [toTextLine(`Also, ${one.message}.`), ...one.remedyLines]),
    ...omitted > 0 ? [toTextLine(`The symptoms, which status --all lists, have the steps for ${omitted} more.`)] : []
  ]
}

/** `first` gives the headline, and `all` begins with it. */
const toCause = (facts: SummaryFacts, first: Symptom, all: ReadonlyArray<Symptom>): Cause => {
  const ofKind = all.slice(1).filter(({ kind }) => kind === first.kind).map(({ finding }) => finding)
  const advice = listAdvice(facts, first, all)
  return {
    code: first.finding.code,
    severity: all.some(({ finding }) => finding.severity === "problem") ? "problem" : "risk",
    headline: makeHeadline([first.finding, ...ofKind], facts.flow),
    ...dateCause(facts, all.reduce((earliest, { finding }) => Math.min(earliest, findOnset(finding)), Infinity)),
    evidence: advice[0] ?? null,
    symptoms: advice.slice(1),
    remedyLines: gatherRemedies(facts, advice)
  }
}

const listTopics = ({ cause, subject, topics = [] }: OpenFinding): ReadonlyArray<string> =>
  subject.kind === "topic" ? [subject.name] : cause?.topic === undefined ? topics : [cause.topic]

/**
 * A finding explains another only if they have a topic in common, or if one of them has no topic. That is so if its links from
 * `listAsCause` overlap the other's from `listAsEffect`. For an effect with the code E:
 *
 *                   about orders              without a topic
 *     the cause     "E", "E in orders"        "E", "E in *"
 *     the effect    "E in *", "E in orders"   "E"
 */
const listAsCause = (finding: OpenFinding): ReadonlyArray<string> => {
  const topics = listTopics(finding)
  return (findDefinition(finding.code)?.explains ?? []).flatMap((effect) => [
    effect,
    ...(topics.length === 0 ? ["*"] : topics).map((topic) => `${effect} in ${topic}`)
  ])
}

const listAsEffect = (finding: OpenFinding): ReadonlyArray<string> => {
  const topics = listTopics(finding)
  return topics.length === 0 ? [finding.code] : ["*", ...topics].map((topic) => `${finding.code} in ${topic}`)
}

/** The symptoms must be in the order of `listSymptoms`. */
export const groupByCause = (facts: SummaryFacts, symptoms: ReadonlyArray<Symptom>): ReadonlyArray<Cause> => {
  const firstByKind = new Map<string, Symptom>()
  const firstByLink = new Map<string, Symptom>()
  const byFirst = Map.groupBy(symptoms, (symptom) => {
    const { finding, kind, links } = symptom
    const linked = [...links, ...listAsEffect(finding)].map((link) => firstByLink.get(link)).find(Boolean)
    const first = linked ?? firstByKind.getOrInsert(kind, symptom)
    for (const link of [...links, ...listAsCause(finding)]) firstByLink.getOrInsert(link, first)
    return first
  })
  return [...byFirst].map(([first, all]) => toCause(facts, first, all))
}
