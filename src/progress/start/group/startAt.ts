/** In consumer mode the ledger decides where a partition starts (ledger rule R10). A differing committed offset is logged. */
import { Effect } from "effect"
import { parseCommitMetadata } from "../../../kafka/admin/commitMetadata.ts"
import type { StartAt } from "../../../kafka/group/consumerState.ts"
import { type PartitionLedgerState, readLedgerView, startPosition } from "../../../txn/ledger/positions.ts"
import type { SourceRanges } from "../../../txn/ledger/bypassPeriods.ts"
import type { SharedLedger } from "../../../txn/ledger/sharedLedger.ts"
import { between, rangeSet, type RangeSet, subtract, union } from "../../../util/offsetRanges.ts"
import type { Log } from "../../../util/log.ts"
import { partitionName, type SourcePartition } from "../../../kafka/wire/partitionName.ts"

export type Adopt = (done: ReadonlyArray<SourceRanges>) => Effect.Effect<void>

/**
 * The offsets below the committed offset that the ledger lacks, if the commit metadata shows a member that ran without the
 * ledger. That member mirrored them (R13), and may have stopped before a process with the ledger noticed it. After any other
 * commit, missing offsets are still to be mirrored: an operator reset the group, or the target lost ledger entries together with
 * their records.
 */
const findMirroredWithoutLedger = (
  { done, undecided }: PartitionLedgerState,
  committed: number | null,
  metadata: string,
  { topicId }: SourcePartition
): RangeSet => {
  const first = done[0]?.first
  const commit = parseCommitMetadata(metadata)
  if (first === undefined || committed === null || !commit.withoutLedger || commit.topicId !== topicId) return []
  return subtract(between(first, committed), union(done, rangeSet(undecided.flat())))
}

/**
 * Builds the consumer's `startAt` callback, which takes start offsets from the ledger. `firstOffset` returns the first offset
 * that the flow must mirror. If the ledger can no longer be read, the callback never returns, and ledgerWatch.ts ends the
 * flow.
 */
export const makeLedgerStartAt =
  (
    ledger: SharedLedger,
    firstOffset: (at: SourcePartition) => number | null,
    adopt: Adopt,
    log: Log
  ): StartAt =>
  (partitions) =>
    Effect.gen(function*() {
      const view = yield* readLedgerView(ledger)
      // During a bypass period, the committed offset may rightly be past the ledger's.
      const away = view.isBypassed()
      const adopted: Array<SourceRanges> = []
      const offsets = partitions.map(({ at: { partition, topic, topicId }, committed, logStart, metadata }) => {
        const at = { topic, topicId, partition }
        const listed = view.of(at)
        const ranges = away ? [] : findMirroredWithoutLedger(listed, committed, metadata, at)
        if (ranges.length > 0) adopted.push({ ...at, ranges })
        const done = union(listed.done, ranges)
        const offset = startPosition({ ...listed, done, committed, logStart, away, firstOffset: firstOffset(at) })
        if (offset !== null && committed !== null && offset !== committed) {
          log(
            offset < committed ? "warn" : "info",
            `${
              partitionName(topic, partition)
            }: the group's committed offset is ${committed}, but the ledger shows records as mirrored below offset ${offset}; starting at ${offset}`,
            { kind: "the ledger overrode a committed offset", subject: partitionName(topic, partition) }
          )
        }
        return offset
      })
      if (adopted.length > 0) yield* adopt(adopted)
      return offsets
    }).pipe(Effect.catch(() => Effect.never))
