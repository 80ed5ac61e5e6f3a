/**
 * Keeps the findings of a promotion or of a group's move, so that a repeated command prints them again. They cannot be derived later,
 * because the clients have then changed the target. Pure.
 */
import type { ControlRecord, ControlRecords } from "../../flow/control/recordKind.ts"
import { Schema } from "effect"
import { defineKind, untilDeleted } from "../../flow/control/recordKind.ts"
import type { FailoverSnapshot, TopicSnapshot } from "../../checks/failover/snapshot.ts"
import { isPromoted } from "../../checks/failover/topicInventory.ts"
import { FINDING_CODES } from "../../catalog/catalog.ts"
import { type Finding, makeFinding } from "../../flow/findings/finding.ts"
import { listTopicsOf } from "../../checks/failover/groupInventory.ts"
import { knownOr } from "../../flow/findings/observed.ts"
import { json, OnePart, Text, TwoParts } from "../../flow/control/fields.ts"
import { readHistory } from "../../flow/state/topicHistory.ts"

const StoredFinding = Schema.Struct({
  code: Text,
  subject: Schema.Struct({ kind: Schema.Literals(["flow", "topic", "group", "principal"]), name: Text }),
  message: Text,
  records: Schema.NullOr(Schema.Number)
})

/** [group id]: the findings about the group and its topics, despite which `promote --group` has moved it. */
export const MoveFindingsRecord = defineKind(
  "move-findings",
  OnePart,
  json(Schema.Array(StoredFinding)),
  untilDeleted("group")
)

/** [version of the command, index]: a finding despite which a planned promotion went on. */
export const PromotionFindingRecord = defineKind(
  "promotion-finding",
  TwoParts,
  json(StoredFinding),
  untilDeleted("command")
)

type StoredFinding = Pick<Finding, "message" | "records" | "subject"> & { readonly code: string }

const toStored = ({ code, message, records, subject }: StoredFinding): StoredFinding => ({
  code,
  subject,
  message,
  records
})

const toRecords = (version: string, findings: ReadonlyArray<StoredFinding>): ReadonlyArray<ControlRecord> =>
  findings.map((finding, n) => PromotionFindingRecord.make([version, String(n)], toStored(finding)))

/** Also deletes the findings of promotions that no longer hold for any topic. */
export const makeFindingsRecords = (
  records: ControlRecords,
  version: number,
  findings: ReadonlyArray<Finding>
): ReadonlyArray<ControlRecord> => {
  const current = new Set(readHistory(records).promotions.values().map(String))
  return [
    ...PromotionFindingRecord.tombstonesWhere(records, ([promotedAt]) => !current.has(promotedAt)),
    ...toRecords(String(version), findings)
  ]
}

/** Each stage of `promote` counts a group's rereads again, and only the latest count applies. */
export const isRemeasured = ({ code }: StoredFinding): boolean => code === "group-rereads"

/** Returns the records that bring the remeasured findings up to date, for the promotion that has followed this snapshot. */
export const replaceStoredFindings = (
  { pending, records }: TopicSnapshot,
  current: ReadonlyArray<Finding>
): ReadonlyArray<ControlRecord> => {
  const topic = pending.find((one) => !isPromoted(one))
  if (topic === undefined) return []
  const version = String(readHistory(records).topic(topic.source).promotedAt)
  const stored = PromotionFindingRecord.list(records).filter(([[promotedAt]]) => promotedAt === version)
  const kept = stored.map(([, finding]) => finding).filter((finding) => !isRemeasured(finding))
  const added = current.filter(isRemeasured)
  if (added.length === 0 && kept.length === stored.length) return []
  const tombstones = stored.map(([key]) => PromotionFindingRecord.tombstone(key))
  return [...new Map([...tombstones, ...toRecords(version, [...kept, ...added])])]
}

/** Returns the records that give each moving group the findings about itself and about the topics that it reads. */
export const makeMoveFindingsRecords = (
  { groups, records, scope }: FailoverSnapshot,
  findings: ReadonlyArray<Finding>
): ReadonlyArray<ControlRecord> =>
  (knownOr(groups, null)?.groups ?? []).filter(({ id }) => scope.groups.has(id)).flatMap((group) => {
    const topics = listTopicsOf(group)
    const own = findings.filter(({ subject: { kind, name } }) =>
      kind === "group" ? name === group.id : kind === "topic" && topics.has(name)
    )
    const record = own.length === 0
      ? MoveFindingsRecord.tombstone([group.id])
      : MoveFindingsRecord.make([group.id], own.map(toStored))
    return (records.get(record[0]) ?? null) === record[1] ? [] : [record]
  })

/** For groups that have moved back. */
export const planForgottenMoves = (
  records: ControlRecords,
  groups: ReadonlySet<string>
): ReadonlyArray<ControlRecord> => MoveFindingsRecord.tombstonesWhere(records, ([group]) => groups.has(group))

/** They have no remedies, because those were meant for a target without clients. */
export const listEarlierFindings = ({ promoted, records, scope }: TopicSnapshot): ReadonlyArray<Finding> => {
  const versions = new Set(promoted.map(({ source }) => String(readHistory(records).topic(source).promotedAt)))
  const ofPromotions = PromotionFindingRecord.list(records)
    .flatMap(([[version], stored]) => versions.has(version) ? [{ ...stored, at: "promotion" }] : [])
  const ofMoves = [...scope.movedGroups ?? []].flatMap((group) => MoveFindingsRecord.get(records, [group]) ?? [])
    .map((stored) => ({ ...stored, at: "move" }))
  // Several groups may have moved with one topic.
  const distinct = new Map([...ofMoves, ...ofPromotions].map((one) => [JSON.stringify(toStored(one)), one]))
  return [...distinct.values()].flatMap((stored) => {
    const code = FINDING_CODES.find((known) => known === stored.code)
    const message = `found at the ${stored.at}: ${stored.message}`
    return code === undefined ? [] : [makeFinding(code, stored.subject, message, { records: stored.records })]
  })
}
