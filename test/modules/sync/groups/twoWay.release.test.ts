/** Prefixed flows both ways. Group "app" on east reads `orders` and `west.orders`, and must resume in both on west. */
import { inVirtualTime } from "../../../kit/virtualTime.ts"
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { offsetKey } from "../../../kit/embedded/model/groupOffsets.ts"
import { listCodes, makeRecoveryWorld } from "../../commands/recoveryWorld.ts"

const KEPT = "onceover-kept:east:app"

const makeWorld = Effect.fnUntraced(function*(settings = {}) {
  const world = yield* makeRecoveryWorld([], { "replication.policy": "default", ...settings })
  const { east, west } = world
  // The offsets of the copies differ from those of the originals.
  west.write("orders", "uvwxyz")
  west.expireBefore("orders", "w")
  yield* world.addOppositeFlow
  yield* world.catchUp
  yield* east.consumeThrough("app", "west.orders", "x")
  const deleteOffset = (group: string) => west.state.groups.get(group)?.offsets.delete(offsetKey("orders", 0))
  const hasOffset = (group: string) => west.state.groups.get(group)?.offsets.has(offsetKey("orders", 0)) === true
  return { ...world, deleteOffset, hasOffset }
})

describe("group sync in a two-way mirror", () => {
  /** Group "app" has had members on west too, where it has read all of `orders`. */
  const makeBusyWorld = Effect.fnUntraced(function*() {
    const world = yield* makeWorld()
    const { east, west } = world
    yield* west.consumeThrough("app", "orders", "z")
    west.state.groups.get("app")!.protocolType = "consumer"
    const advanceOnEast = Effect.suspend(() => {
      east.write("orders", "ef")
      return east.consumeThrough("app", "orders", "f")
    })
    east.write("orders", "d")
    yield* world.catchUp
    return { ...world, advanceOnEast }
  })

  it("does not move west's own group while it is stopped, until it is deleted there", () =>
    inVirtualTime(Effect.gen(function*() {
      const { advanceOnEast, catchUp, east, start, west } = yield* makeBusyWorld()
      // Both instances are at the same record, which must not make west's offset pass for a synced one.
      yield* west.consumeThrough("app", "east.orders", "d")
      yield* east.consumeThrough("app", "orders", "d")
      yield* Effect.scoped(Effect.gen(function*() {
        const { status } = yield* start
        yield* Effect.sleep("10 seconds")
        yield* advanceOnEast
        yield* Effect.sleep("20 seconds")
        assert.include(listCodes((yield* status).flows[0]!.failover!), "group-not-ready")
      }))
      assert.strictEqual(west.unread("app", "east.orders"), "ef")
      west.state.groups.delete("app")
      yield* catchUp
      assert.strictEqual(west.unread("app", "east.orders"), "")
    })))

  it("moves a group whose offsets in the copy it has committed itself", () =>
    inVirtualTime(Effect.gen(function*() {
      const { advanceOnEast, catchUp, west } = yield* makeBusyWorld()
      yield* advanceOnEast
      yield* catchUp
      assert.strictEqual(west.unread("app", "east.orders"), "")
    })))

  it("moves a group that has run on west after a failover", () =>
    inVirtualTime(Effect.gen(function*() {
      const { advanceOnEast, catchUp, run, west } = yield* makeBusyWorld()
      yield* run("promote --to west --allow own-offsets-on-target")
      yield* west.consumeThrough("app", "east.orders", "d")
      yield* run("resume")
      yield* advanceOnEast
      yield* catchUp
      assert.strictEqual(west.unread("app", "east.orders"), "")
    })))
})

describe("the stopped applications of a two-way mirror", () => {
  const listGroupFindings = ({ findings }) =>
    findings.filter(({ subject }) => subject.kind === "group").map(({ code, message }) => `${code}: ${message}`)

  /** On each cluster, one group reads the original, one the copy, and one both. */
  const makeSites = Effect.fnUntraced(function*(settings = {}) {
    const world = yield* makeWorld(settings)
    const sites = [
      ["east", world.east, "c", "west.orders", "y"],
      ["west", world.west, "y", "east.orders", "b"]
    ] as const
    for (const [name, cluster, inOriginal, copy, inCopy] of sites) {
      for (const id of ["local", "both"]) yield* cluster.consumeThrough(`${name}-${id}`, "orders", inOriginal)
      for (const id of ["remote", "both"]) yield* cluster.consumeThrough(`${name}-${id}`, copy, inCopy)
      for (const id of ["local", "remote", "both"]) cluster.state.groups.get(`${name}-${id}`)!.protocolType = "consumer"
    }
    yield* world.catchUp
    return world
  })

  it.each([true, false])(
    "get no finding for their offsets, with sync.group.offsets.enabled: %s",
    (isSynced) =>
      inVirtualTime(Effect.gen(function*() {
        const { run } = yield* makeSites({ "sync.group.offsets.enabled": isSynced })
        for (const line of ["check", "promote --to west --dry-run", "promote --to east --dry-run"]) {
          assert.deepStrictEqual(listGroupFindings(yield* run(line)), [], line)
        }
      }))
  )

  it("get none in the status", () =>
    inVirtualTime(Effect.gen(function*() {
      const { status } = yield* (yield* makeSites()).start
      yield* Effect.sleep("90 seconds")
      assert.deepStrictEqual((yield* status).flows.map(({ failover }) => listGroupFindings(failover!)), [[], []])
    })))

  it("still leave a finding if a group is deleted after it was synced", () =>
    inVirtualTime(Effect.gen(function*() {
      const { east, run } = yield* makeSites()
      east.state.groups.delete("east-local")
      assert.include(listCodes(yield* run("promote --to west --dry-run")), "group-only-on-target")
    })))
})

