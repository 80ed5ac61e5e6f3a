/** Computes the records that the target should hold, with the same transforms and provenance header as a lane. */
import { Effect } from "effect"
import { type RangeReadOptions, readRange } from "../../kafka/group/fetch/rangeReader.ts"
import { removeProvenance } from "../../topics/provenanceHeader.ts"
import { failUnlessDropped, LOOPING } from "../../mirror/transforms/chain.ts"
import type { TransformOutcome } from "../../mirror/transforms/transform.ts"
import { contains } from "../../util/offsetRanges.ts"
import type { Rec } from "../../kafka/wire/batch/records.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import type { MappedRecords } from "../../sync/schemas/idCheck.ts"
import type { ComparedRange, TargetRange } from "./ranges.ts"

export interface ExpectedVisitor {
  /**
   * `record.offset` is the source offset. `loopedBack`: the record came through the target cluster, which may hold it in
   * another topic.
   */
  readonly keep: (targetTopic: string, record: Rec, loopedBack: boolean) => void
  /** Receives each source record that a transform dropped or failed on. */
  readonly skip?: (record: Rec, outcome: Exclude<TransformOutcome, { readonly kind: "keep" }>) => void
}

/** Each record is transformed and hashed. */
export const CHUNK_RECORDS = 1_000

/** True if the flow had not processed this offset when the comparison started, or it is past `--to`. */
export const isUnprocessed = (range: ComparedRange, offset: number): boolean =>
  offset >= range.to || contains(range.unprocessed, offset)

/** True if the target may lack this record. */
export const isOptional = (range: ComparedRange, offset: number): boolean =>
  isUnprocessed(range, offset) || (range.skipped !== undefined && contains(range.skipped, offset))

const visit = (outcome: TransformOutcome, original: Rec, visitor: ExpectedVisitor): void => {
  if (outcome.kind !== "keep") return visitor.skip?.(original, outcome)
  const { headers, key, timestamp, topic, value } = outcome.record
  visitor.keep(topic, { offset: original.offset, timestamp, key, value, headers }, false)
}

/** A failed record is reported as it is in `sourceRecords`, because the dead-letter topic has those bytes. */
const visitTransformed = (
  { chain, origins, partition, targetClusterId, targetTopic, topic: sourceTopic }: ComparedRange,
  { failures, records }: MappedRecords,
  visitor: ExpectedVisitor,
  sourceRecords = records
): void | Promise<void> => {
  if (chain === null) {
    for (const record of records) {
      const failure = failures?.get(record)
      if (failure === undefined) visitor.keep(targetTopic, record, false)
      else visit(failure, record, visitor)
    }
    return
  }
  const outcomes = records.map((record, i) => {
    const origin = origins?.read(sourceRecords[i] as Rec)
    if (origin?.path.some((id) => id === targetClusterId) === true) return LOOPING
    const headers = origin?.kind === "inherited" ? removeProvenance(record.headers) : record.headers
    const [input, failure] = [{ ...record, headers, topic: targetTopic, sourceTopic, partition }, failures?.get(record)]
    return failure === undefined ? chain.apply(input) : failUnlessDropped(chain, input, failure)
  })
  const visitAll = (resolved: ReadonlyArray<TransformOutcome>): void => {
    for (const [i, outcome] of resolved.entries()) {
      if (outcome === LOOPING) visitor.keep(targetTopic, records[i] as Rec, true)
      else visit(outcome, (outcome.kind === "failed" ? sourceRecords : records)[i] as Rec, visitor)
    }
  }
  return outcomes.some((outcome) => outcome instanceof Promise)
    ? Promise.all(outcomes).then(visitAll)
    : visitAll(outcomes as ReadonlyArray<TransformOutcome>)
}

/** Visits the records in offset order. Returns a promise only if a transform is asynchronous or the flow mirrors schemas. */
export const visitExpected = (
  range: ComparedRange,
  records: ReadonlyArray<Rec>,
  visitor: ExpectedVisitor
): void | Promise<void> =>
  range.mapIds?.(range.topic, records, (offset) => !isOptional(range, offset))
    .then((mapped) => visitTransformed(range, mapped, visitor, records)) ??
    visitTransformed(range, { records }, visitor)

/** Reads [from, to) of a source partition and visits its records. Fails as `readRange` does. */
export const readExpected = (
  source: RangeReadOptions,
  range: ComparedRange,
  visitor: ExpectedVisitor
): Effect.Effect<void, WireError> =>
  readRange(source, { ...range, chunkRecords: CHUNK_RECORDS }, (records) => {
    const done = visitExpected(range, records, visitor)
    return done instanceof Promise ? done.then(() => true) : true
  })

/** Reads [from, to) of a partition, or of each that the range joins, without transforms. */
export const readActual = (
  reading: RangeReadOptions,
  range: ComparedRange | TargetRange,
  onRecord: (record: Rec) => void
): Effect.Effect<void, WireError> => {
  if ("parts" in range && range.parts !== undefined) {
    const readPart = (part: TargetRange) =>
      readActual(reading, part, (record) => onRecord({ ...record, offset: record.offset + (part.shift ?? 0) }))
    return Effect.forEach(range.parts, readPart, { discard: true })
  }
  return readRange(reading, { ...range, chunkRecords: CHUNK_RECORDS }, (records) => {
    for (const record of records) onRecord(record)
    return true
  })
}
