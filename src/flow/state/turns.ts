/** Compares what the two directions have stored. A change closes one of them first, so that one has the higher turn. Pure. */
import type { Direction } from "./directions.ts"
import { readCommands } from "./flowCommands.ts"
import type { ControlRecords } from "../control/recordKind.ts"
import { DirectionRecord, SelectionRecord } from "./commandRecords.ts"

export interface BothDirections {
  /** Of the direction that closes. */
  readonly records: ControlRecords
  readonly oppositeRecords: ControlRecords
}

export const getTurn = (records: ControlRecords, topic: string): number =>
  DirectionRecord.get(records, [topic])?.turn ?? 0

export const getLastTurn = ({ oppositeRecords, records }: BothDirections, topic: string): number =>
  Math.max(getTurn(records, topic), getTurn(oppositeRecords, topic))

export const getSelectionTurn = (records: ControlRecords): number => SelectionRecord.get(records, [])?.turn ?? 0

/** The topics that are closed in this direction, but not yet open in the opposite one. */
export const listUnopened = ({ oppositeRecords, records }: BothDirections): ReadonlyMap<string, Direction> =>
  new Map(
    DirectionRecord.list(records).map(([[topic], direction]) => [topic, direction] as const)
      .filter(([topic, { isDropped, isOpen, turn }]) => !isOpen && !isDropped && turn > getTurn(oppositeRecords, topic))
  )

export const isSelectionUnopened = ({ oppositeRecords, records }: BothDirections): boolean =>
  SelectionRecord.get(records, [])?.isOpen === false && getSelectionTurn(records) > getSelectionTurn(oppositeRecords)

/** The topics that are open in the opposite direction, but whose new copy has not been started. */
export const listAwaitingReplay = (
  { oppositeRecords }: Pick<BothDirections, "oppositeRecords">
): ReadonlyArray<string> => {
  const { stateOf } = readCommands(oppositeRecords)
  return DirectionRecord.list(oppositeRecords)
    .flatMap(([[topic], { awaitsReplay }]) => awaitsReplay === true && stateOf(topic) === "paused" ? [topic] : [])
}
