/** Contents cannot show why only one cluster has a record, so `verify` and `promote` go by the offset map. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { renderVerify } from "../../../../../src/cli/verifyCommand.ts"
import { endTxn } from "../../../../../src/kafka/wire/messages/endTxn.ts"
import { fetch as fetchApi } from "../../../../../src/kafka/wire/messages/fetch.ts"
import { intercept } from "../../../../kit/embedded/intercept.ts"
import { itVirtual } from "../../../../kit/virtualTime.ts"
import { listCodes, makeRecoveryWorld, watchVerdict, type World } from "../../recoveryWorld.ts"

type Side = World["east"]

const emptyLog = (side: Side) => side.deleteRecords("logs", 0, side.log("logs", 0).endOffset)
const findLogs = ({ flows }) => flows.flatMap(({ partitions }) => partitions).find((one) => one.targetTopic === "logs")

/** "logs" has a, b and c on both clusters. With `isReversed`, west is the primary. */
const makeWorld = Effect.fnUntraced(function*(isReversed: boolean, settings = {}, configs = {}) {
  const world = yield* makeRecoveryWorld([], settings)
  world.east.createTopic("logs", { settings: configs })
  world.east.write("logs", "abc")
  yield* world.catchUp
  if (isReversed) { for (const line of ["promote", "reverse"]) yield* world.run(line) }
  const [primary, standby] = isReversed ? [world.west, world.east] : [world.east, world.west]
  return { ...world, primary, standby, promote: `promote --to ${isReversed ? "east" : "west"}` }
})

const assertForeign = Effect.fnUntraced(function*(
  { promote, run, standby }: Effect.Success<ReturnType<typeof makeWorld>>,
  letters: string,
  kept?: number
) {
  const expected = [...letters].map((letter) => ["foreign", standby.offsetOf("logs", letter)])
  // The second comparison may continue from what the first has stored.
  for (const line of ["verify --incremental", "verify --incremental", "verify"]) {
    const { differences, foreign, onlyOnTarget } = findLogs(yield* run(line, 1))
    assert.deepStrictEqual(differences.map(({ kind, targetOffset }) => [kind, targetOffset]), expected)
    assert.deepStrictEqual([foreign, onlyOnTarget?.kept], [letters.length, kept])
  }
  const refused = yield* run(`${promote} --dry-run`, 1)
  assert.strictEqual(refused.find("differences", "logs").records, letters.length)
  assert.strictEqual(listCodes(refused).includes("copy-starts-earlier"), kept !== undefined)
})

describe.each([false, true])("a record that a client has written to the standby (reversed: %s)", (isReversed) => {
  itVirtual("is foreign in a partition that both clusters have emptied", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld(isReversed)
      for (const side of [world.primary, world.standby]) emptyLog(side)
      world.standby.write("logs", "xy")
      yield* assertForeign(world, "xy")
    }))

  itVirtual("is foreign among the copies of purged records", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld(isReversed)
      world.standby.write("logs", "x")
      world.primary.write("logs", "de")
      yield* world.catchUp
      world.primary.expireBefore("logs", "e")
      yield* assertForeign(world, "x", 4)
    }))

  itVirtual.each(["", "d"])("is foreign before the next copies (%j)", (letters) =>
    Effect.gen(function*() {
      const world = yield* makeWorld(isReversed)
      world.standby.write("logs", "x")
      world.primary.write("logs", letters)
      yield* world.catchUp
      yield* assertForeign(world, "x")
    }))

  itVirtual("is foreign although a later copy has its key", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld(isReversed, {}, { "cleanup.policy": "compact" })
      world.primary.write("logs", "d")
      yield* world.catchUp
      world.standby.append("logs", 0, [{ key: "e", value: "x" }])
      world.primary.write("logs", "e")
      yield* world.catchUp
      yield* assertForeign(world, "x")
    }))

  itVirtual(
    "is foreign where a marker usually follows a copy, although a later copy has its key",
    () =>
      Effect.gen(function*() {
        const world = yield* makeWorld(isReversed, {}, { "cleanup.policy": "compact" })
        const { primary, standby } = world
        intercept(standby, endTxn, (call, handle) => {
          if (standby.read("logs").endsWith("d")) standby.append("logs", 0, [{ key: "e", value: "x" }])
          return handle(call)
        })
        for (const letter of "de") {
          primary.write("logs", letter)
          yield* world.catchUp
        }
        assert.strictEqual(standby.offsetOf("logs", "x"), standby.offsetOf("logs", "d") + 1)
        yield* assertForeign(world, "x")
      })
  )
})

