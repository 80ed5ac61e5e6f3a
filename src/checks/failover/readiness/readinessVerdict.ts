/** What a flow knows about its readiness to fail over, and what it keeps of that when a check cannot read the clusters. Pure. */
import type { FailoverStatus } from "../../../metrics/failoverStatus.ts"
import { formatTime } from "../../../util/text.ts"
import type { ControlRecords } from "../../../flow/control/recordKind.ts"
import type { ClientLocations } from "../locations.ts"
import { findDefinition, isAboutService } from "../../../catalog/catalog.ts"
import { compareSeverity } from "../../../flow/findings/policy.ts"
import { isDamage } from "../../../integrity/replay/replaceCopy.ts"
import { layOutRemedies } from "../../../flow/findings/remedy.ts"
import { ensureRemedy } from "../../../flow/findings/exits.ts"
import { type LeaderHeartbeat, readStoredVerdict, type VerdictFinding } from "../../../flow/state/storedVerdict.ts"

export interface ReadinessVerdict extends Pick<LeaderHeartbeat, "checkedAtMs" | "groupsSyncedAtMs"> {
  readonly findings: ReadonlyArray<VerdictFinding>
  readonly locations: ClientLocations
}

export const readVerdict = (records: ControlRecords): ReadinessVerdict => {
  const stored = readStoredVerdict(records)
  const heartbeat = stored.findHeartbeat()
  return {
    checkedAtMs: heartbeat?.checkedAtMs ?? null,
    groupsSyncedAtMs: heartbeat?.groupsSyncedAtMs ?? null,
    findings: stored.listFindings(),
    locations: stored.readLocations()
  }
}

/** Returns a key of a finding's code and subject, so two findings that differ only in a count or a cause have the same. */
export const identifyFinding = ({ code, subject }: Pick<VerdictFinding, "code" | "subject">): string =>
  `${code} ${subject.kind} ${subject.name}`

/**
 * The findings about the clusters, each with its time. Those about the service end with their cause. The remedy for a damaged copy
 * may be to delete it, which only a current check may advise.
 */
export const recallFindings = ({ checkedAtMs, findings }: ReadinessVerdict): ReadonlyArray<VerdictFinding> =>
  findings.filter(({ code }) => !isAboutService(code) && findDefinition(code)?.kind !== "failure")
    .map((finding) => isDamage(finding) ? { ...finding, remedies: [] } : finding)
    .map((finding) => checkedAtMs === null ? finding : { foundAtMs: checkedAtMs, ...finding })

const countUnread = (findings: ReadonlyArray<VerdictFinding>): number =>
  findings.filter(({ code, foundAtMs }) => findDefinition(code)?.kind === "unread" && foundAtMs === undefined).length

export interface CheckResult {
  readonly atMs: number
  readonly findings: ReadonlyArray<VerdictFinding>
  /** Null if the check failed. */
  readonly locations: ClientLocations | null
}

/** Dates each topic or group that the source hides by the last check that saw it. The stored verdict keeps that through a restart. */
const dateHidden = (
  before: ReadinessVerdict,
  findings: ReadonlyArray<VerdictFinding>
): ReadonlyArray<VerdictFinding> => {
  const earlier = new Map(before.findings.map((finding) => [identifyFinding(finding), finding]))
  const hasFailed = before.findings.some(({ code }) => findDefinition(code)?.kind === "failure")
  const checkedAt = hasFailed ? null : formatTime(before.checkedAtMs)
  return findings.map((finding) => {
    if (findDefinition(finding.code)?.hidesSubject !== true || finding.subject.kind === "flow") return finding
    const known = earlier.get(identifyFinding(finding))
    const lastSeenAt = known === undefined ? checkedAt : known.cause?.lastSeenAt ?? null
    if (lastSeenAt === null) return finding
    const message = `${finding.message}. It was not hidden at ${lastSeenAt}`
    return { ...finding, message, cause: { ...finding.cause, lastSeenAt } }
  })
}

/**
 * Only a check that has read both clusters clears a finding. One that has read less than the check before it may have met the
 * beginning of an outage. A part that stays unreadable, usually for lack of an ACL, keeps no finding alive.
 */
export const applyCheck = (before: ReadinessVerdict, check: CheckResult, hasOutage: boolean): ReadinessVerdict => {
  const { atMs: checkedAtMs, locations } = check
  const findings = dateHidden(before, check.findings)
  if (locations !== null && !hasOutage && countUnread(findings) <= countUnread(before.findings)) {
    return { ...before, checkedAtMs, findings, locations }
  }
  const found = new Set(findings.map(identifyFinding))
  const kept = recallFindings(before).filter((finding) => !found.has(identifyFinding(finding)))
  return { ...before, checkedAtMs, findings: [...findings, ...kept], locations: locations ?? before.locations }
}

/** Puts the time of an earlier check's finding into its message. */
export const dateFinding = ({ foundAtMs, ...finding }: VerdictFinding): VerdictFinding =>
  foundAtMs === undefined ? finding : { ...finding, message: `found at ${formatTime(foundAtMs)}: ${finding.message}` }

const toDatedStatus = (finding: VerdictFinding) => ({
  ...dateFinding(finding),
  ...finding.foundAtMs !== undefined && { foundAt: new Date(finding.foundAtMs).toISOString() }
})

export const toFailoverStatus = (verdict: ReadinessVerdict, wallMs: number): FailoverStatus => ({
  at: new Date(verdict.checkedAtMs ?? wallMs).toISOString(),
  ready: verdict.findings.every(({ outcome }) => outcome !== "stops"),
  findings: verdict.findings.map(ensureRemedy).map(toDatedStatus).toSorted(compareSeverity)
    .map((finding) => ({ ...finding, remedyLines: layOutRemedies(finding.remedies) })),
  ...verdict.locations,
  groupsSyncedAt: formatTime(verdict.groupsSyncedAtMs)
})
