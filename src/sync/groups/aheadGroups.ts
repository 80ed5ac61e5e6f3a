/**
 * Recognises and remembers the groups that are ahead on the target, and so would skip records after a failover. `promote --force`
 * cannot compare them with the source, so the control topic keeps, for each such group and topic, the target offsets that skip
 * nothing. Pure.
 */
import { partitionName } from "../../kafka/wire/partitionName.ts"
import type { ControlRecord, ControlRecords } from "../../flow/control/recordKind.ts"
import { findRuns, listOriginals, type ResumeRequest } from "../../offsets/bounds.ts"
import type { TranslationSnapshot } from "../../offsets/snapshot.ts"
import type { GroupOffset } from "./groupOffset.ts"
import { planAhead, readStoredGroups } from "../../flow/state/groups.ts"

/** Whether the offset map has an unread record that precedes the target offset `current`, wherever in its range that record is. */
export const hasUnreadBefore = (snapshot: TranslationSnapshot, request: ResumeRequest, current: number): boolean =>
  [findRuns(snapshot, request), ...listOriginals(snapshot, request)]
    .flatMap((runs) => runs?.listFrom(request.position) ?? [])
    .some(({ high, loose, target }) => (loose ? high : target) < current)

const toKey = ({ group, topic }: GroupOffset): string => JSON.stringify([group, topic])

/** A stored offset stays while the group reads on: an early one skips nothing, and the control topic does not grow. */
export const planAheadRecords = (
  records: ControlRecords,
  rows: ReadonlyArray<GroupOffset>
): ReadonlyArray<ControlRecord> => {
  const stored = readStoredGroups(records)
  const groups = new Set([
    ...stored.listAhead().map(({ group }) => group),
    ...rows.flatMap(({ ahead, group }) => ahead === null ? [] : [group])
  ])
  const byTopic = Map.groupBy(rows.filter(({ group }) => groups.has(group)), toKey)
  return [...byTopic.values()].flatMap((ofTopic): ReadonlyArray<ControlRecord> => {
    const [first] = ofTopic
    if (first === undefined || ofTopic.some(({ state }) => state === "failed")) return []
    const { group, topic } = first
    const earlier = new Map(stored.findAhead(group, topic))
    const offsets = ofTopic.filter(({ ahead }) => ahead !== null).map((row) => {
      const name = partitionName(row.targetTopic, row.targetPartition)
      return [name, Math.min(row.targetPosition ?? 0, earlier.get(name) ?? Infinity)] as const
    })
    return planAhead(records, { group, topic, offsets })
  })
}