describe.each([false, true])("a copy whose start is deleted while it is compared (reversed: %s)", (isReversed) => {
  itVirtual.each([true, false])(
    "has lost those records unless they have expired (%s)",
    (hasExpired) =>
      Effect.gen(function*() {
        const { catchUp, primary, run, shortenRetention, standby } = yield* makeWorld(isReversed)
        primary.write("logs", "def")
        yield* catchUp
        if (hasExpired) shortenRetention("logs")
        const { id } = standby.state.topics.get("logs")!
        intercept(standby, fetchApi, (call, handle) => {
          if (call.request.topics.some(({ topicId }) => topicId === id)) standby.expireBefore("logs", "f")
          return handle(call)
        })
        const { foreign, lost, problem } = findLogs(yield* run("verify", hasExpired ? 0 : 1))
        assert.strictEqual(standby.log("logs", 0).startOffset, standby.offsetOf("logs", "f"))
        assert.deepStrictEqual([foreign, lost, problem], [0, hasExpired ? 0 : 5, null])
      })
  )
})

itVirtual.each([
  { "delivery.guarantee": "at-least-once", "group.protocol": "consumer" },
  { offsets: "equal", "on.source.gap": undefined, "group.protocol": undefined }
])(
  "a record in an emptied partition is foreign in other modes too (%o)",
  (settings) =>
    Effect.gen(function*() {
      const world = yield* makeWorld(false, settings)
      for (const side of [world.primary, world.standby]) emptyLog(side)
      world.standby.write("logs", "x")
      assert.strictEqual(findLogs(yield* world.run("verify", 1)).foreign, 1)
    })
)

itVirtual(
  "the copies from a time without the offset map are not foreign once the source has purged them",
  () =>
    Effect.gen(function*() {
      const { catchUp, configure, east, run } = yield* makeWorld(false)
      yield* configure({ "offset.map.enabled": false, "sync.group.offsets.enabled": false, "failover.strict": false })
      east.write("logs", "de")
      yield* catchUp
      yield* configure({ "offset.map.enabled": true })
      emptyLog(east)
      assert.strictEqual(findLogs(yield* run("verify")).foreign, 0)
    })
)

describe.each([false, true])("a compacted topic (reversed: %s)", (isReversed) => {
  itVirtual.each([["standby", "refill"], ["primary", "refill"], ["standby", "continue"]])(
    "gets no warning if the %s's cleaner runs first (on.target.recreated: %s)",
    ([role, onRecreated]) =>
      Effect.gen(function*() {
        const settings = onRecreated === "continue" ? { "on.target.recreated": onRecreated } : {}
        const world = yield* makeWorld(isReversed, settings, { "cleanup.policy": "compact" })
        for (const value of ["1", "2"]) {
          world.primary.append("logs", 0, [..."abc"].map((key) => ({ key, value })))
          yield* world.catchUp
        }
        const cleaning: Side = world[role]
        cleaning.punchHole("logs", 0, 0, cleaning.offsetOf("logs", "2") - 1)
        assert.notMatch(listCodes(yield* world.run(world.promote)).join(), /cop(y|ies)-|keys/)
      })
  )
})

itVirtual("a compacted topic that was started at latest is said to lack keys", () =>
  Effect.gen(function*() {
    const world = yield* makeWorld(false, { "auto.offset.reset": "latest" }, { "cleanup.policy": "compact" })
    world.east.write("logs", "ad")
    yield* world.catchUp
    assert.include(
      renderVerify((yield* world.run("verify")).json, "brief"),
      "3 records of logs that only the source has, so the target may lack keys"
    )
    const { find } = yield* world.run("promote --dry-run")
    const { message, remedies } = find("copy-starts-later", "logs")
    assert.match(message, /^keys of the compacted topic logs are missing on "west"/)
    assert.include(remedies[0]!.text, "builds its state from the topic")
    assert.notInclude(find("copy-starts-later", "orders").message, "keys")
    const awaitVerdict = yield* watchVerdict(world)
    assert.include((yield* awaitVerdict(true)).findings.map((one) => one.message), message)
  }))

itVirtual("verify names the largest of many purges first", () =>
  Effect.gen(function*() {
    const small = ["a1", "a2", "a3", "a4", "a5", "a6"]
    const { catchUp, east, run } = yield* makeRecoveryWorld([...small, "z"])
    yield* catchUp
    for (const topic of small) east.expireBefore(topic, "b")
    east.expireBefore("z", "c")
    const screen = renderVerify((yield* run("verify")).json, "brief")
    assert.match(screen, /Left out: 8 records of [^.]*\bz, a1\b/)
    assert.strictEqual(/^ *(\w+)-0 -> /m.exec(screen)?.[1], "z")
  }))
