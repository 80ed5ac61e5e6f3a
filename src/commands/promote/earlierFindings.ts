/**
 * Keeps the findings of a promotion, so that a repeated command prints them again. They cannot be derived later,
 * because the clients have then changed the target. Pure.
 */
import type { ControlRecord, ControlRecords } from "../../flow/control/recordKind.ts"
import { PromotedRecord } from "../../flow/commands/controlRecords.ts"
import { PromotionFindingRecord } from "./controlRecords.ts"
import type { TopicSnapshot } from "../../failover/snapshot.ts"
import { isPromoted } from "../../failover/topicInventory.ts"
import { FINDING_CODES } from "../../catalog/catalog.ts"
import { type Finding, makeFinding } from "../../flow/findings/finding.ts"

type StoredFinding = Pick<Finding, "message" | "records" | "subject"> & { readonly code: string }

const toRecords = (version: string, findings: ReadonlyArray<StoredFinding>): ReadonlyArray<ControlRecord> =>
  findings.map(({ code, message, records, subject }, n) =>
    PromotionFindingRecord.make([version, String(n)], { code, subject, message, records })
  )

/** Also deletes the findings of promotions that no longer hold for any topic. */
export const makeFindingsRecords = (
  records: ControlRecords,
  version: number,
  findings: ReadonlyArray<Finding>
): ReadonlyArray<ControlRecord> => {
  const current = new Set(PromotedRecord.list(records).map(([, promotedAt]) => String(promotedAt)))
  const obsolete = PromotionFindingRecord.list(records).filter(([[promotedAt]]) => !current.has(promotedAt))
  return [
    ...obsolete.map(([key]) => PromotionFindingRecord.tombstone(key)),
    ...toRecords(String(version), findings)
  ]
}

/** Returns the records that bring one code's findings up to date, for the promotion that has followed this snapshot. */
export const replaceStoredFindings = (
  { pending, records }: TopicSnapshot,
  code: Finding["code"],
  current: ReadonlyArray<Finding>
): ReadonlyArray<ControlRecord> => {
  const topic = pending.find((one) => !isPromoted(one))
  if (topic === undefined) return []
  const version = String(PromotedRecord.get(records, [topic.source]))
  const stored = PromotionFindingRecord.list(records).filter(([[promotedAt]]) => promotedAt === version)
  const kept = stored.map(([, finding]) => finding).filter((finding) => finding.code !== code)
  const added = current.filter((finding) => finding.code === code)
  if (added.length === 0 && kept.length === stored.length) return []
  const tombstones = stored.map(([key]) => PromotionFindingRecord.tombstone(key))
  return [...new Map([...tombstones, ...toRecords(version, [...kept, ...added])])]
}

/** They have no remedies, because those were meant for a target without clients. */
export const listEarlierFindings = ({ promoted, records }: TopicSnapshot): ReadonlyArray<Finding> => {
  const versions = new Set(promoted.map(({ source }) => String(PromotedRecord.get(records, [source]))))
  return PromotionFindingRecord.list(records).flatMap(([[version], stored]) => {
    const code = FINDING_CODES.find((known) => known === stored.code)
    if (code === undefined || !versions.has(version)) return []
    return [makeFinding(code, stored.subject, `found at the promotion: ${stored.message}`, { records: stored.records })]
  })
}
