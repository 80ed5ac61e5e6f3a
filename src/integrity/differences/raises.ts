/**
 * Each cluster deletes expired segments at its own time. If a topic's retention is then raised, the source keeps some records whose
 * copies are gone, and its new retention does not explain that. This file determines what the old one explains. Pure.
 *
 * An example: a topic keeps one day, and is raised to a week. The target has just deleted the copies of offsets 0 to 99, and the
 * source has not. The raise covers them if they were a day old, if the source had them while it still kept one day, and for as long as
 * the copy deletes nothing more.
 *
 * The second bound matters because the copy keeps the old retention until the next sync. A team that purges a topic with a tiny
 * retention, restores the old one and loads records with old timestamps has lost their copies, and must learn of that.
 */
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import { compareWithLimit, type LogExtent, type Retention, type SizeLimit, toRetention } from "./retention.ts"
import { readRetentions, type RouteKey, type StoredRaise } from "../../flow/state/retentions.ts"

/** A raise that no sync has stored yet, so the copy's present log start offsets apply. */
export interface NewRaise extends Pick<StoredRaise, "ends"> {
  /** The old retention.ms, if the records had to be that old. */
  readonly retentionMs: number | null
  /** The old retention.bytes, if the copy had to be that large. */
  readonly sizeLimit: SizeLimit | null
}

export const mayExplain = ({ sizeLimit }: NewRaise, copy: LogExtent): boolean =>
  sizeLimit === null || compareWithLimit(copy, sizeLimit) !== "below"

/** The source's retention at the last sync, and its end offsets then. Null if no sync has stored them. */
export const readSeenRetention = (
  records: ControlRecords,
  key: RouteKey
): (Retention & Pick<StoredRaise, "ends">) | null => {
  const { seen } = readRetentions(records, key)
  return seen === undefined ? null : { ...toRetention((name) => seen.configs[name]), ends: seen.ends }
}

/** `present` is the source's retention. */
export const listNewRaises = (records: ControlRecords, key: RouteKey, present: Retention): ReadonlyArray<NewRaise> => {
  // Release 0.9.0 has stored no bounds, so its excuse ends at the copy's log start offsets when this release first runs.
  const unbounded = readRetentions(records, key).unboundedEnds
  const inherited = unbounded ? [{ ends: unbounded, retentionMs: null, sizeLimit: null }] : []
  const old = readSeenRetention(records, key)
  if (old === null) return inherited
  const { ends } = old
  return [
    ...inherited,
    ...old.ms < present.ms ? [{ ends, retentionMs: old.ms, sizeLimit: null }] : [],
    ...old.bytes < present.bytes ? [{ ends, retentionMs: null, sizeLimit: old }] : []
  ]
}

/** The id of a copy, and each partition's log start offset and extent. */
export interface CopyBounds {
  readonly id: string
  readonly starts: ReadonlyArray<number>
  readonly extents: ReadonlyArray<LogExtent>
}

export const boundRaise = (raise: NewRaise, copy: CopyBounds, nowMs: number): StoredRaise => ({
  ends: raise.ends.map((end, n) => mayExplain(raise, copy.extents[n] ?? { offsets: 0, bytes: 0 }) ? end : 0),
  copyId: copy.id,
  copyStarts: copy.starts,
  olderThanMs: raise.retentionMs === null ? null : nowMs - raise.retentionMs
})

/** Whether the raise can still excuse a record. */
export const isInEffect = ({ copyId, copyStarts }: StoredRaise, copy: CopyBounds): boolean =>
  copyId === copy.id && copyStarts.some((start, n) => start > 0 && (copy.starts[n] ?? Infinity) <= start)
