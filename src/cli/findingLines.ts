/** Renders findings for a terminal, the same way in every command. */
import { findDefinition } from "../catalog/catalog.ts"
import {
  adviseOnAllow,
  describeAcceptance,
  describeJudged,
  type FindingUse,
  type JudgedFinding
} from "../flow/findings/policy.ts"
import { describeRest, type Detail, listNames, takeShown } from "./detail.ts"
import {
  type ClusterAliases,
  compareSize,
  explainGroup,
  type FindingGroup,
  groupFindings,
  listSubjects,
  makeHeadline,
  mergeRemedies,
  NAMED_SUBJECTS
} from "../flow/findings/grouping.ts"
import { listFirst } from "../util/text.ts"
import { layOutRemedies, toAdviceStatus } from "../flow/findings/remedy.ts"
import type { Advice } from "../flow/findings/finding.ts"
import type { AdviceStatus, RemedyLine } from "../metrics/failoverStatus.ts"
import { indent } from "./table.ts"
import { groupBy } from "../util/groupBy.ts"

/** The code is any string, because `status` may read a newer service's findings. */
export type ShownFinding = Omit<JudgedFinding, "code"> & { readonly code: string }

const LABELS = ["problem", "warning", "note"] as const

export const SHOWN_PER_CODE = 2
export const SHOWN_WARNINGS = 10

/** Whatever stops the command is a problem, also a risk under `failover.strict`. */
const toLabel = ({ outcome, severity }: ShownFinding): (typeof LABELS)[number] =>
  outcome === "stops" ? "problem" : severity === "note" ? "note" : "warning"

export const renderRemedyLine = ({ kind, text }: RemedyLine): string => kind === "command" ? indent(text) : text

export const renderAdviceStatus = ({ code, message, remedyLines }: AdviceStatus): string =>
  [code === undefined ? message : `[${code}] ${message}`, ...remedyLines.map(renderRemedyLine).map(indent)].join("\n")

/** A message, with its remedies on the lines below it. */
export const renderAdvice = (advice: Advice): string => renderAdviceStatus(toAdviceStatus(advice))

const renderFinding = (finding: ShownFinding, use: FindingUse): string => {
  const { code, outcome, remedies } = finding
  const hasNothingToSetApart = outcome === "allowed" || (remedies.length <= 1 && remedies[0]?.command === undefined)
  if (hasNothingToSetApart) return `${toLabel(finding)}: [${code}] ${describeJudged(finding, use)}`
  return [`${toLabel(finding)}: ${renderAdvice(finding)}`, ...adviseOnAllow(finding, use).map(indent)].join("\n")
}

const describeHidden = (count: number, code: string): ReadonlyArray<string> =>
  count === 0 ? [] : [indent(describeRest(count, `more findings of the kind ${code}`))]

/** One explanation with the subjects, if the code has one. Otherwise the messages may differ in their reasons, so they are listed. */
const describeGroup = (
  group: FindingGroup<ShownFinding>,
  detail: Detail,
  aliases: ClusterAliases | null
): ReadonlyArray<string> => {
  const [first] = group
  const start = `${toLabel(first)}: [${first.code}]`
  const explanation = aliases && explainGroup(group, aliases)
  if (explanation === null) {
    const shown = takeShown(group, detail, SHOWN_PER_CODE)
    return [
      ...shown.map(({ message }) => `${start} ${message}`),
      ...describeHidden(group.length - shown.length, first.code)
    ]
  }
  const subjects = detail === "full"
    ? group.map(({ message }) => `- ${message}`)
    : [`${first.subject.kind}s: ${listNames(listSubjects(group), detail, NAMED_SUBJECTS)}`]
  return [`${start} ${explanation.join(". ")}`, ...subjects.map(indent)]
}

