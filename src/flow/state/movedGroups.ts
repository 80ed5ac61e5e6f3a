/** The groups that `promote --group` has moved ahead of their topics. A move ends when the topic is reversed. Pure. */
import type { ControlRecord, ControlRecords } from "../control/recordKind.ts"
import { DirectionRecord, MovedGroupRecord } from "./commandRecords.ts"

/** By partition: the group's last offset on the source, or null if it had none. */
export type LastOffsets = ReadonlyArray<number | null>

/** By group id and source topic. */
export type MovedGroups = ReadonlyMap<string, ReadonlyMap<string, LastOffsets>>

const turnOf = (records: ControlRecords, topic: string): number => DirectionRecord.get(records, [topic])?.turn ?? 0

export const readMovedGroups = (records: ControlRecords): MovedGroups => {
  const moved = new Map<string, Map<string, LastOffsets>>()
  for (const [[group, topic], { offsets, turn }] of MovedGroupRecord.list(records)) {
    if (turn === turnOf(records, topic)) moved.set(group, (moved.get(group) ?? new Map()).set(topic, offsets))
  }
  return moved
}

/** Whether the group was moved in this topic, which has been reversed since. Group sync then writes its offsets again. */
export const hasMoveEnded = (records: ControlRecords, group: string, topic: string): boolean => {
  const move = MovedGroupRecord.get(records, [group, topic])
  return move !== undefined && move.turn !== turnOf(records, topic)
}

export const makeMovedRecord = (
  records: ControlRecords,
  group: string,
  topic: string,
  offsets: LastOffsets
): ControlRecord => MovedGroupRecord.make([group, topic], { turn: turnOf(records, topic), offsets })
