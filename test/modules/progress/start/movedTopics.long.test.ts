/** An operator moves a topic between two flows that have both run, with the steps of docs/guides/operating.md. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { alterGroupOffsets } from "../../../../src/kafka/admin/groups.ts"
import type { Plain } from "../../../kit/configFile.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { listCodes, makeRecoveryWorld } from "../../commands/recoveryWorld.ts"

const SHARE = { "group.protocol": "share" }
const AT_LEAST_ONCE = { ...SHARE, "delivery.guarantee": "at-least-once" }
const WITH_MAP = {
  "in share mode": SHARE,
  "at-least-once": AT_LEAST_ONCE,
  "in consumer mode": { "group.protocol": "consumer" }
}

/** Flow "old" has mirrored abc of "orders", and flow "other" has mirrored "logs". Group "slow" has read a. */
const makeWorld = Effect.fnUntraced(function*(settings: Plain) {
  const world = yield* makeRecoveryWorld(["logs"], settings)
  const { catchUp, configure, east } = world
  const select = (name: string, ...topics: Array<string>) => configure({ name, "group.id": name, topics })
  const tool = yield* east.cluster("tool")
  const kind = settings["group.protocol"] === "share" ? "share" : "consumer"
  const setOffset = (group: string, offset: number) =>
    alterGroupOffsets(tool, group, kind, [{ topic: "orders", partition: 0, offset, metadata: "" }])
  yield* east.consumeThrough("slow", "orders", "a")
  yield* Effect.andThen(select("old", "orders"), catchUp)
  yield* Effect.andThen(select("other", "logs"), catchUp)
  yield* setOffset("other", 3)
  yield* select("other", "logs", "orders")
  east.write("orders", "d")
  return { ...world, select, setOffset }
})

describe("a lagging group in a moved topic", () => {
  itVirtual("keeps its synced offset under a new flow too", () =>
    Effect.gen(function*() {
      const { catchUp, configure, run, west } = yield* makeWorld(SHARE)
      yield* Effect.andThen(configure({ name: "new" }), catchUp)
      yield* run("promote --allow group-rereads")
      assert.strictEqual(west.unread("slow", "orders"), "bcd")
    }))

  itVirtual("is ahead if it has read on in the copy", () =>
    Effect.gen(function*() {
      const { catchUp, run, west } = yield* makeWorld(SHARE)
      yield* west.consumeThrough("slow", "orders", "b")
      yield* catchUp
      assert.include(listCodes(yield* run("promote --allow group-rereads", 1)), "group-ahead")
    }))

  itVirtual("is rewound if it was reset on the source", () =>
    Effect.gen(function*() {
      const { catchUp, run, setOffset, west } = yield* makeWorld({ "group.protocol": "consumer" })
      yield* setOffset("slow", 0)
      yield* catchUp
      yield* run("promote --allow group-rereads")
      assert.strictEqual(west.unread("slow", "orders"), "abcd")
    }))

  itVirtual("raises no risk once it has caught up", () =>
    Effect.gen(function*() {
      const { catchUp, east, run, west } = yield* makeWorld(SHARE)
      yield* east.consumeThrough("slow", "orders", "d")
      yield* catchUp
      yield* run("promote")
      assert.strictEqual(west.unread("slow", "orders"), "")
    }))
})

describe("a topic that is moved to a flow which has run before", () => {
  for (const [name, settings] of Object.entries(WITH_MAP)) {
    itVirtual(`continues at the group's offsets, and can be promoted, ${name}`, () =>
      Effect.gen(function*() {
        const { catchUp, run, west } = yield* makeWorld(settings)
        yield* run("check")
        yield* catchUp
        yield* catchUp
        assert.strictEqual(west.read("orders"), "abcd")
        // The offsets of the other flow's copies translate only approximately.
        yield* run("promote --allow group-rereads")
        assert.strictEqual(west.unread("slow", "orders"), "bcd")
      }))

    itVirtual(
      `is refused by its first flow, which would duplicate the other's copies, ${name}`,
      () =>
        Effect.gen(function*() {
          const { catchUp, east, run, select, setOffset, west } = yield* makeWorld(settings)
          yield* catchUp
          east.write("orders", "e")
          yield* setOffset("old", 4)
          yield* select("old", "orders")
          assert.include(JSON.stringify((yield* run("check", 1)).json), "flow other has mirrored")
          yield* Effect.flip(catchUp)
          yield* setOffset("new", 4)
          yield* Effect.andThen(select("new", "orders"), catchUp)
          assert.strictEqual(west.read("orders"), "abcde")
        })
    )
  }

  for (const [name, settings] of Object.entries({ "with the ledger": SHARE, "without it": AT_LEAST_ONCE })) {
    itVirtual(`still gets the records that the group passes later, ${name}`, () =>
      Effect.gen(function*() {
        const { catchUp, east, setOffset, west } = yield* makeWorld(settings)
        yield* catchUp
        east.write("orders", "ef")
        yield* setOffset("other", 6)
        yield* catchUp
        assert.strictEqual(west.read("orders"), "abcdef")
      }))

    itVirtual(`gets only new records under a new target name, ${name}`, () =>
      Effect.gen(function*() {
        const { catchUp, configure, run, west } = yield* makeWorld(settings)
        yield* configure({ "topic.mapping": { orders: "sales" } })
        assert.include(JSON.stringify((yield* run("check")).json), "target-partly-empty")
        yield* catchUp
        assert.strictEqual(west.read("sales"), "d")
      }))
  }

  itVirtual(
    "waits for the operator if a client has written to the copy, and then continues in the running flow",
    () =>
      Effect.gen(function*() {
        const { log, run, start, until, west } = yield* makeWorld(SHARE)
        west.write("orders", "x")
        yield* start
        yield* until(() => log.some((line) => line.includes("--pass-over")))
        yield* run("resume --topic orders --pass-over")
        yield* until(() => west.read("orders").endsWith("d"))
        assert.strictEqual(west.read("orders"), "abcxd")
      })
  )
})
