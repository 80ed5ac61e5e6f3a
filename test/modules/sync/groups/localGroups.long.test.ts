/** An application that runs at both sites under one group id, and the groups that must not be taken for one. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { makeControlLog } from "../../../../src/flow/control/controlLog.ts"
import { readGroupOffsets } from "../../../../src/kafka/admin/groupOffsets.ts"
import { alterGroupOffsets, deleteGroup } from "../../../../src/kafka/admin/groups.ts"
import { commitOffset } from "../../../kit/embedded/model/groupOffsets.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { makeRecoveryWorld, watchVerdict, type World } from "../../commands/recoveryWorld.ts"
import { type Committer, planCommitter } from "../../../../src/flow/state/groups.ts"

type Site = World["east"]

/** How an instance of the application shows in Kafka. */
const CLIENTS = {
  "a member": { kind: "consumer", protocolType: "consumer", leaderEpoch: -1 },
  "a consumer that assigns its partitions": { kind: "consumer", protocolType: "", leaderEpoch: 0 },
  "a consumer that assigns its partitions and commits no epoch": {
    kind: "consumer",
    protocolType: "",
    leaderEpoch: -1
  },
  "a share group": { kind: "share", protocolType: "share", leaderEpoch: -1 }
} as const
type Client = typeof CLIENTS[keyof typeof CLIENTS]
const MEMBER = CLIENTS["a member"]
const WITH_EPOCH = { ...MEMBER, leaderEpoch: 0 }

/** The group "search" reads "orders" through this record, and stops. */
const read = Effect.fnUntraced(function*(site: Site, { kind, leaderEpoch, protocolType }: Client, letter: string) {
  const at = { topic: "orders", partition: 0, offset: site.offsetOf("orders", letter) + 1, metadata: "" }
  yield* alterGroupOffsets(yield* site.cluster("search"), "search", kind, [at])
  if (kind === "share") return
  const group = site.state.groups.get("search")!
  group.protocolType ||= protocolType
  commitOffset(group, { ...at, leaderEpoch })
})

const findUnread = Effect.fnUntraced(function*(site: Site, { kind }: Client) {
  const positions = yield* readGroupOffsets(yield* site.cluster("search"), "search", kind)
  return site.read("orders", positions.get("orders-0")?.offset)
})

/** The primary gets records, which both of its groups read. This waits until "app" is synced, and then for some more passes. */
const advance = Effect.fnUntraced(function*(world: World, client: Client, letters: string, isReversed = false) {
  const [primary, standby] = isReversed ? [world.west, world.east] : [world.east, world.west]
  primary.write("orders", letters)
  yield* read(primary, client, letters.at(-1)!)
  yield* primary.consumeThrough("app", "orders", letters.at(-1)!)
  yield* world.until(() => standby.read("orders").endsWith(letters) && standby.unread("app", "orders") === "")
  yield* Effect.sleep("6 seconds")
})

/** Both instances have read "a" to "c". West's has also read "d", and is stopped. */
const startBothSites = Effect.fnUntraced(function*(world: World, client: Client) {
  const { east, west } = world
  yield* read(east, client, "c")
  const awaitVerdict = yield* watchVerdict(world)
  east.write("orders", "d")
  yield* awaitVerdict(true)
  yield* read(west, client, "d")
  return awaitVerdict
})

const hasFinding = (flow) => flow.failover.findings.some(({ code }) => code === "group-not-ready")

const storeCommitter = Effect.fnUntraced(function*({ config, west }: World, committer: Committer) {
  const flow = config().flows[0]!.name
  const controlLog = yield* makeControlLog({ target: yield* west.cluster("mirror"), flow, log: () => {} })
  yield* controlLog.write([planCommitter(committer)])
})

/** As if the process had been killed after it had committed this offset of "search" on the standby, and before it had stored it. */
const crashAfterCommit = Effect.fnUntraced(function*(world: World, client: Client, letter: string) {
  yield* storeCommitter(world, { name: "killed" })
  yield* read(world.west, { ...client, leaderEpoch: -1 }, letter)
})

