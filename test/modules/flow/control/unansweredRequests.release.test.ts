/** An admin request of the flow or of a command loses its connection, and reaches the broker up to a minute later. */
import { assert, describe } from "@effect/vitest"
import { Effect, Fiber } from "effect"
import { listUnanswered, ACL_APIS, CONFIG_APIS } from "../../../../src/flow/control/unansweredRequests.ts"
import { openReadOnlyControlLog } from "../../../../src/flow/control/controlLog.ts"
import { PROBE_PREFIX } from "../../../../src/sync/acls/principalProbe.ts"
import { createAcls } from "../../../../src/kafka/wire/messages/createAcls.ts"
import { createTopics } from "../../../../src/kafka/wire/messages/createTopics.ts"
import { deleteAcls } from "../../../../src/kafka/wire/messages/deleteAcls.ts"
import { deleteTopics } from "../../../../src/kafka/wire/messages/deleteTopics.ts"
import { incrementalAlterConfigs } from "../../../../src/kafka/wire/messages/incrementalAlterConfigs.ts"
import { offsetCommit } from "../../../../src/kafka/wire/messages/offsetCommit.ts"
import type { Plain } from "../../../kit/configFile.ts"
import { installAcls } from "../../../kit/embedded/acls.ts"
import { settingsOf } from "../../../kit/embedded/model/settings.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { listCodes, makeRecoveryWorld, type World } from "../../commands/recoveryWorld.ts"

const LATE_MS = 45_000
const WRITES = "ALLOW shop WRITE topic orders"
const READS = "ALLOW billing READ topic orders"
const BLOCK = "DENY till WRITE topic orders"
const SETTINGS = {
  "sync.acls": "all",
  "standby.read.only": true,
  "sync.topic.acls.interval.seconds": 2,
  "sync.topic.configs.interval.seconds": 2
}

const isProbe = (request: object): boolean => JSON.stringify(request).includes(PROBE_PREFIX)

type Side = World["east"]

/** Holds the next request of this API that changes something, and is not the probe's. */
const holdNext = (side: Side, api: { readonly key: number }, byMs = LATE_MS) =>
  side.control(api, ({ request }) => request.validateOnly === true || isProbe(request) ? null : { kind: "late", byMs })

const configOn = ({ state }: Side, name: string) => settingsOf(state, "topic", "orders").get(name)

const makeWorld = Effect.fnUntraced(function*(settings: Plain = {}) {
  const world = yield* makeRecoveryWorld([], { ...SETTINGS, ...settings })
  const acls = { east: installAcls(world.east), west: installAcls(world.west) }
  acls.east.add(WRITES, READS)
  yield* Effect.scoped(Effect.andThen(world.start, Effect.sleep("10 seconds")))
  /** Fails if the request is denied at any time in the next two minutes. */
  const assertStaysAllowed = Effect.fnUntraced(function*(side: keyof typeof acls, request: string) {
    for (let seconds = 0; seconds < 120; seconds++) {
      assert.isTrue(acls[side].allows(request), `${request} on ${side}, after ${seconds} s`)
      yield* Effect.sleep("1 second")
    }
  })
  return { ...world, acls, assertStaysAllowed }
})

