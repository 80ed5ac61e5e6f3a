import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { readRange } from "../../../../../src/kafka/group/fetch/rangeReader.ts"
import { BUDGET_BYTES, openMemoryShare } from "../../../../../src/util/memoryBudget.ts"
import { makeEmbedded } from "../../../../kit/embedded/embedded.ts"
import { passing } from "../../../../kit/passing.ts"

const COUNT = 20
const VALUE_BYTES = 100_000

it.effect("a reader takes fewer records at once while many others share the process's memory", () =>
  Effect.gen(function*() {
    const embedded = yield* makeEmbedded()
    const at = { topic: "orders", topicId: embedded.createTopic("orders").id, partition: 0 }
    for (let n = 0; n < COUNT; n++) embedded.append("orders", 0, [{ value: "v".repeat(VALUE_BYTES) }])
    const cluster = yield* embedded.cluster("east")
    const reading = { cluster, purpose: "test", maxBytes: 4_000_000, committed: true, onProgress: () => {} }
    const listChunks = Effect.suspend(() => {
      const counts: Array<number> = []
      const read = readRange(reading, { ...at, from: 0, to: COUNT }, (records) => counts.push(records.length) > 0)
      return Effect.as(passing(read), counts)
    })
    assert.deepStrictEqual(yield* listChunks, [COUNT])

    const others = 100
    for (const share of yield* Effect.replicateEffect(openMemoryShare(), others)) share.fetched(BUDGET_BYTES, true, 0)
    const counts = yield* listChunks
    assert.strictEqual(counts.reduce((sum, count) => sum + count), COUNT)
    assert.isAtMost(Math.max(...counts) * VALUE_BYTES, BUDGET_BYTES / others / 4)
  }))
