/** `promote` accounts for every group, and says what the clients need. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { groupOf } from "../../../kit/embedded/model/group.ts"
import { hasRead, onTarget } from "../../service/worldGroups.ts"
import { makeLifecycleWorld } from "../lifecycleWorld.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"

const FAST = { "group.protocol": "consumer" }

describe("promote", () => {
  itVirtual(
    "moves groups of any type, and refuses to leave one that only the default excludes",
    () =>
      Effect.gen(function*() {
        const world = yield* makeLifecycleWorld(FAST)
        for (const group of ["tally", "connect-archive", "__audit", "console-consumer-7"]) {
          yield* hasRead(world, group, "orders", 2)
        }
        groupOf(world.east.state, "tally").protocolType = "streams"
        groupOf(world.east.state, "__idle")
        yield* world.catchUp
        const refused = yield* world.promote()
        assert.deepInclude(refused.flows[0], { promoted: false })
        assert.match(
          refused.text,
          /problem: \[groups-left-behind\] the default of groups.exclude leaves group __audit behind\. /
        )
        assert.notInclude(refused.text, "Before the clients start")

        const { ok, text } = yield* world.promote({ allow: ["groups-left-behind"] })
        assert.isTrue(ok, text)
        assert.include(text, "3 groups moved to \"west\": app, connect-archive, tally\n")
        assert.include(text, "2 groups left behind (in the default of groups.exclude): __audit, console-consumer-7\n")
        assert.deepStrictEqual([world.unread("tally"), world.unread("connect-archive")], [["c"], ["c"]])
        assert.match(text, /Before the clients start:\n[^]*read_committed[^]*Kafka Streams[^]*Kafka Connect/)
      })
  )

  itVirtual(
    "names the groups that the file leaves out, and lists only what the clients need",
    () =>
      Effect.gen(function*() {
        const file = {
          groups: ["app", "test-.*"],
          "groups.exclude": ["test-.*"],
          "delivery.guarantee": "at-least-once"
        }
        const world = yield* makeLifecycleWorld({ ...FAST, ...file })
        for (const group of ["test-load", "billing"]) yield* hasRead(world, group, "orders", 1)
        yield* world.catchUp
        const { flows: [flow], ok, text } = yield* world.promote()
        assert.isTrue(ok, text)
        assert.deepStrictEqual(flow?.leftBehind, [
          { id: "billing", reason: "not in groups" },
          { id: "test-load", reason: "in groups.exclude" }
        ])
        assert.notMatch(text, /read_committed|Streams|Connect|other names/)
        assert.include(text, "checkpoints")
        assert.notInclude((yield* world.check({})).flows[0]!.warnings.join(), "read_committed")
      })
  )

  itVirtual("finds a sink's group synced when it is forced", () =>
    Effect.gen(function*() {
      const world = yield* makeLifecycleWorld(FAST)
      world.east.createTopic("tally-sums-changelog")
      yield* hasRead(world, "connect-archive", "orders", 2)
      assert.include((yield* world.check({})).flows[0]!.warnings.join(), "need isolation.level=read_committed")
      yield* world.catchUp
      const { text } = yield* world.promote({ force: true })
      assert.include(text, "2 groups with synced offsets on \"west\": app, connect-archive\n")
      assert.match(text, /state\.dir[^]*not listed above/)
    }))
})

describe("group sync", () => {
  itVirtual(
    "leaves alone a sink or Streams application that also runs on the target, even if groups names it",
    () =>
      Effect.gen(function*() {
        const world = yield* makeLifecycleWorld({ ...FAST, groups: [".*", "connect-named"] })
        yield* world.catchUp
        const types = { "connect-archive": "consumer", "connect-named": "consumer", tally: "streams" }
        for (const [group, protocolType] of Object.entries(types)) {
          yield* hasRead(world, group, "orders", 3)
          yield* world.commitOnTarget(group, 1)
          for (const side of [world.east, world.west]) groupOf(side.state, group).protocolType = protocolType
        }
        yield* world.catchUp
        assert.deepStrictEqual(
          [onTarget(world, "connect-archive", "orders"), onTarget(world, "tally", "orders")],
          [1, 1]
        )
        assert.deepStrictEqual(world.unread("connect-named"), ["b", "c"])
      })
  )
})
