/** With prefixed names, an application that has failed over is synced again after each way of failing back. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { makeControlLog } from "../../../../src/flow/control/controlLog.ts"
import { deleteGroup } from "../../../../src/kafka/admin/groups.ts"
import { commitOffset, offsetKey } from "../../../kit/embedded/model/groupOffsets.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { makeRecoveryWorld, watchVerdict, type World } from "../../commands/recoveryWorld.ts"

type Site = World["east"]

/** The group's consumer reads the topic to its end, and stops. */
const readAll = Effect.fnUntraced(function*(site: Site, id: string, topic: string) {
  yield* site.consumeThrough(id, topic, site.read(topic).at(-1)!)
  const group = site.state.groups.get(id)!
  group.protocolType = "consumer"
  const { offset } = group.offsets.get(offsetKey(topic, 0))!
  commitOffset(group, { topic, partition: 0, offset, metadata: "", leaderEpoch: 0 })
})

const makeWorld = Effect.fnUntraced(function*() {
  const world = yield* makeRecoveryWorld([], { "replication.policy": "default" })
  return { ...world, forth: world.config().flows[0]!.name }
})

/** The primary gets records, which the group reads there. Returns what the group would read on the standby after some passes. */
const advance = Effect.fnUntraced(function*(world: World, from: "east" | "west", id: string, letters: string) {
  const [primary, standby] = from === "east" ? [world.east, world.west] : [world.west, world.east]
  primary.write("orders", letters)
  yield* readAll(primary, id, "orders")
  yield* world.until(() => standby.read(`${from}.orders`).endsWith(letters))
  yield* Effect.sleep("6 seconds")
  return standby.unread(id, `${from}.orders`)
})

describe("a failback without reverse", () => {
  /** Follows the manual. Both instances of "search" run throughout, and "app" moves. */
  const failBack = Effect.fnUntraced(function*(hasSecondInstance: boolean) {
    const world = yield* makeWorld()
    const { east, forth, run, west } = world
    const onWest = hasSecondInstance ? ["app", "search"] : ["app"]
    yield* world.catchUp
    if (hasSecondInstance) {
      yield* east.consumeThrough("search", "orders", "a")
      yield* readAll(west, "search", "east.orders")
      yield* world.catchUp
    }
    east.write("orders", "de")
    yield* run("promote --force")
    west.write("orders", "x")
    yield* readAll(west, "app", "orders")
    yield* world.addOppositeFlow
    yield* world.start
    yield* run("resume")
    yield* world.until(() => west.read("east.orders") === "abcde")
    for (const id of onWest) yield* readAll(west, id, "east.orders")
    yield* Effect.sleep("6 seconds")
    yield* run(`offsets translate --flow ${forth} --all-groups --reverse --commit`, hasSecondInstance ? 1 : 0)
    return world
  })

  itVirtual(
    "lets group sync follow an application that has read the stranded records on the standby",
    () =>
      Effect.gen(function*() {
        const world = yield* failBack(false)
        assert.strictEqual(world.east.unread("app", "orders"), "")
        yield* world.run("promote --flow back")
        assert.strictEqual(yield* advance(world, "east", "app", "fg"), "")
      })
  )

  itVirtual("moves neither instance of an application that runs at both sites", () =>
    Effect.gen(function*() {
      const world = yield* failBack(true)
      assert.strictEqual(world.east.unread("search", "orders"), "bcde")
      yield* world.run("promote --flow back --allow own-offsets-on-target")
      assert.strictEqual(world.east.unread("search", "orders"), "bcde")
      assert.strictEqual(yield* advance(world, "east", "search", "fg"), "fg")
      assert.strictEqual(yield* advance(world, "east", "app", "h"), "")
    }))
})