const renderGroup = (
  group: FindingGroup<ShownFinding>,
  detail: Detail,
  use: FindingUse,
  aliases: ClusterAliases | null
): ReadonlyArray<string> => {
  const [first] = group
  if (group.length === 1) return [renderFinding(first, use)]
  const advice = first.outcome === "allowed"
    ? [`(${describeAcceptance(first)})`]
    : [...layOutRemedies(mergeRemedies(group)).map(renderRemedyLine), ...adviseOnAllow(first, use)]
  return [...describeGroup(group, detail, aliases), ...advice.map(indent)]
}

/** Every site has topics whose copy starts earlier or later, and nobody has to act on them. */
const isStanding = ({ code, outcome }: ShownFinding): boolean =>
  outcome === "reported" && findDefinition(code)?.isStanding === true

const renderStanding = (
  findings: ReadonlyArray<ShownFinding>,
  detail: Detail,
  use: FindingUse
): ReadonlyArray<string> => {
  const shown = takeShown(findings.toSorted(compareSize), detail, SHOWN_WARNINGS)
  if (detail === "full") return shown.map((finding) => renderFinding(finding, use))
  const rest = findings.length - shown.length
  return findings.length === 0 ? [] : [
    ...shown.map(({ code, message }) => `warning: [${code}] ${message}`),
    indent(rest === 0 ? "(--all prints the remedies)" : describeRest(rest, "more that are no larger"))
  ]
}

const renderByCode = (
  findings: ReadonlyArray<ShownFinding>,
  detail: Detail,
  use: FindingUse,
  aliases: ClusterAliases | null
): ReadonlyArray<string> =>
  [...Map.groupBy(findings, ({ code, outcome }) => `${code} ${outcome}`).values()].flatMap((ofCode) => {
    const groups = groupFindings(ofCode.toSorted(compareSize))
    const shown = takeShown(groups, detail, SHOWN_PER_CODE)
    return [
      ...shown.flatMap((group) => renderGroup(group, detail, use, aliases)),
      ...describeHidden(ofCode.length - shown.flat().length, ofCode[0]?.code ?? "")
    ]
  })

/**
 * One entry for each cause, the most severe first, and of each code the largest. A brief report shows every code, but only a few causes of each. `aliases` is
 * null if the findings are about both directions.
 */
export const renderFindings = (
  findings: ReadonlyArray<ShownFinding>,
  detail: Detail,
  use: FindingUse,
  aliases: ClusterAliases | null
): ReadonlyArray<string> =>
  LABELS.flatMap((label) => {
    const ofLabel = findings.filter((finding) => toLabel(finding) === label)
    const { others = [], standing = [] } = Object.groupBy(
      ofLabel,
      (finding) => isStanding(finding) ? "standing" : "others"
    )
    return [...renderByCode(others, detail, use, aliases), ...renderStanding(standing, detail, use)]
  })

type JudgedFlow = ClusterAliases & { readonly findingDetails: ReadonlyArray<ShownFinding> }

/** The line below a brief report's verdict that says in words what stops the command. There is none if nothing does. */
export const nameProblems = (flows: ReadonlyArray<JudgedFlow>): ReadonlyArray<string> => {
  const headlines = flows.flatMap((flow) => {
    const stopping = flow.findingDetails.filter(({ outcome }) => outcome === "stops")
    return groupBy(stopping, ({ code, subject }) => `${code} ${subject.kind}`).map((same) => makeHeadline(same, flow))
  })
  return headlines.length === 0 ? [] : [`Why: ${listFirst([...new Set(headlines)], 2, "; ")}.`]
}

/** The path is the same in a clone and in the installed package. The status page names it too (src/metrics/page/index.html). */
export const REFERENCE_HINT = "Each code in brackets is explained in docs/reference/findings.md, in onceover's package."

/** The line that a report prints once, however many flows have findings. There is none without findings. */
export const pointToReference = (findings: ReadonlyArray<{ readonly code?: string }>): ReadonlyArray<string> =>
  findings.some(({ code }) => code !== undefined) ? [REFERENCE_HINT] : []
