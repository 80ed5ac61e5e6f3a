/**
 * The result of copying a delivery: `CopyUnit`s (source offsets that are acknowledged together) and their output
 * batches.
 */
import { fromOffsets, type OffsetRange, type RangeSet, size } from "../../util/offsetRanges.ts"
import type { Codec } from "../../kafka/wire/batch/recordBatch.ts"
import type { SourcePartition } from "../../kafka/wire/partitionName.ts"
import type { Outgoing } from "../../txn/producer/produceState.ts"
import type { KeyPlacement } from "./placement.ts"
import type { LocatedRecord, MirrorRecord, TransformOutcome } from "../transforms/transform.ts"
import type { TransformChain } from "../transforms/chain.ts"
import type { GrowthAllowance } from "./growth.ts"

/** A record for the dead-letter topic, with the cause. */
export interface DeadLetter {
  readonly record: LocatedRecord
  readonly sourceTopic: string
  /** As fetched, because the topic may have been recreated since. */
  readonly sourceTopicId: string
  /** Kafka Connect's stage names: a transform failed, or the target rejected the record. */
  readonly stage: "TRANSFORMATION" | "TASK_PUT"
  /** The transform's or the error's name. */
  readonly executor: string
  readonly error: Error
  readonly atMs: number
  /** The size of the batch in which the target rejected the record. */
  readonly rejectedBytes?: number
}

/** One record batch for one target partition. */
export interface Output extends Outgoing {
  /** Set for mirrored records, whose offsets can be translated. Absent for dead-letter records. */
  readonly source?: SourcePartition
  /** Set for a batch of dead-letter records. */
  readonly letters?: readonly [DeadLetter, ...ReadonlyArray<DeadLetter>]
  /** Set if its keys chose the partition: the topic's partition count at that time. */
  readonly placedAmong?: number
  /** The buffer was allocated for this output alone, so it is freed after the commit. */
  readonly ownsBuffer?: true
  readonly recordCount: number
  /** The source offsets of the records, in order. A number is the first of consecutive offsets. */
  readonly offsets: number | ReadonlyArray<number>
}

/** The source offset of the n-th record of an output. */
export const sourceOffset = (output: Output, n: number): number =>
  typeof output.offsets === "number" ? output.offsets + n : output.offsets[n] ?? -1

/** The source offsets of an output's records. */
export const sourceOffsetsOf = ({ offsets, recordCount }: Output): ReadonlyArray<OffsetRange> =>
  typeof offsets === "number"
    ? [{ first: offsets, last: offsets + recordCount - 1 }]
    : offsets.map((offset) => ({ first: offset, last: offset }))

/** Converts ascending, disjoint ranges to the form of `Output.offsets`. */
export const toOutputOffsets = (ranges: ReadonlyArray<OffsetRange>): Output["offsets"] => {
  const [only] = ranges
  if (ranges.length === 1 && only !== undefined) return only.first
  const offsets: Array<number> = []
  for (const { first, last } of ranges) for (let offset = first; offset <= last; offset++) offsets.push(offset)
  return offsets
}

/** Source offsets that are acknowledged together, and only after all their outputs are written. */
export interface CopyUnit {
  /** Offsets to accept once the target has acknowledged every output. Ascending and disjoint. */
  readonly accept: ReadonlyArray<OffsetRange>
  /** Offsets that hold no record. */
  readonly gaps: ReadonlyArray<OffsetRange>
  readonly outputs: ReadonlyArray<Output>
  /** Records that a transform dropped. */
  readonly filtered: number
  /** How many of those were dropped to prevent a loop. */
  readonly looping?: number
  /** The total records and compressed bytes of all outputs. */
  readonly records: number
  readonly bytes: number
  /** The only output is a source batch that was not decoded. */
  readonly passesThrough?: true
  /** The oldest and newest record timestamps, in milliseconds since the epoch; 0 without outputs. */
  readonly oldestTimestamp: bigint
  readonly newestTimestamp: bigint
}

/** Offsets whose records are left out of the target topic. */
export const makeUnitWithoutOutput = (accept: RangeSet): CopyUnit => ({
  accept,
  gaps: [],
  outputs: [],
  filtered: size(accept),
  records: 0,
  bytes: 0,
  oldestTimestamp: 0n,
  newestTimestamp: 0n
})

/** A record on which a transform failed. */
export interface CopyFailure {
  readonly original: MirrorRecord
  readonly deliveryCount: number
  readonly transform: string
  readonly retriable: boolean
  readonly error: Error
}

export const failedOffsetsOf = (failures: ReadonlyArray<CopyFailure>): RangeSet =>
  fromOffsets(failures.map(({ original }) => original.offset))

export interface CopiedDelivery {
  readonly units: ReadonlyArray<CopyUnit>
  readonly failures: ReadonlyArray<CopyFailure>
  /**
   * The offset of the first record without an outcome, past `maxFailures` or `allowance` or, in an ordered flow, to retry. No
   * record at or after it was copied. null if `units` and `failures` cover the whole delivery.
   */
  readonly stoppedAt: number | null
}

export interface CopyRules {
  /** The target topic of the delivery's topic, before transforms. */
  readonly targetTopic: string
  /** null if the flow has no transforms. */
  readonly chain: TransformChain | null
  /** Absent if a record keeps its partition number. */
  readonly placement?: KeyPlacement | undefined
  /** The codec for uncompressed batches. A compressed batch keeps its own. Default: "none". */
  readonly compression?: Codec
  /** True if partition order must be preserved. A retriable failure then stops the copy. */
  readonly ordered: boolean
  /** Present if the chain is called in the background. The copy stops at the first record that has no outcome yet. */
  readonly outcomeAt?: (offset: number) => TransformOutcome | null
  /** Takes the place of the chain's `apply`. The copy stops at the first record for which it returns null. */
  readonly call?: (record: MirrorRecord) => TransformOutcome | null | Promise<TransformOutcome | null>
  /** The copy stops after this many failed records, because each takes much more memory than in its batch. */
  readonly maxFailures?: number
  /** The copy stops once this is used up. Default: transforms may add any amount. */
  readonly allowance?: GrowthAllowance | undefined
  /** The maximum size of a merged batch, in bytes. 0 disables merging. Default: `MAX_MERGED_BYTES`. */
  readonly mergeBytes?: number
  /** The most records in a merged batch. Default: any number. */
  readonly mergeRecords?: number
  /** True if the target takes a batch at little cost, so that only tiny ones are worth merging. */
  readonly isBatchCheap?: boolean
}
