/** A batch's CRC: updated after a header change, and computed in full. */
import { updateCrc32c, crc32c } from "../../../src/kafka/wire/batch/crc32c.ts"
import { batchOf, type MicroCase } from "../microCase.ts"

const KB = 1024
const name = (bytes: number): string => bytes < KB * KB ? `${bytes / KB} KB` : `${bytes / KB / KB} MB`

/** A header rewrite changes 36 bytes. */
const carry = (bytesAfter: number): MicroCase => ({
  name: `carry a CRC over ${name(bytesAfter)}`,
  warmUp: 5000,
  operations: 2000,
  prepare: () => {
    const difference = Buffer.from(Array.from({ length: 36 }, (_, n) => n * 7))
    return (n) => updateCrc32c(n, difference, bytesAfter)
  }
})

const whole = (bytes: number, operations: number): MicroCase => ({
  name: `CRC of ${name(bytes)}`,
  warmUp: operations,
  operations,
  prepare: () => {
    const records = batchOf(2 * bytes / KB, KB, "none").subarray(0, bytes)
    return () => crc32c(records)
  }
})

export const cases: ReadonlyArray<MicroCase> = [
  carry(16 * KB),
  carry(KB * KB),
  whole(16 * KB, 1000),
  whole(KB * KB, 10)
]
