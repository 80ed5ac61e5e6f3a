/** Reads transaction markers. */
import type { BatchView } from "./recordBatch.ts"
import { RecordReader } from "./varint.ts"

/** Types of control records. Others (leader change, snapshot) occur only in Kafka's metadata log. */
export const ABORT = 0
export const COMMIT = 1

/** Reads the type from a control record's key (version int16, type int16), or -1. Control batches are never compressed. */
export const controlType = (batch: BatchView): number => {
  const reader = new RecordReader(batch.recordBytes)
  try {
    reader.varint() // length
    reader.byte() // attributes
    reader.long() // timestamp delta
    reader.varint() // offset delta
    return reader.bytesOrNull("key")?.readInt16BE(2) ?? -1
  } catch {
    // Compaction can leave a control batch without its record.
    return -1
  }
}
