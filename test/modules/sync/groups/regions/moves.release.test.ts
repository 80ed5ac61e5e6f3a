/** An application moves between two regions that share a topic's name. */
import { assert, describe } from "@effect/vitest"
import { Effect, Exit, Scope } from "effect"
import { itVirtual } from "../../../../kit/virtualTime.ts"
import { listCodes, runProgram } from "../../../commands/recoveryWorld.ts"
import { transaction } from "../../../mirror/transaction.ts"
import { keepProducing, makeRegionWorld, otherOf, type Region, type RegionOptions, TOPIC } from "./regionWorld.ts"

const SITES: ReadonlyArray<RegionOptions> = [
  { files: 1, mode: "consumer" },
  { files: 1, mode: "share" },
  { files: 2, mode: "consumer" },
  { files: 2, mode: "share" }
]

const listCauses = (flows) =>
  flows.flatMap(({ summary }) => summary.causes.map(({ evidence, headline }) => [headline, evidence?.message]))

describe("promote --group", () => {
  itVirtual.each(SITES)(
    "moves a group there and back under traffic, and counts its rereads (%j)",
    (site) =>
      Effect.gen(function*() {
        const world = yield* makeRegionWorld(site)
        yield* Effect.andThen(world.start, world.start)
        const read: Array<string> = []
        let counted = 0
        let home: Region = "east"
        yield* Effect.scoped(Effect.gen(function*() {
          yield* keepProducing(world)
          for (let moves = 0; moves < 4; moves++) {
            for (let polls = 0; polls < 5; polls++) {
              read.push(...yield* Effect.delay(world[home].consume("ledger", 9), "2 seconds"))
            }
            home = otherOf(home)
            counted += yield* world.move("ledger", home)
            const given = world[home].offsets("ledger")
            yield* Effect.sleep("5 seconds")
            assert.deepStrictEqual(world[home].offsets("ledger"), given)
          }
        }))
        yield* world.settle
        read.push(...yield* world[home].consume("ledger"))
        assert.sameMembers([...new Set(read)], world.east.values())
        assert.isAtMost(read.length - new Set(read).size, counted)
      })
  )

  itVirtual.each(SITES)(
    "needs no acceptance for a group that has caught up, and leaves a healthy site (%j)",
    (site) =>
      Effect.gen(function*() {
        const world = yield* makeRegionWorld(site)
        const { east, west } = world
        east.produce(3)
        west.produce(2)
        const status = yield* world.start
        yield* world.settle
        yield* transaction(west.embedded, TOPIC, "aborted", false)
        yield* transaction(west.embedded, TOPIC, "committed", true)
        yield* world.settle
        yield* east.consume("ledger")
        yield* Effect.sleep("70 seconds")
        assert.deepStrictEqual(listCauses(yield* status), [])
        const { flows } = yield* world.run("east", "promote --group ledger --to west")
        assert.isTrue(flows.some(({ groupMove }) => groupMove?.isDone))
        assert.deepStrictEqual(west.unread("ledger"), [])
        const later = [...east.produce(), ...west.produce()]
        yield* world.settle
        assert.sameMembers(yield* west.consume("ledger"), later)
        yield* Effect.sleep("70 seconds")
        assert.deepStrictEqual(east.unread("ledger"), [])
        assert.deepStrictEqual(listCauses(yield* status), [])
        const repeated = yield* world.run("east", "promote --group ledger --to west")
        assert.deepStrictEqual(repeated.flows.flatMap(({ groupMove }) => groupMove?.earlier ?? []), ["ledger"])
      })
  )

  itVirtual("stops for rereads that the operator has not accepted, and without --to", () =>
    Effect.gen(function*() {
      const world = yield* makeRegionWorld()
      const [ofEast, ofWest] = [world.east.produce(3), world.west.produce(2)]
      yield* world.start
      yield* world.settle
      assert.sameMembers(yield* world.east.consume("ledger", 3), ofEast)
      const refused = yield* world.run("east", "promote --group ledger --to west", 1)
      assert.strictEqual(refused.find("group-rereads", "ledger").records, ofEast.length)
      assert.include(JSON.stringify((yield* world.run("east", "promote --group ledger", 1)).json), "--to")
      yield* world.move("ledger", "west")
      assert.sameMembers(world.west.unread("ledger"), [...ofEast, ...ofWest])
    }))

  itVirtual("names the other file for the way back", () =>
    Effect.gen(function*() {
      const world = yield* makeRegionWorld({ files: 2 })
      world.east.produce()
      yield* world.start
      yield* Effect.andThen(world.east.consume("ledger"), world.settle)
      yield* world.move("ledger", "west")
      const { json } = yield* world.run("east", "promote --group ledger --to east", 1)
      assert.include(JSON.stringify(json), "flow from-west moves group ledger")
    }))
})

