/** Invariant 13 for source gaps: a partition that a gap has blocked stays blocked, and `promote --force` names every gap that was met. */
import type { Invocation } from "../invocation.ts"
import type { Oracle, Written } from "../oracle/oracle.ts"
import { listValues } from "../oracle/violation.ts"
import type { Log } from "../view.ts"
import type { World } from "../world.ts"
import { isMirrored } from "./status.ts"

/** Otherwise the topic has started over, and may have left its gaps behind. */
export const isContinuous = (oracle: Oracle): boolean =>
  isMirrored(oracle) && oracle.route.turns === 0 && !oracle.had("source-deleted", "target-deleted", "replay")

const isReportedBlocked = ({ processes }: World, { partition, topic }: Log): boolean =>
  processes.some(({ lines }) =>
    lines.some((line) => line.includes(`${topic}-${partition} is blocked`) && line.includes("(on.source.gap is fail)"))
  )

/** The records that the source has deleted, and that the flow owes although it has mirrored a later one. */
export const listPassedLosses = (oracle: Oracle): ReadonlyArray<Written> =>
  oracle.sources.flatMap((log) => {
    const records = oracle.toRecords(log.entries)
    const first = oracle.firstCopied.get(log) ?? Infinity
    const last = records.findLast(({ copies }) => copies > 0)?.offset ?? 0
    return records.filter((record) =>
      record.offset > first && record.offset < Math.min(last, log.start) && oracle.isOwed(record)
    )
  })

const blocksAtGaps = ({ settings, setup }: World): boolean =>
  settings["on.source.gap"] !== "continue" && setup.layout !== "two-way"

/** Another process may learn of a block later, so with several, only the records count that are written after all have exited. */
export const judgeBlockedPartitions = (world: World): void => {
  if (!blocksAtGaps(world)) return
  const { writtenAtBlock } = world.standby
  const isKnownToAll = world.setup.processes === 1 || world.liveServices.length === 0
  for (const oracle of world.oracles.filter(isContinuous)) {
    for (const log of oracle.sources) {
      if (!writtenAtBlock.has(log) && isKnownToAll && isReportedBlocked(world, log)) {
        writtenAtBlock.set(log, oracle.written.size)
      }
      const later = [...oracle.written.values()].slice(writtenAtBlock.get(log) ?? Infinity)
      const copied = later.filter((record) => record.log === log && record.copies > 0)
      if (copied.length > 0) oracle.fail(13, "the flow passed a gap that was not accepted", listValues(copied))
    }
  }
}

/** A flow with equal offsets accepts such a loss by itself, because it cannot set `on.source.gap`. */
const hasPassedCertainLoss = ({ hasEqualOffsets, route }: Oracle, command: Invocation): boolean =>
  !hasEqualOffsets &&
  command.findings(route).some(({ code, message, subject }) =>
    code === "source-gap-passed" && subject.name === route.topic &&
    message.includes("before the flow had read them all")
  )

/** Call it before a `promote --force`, and call the result when that has reached the target and ended. */
export const expectGaps = (world: World, command: Invocation): () => void => {
  const wasBlocked = ({ sources }: Oracle): boolean => sources.some((log) => world.standby.writtenAtBlock.has(log))
  const known = world.oracles.filter(isContinuous)
    .filter((oracle) => (oracle.isExactlyOnce && listPassedLosses(oracle).length > 0) || wasBlocked(oracle))
  const blocked = known.filter(wasBlocked)
  return () => {
    for (const oracle of known.filter(({ route }) => command.lists(route))) {
      const { fail, route } = oracle
      if (command.names(route, route.topic, "source-gap")) continue
      if (!command.names(route, route.topic, "source-gap-passed")) {
        fail(13, "promote --force forgot a loss", route.topic)
      } else if (blocksAtGaps(world) && (blocked.includes(oracle) || hasPassedCertainLoss(oracle, command))) {
        fail(13, "the flow accepted a gap that must block it", route.topic)
      }
    }
  }
}
