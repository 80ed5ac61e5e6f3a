/**
 * Aborts a transaction whose Produce request may still arrive, under transaction version 1 (ledger rule R18).
 *
 * EndTxn would write the ABORT markers with the epoch of the records, so the partitions would still accept that epoch. A broker
 * before Kafka 3.6 would then let the late request open a transaction, which the producer's next COMMIT marker would end. If
 * InitProducerId aborts the transaction instead, the markers have the next epoch. A request that arrives before its partition's
 * marker is aborted by that marker, and one that arrives after it is rejected.
 *
 * The coordinator aborts an open transaction whichever epoch InitProducerId names, so a fenced producer would abort that of its
 * successor. The producer therefore first repeats an AddPartitionsToTxn, which changes nothing, and is rejected after a fencing.
 *
 * The other late requests are harmless:
 *
 * - A Produce that was retried successfully is rejected for its epoch or its sequence number, or is recognized as a duplicate.
 * - AddPartitionsToTxn and EndTxn concern only their own transaction, because a new epoch precedes the next one (R8, R17).
 * - InitProducerId can fence the lane, which then writes the records again (R9).
 */
import { Effect } from "effect"
import type { TopicPartition } from "../../kafka/wire/partitionName.ts"
import { addPartitions, type Coordinator } from "./coordinator.ts"
import { requestEpoch } from "./renewEpoch.ts"
import type { Outcome } from "./transactionState.ts"

/**
 * `added` is any partition of the open transaction. This does not wait for the markers. If the request is lost, the recovery that
 * follows aborts the transaction in the same way, and so does its timeout.
 */
export const abortByFencing = Effect.fnUntraced(function*(
  coordinator: Coordinator,
  added: TopicPartition
): Effect.fn.Return<Outcome> {
  const { settings, state } = coordinator
  // The partition's topic may have been deleted, which is no reason to wait.
  yield* Effect.ignore(addPartitions({ ...coordinator, settings: { ...settings, partitionWaitMs: 0 } }, [added]))
  const next = state.end(false)
  if (next.kind !== "ask") return next
  const renewal = state.identity === null ? null : yield* requestEpoch(coordinator, state.identity)
  return state.abortedByFencing(renewal, next.reason)
})