describe("a late CreateAcls of a write block", () => {
  for (const command of ["promote", "promote --force"]) {
    for (const isStopped of [false, true]) {
      itVirtual(
        `locks no application out after ${command}, ${
          isStopped ? "although the flow has stopped" : "while the flow runs"
        }`,
        () =>
          Effect.gen(function*() {
            const { acls, assertStaysAllowed, run, start, until, west } = yield* makeWorld()
            const service = yield* Effect.forkScoped(Effect.scoped(Effect.andThen(start, Effect.never)))
            const held = holdNext(west, createAcls)
            acls.east.add("ALLOW till WRITE topic orders")
            yield* until(() => held.used && acls.west.has("ALLOW till WRITE topic orders"))
            if (isStopped) yield* Fiber.interrupt(service)
            assert.include((yield* run(command)).progress, "unanswered request")
            yield* assertStaysAllowed("west", "till WRITE topic orders")
          })
      )
    }
  }

  itVirtual("locks no application out if its process has stopped before any response", () =>
    Effect.gen(function*() {
      const { acls, assertStaysAllowed, run, start, until, west } = yield* makeWorld()
      const held = holdNext(west, createAcls)
      acls.east.add("ALLOW till WRITE topic orders")
      yield* Effect.scoped(Effect.andThen(start, until(() => held.used)))
      assert.isEmpty(listCodes(yield* run("promote")).filter((code) => code.startsWith("acl-")))
      yield* assertStaysAllowed("west", "till WRITE topic orders")
    }))

  itVirtual("does not block the source again after resume", () =>
    Effect.gen(function*() {
      const { assertStaysAllowed, east, run } = yield* makeWorld()
      const held = holdNext(east, createAcls)
      yield* run("promote")
      assert.isTrue(held.used)
      yield* run("resume")
      yield* assertStaysAllowed("east", "shop WRITE topic orders")
    }))

  itVirtual("does not block the old primary after an immediate failback", () =>
    Effect.gen(function*() {
      const { assertStaysAllowed, east, run } = yield* makeWorld()
      holdNext(east, createAcls, 59_000)
      for (const command of ["promote", "reverse", "promote --to east"]) yield* run(command)
      yield* assertStaysAllowed("east", "shop WRITE topic orders")
    }))

  itVirtual("is removed by the next leader if its principal may no longer write", () =>
    Effect.gen(function*() {
      const { acls, start, until, west } = yield* makeWorld()
      yield* Effect.scoped(Effect.gen(function*() {
        yield* start
        holdNext(west, createAcls)
        acls.east.add("ALLOW till WRITE topic orders")
        yield* until(() => acls.west.has(BLOCK))
        acls.east.remove("ALLOW till WRITE topic orders")
        yield* until(() => !acls.west.has(BLOCK))
      }))
      yield* until(() => acls.west.has(BLOCK))
      yield* start
      yield* until(() => !acls.west.has(BLOCK))
    }))
})

describe("a late CreateAcls of a copy", () => {
  itVirtual("does not bring back a DENY that the source has revoked", () =>
    Effect.gen(function*() {
      const { acls, assertStaysAllowed, run, start, until, west } = yield* makeWorld()
      const deny = "DENY billing READ topic orders"
      yield* start
      holdNext(west, createAcls)
      acls.east.add(deny)
      yield* until(() => acls.west.has(deny))
      acls.east.remove(deny)
      yield* until(() => !acls.west.has(deny))
      yield* run("promote")
      yield* assertStaysAllowed("west", "billing READ topic orders")
    }))

  itVirtual(
    "does not make promote --force restore another ACL that the source has revoked",
    () =>
      Effect.gen(function*() {
        const { acls, run, start, until, west } = yield* makeWorld()
        const granted = "ALLOW audit READ topic orders"
        yield* Effect.scoped(Effect.gen(function*() {
          yield* start
          holdNext(west, createAcls)
          acls.east.add(granted)
          yield* until(() => acls.west.has(granted))
          acls.east.remove(READS)
          yield* until(() => !acls.west.has(READS))
        }))
        assert.isEmpty(listCodes(yield* run("promote --force")).filter((code) => code.startsWith("acl-")))
        assert.isFalse(acls.west.has(READS))
      })
  )
})

