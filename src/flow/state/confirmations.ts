/** Which commands wait for the running processes, and which processes have confirmed them (commands/sender.ts). Pure. */
import { Schema } from "effect"
import { type ControlRecord, type ControlRecords, defineKind, untilDeleted } from "../control/recordKind.ts"
import { Flag, json, OnePart, TwoParts } from "../control/fields.ts"
import { listObsoleteVersions } from "../control/orderedRecords.ts"

/** [command id]: a command waits for the processes to confirm the records before this one. The value is its start time. */
export const PendingCommandRecord = defineKind("command", OnePart, json(Schema.Number), untilDeleted("command"))

/** [command id, process id]: the process has applied the operator's command. */
export const ConfirmationRecord = defineKind("confirmed", TwoParts, Flag, untilDeleted("command"))

/** A pending record of this age was left by an interrupted command. */
const ABANDONED_MS = 600_000

export const isConfirmedBy = (records: ControlRecords, commandId: string, processId: string): boolean =>
  ConfirmationRecord.get(records, [commandId, processId]) !== undefined

/** The ids of the commands that wait for this process. */
export const listUnconfirmed = (records: ControlRecords, processId: string): ReadonlyArray<string> =>
  PendingCommandRecord.list(records).map(([[id]]) => id).filter((id) => !isConfirmedBy(records, id, processId))

export const planConfirmationRequest = (commandId: string, atMs: number): ControlRecord =>
  PendingCommandRecord.make([commandId], atMs)

export const planConfirmation = (commandId: string, processId: string): ControlRecord =>
  ConfirmationRecord.make([commandId, processId], true)

/** Tombstones for the bookkeeping of the command `id` and of abandoned ones. */
export const listFinishedCommands = (
  records: ControlRecords,
  id: string | null,
  atMs: number
): ReadonlyArray<ControlRecord> => {
  const isOver = (other: string): boolean =>
    other === id || atMs - (PendingCommandRecord.get(records, [other]) ?? 0) > ABANDONED_MS
  return [
    ...listObsoleteVersions(records),
    ...PendingCommandRecord.tombstonesWhere(records, ([command]) => isOver(command)),
    ...ConfirmationRecord.tombstonesWhere(records, ([command]) => isOver(command))
  ]
}