describe("a planned promotion of a two-way mirror", () => {
  it("moves groups to the originals, also one that reads only a copy", () =>
    inVirtualTime(Effect.gen(function*() {
      const { east, hasOffset, run, west } = yield* makeWorld()
      yield* east.consumeThrough("audit", "west.orders", "y")
      yield* run("promote --to west --dry-run")
      assert.isFalse(hasOffset("app"))
      yield* run("promote --to west")
      assert.deepStrictEqual(["app", "audit"].map((group) => west.unread(group, "orders")), ["yz", "z"])
      assert.strictEqual(west.unread("app", "east.orders"), "")
    })))

  it("gives a group an offset in a partition that has no copies yet", () =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, east, run, west } = yield* makeWorld()
      west.createTopic("quiet")
      yield* catchUp
      const { offsets } = east.state.groups.get("app")!
      const committed = offsets.get(offsetKey("west.orders", 0))!
      offsets.set(offsetKey("west.quiet", 0), { ...committed, topic: "west.quiet", offset: 0 })
      yield* run("promote --to west")
      assert.strictEqual(west.state.groups.get("app")?.offsets.get(offsetKey("quiet", 0))?.offset, 0)
    })))

  it("replaces only the offsets that it has committed itself", () =>
    inVirtualTime(Effect.gen(function*() {
      const { deleteOffset, east, run, west } = yield* makeWorld()
      yield* west.consumeThrough("app", "orders", "z")
      const { message, remedies } = (yield* run("promote --to west", 1)).find("own-offsets-on-target", "app")
      assert.include(message, "orders-0 at 6 instead of 4")
      assert.include(remedies[0]?.command?.join(" "), "--delete-offsets --group app --topic orders")
      yield* run("promote --to west --allow own-offsets-on-target")
      assert.strictEqual(west.unread("app", "orders"), "")

      const promoteAgain = Effect.andThen(run("resume"), run("promote --to west"))
      deleteOffset("app")
      yield* promoteAgain
      assert.strictEqual(west.unread("app", "orders"), "yz")
      yield* east.consumeThrough("app", "west.orders", "y")
      yield* promoteAgain
      assert.strictEqual(west.unread("app", "orders"), "z")
    })))
})

describe("a forced promotion of a two-way mirror", () => {
  it("commits the offsets that the service has kept, except for the groups of the target", () =>
    inVirtualTime(Effect.gen(function*() {
      const { east, hasOffset, run, start, until, west } = yield* makeWorld()
      yield* west.consumeThrough("local", "orders", "w")
      yield* east.consumeThrough("both", "orders", "a")
      yield* east.consumeThrough("both", "west.orders", "y")
      yield* west.consumeThrough("both", "orders", "w")
      yield* start
      yield* east.consumeThrough("app", "west.orders", "y")
      yield* until(() => west.unread(KEPT, "orders") === "z" && east.unread("local", "west.orders") === "xyz")
      assert.isFalse(hasOffset("app"))
      assert.deepStrictEqual([...east.state.groups.keys()].filter((id) => id.includes(":east:")), [])

      east.stopBroker(1)
      const { findings } = yield* run("promote --to west --force")
      const named = findings.filter(({ subject }) => subject.kind === "group")
      assert.deepStrictEqual(named.map(({ code, subject }) => `${code} ${subject.name}`), [
        "own-offsets-on-target both"
      ])
      assert.deepStrictEqual(["app", "local", "both"].map((id) => west.unread(id, "orders")), ["z", "xyz", "xyz"])

      yield* west.consumeThrough("app", "orders", "z")
      const repeated = yield* run("promote --to west --force")
      assert.isEmpty(repeated.findings.filter(({ subject }) => subject.name === "app"))
      assert.strictEqual(west.unread("app", "orders"), "")
    })))

  it("names a group whose kept offsets have become old", () =>
    inVirtualTime(Effect.gen(function*() {
      const { east, run, start, until, west } = yield* makeWorld()
      yield* start
      yield* until(() => west.unread(KEPT, "orders") === "yz")
      yield* Effect.sleep("40 seconds")
      assert.notInclude(listCodes(yield* run("promote --to west --force --dry-run")), "group-split")
      west.faults(({ apiName, request }) =>
        apiName === "OffsetCommit" && request.groupId === KEPT ? { kind: "loseRequest", then: "silence" } : null
      )
      yield* Effect.sleep("110 seconds")
      east.stopBroker(1)
      assert.include((yield* run("promote --to west --force")).find("group-split", "app").message, "west.orders")
    })))
})
