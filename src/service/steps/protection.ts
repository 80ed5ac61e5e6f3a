/**
 * On a target that is open by default, closes the flow's topics to those whom the source denies them (sync/acls/protectTopics.ts).
 * The plan announces what would be closed or opened, and finds the topics that could not be closed.
 */
import { Effect } from "effect"
import { aboutFlow, describeFinding, type Finding, makeFinding } from "../../flow/findings/finding.ts"
import { FlowStopped } from "../../flow/errors.ts"
import type { PeriodicCheck } from "../../flow/status/periodicCheck.ts"
import { orIfDenied } from "../../kafka/wire/denied.ts"
import { toNotes } from "../../kafka/admin/changes.ts"
import {
  adviseOnUnlisted,
  describeChanges,
  describeRemarks,
  explainExposure
} from "../../sync/acls/protectionMessages.ts"
import type { ProtectionChange } from "../../sync/acls/protectionPlan.ts"
import { findObstacle, type Protection, readProtection } from "../../sync/acls/protectionState.ts"
import { protectOwnTopics } from "../../sync/acls/protectTopics.ts"
import { PROBE_NOTE, toChanges } from "../../sync/acls/stepMessages.ts"
import type { FlowStep, LeadingFlow } from "./step.ts"

const reportUnclosed = (protection: Protection, change: ProtectionChange): ReadonlyArray<Finding> => {
  const { name, role, state } = change.topic
  const why = findObstacle(protection, change)
  if (change.kind !== "close" || why === null) return []
  const [about, exposure] = [aboutFlow(protection.facts.flow.name), explainExposure(protection, name, why)]
  if (state !== "new") return [makeFinding("protection-incomplete", about, `topic ${name} ${exposure}`)]
  const outcome = protection.facts.existing.has(name) ? "would get no records" : "would not be created"
  const code = role === "dead-letter" ? "topic-not-creatable" : "topic-unavailable"
  return [makeFinding(code, about, `topic ${name} ${outcome}: it ${exposure}`)]
}

const listFindings = (protection: Protection, possible: ReadonlyArray<ProtectionChange>): ReadonlyArray<Finding> => {
  const { changes, facts } = protection
  const closed = possible.filter(({ kind, topic }) => kind === "close" && topic.role === "copy")
  const advice = [
    ...facts.source === null && closed.length > 0
      ? [adviseOnUnlisted(facts, closed.map(({ topic }) => topic.name))]
      : [],
    ...describeRemarks(protection, ["exposed", "assumed", "too wide"])
  ]
  return [
    ...changes.filter(({ topic }) => topic.role !== "internal").flatMap((change) => reportUnclosed(protection, change)),
    ...advice.map(({ message, remedies }) =>
      makeFinding("protection-incomplete", aboutFlow(facts.flow.name), message, { remedies })
    )
  ]
}

const listChanges = (protection: Protection, possible: ReadonlyArray<ProtectionChange>) => {
  const { facts } = protection
  const cluster = facts.flow.target
  // The preview of the ACL sync has the ACLs that close its topics, and then announces the probe too.
  const own = possible.filter(({ kind, topic }) => kind !== "close" || !topic.isSynced || facts.source === null)
  const notes = [
    ...describeChanges(facts, possible, "planned"),
    ...own.length === possible.length && own.some(({ kind }) => kind === "close") ? [PROBE_NOTE] : [],
    ...describeRemarks(protection, ["stays closed"]).map(describeFinding)
  ]
  const steps = own.flatMap((change) => change.steps ?? [])
  return [...toNotes(cluster, notes), ...toChanges(cluster, steps)]
}

export const topicProtection: FlowStep = {
  plan: Effect.fnUntraced(function*(previewed) {
    const topics = [...previewed.mapping.topics, ...previewed.upcoming.topics]
    // A denied Metadata request must not abort the report, which names the missing ACLs.
    const found = yield* orIfDenied(readProtection(previewed, topics), null)
    if (found === null) return {}
    const possible = found.changes.filter((change) => findObstacle(found, change) === null)
    return { findings: listFindings(found, possible), changes: listChanges(found, possible) }
  }),
  start: Effect.fnUntraced(function*({ clusters, config, controlLog, flow, log, selection }) {
    const { deadLetterVeto } = yield* protectOwnTopics({ config, flow, clusters, controlLog }, selection.topics, log)
    if (deadLetterVeto !== null) return yield* new FlowStopped({ what: `the dead-letter ${deadLetterVeto}` })
  })
}

/** The leader repeats the step, also without the ACL sync. */
export const makeProtectionCheck = (leading: LeadingFlow): PeriodicCheck => ({
  owner: "protection",
  check: Effect.suspend(() => protectOwnTopics(leading, leading.topics.list, leading.log)).pipe(
    Effect.map(({ problems }) => problems)
  ),
  wait: Effect.sleep(leading.flow.control.syncAclsIntervalMs),
  nextChange: () => leading.topics.changed.next
})
