/**
 * Which of a flow and its reverse flow mirrors a topic. `reverse` closes one direction and then opens the other, each in its
 * own control topic, so at most one is open. That holds for each topic, and for the selection: the direction that has the
 * selection adopts new topics (topics/adoption.ts). Pure.
 */
import type { ResolvedFlow } from "../../config/types.ts"
import { endOf, type RangeSet } from "../../util/offsetRanges.ts"
import { wasRecreated } from "../../kafka/wire/topicId.ts"
import type { ControlRecords } from "../control/recordKind.ts"
import { DirectionRecord, SelectionRecord } from "./commandRecords.ts"
import { SourceTopicRecord } from "../control/controlRecords.ts"

export type Direction = NonNullable<ReturnType<typeof DirectionRecord.get>>

/** Whether new topics belong to this direction. */
export const hasSelection = ({ reverses }: Pick<ResolvedFlow, "reverses">, records: ControlRecords): boolean =>
  SelectionRecord.get(records, [])?.isOpen ?? reverses === undefined

/** Whether `reverse` has ever moved the selection. From then on, a direction must adopt a new topic before it mirrors it. */
export const hasSelectionMoved = (records: ControlRecords): boolean => SelectionRecord.get(records, []) !== undefined

/** Returns a test for the source topics that this direction mirrors. */
export const makeDirectionFilter = (
  { opensTopics, reverses }: Pick<ResolvedFlow, "opensTopics" | "reverses">,
  records: ControlRecords
): (topic: string) => boolean => {
  const stored = hasSelectionMoved(records) ? new Set(SourceTopicRecord.list(records).map(([[topic]]) => topic)) : null
  return (topic) =>
    opensTopics?.includes(topic) ?? DirectionRecord.get(records, [topic])?.isOpen ?? stored?.has(topic) ??
      reverses === undefined
}

/** Whether the direction has taken one of its topics by itself, and not from `reverse`. */
export const isAdopted = (records: ControlRecords, topic: string): boolean =>
  SelectionRecord.get(records, [])?.isOpen === true && DirectionRecord.get(records, [topic]) === undefined

export const listClosedTopics = (records: ControlRecords): ReadonlyArray<string> =>
  DirectionRecord.list(records).flatMap(([[topic], { isOpen }]) => isOpen ? [] : [topic])

/** For each cluster, the offset below which its partition may have records that the other cluster never got. */
export interface UnsharedEnds {
  readonly source: number
  readonly target: number
}

/** Where a direction began in one partition. */
export interface Opening {
  /** The source offsets that it does not copy: the other direction's copies, and all before them. */
  readonly done: RangeSet
  /** Its copies are at this target offset or later. */
  readonly targetOffset: number
  /** The source offsets from the first record that it had to copy to the log's end at that time. */
  readonly backlog?: { readonly from: number; readonly to: number }
  readonly unshared?: UnsharedEnds
  /** The target had deleted the records below this offset when its clients left it, in a planned promotion. */
  readonly targetStart?: number
  /** The target's log start offset when `reverse` opened this direction, if that was higher. */
  readonly startAtOpening?: number
}

/** Releases up to 0.8.0 did not store these, so every record from before the opening may exist only once. */
export const findUnsharedEnds = ({ done, targetOffset, unshared }: Opening): UnsharedEnds =>
  unshared ?? { source: endOf(done), target: targetOffset }

/**
 * Returns the topic's openings by partition, or null if `reverse` has not opened it. A topic that was recreated, or that is
 * copied from its beginning, has none.
 */
export const findOpenings = (
  records: ControlRecords,
  { source, sourceId }: { readonly source: string; readonly sourceId: string },
  targetId?: string
): ReadonlyArray<Opening> | null => {
  const direction = DirectionRecord.get(records, [source])
  if (direction?.isOpen !== true || direction.partitions.length === 0) return null
  const isSamePair = !wasRecreated(direction.topicId, sourceId) && !wasRecreated(direction.targetId, targetId ?? "")
  return isSamePair ? direction.partitions : null
}
