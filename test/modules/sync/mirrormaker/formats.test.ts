/** MirrorMaker 2's formats: the bytes that its own classes (connect-mirror-client 4.3.1) write. */
import { assert, describe, it } from "vitest"
import { findLatestOffsetSync } from "../../../../src/sync/mirrormaker/tasks.ts"
import { checkpointsTopic, offsetSyncsTopic } from "../../../../src/topics/naming.ts"
import {
  checkpointRecord,
  heartbeatRecord,
  type EmittedRecord,
  offsetSyncRecord
} from "../../../../src/sync/mirrormaker/formats.ts"
import { exactRun } from "../../../../src/offsets/run.ts"
import { Runs } from "../../../../src/offsets/runs.ts"

const hex = ({ key, value }: EmittedRecord) => ({ key: key.toString("hex"), value: value.toString("hex") })

describe("MirrorMaker 2's formats", () => {
  it("encode a heartbeat", () => {
    assert.deepStrictEqual(hex(heartbeatRecord("src", "dst", 1_700_000_000_000)), {
      key: "00037372630003647374",
      value: "00000000018bcfe56800"
    })
  })
  it("encode a checkpoint", () => {
    const at = { group: "g1", topic: "src.t1", partition: 3, upstream: 42, downstream: 7, metadata: "" }
    assert.deepStrictEqual(hex(checkpointRecord(at)), {
      key: "0002673100067372632e743100000003",
      value: "0000000000000000002a00000000000000070000"
    })
  })
  it("encode an offset sync", () => {
    assert.deepStrictEqual(hex(offsetSyncRecord({ topic: "t1", partition: 3, upstream: 42, downstream: 7 })), {
      key: "0002743100000003",
      value: "000000000000002a0000000000000007"
    })
  })
  it("name the internal topics", () => {
    assert.strictEqual(checkpointsTopic("east", "."), "east.checkpoints.internal")
    assert.strictEqual(offsetSyncsTopic("west", "."), "mm2-offset-syncs.west.internal")
    assert.strictEqual(offsetSyncsTopic("west", "_"), "mm2-offset-syncs_west_internal")
  })
  it("use an offset sync only if every record after it on the source is after it on the target", () => {
    const runs = new Runs()
    for (const run of [exactRun(0, 10, 0), exactRun(10, 10, 30), exactRun(20, 10, 20)]) runs.add(run)
    const at = { topic: "t", partition: 0 }
    assert.deepStrictEqual(findLatestOffsetSync(runs, 100, at), { ...at, upstream: 29, downstream: 29 })
    assert.deepStrictEqual(findLatestOffsetSync(runs, 25, at), { ...at, upstream: 9, downstream: 9 })
    assert.isNull(findLatestOffsetSync(runs, 5, at))
  })
})
