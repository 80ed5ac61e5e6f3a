/**
 * Decodes batches, keeps the acquired offsets, applies the transforms and re-encodes the records. There are three paths, cheapest first:
 * - `appendParts` merges whole batches that need no change.
 * - `copyRelabelled`, the fast path, copies a record's bytes, which `patchInPlace` may have changed, and sets its topic and headers.
 * - Otherwise, `decodePart` builds a `MirrorRecord` and applies the transform chain to it.
 */
import { ProtocolError } from "../../kafka/wire/protocol/bytes.ts"
import { RawRecords } from "../../kafka/wire/batch/rawRecords.ts"
import type { Scratch } from "../../kafka/wire/batch/scratch.ts"
import { reencodingSlots } from "../../util/memoryBudget.ts"
import { type OffsetRange, rangeSet } from "../../util/offsetRanges.ts"
import {
  BatchDecoder,
  buildUnit,
  createDecoded,
  type DecodedGroup,
  getBatch,
  type PartitionBatch,
  push,
  sizeOf
} from "./decoded.ts"
import type { CopyFailure, CopyRules, CopyUnit } from "./copyUnit.ts"
import { SPLIT_GROWTH } from "./growth.ts"
import { type DeliveredBatch, type Delivery, lastOffsetOf } from "../sources/delivery.ts"
import { type BatchGroup, MAX_MERGED_BYTES, Cursor, MAX_DECOMPRESSED_MERGE_BYTES } from "./planBatches.ts"
import { at, type BatchView, crcsAreValid } from "../../kafka/wire/batch/recordBatch.ts"
import { LOOPING, type LoopCheck, type TransformChain } from "../transforms/chain.ts"
import {
  copyRecord,
  type Envelope,
  type Header,
  type MirrorRecord,
  type TransformOutcome
} from "../transforms/transform.ts"
import { yieldIfDue } from "./yieldEventLoop.ts"

const deliveryCountAt = (delivery: Delivery, offset: number): number =>
  delivery.ranges.find((range) => offset >= range.first && offset <= range.last)?.deliveryCount ?? 1

/** Returns the topic and headers that a record is written with, or null to drop it. */
type Relabel = (headers: ReadonlyArray<Header>, isTombstone: boolean) => Envelope | null

/** Takes the place of a value that is not null, which the fast path does not decode. */
const PRESENT = true

/** Returns null if the transforms need whole records. */
const makeRelabel = ({ chain, targetTopic: topic }: CopyRules): Relabel | null => {
  const onEnvelope = chain === null ? (record: Envelope) => record : chain.onEnvelope
  if (onEnvelope === undefined) return null
  // Most records have a value and no headers. They share one result, whose headers the batch writer encodes once.
  let plain: Envelope | null = null
  return (headers, isTombstone) => {
    if (isTombstone) return onEnvelope({ topic, headers, value: null })
    if (headers.length > 0) return onEnvelope({ topic, headers, value: PRESENT })
    plain ??= onEnvelope({ topic, headers, value: PRESENT })
    return plain
  }
}

/** Returns false if the record needs the chain's `apply`. */
const copyRelabelled = (
  records: RawRecords,
  relabel: Relabel,
  loopCheck: LoopCheck | undefined,
  decoded: DecodedGroup
): boolean => {
  const headers = loopCheck === undefined ? records.headers : loopCheck.admit(records)
  if (headers === "blocked") return false
  if (headers === null) decoded.looping++
  const envelope = headers === null ? null : relabel(headers, records.isTombstone)
  push(decoded.accept, records.offset)
  if (envelope === null) {
    decoded.filtered++
    return true
  }
  const { offsets, writer } = getBatch(decoded, envelope.topic, records)
  push(offsets, records.offset)
  writer.copy(records, loopCheck?.stamp(records, envelope) ?? envelope.headers)
  return true
}

/** Returns false if a record needs the chain's `apply`. The cursor is then unusable. */
const patchInPlace = (records: RawRecords, { inPlace, loopCheck }: TransformChain): boolean =>
  inPlace === undefined ||
  records.patchAll((bytes, keyAt, end) => loopCheck?.needsOriginal(records) !== true && inPlace(bytes, keyAt, end))

const keep = (decoded: DecodedGroup, offset: number, outcome: TransformOutcome, sourceBytes: number): void => {
  push(decoded.accept, offset)
  if (outcome.kind !== "keep") {
    decoded.filtered++
    return
  }
  const { offsets, writer } = getBatch(decoded, outcome.record.topic, outcome.record)
  push(offsets, offset)
  const before = writer.bytes
  writer.add(outcome.record)
  decoded.growth += writer.bytes - before - sourceBytes
}

/** The cursor's record. Its parts are slices of the cursor's bytes. */
export const readRecord = (
  records: RawRecords,
  topic: string,
  { partition, topic: sourceTopic }: Delivery
): MirrorRecord => {
  const { hasAppendTime, headers, keyAndValue: { key, value }, offset, time } = records
  return { topic, sourceTopic, partition, offset, timestamp: BigInt(time), hasAppendTime, key, value, headers }
}

