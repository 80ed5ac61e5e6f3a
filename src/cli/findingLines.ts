/** Renders findings for a terminal, the same way in every command. */
import { findDefinition } from "../catalog/catalog.ts"
import {
  adviseOnAllow,
  compareSeverity,
  countBySeverity,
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

export const SHOWN_PER_CODE = 2
export const SHOWN_WARNINGS = 10

export const renderRemedyLine = ({ kind, text }: RemedyLine): string => kind === "command" ? indent(text) : text

export const renderAdviceStatus = ({ code, message, remedyLines }: AdviceStatus): string =>
  [code === undefined ? message : `[${code}] ${message}`, ...remedyLines.map(renderRemedyLine).map(indent)].join("\n")

/** A message, with its remedies on the lines below it. */
export const renderAdvice = (advice: Advice): string => renderAdviceStatus(toAdviceStatus(advice))

const renderFinding = (finding: ShownFinding, use: FindingUse): string => {
  const { code, outcome, remedies } = finding
  const hasNothingToSetApart = outcome === "allowed" || (remedies.length <= 1 && remedies[0]?.command === undefined)
  if (hasNothingToSetApart) return `${finding.severity}: [${code}] ${describeJudged(finding, use)}`
  return [`${finding.severity}: ${renderAdvice(finding)}`, ...adviseOnAllow(finding, use).map(indent)].join("\n")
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
  const start = `${first.severity}: [${first.code}]`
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
    ...shown.map(({ code, message, severity }) => `${severity}: [${code}] ${message}`),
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

const isStopping = ({ outcome }: ShownFinding): boolean => outcome === "stops"

const compareUrgency = (a: ShownFinding, b: ShownFinding): number =>
  Number(isStopping(b)) - Number(isStopping(a)) || compareSeverity(a, b)

/**
 * One entry for each cause, those that stop the command first, then the most severe, and of each code the largest. A brief report shows every code, but only a few causes of each. `aliases` is
 * null if the findings are about both directions.
 */
export const renderFindings = (
  findings: ReadonlyArray<ShownFinding>,
  detail: Detail,
  use: FindingUse,
  aliases: ClusterAliases | null
): ReadonlyArray<string> =>
  groupBy(findings.toSorted(compareUrgency), (finding) => `${isStopping(finding)} ${finding.severity}`).flatMap(
    (alike) => {
      const { others = [], standing = [] } = Object.groupBy(
        alike,
        (finding) => isStanding(finding) ? "standing" : "others"
      )
      return [...renderByCode(others, detail, use, aliases), ...renderStanding(standing, detail, use)]
    }
  )

type JudgedFlow = ClusterAliases & { readonly findingDetails: ReadonlyArray<ShownFinding> }

/** "1 problem and 2 risks" */
export const countStopping = (flows: ReadonlyArray<Partial<Pick<JudgedFlow, "findingDetails">>>): string =>
  countBySeverity(flows.flatMap(({ findingDetails = [] }) => findingDetails.filter(isStopping)))

/** The line below a brief report's verdict that says in words what stops the command. There is none if nothing does. */
export const nameProblems = (flows: ReadonlyArray<JudgedFlow>): ReadonlyArray<string> => {
  const headlines = flows.flatMap((flow) => {
    const stopping = flow.findingDetails.filter(isStopping)
    return groupBy(stopping, ({ code, subject }) => `${code} ${subject.kind}`).map((same) => makeHeadline(same, flow))
  })
  return headlines.length === 0 ? [] : [`Why: ${listFirst([...new Set(headlines)], 2, "; ")}.`]
}

/** The path is the same in a clone and in the installed package. The status page names it too (src/metrics/page/index.html). */
export const REFERENCE_HINT = "Each code in brackets is explained in docs/reference/findings.md, in onceover's package."

/** The line that a report prints once, however many flows have findings. There is none without findings. */
export const pointToReference = (findings: ReadonlyArray<{ readonly code?: string }>): ReadonlyArray<string> =>
  findings.some(({ code }) => code !== undefined) ? [REFERENCE_HINT] : []
