/** Opens a group of batches, collects their records by target partition, and compresses them into a `CopyUnit`. */
import type { OffsetRange } from "../../util/offsetRanges.ts"
import { BatchWriter } from "../../kafka/wire/batch/batchWriter.ts"
import { RawRecords, type Time } from "../../kafka/wire/batch/rawRecords.ts"
import { at, type Codec } from "../../kafka/wire/batch/recordBatch.ts"
import { Scratch } from "../../kafka/wire/batch/scratch.ts"
import type { DeliveredBatch, Delivery } from "../sources/delivery.ts"
import { type CopyUnit, type Output, toOutputOffsets } from "./copyUnit.ts"
import { choosePartition, findPartitionCount, type KeyPlacement } from "./placement.ts"
import type { BatchGroup } from "./planBatches.ts"
import { BatchTooLarge, LARGE_BATCH_BYTES } from "../../kafka/wire/batch/compression.ts"
import { largeBatchSlots, reencodingSlots } from "../../util/memoryBudget.ts"
import { pinHiddenClass } from "../../util/pinHiddenClass.ts"

/** Adds offsets to ascending ranges. */
export const push = (ranges: Array<{ first: number; last: number }>, first: number, last = first): void => {
  const before = ranges[ranges.length - 1]
  if (before !== undefined && before.last + 1 === first) before.last = last
  else ranges.push({ first, last })
}

/**
 * Unused scratch buffers. Each batch that is being read or built needs its own, because other lanes run while one awaits an
 * asynchronous transform. A flow that places by key builds a small batch for each target partition, so the limit is in bytes.
 */
const idle: Array<Scratch> = []
let idleBytes = 0
const MAX_IDLE_BYTES = 16 * 1024 * 1024

const takeScratch = (): Scratch => {
  const scratch = idle.pop() ?? new Scratch()
  idleBytes -= scratch.capacity
  return scratch
}

const releaseScratch = (scratch: Scratch): void => {
  scratch.done()
  if (idleBytes + scratch.capacity > MAX_IDLE_BYTES) return
  idleBytes += scratch.capacity
  idle.push(scratch)
}

/** The batch being built for one target partition. */
export interface PartitionBatch {
  readonly topic: string
  readonly partition: number
  readonly placedAmong: number | undefined
  readonly scratch: Scratch
  readonly writer: BatchWriter
  /** The source offsets of its records. */
  readonly offsets: Array<{ first: number; last: number }>
}

interface TopicBatches {
  /** The partition count by which keys are placed. It is read once, so that a key cannot change its partition within a group. */
  readonly placedAmong: number | undefined
  readonly byPartition: Map<number, PartitionBatch>
}

/** The result so far of decoding a `BatchGroup`. */
export interface DecodedGroup {
  readonly sourcePartition: number
  readonly placement: KeyPlacement | undefined
  /** Offsets that hold no record, inside batches. */
  readonly gaps: Array<OffsetRange>
  readonly accept: Array<{ first: number; last: number }>
  readonly batches: Array<PartitionBatch>
  readonly byTopic: Map<string, TopicBatches>
  filtered: number
  looping: number
  /** The bytes that transforms have added to the records. */
  growth: number
  stoppedAt: number | null
}

export const createDecoded = (sourcePartition: number, placement: KeyPlacement | undefined): DecodedGroup => ({
  sourcePartition,
  placement,
  accept: [],
  gaps: [],
  batches: [],
  byTopic: new Map(),
  filtered: 0,
  looping: 0,
  growth: 0,
  stoppedAt: null
})

const addTopic = ({ byTopic, placement }: DecodedGroup, topic: string): TopicBatches => {
  const added = { placedAmong: placement && findPartitionCount(placement, topic), byPartition: new Map() }
  byTopic.set(topic, added)
  return added
}

