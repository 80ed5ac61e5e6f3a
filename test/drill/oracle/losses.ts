/** A record that the source deletes before it is mirrored is reported, with its partition and offset. Nothing else is. */
import type { World } from "../world.ts"
import type { Oracle } from "./oracle.ts"
import { listValues } from "./violation.ts"

const LOSS_CLAIM = /on\.source\.gap|before (?:they were|it was) mirrored|before the flow had read them/
const TRUNCATION_CLAIM = /log was truncated from|log has lost records|whether the source has replaced/
/** Without a committed offset or a ledger, the flow cannot know what it had mirrored. This reports a loss, but claims none. */
const POSSIBLE_LOSS = /Whether any record there .* was not mirrored could not be determined/

/** The operator has deleted a target topic or asked for a replay, and neither cluster has any record of these source offsets. */
const isGoneFromBoth = (oracle: Oracle, partition: number, first: number, last: number): boolean => {
  const source = oracle.sources.find((log) => log.partition === partition)
  if (!oracle.had("target-deleted", "replay") || source === undefined || source.start <= last) return false
  const copied = new Set(oracle.targets.flatMap((target) => target.slice()).map(({ value }) => value))
  return !source.entries.some(({ offset, value }) => offset >= first && offset <= last && copied.has(value))
}

/** Judges a line of a log or a report. */
export const judgeLossClaim = (world: World, line: string): void => {
  if (TRUNCATION_CLAIM.test(line) && !world.oracles.some((oracle) => oracle.had("source-restored", "source-deleted"))) {
    world.fail({ invariant: 5, rule: "claimed a truncation that did not happen", detail: line })
  }
  const isClaim = LOSS_CLAIM.test(line)
  if (!isClaim && !POSSIBLE_LOSS.test(line)) return
  const [, from = 0, to = Infinity] = /offsets (\d+) to (\d+)/.exec(line) ?? []
  const named = world.oracles.flatMap((oracle) =>
    [...line.matchAll(new RegExp(`${oracle.route.topic}-(\\d+)`, "g"))].map(([, index]) => ({
      oracle,
      partition: Number(index)
    }))
  )
  if (
    isClaim && named.length > 0 &&
    !named.some(({ oracle, partition }) =>
      oracle.gaps.has(partition) || isGoneFromBoth(oracle, partition, Number(from), Number(to))
    )
  ) {
    world.fail({ invariant: 5, rule: "claimed a loss that did not happen", detail: line })
  }
  for (const { oracle: { unreportedLosses }, partition } of named) {
    for (const record of unreportedLosses) {
      const isCovered = record.offset >= Number(from) && record.offset <= Number(to)
      if (record.log.partition === partition && isCovered) unreportedLosses.delete(record)
    }
  }
}

/** Call it once the topic has caught up. */
export const judgeUnreportedLosses = (oracle: Oracle): void => {
  const lost = [...oracle.unreportedLosses].filter((record) => record.copies === 0 && !oracle.isLeftOut(record))
  if (lost.length > 0) oracle.fail(5, "did not report a loss", listValues(lost))
}
