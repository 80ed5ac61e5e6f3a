import { assert, describe, it } from "@effect/vitest"
import * as fc from "fast-check"
import type { FetchSummary, PartitionBytes } from "../../../../src/share/requests/laggingPartitions.ts"
import { PartitionRotation } from "../../../../src/share/requests/partitionRotation.ts"
import { partitionKey, type TopicIdPartition } from "../../../../src/share/shareSession.ts"

const MAX_BYTES = 8_000

/** The sizes of each partition's unfetched batches. */
type Logs = Map<string, Array<number>>

const partitionsOf = (count: number): ReadonlyMap<string, TopicIdPartition> =>
  new Map(Array.from({ length: count }, (_, partition) => {
    const at = { topicId: "t", partition }
    return [partitionKey(at), at]
  }))

/** Responds like Kafka: even shares of the byte limit, whole batches only, and the first batch whatever its size. */
const fetch = (logs: Logs, asked: ReadonlyMap<string, TopicIdPartition>): ReadonlyArray<PartitionBytes> => {
  const given: Array<PartitionBytes> = []
  for (const key of asked.keys()) {
    const log = logs.get(key) ?? []
    const [batchBytes = 0] = log
    let bytes = 0
    while (log[0] !== undefined && (bytes + log[0] <= MAX_BYTES / asked.size || given.length + bytes === 0)) {
      bytes += log.shift() as number
    }
    if (bytes > 0) given.push({ key, bytes, batchBytes })
  }
  return given
}

const responseOf = (given: ReadonlyArray<PartitionBytes>, locked: ReadonlySet<string> = new Set()): FetchSummary => ({
  returned: given,
  locked,
  maxBytes: MAX_BYTES
})

/** The monotonic time of a fetch when fetches run back to back. */
const timeOf = (fetches: number): number => 20 * fetches

/** Counts the fetches needed to drain all partitions, and the longest run of empty ones. */
const drain = (logs: Logs) => {
  const ready = partitionsOf(logs.size)
  const portions = new PartitionRotation()
  let [fetches, empty, mostEmpty] = [0, 0, 0]
  while ([...logs.values()].some((log) => log.length > 0)) {
    const asked = portions.next(ready, timeOf(fetches))
    const given = fetch(logs, asked.partitions)
    portions.onResponse(ready, asked, responseOf(given), timeOf(fetches))
    fetches++
    empty = given.length === 0 ? empty + 1 : 0
    mostEmpty = Math.max(mostEmpty, empty)
    assert.isBelow(fetches, 10_000)
  }
  return { fetches, mostEmpty }
}

const logsOf = (logs: ReadonlyArray<ReadonlyArray<number>>): Logs => {
  const keys = [...partitionsOf(logs.length).keys()]
  return new Map(logs.map((log, n) => [keys[n] as string, [...log]]))
}

/** Runs 1,200 fetches against a constant backlog. Counts batches per partition, partial fetches and empty fetches. */
const steadily = (count: number, logOf: (partition: number) => ReadonlyArray<number>) => {
  const ready = partitionsOf(count)
  const busy = [...ready].filter(([, { partition }]) => logOf(partition).length > 0)
  const portions = new PartitionRotation()
  const found = { batches: Array<number>(count).fill(0), parts: 0, empty: 0 }
  for (let fetches = 0; fetches < 1_200; fetches++) {
    const asked = portions.next(ready, timeOf(fetches))
    const logs = new Map(busy.map(([key, { partition }]) => [key, [...logOf(partition)]]))
    const given = fetch(logs, new Map([...ready].filter(([key]) => asked.partitions.has(key))))
    portions.onResponse(ready, asked, responseOf(given), timeOf(fetches))
    for (const { batchBytes, bytes, key } of given) {
      const n = ready.get(key)?.partition ?? 0
      found.batches[n] = (found.batches[n] ?? 0) + bytes / batchBytes
    }
    if (asked.isPartial) found.parts++
    if (given.length === 0) found.empty++
  }
  return found
}

