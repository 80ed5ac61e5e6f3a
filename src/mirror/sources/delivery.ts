/**
 * The interface between a lane and its consumer. A share group and a consumer group both return deliveries and take
 * acknowledgements. To the lane they differ mainly in whether order must be kept and whether a record can be released.
 */
import type { Effect } from "effect"
import type { ShareMember } from "../../txn/binding.ts"
import { type BatchView, splitBatches } from "../../kafka/wire/batch/recordBatch.ts"
import { intersect, type OffsetRange, overlaps, type RangeSet } from "../../util/offsetRanges.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import type { SourcePartition } from "../../kafka/wire/partitionName.ts"

export interface DeliveredRange extends OffsetRange {
  /** 1 at the first delivery; always 1 in consumer mode. */
  readonly deliveryCount: number
}

/** A batch with its offset and checksum on the source. They are kept here, because the producer overwrites both in the header. */
export interface DeliveredBatch {
  readonly view: BatchView
  readonly baseOffset: number
  /** As a signed integer, which needs no allocation. */
  readonly crc: number
}

export const deliveredBatches = (views: ReadonlyArray<BatchView>): ReadonlyArray<DeliveredBatch> =>
  views.map((view) => ({ view, baseOffset: view.baseOffset, crc: view.crc | 0 }))

/** The last source offset that the batch spans. */
export const lastOffsetOf = (batch: DeliveredBatch): number => batch.baseOffset + batch.view.lastOffsetDelta

/** The offsets that the batch spans. */
export const spanOf = (batch: DeliveredBatch): OffsetRange => ({ first: batch.baseOffset, last: lastOffsetOf(batch) })

/** Copies outside Node's pool of small buffers, because a long-lived slice would keep the whole pool buffer alive. */
export const copyUnpooled = (bytes: Buffer): Buffer => {
  const own = Buffer.allocUnsafeSlow(bytes.length)
  bytes.copy(own)
  return own
}

/** Copies a batch out of its fetch response, whose buffer the source reuses. */
export const detachBatch = ({ baseOffset, crc, view }: DeliveredBatch): DeliveredBatch => ({
  baseOffset,
  crc,
  view: splitBatches(copyUnpooled(view.bytes))[0] ?? view
})

/** The records of one partition from one poll. */
export interface Delivery extends SourcePartition {
  /** The offsets that this lane must acknowledge, ascending and disjoint. */
  readonly ranges: ReadonlyArray<DeliveredRange>
  /** Data batches in offset order: no control batches, no aborted ones. They may hold offsets outside `ranges`. */
  readonly batches: ReadonlyArray<DeliveredBatch>
  /** Why the bytes cannot be parsed. `batches` is then empty, which does not mean that the offsets are gaps. */
  readonly unreadable?: string
  /** The lane has dropped `batches` to save memory. It must fetch them again before it copies any of the offsets. */
  readonly isEvicted?: boolean
  /** Consumer mode: the leader epoch of the last fetched batch; -1 if unknown. */
  readonly leaderEpoch?: number
  /** When the records were acquired, in milliseconds of Effect's Clock. */
  readonly acquiredAtMs: number
  /** The duration of the acquisition lock. Absent if there is no lock. */
  readonly lockTimeoutMs?: number
  /** The `Source`'s own handle for acknowledging these records. If a delivery is split, all parts keep the same one. */
  readonly token: unknown
}

export const firstOffsetOf = ({ ranges }: { readonly ranges: RangeSet }): number => ranges[0]?.first ?? 0

/** The delivery reduced to the offsets in `ranges`, and to the batches that span them. */
export const deliveryWithin = (delivery: Delivery, ranges: RangeSet): Delivery => ({
  ...delivery,
  ranges: delivery.ranges.flatMap((range) => intersect([range], ranges).map((part) => ({ ...range, ...part }))),
  batches: delivery.batches.filter((batch) => overlaps(ranges, spanOf(batch)))
})

/** The delivery without the offsets below `offset`. */
export const deliveryFrom = (delivery: Delivery, offset: number): Delivery =>
  deliveryWithin(delivery, [{ first: offset, last: Infinity }])

/** The delivery reduced to the offsets below `offset`. */
export const deliveryBelow = (delivery: Delivery, offset: number): Delivery =>
  deliveryWithin(delivery, offset > 0 ? [{ first: 0, last: offset - 1 }] : [])

export type OffsetAckType =
  /** Mirrored, deliberately left out (filtered), or without a record (compaction, control records, aborted transactions). */
  | "accept"
  /** Released for redelivery. In consumer mode, so are all later offsets of the partition. */
  | "release"
  /** Will never be mirrored: went to the dead-letter topic, or was skipped. */
  | "reject"

export interface OffsetAck extends OffsetRange {
  readonly type: OffsetAckType
}

/** The result of an acknowledgement: how many offsets the source confirmed and rejected. Rejected ones are redelivered. */
export interface AckSummary {
  readonly confirmed: number
  readonly refused: number
  /** Why the source rejected some offsets; null if it rejected none. */
  readonly reason: string | null
}