describe.each(Object.entries(CLIENTS))("the standby's own instance, as %s,", (_, client) => {
  itVirtual(
    "is not moved and is reported, also after a restart, until its group is deleted there",
    () =>
      Effect.gen(function*() {
        const world = yield* makeRecoveryWorld([], { groups: ["app", "search"] })
        const { west } = world
        yield* Effect.scoped(Effect.andThen(startBothSites(world, client), advance(world, client, "ef")))
        const awaitVerdict = yield* watchVerdict(world)
        yield* advance(world, client, "g")
        assert.strictEqual(yield* findUnread(west, client), "efg")

        const { findings } = yield* awaitVerdict(false, hasFinding)
        const { remedies } = findings.find(({ code }) => code === "group-not-ready")!
        assert.include(remedies[0]!.text, "groups.exclude")
        assert.includeMembers([...remedies[1]!.command!], ["translate", "search", "--commit", "--rewind"])
        const refused = yield* world.run("promote --to west", 1)
        assert.deepStrictEqual(refused.find("group-not-movable", "search").remedies, remedies)
        yield* world.run("offsets translate --all-groups --commit", 1)
        assert.strictEqual(yield* findUnread(west, client), "efg")

        yield* deleteGroup(yield* west.cluster("operator"), "search")
        yield* advance(world, client, "h")
        assert.strictEqual(yield* findUnread(west, client), "")
        yield* awaitVerdict(true)
      })
  )

  itVirtual("is not moved if it has only run while the flow was stopped", () =>
    Effect.gen(function*() {
      const world = yield* makeRecoveryWorld()
      yield* read(world.east, client, "a")
      yield* world.catchUp
      yield* read(world.west, client, "b")
      yield* world.start
      yield* advance(world, client, "d")
      assert.strictEqual(yield* findUnread(world.west, client), "cd")
    }))

  itVirtual(
    "is not moved if it has run before the primary's, also after the leader was killed",
    () =>
      Effect.gen(function*() {
        const world = yield* makeRecoveryWorld()
        yield* world.catchUp
        yield* read(world.west, client, "b")
        yield* read(world.east, client, "b")
        yield* storeCommitter(world, { name: "killed" })
        yield* world.start
        yield* advance(world, client, "d")
        assert.strictEqual(yield* findUnread(world.west, client), "cd")
      })
  )

  itVirtual("is not moved if it is the first group that the flow sees", () =>
    Effect.gen(function*() {
      const world = yield* makeRecoveryWorld([], { groups: ["search"] })
      yield* world.catchUp
      yield* read(world.west, client, "b")
      yield* read(world.east, client, "c")
      yield* world.catchUp
      assert.strictEqual(yield* findUnread(world.west, client), "c")
    }))

  itVirtual("is not moved after a forced promotion that was called off", () =>
    Effect.gen(function*() {
      const world = yield* makeRecoveryWorld()
      const awaitVerdict = yield* startBothSites(world, client)
      yield* awaitVerdict(false, hasFinding)
      yield* world.run("promote --to west --force")
      yield* world.run("resume")
      yield* advance(world, client, "ef")
      assert.strictEqual(yield* findUnread(world.west, client), "ef")
    }))

  itVirtual("keeps both instances where they are during a round trip", () =>
    Effect.gen(function*() {
      const world = yield* makeRecoveryWorld()
      const { east, run, west } = world
      const awaitVerdict = yield* startBothSites(world, client)
      yield* read(east, client, "d")
      yield* awaitVerdict(false, hasFinding)
      yield* run("promote --to west --allow group-not-movable")
      yield* run("reverse")
      yield* advance(world, client, "ef", true)
      assert.strictEqual(yield* findUnread(east, client), "ef")
      yield* run("promote --to east --allow group-not-movable")
      yield* run("reverse")
      yield* advance(world, client, "g")
      assert.strictEqual(yield* findUnread(west, client), "g")
    }))

  itVirtual("is not confused with a commit that a killed leader has not stored", () =>
    Effect.gen(function*() {
      const world = yield* makeRecoveryWorld()
      yield* read(world.east, client, "a")
      yield* world.catchUp
      yield* read(world.east, client, "b")
      yield* crashAfterCommit(world, client, "b")
      yield* world.start
      yield* advance(world, client, "d")
      assert.strictEqual(yield* findUnread(world.west, client), "")
    }))
})

