/** How a fetch response is divided among partitions, on an embedded cluster in virtual time. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { nextPartitionFetchBytes } from "../../../../../src/kafka/group/fetch/partitionFetchSize.ts"
import { at, passUntil, reads, world } from "../world.ts"

const MIB = 1024 * 1024

/** Reads partitions with batches of these sizes. Returns partition 0's bytes in each response after its first. */
const piecesOf = (partitions: number, sizes: ReadonlyArray<number>) =>
  Effect.gen(function*() {
    const w = yield* world({ topics: { t: partitions }, brokers: 1 }, { maxBufferedBytes: () => 16 * MIB })
    const all = Array.from({ length: partitions }, (_, n) => n)
    for (const n of all) sizes.forEach((size, offset) => w.cluster.append("t", n, [`${offset}`.padEnd(size)]))
    yield* w.group.assign(...all.map((n) => at(n)))
    for (const n of all) {
      yield* reads(w, `t-${n}`, sizes.length)
      assert.deepStrictEqual(w.seen.get(`t-${n}`)?.map(Number), [...sizes.keys()])
    }
    return w.pieces.filter(({ partition }) => partition === 0).slice(1).map(({ bytes }) => bytes)
  })

const batches = (count: number, bytes: number) => Array<number>(count).fill(bytes)

describe("a fetch response's byte limit", () => {
  it.effect("is shared among lagging partitions", () =>
    Effect.map(piecesOf(4, batches(130, 100_000)), ([, second = Infinity]) => assert.isAtMost(second, 1.1 * MIB)))

  it.effect("goes entirely to a single lagging partition", () =>
    Effect.map(piecesOf(1, batches(130, 100_000)), ([, second = 0]) => assert.isAbove(second, 3 * MIB)))

  it.effect("is not split into shares of one and a half batches when batch sizes vary", () => {
    const sizes = batches(18, 500_000).map((bytes, n) => bytes + n % 2 * 300_000)
    return Effect.map(piecesOf(4, sizes), ([, second = 0]) => assert.isAbove(second, 3 * MIB))
  })

  it.effect("is shared in whole batches when they are uniform, wasting almost no bytes", () =>
    Effect.map(piecesOf(2, batches(18, 900_000)), ([, second = 0]) => {
      assert.isAtLeast(second, 2 * 900_000)
      assert.isBelow(second, 2.1 * 900_000)
    }))

  it("allows each partition two large batches or 1 MiB of small ones, however many lag", () => {
    assert.isAtLeast(nextPartitionFetchBytes(1_000, [{ sizeInBytes: 1_100_000 }]), 2_200_000)
    assert.isAtLeast(nextPartitionFetchBytes(1_000, [{ sizeInBytes: 350_000 }]), MIB)
  })

  it.effect("lets an oversized batch through while another topic has a backlog", () =>
    Effect.gen(function*() {
      const settings = { "bootstrap.servers": "fake:1", "max.partition.fetch.bytes": 1_000 }
      const w = yield* world({ topics: { busy: 2, large: 1 } }, { settings })
      for (let n = 0; n < 100; n++) w.cluster.append("busy", 1, ["x".repeat(400)])
      w.cluster.append("large", 0, ["y".repeat(5_000)])
      yield* w.group.assign(at(0, "busy"), at(1, "busy"), at(0, "large"))
      yield* reads(w, "large-0", 1)
      const busy = w.cluster.fetched.filter(({ key }) => key === "busy-1")
      const served = w.cluster.fetched.filter(({ key }) => key === "large-0").findIndex(({ offset }) => offset === 1)
      assert.isBelow(busy[served]?.offset ?? Infinity, 10)
    }))

  it.effect("leaves room for a second response while one is queued, even if the broker's share is an odd number", () =>
    Effect.gen(function*() {
      const w = yield* world({ topics: { t: 1 } }, { maxBufferedBytes: () => 2_001 })
      for (let n = 0; n < 100; n++) w.cluster.append("t", 0, ["x".repeat(100)])
      yield* w.group.assign(at(0))
      yield* passUntil(() => w.cluster.fetched.length >= 2)
    }))
})