/** Batches are decompressed together if at least this many fit into JOINED_BYTES. */
const MIN_JOINED = 16
const JOINED_BYTES = 64 * 1024

/**
 * Appends the pass-through batch at `from` to `decoded`, with the following ones if `mayJoin` and they are tiny. Returns
 * how many it appended.
 */
const appendParts = (
  parts: ReadonlyArray<DeliveredBatch>,
  from: number,
  mayJoin: boolean,
  { offsets, writer }: PartitionBatch,
  { accept }: DecodedGroup,
  scratch: Scratch
): number => {
  const views: Array<BatchView> = []
  for (let n = from, room = JOINED_BYTES; mayJoin && n < parts.length; n++) {
    const { view } = parts[n] as DeliveredBatch
    if ((room -= view.sizeInBytes) < 0) break
    views.push(view)
  }
  const isJoined = views.length >= MIN_JOINED && writer.appendTogether(views, scratch, MAX_DECOMPRESSED_MERGE_BYTES)
  if (!isJoined) writer.append((parts[from] as DeliveredBatch).view, scratch, MAX_DECOMPRESSED_MERGE_BYTES)
  const count = isJoined ? views.length : 1
  for (let n = from; n < from + count; n++) {
    const batch = parts[n] as DeliveredBatch
    push(offsets, batch.baseOffset, lastOffsetOf(batch))
    push(accept, batch.baseOffset, lastOffsetOf(batch))
  }
  return count
}

/** The `CopyUnit` that is being built. `finish` appends it to the delivery's units, and begins the next. */
interface UnitBuilder {
  decoded: DecodedGroup
  readonly finish: (gaps: ReadonlyArray<OffsetRange>) => Promise<void>
}

/** Decodes and transforms one batch into the builder's units. Returns early if it sets `stoppedAt`. */
const decodePart = async (
  batch: DeliveredBatch,
  acquired: ReadonlyArray<OffsetRange>,
  delivery: Delivery,
  rules: CopyRules,
  builder: UnitBuilder,
  failures: Array<CopyFailure>,
  decoder: BatchDecoder,
  fastPath: Relabel | null
): Promise<void> => {
  let { decoded } = builder
  const { allowance, chain, mergeBytes = MAX_MERGED_BYTES, targetTopic } = rules
  // Offsets of the `acquired` ranges that hold no record become gaps. `expected` is the first one in `range` that is not accounted for.
  let rangeIndex = 0
  let range = acquired[0]
  let expected = range?.first ?? 0
  let records = decoder.open(batch) ?? await decoder.openLarge(batch)
  let relabel = fastPath
  if (relabel !== null && chain !== null && !patchInPlace(records, chain)) {
    records = new RawRecords(batch.view, batch.baseOffset, decoder.scratch)
    relabel = null
  }
  let readBytes = 0
  while (records.next()) {
    const { headersAt, offset } = records
    // The record's size, measured from the previous record's headers to its own. Only the sum matters, for `growth`.
    const sourceBytes = headersAt - readBytes
    readBytes = headersAt
    while (range !== undefined && offset > range.last) {
      if (expected <= range.last) decoded.gaps.push({ first: expected, last: range.last })
      range = acquired[++rangeIndex]
      expected = range?.first ?? 0
    }
    if (range === undefined) break
    if (offset < range.first) continue
    if (offset > expected) decoded.gaps.push({ first: expected, last: offset - 1 })
    expected = offset + 1
    if (relabel !== null && copyRelabelled(records, relabel, chain?.loopCheck, decoded)) continue
    if (decoded.growth >= SPLIT_GROWTH && sizeOf(decoded) >= (mergeBytes || MAX_MERGED_BYTES)) {
      await builder.finish([])
      decoded = builder.decoded
    }
    // If the chain runs in the background, this is its outcome, or null while there is none yet. Otherwise it is undefined.
    const known = rules.outcomeAt?.(offset)
    if (known === null || failures.length === rules.maxFailures || allowance?.isUsedUp(decoded.growth) === true) {
      decoded.stoppedAt = offset
      return
    }
    if (known?.kind === "keep") {
      keep(decoded, offset, known, sourceBytes)
      continue
    }
    const original = readRecord(records, targetTopic, delivery)
    const applied = known ?? (rules.call ?? (chain as TransformChain).apply)(original)
    const outcome = applied instanceof Promise ? await applied : applied
    if (outcome === null) {
      decoded.stoppedAt = offset
      return
    }
    if (outcome === LOOPING) decoded.looping++
    if (outcome.kind === "failed") {
      failures.push({
        original: copyRecord(original),
        deliveryCount: deliveryCountAt(delivery, offset),
        transform: outcome.transform,
        retriable: outcome.retriable,
        error: outcome.error
      })
      if (rules.ordered && outcome.retriable) {
        decoded.stoppedAt = offset
        return
      }
    } else keep(decoded, offset, outcome, sourceBytes)
  }
  for (; range !== undefined; range = acquired[++rangeIndex], expected = range?.first ?? 0) {
    if (expected <= range.last) decoded.gaps.push({ first: expected, last: range.last })
  }
}