describe("with a flow each way", () => {
  /** "app" runs on east, where it reads both topics. */
  const start = Effect.gen(function*() {
    const world = yield* makeWorld()
    world.west.write("orders", "uv")
    yield* world.addOppositeFlow
    yield* world.catchUp
    yield* readAll(world.east, "app", "west.orders")
    yield* world.start
    yield* Effect.sleep("6 seconds")
    return world
  })

  for (const command of ["promote", "promote --force", "promote --group app --to west"]) {
    itVirtual(`the other flow syncs an application that ${command} has moved`, () =>
      Effect.gen(function*() {
        const world = yield* start
        yield* world.run(`${command} --flow ${world.forth}`)
        assert.strictEqual(yield* advance(world, "west", "app", "wx"), "")
      }))
  }

  itVirtual(
    "the other flow syncs an application that has moved without promote, after a repair of its own direction",
    () =>
      Effect.gen(function*() {
        const world = yield* start
        yield* world.run(`offsets translate --flow ${world.forth} --group app --commit`)
        assert.strictEqual(yield* advance(world, "west", "app", "wx"), "wx")
        yield* world.run(`offsets translate --flow back --group app --commit --rewind`)
        assert.strictEqual(yield* advance(world, "west", "app", "y"), "")
      })
  )

  itVirtual(
    "each flow syncs an application again after it has moved there and back twice",
    () =>
      Effect.gen(function*() {
        const world = yield* start
        const { east, forth, run, west } = world
        const move = Effect.fnUntraced(function*(flow: string, to: "east" | "west", letters: string) {
          const [primary, standby, from] = to === "west" ? [west, east, "east"] : [east, west, "west"]
          yield* run(`promote --flow ${flow} --allow own-offsets-on-target`)
          yield* run(`resume --flow ${flow}`)
          assert.strictEqual(yield* advance(world, to, "app", letters[0]!), "")
          standby.write("orders", letters[1]!)
          yield* world.until(() => primary.read(`${from}.orders`).endsWith(letters[1]!))
          yield* readAll(primary, "app", `${from}.orders`)
          yield* Effect.sleep("6 seconds")
        })
        yield* move(forth, "west", "wd")
        yield* move("back", "east", "ex")
        yield* move(forth, "west", "yf")
        yield* move("back", "east", "gz")
      })
  )

  itVirtual(
    "the other flow leaves a second instance alone that reads only the originals",
    () =>
      Effect.gen(function*() {
        const world = yield* start
        assert.strictEqual(yield* advance(world, "west", "app", "w"), "w")
        yield* world.run(`promote --force --flow ${world.forth}`)
        assert.strictEqual(yield* advance(world, "west", "app", "x"), "wx")
      })
  )
})

describe("a job on east whose group id a test has used on west", () => {
  /** The job has yet to read "w" and "x" of west.orders, whose originals the test has read. */
  const start = Effect.gen(function*() {
    const world = yield* makeWorld()
    const { east, west } = world
    west.write("orders", "uv")
    yield* world.addOppositeFlow
    yield* world.catchUp
    yield* readAll(east, "app", "west.orders")
    west.write("orders", "wx")
    east.write("orders", "de")
    yield* world.catchUp
    for (const topic of ["orders", "east.orders"]) yield* readAll(west, "app", topic)
    yield* world.catchUp
    return world
  })

  const findUnready = Effect.fnUntraced(function*(world: World, flowIndex: number) {
    const isUnready = ({ code }) => code === "group-not-ready"
    const awaitVerdict = yield* watchVerdict(world, flowIndex)
    const { findings } = yield* awaitVerdict(false, (flow) => flow.failover.findings.some(isUnready))
    return findings.find(isUnready)!
  })

  const assertJobUnmoved = Effect.fnUntraced(function*({ catchUp, east }: World) {
    yield* catchUp
    assert.strictEqual(east.unread("app", "west.orders"), "wx")
  })

  itVirtual("keeps its offsets on east after the printed rewind", () =>
    Effect.gen(function*() {
      const world = yield* start
      yield* world.follow(yield* Effect.scoped(findUnready(world, 0)))
      assert.strictEqual(world.west.unread("app", "east.orders"), "de")
      yield* assertJobUnmoved(world)
    }))

  itVirtual("keeps them after a rewind that follows a promotion which was called off", () =>
    Effect.gen(function*() {
      const world = yield* start
      yield* world.run(`promote --force --flow ${world.forth}`)
      yield* world.run(`resume --flow ${world.forth}`)
      yield* world.run(`offsets translate --flow ${world.forth} --group app --commit --rewind`)
      yield* assertJobUnmoved(world)
    }))

  itVirtual("keeps them after a rewind with 0.13.0, which has stored a hand-over", () =>
    Effect.gen(function*() {
      const world = yield* start
      const target = yield* world.west.cluster("mirror")
      const controlLog = yield* makeControlLog({ target, flow: world.forth, log: () => {} })
      yield* controlLog.write([[`["hand-over","app"]`, `{"command":"at 1799000000000","isLocal":false}`]])
      yield* assertJobUnmoved(world)
    }))

  itVirtual(
    "is synced again, and leaves both flows ready, by the remedy of the flow from west",
    () =>
      Effect.gen(function*() {
        const world = yield* start
        const { remedies } = yield* Effect.scoped(findUnready(world, 1))
        assert.isTrue(remedies.some(({ text }) => text.endsWith(`delete the group on "west"`)))
        yield* deleteGroup(yield* world.west.cluster("operator"), "app")
        yield* assertJobUnmoved(world)
        assert.strictEqual(world.west.unread("app", "east.orders"), "de")
        for (const flowIndex of [0, 1]) {
          yield* Effect.scoped(Effect.flatMap(watchVerdict(world, flowIndex), (awaitVerdict) => awaitVerdict(true)))
        }
      })
  )
})