describe("group sync", () => {
  itVirtual.each(["east", "west"] as const)(
    "rereads nothing while only %s produces",
    (producer) =>
      Effect.gen(function*() {
        const world = yield* makeRegionWorld()
        yield* world.start
        for (let round = 0; round < 3; round++) {
          world[producer].produce(5)
          yield* world.settle
          yield* world.east.consume("ledger", 3)
          yield* world.settle
          assert.deepStrictEqual(world.west.unread("ledger"), world.east.unread("ledger"))
        }
      })
  )

  itVirtual("stays before the records that the other flow has yet to copy", () =>
    Effect.gen(function*() {
      const world = yield* makeRegionWorld({ files: 2 })
      const { east, west } = world
      yield* world.startFrom("east")
      east.produce()
      yield* Effect.scoped(Effect.andThen(world.startFrom("west"), world.settle))
      const uncopied = west.produce()
      const later = east.produce()
      yield* east.consume("ledger")
      yield* Effect.sleep("20 seconds")
      assert.sameMembers(west.unread("ledger"), [...uncopied, ...later])
    }))

  itVirtual.each(SITES.slice(1, 3))(
    "undoes no reset at a group's home, and carries it to the other region (%j)",
    (site) =>
      Effect.gen(function*() {
        const world = yield* makeRegionWorld(site)
        world.east.produce(2)
        world.west.produce(2)
        yield* world.start
        yield* world.settle
        for (const home of ["east", "west"] as const) {
          yield* Effect.andThen(world[home].consume("ledger"), world.settle)
          yield* Effect.andThen(world[home].commit("ledger", [0, 0]), world.settle)
          assert.deepStrictEqual(world[home].offsets("ledger"), [0, 0])
          assert.sameMembers(world[otherOf(home)].unread("ledger"), world.east.values())
          yield* world.move("ledger", otherOf(home))
        }
      })
  )

  itVirtual(
    "leaves a group alone that has its own offsets in both regions, until the remedy gives it a home",
    () =>
      Effect.gen(function*() {
        const world = yield* makeRegionWorld()
        const { east, west } = world
        east.produce(4)
        west.produce(4)
        yield* Effect.andThen(east.consume("cache", 3), west.consume("cache", 1))
        const status = yield* world.start
        yield* Effect.sleep("70 seconds")
        assert.deepStrictEqual([east.offsets("cache"), west.offsets("cache")], [[3, 3], [1, 1]])
        const [{ failover }] = yield* status
        const { remedies } = failover!.findings.find(({ code }) => code === "group-not-ready")!
        yield* runProgram(remedies.find(({ command }) => command?.includes("--rewind"))!.command!.slice(1), 0)
        yield* Effect.andThen(world.settle, east.consume("cache"))
        yield* Effect.sleep("70 seconds")
        assert.deepStrictEqual(west.unread("cache"), [])
        assert.deepStrictEqual(listCauses(yield* status), [])
      })
  )

  itVirtual(
    "changes neither region's offsets after an application was started in the other one without promote",
    () =>
      Effect.gen(function*() {
        const world = yield* makeRegionWorld()
        const { east, west } = world
        east.produce(6)
        const status = yield* world.start
        yield* Effect.andThen(east.consume("ledger", 1), world.settle)
        yield* west.consume("ledger", 2)
        const before = [east.offsets("ledger"), west.offsets("ledger")]
        yield* Effect.sleep("70 seconds")
        assert.deepStrictEqual([east.offsets("ledger"), west.offsets("ledger")], before)
        const { remedies } = (yield* status)[0]!.failover!.findings.find(({ code }) => code === "group-not-ready")!
        yield* runProgram(remedies.find(({ command }) => command?.includes("promote"))!.command!.slice(1), 0)
        yield* Effect.sleep("70 seconds")
        assert.deepStrictEqual(west.offsets("ledger"), before[1])
        assert.deepStrictEqual(east.unread("ledger"), west.unread("ledger"))
        assert.deepStrictEqual(listCauses(yield* status), [])
      })
  )
})