describe("a late DeleteAcls", () => {
  const revokeAndGrant = Effect.fnUntraced(function*({ acls, until, west }, byMs = LATE_MS) {
    holdNext(west, deleteAcls, byMs)
    acls.east.remove(READS)
    yield* until(() => !acls.west.has(READS))
    acls.east.add(READS)
    yield* until(() => acls.west.has(READS))
  })

  itVirtual("is repaired without blaming another client, and stops no promote", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld()
      yield* world.start
      for (let round = 0; round < 2; round++) {
        yield* revokeAndGrant(world, 20_000)
        yield* Effect.sleep("25 seconds")
      }
      yield* revokeAndGrant(world)
      assert.isEmpty(listCodes(yield* world.run("promote")).filter((code) => code.startsWith("acl-")))
      assert.notMatch(world.log.join("\n"), /another client/)
      yield* world.assertStaysAllowed("west", "billing READ topic orders")
    }))

  itVirtual("locks no application out after promote --force", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld()
      yield* Effect.scoped(Effect.andThen(world.start, revokeAndGrant(world)))
      yield* world.run("promote --force")
      yield* world.assertStaysAllowed("west", "billing READ topic orders")
    }))

  itVirtual("of resume does not lift the block that the next promote puts on the source", () =>
    Effect.gen(function*() {
      const { acls, east, run } = yield* makeWorld()
      yield* run("promote")
      const held = holdNext(east, deleteAcls)
      for (const command of ["resume", "promote"]) yield* run(command)
      yield* Effect.sleep(LATE_MS)
      assert.deepStrictEqual([held.used, acls.east.allows("shop WRITE topic orders")], [true, false])
    }))

  itVirtual("excuses another client's deletions only until it can no longer arrive", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld()
      const { acls, run, start, until } = world
      yield* start
      yield* revokeAndGrant(world)
      yield* Effect.sleep("65 seconds")
      for (let round = 0; round < 2; round++) {
        acls.west.remove(READS)
        yield* until(() => acls.west.has(READS))
      }
      assert.include(listCodes(yield* run("promote --dry-run", 1)), "acl-copy-deleted")
    }))
})

describe("a late IncrementalAlterConfigs", () => {
  /** The request with the first value arrives after the one with the second. */
  const changeTwice = Effect.fnUntraced(function*({ until }: Pick<World, "until">, primary: Side, standby: Side) {
    holdNext(standby, incrementalAlterConfigs)
    for (const value of ["86400000", "172800000"]) {
      primary.configure("topic", "orders", { "retention.ms": value })
      yield* until(() => configOn(standby, "retention.ms") === value)
    }
  })

  itVirtual("does not change a promoted topic", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld()
      yield* world.start
      yield* changeTwice(world, world.east, world.west)
      yield* world.run("promote")
      yield* Effect.sleep(LATE_MS)
      assert.strictEqual(configOn(world.west, "retention.ms"), "172800000")
    }))

  for (const isReversed of [false, true]) {
    itVirtual(
      `is reverted after a restart, and is no change by an operator, ${isReversed ? "after" : "before"} a reverse`,
      () =>
        Effect.gen(function*() {
          const world = yield* makeWorld()
          const { east, log, run, start, until, west } = world
          if (isReversed) { for (const command of ["promote", "reverse"]) yield* run(command) }
          const [primary, standby] = isReversed ? [west, east] : [east, west]
          yield* Effect.scoped(Effect.andThen(start, changeTwice(world, primary, standby)))
          yield* until(() => configOn(standby, "retention.ms") === "86400000")
          yield* Effect.sleep("5 minutes")
          const { status } = yield* start
          yield* until(() => configOn(standby, "retention.ms") === "172800000")
          yield* Effect.sleep("1 minute")
          assert.notMatch(JSON.stringify(yield* status) + log.join("\n"), /did not set|changed on the target/)
          yield* run(`promote --to ${isReversed ? "east" : "west"}`)
        })
    )
  }

  itVirtual("does not delay promote --force, which would not repair it", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld()
      yield* Effect.scoped(Effect.andThen(world.start, changeTwice(world, world.east, world.west)))
      assert.notInclude((yield* world.run("promote --force")).progress, "unanswered request")
    }))

  itVirtual("does not hide that it has let the broker compact the copy", () =>
    Effect.gen(function*() {
      const { east, run, start, until, west } = yield* makeWorld()
      yield* Effect.scoped(Effect.gen(function*() {
        yield* start
        for (const copied of ["abcd", "abcdd"]) {
          east.write("orders", "d")
          yield* until(() => west.read("orders") === copied)
        }
        holdNext(west, incrementalAlterConfigs)
        for (const policy of ["compact", "delete"]) {
          east.configure("topic", "orders", { "cleanup.policy": policy })
          yield* until(() => configOn(west, "cleanup.policy") === policy)
        }
        yield* run("verify")
      }))
      yield* until(() => configOn(west, "cleanup.policy") === "compact")
      const replaced = west.offsetOf("orders", "d")
      west.punchHole("orders", 0, replaced, replaced)
      assert.strictEqual(west.read("orders"), "abcd")
      yield* start
      yield* until(() => configOn(west, "cleanup.policy") === "delete")
      assert.include(listCodes(yield* run("promote --force --dry-run")), "copy-changed")
      yield* run("promote", 1)
    }))

  itVirtual("leaves no record once it can no longer arrive", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld()
      const { config, east, start, west } = world
      yield* start
      yield* changeTwice(world, east, west)
      yield* Effect.sleep("65 seconds")
      const records = yield* (yield* openReadOnlyControlLog(yield* west.cluster("test"), config().flows[0]!.name)).read
      assert.isEmpty(listUnanswered(records, "target", [...ACL_APIS, ...CONFIG_APIS]))
    }))

  itVirtual("excuses its value only until it can no longer arrive", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld()
      const { east, log, run, start, until, west } = world
      for (const command of ["promote", "reverse"]) yield* run(command)
      yield* start
      yield* changeTwice(world, west, east)
      yield* Effect.sleep("65 seconds")
      east.configure("topic", "orders", { "retention.ms": "86400000" })
      yield* until(() => log.some((line) => line.includes("changed on the target")))
    }))

  itVirtual("of promote does not overwrite the timestamps of the copies after resume", () =>
    Effect.gen(function*() {
      const { east, run, west } = yield* makeWorld()
      east.configure("topic", "orders", { "message.timestamp.type": "LogAppendTime" })
      const held = holdNext(west, incrementalAlterConfigs)
      yield* run("promote")
      assert.deepStrictEqual([held.used, configOn(west, "message.timestamp.type")], [true, "LogAppendTime"])
      yield* run("resume")
      yield* Effect.sleep(LATE_MS)
      assert.notStrictEqual(configOn(west, "message.timestamp.type"), "LogAppendTime")
    }))
})

