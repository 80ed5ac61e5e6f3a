import { assert, describe, it } from "@effect/vitest"
import { ReplayRecord, ReplayStartRecord } from "../../../src/flow/state/commandRecords.ts"
import { SourceGapRecord } from "../../../src/flow/state/storedGaps.ts"
import { applyReplays } from "../../../src/offsets/generations.ts"
import { findNextLostCopy, hasPassedLostCopies, listUnreadLostCopies } from "../../../src/offsets/lostCopies.ts"
import { exactRun } from "../../../src/offsets/run.ts"
import { between } from "../../../src/util/offsetRanges.ts"
import { atTarget, makeMap, makeSnapshot, requestAt, TOPIC } from "./snapshots.ts"

const NO_EVIDENCE = { current: 0, syncedFrom: null, staleOffset: null }

/** Offsets 0 to 99 were copied to 1000 to 1099. Then the source was truncated to 90, and the flow began a replay. */
const truncate = ({ replayStart = 1_100, targetStart = 0 } = {}) => {
  const lost = { from: 90, to: 100 }
  const stored = [
    SourceGapRecord.make([TOPIC.source, TOPIC.sourceId, "0", "truncated"], {
      ...lost,
      records: 10,
      earlierRecords: 0,
      message: "",
      isAccepted: false,
      turn: 0,
      foundAtMs: 0,
      generation: 0
    }),
    ReplayRecord.make([TOPIC.sourceId, "0"], { ...lost, generation: 1, requested: "90", earlierTargetId: "id" }),
    ReplayStartRecord.make([TOPIC.sourceId, "0", "1"], { targetId: "id", targetOffset: replayStart })
  ]
  const records = new Map(stored.map(([key, value]) => [key, value!]))
  const map = makeMap(exactRun(0, 100, 1_000))
  applyReplays(map, records)
  const snapshot = makeSnapshot(map, { records })
  return { ...snapshot, target: { ...snapshot.target, starts: atTarget(targetStart) } }
}

describe("the copies of offsets 90 to 99, which the source has lost,", () => {
  it.each([
    { position: 90, evidence: {}, unreadFrom: 1_090, next: 1_090 },
    { position: 91, evidence: {}, unreadFrom: 1_090, next: Infinity },
    { position: 90, evidence: { current: 1_093 }, unreadFrom: 1_093, next: 1_093 },
    { position: 90, evidence: { current: 1_100 }, unreadFrom: 1_100, next: Infinity },
    { position: 90, evidence: { syncedFrom: 95 }, unreadFrom: 1_095, next: 1_095 },
    { position: 90, evidence: { staleOffset: 97 }, unreadFrom: 1_097, next: 1_097 },
    { position: 89, evidence: { staleOffset: 97 }, unreadFrom: 1_090, next: 1_090 }
  ])(
    "are unread from $unreadFrom by a group at $position with $evidence",
    ({ evidence, next, position, unreadFrom }) => {
      const given = [truncate(), requestAt(position), { ...NO_EVIDENCE, ...evidence }] as const
      assert.deepStrictEqual(listUnreadLostCopies(...given), between(unreadFrom, 1_100))
      assert.strictEqual(findNextLostCopy(...given), next)
    }
  )

  it.each([[{ targetStart: 1_098 }, 1_098], [{ replayStart: 0 }, 1_100]])(
    "count only while the target has them (%j)",
    (target, from) => {
      assert.deepStrictEqual(listUnreadLostCopies(truncate(target), requestAt(90), NO_EVIDENCE), between(from, 1_100))
    }
  )

  it.each([[90, 1_099, false], [91, 1_099, true], [91, 1_100, false]])(
    "were passed by a group at %i on the source and %i on the target: %s",
    (position, current, hasPassed) => {
      assert.strictEqual(hasPassedLostCopies(truncate(), requestAt(position), current), hasPassed)
    }
  )

  it.each([[1_099, 1], [1_100, 0]])(
    "with the target's log start at %i take %i entries of the map",
    (start, entries) => {
      const { map } = truncate()
      const copy = map.copy()
      map.pruneSuperseded(atTarget(start))
      assert.lengthOf([...map.superseded], entries)
      assert.lengthOf([...copy.superseded], 1)
    }
  )
})
