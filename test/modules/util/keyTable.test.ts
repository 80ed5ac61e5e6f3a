import { Effect } from "effect"
import { assert, it } from "vitest"
import { digestKey, KeyTable, NO_ROW, scanSlices, SMALL_KEYS } from "../../../src/util/keyTable.ts"

const makeColumns = (rows: number) => ({ key: new Float64Array(rows), count: new Uint8Array(rows) })
const digests = Array.from({ length: 3_000 }, (_, key) => digestKey(Buffer.from(`key ${key}`)))

const addAll = (table: KeyTable<"key" | "count">) => {
  for (const [key, digest] of digests.entries()) {
    const row = table.add(digest)
    if (row === NO_ROW) continue
    table.columns.key[row] = key
    table.columns.count[row]!++
  }
}

it("keeps each key's row while the table grows", () => {
  const table = new KeyTable(makeColumns)
  addAll(table)
  assert.deepStrictEqual(digests.map((digest) => table.columns.key[table.find(digest)]), [...digests.keys()])
  assert.strictEqual(table.find(digestKey(Buffer.from("another"))), NO_ROW)
})

for (const maxKeys of [3_000, 2_999, 100]) {
  it(`puts every key in one slice with all its updates, with room for ${maxKeys}`, () => {
    const found: Array<number> = []
    let slices = 0
    Effect.runSync(scanSlices(makeColumns, maxKeys, (table) =>
      Effect.sync(() => {
        addAll(table)
        addAll(table)
        slices++
        assert.isAtMost(table.size, maxKeys)
        assert.isTrue(table.columns.count.subarray(0, table.size).every((count) => count === 2))
        found.push(...table.columns.key.subarray(0, table.size))
      })))
    assert.deepStrictEqual(found.toSorted((a, b) => a - b), [...digests.keys()])
    assert.strictEqual(slices === 1, maxKeys === digests.length)
  })
}

const many = Array.from({ length: SMALL_KEYS + 1_000 }, (_, key) => digestKey(Buffer.from(`${key}`)))

it("has one large table at a time, and reads the others' keys at most once more", async () => {
  let large = 0
  const scan = Effect.fnUntraced(function*(table: KeyTable<"key" | "count">) {
    for (const digest of many) table.add(digest)
    const isLarge = Number(table.size > SMALL_KEYS)
    assert.isAtMost(large += isLarge, 1)
    yield* Effect.yieldNow
    large -= isLarge
    return table.size
  })
  const scanAll = scanSlices(makeColumns, Infinity, scan)
  const sizes = await Effect.runPromise(Effect.all([scanAll, scanAll, scanAll], { concurrency: 3 }))
  assert.deepStrictEqual(sizes.map(({ length }) => length), [1, 2, 2])
  for (const ofScan of sizes) assert.strictEqual(ofScan.reduce((a, b) => a + b), many.length)
  assert.lengthOf(await Effect.runPromise(scanAll), 1)
})

it("takes the slot for its reads before that for a large table, so that neither holder waits for the other", () => {
  const events: Array<string> = []
  const readSlot = { isTaken: () => events.includes("slot"), take: Effect.sync(() => void events.push("slot")) }
  const scan = (table: KeyTable<"key" | "count">) =>
    Effect.sync(() => {
      for (const digest of many) table.add(digest)
      events.push("scan")
    })
  Effect.runSync(scanSlices(makeColumns, Infinity, scan, readSlot))
  assert.deepStrictEqual(events, ["scan", "slot", "scan"])
})
