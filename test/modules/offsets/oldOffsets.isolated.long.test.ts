/** Failovers of consumers whose offsets are older than the runs that the offset map keeps in memory. */
import "../../kit/testSetup.ts"
import { inVirtualTime } from "../../kit/virtualTime.ts"
import { Effect } from "effect"
import { assert, describe, it, vi } from "vitest"
import type * as Compaction from "../../../src/offsets/compaction.ts"
import { historyTopicName } from "../../../src/offsets/historyTopic.ts"
import { unseen } from "../mirror/unseen.ts"
import { listCodes, makeRecoveryWorld } from "../commands/recoveryWorld.ts"

vi.mock("../../../src/offsets/compaction.ts", async (original) => {
  const { makeCompaction } = await original<typeof Compaction>()
  const { compactingAlways, TINY_BUDGET } = await import("./memoryHistory.ts")
  return {
    makeCompaction: (options: Compaction.CompactionOptions) =>
      makeCompaction({ ...options, budget: TINY_BUDGET, topic: compactingAlways(options.topic) })
  }
})

type World = Effect.Success<ReturnType<typeof makeRecoveryWorld>>

const findHistory = ({ west }: World) => [...west.state.topics.keys()].find((name) => name.includes("_history_"))

/** Mirrors each record in its own transaction. The next start compacts the map. */
const mirrorAndCompact = Effect.fnUntraced(
  function*(world: World, letters: string, isCompacted = () => findHistory(world) !== undefined) {
    const { east, start, until, west } = world
    yield* Effect.scoped(Effect.gen(function*() {
      yield* start
      for (const letter of letters) {
        east.write("orders", letter)
        yield* until(() => west.read("orders").endsWith(letter))
      }
    }))
    yield* Effect.scoped(Effect.andThen(start, until(isCompacted)))
  }
)

const makeOldWorld = Effect.tap(makeRecoveryWorld(), (world) => mirrorAndCompact(world, "defghijkl"))

describe("an offset in a merged range", () => {
  it("is synced exactly, and translated exactly while the source is down", () =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, east, run, west } = yield* makeOldWorld
      yield* east.consumeThrough("app", "orders", "f")
      yield* catchUp
      east.stopBroker(1)
      yield* run("promote --force")
      assert.strictEqual(west.unread("app", "orders"), "ghijkl")
      const { json: [row] } = yield* run("offsets translate --topic orders --partition 0 --offset 9")
      assert.strictEqual(west.read("orders", row.targetOffset), "jkl")
    })))

  it("causes no finding and passes verify after both clusters have deleted older records", () =>
    inVirtualTime(Effect.gen(function*() {
      const { east, run, shortenRetention, west } = yield* makeOldWorld
      yield* east.consumeThrough("app", "orders", "f")
      shortenRetention("orders")
      east.expireBefore("orders", "e")
      west.expireBefore("orders", "f")
      yield* run("verify --incremental")
      const { flows: [{ partitions: [verified] }] } = yield* run("verify --incremental")
      assert.strictEqual(verified.earlier.records, "fghijkl".length)
      const codes = listCodes(yield* run("promote"))
      assert.isEmpty(codes.filter((code) => ["group-rereads", "unread-records"].includes(code)))
      assert.strictEqual(west.unread("app", "orders"), "ghijkl")
    })))

  it("stays exact for a stopped group if the history is lost, and is early for another", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeRecoveryWorld()
      const { east, run, west } = world
      yield* east.consumeThrough("app", "orders", "b")
      yield* mirrorAndCompact(world, "defghijkl")
      west.remove(findHistory(world)!)
      assert.notInclude(listCodes(yield* run("promote --dry-run")), "group-rereads")
      yield* east.consumeThrough("slow", "orders", "g")
      assert.isAbove((yield* run("promote --dry-run", 1)).find("group-rereads", "slow").records ?? 0, 0)
    })))

  it("is reported as early if no ACL covers the history topic, and a failover still works", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeRecoveryWorld([], { name: "flow" })
      const { log, run, west } = world
      west.faults(unseen(west, historyTopicName("flow")))
      yield* mirrorAndCompact(world, "defghijkl", () => log.some((line) => line.includes("history cannot be stored")))
      const { json: [row] } = yield* run("offsets translate --topic orders --partition 0 --offset 6", 1)
      assert.isAbove(row.readAgain, 0)
      yield* run("promote")
      assert.strictEqual(west.unread("app", "orders"), "defghijkl")
      // A topic that is hidden may exist, so `retire` cannot finish.
      yield* run("retire --flow flow --yes", 1)
    })))

  it("is translated back exactly, and retire deletes the history", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeOldWorld
      const { east, run, west } = world
      yield* run("promote")
      yield* west.consumeThrough("app", "orders", "f")
      const { json: [{ flow }] } = yield* run("offsets translate --group app --reverse --commit")
      assert.strictEqual(east.unread("app", "orders"), "ghijkl")
      yield* run(`retire --flow ${flow} --yes`)
      assert.isUndefined(findHistory(world))
    })))

  it("is synced exactly by the reverse flow", () =>
    inVirtualTime(Effect.gen(function*() {
      const { east, run, start, until, west } = yield* makeOldWorld
      yield* run("promote")
      yield* run("reverse")
      west.write("orders", "W")
      yield* west.consumeThrough("app", "orders", "f")
      yield* start
      yield* until(() => east.unread("app", "orders") === "ghijklW")
    })))

  it("is not held before the flow's own copies after a cut, and the flow can be reversed", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeRecoveryWorld()
      const { catchUp, east, run, west } = world
      yield* catchUp
      yield* run("promote")
      yield* run("resume")
      yield* mirrorAndCompact(world, "defghijkl")
      yield* east.consumeThrough("app", "orders", "j")
      yield* run("promote")
      assert.strictEqual(west.unread("app", "orders"), "kl")
      yield* run("reverse")
    })))
})
