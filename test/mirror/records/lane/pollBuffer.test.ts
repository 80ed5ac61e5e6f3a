/** Deliveries that exceed one transaction are buffered. The lane may lose them to another member meanwhile. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import type { Delivery } from "../../../../src/mirror/records/sources/delivery.ts"
import { PollBuffer, MAX_PARTITIONS } from "../../../../src/mirror/records/lane/pollBuffer.ts"
import { delivery, rec, storedBatch } from "../../batches.ts"

describe("buffered deliveries", () => {
  it.effect("are dropped once the lane no longer owns them, and the lane polls again", () =>
    Effect.gen(function*() {
      const all: ReadonlyArray<Delivery> = Array.from({ length: MAX_PARTITIONS + 3 }, (_, partition) => ({
        ...delivery([[0, 0]], [storedBatch([rec(0)])]),
        partition
      }))
      const lost = new Set<number>()
      const buffer = new PollBuffer(({ partition }) => !lost.has(partition))
      const next = Effect.map(buffer.next(Effect.succeed(all)), (given) => given.map(({ partition }) => partition))
      assert.lengthOf(yield* next, MAX_PARTITIONS)
      lost.add(MAX_PARTITIONS + 1)
      assert.deepStrictEqual(yield* next, [MAX_PARTITIONS, MAX_PARTITIONS + 2])
      assert.lengthOf(yield* next, MAX_PARTITIONS)
      for (const { partition } of all) lost.add(partition)
      assert.lengthOf(yield* next, MAX_PARTITIONS)
    }))
})
