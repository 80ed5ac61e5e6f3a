/** A slow broker delays the check for a truncation only in its own partitions, and never prevents it. */
import "../../../kit/virtualTime.ts"
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { inWorld, listReports, readCopy } from "./truncationWorld.ts"

it("a broker that is slow to return records holds only the partitions that it leads", () =>
  inWorld(
    { "group.protocol": "consumer" },
    Effect.fnUntraced(function*(world) {
      const { east, west } = world
      // Two batches with one timestamp, so that the check must fetch the second.
      east.write("invoices", "aa")
      east.moveLeader("invoices", 0)
      yield* world.catchUp
      const slow = east.state.topics.get("invoices")!.partitions[0]!.leader
      east.faults(({ apiName, brokerId, purpose }) =>
        brokerId === slow && apiName === "Fetch" && purpose.includes("truncation")
          ? { kind: "delay", requestMs: 0, responseMs: 25_000 }
          : null
      )
      east.write("invoices", "b")
      east.write("orders", "g")
      yield* world.start
      yield* world.until(() => readCopy(world) === "abcdefg")
      assert.strictEqual(west.read("invoices"), "aa")
      yield* world.until(() => west.read("invoices") === "aab")
      assert.match(listReports(world).join("\n"), /^.*invoices-0.*could not yet be checked for a truncation.*$/)
    })
  ))

it("a leader that takes seconds for each response gets its log checked after an election", () =>
  inWorld(
    { "group.protocol": "consumer" },
    Effect.fnUntraced(function*(world) {
      const { east } = world
      yield* world.start
      yield* world.until(() => readCopy(world) === "abcdef")
      east.faults(({ apiName }) =>
        ["ListOffsets", "OffsetForLeaderEpoch"].includes(apiName)
          ? { kind: "delay", requestMs: 0, responseMs: 3_000 }
          : null
      )
      east.moveLeader("orders", 0)
      east.write("orders", "g")
      yield* world.until(() => readCopy(world) === "abcdefg")
      assert.isEmpty(listReports(world))
    })
  ))
