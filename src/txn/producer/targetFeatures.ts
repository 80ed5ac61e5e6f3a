/** What a target's finalized features mean for a transactional producer. No I/O. */
import type { ProducerIdentity } from "./sequences.ts"

export interface TransactionFeatures {
  /** The newest transaction version that the producer can use. */
  readonly version: 1 | 2
  /** Under that version, every broker rejects a repeated marker that would end the producer's next transaction (KIP-1228). */
  readonly rejectsRepeatedMarkers: boolean
}

export const OLDEST_FEATURES: TransactionFeatures = { version: 1, rejectsRepeatedMarkers: false }

/**
 * Apache Kafka counts producer ids from 0, so an id from this value on comes from another broker implementation, such as
 * kfake. Transaction version 1 is used there: kfake advertises version 2 but does not bump the epoch in its markers, which
 * would give each ledger entry the outcome of the following transaction (ledger rule R1).
 */
const APACHE_PRODUCER_IDS = 2 ** 40

/**
 * The level of metadata.version 4.2-IV0. No older broker can be in such a cluster. A broker's own API versions would prove
 * nothing about the other brokers during a rolling upgrade.
 */
const METADATA_VERSION_4_2 = 28

export const isApacheProducer = ({ producerId }: ProducerIdentity): boolean => producerId < APACHE_PRODUCER_IDS

export const toTransactionFeatures = (levels: ReadonlyMap<string, number>): TransactionFeatures =>
  (levels.get("transaction.version") ?? 0) < 2
    ? OLDEST_FEATURES
    : { version: 2, rejectsRepeatedMarkers: (levels.get("metadata.version") ?? 0) >= METADATA_VERSION_4_2 }
