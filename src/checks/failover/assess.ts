/** What a failover would leave behind, as findings. Pure. Clients that still run are no part of it (activity.ts). */
import { aboutFlow, type Finding, makeFinding } from "../../flow/findings/finding.ts"
import { knownOr, type Observed } from "../../flow/findings/observed.ts"
import { findConfigDifferences } from "./configFindings.ts"
import { findUnrecoverable } from "./debeziumRecovery.ts"
import { assessDeletions } from "./deletionFindings.ts"
import { explainDenials } from "./denialFindings.ts"
import { assessGaps } from "./gapFindings.ts"
import { assessGroups, findUnsyncedGroups } from "./groupFindings.ts"
import { findMissedTombstones } from "./keyFindings.ts"
import { findChangedCopies } from "./recordFindings.ts"
import { findUnmirroredSchemas } from "./registryFindings.ts"
import type { FailoverSnapshot } from "./snapshot.ts"
import { findStrandedRecords } from "./stranded.ts"
import { assessTopics } from "./topicFindings.ts"
import { assessAccess } from "./accessFindings.ts"
import { reportUnsafeConfigs } from "../guards/internalTopics.ts"

/** One finding stands for all parts that are unknown because the source was not read. */
export const findOutage = (
  { flow, sourceOutage }: Pick<FailoverSnapshot, "flow" | "sourceOutage">
): ReadonlyArray<Finding> => {
  if (sourceOutage === null) return []
  const message =
    `the topics, configs, groups and ACLs of "${flow.source}" could not be listed: ${sourceOutage}. What the flow had not synced yet is missing on "${flow.target}"`
  return [makeFinding("source-not-read", aboutFlow(flow.name), message)]
}

const listAllFindings = (snapshot: FailoverSnapshot): ReadonlyArray<Finding> => {
  const { file, flow, internalTopics, sourceOutage } = snapshot
  const assess = <A>(what: string, part: Observed<A>, find: (value: A) => ReadonlyArray<Finding>) => {
    if (part.isKnown) return find(part.value)
    if (part.reason === sourceOutage) return []
    return [makeFinding("not-checked", aboutFlow(flow.name), `could not check ${what}: ${part.reason}`)]
  }
  const ofTopics = [
    ...findOutage(snapshot),
    ...assessTopics(snapshot),
    ...assess("the records past the cut", snapshot.stranded, (tails) => findStrandedRecords(file, flow, tails)),
    ...assess("the topic configs", snapshot.configs, (configs) => findConfigDifferences(flow, configs)),
    ...assess("the compacted topics", snapshot.compacted, (topics) => findMissedTombstones(file, flow, topics))
  ]
  if (snapshot.scope.isOpening) return ofTopics
  return explainDenials(knownOr(snapshot.denials, null), [
    ...ofTopics,
    ...assessGaps(snapshot),
    ...findChangedCopies(snapshot),
    ...findUnmirroredSchemas(snapshot),
    ...internalTopics === null
      ? []
      : assess("the internal topics", internalTopics, (unsafe) => reportUnsafeConfigs(flow, unsafe)),
    ...assessAccess(snapshot.access),
    ...assess("what is denied to the mirror", snapshot.denials, () => []),
    ...assess("for Debezium's schema histories", snapshot.unrecoverable, (topics) => findUnrecoverable(flow, topics)),
    ...findUnsyncedGroups(snapshot),
    ...assess(
      "the groups",
      snapshot.groups,
      (groups) => [...assessGroups(snapshot, groups), ...assessDeletions(snapshot, groups)]
    )
  ])
}

/** No application depends on a heartbeat topic, so it has findings only if the command names it. */
export const listFindings = (snapshot: FailoverSnapshot): ReadonlyArray<Finding> => {
  const { inventory: { heartbeats }, scope } = snapshot
  return listAllFindings(snapshot).filter(({ subject: { kind, name } }) =>
    kind !== "topic" || heartbeats?.get(name) !== "heartbeats" || scope.topics?.has(name) === true
  )
}