describe.each([WITH_EPOCH, CLIENTS["a share group"]])(
  "a $kind group whose id a test has used on the standby",
  (client) => {
    const findAdvice = ({ findings }) => findings.filter(({ subject }) => subject.name === "search")

    itVirtual(
      "gets its last offsets from the command that a forced promotion prints, without the source",
      () =>
        Effect.gen(function*() {
          const world = yield* makeRecoveryWorld()
          const { east, follow, run, west } = world
          yield* startBothSites(world, client)
          yield* advance(world, client, "ef")
          east.write("orders", "gh")
          yield* world.until(() => west.read("orders").endsWith("h"))
          east.stopBroker(1)
          const report = yield* run("promote --to west --force")
          assert.deepStrictEqual(report.flows[0].groups.map(({ id }) => id), ["app"])
          assert.deepStrictEqual(report.flows[0].leftBehind.map(({ id }) => id), ["search"])
          const advice = findAdvice(report).filter(({ remedies }) => remedies.some(({ command }) => command))
          assert.lengthOf(advice, 1)
          yield* follow(advice[0])
          assert.strictEqual(yield* findUnread(west, client), "gh")
          const repeated = yield* run("promote --to west --force")
          assert.deepStrictEqual(repeated.flows[0].groups.map(({ id }) => id), ["app", "search"])

          east.startBroker(1)
          yield* run("reverse")
          yield* advance(world, client, "i", true)
          assert.strictEqual(yield* findUnread(east, client), "")
        })
    )

    itVirtual(
      "is rewound without the source if the test has read further, also before the promotion",
      () =>
        Effect.gen(function*() {
          const world = yield* makeRecoveryWorld()
          yield* (yield* startBothSites(world, client))(false, hasFinding)
          world.east.stopBroker(1)
          yield* world.follow((yield* world.run("promote --to west --force --dry-run")).find("group-ahead", "search"))
          assert.strictEqual(yield* findUnread(world.west, client), "d")
        })
    )

    itVirtual("gets the offset of a reset on the source", () =>
      Effect.gen(function*() {
        const world = yield* makeRecoveryWorld()
        yield* startBothSites(world, client)
        yield* advance(world, client, "ef")
        yield* read(world.east, client, "a")
        yield* Effect.sleep("6 seconds")
        world.east.stopBroker(1)
        yield* world.follow((yield* world.run("promote --to west --force")).find("group-ahead", "search"))
        assert.strictEqual(yield* findUnread(world.west, client), "bcdef")
      }))
  }
)

describe("groups that a release without this rule has synced since the last stop", () => {
  itVirtual(
    "are all synced again after one command, which leaves an excluded group alone",
    () =>
      Effect.gen(function*() {
        const world = yield* makeRecoveryWorld()
        const { east, west } = world
        const ids = ["one", "two", "three"]
        const consume = (site: Site, letter: string) =>
          Effect.forEach([...ids, "search"], (id) => site.consumeThrough(id, "orders", letter))
        yield* consume(east, "a")
        yield* world.catchUp
        for (const site of [east, west]) yield* consume(site, "b")
        yield* consume(east, "c")
        yield* world.configure({ "groups.exclude": ["search"] })
        const awaitVerdict = yield* watchVerdict(world)
        const { findings } = yield* awaitVerdict(false, hasFinding)
        yield* world.follow({ remedies: findings.find(({ code }) => code === "group-not-ready")!.remedies.slice(-1) })
        yield* awaitVerdict(true)
        east.write("orders", "d")
        yield* consume(east, "d")
        yield* world.until(() => west.read("orders") === "abcd" && ids.every((id) => west.unread(id, "orders") === ""))
        assert.strictEqual(west.unread("search", "orders"), "cd")
      })
  )
})

describe("a synced group", () => {
  itVirtual("is not rewound with all groups once its topic is promoted", () =>
    Effect.gen(function*() {
      const { catchUp, run, west } = yield* makeRecoveryWorld()
      yield* catchUp
      yield* run("promote --to west")
      west.write("orders", "de")
      yield* west.consumeThrough("app", "orders", "d")
      yield* run("offsets translate --all-groups --commit --rewind", 1)
      assert.strictEqual(west.unread("app", "orders"), "e")
    }))

  itVirtual("is still synced after the source has lacked it for a while", () =>
    Effect.gen(function*() {
      const world = yield* makeRecoveryWorld()
      yield* world.start
      yield* advance(world, MEMBER, "d")
      world.east.state.groups.delete("search")
      yield* Effect.sleep("20 seconds")
      yield* advance(world, MEMBER, "e")
      assert.strictEqual(yield* findUnread(world.west, MEMBER), "")
    }))
})

describe("a group whose id has another type on the standby", () => {
  itVirtual("gets its offsets by the steps that a forced promotion prints", () =>
    Effect.gen(function*() {
      const world = yield* makeRecoveryWorld()
      const { east, west } = world
      yield* world.catchUp
      yield* read(west, CLIENTS["a share group"], "c")
      yield* read(east, MEMBER, "a")
      yield* world.catchUp
      east.stopBroker(1)
      const { remedies } = (yield* world.run("promote --to west --force")).find("group-not-movable", "search")
      assert.includeMembers([...remedies[0]!.command!], ["kafka-share-groups.sh", "--delete", "search"])
      yield* world.follow({ remedies: remedies.slice(1) }, 1)
      yield* deleteGroup(yield* west.cluster("operator"), "search")
      yield* world.follow({ remedies: remedies.slice(1) })
      assert.strictEqual(yield* findUnread(west, MEMBER), "bc")
    }))
})

