/** Judges the offsets that onceover commits for a group. */
import { type Move, toValues } from "../view.ts"
import type { Oracle, Written } from "./oracle.ts"
import { listValues } from "./violation.ts"

const describeMove = ({ from, group, log, to }: Move): string =>
  `${group} from ${from ?? "no offset"} to ${to} in ${log}`

/**
 * A command that commits offsets is running. That includes a planned `promote` that another has overtaken: Kafka cannot fence
 * an OffsetCommit that is on its way. Invariants 1 and 2 still apply to the move.
 */
const isOperatorCommitting = ({ commands, statesBefore, strandedChoices }: Oracle): boolean => {
  // While `reverse` copies stranded records, a `promote` is not a repeated one.
  const wasPromoted = statesBefore.join() === "promoted" && !strandedChoices.has("mirror")
  return commands.keys().some((command) =>
    (command.has("--commit") && !command.has("--as")) || (command.isPlannedPromotion && !wasPromoted)
  )
}

const isRewindRequested = ({ commands }: Oracle, group: string): boolean =>
  commands.keys().some((command) => command.has("--rewind") && command.has(group))

/** Group sync or a command may carry a reset over to the target. */
const mayRewind = (oracle: Oracle, { group, log }: Move): boolean => {
  if (isRewindRequested(oracle, group)) return true
  // The opposite direction begins to sync just before `reverse` ends.
  const isOpposite = oracle.isReversing && log.side === oracle.route.source
  const source = (isOpposite ? oracle.targets : oracle.sources)[log.partition]
  return source !== undefined && oracle.readers.get(group)!.resetIn.has(source)
}

/** Only a command, which names them, moves a group past the records that a restore has lost. */
const judgeLostRecords = (oracle: Oracle, move: Move): void => {
  const { from, group, log, to } = move
  if (from === undefined || oracle.hasTrouble || !oracle.is("mirroring") || isOperatorCommitting(oracle)) return
  const unread = oracle.toRecords(log.slice(from, to)).filter((record) => oracle.isLostUnread(group, record))
  if (unread.length === 0) return
  oracle.fail(1, "moved a group past lost records", `${describeMove(move)}, past ${listValues(unread)}`)
}

export const judgeMove = (oracle: Oracle, move: Move): void => {
  const { from = 0, group, log, to } = move
  oracle.pendingMoves = [...oracle.pendingMoves, move]
  if (oracle.lostLogs.size > 0) judgeLostRecords(oracle, move)
  // The operator has asked for these records to be read again.
  for (const { value } of isRewindRequested(oracle, group) ? log.slice(to, from) : []) {
    oracle.readers.get(group)!.read.delete(value)
  }
  // The offsets before and after a transaction marker are the same position to a consumer.
  const isSamePosition = to >= log.start && from <= log.next && log.slice(to, from).length === 0
  if (to < from && from <= log.end && !isSamePosition && !mayRewind(oracle, move)) {
    oracle.fail(2, "moved a group backward", describeMove(move))
  }
  if (log.side === oracle.route.target && oracle.readers.get(group)!.hasMoved) {
    oracle.fail(3, "moved a group that runs on the target", describeMove(move))
  }
  if (log.side !== oracle.route.target || !oracle.is("promoted") || isOperatorCommitting(oracle)) return
  const key = `${group} ${log}`
  if (oracle.movedSinceFreeze?.has(key) === false) oracle.movedSinceFreeze.add(key)
  else oracle.fail(3, "moved a group of a promoted topic", describeMove(move))
}

const judgePassedRecords = (oracle: Oracle, move: Move): void => {
  const { from = 0, group, log, to } = move
  if (to > log.end) return oracle.fail(1, "moved a group past the end", describeMove(move))
  const { passed } = oracle.readers.get(group)!
  const ahead = toValues(log.slice(to))
  // In the reverse flow, records from before the flow's start and those left stranded count as read.
  const left = oracle.strandedChoices.has("leave") ? oracle.missing : []
  const isLeft = (record: Written) =>
    record.copies === 0 && (left.includes(record) || (record.mayPrecedeStart && !oracle.isOwed(record)))
  const unread = oracle.toRecords(log.slice(from, to))
    .filter((record) => !passed.has(record.value) && !ahead.has(record.value) && !isLeft(record))
  if (unread.length === 0) return
  const whose = unread.some((record) => record.log === log)
    ? `the target's own records ${oracle.is("promoted") ? "after promote" : "after resume"}`
    : "mirrored records"
  oracle.fail(1, `moved a group past ${whose}`, `${describeMove(move)}, past ${listValues(unread)}`)
}

/** Judges each move once the records before its offset are known. */
export const judgePendingMoves = (oracle: Oracle): void => {
  const isPending = ({ log, to }: Move) => log.next < Math.min(to, log.end)
  for (const move of oracle.pendingMoves) if (!isPending(move)) judgePassedRecords(oracle, move)
  oracle.pendingMoves = oracle.pendingMoves.filter(isPending)
}
