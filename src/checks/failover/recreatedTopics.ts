/**
 * A recreated source topic loses its groups' offsets, and may get other configs and partitions. That is one cause with one
 * decision, so the failover check has one alarm for it: `deleted-records-kept`. Pure.
 */
import { CATALOG } from "../../catalog/catalog.ts"
import { isAccepted } from "../../config/acceptedFindings.ts"
import { aboutTopic, type Finding } from "../../flow/findings/finding.ts"
import { toKnown } from "../../flow/findings/observed.ts"
import { listFindings } from "./assess.ts"
import { identifyFinding } from "./readiness/readinessVerdict.ts"
import type { FailoverSnapshot } from "./snapshot.ts"

/** Turns the findings that only recreated topics cause into notes. They count again if the operator accepts the old records. */
export const noteConsequences = (
  snapshot: FailoverSnapshot,
  findings: ReadonlyArray<Finding>
): ReadonlyArray<Finding> => {
  const { flow, groups, pending } = snapshot
  if (!groups.isKnown) return findings
  const recreated = new Set(
    groups.value.deletedTopicCopies.map(({ source }) => source)
      .filter((topic) => !isAccepted(flow.control.acceptedFindings, "deleted-records-kept", aboutTopic(topic)))
  )
  if (recreated.size === 0) return findings
  const withoutThem = listFindings({
    ...snapshot,
    pending: pending.filter(({ source }) => !recreated.has(source)),
    groups: toKnown({ ...groups.value, offsets: groups.value.offsets.filter(({ topic }) => !recreated.has(topic)) })
  })
  const independent = new Set(withoutThem.map(identifyFinding))
  const isConsequence = (finding: Finding): boolean => {
    const { code, subject } = finding
    if (CATALOG[code].followsRecreation !== true) return false
    return subject.kind === "topic" ? recreated.has(subject.name) : !independent.has(identifyFinding(finding))
  }
  return findings.map((finding) => isConsequence(finding) ? { ...finding, severity: "note" } : finding)
}
