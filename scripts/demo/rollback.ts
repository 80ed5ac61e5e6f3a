/**
 * Follows one KIP-1289 transaction through the embedded broker's state: its copies in the logs, and its acknowledgements in the share
 * group. No request of Kafka's shows the state of a single record.
 */
import { abortedBetween, batchesBetween, isReadable } from "../../test/kit/embedded/model/partitionLog.ts"
import { sharePartitionKey } from "../../test/kit/embedded/model/shareGroup.ts"
import { ack } from "../../test/kit/embedded/model/sharePartition.ts"
import type { ClusterState } from "../../test/kit/embedded/model/state.ts"
import { type AuditRecord, identityOf } from "../../test/kit/records.ts"
import type { CommitRequest } from "./relays.ts"
import { GROUP, SOURCE_TOPICS, TARGET_TOPICS } from "./variant.ts"

const listPartitions = (state: ClusterState, topics: ReadonlyArray<string>) =>
  topics.flatMap((name) => state.topics.get(name) ?? []).flatMap(({ id, name, partitions }) =>
    partitions.map(({ index, log }) => ({ topic: name, topicId: id, partition: index, log }))
  )

const nameRecord = ({ offset, partition, topic }: Pick<AuditRecord, "offset" | "partition" | "topic">): string =>
  `${topic}-${partition}@${offset}`

/** The source records that the transaction has accepted. The broker goes on updating each `cell`. */
const listPending = (state: ClusterState, { producerEpoch, producerId }: CommitRequest) =>
  listPartitions(state, SOURCE_TOPICS).flatMap(({ log, partition, topic, topicId }) => {
    const shared = state.shareGroups.get(GROUP)?.partitions.get(sharePartitionKey(topicId, partition))
    return shared?.cells.flatMap((cell, index) => {
      const { deliveries, staged } = cell
      if (staged?.producerId !== producerId || staged.epoch !== producerEpoch || staged.type !== ack.accept) return []
      const offset = shared.start + index
      // A lane also accepts the markers and the aborted records between its records.
      if (!batchesBetween(log, offset, offset).some((batch) => isReadable(log, batch))) return []
      return { name: nameRecord({ topic, partition, offset }), cell, deliveries }
    }) ?? []
  })

/** The batches that the open transaction has written to the target topics. */
const listOpenBatches = (state: ClusterState, { producerId }: CommitRequest) =>
  listPartitions(state, TARGET_TOPICS).flatMap(({ log }) => {
    const start = log.producers.get(producerId)?.transactionStart ?? log.endOffset
    return batchesBetween(log, start, log.endOffset)
      .filter(({ view }) => view.producerId === producerId)
      .map(({ base, last }) => ({ log, base, last }))
  })

const countRecords = (batches: ReadonlyArray<{ readonly base: number; readonly last: number }>): number =>
  batches.reduce((sum, { base, last }) => sum + last - base + 1, 0)

export interface TransactionCounts {
  readonly copies: number
  readonly acknowledgements: number
}

export interface WatchedTransaction {
  /** What it held when the worker requested the commit. */
  readonly open: TransactionCounts
  /** Whether the coordinator has ended it, and has written all its markers. */
  readonly hasEnded: () => boolean
  readonly countRolledBack: () => TransactionCounts
  /** Its records that the share group has delivered again, and now has as acknowledged. */
  readonly countRedelivered: () => number
  /** Its records of which an auditor has read exactly one copy. */
  readonly countCopiedOnce: (source: ReadonlyArray<AuditRecord>, target: ReadonlyArray<AuditRecord>) => number
}

export const watchTransaction = (state: ClusterState, commit: CommitRequest): WatchedTransaction => {
  const { producerEpoch, producerId, transactionalId } = commit
  const [pending, batches] = [listPending(state, commit), listOpenBatches(state, commit)]
  const isAborted = ({ base, last, log }: (typeof batches)[number]): boolean =>
    abortedBetween(log, base, last + 1).some((aborted) => aborted.producerId === producerId)
  return {
    open: { copies: countRecords(batches), acknowledgements: pending.length },
    // The end of a transaction bumps the epoch (KIP-890), and its markers have the new one.
    hasEnded: () =>
      state.transactions.get(transactionalId)?.epoch !== producerEpoch &&
      !state.markers.values().some((marker) => marker.producerId === producerId && marker.epoch === producerEpoch + 1),
    countRolledBack: () => ({
      copies: countRecords(batches.filter(isAborted)),
      // A member may already have acquired an available record again.
      acknowledgements:
        pending.filter(({ cell, deliveries }) => cell.state === "available" || cell.deliveries > deliveries)
          .length
    }),
    countRedelivered: () =>
      pending.filter(({ cell, deliveries }) => cell.state === "acknowledged" && cell.deliveries > deliveries).length,
    countCopiedOnce: (source, target) => {
      const names = new Set(pending.map(({ name }) => name))
      const copies = Map.groupBy(target, identityOf)
      return source.filter((one) => names.has(nameRecord(one)) && copies.get(identityOf(one))?.length === 1).length
    }
  }
}
