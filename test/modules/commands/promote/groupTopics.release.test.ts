/** `promote --group` checks the topics that the group reads, while their producers keep running. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { shareFetch } from "../../../../src/kafka/wire/messages/shareFetch.ts"
import { installAcls } from "../../../kit/embedded/acls.ts"
import { enforceDenies } from "../../../kit/embedded/enforceDenies.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { listCodes, makeRecoveryWorld, type World } from "../recoveryWorld.ts"

const MOVE = "promote --group app"

/** Group "app" has read the a of "orders", and does not read "clicks". */
const makeWorld = Effect.fnUntraced(function*(settings = {}) {
  const world = yield* makeRecoveryWorld(["clicks"], settings)
  yield* world.east.consumeThrough("app", "orders", "a")
  yield* world.catchUp
  return world
})

const keepProducing = ({ east }: World) =>
  Effect.forkScoped(Effect.forever(Effect.delay(Effect.sync(() => east.write("orders", "p")), 100)))

const identify = ({ findings }) =>
  findings.map(({ code, outcome, subject }) => `${outcome} ${code} ${subject.name}`).sort()

describe("promote --group names what a promote of the group's topic would", () => {
  const HARMS: Record<string, (world: World) => Effect.Effect<unknown, unknown>> = {
    "differences": ({ west }) => Effect.sync(() => west.write("orders", "xyz")),
    "copies-deleted": ({ west }) => Effect.sync(() => west.expireBefore("orders", "b")),
    "copy-starts-earlier": ({ east }) => Effect.sync(() => east.expireBefore("orders", "b")),
    "deleted-keys": ({ catchUp, east, west }) =>
      Effect.gen(function*() {
        for (const side of [east, west]) side.configure("topic", "orders", { "cleanup.policy": "compact,delete" })
        yield* catchUp
        east.expireBefore("orders", "b")
      }),
    "source-gap-passed": ({ east }) =>
      Effect.sync(() => {
        east.write("orders", "de")
        east.expireBefore("orders", "e")
      }),
    "copy-has-duplicates": ({ catchUp, run }) =>
      Effect.andThen(run("replay --topic orders --from earliest --yes"), catchUp),
    "backlog": ({ east, run }) => Effect.map(run("pause --topic orders"), () => east.write("orders", "d"))
  }
  for (const [code, harm] of Object.entries(HARMS)) {
    itVirtual(code, () =>
      Effect.gen(function*() {
        const world = yield* makeWorld()
        yield* harm(world)
        const exitCode = ["copy-starts-earlier", "copy-has-duplicates", "source-gap-passed"].includes(code) ? 0 : 1
        const ofTopic = yield* world.run("promote --topic orders --dry-run", exitCode)
        const ofGroup = yield* world.run(MOVE, exitCode)
        ofGroup.find(code, "orders")
        assert.includeMembers(identify(ofGroup), identify(ofTopic).filter((one) => one.includes(` ${code} `)))
      }))
  }

  itVirtual("and a topic that the source hides, together with the group's offsets in it", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld()
      const acls = installAcls(world.east)
      enforceDenies(world.east, acls, () => true)
      acls.add("DENY ANONYMOUS ALL topic clicks")
      const { find } = yield* world.run(MOVE, 1)
      assert.include(find("source-topic-hidden", "clicks").message, "clicks")
    }))

  itVirtual(
    "also if that is the group's only topic, so that the group seems to read none",
    () =>
      Effect.gen(function*() {
        const world = yield* makeWorld()
        const acls = installAcls(world.east)
        enforceDenies(world.east, acls, () => true)
        acls.add("DENY ANONYMOUS ALL topic orders")
        for (const line of [MOVE, "promote --groups a.*"]) {
          assert.match((yield* world.run(line, 1)).progress, /neither lists orders.*kafka-acls.sh .*--remove/s)
        }
      })
  )

  itVirtual("but no difference in another topic", () =>
    Effect.gen(function*() {
      const { run, west } = yield* makeWorld()
      west.write("clicks", "x")
      assert.isEmpty(listCodes(yield* run(MOVE)))
    }))

  itVirtual("again when it is repeated, until the group has moved back", () =>
    Effect.gen(function*() {
      const { east, run, west } = yield* makeWorld()
      west.write("orders", "x")
      yield* run(`${MOVE} --allow differences`)
      assert.match((yield* run(MOVE)).find("differences", "orders").message, /^found at the move/)
      yield* run(`${MOVE} --to east`)
      yield* run("resume --topic orders --pass-over")
      yield* east.consumeThrough("app", "orders", "b")
      yield* run(MOVE)
      assert.notInclude(listCodes(yield* run(MOVE)), "differences")
    }))
})

describe("promote --group while producers keep running", () => {
  for (const protocol of ["share", "consumer"]) {
    for (const flags of ["", " --wait 5m"]) {
      itVirtual(`moves a group exactly in ${protocol} mode${flags}`, () =>
        Effect.gen(function*() {
          const world = yield* makeWorld({ "group.protocol": protocol })
          yield* world.start
          yield* keepProducing(world)
          yield* Effect.sleep("10 seconds")
          assert.isEmpty(listCodes(yield* world.run(MOVE + flags)))
          assert.match(world.west.unread("app", "orders"), /^bcp+$/)
        }))
    }
  }

  itVirtual("names foreign records among the new copies", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld()
      yield* world.start
      yield* keepProducing(world)
      yield* Effect.sleep("5 seconds")
      world.west.write("orders", "xy")
      assert.strictEqual((yield* world.run(MOVE, 1)).find("differences", "orders").records, 2)
    }))

  itVirtual("finds no difference in a compacted topic whose keys keep changing", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld()
      world.east.configure("topic", "orders", { "cleanup.policy": "compact" })
      yield* world.start
      let count = 0
      const update = Effect.sync(() => {
        count++
        world.east.append("orders", 0, [{ key: `k${count % 3}`, value: count % 4 === 0 ? null : `${count}` }])
      })
      yield* Effect.forkScoped(Effect.forever(Effect.delay(update, 20)))
      yield* Effect.sleep("5 seconds")
      assert.isEmpty(listCodes(yield* world.run(MOVE)))
    }))

  itVirtual("needs no running flow", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld()
      yield* keepProducing(world)
      const moved = yield* world.run(MOVE)
      assert.isEmpty(listCodes(moved))
      assert.notInclude(moved.progress, "mirroring the remaining records")
    }))

  itVirtual("does not wait for a flow that lags", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld({ "group.protocol": "share" })
      yield* world.start
      yield* Effect.sleep("10 seconds")
      world.east.faults(({ apiKey }) =>
        apiKey === shareFetch.key ? { kind: "delay", requestMs: 25_000, responseMs: 0 } : null
      )
      yield* Effect.sleep("3 seconds")
      yield* keepProducing(world)
      assert.isEmpty(listCodes(yield* world.run(MOVE)))
      assert.strictEqual(world.west.unread("app", "orders"), "bc")
    }))
})
