/** Delays adding a partition to a transaction until the producer's previous transaction has ended there (ledger rule R14). */
import type { Effect } from "effect"
import type { ConnectionError } from "../../kafka/wire/errors.ts"
import type { TopicPartition } from "../../kafka/wire/partitionName.ts"
import type { ProducerError } from "./produceErrors.ts"
import type { Withheld } from "./produceRequest.ts"

/**
 * Runs before each Produce request, with its partitions and its broker. Returns the partitions to withhold, by name. After a
 * ConnectionError the request is retried; any other error fails the `produce` call.
 */
export type BeforeWrite = (
  partitions: ReadonlyArray<TopicPartition>,
  broker: number
) => Effect.Effect<ReadonlyMap<string, Withheld>, ConnectionError | ProducerError>

export interface PartitionGate {
  /** Whether the partition may join the open transaction. Once true, it stays true for that transaction. */
  readonly isOpen: (at: TopicPartition) => boolean
  /** Makes one attempt to admit these partitions. `timeoutMs` applies to each request. */
  readonly open: (partitions: ReadonlyArray<TopicPartition>, timeoutMs: number) => ReturnType<BeforeWrite>
}