/** What the ledger says about one source partition, as far as this process has read it. Sends no request. */
export interface PartitionProgress {
  /** False during the initial read of the ledger, while the other functions' results are incomplete. */
  readonly isReady: () => boolean
  /** True while some processes of the flow mirror without the ledger (ledger rule R13). */
  readonly isBypassed: () => boolean
  /** The first offset that the flow has to mirror; null if unknown. */
  readonly start: () => number | null
  readonly doneWithin: (ranges: RangeSet) => RangeSet
  /** The offset after the highest one that the ledger lists as mirrored; 0 if it lists none. */
  readonly doneEnd: () => number
}

/** Unprocessed offsets below the log start offset. */
export interface DeletedOffsets {
  readonly missing: RangeSet
  readonly logStart: number
  /** The flow may have passed them because they held no record. */
  readonly mayBeEmpty?: boolean
}

/** What a lane needs to put the deliveries of a share group into partition order (mirror/sequencer.ts). */
export interface Ordering {
  /** How long a lane waits for earlier records that another member has acquired, before it fetches them itself. */
  readonly takeoverMs: number
  readonly progressOf: (at: SourcePartition) => PartitionProgress
  readonly logStart: (at: SourcePartition) => Effect.Effect<number, WireError>
  /** Called before a lane passes the missing offsets below the log start offset. */
  readonly reportDeleted?:
    | ((
      at: SourcePartition,
      offsets: DeletedOffsets
    ) => Effect.Effect<void, WireError>)
    | undefined
  /** Fetches the first `maxBytes` of these offsets outside the group. Returns null if they cannot be read now. */
  readonly fetch: (at: SourcePartition, ranges: RangeSet, maxBytes: number) => Effect.Effect<Delivery | null, WireError>
}

/** Reads the source's log by offset, outside the group. */
export type SourceLog = Pick<Ordering, "logStart" | "fetch">

export interface Source<E> {
  readonly mode: "share" | "consumer"
  /** Share mode: present if the lane has to keep partition order. */
  readonly ordering?: Ordering
  /** Lets the lane drop the bytes of records that wait, and fetch them again. Without it, the lane keeps them. */
  readonly log?: SourceLog
  /** Returns an empty list if no records arrive within the source's poll timeout. */
  readonly poll: Effect.Effect<ReadonlyArray<Delivery>, E>
  /** Polls with the given timeout; 0 returns what is buffered. Absent if each poll must be acknowledged before the next. */
  readonly pollWithin?: (maxWaitMs: number) => Effect.Effect<ReadonlyArray<Delivery>, E>
  /** Waits this long and fetches the records that arrive meanwhile, in as few requests as possible. The next poll returns them. */
  readonly gather?: (waitMs: number) => Effect.Effect<void>
  /** True while a rebalance waits for in-flight records. The lane should commit instead of adding more. */
  readonly isRevoking?: () => boolean
  /**
   * Acknowledges offsets of a delivery. In share mode it completes when the broker responds. In consumer mode it commits the
   * end of the contiguous acknowledged offsets.
   */
  readonly acknowledge: (delivery: Delivery, acks: ReadonlyArray<OffsetAck>) => Effect.Effect<AckSummary, E>
  /**
   * Declares that the bytes of these unacknowledged offsets are no longer needed. A fetch buffer is reused once all its
   * offsets are acknowledged or passed to this function.
   */
  readonly releaseBytes: (delivery: Delivery, ranges: ReadonlyArray<OffsetRange>) => void
  /**
   * Stops deliveries of the partition until `resume`. In share mode, records that are already acquired keep their
   * locks.
   */
  readonly pause: (topic: string, partition: number) => Effect.Effect<void>
  readonly resume: (topic: string, partition: number) => Effect.Effect<void>
  /** Changes the subscription without disturbing the partitions that remain. */
  readonly subscribe: (topics: ReadonlyArray<string>) => Effect.Effect<void, E>
  /**
   * Hands offsets over to a transaction (KIP-1289). The consumer no longer renews their locks, acknowledges or releases
   * them. Share mode only.
   */
  readonly forget?: (delivery: Delivery, ranges: ReadonlyArray<OffsetRange>) => Effect.Effect<void>
  /** Reverses `forget` for offsets that the transaction did not take. */
  readonly keep?: (delivery: Delivery, ranges: ReadonlyArray<OffsetRange>) => Effect.Effect<void>
  /** The share group member that acquired the deliveries; null until it has joined. */
  readonly member?: () => ShareMember | null
  /** The delivery's offsets that another lane has processed, if the binding cannot know that. */
  readonly doneElsewhere?: (delivery: Delivery) => RangeSet
  /** False once the lock is lost or the partition is revoked. The lane then drops the delivery. */
  readonly owns: (delivery: Delivery) => boolean
  /**
   * False if a poll acknowledges the previous one. The lane must then not poll while it has records that are not
   * mirrored yet.
   */
  readonly pollsWhileHolding: boolean
  /** The delivery count at which the group archives a record. Infinity in consumer mode; 0 if records cannot be released. */
  readonly deliveryLimit: number
}