describe("partition rotation", () => {
  it("requests all partitions when there are a few dozen with small batches", () => {
    const logs = logsOf(Array.from({ length: 32 }, () => Array.from({ length: 200 }, () => 100)))
    assert.deepStrictEqual(drain(logs), { fetches: 100, mostEmpty: 0 })
  })

  it("requests only as many partitions as their batches fit, so a response has several batches", () => {
    // 640 batches, of which 20 fit in a response.
    const logs = logsOf(Array.from({ length: 64 }, () => Array.from({ length: 10 }, () => 400)))
    assert.isBelow(drain(logs).fetches, 50)
  })

  it("soon returns to long-polling all partitions when only one has records", () => {
    const logs = logsOf([...Array.from({ length: 999 }, () => []), Array.from({ length: 50 }, () => 1_000)])
    assert.isAtMost(drain(logs).mostEmpty, 8)
  })

  it.for([10, 64, 320])(
    "starves none of %i partitions whose batches exceed their share next to busy ones",
    (count) => {
      const ready = partitionsOf(count)
      const large = [...ready.keys()][5]
      const portions = new PartitionRotation()
      for (let fetches = 0, waited = 0; fetches < 500; fetches++) {
        const logs = logsOf(Array.from({ length: count }, (_, n) => Array<number>(50).fill(n === 5 ? 1_000 : 16)))
        const asked = portions.next(ready, timeOf(fetches))
        // The client does not control which partition a broker reads first.
        const given = fetch(logs, new Map([...ready].filter(([key]) => asked.partitions.has(key))))
        portions.onResponse(ready, asked, responseOf(given), timeOf(fetches))
        waited = given.some(({ key }) => key === large) ? 0 : waited + 1
        assert.isBelow(waited, 140)
      }
    }
  )

  it.for([[1, 4], [5, 4], [1, 500], [5, 500]] as const)(
    "gives the response to %i lagging partitions among a thousand idle ones, with batches of %i",
    ([busy, batch]) => {
      // Enough to fill 50 responses.
      const log = Array<number>(50 * MAX_BYTES / batch / busy).fill(batch)
      const logs = logsOf(Array.from({ length: 1_000 }, (_, n) => n % 200 === 7 && n < 200 * busy ? log : []))
      assert.isBelow(drain(logs).fetches, 110)
    }
  )

  it.for([4, 500])("serves a quiet partition soon while another lags permanently, with batches of %i", (batch) => {
    const ready = partitionsOf(1_000)
    const [busy, quiet] = [[...ready.keys()][7], [...ready.keys()][3]] as [string, string]
    const portions = new PartitionRotation()
    for (let fetches = 0, waited = 0; fetches < 300; fetches++) {
      const asked = portions.next(ready, timeOf(fetches))
      const logs = new Map([[busy, Array<number>(MAX_BYTES).fill(batch)]])
      portions.onResponse(ready, asked, responseOf(fetch(logs, asked.partitions)), timeOf(fetches))
      waited = asked.partitions.has(quiet) ? 0 : waited + 1
      if (fetches > 50) assert.isAtMost(timeOf(waited), 300)
    }
  })

  it("delays a quiet partition by only a few fetches when fetches are infrequent", () => {
    const ready = partitionsOf(1_000)
    const [busy, quiet] = [[...ready.keys()][7], [...ready.keys()][3]] as [string, string]
    const portions = new PartitionRotation()
    for (let fetches = 0, waited = 0; fetches < 300; fetches++) {
      const asked = portions.next(ready, 1_000 * fetches)
      const logs = new Map([[busy, Array<number>(50).fill(500)]])
      portions.onResponse(ready, asked, responseOf(fetch(logs, asked.partitions)), 1_000 * fetches)
      waited = asked.partitions.has(quiet) ? 0 : waited + 1
      if (fetches > 50) assert.isBelow(waited, 6)
    }
  })

  it("keeps fetching lagging partitions that are short of locks, and still serves quiet ones", () => {
    const ready = partitionsOf(1_000)
    const keys = [...ready.keys()]
    const busy = [7, 207, 407, 607].map((n) => keys[n] as string)
    const portions = new PartitionRotation()
    const found = { batches: 0, others: 0, longestWait: 0 }
    let logs: Logs = new Map()
    for (let fetches = 0, waited = 0; fetches < 800; fetches++) {
      // Each has locks for ten batches; a transaction frees them all.
      if (fetches % 8 === 0) logs = new Map(busy.map((key) => [key, Array<number>(10).fill(450)]))
      const locked = new Set(busy.filter((key) => (logs.get(key)?.length ?? 0) < 10))
      const asked = portions.next(ready, timeOf(fetches))
      const given = fetch(logs, asked.partitions)
      portions.onResponse(ready, asked, responseOf(given, locked), timeOf(fetches))
      waited = asked.partitions.has(keys[3] as string) ? 0 : waited + 1
      if (fetches < 160) continue
      found.batches += given.reduce((sum, { bytes }) => sum + bytes / 450, 0)
      if (asked.of !== "behind") found.others++
      found.longestWait = Math.max(found.longestWait, waited)
    }
    // Of 640 fetches and 3,200 batches.
    assert.isAbove(found.batches, 3_100)
    assert.isBelow(found.others, 64)
    assert.isAtMost(timeOf(found.longestWait), 300)
  })

  it("serves each partition in turn when all are busy with large batches", () => {
    const { batches } = steadily(200, () => [950, 950])
    assert.isBelow(Math.max(...batches), 2 * Math.min(...batches))
  })

  it("does not dedicate fetches to a partition with an occasional large batch", () => {
    const ready = partitionsOf(1_000)
    const keys = [...ready.keys()]
    const portions = new PartitionRotation()
    const logs: Logs = new Map()
    for (let fetches = 0; fetches < 200; fetches++) {
      if (fetches % 10 === 0) logs.set(keys[3 * fetches] as string, [200])
      const asked = portions.next(ready, timeOf(fetches))
      assert.notStrictEqual(asked.of, "behind")
      portions.onResponse(ready, asked, responseOf(fetch(logs, asked.partitions)), timeOf(fetches))
    }
  })

  it("keeps requesting all partitions when each fetch finds a record in a different one", () => {
    const ready = partitionsOf(1_000)
    const portions = new PartitionRotation()
    for (const [fetches, key] of [...ready.keys()].slice(0, 50).entries()) {
      const asked = portions.next(ready, timeOf(fetches))
      assert.isFalse(asked.isPartial)
      portions.onResponse(ready, asked, responseOf([{ key, bytes: 7, batchBytes: 7 }]), timeOf(fetches))
    }
  })

  it("serves two lagging partitions with large batches fairly when a third always comes first", () => {
    const { batches } = steadily(12, (n) => n === 3 ? [16] : n === 1 || n === 5 ? Array<number>(9).fill(1_000) : [])
    assert.isAbove(batches[5] ?? 0, (batches[1] ?? 0) / 2)
  })

  it("rarely narrows the fetch for a caught-up partition whose batches nearly fill a share", () => {
    assert.isBelow(steadily(1_000, (n) => n === 3 ? [5] : []).parts, 300)
  })

  it("rarely omits the only non-empty partitions when locks limit their responses", () => {
    assert.isBelow(steadily(32, (n) => n < 3 ? [100, 100] : []).empty, 30)
  })

  it("does not waste nearly a batch of space in each share", () => {
    // 3,000 batches, of which 61 fit in a response.
    const logs = logsOf(Array.from({ length: 60 }, () => Array.from({ length: 50 }, () => 130)))
    assert.isBelow(drain(logs).fetches, 60)
  })

  it("returns records within a few fetches for any batch sizes", async () => {
    const sizes = fc.array(fc.array(fc.integer({ min: 1, max: 2 * MAX_BYTES }), { maxLength: 10 }), {
      minLength: 1,
      maxLength: 100
    })
    await fc.assert(fc.property(sizes, (all) => {
      const { mostEmpty } = drain(logsOf(all))
      // One of them may be a probe of silent partitions.
      assert.isAtMost(mostEmpty, Math.ceil(Math.log2(all.length)) + 2)
    }))
  })
})
