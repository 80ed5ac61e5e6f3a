/** Decides which findings stop a command. Pure. */
import { isAccepted } from "../../config/acceptedFindings.ts"
import { CATALOG } from "../../catalog/catalog.ts"
import { SEVERITIES } from "../../catalog/definition.ts"
import { pluralize } from "../../util/plural.ts"
import { describeFinding, type Finding } from "./finding.ts"

export interface FindingPolicy {
  /** `failover.strict`: risks stop the command too. */
  readonly isStrict: boolean
  /** The values of `--allow`. */
  readonly allowed: ReadonlyArray<string>
  /** The command has nothing to do but what its findings rule out, so there is nothing that `--allow` could let it do. */
  readonly isAllowUseless?: boolean
  /** `failover.accept`. */
  readonly accepted?: ReadonlyArray<string>
  /** `--force`: only a step that failed counts. */
  readonly isForced?: boolean
  /** The verdict is whether the flow is ready, and no command depends on it. */
  readonly isForReadiness?: boolean
}

export interface JudgedFinding extends Finding {
  readonly outcome: "stops" | "allowed" | "reported"
  /** The value of `--allow` that accepts it, or null if none does. It is `BY_FILE` if the file has accepted it. */
  readonly allow: string | null
}

export const BY_FILE = "failover.accept"

const judge = (
  { accepted = [], allowed, isAllowUseless = false, isForced = false, isForReadiness = false, isStrict }: FindingPolicy,
  finding: Finding
): JudgedFinding => {
  const { code, severity, subject } = finding
  // As a note, it stays visible everywhere, and nothing counts it as open.
  if (isAccepted(accepted, code, subject)) return { ...finding, severity: "note", outcome: "allowed", allow: BY_FILE }
  const { accept, kind, leavesReady = false } = CATALOG[code]
  const isAcceptable = accept?.flag === true && !isAllowUseless
  if (isAcceptable && allowed.includes(code)) return { ...finding, outcome: "allowed", allow: code }
  const isTolerated = leavesReady && isForReadiness
  const stops = isForced
    ? kind === "failure"
    : severity === "problem" || (severity === "risk" && isStrict && !isTolerated)
  return { ...finding, outcome: stops ? "stops" : "reported", allow: isAcceptable ? code : null }
}

/** The most severe first. */
export const compareSeverity = (a: Pick<Finding, "severity">, b: Pick<Finding, "severity">): number =>
  SEVERITIES.indexOf(a.severity) - SEVERITIES.indexOf(b.severity)

/** "1 problem and 2 risks". Notes are not counted, and without other findings it is empty. */
export const countBySeverity = (findings: ReadonlyArray<Pick<Finding, "severity">>): string => {
  const open = Map.groupBy(findings.toSorted(compareSeverity), ({ severity }) => severity)
  open.delete("note")
  return new Intl.ListFormat("en-GB").format(open.entries().map(([word, { length }]) => pluralize(length, word)))
}

const compareText = (a: string, b: string): number => Number(a > b) - Number(a < b)

const compareFindings = (a: Finding, b: Finding): number =>
  compareSeverity(a, b) || compareText(a.code, b.code) || compareText(a.subject.name, b.subject.name)

/** Code and subject alone do not make two findings the same: each one about several topics has the flow as its subject. */
export const toDistinctKey = ({ code, message, subject }: Finding): string => JSON.stringify([code, subject, message])

/** Returns each finding once, the most severe first. */
export const judgeFindings = (
  policy: FindingPolicy,
  findings: ReadonlyArray<Finding>
): ReadonlyArray<JudgedFinding> => {
  const distinct = new Map(findings.map((one) => [toDistinctKey(one), one]))
  return [...distinct.values()].map((finding) => judge(policy, finding)).sort(compareFindings)
}

export const mustStop = (policy: FindingPolicy, findings: ReadonlyArray<Finding>): boolean =>
  findings.some((finding) => judge(policy, finding).outcome === "stops")

/** "own": the findings stop the command that prints them. "forecast": they would stop `promote`, and only that takes `--allow`. */
export type FindingUse = "own" | "forecast"

const TO_ACCEPT: Readonly<Record<FindingUse, string>> = {
  own: "To go on all the same, add",
  forecast: "To fail over all the same, run promote with"
}

/** How to get past a finding with `--allow`, if it stops the command and can be accepted. */
export const adviseOnAllow = (
  { allow, outcome }: Omit<JudgedFinding, "code">,
  use: FindingUse
): ReadonlyArray<string> => outcome === "stops" && allow !== null ? [`${TO_ACCEPT[use]} --allow ${allow}`] : []

export const describeAcceptance = ({ allow }: Pick<JudgedFinding, "allow">): string =>
  allow === BY_FILE ? `accepted in ${BY_FILE}` : `--allow ${allow}`

export const describeJudged = (finding: Omit<JudgedFinding, "code">, use: FindingUse): string =>
  finding.outcome === "allowed"
    ? `${finding.message} (${describeAcceptance(finding)})`
    : [describeFinding(finding), ...adviseOnAllow(finding, use)].join(". ")

/** Judges for `run`, which has no `--allow`. A problem stops it only if it is found before the flow starts. */
export const judgeForRun = (findings: ReadonlyArray<Finding>, isBeforeStart = true): ReadonlyArray<JudgedFinding> =>
  findings.map((finding) => ({
    ...finding,
    outcome: isBeforeStart && finding.severity === "problem" ? "stops" : "reported",
    allow: null
  }))

export const listStopping = (findings: ReadonlyArray<JudgedFinding>): ReadonlyArray<JudgedFinding> =>
  findings.filter(({ outcome }) => outcome === "stops")
