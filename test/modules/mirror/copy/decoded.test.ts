import { assert, it } from "vitest"
import { createDecoded, getBatch } from "../../../../src/mirror/copy/decoded.ts"

it("takes memory for the records of a unit, and not for each of its target partitions", () => {
  const decoded = createDecoded(0, { partitioner: "key", countPartitions: () => 5_000 })
  for (let n = 0; n < 5_000; n++) {
    const record = { key: Buffer.from(`customer-${n}`), value: Buffer.alloc(100), timestamp: 0n, headers: [] }
    getBatch(decoded, "copy", record).writer.add(record)
  }
  assert.isAbove(decoded.batches.length, 3_000)
  // Up to 16 MiB are left from earlier units.
  assert.isBelow(decoded.batches.reduce((bytes, { scratch }) => bytes + scratch.capacity, 0), 20 * 1024 * 1024)
})