/** The maximum number of re-encoded `CopyUnit`s that other threads compress while the next batch is decoded. */
const MAX_COMPRESSING = 3

const reencodeWith = async (
  decoder: BatchDecoder,
  group: BatchGroup,
  delivery: Delivery,
  rules: CopyRules,
  failures: Array<CopyFailure>,
  units: Array<CopyUnit | Promise<CopyUnit>>
): Promise<number | null> => {
  const relabel = makeRelabel(rules)
  // The fast path does not count what it adds, which is little.
  const allowance = relabel === null && group.kind !== "pass" ? rules.allowance : undefined
  const finish = async (gaps: ReadonlyArray<OffsetRange>): Promise<void> => {
    const { decoded } = builder
    builder.decoded = createDecoded(delivery.partition, rules.placement)
    const built = buildUnit(decoded, group, delivery, gaps, rules.compression)
    const unit = allowance?.addOutput(built, decoded.growth) ?? built
    units.push(unit)
    // The caller sees a rejected promise when it awaits `units`. Until then Node must not report it as unhandled.
    unit.catch(() => {})
    // Limits the memory of the units that are being compressed. After a large batch, each one is awaited at once.
    await units.at(decoder.hasLargeSlot ? -1 : -MAX_COMPRESSING)
  }
  const builder: UnitBuilder = { decoded: createDecoded(delivery.partition, rules.placement), finish }
  const cursor = new Cursor(rangeSet(delivery.ranges))
  const codec = group.parts[0]?.view.codec
  let mayJoin = true
  for (let n = 0, count = 1; n < group.parts.length; n += count) {
    const part = group.parts[n] as DeliveredBatch
    // Uncompressed batches grow by the added headers, and by a few bytes per record for larger offset deltas.
    const isFull = codec === "none"
      ? builder.decoded.batches.length > 0 &&
        sizeOf(builder.decoded) + part.view.sizeInBytes - at.records > 1.1 * (rules.mergeBytes ?? MAX_MERGED_BYTES)
      : sizeOf(builder.decoded) >= MAX_DECOMPRESSED_MERGE_BYTES
    if (isFull) await finish([])
    if (group.kind === "pass") {
      const { decoded } = builder
      const batch = getBatch(decoded, rules.targetTopic, { key: null })
      count = appendParts(group.parts, n, mayJoin, batch, decoded, decoder.scratch)
      // After one failure, trying again at every batch would cost more than it could save.
      mayJoin = count > 1
    } else {
      allowance?.addSource(part.view.sizeInBytes)
      await decodePart(
        part,
        cursor.within(part.baseOffset, lastOffsetOf(part)),
        delivery,
        rules,
        builder,
        failures,
        decoder,
        relabel
      )
    }
    const pause = yieldIfDue(count * part.view.sizeInBytes)
    if (pause !== undefined) await pause
    if (builder.decoded.stoppedAt !== null) break
  }
  const { stoppedAt } = builder.decoded
  // The gaps between batches go into the last `CopyUnit`, because only now is it known where the copy stopped.
  await finish(group.gaps)
  return stoppedAt
}

/**
 * Re-encodes a group of batches and appends the result to `units`: one `CopyUnit`, or several if the decompressed
 * records are large. Returns `stoppedAt` as defined in `CopiedDelivery`. Rejects with ProtocolError if a batch is
 * corrupt or too large.
 */
export const reencodeGroup = async (
  group: BatchGroup,
  delivery: Delivery,
  rules: CopyRules,
  failures: Array<CopyFailure>,
  units: Array<CopyUnit | Promise<CopyUnit>>
): Promise<number | null> => {
  const slot = reencodingSlots.take()
  if (slot !== undefined) await slot
  const decoder = new BatchDecoder()
  const before = units.length
  try {
    return await reencodeWith(decoder, group, delivery, rules, failures, units)
  } finally {
    decoder.close(Promise.allSettled(units.slice(before)))
  }
}

/**
 * Merges a group of small pass-through batches and appends the result to `units`. Returns false and appends nothing if the group
 * has a single batch or a corrupt one. The caller then passes the batches through unchanged.
 */
export const mergeGroup = async (
  group: BatchGroup,
  delivery: Delivery,
  rules: CopyRules,
  units: Array<CopyUnit | Promise<CopyUnit>>
): Promise<boolean> => {
  if (group.parts.length < 2 || !crcsAreValid(group.parts.map(({ view }) => view))) return false
  const before = units.length
  try {
    await reencodeGroup(group, delivery, rules, [], units)
    return true
  } catch (error) {
    if (!(error instanceof ProtocolError)) throw error
    units.length = before
    return false
  }
}
