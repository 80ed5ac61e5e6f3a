/** Follows a topic through `reverse`, after which its source and target are swapped. */
import type { Invocation } from "../invocation.ts"
import { reverseRoute } from "../setup.ts"
import type { Oracle } from "./oracle.ts"
import { changesState } from "./topicState.ts"
import { listValues } from "./violation.ts"

/** The target becomes a source, where a group has abandoned the records that retention deleted before its offset. */
const passDeletedRecords = ({ readers, targets }: Oracle): void => {
  for (const log of targets) {
    for (const [group, offset] of log.committed) {
      readers.get(group)!.pass(log.entries.filter((entry) => entry.offset < Math.min(offset, log.start)))
    }
  }
}

export const beginReverse = (oracle: Oracle, command: Invocation): void => {
  if (command.has("--dry-run") || !oracle.states.includes("promoted")) return
  oracle.isReversing = true
  oracle.strandedChoices.add(command.option("--stranded"))
  if (oracle.missing.length > 0) oracle.incidents.add("both-sides-written")
  passDeletedRecords(oracle)
  // What the new source has deleted of its own records is a gap for the opposite direction.
  for (const { partition, start } of oracle.targets) if (start > 0) oracle.gaps.add(partition)
}

/** The operator knows that the topic keeps its direction, or that it has the opposite one. */
export const closeReversal = (oracle: Oracle): void => {
  oracle.isReversing = false
  oracle.strandedChoices.clear()
}

export const endReverse = (oracle: Oracle, command: Invocation): void => {
  const opposite = reverseRoute(oracle.route)
  // A flow that gets its direction back mirrors the topics that appear from then on, or those that the operator names.
  const isCovered = !command.has("--topic") || command.lists(oracle.route)
  const isReopened = command.report(oracle.route)?.reversed === true && isCovered
  if (isReopened && !oracle.isStarted) {
    oracle.states = oracle.statesBefore = oracle.wasPaused ? ["mirroring", "paused"] : ["mirroring"]
  }
  if (command.report(opposite)?.reversed !== true || !command.lists(opposite)) return
  if (!oracle.isReversing) oracle.fail(5, "reversed a topic that was not promoted", `${command}`)
  const stranded = oracle.missing
  if (stranded.length > 0 && !oracle.strandedChoices.has("leave")) {
    oracle.fail(5, "reverse left stranded records", listValues(stranded))
  }
  for (const record of stranded) record.skipped = "yes"
  oracle.abandon(stranded)
  passDeletedRecords(oracle)
  for (const record of oracle.written.values()) {
    if (record.log.side === opposite.source && !record.mayPrecedeStart) record.owed = 1
  }
  // A pause at the same time may have reached either direction.
  const overlapping = [...oracle.commands.keys()].filter(changesState)
  for (const other of overlapping) oracle.commands.delete(other)
  oracle.states = overlapping.some(({ name }) => name === "pause") ? ["mirroring", "paused"] : ["mirroring"]
  oracle.statesBefore = oracle.states
  oracle.route = opposite
  oracle.endsAtReversal = new Map(oracle.targets.map((log) => [log, log.end]))
  oracle.isSettled = oracle.mayLeak = false
  oracle.unreportedLosses.clear()
  for (const reader of oracle.readers.values()) reader.hasMoved = false
  oracle.grownTo = 0
  closeReversal(oracle)
}
