/** Renders the first screen of `status`: the verdict, what a failover would lose, one line for each cause, and then their remedies. */
import { findDefinition } from "../catalog/catalog.ts"
import type { AdviceStatus, RemedyLine } from "../metrics/failoverStatus.ts"
import { describeUnprotected } from "../metrics/page/overall.js"
import type { FlowStatus } from "../metrics/status.ts"
import type { AnswerStatus, CauseStatus, SummaryStatus } from "../metrics/summaryStatus.ts"
import { pluralize } from "../util/plural.ts"
import { formatMoment } from "../util/text.ts"
import { describeRest, type Detail, shortenLines, takeShown } from "./detail.ts"
import { renderAdviceStatus, renderRemedyLine, SHOWN_PER_CODE, SHOWN_WARNINGS } from "./findingLines.ts"

const LABEL_WIDTH = 11

/** Puts a label before the first line, and aligns the others with it. */
const label = (name: string, lines: ReadonlyArray<string>): string =>
  lines.join("\n").split("\n").map((line, n) => (n === 0 ? name : "").padEnd(LABEL_WIDTH) + line).join("\n")

const describeOnset = ({ mayBeOlder, since }: CauseStatus, wallMs: number): string =>
  `, since ${formatMoment(Date.parse(since), wallMs)}${mayBeOlder ? " or earlier" : ""}`

const explainCause = (cause: CauseStatus, detail: Detail, wallMs: number): ReadonlyArray<string> => {
  const { evidence, headline, symptoms } = cause
  const where = detail === "full" ? "listed below" : "--all lists them"
  return [
    `${headline}${describeOnset(cause, wallMs)}`,
    ...evidence === null ? [] : [renderAdviceStatus({ ...evidence, remedyLines: [] })],
    ...symptoms.length === 0 ? [] : [`and ${pluralize(symptoms.length, "more symptom")} (${where})`]
  ]
}

const renderAnswer = (name: string, { details, verdict }: AnswerStatus): string => label(name, [verdict, ...details])

const renderSteps = (steps: ReadonlyArray<RemedyLine>): ReadonlyArray<string> =>
  steps.length === 0 ? [] : [label("next", steps.map(renderRemedyLine))]

const renderCauses = ({ causes, nextSteps }: SummaryStatus, detail: Detail, wallMs: number): ReadonlyArray<string> => {
  const renderCause = (name: string, cause: CauseStatus): ReadonlyArray<string> => [
    label(name, explainCause(cause, detail, wallMs)),
    ...renderSteps(cause.remedyLines)
  ]
  if (causes.length === 0) return renderSteps(nextSteps)
  if (causes.length === 1) return causes.flatMap((cause) => renderCause(cause.severity, cause))
  const problems = causes.filter(({ severity }) => severity === "problem")
  const shown = [...problems, ...takeShown(causes.slice(problems.length), detail)]
  return [
    ...shown.map(({ headline, severity }) => label(severity, [headline])),
    ...shown.length === causes.length ? [] : [label("", [describeRest(causes.length - shown.length)])],
    ...shown.flatMap((cause, n) => ["", ...renderCause(`cause ${n + 1}`, cause)])
  ]
}

export const renderSummary = (
  summary: SummaryStatus,
  detail: Detail,
  wallMs: number,
  isFailoverDisabled = false
): ReadonlyArray<string> => [
  ...isFailoverDisabled ? [] : [renderAnswer("failover", summary.failover)],
  renderAnswer("at risk", summary.loss),
  ...renderCauses(summary, detail, wallMs)
]

/** Shows every code, so that the standing differences of a large site hide no other warning. */
const listWarningLines = (warnings: ReadonlyArray<AdviceStatus>, detail: Detail): ReadonlyArray<string> => {
  const { others = [], standing = [] } = Object.groupBy(
    warnings,
    ({ code = "" }) => findDefinition(code)?.isStanding === true ? "standing" : "others"
  )
  const byCode = [...Map.groupBy(others, ({ code }) => code).values()]
  return [
    ...byCode.flatMap((ofCode) => shortenLines(ofCode.map(renderAdviceStatus), detail, SHOWN_PER_CODE)),
    ...shortenLines(standing.map(renderAdviceStatus), detail, SHOWN_WARNINGS)
  ]
}

/** One line each. They follow the summary, because nobody has to act on them. */
export const renderWarnings = ({ warnings = [] }: SummaryStatus, detail: Detail): ReadonlyArray<string> =>
  warnings.length === 0 ? [] : [
    label("warnings", [
      ...listWarningLines(warnings, detail),
      "Nothing needs to be done about these. onceover check --all prints their remedies."
    ]),
    ""
  ]

/** They follow the summary, so that they cannot push its answers off the screen. */
export const renderSymptoms = ({ causes }: SummaryStatus, detail: Detail): ReadonlyArray<string> =>
  causes.filter(({ symptoms }) => detail === "full" && symptoms.length > 0).map(({ headline, symptoms }) =>
    label("symptoms", [`${headline}:`, ...symptoms.map((symptom) => `- ${renderAdviceStatus(symptom)}`)])
  )

/** One sentence, or none if the flow runs and needs no attention. */
export const announceFlow = (flow: FlowStatus): ReadonlyArray<string> => {
  const { name, state, summary } = flow
  const { causes: [worst, ...others], isPromoted } = summary
  if (worst === undefined && state !== "running") return [`Flow ${name} is ${state}.`]
  const unprotected = describeUnprotected([flow])
  if (worst === undefined && unprotected !== null) return [`Flow ${name} has failed over, and ${unprotected}.`]
  if (worst === undefined) return isPromoted ? [`Flow ${name} has failed over.`] : []
  if (worst.isOffline === true && others.length === 0) return [`Flow ${name} waits: ${worst.headline}.`]
  const rest = others.length === 0 ? "" : `; and ${pluralize(others.length, "more cause")}`
  return [`Flow ${name} ${isPromoted ? "has failed over" : "needs attention"}: ${worst.headline}${rest}.`]
}