describe("an offset that was synced before the other flow started", () => {
  /** The group's offset on west is past west's own records. */
  const makeWorld = Effect.fnUntraced(function*(ofWest = {}) {
    const world = yield* makeRegionWorld({ files: 2, from: { west: ofWest } })
    const { status } = yield* world.startFrom("east")
    yield* Effect.sleep("10 seconds")
    const own = world.west.produce(2)
    world.east.produce(3)
    yield* Effect.andThen(world.east.consume("ledger"), Effect.sleep("10 seconds"))
    assert.deepStrictEqual(world.west.unread("ledger"), [])
    yield* Effect.andThen(world.startFrom("west"), world.settle)
    return { ...world, own, status }
  })

  itVirtual("is withdrawn", () =>
    Effect.gen(function*() {
      const { east, own, west } = yield* makeWorld()
      assert.includeMembers(west.unread("ledger"), own)
      assert.sameMembers(east.unread("ledger"), own)
    }))

  itVirtual("is reported as one that may skip, if groups cannot be synced", () =>
    Effect.gen(function*() {
      const { run, status } = yield* makeWorld({ "delivery.guarantee": "at-least-once" })
      yield* Effect.sleep("70 seconds")
      const [{ summary }] = (yield* status).flows
      assert.include(JSON.stringify(summary), "may skip or reread any number of records: ledger")
      const forced = yield* run("east", "promote --force --dry-run")
      assert.deepStrictEqual(forced.flows[0].groups, [])
      assert.match(
        forced.find("group-not-movable", "ledger").message,
        /may skip records.*from-west has delivery.guarantee/
      )
      assert.include(listCodes(forced), "groups-not-synced")
    }))
})

itVirtual.each([
  [{ "delivery.guarantee": "at-least-once" }, "has delivery.guarantee: at-least-once"],
  [{ transforms: "drop", "transforms.drop.type": "DropHeaders", "transforms.drop.headers": "trace" }, "has transforms"]
])(
  "no group is synced in either direction if one flow has %j, and the screens say why",
  ([settings, reason]) =>
    Effect.gen(function*() {
      const world = yield* makeRegionWorld({ from: { west: settings } })
      world.east.produce()
      world.west.produce()
      const status = yield* world.start
      yield* world.settle
      yield* Effect.andThen(world.east.consume("ledger"), world.west.consume("audit"))
      yield* Effect.sleep("70 seconds")
      assert.isFalse(
        [...world.west.offsets("ledger"), ...world.east.offsets("audit")].some((offset) => offset !== undefined)
      )
      for (const { summary } of yield* status) {
        assert.include(JSON.stringify(summary), "may skip or reread")
        assert.notInclude(JSON.stringify(summary), "Groups would reread")
      }
      const refused = yield* world.run("east", "promote --group ledger --to west", 1)
      assert.match(refused.find("group-not-movable", "ledger").message, new RegExp(`${reason}.*auto.offset.reset`))
    })
)

itVirtual.each(SITES)(
  "after a forced failover, the printed command restores both directions (%j)",
  (site) =>
    Effect.gen(function*() {
      const world = yield* makeRegionWorld(site)
      const { east, west } = world
      east.produce(2)
      west.produce(2)
      const first = yield* Scope.make()
      yield* Scope.provide(world.start, first)
      yield* world.settle
      const read = [...yield* east.consume("ledger", 3)]
      yield* Effect.andThen(world.settle, Scope.close(first, Exit.void))
      east.produce(2)
      read.push(...yield* east.consume("ledger", 2))
      west.produce()
      yield* world.run("east", "promote --to west --force")
      read.push(...yield* west.consume("ledger"))
      const status = yield* world.start
      yield* Effect.sleep("70 seconds")
      const [promoted, other] = yield* status
      assert.deepStrictEqual(listCauses([other]), [])
      const { remedies } = promoted!.failover!.findings.find(({ code }) => code === "records-past-cut")!
      const resumed = yield* runProgram(remedies[0]!.command!.slice(1), 0)
      assert.notMatch(JSON.stringify(resumed.json), /Stop the producers|pass-over/)
      const before = west.offsets("ledger")
      yield* world.settle
      assert.deepStrictEqual(west.offsets("ledger"), before)
      read.push(...yield* west.consume("ledger"))
      assert.sameMembers([...new Set(read)], east.values())
      yield* Effect.sleep("70 seconds")
      assert.deepStrictEqual(listCauses(yield* status), [])
      yield* world.run("west", "promote --group ledger --to east")
      assert.deepStrictEqual(east.unread("ledger"), [])
    })
)
