/** Finding keys whose tombstones were cleaned before they were mirrored, from plain data. */
import { Effect } from "effect"
import { assert, describe, it } from "vitest"
import { type CompactedTopic, isCheckExpired, renewCheck } from "../../../../src/sync/configs/tombstones.ts"
import { compareLogs, type KeyedLogs, type ReadLog } from "../../../../src/sync/keys/compareLogs.ts"

/** Each letter is a record with that key; a capital is its tombstone. The timestamp is the offset. */
const toLog = (letters: string, partition = 0): ReadLog => (visit) =>
  Effect.sync(() =>
    [...letters].forEach((letter, offset) => {
      const key = letter.toLowerCase()
      const value = key === letter ? Buffer.from("value") : null
      visit([{ offset, timestamp: BigInt(offset), key: Buffer.from(key), value, headers: [] }], partition)
    })
  )

const DEFAULTS = { isProcessed: () => false, isTargetOnly: () => false, maxKeys: 100 }

const compare = (source: string, target: string, options: Partial<KeyedLogs> = {}) => {
  const logs = { readSource: toLog(source), readTarget: toLog(target), ...DEFAULTS }
  const { deleted, pendingSinceMs } = Effect.runSync(compareLogs({ ...logs, ...options }))
  return [deleted.map(({ key }) => String(key)).sort().join(""), pendingSinceMs]
}

describe("the comparison of keys", () => {
  it("finds the keys that are alive only on the target", () =>
    assert.deepStrictEqual(compare("az", "abcCdDd"), ["bd", Infinity]))

  it("dates the oldest tombstone that is still to be mirrored", () =>
    assert.deepStrictEqual(compare("ABaC", "abc"), ["", 1]))

  it("counts a key whose last source record is a processed tombstone", () =>
    assert.deepStrictEqual(compare("ABaC", "abc", { isProcessed: (_, offset) => offset < 3 }), ["b", 3]))

  it("keeps a key that has a value in any source partition", () => {
    const readSource: ReadLog = (visit) => Effect.andThen(toLog("aBC", 0)(visit), toLog("AbC", 1)(visit))
    assert.deepStrictEqual(compare("", "abc", { readSource, isProcessed: () => true }), ["c", Infinity])
  })

  it("leaves out the records that the source never had", () =>
    assert.deepStrictEqual(compare("", "abac", { isTargetOnly: ({ offset }) => offset >= 2 }), ["ab", Infinity]))

  it("finds a key in each partition that has it, also if only an earlier one has its value", () => {
    const readTarget: ReadLog = (visit) => Effect.andThen(toLog("abcC", 0)(visit), toLog("AbC", 1)(visit))
    const logs = { readSource: toLog(""), readTarget, ...DEFAULTS }
    const { deleted } = Effect.runSync(compareLogs(logs))
    assert.deepStrictEqual(deleted.map(({ key, partition }) => `${key}${partition}`), ["a0", "b0", "a1", "b1"])
  })

  it("has the same result if the keys do not fit in memory", () =>
    assert.deepStrictEqual(compare("acegiK", "abcdefghijkl", { maxKeys: 2 }), ["bdfhjl", 5]))
})

describe("the check of a topic's tombstones", () => {
  const HOUR = 3_600_000
  const check = { turn: 0, atMs: 0, ends: [5], deletedKeys: 0, tombstoneMs: 24 * HOUR }
  const names = { source: "users", sourceId: "id", target: "users", partitions: 1 }
  const readAt = (hours: number, end: number): CompactedTopic => ({
    ...names,
    tombstoneMs: 24 * HOUR,
    retentionMs: Infinity,
    readAtMs: hours * HOUR,
    ends: [end],
    check
  })

  it("expires after delete.retention.ms, unless the topic has not grown", () => {
    const topics = [readAt(23, 9), readAt(24, 9), readAt(100, 5)]
    assert.deepStrictEqual(topics.map((topic) => isCheckExpired(topic, topic.readAtMs)), [false, true, false])
  })

  it("keeps the earlier delete.retention.ms after that is raised, until it is renewed", () => {
    const raisedAt = (hours: number) => ({ ...readAt(hours, 9), tombstoneMs: 1_000 * HOUR })
    assert.isTrue(isCheckExpired(raisedAt(25), 25 * HOUR))
    assert.isNull(renewCheck(raisedAt(200), raisedAt(200)))
    assert.strictEqual(renewCheck(raisedAt(6), raisedAt(5))?.tombstoneMs, 1_000 * HOUR)
  })

  it("advances to the time up to which the flow has mirrored", () =>
    assert.deepStrictEqual(renewCheck(readAt(6, 12), readAt(5, 9)), { ...check, atMs: 5 * HOUR, ends: [9] }))

  it("is not renewed by a flow that catches up too late", () => assert.isNull(renewCheck(readAt(25, 9), readAt(5, 9))))
})
