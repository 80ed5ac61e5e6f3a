/** Without the source, `promote --force` still reports what the flow knew. */
import { assert, describe, it } from "vitest"
import { Effect } from "effect"
import { controlTopicName } from "../../../../src/flow/control/controlLog.ts"
import { LeaderHeartbeatRecord, VerdictRecord } from "../../../kit/controlRecords.ts"
import { listCodes, makeRecoveryWorld } from "../recoveryWorld.ts"
import { inVirtualTime } from "../../../kit/virtualTime.ts"

describe("promote --force", () => {
  const testOnStandby = Effect.fnUntraced(function*() {
    const world = yield* makeRecoveryWorld()
    yield* world.east.consumeThrough("slow", "orders", "a")
    yield* world.catchUp
    yield* world.west.consumeThrough("slow", "orders", "c")
    yield* world.catchUp
    return world
  })

  it("names a group that was ahead at the last sync, and the offset from which it skips nothing", () =>
    inVirtualTime(Effect.gen(function*() {
      const { run, west } = yield* testOnStandby()
      for (const line of ["promote --force --dry-run", "promote --force", "promote --force"]) {
        const { message } = (yield* run(line)).find("group-ahead", "slow")
        assert.strictEqual(west.read("orders", Number(/orders-0 from offset (\d+)/.exec(message)[1])), "bc")
      }
    })))

  it("does not name it once it was rewound", () =>
    inVirtualTime(Effect.gen(function*() {
      const { follow, run } = yield* testOnStandby()
      yield* follow((yield* run("promote --dry-run", 1)).find("group-ahead", "slow"))
      assert.notInclude(listCodes(yield* run("promote --force")), "group-ahead")
    })))

  it("does not name it once it has read as far on the source", () =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, east, run } = yield* testOnStandby()
      yield* east.consumeThrough("slow", "orders", "c")
      yield* catchUp
      assert.notInclude(listCodes(yield* run("promote --force")), "group-ahead")
    })))

  it("reports another release's unknown risk as not checked, and leaves out its unknown note", () =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, config, run, west } = yield* makeRecoveryWorld()
      yield* catchUp
      const { name } = config().flows[0]
      const subject = { kind: "flow", name } as const
      const shared = { subject, records: null, remedies: [], outcome: "reported", allow: null } as const
      const stored = [
        LeaderHeartbeatRecord.make([], { atMs: 0, isCurrent: true, checkedAtMs: null, groupsSyncedAtMs: null }),
        VerdictRecord.make(
          [],
          [
            // Release 0.12.0 stores this note for a flow that prepares no failover.
            { ...shared, code: "failover-unplanned", severity: "note", message: "an old note" },
            { ...shared, code: "of-a-later-release", severity: "risk", message: "a new risk" }
          ]
        )
      ]
      for (const [key, value] of stored) west.append(controlTopicName(name), 0, [{ key, value }])
      const { findings } = yield* run("promote --force --dry-run")
      const recalled = findings.filter(({ message }) => /an old note|a new risk/.test(message))
      assert.deepStrictEqual(recalled.map(({ code, message }) => [code, message]), [["not-checked", "a new risk"]])
    })))

  it("counts the records of a failback in a partition's last timestamp", () =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, run, west } = yield* makeRecoveryWorld()
      yield* catchUp
      for (const line of ["promote", "reverse"]) yield* run(line)
      west.write("orders", "x")
      const written = new Date(Number(west.log("orders", 0).batches.at(-1).view.maxTimestamp))
      for (const line of ["promote --to east", "reverse"]) yield* run(line)
      const { flows } = yield* run("promote --to west --force")
      assert.strictEqual(flows[0].partitions[0].lastTimestamp, written.toJSON())
    })))
})
