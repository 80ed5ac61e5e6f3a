/**
 * A summary of a partition's records, to compare the target with what the producer sent. Fill.java computes the same sum.
 * It ignores order, so that releases that did not keep order in share mode can be measured too.
 */
import { crc32 } from "node:zlib"

export interface Digest {
  count: number
  /** The sum of each record's timestamp and the CRC-32 of its key and value, as a 32-bit integer. */
  sum: number
}

export const addRecord = (digest: Digest, key: Buffer | string, value: Buffer, timestamp: number): void => {
  digest.count++
  digest.sum = (digest.sum + crc32(value, crc32(key)) + timestamp) | 0
}

/** Throws unless every partition has the records that were sent. */
export const assertSameRecords = (sent: ReadonlyArray<Digest>, found: ReadonlyArray<Digest>): void => {
  if (!sent.some(({ count }) => count > 0)) throw new Error("the source has no records")
  for (const [index, expected] of sent.entries()) {
    const { count = 0, sum = 0 } = found[index] ?? {}
    if (count !== expected.count) {
      throw new Error(`partition ${index} has ${expected.count} records on the source and ${count} on the target`)
    }
    if (sum !== expected.sum) throw new Error(`partition ${index} has different records on the target`)
  }
}
