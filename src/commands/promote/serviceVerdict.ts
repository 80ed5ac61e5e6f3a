/** A forced promotion cannot read the source, so it repeats what the service knew while it could. */
import { Clock, Effect } from "effect"
import { isInScope } from "../../checks/failover/scope.ts"
import type { TopicSnapshot } from "../../checks/failover/snapshot.ts"
import { CATALOG, findDefinition, isKnownCode } from "../../catalog/catalog.ts"
import { type Finding, makeFinding, type Remedy } from "../../flow/findings/finding.ts"
import {
  dateFinding,
  type ReadinessVerdict,
  readVerdict,
  recallFindings
} from "../../checks/failover/readiness/readinessVerdict.ts"
import { formatTime } from "../../util/text.ts"
import type { Stage } from "./promotion.ts"
import { readStoredVerdict, type VerdictFinding } from "../../flow/state/storedVerdict.ts"

/** The other remedies need the source, or a topic that is still mirrored. */
const usesKafkaTool = ({ command }: Remedy): boolean => command !== undefined && command[0] !== "onceover"

/** Nothing would sync the group again, so it would start at its auto.offset.reset. */
const deletesGroup = ({ command = [] }: Remedy): boolean => command.includes("--delete") && command.includes("--group")

/** A deletion of offsets must not become the first remedy, so the advice to keep them stays before it. */
const selectRemedies = (remedies: ReadonlyArray<Remedy>): ReadonlyArray<Remedy> => {
  const deletion = remedies.findIndex(({ command }) => command?.includes("--delete-offsets"))
  return remedies.filter((remedy, n) => n < deletion || (usesKafkaTool(remedy) && !deletesGroup(remedy)))
}

/** A code of a later release is reported as something that this one cannot check. */
const toFinding = ({ cause, code, message, records, remedies, subject }: VerdictFinding): Finding =>
  makeFinding(isKnownCode(code) ? code : "not-checked", subject, message, {
    ...cause && { cause },
    records,
    remedies: selectRemedies(remedies)
  })

/** `source-not-read` already warns of all that the flow could not sync during the outage. */
const noteSymptom = (finding: Finding): Finding =>
  finding.cause?.followsOutage === true ? { ...finding, severity: "note" } : finding

/** No later sync will copy the ACLs that were waiting for one. */
const warnOfPending = (finding: VerdictFinding): VerdictFinding =>
  finding.code === "acl-copy-pending" ? { ...finding, code: "acl-copy-missing" } : finding

const listKnown = ({ flow, scope }: TopicSnapshot, verdict: ReadinessVerdict) => {
  const topicsOf = new Map(verdict.locations.groups.map(({ group, topics }) => [group, topics]))
  const isConcerned = ({ code, severity, subject: { kind, name } }: VerdictFinding): boolean => {
    // Another release's note needs no action, and not-checked would turn it into a risk.
    if (severity === "note" && !isKnownCode(code)) return false
    // The command reports this itself.
    if (code === "groups-not-synced" && !(flow.offsets.map && flow.offsets.syncGroups)) return false
    const topics = kind === "topic" ? [name] : kind === "group" ? topicsOf.get(name) : undefined
    return scope.topics === null || (topics?.some((topic) => isInScope(flow, scope, topic)) ?? true)
  }
  // The messages of stalls have their own times.
  const stalls = verdict.findings.filter(({ code }) => findDefinition(code)?.kind === "stall")
  return [...stalls, ...recallFindings(verdict).map(dateFinding)].filter(isConcerned).map(warnOfPending).map(toFinding)
    .map(noteSymptom)
}

/** Leaves out the service's findings that these groups are not synced, because the command reports that with its own remedies. */
export const omitSyncFindings = (
  recalled: ReadonlyArray<Finding>,
  groups: ReadonlySet<string>
): ReadonlyArray<Finding> =>
  recalled.filter(({ code, subject }) => CATALOG[code].isAboutGroupSync !== true || !groups.has(subject.name))

export const recallVerdict: Stage<never, "recalled"> = ({ flow }, { topics }) =>
  Effect.map(Clock.currentTimeMillis, (wallMs) => {
    const heartbeat = readStoredVerdict(topics.records).findHeartbeat()
    if (heartbeat === undefined) return { recalled: [] }
    const verdict = readVerdict(topics.records)
    const lastReport = {
      at: new Date(heartbeat.atMs).toISOString(),
      ageSeconds: wallMs < heartbeat.atMs ? null : Math.round((wallMs - heartbeat.atMs) / 1000),
      // Earlier releases stored a time even if they did not sync.
      groupsSyncedAt: flow.offsets.syncGroups ? formatTime(verdict.groupsSyncedAtMs) : null
    }
    return { recalled: listKnown(topics, verdict), lastReport }
  })