describe("other late requests", () => {
  itVirtual("DeleteTopics spares the copy of a new topic with the same name", () =>
    Effect.gen(function*() {
      const { east, start, until, west } = yield* makeWorld({ "sync.topic.deletes": true })
      yield* start
      east.write("drafts", "ab")
      yield* until(() => west.read("drafts") === "ab")
      holdNext(west, deleteTopics)
      east.remove("drafts")
      yield* until(() => !west.has("drafts"))
      east.write("drafts", "xy")
      yield* until(() => west.read("drafts") === "xy")
      const { id } = west.state.topics.get("drafts")!
      yield* Effect.sleep(LATE_MS)
      assert.deepStrictEqual([west.state.topics.get("drafts")?.id, west.read("drafts")], [id, "xy"])
    }))

  itVirtual("CreateTopics changes nothing", () =>
    Effect.gen(function*() {
      const { east, run, start, until, west } = yield* makeWorld()
      yield* start
      const held = holdNext(west, createTopics)
      east.write("drafts", "ab")
      yield* until(() => held.used && west.read("drafts") === "ab")
      yield* Effect.sleep(LATE_MS)
      assert.notInclude((yield* run("promote")).progress, "unanswered request")
      assert.strictEqual(west.read("drafts"), "ab")
    }))

  itVirtual("OffsetCommit is corrected by the next group sync, and stops no promote", () =>
    Effect.gen(function*() {
      const { east, run, start, until, west } = yield* makeWorld()
      yield* start
      east.write("orders", "def")
      yield* until(() => west.read("orders") === "abcdef")
      holdNext(west, offsetCommit)
      yield* east.consumeThrough("app", "orders", "d")
      yield* until(() => west.unread("app", "orders") === "ef")
      yield* east.consumeThrough("app", "orders", "e")
      yield* Effect.sleep(LATE_MS + 10_000)
      assert.strictEqual(west.unread("app", "orders"), "f")
      assert.isEmpty(listCodes(yield* run("promote")).filter((code) => code.startsWith("group-")))
    }))
})