/** The batch for a record's target partition. The record's key is read only if the flow places records by key. */
export const getBatch = (
  decoded: DecodedGroup,
  topic: string,
  record: { readonly key: Buffer | null }
): PartitionBatch => {
  const { placement, sourcePartition } = decoded
  const { byPartition, placedAmong } = decoded.byTopic.get(topic) ?? addTopic(decoded, topic)
  const partition = placement === undefined || placedAmong === undefined
    ? sourcePartition
    : choosePartition(placement.partitioner, record.key, sourcePartition, placedAmong)
  const found = byPartition.get(partition)
  if (found !== undefined) return found
  const scratch = takeScratch()
  const added: PartitionBatch = {
    topic,
    partition,
    placedAmong,
    scratch,
    writer: new BatchWriter(scratch),
    offsets: []
  }
  byPartition.set(partition, added)
  decoded.batches.push(added)
  return added
}

/** Compression can enlarge a batch, and so make the target reject a record that the source has accepted. */
const compressIfSmaller = async (writer: BatchWriter, codec: Codec): Promise<Buffer> => {
  const compressed = await writer.finishAsync(codec)
  return compressed.length < at.records + writer.bytes ? compressed : writer.finish("none")
}

export const buildUnit = async (
  { accept, filtered, looping, gaps: inside, batches, stoppedAt }: DecodedGroup,
  group: BatchGroup,
  delivery: Delivery,
  gaps: ReadonlyArray<OffsetRange>,
  compression: Codec = "none"
): Promise<CopyUnit> => {
  const codec = group.parts[0]?.view.codec ?? "none"
  const needsCompression = compression !== "none" && codec === "none"
  const outputs: Array<Output> = []
  let oldest: Time | null = null
  let newest: Time | null = null
  const source = { topic: delivery.topic, topicId: delivery.topicId, partition: delivery.partition }
  for (const { offsets, partition, placedAmong, scratch, topic, writer } of batches) {
    outputs.push({
      source,
      topic,
      partition,
      ...placedAmong !== undefined && { placedAmong },
      bytes: await (needsCompression ? compressIfSmaller(writer, compression) : writer.finishAsync(codec)),
      ownsBuffer: true,
      recordCount: writer.count,
      offsets: toOutputOffsets(offsets)
    })
    if (oldest === null || writer.oldest < oldest) oldest = writer.oldest
    if (newest === null || writer.newest > newest) newest = writer.newest
    releaseScratch(scratch)
  }
  const end = stoppedAt ?? Infinity
  return {
    accept,
    gaps: [...inside, ...gaps.filter(({ last }) => last < end)].sort((a, b) => a.first - b.first),
    outputs,
    filtered,
    looping,
    records: outputs.reduce((sum, output) => sum + output.recordCount, 0),
    bytes: outputs.reduce((sum, output) => sum + output.bytes.length, 0),
    oldestTimestamp: BigInt(oldest ?? 0),
    newestTimestamp: BigInt(newest ?? 0)
  }
}

export const sizeOf = ({ batches }: DecodedGroup): number => {
  let size = 0
  for (const { writer } of batches) size += writer.bytes
  return size
}

/** Opens the batches of one group for re-encoding. Its creator passes it one of the `reencodingSlots`. */
export class BatchDecoder {
  readonly scratch = takeScratch()
  #hasLargeSlot = false

  /** True once it has exchanged its slot for the one for large batches. */
  get hasLargeSlot(): boolean {
    return this.#hasLargeSlot
  }

  /** Returns null if the batch needs `openLarge`. */
  open({ baseOffset, view }: DeliveredBatch): RawRecords | null {
    try {
      return new RawRecords(view, baseOffset, this.scratch, this.hasLargeSlot ? undefined : LARGE_BATCH_BYTES)
    } catch (error) {
      if (this.hasLargeSlot || !(error instanceof BatchTooLarge)) throw error
      return null
    }
  }

  /** Waits for the slot for large batches, and keeps it until `close`. */
  async openLarge({ baseOffset, view }: DeliveredBatch): Promise<RawRecords> {
    this.scratch.done()
    this.#hasLargeSlot = true
    reencodingSlots.release()
    await largeBatchSlots.take()
    return new RawRecords(view, baseOffset, this.scratch)
  }

  /** The slot is held until the output is `compressed`. */
  close(compressed: Promise<unknown>): void {
    releaseScratch(this.scratch)
    void compressed.then((this.#hasLargeSlot ? largeBatchSlots : reencodingSlots).release)
  }
}
pinHiddenClass(new BatchDecoder())