describe("a local group", () => {
  itVirtual(
    "leaves the flow ready and keeps its offsets in a failover, once it is in groups.exclude",
    () =>
      Effect.gen(function*() {
        const world = yield* makeRecoveryWorld()
        yield* Effect.scoped(Effect.andThen(startBothSites(world, MEMBER), advance(world, MEMBER, "e")))
        yield* world.configure({ "groups.exclude": ["search"] })
        yield* (yield* watchVerdict(world))(true)
        yield* world.run("promote --to west")
        assert.strictEqual(yield* findUnread(world.west, MEMBER), "e")
      })
  )

  itVirtual("keeps its offsets in a failover that allows its finding", () =>
    Effect.gen(function*() {
      const world = yield* makeRecoveryWorld()
      yield* startBothSites(world, MEMBER)
      yield* advance(world, MEMBER, "e")
      yield* world.run("promote --to west --allow group-not-movable")
      assert.strictEqual(yield* findUnread(world.west, MEMBER), "e")
    }))

  itVirtual("is synced again after an operator has committed its offsets by its name", () =>
    Effect.gen(function*() {
      const world = yield* makeRecoveryWorld()
      const awaitVerdict = yield* startBothSites(world, WITH_EPOCH)
      yield* awaitVerdict(false, hasFinding)
      yield* world.run("offsets translate --group search --commit --rewind")
      assert.strictEqual(yield* findUnread(world.west, WITH_EPOCH), "d")
      yield* advance(world, WITH_EPOCH, "e")
      assert.strictEqual(yield* findUnread(world.west, WITH_EPOCH), "")
    }))

  itVirtual("is found if its consumer commits the very offset that was synced", () =>
    Effect.gen(function*() {
      const world = yield* makeRecoveryWorld([], {
        "group.protocol": "consumer",
        "delivery.guarantee": "at-least-once"
      })
      yield* world.start
      yield* advance(world, WITH_EPOCH, "d")
      yield* read(world.west, WITH_EPOCH, "d")
      yield* advance(world, WITH_EPOCH, "e")
      assert.strictEqual(yield* findUnread(world.west, WITH_EPOCH), "e")
    }))

  itVirtual("is found if the flow has never synced it", () =>
    Effect.gen(function*() {
      const world = yield* makeRecoveryWorld()
      yield* (yield* watchVerdict(world))(true)
      yield* read(world.west, MEMBER, "b")
      yield* advance(world, MEMBER, "d")
      assert.strictEqual(yield* findUnread(world.west, MEMBER), "cd")
    }))
})

describe.each([WITH_EPOCH, CLIENTS["a share group"]])(
  "a $kind group that has stayed on the other cluster",
  (client) => {
    const start = Effect.gen(function*() {
      const world = yield* makeRecoveryWorld()
      yield* read(world.east, client, "b")
      yield* (yield* watchVerdict(world))(true)
      return world
    })

    itVirtual(
      "is synced in both directions of a round trip, until it runs at both sites",
      () =>
        Effect.gen(function*() {
          const world = yield* start
          const { east, run, west } = world
          yield* run("promote --to west")
          yield* run("reverse")
          yield* advance(world, client, "d", true)
          assert.strictEqual(yield* findUnread(east, client), "")
          yield* run("promote --to east")
          yield* run("reverse")
          yield* advance(world, client, "e")
          assert.strictEqual(yield* findUnread(west, client), "")
          east.write("orders", "f")
          yield* world.until(() => west.read("orders").endsWith("f"))
          yield* read(west, client, "f")
          yield* advance(world, client, "g")
          assert.strictEqual(yield* findUnread(west, client), "g")
        })
    )

    itVirtual("is synced after a promotion that was called off", () =>
      Effect.gen(function*() {
        const world = yield* start
        yield* world.run("promote --to west")
        yield* read(world.west, client, "c")
        yield* world.run("resume")
        yield* advance(world, client, "d")
        assert.strictEqual(yield* findUnread(world.west, client), "")
      }))

    itVirtual("is synced after it was moved back", () =>
      Effect.gen(function*() {
        const world = yield* start
        yield* world.run("promote --group search --to west")
        yield* read(world.west, client, "c")
        yield* world.run("promote --group search --to east")
        yield* advance(world, client, "d")
        assert.strictEqual(yield* findUnread(world.west, client), "")
      }))
  }
)
