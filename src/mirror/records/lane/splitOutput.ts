/** Splits an output batch in two. */
import { ProtocolError } from "../../../kafka/wire/protocol/bytes.ts"
import { encodeBatch, iterateRecords, type Rec } from "../../../kafka/wire/batch/records.ts"
import type { BatchView } from "../../../kafka/wire/batch/recordBatch.ts"
import type { Output } from "../copy/copyUnit.ts"

/**
 * Halves a rejected output, to find the record that caused the rejection. The batch may also be too large although each
 * record fits. Returns null for a single record.
 */
export const splitOutput = (output: Output, batch: BatchView): readonly [Output, Output] | null => {
  if (output.recordCount < 2) return null
  if (batch.recordCount < 2) {
    throw new ProtocolError({ what: `a batch of ${output.recordCount} records decodes to ${batch.recordCount}` })
  }
  const middle = batch.recordCount >> 1
  const part = (records: Iterable<Rec>, from: number, to: number): Output => ({
    ...(output.source === undefined ? {} : { source: output.source }),
    topic: output.topic,
    partition: output.partition,
    bytes: encodeBatch(records, { codec: batch.codec }),
    recordCount: to - from,
    offsets: typeof output.offsets === "number" ? output.offsets + from : output.offsets.slice(from, to)
  })
  return [
    part(iterateRecords(batch).take(middle), 0, middle),
    part(iterateRecords(batch).drop(middle), middle, batch.recordCount)
  ]
}
