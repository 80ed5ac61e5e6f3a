/** The messages about groups in the log and in /status. */
import { assert, describe, it } from "@effect/vitest"
import type { GroupOffset } from "../../../src/sync/groups/groupOffset.ts"
import { describeGroupStates } from "../../../src/sync/groups/groupMessages.ts"

const row = (state: GroupOffset["state"], partition = 0): GroupOffset => ({
  group: "app",
  kind: "consumer",
  topic: "orders",
  partition,
  position: 1,
  targetTopic: "elsewhere",
  targetPartition: 2,
  targetPosition: 1,
  exact: true,
  targetCurrent: null,
  targetCommitted: null,
  metadata: "",
  hasUnsafeMetadata: false,
  ahead: null,
  unmirroredRecords: 0,
  state,
  reason: "because",
  firstOffset: false
})
const said = (...rows: ReadonlyArray<GroupOffset>) =>
  describeGroupStates(rows, new Set(["failed", "unmapped"])).map(({ message }) => message)

describe("a group's message", () => {
  it("names the target partition if the commit was rejected, even in a topic that a transform chose", () => {
    assert.deepStrictEqual(said(row("failed"), row("active")), [
      "group app cannot be synced to the target: because (elsewhere-2)"
    ])
  })

  it("names no partition if the group's offsets are unknown", () => {
    assert.deepStrictEqual(said({ ...row("failed"), topic: "", partition: -1 }), [
      "group app cannot be synced to the target: because"
    ])
  })

  it("names the source partition if there is no translated offset yet, or counts several", () => {
    assert.deepStrictEqual(said(row("unmapped")), ["group app has no translated offset: because (orders-0)"])
    assert.deepStrictEqual(said(row("unmapped"), row("unmapped", 1)), [
      "group app has no translated offset: because (2 partitions)"
    ])
  })
})
